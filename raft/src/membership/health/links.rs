//! Finds broken links between voters, and the node that is to blame for each.
//!
//! Replication only uses the leader's open connections. So it hides faults that cost the quorum at the next restart or
//! failure: a cut between two followers, and anything that prevents a new connection. A link that loses large packets
//! stays hidden until the next large entry.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use muster_control::{Control, Duty, FaultCause, NodeFault, NodeId};
use tokio::net::lookup_host;
use tokio::time::timeout;

use crate::peer::{ClientTls, Passes, probe_sizes};
use crate::proto;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The reason why a node cannot reach a peer. Later variants say more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LinkError {
    /// The peer does not respond, or refuses the connection.
    Unreachable,
    /// The host name in the peer's address cannot be resolved.
    Unresolved,
    /// The node refuses the peer's certificate.
    Untrusted,
    /// Only small packets reach the peer.
    LargePacketsLost,
}

impl LinkError {
    /// Returns the fault of the peer that the node `from` cannot reach.
    pub(super) fn of_target(self, from: u64, control: &Control) -> NodeFault {
        let from = control.node_label(NodeId::new(from));
        self.fault(match self {
            Self::Unreachable => format!("has no link to {from}"),
            Self::Unresolved => format!("has a peer address that {from} cannot resolve"),
            Self::Untrusted => format!("has a peer certificate that {from} rejects as expired or untrusted"),
            Self::LargePacketsLost => format!("does not receive large packets from {from}: check the MTU of this link"),
        })
    }

    /// Returns the fault of the node that cannot reach the peer `to`.
    fn of_source(self, to: u64, control: &Control) -> NodeFault {
        let to = control.node_label(NodeId::new(to));
        self.fault(match self {
            Self::Unreachable => format!("has no link to {to}"),
            Self::Unresolved => format!("cannot resolve the peer address of {to}"),
            Self::Untrusted => format!("rejects the peer certificate of {to}: check its clock and peers.ca"),
            Self::LargePacketsLost => format!("cannot send large packets to {to}: check the MTU of this link"),
        })
    }

    fn fault(self, detail: String) -> NodeFault {
        let cause = match self {
            Self::Unreachable => FaultCause::NoLink,
            Self::Unresolved => FaultCause::PeerName,
            Self::Untrusted => FaultCause::PeerCertificate,
            Self::LargePacketsLost => FaultCause::LargePacketsLost,
        };
        NodeFault::failure(Duty::Voting, cause, detail)
    }
}

/// Opens a new connection to a peer, as this node would after a restart.
pub(super) async fn connect(tls: &ClientTls, node: NodeId, address: &str) -> Result<(), LinkError> {
    let resolves = async { matches!(timeout(LOOKUP_TIMEOUT, lookup_host(address)).await, Ok(Ok(_))) };
    let (probed, resolves) = tokio::join!(probe_sizes(tls, node, address), resolves);
    let passes = probed.map_err(|error| match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(_)) => LinkError::Untrusted,
        _ if !resolves => LinkError::Unresolved,
        _ => LinkError::Unreachable,
    })?;
    if passes == Passes::AllPackets { Ok(()) } else { Err(LinkError::LargePacketsLost) }
}

/// A link that does not work in one direction.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cut {
    pub(super) from: u64,
    pub(super) to: u64,
    pub(super) error: LinkError,
}

/// Returns the cuts in the report of the node `from`.
pub(super) fn cuts(from: u64, report: &proto::HealthReport) -> impl Iterator<Item = Cut> {
    let error = |to| match to {
        _ if report.small_packets_only.contains(to) => LinkError::LargePacketsLost,
        _ if report.untrusted.contains(to) => LinkError::Untrusted,
        _ if report.unresolved.contains(to) => LinkError::Unresolved,
        _ => LinkError::Unreachable,
    };
    report.missed.iter().map(move |to| Cut { from, to: *to, error: error(to) })
}

/// Returns voters without which all healthy ones reach each other, each with its fault.
///
/// A voter that nobody reaches, or that reports a failure itself, explains its cuts. No other node is blamed for them.
pub(super) fn blame(
    reports: &BTreeMap<u64, &proto::HealthReport>,
    leader: Option<u64>,
    control: &Control,
) -> BTreeMap<u64, NodeFault> {
    let running: BTreeSet<u64> = reports.values().flat_map(|report| report.reached.iter().copied()).collect();
    let is_healthy = |node: u64| reports.get(&node).is_some_and(|report| report.health().can(Duty::Voting));
    let mut open: Vec<Cut> = reports.iter().flat_map(|(from, report)| cuts(*from, report)).collect();
    // No failure of a node explains the loss of large packets. That loss makes the node fail, because it gets no entries.
    let is_open = |cut: &Cut| cut.error == LinkError::LargePacketsLost || (is_healthy(cut.from) && is_healthy(cut.to));
    open.retain(|cut| running.contains(&cut.to) && is_open(cut));
    let mut faults = BTreeMap::new();
    loop {
        // One end of each cut is enough. Without a known cause it is not the leader, because the other end then also counts
        // as unreachable.
        let guilt = |(node, cut): &(u64, Cut)| {
            let own = || open.iter().filter(|cut| cut.from == *node || cut.to == *node);
            let explained = || own().filter(|cut| cut.error != LinkError::Unreachable);
            let as_target = explained().filter(|cut| cut.to == *node).count();
            (explained().count(), as_target, Some(*node) != leader, own().count(), *node, cut.error)
        };
        let ends = open.iter().flat_map(|cut| [(cut.from, *cut), (cut.to, *cut)]);
        let Some((node, Cut { from, to, error })) = ends.max_by_key(guilt) else { return faults };
        faults.insert(node, if node == to { error.of_target(from, control) } else { error.of_source(to, control) });
        open.retain(|cut| cut.from != node && cut.to != node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(is_stalled: bool) -> Option<proto::Verdict> {
        let fault = is_stalled.then(|| NodeFault::failure(Duty::Voting, FaultCause::LogStalled, "cannot sync its log"));
        Some(muster_control::NodeHealth::new(&[Duty::Voting], fault).into())
    }

    /// Returns the blamed voters among five, if requests fail in these directions. Node 5 leads.
    fn blamed(cuts: &[(u64, u64)], change: fn(u64, &mut proto::HealthReport)) -> Vec<u64> {
        let report = |from: u64| {
            let (missed, reached) = (1..=5).filter(|to| *to != from).partition(|to| cuts.contains(&(from, *to)));
            let mut report = proto::HealthReport { reached, missed, verdict: verdict(false), ..Default::default() };
            change(from, &mut report);
            report
        };
        let reports: Vec<_> = (1..=5).map(report).collect();
        blame(&(1..).zip(&reports).collect(), Some(5), &Control::at_first_level()).into_keys().collect()
    }

    #[test]
    fn one_end_of_each_cut_link_is_impaired() {
        assert_eq!(blamed(&[(1, 2)], |_, _| ()), [2]);
        assert_eq!(blamed(&[(1, 2), (2, 1), (1, 3)], |_, _| ()), [1]);
        assert_eq!(blamed(&[(1, 2), (3, 4)], |_, _| ()), [2, 4]);
        assert_eq!(blamed(&[(5, 1)], |_, _| ()), [1]);
    }

    #[test]
    fn lost_voter_impairs_no_other() {
        assert!(blamed(&[], |_, _| ()).is_empty());
        assert!(blamed(&[(2, 1), (3, 1), (4, 1), (5, 1)], |_, _| ()).is_empty());
        assert!(blamed(&[(1, 5), (5, 1)], |node, report| report.verdict = verdict(node == 5)).is_empty());
    }

    #[test]
    fn loss_of_large_packets_is_named_beside_other_failures() {
        let blamed = blamed(&[(5, 1), (5, 2), (1, 5), (2, 5)], |node, report| {
            report.small_packets_only = report.missed.clone();
            report.verdict = verdict(node == 5);
        });
        assert_eq!(blamed, [5]);
    }

    #[test]
    fn unresolved_name_is_told_from_a_broken_resolver() {
        let unresolved = |cuts| blamed(cuts, |_, report| report.unresolved = report.missed.clone());
        assert_eq!(unresolved(&[(1, 5)]), [5]);
        assert_eq!(unresolved(&[(1, 5), (1, 4)]), [1]);
    }
}
