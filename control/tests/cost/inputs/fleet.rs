//! The state on which all inputs are built.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::rc::Rc;
use std::str::FromStr;

use muster_control::{
    AgentId, Author, Change, ChangeId, Control, Entry, FailureThreshold, FeatureLevel, GroupName, LogIndex, Millis,
    NodeId, QuotaRefusal, Refusal, ShortText, StagingPlan, Timer, Timestamp,
};

use super::{agents, imports, nodes, refusal, security};

/// Number of agents in the benchmark.
pub(super) const AGENTS: usize = 100_000;

/// Default of `agents.batch_limit`.
const BATCH: usize = 4_096;

/// Number of groups besides the default one. All agents are in group 0, and none is in [`EMPTY_GROUP`].
pub(super) const GROUPS: usize = 1_000;

pub(super) const EMPTY_GROUP: usize = GROUPS - 1;

/// Node with the sessions of all agents.
pub(super) const NODE: NodeId = NodeId::new(1);

pub(super) const DAY: Millis = Millis::from_secs(86_400);

/// Sizes that multiply the cost of many inputs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    /// Agents, up to [`AGENTS`]. All of them are connected.
    pub(crate) agents: usize,
    /// Groups of each agent, from 4 to 127. No two agents have the same ones.
    pub(crate) groups: usize,
    /// Unfinished commands for all agents, where an input has some.
    pub(crate) commands: usize,
    /// Users, roles, policies and rules, where an input has some: up to 9,500.
    pub(crate) objects: usize,
    /// Factor for all other sizes. With 1, they are at their limits.
    pub(crate) size: f64,
}

impl Shape {
    /// Returns the size of a part of an input, whose limit is `largest`.
    pub(super) fn sized(self, largest: usize) -> usize {
        (largest as f64 * self.size).ceil() as usize
    }

    pub(super) fn batch(self) -> usize {
        self.sized(BATCH)
    }
}

/// Settings of a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Options {
    /// The settings that a user gets without asking for others.
    Defaults,
    /// All agents get the change at once.
    NoCanaries,
    /// All agents are canaries.
    OnlyCanaries,
}

impl Options {
    pub(super) const ALL: [Self; 3] = [Self::Defaults, Self::NoCanaries, Self::OnlyCanaries];

    pub(super) const fn plan(self) -> StagingPlan {
        let widest = StagingPlan {
            max_in_flight: u32::MAX,
            stop_after: FailureThreshold::Percent(100),
            report_within: Millis::from_secs(3_600),
            ..StagingPlan::DEFAULT
        };
        match self {
            Self::Defaults => StagingPlan::DEFAULT,
            Self::NoCanaries => StagingPlan { canaries: 0, ..widest },
            Self::OnlyCanaries => StagingPlan { canaries: u32::MAX, ..widest },
        }
    }
}

/// A cluster with connected agents. Names and reported texts have their largest lengths.
#[derive(Clone)]
pub(crate) struct Fleet {
    pub(super) control: Control,
    pub(super) now: Timestamp,
    pub(super) shape: Shape,
    /// Author of all changes that a user may request.
    pub(super) user: Option<&'static str>,
    scale: f64,
    options: Options,
    has_used_options: Cell<bool>,
    prepared: Rc<RefCell<BTreeMap<Preparation, Control>>>,
}

/// Name of a preparation, and the options if the input has used them before.
type Preparation = (&'static str, Option<Options>);

impl Fleet {
    pub(crate) fn new(shape: Shape) -> Self {
        let (control, now) = (Control::at_first_level(), Timestamp::from_secs(1_700_000_000));
        let (options, has_used_options, prepared) = (Options::Defaults, Cell::default(), Rc::default());
        let mut fleet = Self { control, now, shape, user: None, scale: 1.0, options, has_used_options, prepared };
        fleet.apply(nodes::initialize());
        fleet.apply(Change::RaiseLevel(FeatureLevel::NEWEST));
        (1..=3).for_each(|node| _ = fleet.apply(nodes::renewal(node, 1, Millis::from_secs(365 * 86_400))));
        let names: Vec<_> = (0..GROUPS).map(group).collect();
        let groups_of = |number: usize| {
            let own = [200 + number % 50, 250 + number / 50 % 50, 300 + number * 40 / shape.agents];
            (0..shape.groups - own.len()).chain(own).map(|group| names[group].clone()).collect()
        };
        fleet.apply(Change::ImportAgents(imports::batch(1..shape.agents + 1, names.clone(), groups_of)));
        fleet.apply(agents::open(shape.agents));
        fleet.apply(security::restricted_user());
        Self { user: Some("wazuh"), ..fleet }
    }

    pub(super) fn copy_for(&self, scale: f64, options: Options) -> Self {
        Self { scale, options, ..self.clone() }
    }

    /// Returns the settings for a rollout. An input that calls this is measured with each of the [`Options`].
    pub(super) fn plan(&self) -> StagingPlan {
        self.has_used_options.set(true);
        self.options.plan()
    }

    pub(super) fn used_options(&self) -> Option<Options> {
        self.has_used_options.get().then_some(self.options)
    }

    /// See [`Shape::sized`].
    pub(super) fn sized(&self, largest: usize) -> usize {
        self.shape.sized(largest)
    }

    /// Returns the number of items for an input that a user could split. It falls after each refusal.
    pub(super) fn part(&self, all: usize) -> usize {
        (all as f64 * self.scale).ceil() as usize
    }

    /// Runs a preparation that several inputs share, or takes its stored result. It must be the first step of an input.
    pub(super) fn prepare(&mut self, name: &'static str, prepare: impl FnOnce(&mut Self)) -> &mut Self {
        let name = (name, self.used_options());
        if !self.prepared.borrow().contains_key(&name) {
            prepare(self);
            self.prepared.borrow_mut().insert(name, self.control.clone());
        }
        self.control = self.prepared.borrow()[&name].clone();
        self.now = self.control.clock();
        self
    }

    /// Applies a change that must be accepted, and returns its index.
    #[track_caller]
    pub(super) fn apply(&mut self, change: Change) -> LogIndex {
        let (name, entry) = (change.name(), self.entry(change));
        assert_eq!(refusal(&self.control.apply(&entry).outcome), None, "{name}");
        entry.index
    }

    /// Applies a change with as many items as the limit of work permits, and returns its index.
    pub(super) fn apply_largest(&mut self, mut items: usize, change: impl Fn(&Self, usize) -> Change) -> LogIndex {
        loop {
            let entry = self.entry(change(self, items));
            match refusal(&self.control.apply(&entry).outcome) {
                None => return entry.index,
                Some(refusal) => assert_eq!(refusal, Refusal::Quota(QuotaRefusal::Work)),
            }
            items = items * 7 / 10;
        }
    }

    /// Lets time pass until the backlog is empty.
    pub(super) fn finish_backlog(&mut self) {
        while self.control.has_backlog() {
            self.now = self.now.plus(Millis::from_secs(2));
            self.apply(Change::Tick);
        }
    }

    /// Lets the next timer become due, and those of the following minute. Returns the first.
    pub(super) fn wait(&mut self) -> Timer {
        let (due, timer) = self.control.first_timer().expect("a timer");
        self.now = due.plus(Millis::from_secs(60));
        timer
    }

    /// Returns the value. It lets a row of the table name a preparation first.
    pub(super) fn then<T>(&self, value: T) -> T {
        value
    }

    /// Makes a user with a deny policy the author. Each agent and each group needs a check for this user.
    pub(super) fn restricted(&mut self) -> &mut Self {
        self.user = Some("restricted");
        self
    }

    pub(super) fn without_user(&mut self) -> &mut Self {
        self.user = None;
        self
    }

    pub(super) fn author(&self, user: &str) -> Author {
        let (token_issued_at, key_set_at) = (self.now.plus(DAY), self.control.signing_key_set_at());
        Author { user: parse(user), token_issued_at, run_as: None, key_set_at, api_key: None }
    }

    pub(super) fn entry(&self, change: Change) -> Entry {
        let denial = || self.control.denial(&change.clone().with_author(self.author("wazuh")));
        let change = match self.user.filter(|_| denial() != Some(Refusal::NotForUsers)) {
            Some(user) => change.with_author(self.author(user)),
            None => change,
        };
        let index = self.control.index().next();
        let change_id = ChangeId::new(u128::from(index.get()).to_le_bytes());
        Entry { index, timestamp: self.now, change_id, fingerprint: 0, change }
    }
}

pub(super) fn parse<T: FromStr<Err: Debug>>(text: impl Display) -> T {
    text.to_string().parse().expect("a valid text")
}

/// Returns a text of this length. Such texts differ only at their ends, which makes comparisons slow.
pub(super) fn long<T: FromStr<Err: Debug>>(bytes: usize, number: usize) -> T {
    parse(format!("{}{number:07}", "a".repeat(bytes - 7)))
}

pub(super) fn text(number: usize) -> ShortText {
    long(ShortText::LIMIT, number)
}

pub(super) fn group(number: usize) -> GroupName {
    long(255, number)
}

/// Returns the ids of the first agents.
pub(super) fn ids(count: usize) -> impl Iterator<Item = AgentId> {
    (1..).map(AgentId::new).take(count)
}
