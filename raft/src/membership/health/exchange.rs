//! Collects the verdicts of the other members with Hello requests.
//!
//! Voters ask each other. The leader and the learners ask each other less often, and each response passes on the other
//! verdicts that its sender knows. So the number of requests grows only linearly with the learners. Without a leader,
//! all voters take its place.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::join_all;
use muster_control::{Duty, FaultCause, NodeFault, NodeHealth, NodeId};
use tokio::time::{Instant, timeout};

use super::history::{HealthPeriod, History};
use super::links::{self, LinkError};
use super::reports::Reports;
use super::self_check::SelfCheck;
use crate::config::ReplicaConfig;
use crate::engine::monitor::{LEARNER_DELAY, RaftMonitor};
use crate::peer::Peers;
use crate::proto;
use crate::status::Member;

/// Delay between two rounds of requests.
const INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for one request.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Interval at which a voter checks that it can still open a new connection to each other voter.
const CONNECT_INTERVAL: Duration = Duration::from_secs(10);

/// Number of entries that a member may be behind the leader and still stand in for another one.
const MAX_LAG_ENTRIES: u64 = 10_000;

/// The last check of the link to another voter.
#[derive(Clone, Copy)]
struct Link {
    responds: bool,
    /// Time of the last new connection, unless the link is broken.
    connected_at: Result<Instant, LinkError>,
}

/// The verdicts of all members. Cheap to clone.
#[derive(Clone)]
pub(crate) struct HealthExchange {
    own: Arc<SelfCheck>,
    monitor: RaftMonitor,
    peers: Arc<Peers>,
    known: Arc<Mutex<Known>>,
}

#[derive(Default)]
struct Known {
    reports: Reports,
    links: BTreeMap<NodeId, Link>,
    history: History,
}

impl HealthExchange {
    pub(crate) fn new(own: Arc<SelfCheck>, monitor: RaftMonitor, peers: Arc<Peers>, config: &ReplicaConfig) -> Self {
        let known = Known { reports: Reports::new(config.resolves_only_running_nodes), ..Known::default() };
        Self { own, monitor, peers, known: Arc::new(Mutex::new(known)) }
    }

    /// Returns the verdict of a member.
    pub(crate) fn of(&self, node: NodeId) -> NodeHealth {
        if node != self.monitor.me() {
            return self.known().reports.health(node.get());
        }
        let own = self.own.verdict();
        self.known().reports.with_derived(node.get(), own)
    }

    /// Sets the verdicts of the members. The leader adds their lag.
    pub(crate) fn mark(&self, members: &mut [Member]) {
        for member in members {
            member.health = self.of(member.node_id);
            // Until a member confirms an entry to a new leader, its lag is the whole log.
            let has_confirmed = member.matched.is_some_and(|matched| matched.get() > 0);
            if let Some(lag) = member.lag.filter(|lag| *lag > MAX_LAG_ENTRIES && has_confirmed)
                && member.health.can(Duty::Voting)
            {
                let detail = format!("is {lag} log entries behind the leader");
                member.health.faults.push(NodeFault::failure(Duty::Voting, FaultCause::Lagging, detail));
            }
        }
    }

    /// Returns the report of this node.
    pub(crate) fn report(&self) -> proto::HealthReport {
        let (verdict, known) = (self.own.verdict(), self.known());
        let peers = |has: fn(&Link) -> bool| {
            known.links.iter().filter(|(_, link)| has(link)).map(|(node, _)| node.get()).collect()
        };
        proto::HealthReport {
            reached: peers(|link| link.responds),
            missed: peers(|link| link.connected_at.is_err()),
            unresolved: peers(|link| link.connected_at == Err(LinkError::Unresolved)),
            untrusted: peers(|link| link.connected_at == Err(LinkError::Untrusted)),
            small_packets_only: peers(|link| link.connected_at == Err(LinkError::LargePacketsLost)),
            verdict: Some(verdict.into()),
        }
    }

    /// Returns the reports of other members that this node passes on.
    pub(crate) fn relayed(&self) -> Vec<proto::RelayedReport> {
        self.known().reports.relayed()
    }

    /// Sends a Hello request to a member, and stores its verdict. Returns `None` if it does not respond.
    pub(crate) async fn ask(&self, node: NodeId) -> Option<proto::HelloResponse> {
        let mut client = self.peers.member(node, &self.monitor.member(node)?).control.clone();
        let began = Instant::now();
        let response = timeout(TIMEOUT, client.hello(proto::HelloRequest {})).await.ok().and_then(Result::ok);
        let response = response.map(tonic::Response::into_inner);
        self.known().reports.receive(node.get(), began, response.as_ref());
        response
    }

    /// Asks those members again that follow this leader but are not healthy, because they may just have started.
    pub(crate) async fn refresh(&self, members: &[Member]) {
        let may_have_recovered = |member: &&Member| {
            let follows = member.node_id != self.monitor.me() && member.last_contact.is_some_and(|ago| ago < TIMEOUT);
            follows && !(member.health.is_known() && member.health.faults.is_empty())
        };
        let requests = members.iter().filter(may_have_recovered).map(|member| self.ask(member.node_id));
        timeout(INTERVAL, join_all(requests)).await.ok(); // the last verdict stays
    }

    /// Asks the other members until it is cancelled.
    pub(crate) async fn run(self) {
        let (me, mut leading, mut learners_due) = (self.monitor.me(), self.monitor.leading(), Instant::now());
        loop {
            let leader = leading.borrow_and_update().leader;
            let has_leader = self.monitor.has_leader_contact(TIMEOUT);
            let asks_learners = |node| if has_leader { Some(node) == leader } else { self.monitor.is_voter(node) };
            let others = self.monitor.members().into_iter().filter(|(node, _)| *node != me);
            let (voters, rest): (Vec<_>, Vec<_>) =
                others.partition(|(node, _)| self.monitor.is_voter(me) && self.monitor.is_voter(*node));
            let is_due = Instant::now() >= learners_due;
            if is_due {
                learners_due = Instant::now() + LEARNER_DELAY;
            }
            let asked = rest.iter().filter(|(node, _)| is_due && (asks_learners(me) || asks_learners(*node)));
            let (links, _) = tokio::join!(
                join_all(voters.iter().map(|(node, member)| self.check_link(*node, &member.address))),
                join_all(asked.map(|(node, _)| self.ask(*node)))
            );
            self.known().links = links.into_iter().collect();
            let (own, others) = (self.report(), Vec::from_iter(voters.iter().chain(&rest).map(|(node, _)| node.get())));
            let control = self.own.readiness.applied_state.view().control;
            self.known().reports.derive((me.get(), &own), &others, leader.map(NodeId::get), &control);
            drop(control); // an old state must not stay in memory during the wait
            timeout(INTERVAL, leading.changed()).await.ok(); // a new leader starts the next round at once
        }
    }

    /// Samples the leader and the sync times until it is cancelled. Unlike a round of requests, it waits for no member.
    pub(crate) async fn record_history(self) {
        let mut leading = self.monitor.leading();
        loop {
            let members = self.monitor.members().into_iter();
            let sync_ms = members.filter_map(|(node, _)| Some((node, self.of(node).disk?.sync_ms))).collect();
            let leader = self.own.leader();
            self.known().history.record(Instant::now(), leader, sync_ms);
            if let Ok(Err(_)) = timeout(INTERVAL, leading.changed()).await {
                return; // Raft has stopped
            }
        }
    }

    pub(crate) fn history(&self) -> Vec<HealthPeriod> {
        self.known().history.periods()
    }

    async fn check_link(&self, node: NodeId, address: &str) -> (NodeId, Link) {
        let last = self.known().links.get(&node).and_then(|link| link.connected_at.ok());
        let connecting = async {
            match last.filter(|at| at.elapsed() < CONNECT_INTERVAL) {
                Some(at) => Ok(at),
                None => links::connect(self.peers.tls(), node, address).await.map(|()| Instant::now()),
            }
        };
        let (response, connected_at) = tokio::join!(self.ask(node), connecting);
        let responds = response.is_some();
        let connected_at = connected_at.and_then(|at| responds.then_some(at).ok_or(LinkError::Unreachable));
        (node, Link { responds, connected_at })
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("no code panics while it holds this lock")
    }
}
