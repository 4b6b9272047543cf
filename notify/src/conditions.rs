//! Finds the conditions that notifications report. All functions are pure: the state and the facts decide.
//!
//! To add a condition: add a kind to `NotificationKind`, an arm to [`Conditions::occurrence`], a line to
//! [`Conditions::find`], and a text to `text.rs`.

use muster_control::{
    Agent, AgentId, CertificateFact, CommandId, ConditionKey, Control, Millis, Node, NodeId, Notification,
    NotificationKind, ReportedCondition, RolloutState, StatusCode, StopCause, Timestamp,
};

use crate::config::Limits;

/// Time for which the return of a node delays its next one: 24 h.
const RETURN_COUNTS_FOR: Millis = Millis::from_secs(86_400);

/// A voter of the cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Voter {
    pub(crate) node: NodeId,
    /// Whether it responds, but its log is so far behind that it cannot replace another node at once.
    pub(crate) is_behind: bool,
}

/// The state, the facts that it does not contain, and the limits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Conditions<'a> {
    pub(crate) control: &'a Control,
    pub(crate) voters: &'a [Voter],
    pub(crate) limits: &'a Limits,
    /// Cluster time.
    pub(crate) now: Timestamp,
}

impl Conditions<'_> {
    /// Returns all conditions above their limits, in the order of their keys.
    pub(crate) fn find(&self) -> Vec<ReportedCondition> {
        let lost = self.control.nodes().filter(|node| self.is_lost(node));
        let lost = lost.map(|node| (NotificationKind::LostNode, node.id.get()));
        let nodes = self.control.nodes().flat_map(|node| {
            let kinds = [NotificationKind::LowDiskSpace, NotificationKind::ExpiringCertificate];
            kinds.map(|kind| (kind, node.id.get()))
        });
        // The first start with a receiver does not report old commands.
        let commands = self.control.commands().filter(|command| command.was_stopped_recently(self.now));
        let commands = commands.flat_map(|command| {
            let kinds = [NotificationKind::StoppedCommand, NotificationKind::RolledBackChange];
            kinds.map(|kind| (kind, command.head.id.get()))
        });
        let agents = self.control.agents().iter().flat_map(|agent| self.of_agent(agent));
        let candidates = lost.chain([(NotificationKind::QuorumAtRisk, 0)]).chain(nodes).chain(commands).chain(agents);
        let mut found: Vec<_> = candidates
            .filter_map(|(kind, object)| {
                let key = ConditionKey { kind, object };
                Some(ReportedCondition { key, occurrence: self.occurrence(key)? })
            })
            .collect();
        found.sort_unstable_by_key(|condition| condition.key);
        found
    }

    /// Returns a number that distinguishes the current occurrence of a condition from others. Returns `None` if the
    /// condition has ended. Limits that depend on the time do not matter, so a condition that was reported stays.
    pub(crate) fn occurrence(&self, key: ConditionKey) -> Option<u64> {
        let node = self.control.node(NodeId::new(key.object));
        let agent = || self.control.agents().get(AgentId::new(u32::try_from(key.object).ok()?));
        let facts = || self.control.notifications().node(node?.id);
        match key.kind {
            // Only the notification that the node is back ends the condition.
            NotificationKind::LostNode => node.map(|_| 0),
            NotificationKind::ReturnedNode => None,
            NotificationKind::QuorumAtRisk => self.missing_voters().map(|missing| number_of(missing.iter().copied())),
            NotificationKind::LowDiskSpace => facts()?.low_disk.map(|low| low.since.as_millis()),
            NotificationKind::ExpiringCertificate => {
                self.expiring(node?.id).map(|certificate| certificate.expires_at.as_millis()).max()
            }
            NotificationKind::StoppedCommand => {
                let command = self.control.command(CommandId::new(key.object))?;
                let failed = [StopCause::Failures, StopCause::Canary].map(RolloutState::Stopped);
                (command.head.configuration.is_none() && failed.contains(&command.head.state)).then_some(0)
            }
            NotificationKind::RolledBackChange => {
                let head = &self.control.command(CommandId::new(key.object))?.head;
                let has_failed = matches!(head.state, RolloutState::Stopped(cause) if cause != StopCause::Cancelled);
                (head.configuration.is_some() && has_failed).then_some(0)
            }
            // Only the time in the log is the same for every leader.
            NotificationKind::SilentAgents => agent()?.last_keepalive.map(Timestamp::as_millis),
            NotificationKind::RefusedFiles => {
                agent()?.info.refused().map(|refused| number_of(refused.checksum.as_str().bytes().map(u64::from)))
            }
            NotificationKind::KeyConflict => {
                agent()?.key_conflict.as_deref().map(|conflict| conflict.since.as_millis())
            }
        }
    }

    /// Returns the nodes that were reported as lost and are back.
    pub(crate) fn returned(&self) -> impl Iterator<Item = ConditionKey> {
        let reported = self.control.notifications().reported().map(|condition| condition.key);
        reported
            .take_while(|key| key.kind == NotificationKind::LostNode)
            .filter(|key| self.control.node(NodeId::new(key.object)).is_some_and(|node| self.is_back(node)))
    }

    /// Returns the certificates of a node that expire soon.
    pub(crate) fn expiring(&self, node: NodeId) -> impl Iterator<Item = &CertificateFact> {
        let last = self.now.plus(self.limits.certificate_expiry.into());
        let certificates = self.control.notifications().node(node).map(|facts| &facts.certificates[..]);
        let is_checked = !self.limits.certificate_expiry.is_zero();
        certificates.unwrap_or_default().iter().filter(move |certificate| is_checked && certificate.expires_at <= last)
    }

    /// Returns the voters that cannot replace another node, if the cluster accepts no changes after one more failure.
    pub(crate) fn missing_voters(&self) -> Option<Vec<u64>> {
        let is_missing =
            |voter: &Voter| voter.is_behind || self.control.node(voter.node).is_none_or(|node| self.is_lost(node));
        let missing: Vec<u64> =
            self.voters.iter().filter(|voter| is_missing(voter)).map(|voter| voter.node.get()).collect();
        let majority = self.voters.len() / 2 + 1;
        (!missing.is_empty() && self.voters.len() - missing.len() <= majority).then_some(missing)
    }

    /// Returns whether a node is without a lease for longer than the limit, or was reported as lost and is not back.
    fn is_lost(&self, node: &Node) -> bool {
        let key = ConditionKey { kind: NotificationKind::LostNode, object: node.id.get() };
        if self.control.notifications().occurrence(key).is_some() {
            return !self.is_back(node);
        }
        // After an outage of the whole cluster, the other nodes have the same time to start.
        let since = self.served_since().map(|open| open.max(lease_changed_at(node)));
        let is_over = |since: Timestamp| self.now.since(since) >= Millis::from(self.limits.node_lost_after);
        node.lease_until.is_none() && since.is_some_and(is_over)
    }

    /// Returns the time since which a node has a lease. `None`: no node has one.
    fn served_since(&self) -> Option<Timestamp> {
        self.control.nodes().filter(|node| node.lease_until.is_some()).map(lease_changed_at).min()
    }

    /// Returns whether a lost node runs again. After it was back once, it must run for twice the limit, and each further
    /// return doubles this time. So a node that fails again and again does not send messages all night.
    fn is_back(&self, node: &Node) -> bool {
        if node.lease_until.is_none() {
            return false;
        }
        let is_return = |sent: &&Notification| {
            sent.text.kind == NotificationKind::ReturnedNode
                && self.now.since(sent.at) < RETURN_COUNTS_FOR
                && sent.text.examples.iter().any(|name| name.as_str() == node.name.as_str())
        };
        let returns = self.control.notifications().iter().filter(is_return).count();
        let factor = 2_u32.saturating_pow(u32::try_from(returns).unwrap_or(u32::MAX));
        let delay = self.limits.node_lost_after.saturating_mul(factor);
        returns == 0 || self.now.since(lease_changed_at(node)) >= Millis::from(delay)
    }

    /// Returns the conditions of an agent that are above their limits.
    fn of_agent(&self, agent: &Agent) -> impl Iterator<Item = (NotificationKind, u64)> + use<> {
        let has_conflict = agent.key_conflict.as_deref().is_some_and(|conflict| conflict.is_current(self.now));
        let found = [
            (self.is_silent(agent), NotificationKind::SilentAgents),
            (agent.info.refused().is_some(), NotificationKind::RefusedFiles),
            (has_conflict, NotificationKind::KeyConflict),
        ];
        let id = u64::from(agent.id.get());
        found.into_iter().filter(|(is_found, _)| *is_found).map(move |(_, kind)| (kind, id))
    }

    /// Returns whether an agent sent nothing for longer than its limit, although it could connect. An agent that installs
    /// a package could not.
    fn is_silent(&self, agent: &Agent) -> bool {
        let last = self.control.alive_until(agent, self.now);
        let (Some(last), Some(limit)) = (last, self.limits.silent_after(agent)) else { return false };
        // Most agents sent a message recently, which is cheap to check.
        self.now.since(last) >= limit
            && !self.control.is_installing(agent.id)
            && self.could_connect_since(agent).is_some_and(|since| self.now.since(since) >= limit)
    }

    /// Returns the time since which an agent without a session could have connected. `None`: its node is lost, and the
    /// notification about the node includes the agent.
    fn could_connect_since(&self, agent: &Agent) -> Option<Timestamp> {
        let open = self.served_since()?;
        if !is_from_lost_node(agent) {
            return Some(open);
        }
        let lost_at = agent.lost_node_at().unwrap_or_default();
        match agent.owner.and_then(|owner| self.control.node(owner)) {
            Some(owner) if owner.lease_until.is_none() => None,
            Some(owner) => Some(open.max(lost_at).max(lease_changed_at(owner))),
            None => Some(open.max(lost_at)), // the node was removed
        }
    }

    /// Returns the number of agents that were connected to a node when it was lost, and are not connected now.
    pub(crate) fn agents_without(&self, node: NodeId) -> usize {
        let agents = self.control.agents().iter();
        agents.filter(|agent| agent.owner == Some(node) && is_from_lost_node(agent)).count()
    }
}

/// Returns the time at which a node got its lease, or lost it.
fn lease_changed_at(node: &Node) -> Timestamp {
    node.lease_changed_at.unwrap_or(node.started_at)
}

/// Returns whether an agent lost its session with its node, and has not connected since.
fn is_from_lost_node(agent: &Agent) -> bool {
    agent.session.is_none() && agent.status_code == StatusCode::NodeLost
}

/// Returns a number that probably differs for different sequences (FNV-1a). All versions return the same one.
fn number_of(parts: impl Iterator<Item = u64>) -> u64 {
    parts.fold(0xcbf2_9ce4_8422_2325, |sum, part| (sum ^ part).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests;
