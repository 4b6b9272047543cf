//! Inputs for groups with their files, rules and windows, and for plans of the configuration.

use muster_control::comparison::{Extension, Operator, Tree};
use muster_control::{
    AgentFact, AgentSet, ApplyConfig, AssignGroup, Change, ChangeGroupFiles, ConfigPart, ConfigStep, ConfigSteps,
    FactComparison, FileContent, FileEdit, FilePath, GroupFiles, GroupName, GroupRule, GroupSchedule, NewFiles,
    PutGroupFile, RemoveGroups, RequireStaging, RuleCondition, Schedule, SetGroupRule, Shared, ShortText, StagingPlan,
    UnassignGroup, WindowChange, ZoneOffsets,
};

use super::fleet::{EMPTY_GROUP, Fleet, GROUPS, group, ids, parse, text};
use super::{agents, security};

/// Number of small files in group 0. With six large ones, they nearly reach the limits of the cluster.
pub(super) const SMALL_FILES: usize = 9_990;

pub(super) fn remove(fleet: &Fleet) -> Change {
    // The last groups have the fewest members.
    Change::RemoveGroups(RemoveGroups { groups: Some((0..340).rev().take(fleet.part(340)).map(group).collect()) })
}

pub(super) fn assign(fleet: &Fleet) -> Change {
    Change::AssignGroup(AssignGroup { agents: agents::selection(fleet), group: group(EMPTY_GROUP), replace: false })
}

pub(super) fn unassign(fleet: &Fleet) -> Change {
    Change::UnassignGroup(UnassignGroup { agents: agents::selection(fleet), group: group(0) })
}

pub(super) fn undo(fleet: &mut Fleet) -> Change {
    let index = fleet.apply_largest(fleet.part(fleet.shape.agents), |_, count| {
        let agents = AgentSet::Only(ids(count).collect());
        Change::AssignGroup(AssignGroup { agents, group: group(EMPTY_GROUP), replace: true })
    });
    fleet.with_rules().then(Change::UndoGroupChange(index))
}

/// Returns a path with the largest number of directories.
pub(super) fn path(number: usize) -> FilePath {
    parse(format!("{}{number:07}", "a/".repeat(124)))
}

pub(super) fn put(number: usize, byte: u8, bytes: usize) -> PutGroupFile {
    PutGroupFile { group: group(0), path: path(number), content: FileContent::new(vec![byte; bytes]), keep: false }
}

pub(super) fn put_large(fleet: &Fleet, number: usize, byte: u8) -> PutGroupFile {
    put(number, byte, fleet.sized(GroupFiles::FILE_BYTES_LIMIT))
}

pub(super) fn change(group: GroupName, files: NewFiles, plan: Option<StagingPlan>) -> ChangeGroupFiles {
    ChangeGroupFiles { group, files, message: None, staging: plan.map(Into::into), based_on: None }
}

pub(super) fn edits(count: usize, byte: u8) -> Vec<FileEdit> {
    (0..count).map(|number| FileEdit { path: path(number), content: Some(FileContent::new([byte])) }).collect()
}

/// Returns the change that brings back as many files as the history can store.
pub(super) fn restore(fleet: &mut Fleet) -> Change {
    let full = fleet.with_files().control.current_version(&group(0));
    let numbers = (0..fleet.sized(SMALL_FILES)).chain(10_000..10_005);
    let removals = numbers.map(|number| FileEdit { path: path(number), content: None });
    fleet.apply(Change::ChangeGroupFiles(change(group(0), NewFiles::Edits(removals.collect()), None)));
    Change::ChangeGroupFiles(change(group(0), NewFiles::Version(full), None))
}

/// Returns a rule whose pattern matches up to its last byte, at each position of the agents' texts.
pub(super) fn rule(number: usize) -> SetGroupRule {
    let comparison = FactComparison { operator: Operator::Like, value: parse("_".repeat(63) + "b"), is_quoted: false };
    let condition = RuleCondition::new(AgentFact::OsUname, Some(comparison));
    SetGroupRule { group: group(number), rule: Some(GroupRule::new(text(0), Some(Tree::One(condition)))) }
}

/// Returns a rule with all wildcards, whose last part is searched in the whole of the agents' texts.
pub(super) fn wildcard_rule(number: usize) -> SetGroupRule {
    let start = text(0).as_str()[..8].to_owned();
    extended_rule(number, AgentFact::OsUname, &format!("*{start}*{start}*!{start}*"), Extension::Wildcards)
}

/// Returns a rule that parses the address of each agent.
pub(super) fn network_rule(number: usize) -> SetGroupRule {
    extended_rule(number, AgentFact::Ip, "2001:db8:ffff::/48", Extension::Network)
}

fn extended_rule(number: usize, fact: AgentFact, value: &str, extension: Extension) -> SetGroupRule {
    let comparison = FactComparison { operator: Operator::Equal, value: ShortText::truncated(value), is_quoted: false };
    let condition = RuleCondition::extended(fact, comparison, extension);
    SetGroupRule { group: group(number), rule: Some(GroupRule::new(text(0), Some(Tree::One(condition)))) }
}

pub(super) fn zone() -> ZoneOffsets {
    ZoneOffsets { name: parse("UTC"), initial: 0, transitions: Vec::new() }
}

/// Returns the largest number of windows. They are closed at the time of the fleet.
fn windows(number: usize) -> GroupSchedule {
    let window = |at: usize| parse(format!("daily {0:02}:{1}0-{0:02}:{1}5", at / 4, at % 4));
    let schedule = Schedule::new(zone(), (0..Schedule::WINDOWS_LIMIT).map(window).collect());
    GroupSchedule { group: group(number), schedule: Shared::new(schedule) }
}

pub(super) fn set_windows(number: usize) -> Change {
    Change::MaintenanceWindows(WindowChange::Set(windows(number)))
}

pub(super) fn config(fleet: &Fleet, list: Vec<ConfigStep>) -> ApplyConfig {
    let parts = ConfigPart::ALL.to_vec();
    let steps = ConfigSteps { fingerprint: fleet.control.config_fingerprint(&parts), parts, list };
    ApplyConfig { steps: Shared::new(steps), ruleset: Vec::new() }
}

pub(super) fn steps(fleet: &Fleet, count: usize, step: impl Fn(usize) -> ConfigStep) -> Vec<ConfigStep> {
    (0..fleet.part(fleet.sized(count))).map(step).collect()
}

pub(super) fn create_step(number: usize) -> ConfigStep {
    ConfigStep::CreateGroup(group(GROUPS + number))
}

pub(super) fn files_step(number: usize) -> ConfigStep {
    ConfigStep::ChangeFiles(change(group(number), NewFiles::Edits(edits(1, b'a')), None))
}

pub(super) fn require_staging(fleet: &Fleet, number: usize) -> RequireStaging {
    RequireStaging { group: group(number), plan: Some(fleet.plan()) }
}

pub(super) fn windows_step(number: usize) -> ConfigStep {
    ConfigStep::SetWindows(windows(number))
}

pub(super) fn role_step(number: usize) -> ConfigStep {
    ConfigStep::SetRole(security::name(number), (number + 1..number + 9).map(security::name).collect())
}

impl Fleet {
    fn apply_steps(&mut self, steps: impl Iterator<Item = ConfigStep>) -> &mut Self {
        self.apply(Change::ApplyConfig(config(self, steps.collect())));
        self
    }

    /// Gives all groups but group 0 a rule. Small fleets have the same number, because the cost is that of all pairs.
    pub(super) fn with_rules(&mut self) -> &mut Self {
        self.with_rules_of(rule)
    }

    pub(super) fn with_rules_of(&mut self, rule: fn(usize) -> SetGroupRule) -> &mut Self {
        let user = self.user.take();
        self.apply_steps((1..self.sized(GROUPS).max(20)).map(rule).map(ConfigStep::SetRule)).user = user;
        self
    }

    pub(super) fn with_windows(&mut self) -> &mut Self {
        self.prepare("windows", |fleet| _ = fleet.apply_steps((0..fleet.sized(GROUPS)).map(windows_step)))
    }

    /// Adds groups up to nearly the limit for users.
    pub(super) fn with_many_groups(&mut self) -> &mut Self {
        let count = GROUPS + self.sized(19_998 - GROUPS);
        let groups = || super::imports::batch(0..0, (0..count).map(group).collect(), |_| Vec::new());
        self.prepare("groups", |fleet| _ = fleet.apply(Change::ImportAgents(groups())))
    }

    /// Fills the bundles of all agents.
    pub(super) fn with_files(&mut self) -> &mut Self {
        self.prepare("files", |fleet| {
            (10_000..10_006).for_each(|number| _ = fleet.apply(Change::PutGroupFile(put_large(fleet, number, b'a'))));
            let small = NewFiles::Edits(edits(fleet.sized(SMALL_FILES), b'a'));
            fleet.apply(Change::ChangeGroupFiles(change(group(0), small, None)));
        })
    }
}
