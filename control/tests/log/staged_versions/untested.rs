//! No sequence of changes gives an agent untested files of a group that requires staging.
//!
//! The check reads only bundles and deliveries, and not what the state records as tested.

use std::collections::BTreeSet;

use muster_control::comparison::{Operator, Tree};
use muster_control::{
    AgentFact, AgentId, AgentInfo, AgentSet, ApplyConfig, Change, ChangeGroupFiles, Command, CommitImport, ConfigPart,
    ConfigStep, ConfigSteps, Control, EMPTY_AGENT_CONF, EnrollAgent, FactComparison, FeatureLevel, FilePath, GroupName,
    GroupRule, GroupSchedule, IdempotencyKey, ImportAgents, ImportPart, ImportedAgent, NewFiles, Past, PutGroupFile,
    Reason, RequireStaging, RolloutState, RuleCondition, Schedule, SetGroupRule, Shared, ShortText, Stage, StageImport,
    StagingPlan, Status, StatusCode, StopCause, UnassignGroup, WindowChange, ZoneOffsets,
};
use proptest::prelude::*;

use super::{Step, edit, group, plan, report};
use crate::cases::fixed_cases;
use crate::rollouts;
use crate::support::{Log, take_with_late_replicas};

#[derive(Clone, Debug)]
enum Action {
    /// A plan with a file, required staging and a rule, in this order of steps. It creates the group if necessary.
    Apply {
        group: u8,
        content: u8,
        plan: StagingPlan,
        rule: Option<&'static str>,
        order: Vec<usize>,
    },
    Rule(u8, Option<&'static str>),
    Enroll(u8),
    /// Removes all manual members of a group.
    Unassign(u8),
    Purge(u8),
    Window(u8, &'static str),
    /// An import in parts, with one file.
    ImportFile {
        group: u8,
        content: u8,
    },
    /// All agents disconnect, except this one.
    Night(u32),
    Import {
        group: u8,
        has_past: bool,
    },
    /// Undoes one of the last entries.
    Undo(usize),
    /// All agents connect, or those that are connected report their files.
    All {
        connect: bool,
    },
    Other(Step),
}

fn action() -> impl Strategy<Value = Action> {
    let (group, content) = (|| 1..5_u8, || 4..200_u8);
    let rule = || prop::option::of(prop::sample::select(vec!["agent", "agent-2", "agent-4", "new", "nobody"]));
    prop_oneof![
        3 => (group(), content(), plan(), rule(), Just(vec![0, 1, 2]).prop_shuffle())
            .prop_map(|(group, content, plan, rule, order)| Action::Apply { group, content, plan, rule, order }),
        2 => (group(), rule()).prop_map(|(group, rule)| Action::Rule(group, rule)),
        4 => prop_oneof![
            group().prop_map(Action::Enroll),
            group().prop_map(Action::Unassign),
            group().prop_map(Action::Purge),
            // The log begins on a Tuesday, shortly after 22:00.
            (group(), prop::sample::select(vec!["Tue 22-23", "Wed 1-2"])).prop_map(|(group, window)| Action::Window(group, window)),
            (group(), content()).prop_map(|(group, content)| Action::ImportFile { group, content }),
            (1..4_u32).prop_map(Action::Night),
        ],
        1 => (group(), any::<bool>()).prop_map(|(group, has_past)| Action::Import { group, has_past }),
        2 => (0..8_usize).prop_map(Action::Undo),
        4 => prop::bool::weighted(0.2).prop_map(|connect| Action::All { connect }),
        3 => (group(), 0..4_u8, content().prop_map(Some))
            .prop_map(|(group, path, content)| Action::Other(Step::Put { group, path, content })),
        2 => (1..9_u32).prop_map(|agent| Action::Other(Step::Other(rollouts::Step::Go { agent, shutdown: true }))),
        16 => super::step().prop_map(Action::Other),
    ]
}

/// Returns the rule for the agents whose names contain a text.
fn rule(pick: u8, text: Option<&str>) -> SetGroupRule {
    let rule = text.map(ShortText::truncated).map(|value| {
        let comparison = FactComparison { operator: Operator::Like, value: value.clone(), is_quoted: false };
        GroupRule::new(value, Some(Tree::One(RuleCondition::new(AgentFact::Name, Some(comparison)))))
    });
    SetGroupRule { group: group(pick), rule }
}

fn take(log: &mut Log, action: &Action) {
    let id = AgentId::new(log.control.last_agent().get() + 1);
    let new = EnrollAgent::new(format!("new-{id}").parse().expect("a name"), "00".repeat(32).parse().expect("a key"));
    let change = match action.clone() {
        Action::Apply { group: pick, content, plan, rule: text, order } => {
            let files = NewFiles::Edits(vec![edit((0, Some(content)))]);
            let steps = [
                ConfigStep::ChangeFiles(ChangeGroupFiles {
                    group: group(pick),
                    files,
                    message: None,
                    staging: None,
                    based_on: None,
                }),
                ConfigStep::RequireStaging(RequireStaging { group: group(pick), plan: Some(plan) }),
                ConfigStep::SetRule(rule(pick, text)),
            ];
            // In a group that exists, files before the requirement would be a direct change.
            let list = match log.control.group(&group(pick)) {
                Some(_) => [1, 0, 2].map(|step| steps[step].clone()).into(),
                None => [ConfigStep::CreateGroup(group(pick))]
                    .into_iter()
                    .chain(order.iter().map(|step| steps[*step].clone()))
                    .collect(),
            };
            let parts = vec![ConfigPart::Groups];
            let steps = ConfigSteps { fingerprint: log.control.config_fingerprint(&parts), parts, list };
            Change::ApplyConfig(ApplyConfig { steps: Shared::new(steps), ruleset: Vec::new() })
        }
        Action::Rule(pick, text) => Change::SetGroupRule(rule(pick, text)),
        Action::Enroll(pick) => Change::EnrollAgent(EnrollAgent { groups: vec![group(pick)], ..new }),
        Action::Import { group: pick, has_past } => {
            let past =
                Past { last_keepalive: None, disconnected_at: None, status_code: StatusCode::Silent, node: None };
            let (EnrollAgent { name, key, address, .. }, groups) = (new, vec![group(pick)]);
            let (past, info) = (has_past.then_some(past), AgentInfo::default());
            let agents =
                vec![ImportedAgent { id, name, key, address, groups: groups.clone(), registered_at: None, past, info }];
            Change::ImportAgents(ImportAgents {
                through: id,
                groups,
                agents,
                removed: Vec::new(),
                skip_conflicts: false,
            })
        }
        Action::Unassign(pick) => Change::UnassignGroup(UnassignGroup { agents: AgentSet::All, group: group(pick) }),
        Action::Purge(pick) => Change::PurgeGroupHistory(group(pick)),
        Action::Window(pick, window) => {
            let zone = ZoneOffsets { name: "UTC".parse().expect("a name"), initial: 0, transitions: Vec::new() };
            let schedule = Shared::new(Schedule::new(zone, vec![window.parse().expect("a window")]));
            Change::MaintenanceWindows(WindowChange::Set(GroupSchedule { group: group(pick), schedule }))
        }
        Action::ImportFile { group: pick, content } => {
            let (import, file) = (IdempotencyKey::of(&log.entries.len().to_string()), edit((3, Some(content))));
            let put = PutGroupFile {
                group: group(pick),
                path: file.path,
                content: file.content.expect("a content"),
                keep: false,
            };
            log.apply(Change::StageImport(StageImport { import, number: 0, part: Shared::new(ImportPart::File(put)) }));
            Change::CommitImport(CommitImport { import, parts: 1 })
        }
        Action::Night(awake) => {
            let asleep = (1..id.get()).filter(|agent| *agent != awake);
            return asleep.for_each(|agent| rollouts::take(log, &rollouts::Step::Go { agent, shutdown: true }));
        }
        Action::Undo(back) => Change::UndoGroupChange(log.entries[log.entries.len() - 1 - back].index),
        Action::All { connect: true } => {
            return (1..id.get()).for_each(|agent| rollouts::take(log, &rollouts::Step::Come(agent)));
        }
        Action::All { connect: false } => return (1..id.get()).for_each(|agent| report(log, agent, false)),
        Action::Other(step) => return super::take(log, &step),
    };
    log.apply(change);
}

/// Returns whether a command has ended with enough confirmations for the members that have not had their turn.
fn has_tested(control: &Control, command: &Command, members: impl Iterator<Item = AgentId>) -> bool {
    let had_turn = |agent: &AgentId| {
        command.deliveries.get(agent).is_some_and(|it| it.sent_at.is_some() || it.reason == Some(Reason::Unaffected))
    };
    let has_connected =
        |agent: &AgentId| control.agents().get(*agent).is_some_and(|it| it.status != Status::NeverConnected);
    let others = members.filter(|agent| has_connected(agent) && !had_turn(agent)).count();
    command.is_finished()
        && !matches!(command.head.state, RolloutState::Stopped(_))
        && command.count(Stage::Confirmed) as usize >= others.max(1)
}

/// Checks that a new rollout has the required limits, so that a turn means something, and that no connected member
/// loses files because they become untested.
fn check_group(before: &Control, control: &Control, group: &GroupName) {
    if let Some(required) = control.required_staging(group)
        && before.staged_version(group).is_none()
        && let Some(command) = control.staged_version(group).and_then(|staged| control.command(staged.command()?))
    {
        let plan = command.head.rollout.expect("it is a rollout").plan;
        assert!(plan.max_in_flight.is_some_and(|most| most <= required.max_in_flight), "{plan:?}");
        assert!(required.canaries == 0 || plan.canaries == required.canaries, "{plan:?}");
    }
    if control.has_untested_files(group) && !before.has_untested_files(group) {
        let was_served = |id| before.agents().get(id).is_some_and(|it| it.is_connected() && it.groups.contains(group));
        assert!(!control.agents().in_group(group).any(was_served), "a member loses the files of {group}");
    }
}

/// Replays a log, and describes the first untested file that an agent gets out of its turn.
fn first_untested_file(log: &Log) -> Option<String> {
    let (mut control, mut has_import) = (Control::at_first_level(), false);
    // Files that a rollout has tested, or that a member got while their group did not require staging.
    let mut allowed: BTreeSet<(GroupName, FilePath, Vec<u8>)> = BTreeSet::new();
    for entry in &log.entries {
        let before = control.clone();
        control.apply(entry);
        has_import |= matches!(entry.change, Change::CommitImport(_));
        control.groups().for_each(|group| check_group(&before, &control, &group.name));
        allowed.retain(|(group, ..)| control.group(group).is_some());
        for command in control.commands().filter(|it| before.command(it.head.id).is_some_and(|it| !it.is_finished())) {
            let Some(staged) = command.head.configuration() else { continue };
            // A timer may end the command before the change of the entry adds members.
            let stays = |agent: &AgentId| control.agents().in_group(&staged.group).any(|member| member == *agent);
            if has_tested(&before, command, before.agents().in_group(&staged.group).filter(stays)) {
                let files = control.version_files(&staged.group, staged.version).into_iter().flatten();
                allowed.extend(files.map(|(path, content)| (staged.group.clone(), path, content.to_vec())));
            }
        }
        for agent in control.agents().iter() {
            let may_run = agent.status != Status::NeverConnected || has_import;
            for group in agent.groups.iter().filter(|group| may_run && control.required_staging(group).is_none()) {
                allowed
                    .extend(control.files().of(group).map(|it| (group.clone(), it.path.clone(), it.content.to_vec())));
            }
            for part in control.configuration_of(agent) {
                let command = control.staged_version(&part.group).and_then(|staged| control.command(staged.command()?));
                let has_turn =
                    command.and_then(|it| it.deliveries.get(&agent.id)).is_some_and(|it| it.sent_at.is_some());
                let is_guarded =
                    control.required_staging(&part.group).is_some() && *part.content != *EMPTY_AGENT_CONF.as_bytes();
                let file = (part.group, part.path, part.content.to_vec());
                if is_guarded && !has_turn && !allowed.contains(&file) {
                    return Some(format!("agent {} gets {file:?} after {entry:?}", agent.id));
                }
            }
        }
    }
    None
}

proptest! {
    #![proptest_config(fixed_cases(12))]

    #[test]
    #[ignore = "slow"]
    fn no_agent_gets_untested_files(
        actions in prop::collection::vec(action(), 1..70),
        cuts in prop::collection::vec(0..70_usize, 4),
    ) {
        let log = take_with_late_replicas(rollouts::start(Log::new()), &actions, &cuts, take);
        prop_assert_eq!(first_untested_file(&log), None);
    }
}

#[test]
#[ignore = "slow"]
fn same_histories_give_untested_files_at_level_7() {
    use proptest::strategy::ValueTree as _;
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let (mut violations, mut superseded, mut admitted) = (0, false, false);
    for _ in 0..6 {
        let actions = prop::collection::vec(action(), 100).new_tree(&mut runner).expect("actions").current();
        let [old, new] = [FeatureLevel::V0_3, FeatureLevel::NEWEST].map(|level| {
            let mut log = rollouts::start(Log::at_level(level).unchecked());
            for action in &actions {
                let before = log.control.clone();
                take(&mut log, action);
                for command in log.control.commands() {
                    superseded |= command.head.state == RolloutState::Stopped(StopCause::Superseded);
                    admitted |= before
                        .command(command.head.id)
                        .is_some_and(|it| it.deliveries.len() < command.deliveries.len());
                }
            }
            first_untested_file(&log)
        });
        assert_eq!(new, None);
        violations += usize::from(old.is_some());
    }
    assert!(violations > 3, "{violations}");
    assert_eq!((superseded, admitted), (true, true), "the histories must reach both");
}
