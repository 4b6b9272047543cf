//! Random histories in which ids return after a removal and get new keys. Nothing may reach another [`KeyedAgent`].

use std::collections::BTreeMap;

use muster_control::{
    Agent, AgentId, Change, ClientKey, CloseCause, CommandKind, Control, EnrollAgent, EnrollAgents, Event, Force,
    IdempotencyKey, IssueCommand, KeyedAgent, KnownAgent, LogIndex, Millis, Offline, Outcome, RollOut, RolloutPlan,
    Selector, ShortText, key_hash,
};
use proptest::prelude::*;
use proptest::sample::Index;

use crate::cases::{assert_reached, for_each_case};
use crate::histories::{self, change_of, id, initialize};
use crate::support::{Log, by_snapshot, bytes};

/// One step. Its numbers are mapped to objects that exist when the step is executed.
#[derive(Clone, Debug)]
enum Step {
    Other(histories::Step),
    /// A rollout holds its deliveries for a minute.
    Schedule,
    /// A client registers an agent with an idempotency key.
    Register,
    Retry(Index),
    /// The id of a present agent is inserted with `force`.
    Replace(u8),
    /// The id that was removed last is inserted again.
    Reinsert,
    /// An agent stops, and enrolls with the proof of its key.
    NewKey(u8),
    /// A node that has not applied the agent's newest key commits a startup.
    LateStartup(u8),
}

fn step() -> impl Strategy<Value = Step> {
    let agent = || 0..4_u8;
    prop_oneof![
        12 => histories::step().prop_map(Step::Other),
        4 => agent().prop_map(|agent| Step::Other(histories::Step::Open { agent, node: 1, was_heard: true })),
        2 => agent().prop_map(|agent| Step::Other(histories::Step::Remove(agent))),
        1 => Just(Step::Schedule),
        1 => Just(Step::Register),
        2 => any::<Index>().prop_map(Step::Retry),
        1 => agent().prop_map(Step::Replace),
        2 => Just(Step::Reinsert),
        2 => agent().prop_map(Step::NewKey),
        3 => agent().prop_map(Step::LateStartup),
    ]
}

/// Number of cases in which something could have reached another registration.
#[derive(Debug, Default)]
struct Chances {
    deliveries: usize,
    retries: usize,
    startups: usize,
    restores: usize,
}

struct History<'a> {
    log: Log,
    /// Log index of the last insertion of each id.
    inserted_in: BTreeMap<AgentId, LogIndex>,
    /// Log index of the last key of each id that has had several.
    key_given_in: BTreeMap<AgentId, LogIndex>,
    removed: Vec<Agent>,
    requests: Vec<(Change, ClientKey)>,
    chances: &'a mut Chances,
}

impl History<'_> {
    fn take(&mut self, step: &Step) {
        let before = self.log.control.clone();
        self.run(step);
        let index = self.log.control.index();
        for event in std::mem::take(&mut self.log.events) {
            match event {
                Event::AgentEnrolled { agent } if self.inserted_in.insert(agent, index).is_some() => {
                    self.key_given_in.insert(agent, index);
                    self.chances.deliveries += open_commands(&before, agent).count();
                }
                Event::KeyReplaced { agent } => _ = self.key_given_in.insert(agent, index),
                Event::AgentRemoved { agent } => {
                    self.removed.extend(before.agents().get(agent).map(|agent| Agent::clone(agent)));
                }
                _ => {}
            }
        }
        for agent in self.log.control.agents().iter() {
            let is_own = |issued_in: u64| issued_in > self.inserted_in[&agent.id].get();
            assert!(open_commands(&self.log.control, agent.id).all(is_own), "agent {} inherits a delivery", agent.id);
            let has_key = Some(&agent.startup_at) >= self.key_given_in.get(&agent.id);
            assert!(agent.session.is_none() || has_key, "agent {} has a session with a replaced key", agent.id);
        }
    }

    fn run(&mut self, step: &Step) {
        let picked = |pick: u8| self.log.control.agents().get(id(&self.log.control, pick)).cloned();
        match step {
            Step::Other(step) => histories::take(&mut self.log, step),
            Step::Schedule => {
                let after = |seconds| self.log.now.plus(Millis::from_secs(seconds));
                let plan = RolloutPlan {
                    max_in_flight: Some(1),
                    stop_after: None,
                    canaries: 0,
                    not_before: Some(after(60)),
                    deadline: after(600),
                    offline: Offline::Wait,
                    windows: None,
                };
                let issue = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::new(0));
                self.log.apply(Change::RollOut(RollOut { issue, plan }));
            }
            Step::Register => {
                let name = format!("registered-{}", self.requests.len());
                let enroll = EnrollAgent::new(name.parse().expect("a name"), self.fresh_key());
                let key = enroll.key.clone();
                let request = Change::EnrollAgent(enroll).with_idempotency_key(IdempotencyKey::of(&name), 0);
                self.log.apply(request.clone());
                self.requests.push((request, key));
            }
            Step::Retry(pick) if !self.requests.is_empty() => {
                let (request, key) = pick.get(&self.requests).clone();
                let Outcome::Enrolled(enrolled) = self.log.apply(request) else { return };
                let Some(agent) = self.log.control.agents().get(enrolled.agent) else { return };
                assert_eq!(enrolled.gave_key_of(agent, LogIndex::default()), agent.key == key, "agent {}", agent.id);
                self.chances.retries += usize::from(agent.key != key);
            }
            Step::Retry(_) => {}
            Step::Replace(pick) => {
                if let Some(agent) = picked(*pick) {
                    self.insert(&agent);
                }
            }
            Step::Reinsert => {
                if let Some(agent) = self.removed.pop() {
                    self.insert(&agent);
                }
            }
            Step::NewKey(pick) => {
                let Some(agent) = picked(*pick) else { return };
                let stop = histories::Step::Close { agent: *pick, behind: 0, cause: CloseCause::Shutdown };
                histories::take(&mut self.log, &stop);
                let hash = key_hash(&agent.id.to_string(), agent.own_name().as_str(), &agent.key.to_string());
                let enrollments = vec![EnrollAgent {
                    key_hash: Some(ShortText::truncated(&hash)),
                    keeps_registration: Some(true),
                    ..EnrollAgent::new(agent.own_name().clone(), self.fresh_key())
                }];
                self.log.apply(Change::EnrollAgents(EnrollAgents { enrollments }));
            }
            Step::LateStartup(pick) => {
                let Some(agent) = picked(*pick) else { return };
                let Some(given_in) = self.key_given_in.get(&agent.id).copied() else { return };
                self.log.renew(1);
                let step = histories::Step::Open { agent: *pick, node: 1, was_heard: true };
                let Some(Change::OpenSessions(mut open)) = change_of(&mut self.log, &step) else { return };
                (open.sessions[0].agent, open.sessions[0].startup_at) =
                    (agent.id, Some(LogIndex::new(given_in.get() - 1)));
                self.log.apply(Change::OpenSessions(open));
                self.chances.startups += usize::from(agent.session.is_some());
            }
        }
    }

    fn insert(&mut self, agent: &Agent) {
        let force =
            Force { enabled: true, disconnected_for: None, registered_for: Millis::new(0), key_mismatch: false };
        let enroll = EnrollAgent::new(agent.own_name().clone(), self.fresh_key());
        self.log.apply(Change::EnrollAgent(EnrollAgent { id: Some(agent.id), force, ..enroll }));
    }

    fn fresh_key(&self) -> ClientKey {
        format!("key-{}", self.log.control.index().get()).parse().expect("a key")
    }

    /// Restores a backup beside the present `client.keys`. No agent that has kept its name may get a replaced key back.
    fn check_restore(&mut self, mut backup: Control) {
        let agents = self.log.control.agents();
        let lines = agents.iter().map(|agent| KnownAgent {
            groups: Vec::new(),
            info: Default::default(),
            id: agent.id,
            name: agent.name.clone(),
            key: agent.key.clone(),
            address: agent.address.clone(),
        });
        self.chances.restores += backup.recover_agents(lines.collect()).rekeyed.len();
        // The steps of `histories` give all agents the same key, so that key may be an earlier one too.
        for agent in agents.iter().filter(|agent| agent.key.to_string().starts_with("key-")) {
            let restored = backup.agents().get(agent.id).filter(|restored| restored.name == agent.name);
            assert!(restored.is_none_or(|restored| KeyedAgent::of(agent).is_of(restored)), "agent {}", agent.id);
        }
    }
}

/// Returns the log indexes of the commands with an open delivery for an id.
fn open_commands(control: &Control, agent: AgentId) -> impl Iterator<Item = u64> {
    control.commands().filter_map(move |command| {
        command.deliveries.get(&agent).filter(|delivery| !delivery.stage.is_final()).map(|_| command.head.id.get())
    })
}

/// Also checks the invariants of `support`, and that a replica which starts from the backup reaches the same state.
#[test]
#[ignore = "slow"]
fn nothing_reaches_a_later_key_of_an_id() {
    let mut chances = Chances::default();
    for_each_case(40, (proptest::collection::vec(step(), 1..100), any::<Index>()), |(steps, cut)| {
        let mut history = History {
            log: Log::new(),
            inserted_in: BTreeMap::new(),
            key_given_in: BTreeMap::new(),
            removed: Vec::new(),
            requests: Vec::new(),
            chances: &mut chances,
        };
        initialize(&mut history.log);
        history.log.renew(1);
        (0..3).for_each(|_| history.take(&Step::Register));
        let (first, rest) = steps.split_at(cut.index(steps.len()));
        first.iter().for_each(|step| history.take(step));
        let (backup, entries) = (by_snapshot(&history.log.control), history.log.entries.len());
        rest.iter().for_each(|step| history.take(step));

        let mut replica = backup.clone();
        history.log.entries[entries..].iter().for_each(|entry| _ = replica.apply(entry));
        assert_eq!(bytes(&replica), bytes(&history.log.control));
        history.check_restore(backup);
    });
    let Chances { deliveries, retries, startups, restores } = chances;
    assert_reached([deliveries, retries, startups, restores].iter().all(|count| *count > 0), chances);
}
