//! Finds voters that respond, but could not stand in for another one.
//!
//! Replication only uses the links of the leader, and commits without the slowest disk. So it hides faults that cost the
//! quorum at the next failure. Therefore each voter asks all others which voters they reach, and whether their log is
//! being synced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use muster_control::NodeId;
use tokio::sync::watch;

use super::reconciler::hello;
use crate::engine::monitor::RaftMonitor;
use crate::peer::Peers;
use crate::proto;
use crate::status::Member;
use crate::store::LogStore;

/// Delay between two rounds of requests.
const INTERVAL: Duration = Duration::from_secs(1);

/// Number of consecutive rounds in which a fault must show. The reports differ for a moment when a node starts or stops.
const ROUNDS: u32 = 4;

/// Duration of a sync from which the log counts as stalled.
const SLOWEST_SYNC: Duration = Duration::from_secs(1);

/// Results of the last round.
#[derive(Default)]
struct Findings {
    /// Whether each other voter has responded.
    links: BTreeMap<u64, bool>,
    /// Fault of each impaired voter, and the number of rounds for which it has had one.
    faults: BTreeMap<u64, (String, u32)>,
}

/// What this node knows about the other voters. Cheap to clone.
#[derive(Clone)]
pub(crate) struct VoterHealth {
    findings: watch::Sender<Findings>,
    log: LogStore,
}

impl VoterHealth {
    pub(crate) fn new(log: LogStore) -> Self {
        Self { findings: watch::Sender::default(), log }
    }

    /// Returns the report of this node, for its Hello responses.
    pub(crate) fn report(&self) -> proto::HealthReport {
        let findings = self.findings.borrow();
        let peers = |is_up: bool| findings.links.iter().filter(|link| *link.1 == is_up).map(|link| *link.0).collect();
        proto::HealthReport {
            reached: peers(true),
            missed: peers(false),
            log_stalls: self.log.sync_timer().elapsed() >= SLOWEST_SYNC,
        }
    }

    /// Marks the impaired members.
    pub(super) fn mark(&self, members: &mut [Member]) {
        let findings = self.findings.borrow();
        for member in members {
            let lasting = findings.faults.get(&member.node_id.get()).filter(|(_, rounds)| *rounds >= ROUNDS);
            member.impairment = lasting.map(|(fault, _)| fault.clone());
        }
    }

    /// Asks the other voters while this node is one. Runs until it is cancelled.
    pub(crate) async fn run(self, monitor: RaftMonitor, peers: Arc<Peers>) {
        let (me, peers) = (monitor.me(), &peers);
        loop {
            tokio::time::sleep(INTERVAL).await;
            if !monitor.is_voter(me) {
                continue;
            }
            let others = monitor.voters().into_iter().filter(|(node, _)| *node != me);
            let requests =
                others.map(|(node, member)| async move { (node.get(), hello(&peers.member(node, &member)).await) });
            let responses = join_all(requests).await;
            let links = responses.iter().map(|(node, response)| (*node, response.is_some())).collect();
            self.findings.send_modify(|findings| findings.links = links);

            let reports = responses.into_iter().filter_map(|(node, response)| Some((node, response?.health?)));
            let leader = monitor.leading().borrow().leader.map(NodeId::get);
            let found = faults(&reports.chain([(me.get(), self.report())]).collect(), leader);
            self.findings.send_modify(|findings| {
                let rounds = |node| findings.faults.get(&node).map_or(1, |(_, rounds)| rounds.saturating_add(1));
                findings.faults = found.into_iter().map(|(node, fault)| (node, (fault, rounds(node)))).collect();
            });
        }
    }
}

/// Returns voters without which all running ones reach each other and sync their logs, each with its fault.
///
/// A voter that nobody reaches is not among them, because the loss of a node is reported anyway.
fn faults(reports: &BTreeMap<u64, proto::HealthReport>, leader: Option<u64>) -> BTreeMap<u64, String> {
    let stalled = reports.iter().filter(|(_, report)| report.log_stalls);
    let mut faults: BTreeMap<_, _> = stalled.map(|(node, _)| (*node, "cannot sync its log".to_owned())).collect();
    let running: BTreeSet<u64> = reports.values().flat_map(|report| report.reached.iter().copied()).collect();
    let missed = reports.iter().flat_map(|(from, report)| report.missed.iter().map(|to| (*from, *to)));
    let mut cuts: BTreeSet<_> =
        missed.filter(|(_, to)| running.contains(to)).flat_map(|(from, to)| [(from, to), (to, from)]).collect();
    loop {
        cuts.retain(|(one, other)| !faults.contains_key(one) && !faults.contains_key(other));
        // One end of each cut is enough. It is not the leader, because the other end then also counts as unreachable.
        let blame = |node: u64| (Some(node) != leader, cuts.iter().filter(|cut| cut.0 == node).count());
        let Some((node, other)) = cuts.iter().max_by_key(|cut| blame(cut.0)) else { return faults };
        faults.insert(*node, format!("has no link to node {other}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the impaired voters among five, if requests fail in these directions. Node 5 leads.
    fn impaired(cuts: &[(u64, u64)], stalled: Option<u64>) -> Vec<u64> {
        let report = |from: u64| {
            let (missed, reached) = (1..=5).filter(|to| *to != from).partition(|to| cuts.contains(&(from, *to)));
            (from, proto::HealthReport { reached, missed, log_stalls: stalled == Some(from) })
        };
        faults(&(1..=5).map(report).collect(), Some(5)).into_keys().collect()
    }

    #[test]
    fn one_end_of_each_cut_link_is_impaired() {
        assert_eq!(impaired(&[(1, 2)], None), [2]);
        assert_eq!(impaired(&[(1, 2), (2, 1), (1, 3)], None), [1]);
        assert_eq!(impaired(&[(1, 2), (3, 4)], None), [2, 4]);
        assert_eq!(impaired(&[(5, 1)], None), [1]);
        assert_eq!(impaired(&[(1, 2)], Some(1)), [1]);
    }

    #[test]
    fn lost_voter_impairs_no_other() {
        assert!(impaired(&[], None).is_empty());
        assert!(impaired(&[(2, 1), (3, 1), (4, 1), (5, 1)], None).is_empty());
    }
}
