//! Inputs for imports and the ruleset.

use std::ops::Range;

use muster_control::{
    AgentId, ApplyConfig, Change, ClientKey, CommitImport, ConfigSteps, FileContent, Generation, GroupName, HostState,
    IdempotencyKey, ImportAgents, ImportPart, ImportedAgent, LogIndex, ProposeRuleset, RegisteredAddress,
    RulesetChange, RulesetEdit, RulesetFiles, RulesetHost, Shared, StageImport, TrialReport, Verdict,
};

use super::fleet::{AGENTS, Fleet, NODE, long, parse, text};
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
pub(super) fn request(number: usize, groups: usize) -> ImportAgents {
    let (first, names) = (AGENTS + 1 + number * REQUEST, (0..1_000).map(parse).collect::<Vec<GroupName>>());
    batch(first..first + REQUEST, names.clone(), |number| names[number % 800..][..groups].to_vec())
}

pub(super) fn stage(number: usize, part: ImportPart) -> Change {
    Change::StageImport(StageImport { import: key(), number: number as u32, part: Shared::new(part) })
}

pub(super) fn commit(fleet: &mut Fleet, parts: usize, part: impl Fn(usize) -> ImportPart) -> Change {
    let parts = fleet.part(parts);
    (0..parts).for_each(|number| _ = fleet.apply(stage(number, part(number))));
    Change::CommitImport(CommitImport { import: key(), parts: parts as u32 })
}

pub(super) fn commit_draft(fleet: &mut Fleet) -> Change {
    let parts = (fleet.shape.agents / REQUEST) as u32;
    fleet.with_draft().then(Change::CommitImport(CommitImport { import: key(), parts }))
}

/// Returns a tenth of the largest ruleset.
pub(super) fn ruleset_part(part: usize) -> ImportPart {
    let content = FileContent::new(vec![b'a'; RulesetFiles::BYTES_LIMIT / RulesetFiles::COUNT_LIMIT]);
    let path = |number| parse(format!("rules/{}{part}-{number}", "a/".repeat(90)));
    let edits = (1..RulesetFiles::COUNT_LIMIT / 10).map(|number| RulesetEdit::Replace(path(number), content.clone()));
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
    (0..10).for_each(|number| _ = fleet.apply(stage(number, ruleset_part(number))));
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
        let part = |number| ImportPart::NewAgents(request(number, 4).into());
        self.prepare("draft", |fleet| {
            (0..fleet.shape.agents / REQUEST).for_each(|number| _ = fleet.apply(stage(number, part(number))))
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
