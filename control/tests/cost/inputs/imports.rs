//! Inputs for imports and the ruleset.

use std::ops::Range;

use muster_control::{
    AgentId, ApplyConfig, Change, ClientKey, CommitImport, ConfigSteps, FileContent, Generation, GroupName, HostState,
    IdempotencyKey, ImportAgents, ImportPart, ImportedAgent, LogIndex, ProposeRuleset, RegisteredAddress,
    RulesetChange, RulesetEdit, RulesetFiles, RulesetHost, Shared, StageImport, TrialReport, Verdict,
};

use super::fleet::{AGENTS, Fleet, NODE, Shape, long, parse, text};
use super::{agents, groups};

/// Largest number of agents in a request.
const REQUEST: usize = 4_000;

pub(super) fn key() -> IdempotencyKey {
    IdempotencyKey::of("import")
}

pub(super) fn batch(
    numbers: Range<usize>,
    groups: Vec<GroupName>,
    groups_of: impl Fn(usize) -> Vec<GroupName>,
) -> ImportAgents {
    let (info, key) = (agents::info(0), long::<ClientKey>(64, 1));
    let agents = numbers.map(|number| ImportedAgent {
        id: AgentId::new(number as u32),
        name: long(128, number),
        key: key.clone(),
        address: RegisteredAddress::any(),
        groups: groups_of(number),
        registered_at: None,
        past: None,
        info: info.clone(),
    });
    ImportAgents {
        through: AgentId::MANAGER,
        groups,
        agents: agents.collect(),
        removed: Vec::new(),
        skip_conflicts: false,
    }
}

/// Returns new agents. Their groups have short names, so that a request has room for many.
pub(super) fn request(shape: Shape, number: usize, groups: usize) -> ImportAgents {
    let (count, offsets) = (shape.sized(REQUEST), shape.sized(800));
    let (first, names) = (AGENTS + 1 + number * count, (0..offsets + 200).map(parse).collect::<Vec<GroupName>>());
    batch(first..first + count, names.clone(), |number| names[number % offsets..][..groups].to_vec())
}

pub(super) fn stage(number: usize, part: ImportPart) -> Change {
    Change::StageImport(StageImport { import: key(), number: number as u32, part: Shared::new(part) })
}

pub(super) fn commit(fleet: &mut Fleet, parts: usize, part: fn(Shape, usize) -> ImportPart) -> Change {
    let parts = fleet.part(parts);
    (0..parts).for_each(|number| _ = fleet.apply(stage(number, part(fleet.shape, number))));
    Change::CommitImport(CommitImport { import: key(), parts: parts as u32 })
}

pub(super) fn commit_draft(fleet: &mut Fleet) -> Change {
    let parts = (fleet.shape.agents / fleet.sized(REQUEST)) as u32;
    fleet.with_draft().then(Change::CommitImport(CommitImport { import: key(), parts }))
}

/// Returns a tenth of the largest ruleset.
pub(super) fn ruleset_part(shape: Shape, part: usize) -> ImportPart {
    let content = FileContent::new(vec![b'a'; RulesetFiles::BYTES_LIMIT / RulesetFiles::COUNT_LIMIT]);
    let path = |number| parse(format!("rules/{}{part}-{number}", "a/".repeat(90)));
    let numbers = 0..shape.sized(RulesetFiles::COUNT_LIMIT / 10 - 1);
    let edits = numbers.map(|number| RulesetEdit::Replace(path(number), content.clone()));
    ImportPart::Ruleset(edits.collect())
}

pub(super) fn report_host() -> Change {
    let host = RulesetHost {
        node: NODE,
        generation: Generation::new(1),
        revision: LogIndex::default(),
        state: HostState::Loaded,
        messages: (0..100).map(text).collect(),
    };
    Change::Ruleset(RulesetChange::Report(Shared::new(host)))
}

pub(super) fn propose(fleet: &mut Fleet) -> Change {
    fleet.apply(report_host());
    (0..10).for_each(|number| _ = fleet.apply(stage(number, ruleset_part(fleet.shape, number))));
    let staged = Some(CommitImport { import: key(), parts: 10 });
    Change::Ruleset(RulesetChange::Propose(ProposeRuleset { staged, edits: Vec::new(), is_strict: false }))
}

/// Returns the verdict on the trial that the last entry has started.
pub(super) fn judge(fleet: &Fleet) -> Change {
    let report =
        TrialReport { change: fleet.control.index(), node: NODE, verdict: Verdict::Accepted, messages: Vec::new() };
    Change::Ruleset(RulesetChange::Judge(report))
}

impl Fleet {
    /// Stages as many new agents as the fleet has.
    pub(super) fn with_draft(&mut self) -> &mut Self {
        self.prepare("draft", |fleet| {
            for number in 0..fleet.shape.agents / fleet.sized(REQUEST) {
                fleet.apply(stage(number, ImportPart::NewAgents(request(fleet.shape, number, 4).into())));
            }
        })
    }

    pub(super) fn with_trial(&mut self) -> &mut Self {
        self.prepare("trial", |fleet| {
            let change = propose(fleet);
            fleet.apply(change);
        })
    }

    /// Starts a trial whose verdict applies a plan of the configuration.
    pub(super) fn with_held_steps(&mut self) -> &mut Self {
        self.apply(report_host());
        let ruleset = vec![RulesetEdit::Create(parse("rules/a.xml"), FileContent::new(*b"a"))];
        let plan = groups::config(self, groups::steps(self, ConfigSteps::LIMIT, groups::create_step));
        self.apply(Change::ApplyConfig(ApplyConfig { ruleset, ..plan }));
        self
    }
}
