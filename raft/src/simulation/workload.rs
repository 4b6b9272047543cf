//! The workload of a node: changes by clients and agents, some of them late, and reads.

use std::sync::Arc;
use std::time::Duration;

use muster_control::{
    AgentId, Change, ChangeId, CloseCause, CloseSession, CloseSessions, CommandKind, Control, EnrollAgent, Epoch,
    Evidence, Generation, GroupName, IssueCommand, LivenessUpdate, LogIndex, MarkSent, Millis, NodeId, OpenSession,
    OpenSessions, Receipt, Receipts, RecordLiveness, RenewLease, Selector, Send, ShortText, Timestamp,
};
use openraft::async_runtime::WatchReceiver;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::time::{sleep, timeout};

use super::checker::Checker;
use super::disk::Disk;
use super::injected_bug::InjectedBug;
use super::levels::Levels;
use super::network::Link;
use super::node::{DurableNode, NODES, SimulatedRaft, name};
use crate::clock::LeaderClock;
use crate::encoding::convert::seal_change;
use crate::reads::read_index;
use crate::state_machine::AppliedState;

/// Timeout for a response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Number of agents.
const AGENTS: u32 = 8;

pub(super) struct Load {
    me: u64,
    raft: SimulatedRaft,
    applied_state: Arc<AppliedState>,
    disk: Disk,
    checker: Arc<Checker>,
    levels: Levels,
    bug: Option<InjectedBug>,
    random: StdRng,
    clock: LeaderClock,
    /// Earlier epochs of sessions. Changes with an old epoch are late.
    epochs: Vec<(AgentId, Epoch)>,
}

impl Load {
    pub(super) fn new(
        durable: &DurableNode,
        raft: SimulatedRaft,
        applied_state: Arc<AppliedState>,
        clock: LeaderClock,
        random: StdRng,
    ) -> Self {
        let (me, disk, checker, bug) = (durable.id, durable.disk.clone(), Arc::clone(&durable.checker), durable.bug);
        Self { me, raft, applied_state, disk, checker, levels: durable.levels, bug, random, clock, epochs: Vec::new() }
    }

    /// Runs until the node crashes.
    pub(super) async fn run(mut self) {
        loop {
            sleep(Duration::from_millis(self.random.random_range(2..50))).await;
            let leader = self.raft.metrics().borrow_watched().current_leader;
            if leader != Some(self.me) {
                // Injected bugs must be found by their own symptoms.
                if let Some(leader) = leader
                    && self.bug.is_none()
                    && !self.checker.have_faults_ended()
                    && self.random.random_range(0..5) == 0
                {
                    self.read_at_follower(leader);
                }
                continue;
            }
            let Some(now) = self.clock.now() else { continue };
            if self.checker.have_faults_ended() {
                // One more change shows that the cluster works again.
                if !self.checker.has_served_since() {
                    let group = self.group();
                    self.propose(Change::CreateGroup(group), now);
                    sleep(REQUEST_TIMEOUT / 4).await;
                }
                continue;
            }
            match self.random.random_range(0..20) {
                0..4 => self.read(),
                4 => {
                    self.raft.trigger().snapshot().await.ok(); // if openraft has ended, the checker reports it
                }
                _ => {
                    let control = self.applied_state.view().control;
                    let change = self.next_change(&control, now);
                    self.propose(change, now);
                }
            }
        }
    }

    fn group(&mut self) -> GroupName {
        format!("group-{:016x}", self.random.random::<u64>()).parse().expect("a name")
    }

    /// Returns a change that a node could propose in this state, or could have proposed earlier.
    fn next_change(&mut self, control: &Control, now: Timestamp) -> Change {
        let level = self.levels.supported();
        if control.feature_level() < level {
            return Change::RaiseLevel(level);
        }
        if control.next_due().is_some_and(|due| due <= now) {
            return Change::Tick;
        }
        let node = NodeId::new(*NODES.choose(&mut self.random).expect("the list is not empty"));
        let generation = control.node(node).map_or(Generation::new(1), |node| node.generation);
        let agents: Vec<AgentId> = control.agents().iter().map(|agent| agent.id).collect();
        let Some(agent) = agents.choose(&mut self.random).and_then(|agent| control.agents().get(*agent)) else {
            return self.enrollment();
        };
        let agent = Arc::clone(agent);
        if let Some(session) = &agent.session {
            self.epochs.push((agent.id, session.epoch));
        }
        let late = self.epochs.choose(&mut self.random).copied();
        match (self.random.random_range(0..12), late) {
            (0..2, _) => Change::RenewLease(RenewLease {
                node,
                name: name(node.get()).parse().expect("a name"),
                generation: if self.random.random_bool(0.1) { generation.next() } else { generation },
                lease: Millis::from_secs(6),
                address: ShortText::truncated("127.0.0.1"),
                version: ShortText::truncated("0.1.0"),
                system: None,
                responses: None,
                events: None,
            }),
            (2, _) if agents.len() < AGENTS as usize => self.enrollment(),
            (3..6, _) => Change::OpenSessions(OpenSessions {
                node,
                generation,
                sessions: vec![OpenSession {
                    agent: agent.id,
                    peer: ShortText::truncated("127.0.0.1:1"),
                    version: None,
                    was_heard: self.random.random(),
                    resume: None,
                    startup_at: Some(control.index()),
                    counter: None,
                }],
            }),
            (6, Some((agent, epoch))) => {
                let close = CloseSession { agent, epoch, cause: CloseCause::Shutdown, keepalive_at: None };
                Change::CloseSessions(CloseSessions { closes: vec![close] })
            }
            (7, Some((agent, epoch))) => {
                let liveness = LivenessUpdate { agent, epoch, keepalive_at: Some(now), info: None, withholds: None };
                Change::RecordLiveness(RecordLiveness { updates: vec![liveness], refused: None })
            }
            (8, _) => {
                let command = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::from_secs(30));
                Change::IssueCommand(command)
            }
            (9, _) => {
                let queued = control.queued_on(node);
                let send = |queued: muster_control::Dispatch| Send {
                    agent: queued.agent,
                    epoch: queued.epoch,
                    command: queued.command,
                    attempt: None,
                    heard: None,
                    probe: (control.feature_level() >= muster_control::FeatureLevel::V0_7)
                        .then(|| muster_control::Probe::answered_at(control.index())),
                };
                Change::MarkSent(MarkSent { sends: queued.map(send).collect() })
            }
            (10, Some((agent, epoch))) => {
                let evidence = if self.random.random() { Evidence::Replied } else { Evidence::Started };
                let receipt = Receipt { agent, epoch, command: None, evidence, attempt: None };
                Change::Receipts(Receipts { receipts: vec![receipt] })
            }
            _ => Change::CreateGroup(self.group()),
        }
    }

    fn enrollment(&mut self) -> Change {
        let name = format!("agent-{}", self.random.random_range(0..AGENTS)).parse().expect("a name");
        Change::EnrollAgent(EnrollAgent::new(name, "0f".repeat(32).parse().expect("a key")))
    }

    fn propose(&mut self, change: Change, now: Timestamp) {
        let id = ChangeId::new(self.random.random());
        let body = seal_change(now, id, change.to_bytes().into());
        let (raft, checker) = (self.raft.clone(), Arc::clone(&self.checker));
        let group = if let Change::CreateGroup(group) = change { Some(group) } else { None };
        tokio::spawn(async move {
            if let Ok(Ok(written)) = timeout(REQUEST_TIMEOUT, raft.client_write(body)).await
                && let Some((index, _)) = written.data.0
            {
                checker.client_acknowledged(index, group);
            }
        });
    }

    fn read_at_follower(&self, leader: u64) {
        let (me, checker) = (self.me, Arc::clone(&self.checker));
        let acknowledged = checker.acknowledged();
        let term = self.disk.voted_term();
        tokio::spawn(async move {
            if let Some(index) = Link::to(leader).read_index(me, term).await {
                checker.client_read_at_follower(acknowledged, index.get());
            }
        });
    }

    fn read(&self) {
        let (raft, checker) = (self.raft.clone(), Arc::clone(&self.checker));
        let alone = (self.bug == Some(InjectedBug::ReadsAlone)).then(|| self.applied_state.view().index.get());
        let acknowledged = checker.acknowledged();
        tokio::spawn(async move {
            let read = if alone.is_some() { alone } else { read_index(&raft).await.map(LogIndex::get) };
            if let Some(index) = read {
                checker.client_read(acknowledged, index);
            }
        });
    }
}
