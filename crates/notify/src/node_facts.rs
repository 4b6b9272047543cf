//! Reports facts that only this node knows: little disk space, a wrong clock, the state of its certificates, its listener
//! for agents of Wazuh 5.x, open enrollment, a missing or working receiver for events, the faults of its
//! interfaces to a Wazuh manager, and the facts of its host.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{
    Change, Departure, EnrollmentAccess, FeatureLevel, HostFacts, InterfaceFault, LowDiskSpace, NodeFacts,
    NotifyChange, OpenEnrollment, Shared, ShortText, Timestamp, WorkingAnalysis, WrongClock,
};
use muster_raft::{MAX_CLOCK_SKEW, Replica, Status};
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;

use crate::config::{NotifyConfig, ReceiverConfig};

/// Interval for checking the facts.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Delay before changed faults are reported. A stopped manager causes several at once.
const FAULT_DELAY: Duration = Duration::from_millis(500);

/// Divisor of the limit for disk space. The condition ends when the free space exceeds the limit by this share, so that
/// small changes do not report it again.
const HYSTERESIS: u64 = 10;

/// Reports the facts of this node when they change, until `stop` is cancelled.
pub(crate) async fn run(
    replica: Replica,
    config: Arc<NotifyConfig>,
    mut faults: watch::Receiver<Vec<InterfaceFault>>,
    mut host: watch::Receiver<Option<HostFacts>>,
    stop: CancellationToken,
) {
    let mut ticks = interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut reloads = config.certificates.subscribe();
    let mut last_working: Option<WorkingAnalysis> = None;
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            _ = ticks.tick() => {}
            Ok(()) = reloads.changed() => {}
            Ok(()) = host.changed() => {}
            Ok(()) = faults.changed() => sleep(FAULT_DELAY).await,
        }
        // After a restart, the view of this node can be older than its last report.
        let Some(Ok(view)) = stop.run_until_cancelled(replica.read()).await else { continue };
        let (control, node) = (view.control, replica.node_id());
        if control.node(node).is_none() {
            continue;
        }
        let known = control.notifications().node(node);
        let Status { free_disk_bytes: free_bytes, clock_ahead, .. } = replica.status();
        let low_disk = low_disk(known, free_bytes, config.limits.disk_space_bytes, replica.now());
        let (certificates, agent_listener) = (config.certificates.get(), config.agent_listener.get());
        let mut faults = faults.borrow_and_update().clone();
        if control.feature_level() < FeatureLevel::V0_8 {
            faults.retain(|fault| !fault.is_account());
        }
        let faults = Some(faults).filter(|faults| !faults.is_empty());
        let mut facts = NodeFacts {
            node,
            low_disk,
            certificates,
            agent_listener,
            faults,
            open_enrollment: None,
            wrong_clock: None,
            drops_events_since: None,
            analysis: None,
            host: None,
            agent_ports: config.agent_ports,
        };
        // Agents may leave before this report is in the log. They return only if the outage began before they left.
        let outage = replica.health(node).analysis_outage().map(|fault| fault.since(replica.now()));
        let of_events = facts.faults.iter_mut().flatten().filter(|it| it.interface.as_str() == InterfaceFault::EVENTS);
        of_events.for_each(|fault| fault.since = outage);
        let is_open = !config.uses_cluster_password || control.enrollment_access() == Some(&EnrollmentAccess::Open);
        add_starts(&mut facts, config.open_enrollment.filter(|_| is_open), known, replica.now());
        let is_due = !config.may_get_no_events || facts.fault(InterfaceFault::WAITING_EVENTS).is_some();
        let since = known.and_then(|known| known.drops_events_since).or(is_due.then(|| replica.now()));
        facts.drops_events_since = since.filter(|_| config.drops_events);
        let known_clock = known.and_then(|known| known.wrong_clock);
        facts.wrong_clock = clock_ahead.map_or(known_clock, |ahead| wrong_clock(known_clock, ahead, replica.now()));
        if config.has_analysis && facts.analysis_failed_at().is_none() {
            // Agents that left during an earlier outage may not have returned yet.
            let earlier = last_working.filter(|last| replica.now().since(last.since) <= Departure::RETURN_LIMIT);
            let failed_at = earlier.and_then(|last| last.failed_at).or(known.and_then(NodeFacts::analysis_failed_at));
            let new = WorkingAnalysis { since: replica.now(), failed_at };
            facts.analysis = Some(known.and_then(|known| known.analysis).unwrap_or(new));
            last_working = facts.analysis;
        }
        let known_host = known.and_then(|known| known.host.clone());
        let receivers = config.receivers.iter().map(ReceiverConfig::fact).collect();
        let new = host.borrow_and_update().clone().map(|host| HostFacts { receivers, ..host });
        facts.host = new.map(|new| Shared::new(with_starts(new, known_host.as_deref(), replica.now()))).or(known_host);
        let Some(facts) = news(known, facts) else { continue };
        let change = Change::Notify(NotifyChange::Node(Shared::new(facts)));
        if let Err(error) = replica.propose(change).await {
            tracing::warn!(%error, "cannot report the status of this node to the cluster, retrying");
        }
    }
}

/// Returns whether the node has little disk space, and since when. `known` are the facts that it reported last.
fn low_disk(known: Option<&NodeFacts>, free_bytes: u64, limit: u64, now: Timestamp) -> Option<LowDiskSpace> {
    match known.and_then(|facts| facts.low_disk) {
        Some(low) => (free_bytes < limit.saturating_add(limit / HYSTERESIS)).then_some(low),
        None => (free_bytes < limit).then_some(LowDiskSpace { since: now, free_bytes }),
    }
}

/// Returns whether the clock of the node is wrong, and since when. A small change of the difference is not reported.
fn wrong_clock(known: Option<WrongClock>, ahead_seconds: f64, now: Timestamp) -> Option<WrongClock> {
    let (ahead_seconds, limit) = (ahead_seconds.round() as i64, MAX_CLOCK_SKEW.as_secs());
    let current = WrongClock { ahead_seconds, since: known.map_or(now, |known| known.since) };
    let similar = known.filter(|known| known.ahead_seconds.abs_diff(ahead_seconds) < limit);
    (ahead_seconds.unsigned_abs() >= limit).then(|| similar.unwrap_or(current))
}

/// Adds open enrollment, and the start of each problem. A problem that the node has reported before keeps its start.
fn add_starts(facts: &mut NodeFacts, open_enrollment: Option<SocketAddr>, known: Option<&NodeFacts>, now: Timestamp) {
    let since = known.and_then(|known| known.open_enrollment.as_ref()).map_or(now, |open| open.since);
    facts.open_enrollment =
        open_enrollment.map(|listen| OpenEnrollment { listen: ShortText::truncated(&listen.to_string()), since });
    let known_faults = known.and_then(|known| known.faults.as_deref()).unwrap_or_default();
    for fault in facts.faults.iter_mut().flatten() {
        let known = known_faults.iter().find(|known| known.interface == fault.interface);
        fault.since = known.and_then(|known| known.since).or(fault.since).or(Some(now));
    }
}

/// Adds the times to the facts of the host. What the node has reported before keeps its time.
fn with_starts(mut host: HostFacts, known: Option<&HostFacts>, now: Timestamp) -> HostFacts {
    host.changed_at = known.filter(|known| known.settings == host.settings).map_or(now, |known| known.changed_at);
    for edit in &mut host.edits {
        let known = known.iter().flat_map(|known| &known.edits).find(|known| known.subject == edit.subject);
        edit.since = known.map_or(now, |known| known.since);
    }
    host
}

/// Returns the facts if they differ from those that the node reported last.
fn news(known: Option<&NodeFacts>, facts: NodeFacts) -> Option<NodeFacts> {
    (known != Some(&facts)).then_some(facts)
}

#[cfg(test)]
mod tests {
    use muster_control::{AgentListener, CertificateFact, NodeId};

    use super::*;

    fn facts(low_disk: Option<LowDiskSpace>, certificates: Vec<CertificateFact>) -> NodeFacts {
        NodeFacts {
            node: NodeId::new(1),
            low_disk,
            certificates,
            agent_listener: None,
            faults: None,
            open_enrollment: None,
            wrong_clock: None,
            drops_events_since: None,
            analysis: None,
            host: None,
            agent_ports: None,
        }
    }

    #[test]
    fn low_disk_space_is_reported_with_hysteresis() {
        let mut known: Option<NodeFacts> = None;
        let mut reports = Vec::new();
        for (second, free_bytes) in [2000, 999, 500, 1000, 1099, 999, 1100, 1050, 998].into_iter().enumerate() {
            let now = Timestamp::from_secs(second as u64);
            let low = low_disk(known.as_ref(), free_bytes, 1000, now);
            if let Some(facts) = news(known.as_ref(), facts(low, vec![])) {
                reports.push((free_bytes, facts.low_disk.map(|low| low.since.as_secs())));
                known = Some(facts);
            }
        }
        assert_eq!(reports, [(2000, None), (999, Some(1)), (1100, None), (998, Some(8))]);
        assert_eq!(low_disk(None, 0, 0, Timestamp::default()), None, "0 disables the limit");
    }

    #[test]
    fn a_problem_keeps_its_start() {
        let at = |secs, interfaces: &[&str], known: Option<&NodeFacts>| {
            let fault = |name: &&str| InterfaceFault {
                interface: ShortText::truncated(name),
                detail: ShortText::truncated("down"),
                since: None,
            };
            let mut facts = NodeFacts { faults: Some(interfaces.iter().map(fault).collect()), ..facts(None, vec![]) };
            add_starts(&mut facts, "0.0.0.0:1515".parse().ok(), known, Timestamp::from_secs(secs));
            facts
        };
        let first = at(1, &["database"], None);
        assert!(news(Some(&first), at(2, &["database"], Some(&first))).is_none());
        let later = at(3, &["database", "events"], Some(&first));
        let starts: Vec<_> = later.faults.iter().flatten().map(|fault| fault.since.unwrap().as_secs()).collect();
        assert_eq!((starts, later.open_enrollment.unwrap().since.as_secs()), (vec![1, 3], 1));
    }

    #[test]
    fn a_new_certificate_is_reported() {
        let certificate = |secs| CertificateFact {
            name: ShortText::truncated("api.certificate"),
            expires_at: Timestamp::from_secs(secs),
            refused: None,
            lifetime: None,
        };
        let known = news(None, facts(None, vec![certificate(1)]));
        assert!(news(known.as_ref(), facts(None, vec![certificate(1)])).is_none());
        assert!(news(known.as_ref(), facts(None, vec![certificate(2)])).is_some());
        let listener = AgentListener { hosts: vec![], expires_at: Timestamp::from_secs(1), fault: None };
        let agent_listener = Some(Shared::new(listener));
        assert!(news(known.as_ref(), NodeFacts { agent_listener, ..facts(None, vec![certificate(1)]) }).is_some());
    }
}
