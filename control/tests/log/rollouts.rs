//! Tests of rollouts with random agents, and with replicas that start from a snapshot.

use muster_control::{
    AgentId, AgentSet, Change, CloseCause, CloseSession, CloseSessions, CommandKind, Control, ControlRollout,
    DeliveryQueue, EnrollAgent, Evidence, FailureThreshold, FeatureLevel, Generation, IssueCommand, MarkSent, Millis,
    NodeId, Offline, OpenSession, OpenSessions, Receipt, Receipts, RemoveAgents, RollOut, RolloutAction, RolloutPlan,
    RolloutState, Selector, Send, ShortText, Stage, StopCause,
};
use proptest::prelude::*;

use crate::cases::{assert_reached, fixed_cases, for_each_case, with_levels};
use crate::support::{LEASE, Log, take_with_late_replicas};

const AGENTS: u32 = 12;

/// One step. Its numbers are mapped to objects that exist when the step is executed.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    RollOut { to: Option<Vec<u32>>, plan: Bounds },
    Restart(u32),
    ControlRollout { pick: usize, action: RolloutAction },
    Come(u32),
    Go { agent: u32, shutdown: bool },
    Send(u32),
    Obey(u32),
    Say { agent: u32, evidence: Evidence },
    Remove(u32),
    Pass(u64),
    FailCanary,
    RaiseLevel,
}

/// A rollout plan. Times are in seconds from now.
#[derive(Clone, Debug)]
pub(crate) struct Bounds {
    max_in_flight: Option<u32>,
    stop_after: Option<FailureThreshold>,
    canaries: u32,
    not_before: Option<u64>,
    deadline: u64,
    offline: Offline,
}

impl Bounds {
    /// Returns the plan for the present time.
    pub(crate) fn plan(&self, log: &Log) -> RolloutPlan {
        let after = |seconds| log.now.plus(Millis::from_secs(seconds));
        let Self { max_in_flight, stop_after, canaries, not_before, deadline, offline } = *self;
        RolloutPlan {
            max_in_flight,
            stop_after,
            canaries,
            not_before: not_before.map(after),
            deadline: after(deadline),
            offline,
            windows: None,
        }
    }
}

/// Returns plans whose deadline is at most 5 min away.
pub(crate) fn bounds() -> impl Strategy<Value = Bounds> {
    let stop_after = prop_oneof![
        2 => Just(None),
        2 => (0..4_u32).prop_map(|count| Some(FailureThreshold::Count(count))),
        1 => (0..60_u8).prop_map(|percent| Some(FailureThreshold::Percent(percent))),
    ];
    let canaries = prop_oneof![3 => Just(0_u32), 1 => 1..4_u32];
    let not_before = prop_oneof![4 => Just(None), 1 => (0..60_u64).prop_map(Some)];
    let offline = prop_oneof![Just(Offline::Fail), Just(Offline::Wait)];
    (proptest::option::of(0..5_u32), stop_after, canaries, not_before, 60..300_u64, offline).prop_map(
        |(max_in_flight, stop_after, canaries, not_before, deadline, offline)| Bounds {
            max_in_flight,
            stop_after,
            canaries,
            not_before,
            deadline,
            offline,
        },
    )
}

pub(crate) fn rollout_action() -> impl Strategy<Value = RolloutAction> {
    prop_oneof![3 => Just(RolloutAction::Pause), 4 => Just(RolloutAction::Resume), 1 => Just(RolloutAction::Cancel)]
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    let agent = || 1..=AGENTS;
    let to = proptest::option::of(proptest::collection::vec(1..=AGENTS + 1, 1..8));
    let evidence = prop_oneof![
        Just(Evidence::Replied),
        Just(Evidence::Refused(ShortText::truncated("Connection refused"))),
        Just(Evidence::Unwritten),
    ];
    prop_oneof![
        3 => (to, bounds()).prop_map(|(to, plan)| Step::RollOut { to, plan }),
        1 => agent().prop_map(Step::Restart),
        3 => (0..3_usize, rollout_action()).prop_map(|(pick, action)| Step::ControlRollout { pick, action }),
        12 => agent().prop_map(Step::Come),
        3 => (agent(), any::<bool>()).prop_map(|(agent, shutdown)| Step::Go { agent, shutdown }),
        20 => agent().prop_map(Step::Send),
        20 => agent().prop_map(Step::Obey),
        4 => (agent(), evidence).prop_map(|(agent, evidence)| Step::Say { agent, evidence }),
        1 => agent().prop_map(Step::Remove),
        6 => prop_oneof![0..5_000_u64, 0..90_000_u64].prop_map(Step::Pass),
    ]
}

/// Returns the first level of a history, and its steps.
fn history(max_steps: usize) -> impl Strategy<Value = (FeatureLevel, Vec<Step>)> {
    let step = prop_oneof![200 => step(), 1 => Just(Step::FailCanary)];
    with_levels(proptest::collection::vec(step, 1..max_steps), Step::RaiseLevel)
}

pub(crate) fn start(mut log: Log) -> Log {
    log.renew(1);
    for number in 1..=AGENTS {
        let name = format!("agent-{number}").parse().expect("a valid agent name");
        log.apply(Change::EnrollAgent(EnrollAgent::new(name, "00".repeat(32).parse().expect("a valid key"))));
        if number % 4 > 0 {
            take(&mut log, &Step::Come(number));
        }
    }
    log
}

pub(crate) fn take(log: &mut Log, step: &Step) {
    match step.clone() {
        Step::RollOut { to, plan } => {
            let ids = |picks: Vec<u32>| picks.into_iter().map(AgentId::new).collect();
            let selector = to.map_or(Selector::All, |picks| Selector::Agents(ids(picks)));
            let issue = IssueCommand::new(CommandKind::Restart, selector, None, Millis::new(0));
            let plan = plan.plan(log);
            log.apply(Change::RollOut(RollOut { issue, plan }));
        }
        Step::Restart(agent) => {
            let selector = Selector::Agents(vec![AgentId::new(agent)]);
            let send_within = Millis::from_secs(120);
            log.apply(Change::IssueCommand(IssueCommand::new(CommandKind::Restart, selector, None, send_within)));
        }
        Step::ControlRollout { pick, action } => {
            let command = log.control.commands().rev().nth(pick).map(|command| command.head.id).unwrap_or_default();
            log.apply(Change::ControlRollout(ControlRollout { command, action }));
        }
        Step::Come(agent) => {
            let (peer, startup_at) = (ShortText::truncated("127.0.0.1:40000"), Some(log.control.index()));
            let (agent, version, was_heard, resume) = (AgentId::new(agent), None, true, None);
            let sessions = vec![OpenSession { agent, peer, version, was_heard, resume, startup_at, counter: None }];
            let (node, generation) = (NodeId::new(1), Generation::new(1));
            log.apply(Change::OpenSessions(OpenSessions { node, generation, sessions }));
        }
        Step::Go { agent, shutdown } => {
            let agent = AgentId::new(agent);
            let epoch = log.control.agents().get(agent).map(|agent| agent.epoch).unwrap_or_default();
            let cause = if shutdown { CloseCause::Shutdown } else { CloseCause::Silent };
            log.apply(Change::CloseSessions(CloseSessions {
                closes: vec![CloseSession { agent, epoch, cause, keepalive_at: None }],
            }));
        }
        Step::Send(agent) => {
            if let Some(dispatch) = log.control.sendable(AgentId::new(agent)) {
                let muster_control::Dispatch { agent, epoch, command, attempt, .. } = dispatch;
                let send = Send { agent, epoch, command, attempt: Some(attempt), heard: None, probe: log.probe(agent) };
                log.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
            }
        }
        Step::Obey(agent) => {
            let queue = log.control.delivery_queue(AgentId::new(agent));
            if queue.and_then(DeliveryQueue::head).is_some_and(|head| head.sent().is_some()) {
                take(log, &Step::Go { agent, shutdown: true });
                take(log, &Step::Come(agent));
            }
        }
        Step::Say { agent, evidence } => {
            let agent = AgentId::new(agent);
            let Some(head) = log.control.delivery_queue(agent).and_then(DeliveryQueue::head) else { return };
            let epoch = head.sent().map(|sent| sent.epoch).unwrap_or_default();
            let (command, attempt) = (Some(head.command), Some(head.attempts()));
            let receipt = Receipt { agent, epoch, command, evidence, attempt };
            log.apply(Change::Receipts(Receipts { receipts: vec![receipt] }));
        }
        Step::Remove(agent) => {
            let (agents, statuses) = (AgentSet::Only(vec![AgentId::new(agent)]), None);
            log.apply(Change::RemoveAgents(RemoveAgents { agents, statuses, older_than: Millis::new(0), idle: None }));
        }
        Step::Pass(millis) => pass(log, millis),
        // Single steps rarely leave a sent canary without evidence for long enough.
        Step::FailCanary => {
            let (max_in_flight, stop_after, not_before, offline) = (None, None, None, Offline::Wait);
            let plan = Bounds { max_in_flight, stop_after, canaries: 1, not_before, deadline: 290, offline };
            take(log, &Step::RollOut { to: None, plan });
            (1..=AGENTS).for_each(|agent| take(log, &Step::Send(agent)));
            pass(log, 125_000);
        }
        Step::RaiseLevel => _ = log.apply(Change::RaiseLevel(FeatureLevel::NEWEST)),
    }
}

/// Advances the time. The node renews its lease.
fn pass(log: &mut Log, millis: u64) {
    let mut left = millis;
    while left > 0 {
        let duration = left.min(LEASE.get() / 2);
        log.now = log.now.plus(Millis::new(duration));
        left -= duration;
        log.renew(1);
    }
}

/// Number of commands with each result.
#[derive(Debug, Default)]
struct Ends {
    stopped: usize,
    by_canary: usize,
    paused: usize,
    absent: u32,
    confirmed: u32,
    /// Commands that were confirmed 1 min or more after they were issued, because they waited for agents.
    waited_for: usize,
    /// Commands that shared a send with another one.
    shared: usize,
}

impl Ends {
    fn add(&mut self, control: &Control) {
        for command in control.commands() {
            self.shared += usize::from(command.deliveries.values().any(|delivery| delivery.coalesced_into.is_some()));
            let Some(rollout) = command.head.rollout else { continue };
            self.absent += rollout.absent;
            self.confirmed += command.count(Stage::Confirmed);
            match command.head.state {
                RolloutState::Stopped(StopCause::Failures) => self.stopped += 1,
                RolloutState::Stopped(StopCause::Canary) => self.by_canary += 1,
                RolloutState::Paused => self.paused += 1,
                RolloutState::Running | RolloutState::Stopped(_) => {}
            }
            let late = |delivery: &&muster_control::Delivery| {
                delivery.stage == Stage::Confirmed
                    && delivery.since > command.head.issued_at.plus(Millis::from_secs(60))
            };
            let waits = rollout.plan.offline == Offline::Wait;
            self.waited_for += command.deliveries.values().filter(late).filter(|_| waits).count();
        }
    }

    fn are_all_reached(&self) -> bool {
        let Self { stopped, by_canary, paused, absent, confirmed, waited_for, shared } = *self;
        [stopped, by_canary, paused, absent as usize, confirmed as usize, waited_for, shared]
            .iter()
            .all(|count| *count > 0)
    }
}

/// Checks the invariants of `rollout_invariants` after each entry. A replica that starts from a snapshot at any time
/// reaches the same state with the same entries.
#[test]
#[ignore = "slow"]
fn rollout_invariants_hold_on_every_replica() {
    let mut ends = Ends::default();
    for_each_case(24, (history(200), proptest::collection::vec(0..200_usize, 3)), |((level, steps), cuts)| {
        ends.add(&take_with_late_replicas(start(Log::at_level(level)), &steps, &cuts, take).control);
    });
    assert_reached(ends.are_all_reached(), &ends);
}

proptest! {
    #![proptest_config(fixed_cases(32))]

    /// At the deadline, unsent deliveries end, also those of a paused rollout. Sent deliveries end within the time for
    /// evidence.
    #[test]
    fn every_delivery_of_a_rollout_ends((level, steps) in history(80)) {
        let mut log = start(Log::at_level(level).unchecked());
        steps.iter().for_each(|step| take(&mut log, step));
        pass(&mut log, 600_000);
        prop_assert!(log.control.commands().all(|command| command.is_finished()));
    }
}
