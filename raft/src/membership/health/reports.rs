//! What this node knows about the health of the members. It does no IO.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_control::{Control, Duty, FaultCause, NodeFault, NodeHealth};
use tokio::time::Instant;

use super::fault_ages::FaultAges;
use super::links::{self, LinkError};
use super::wire::millis;
use crate::proto;

/// Age from which a verdict counts as unknown.
pub(super) const MAX_AGE: Duration = Duration::from_secs(10);

/// Time for which a link must be broken. The reports differ for a moment when a node starts or stops.
const LINK_GRACE: Duration = Duration::from_secs(4);

/// Time without a verdict after which that is a fault. A node that has stopped loses its lease sooner.
const SILENCE_GRACE: Duration = Duration::from_secs(15);

/// The newest report of each other member, and the faults that follow from all of them.
#[derive(Default)]
pub(super) struct Reports {
    /// Each report, with a time that is not later than its creation.
    received: BTreeMap<u64, (Instant, proto::HealthReport)>,
    /// Start of the first request that a member has not responded to. Its reports from before no longer count.
    silent_since: BTreeMap<u64, Instant>,
    /// The faults that only peers can see, by node and by whether its verdict is known.
    derived: BTreeMap<(u64, bool), NodeFault>,
    ages: FaultAges<(u64, bool)>,
    /// See [`ReplicaConfig::resolves_only_running_nodes`](crate::ReplicaConfig::resolves_only_running_nodes).
    resolves_only_running_nodes: bool,
}

impl Reports {
    pub(super) fn new(resolves_only_running_nodes: bool) -> Self {
        Self { resolves_only_running_nodes, ..Self::default() }
    }

    /// Stores the result of a Hello request that began at `began`.
    pub(super) fn receive(&mut self, node: u64, began: Instant, response: Option<&proto::HelloResponse>) {
        let Some(response) = response else {
            self.silent_since.entry(node).or_insert(began);
            return;
        };
        self.silent_since.remove(&node);
        let relayed = response.relayed.iter().filter_map(|relayed| {
            let at = began.checked_sub(Duration::from_millis(relayed.age_ms))?;
            Some((relayed.node, at, relayed.report.clone()?))
        });
        for (node, at, report) in relayed.chain([(node, began, response.health.clone().unwrap_or_default())]) {
            if self.received.get(&node).is_none_or(|(known_at, _)| *known_at <= at) {
                self.received.insert(node, (at, report));
            }
        }
    }

    /// Returns the reports that this node passes on.
    pub(super) fn relayed(&self) -> Vec<proto::RelayedReport> {
        let relay = |node: &u64| {
            let (age, report) = self.current(*node)?;
            // Rounded up, so that a report does not get younger on its way.
            Some(proto::RelayedReport { node: *node, age_ms: millis(age) + 1, report: Some(report.clone()) })
        };
        self.received.keys().filter_map(relay).collect()
    }

    /// Finds the faults that only peers can see. `others` are all members except for this node.
    pub(super) fn derive(
        &mut self,
        own: (u64, &proto::HealthReport),
        others: &[u64],
        leader: Option<u64>,
        control: &Control,
    ) {
        self.received.retain(|node, _| others.contains(node));
        self.silent_since.retain(|node, _| others.contains(node));
        let current = others.iter().filter_map(|node| Some((*node, self.current(*node)?.1)));
        let reports: BTreeMap<_, _> = current.chain([own]).collect();
        let explains_silence = |error| match error {
            LinkError::Unreachable => false,
            LinkError::Unresolved => !self.resolves_only_running_nodes,
            LinkError::Untrusted | LinkError::LargePacketsLost => true,
        };
        let silence = |node: u64| {
            let mut cuts = reports.iter().flat_map(|(from, report)| links::cuts(*from, report));
            match cuts.find(|cut| cut.to == node && explains_silence(cut.error)) {
                Some(cut) => cut.error.of_target(cut.from, control),
                None => NodeFault::failure(Duty::Voting, FaultCause::NoReport, "does not respond to health checks"),
            }
        };
        let silent = others.iter().filter(|node| !reports.contains_key(node));
        let blamed = links::blame(&reports, leader, control).into_iter().map(|(node, fault)| ((node, true), fault));
        self.derived = silent.map(|node| ((*node, false), silence(*node))).chain(blamed).collect();
        self.ages.update(self.derived.keys().copied());
    }

    /// Returns the verdict of another member.
    pub(super) fn health(&self, node: u64) -> NodeHealth {
        let reported = self.current(node).map(|(age, report)| NodeHealth { age, ..report.health() });
        self.with_derived(node, reported.unwrap_or_default())
    }

    /// Adds the fault that only the peers of a node can see.
    pub(super) fn with_derived(&self, node: u64, mut health: NodeHealth) -> NodeHealth {
        let key = (node, health.is_known());
        let (lasted, grace) = (self.ages.age(&key), if health.is_known() { LINK_GRACE } else { SILENCE_GRACE });
        if let Some(fault) = self.derived.get(&key).filter(|_| lasted >= grace) {
            health.faults.insert(0, NodeFault { lasted, ..fault.clone() });
        }
        health
    }

    /// Returns the age and the report of a member, unless the report is too old.
    fn current(&self, node: u64) -> Option<(Duration, &proto::HealthReport)> {
        let (at, report) = self.received.get(&node)?;
        let is_current = at.elapsed() < MAX_AGE && self.silent_since.get(&node).is_none_or(|since| since < at);
        is_current.then(|| (at.elapsed(), report))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    fn healthy() -> proto::HelloResponse {
        let verdict = Some(NodeHealth::new(&[Duty::Voting], None).into());
        proto::HelloResponse {
            health: Some(proto::HealthReport { verdict, ..Default::default() }),
            ..Default::default()
        }
    }

    fn relaying(reports: &Reports) -> proto::HelloResponse {
        proto::HelloResponse { relayed: reports.relayed(), ..Default::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn old_verdict_is_unknown_however_often_it_is_relayed() {
        let (mut one, mut two) = (Reports::default(), Reports::default());
        one.receive(3, Instant::now(), Some(&healthy()));
        for _ in 0..MAX_AGE.as_secs() {
            two.receive(1, Instant::now(), Some(&relaying(&one)));
            one.receive(2, Instant::now(), Some(&relaying(&two)));
            assert!(two.health(3).can(Duty::Voting));
            sleep(Duration::from_secs(1)).await;
        }
        assert!(!one.health(3).is_known() && !two.health(3).is_known());
    }

    #[tokio::test(start_paused = true)]
    async fn silent_member_is_unknown_at_once_and_gets_a_cause() {
        let mut reports = Reports::default();
        reports.receive(2, Instant::now(), Some(&healthy()));
        reports.receive(2, Instant::now(), None);
        let own = proto::HealthReport { missed: vec![2, 3], untrusted: vec![2], ..Default::default() };
        reports.derive((1, &own), &[2, 3], None, &Control::at_first_level());
        assert_eq!(reports.health(2), NodeHealth::default());
        sleep(SILENCE_GRACE).await;
        assert_eq!(
            [2, 3].map(|node| reports.health(node).faults.remove(0).cause),
            [FaultCause::PeerCertificate, FaultCause::NoReport]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn stopped_container_is_no_dns_fault() {
        for (is_container, expected) in [(false, FaultCause::PeerName), (true, FaultCause::NoReport)] {
            let mut reports = Reports::new(is_container);
            let own = proto::HealthReport { missed: vec![2], unresolved: vec![2], ..Default::default() };
            reports.derive((1, &own), &[2], None, &Control::at_first_level());
            sleep(SILENCE_GRACE).await;
            assert_eq!(reports.health(2).faults[0].cause, expected);
        }
    }
}
