//! Random histories of staged versions: agents get them only in their turn, and the history matches what happened.

mod untested;

use std::collections::{BTreeMap, BTreeSet};

use muster_control::{
    Agent, AgentId, AgentInfo, AgentSet, AssignGroup, Change, ChangeGroupFiles, CommandId, Control, Delivery,
    FailureThreshold, FeatureLevel, FileContent, FileEdit, FilePath, GroupName, GroupVersion, LivenessUpdate, Millis,
    NewFiles, PutGroupFile, RecordLiveness, RefusedFiles, RemoveGroupFile, RemoveGroups, RequireStaging, RolloutState,
    Shared, ShortText, Stage, StagingPlan, StopCause, VersionNumber, VersionState,
};
use proptest::prelude::*;

use crate::cases::{assert_reached, fixed_cases, for_each_case};
use crate::rollouts;
use crate::support::{Log, take_with_late_replicas};

const AGENTS: u32 = 6;

type Files = BTreeMap<FilePath, FileContent>;

#[derive(Clone, Debug)]
enum Step {
    Edit {
        group: u8,
        edits: Vec<(u8, Option<u8>)>,
        plan: Option<StagingPlan>,
    },
    Restore {
        group: u8,
        number: u32,
        plan: Option<StagingPlan>,
    },
    Put {
        group: u8,
        path: u8,
        content: Option<u8>,
    },
    Require {
        group: u8,
        plan: Option<StagingPlan>,
    },
    Assign {
        agent: u32,
        group: u8,
        replace: bool,
    },
    RemoveGroup(u8),
    Report {
        agent: u32,
        rejects: bool,
    },
    /// All agents report their files, and then time passes.
    Round(u64),
    LoseLease,
    Other(rollouts::Step),
}

fn plan() -> impl Strategy<Value = StagingPlan> {
    let threshold = prop_oneof![(1..3_u32).prop_map(FailureThreshold::Count), Just(FailureThreshold::Percent(40))];
    (0..3_u32, 1..4_u32, threshold, 0..8_u64, 20..200_u64).prop_map(
        |(canaries, max_in_flight, stop_after, soak, finish)| {
            let [soak, report_within, finish_within] = [soak, 20, finish].map(Millis::from_secs);
            StagingPlan { canaries, max_in_flight, stop_after, soak, report_within, finish_within }
        },
    )
}

fn step() -> impl Strategy<Value = Step> {
    let (group, agent, content) = (|| 0..3_u8, || 1..=AGENTS, || proptest::option::weighted(0.8, 0..4_u8));
    let some_plan = || proptest::option::weighted(0.7, plan());
    prop_oneof![
        4 => (group(), proptest::collection::vec((0..4_u8, content()), 1..3), some_plan())
            .prop_map(|(group, edits, plan)| Step::Edit { group, edits, plan }),
        1 => (group(), 1..6_u32, some_plan()).prop_map(|(group, number, plan)| Step::Restore { group, number, plan }),
        2 => (group(), 0..4_u8, content()).prop_map(|(group, path, content)| Step::Put { group, path, content }),
        1 => (group(), some_plan()).prop_map(|(group, plan)| Step::Require { group, plan }),
        3 => (agent(), group(), proptest::bool::weighted(0.3))
            .prop_map(|(agent, group, replace)| Step::Assign { agent, group, replace }),
        1 => (1..9_u8).prop_map(Step::RemoveGroup),
        4 => (agent(), proptest::bool::weighted(0.4)).prop_map(|(agent, rejects)| Step::Report { agent, rejects }),
        10 => (0..10_000_u64).prop_map(Step::Round),
        1 => Just(Step::LoseLease),
        16 => rollouts::step().prop_map(Step::Other),
    ]
}

fn group(pick: u8) -> GroupName {
    if pick == 0 { GroupName::default_group() } else { format!("group-{pick}").parse().expect("a group name") }
}

/// Returns an edit. Some of the paths conflict with each other.
fn edit((path, content): (u8, Option<u8>)) -> FileEdit {
    let path = ["agent.conf", "a", "a/b", "list"][usize::from(path)].parse().expect("a path");
    FileEdit { path, content: content.map(|content| FileContent::new(vec![b'0' + content])) }
}

fn files_of(control: &Control, group: &GroupName) -> Files {
    control.files().of(group).map(|file| (file.path.clone(), file.content.clone())).collect()
}

fn report(log: &mut Log, agent: u32, rejects: bool) {
    let Some(record) = log.control.agents().get(AgentId::new(agent)).filter(|it| it.is_connected()) else { return };
    let checksum = ShortText::truncated(log.control.bundle_for(record).expect("it has files").checksum().as_str());
    let refused = RefusedFiles { checksum: checksum.clone(), part: ShortText::truncated("localfile") };
    let refused_files = rejects.then(|| Shared::new(refused));
    let info = Some(AgentInfo { merged_sum: Some(checksum), refused_files, ..AgentInfo::default() });
    let (agent, epoch) = (record.id, record.epoch);
    let updates = vec![LivenessUpdate { agent, epoch, keepalive_at: Some(log.now), info, withholds: None }];
    log.apply(Change::RecordLiveness(RecordLiveness { updates, refused: None }));
}

fn take(log: &mut Log, step: &Step) {
    let change_files = |pick, files, plan: Option<StagingPlan>| {
        let staging = plan.map(Into::into);
        Change::ChangeGroupFiles(ChangeGroupFiles { group: group(pick), files, message: None, staging, based_on: None })
    };
    let change = match step.clone() {
        Step::Edit { group, edits, plan } => {
            change_files(group, NewFiles::Edits(edits.into_iter().map(edit).collect()), plan)
        }
        Step::Restore { group, number, plan } => {
            change_files(group, NewFiles::Version(VersionNumber::new(number)), plan)
        }
        Step::Put { group: pick, path, content } => match edit((path, content)) {
            FileEdit { path, content: Some(content) } => {
                Change::PutGroupFile(PutGroupFile { group: group(pick), path, content, keep: false })
            }
            FileEdit { path, content: None } => Change::RemoveGroupFile(RemoveGroupFile { group: group(pick), path }),
        },
        Step::Require { group: pick, plan } => Change::RequireStaging(RequireStaging { group: group(pick), plan }),
        Step::Assign { agent, group: pick, replace } => {
            log.apply(Change::CreateGroup(group(pick)));
            let agents = AgentSet::Only(vec![AgentId::new(agent)]);
            Change::AssignGroup(AssignGroup { agents, group: group(pick), replace })
        }
        Step::RemoveGroup(pick) => Change::RemoveGroups(RemoveGroups { groups: Some(vec![group(pick)]) }),
        Step::Report { agent, rejects } => return report(log, agent, rejects),
        Step::Round(millis) => {
            (1..=AGENTS).for_each(|agent| report(log, agent, false));
            return rollouts::take(log, &rollouts::Step::Pass(millis));
        }
        // The lease expires, and the agents lose their node. Some come back at once.
        Step::LoseLease => {
            log.now = log.now.plus(Millis::from_secs(11));
            log.renew(1);
            return (1..AGENTS).for_each(|agent| rollouts::take(log, &rollouts::Step::Come(agent)));
        }
        Step::Other(step) => return rollouts::take(log, &step),
    };
    log.apply(change);
}

fn start(log: Log) -> Log {
    let mut log = rollouts::start(log);
    for agent in 1..=AGENTS {
        take(&mut log, &Step::Assign { agent, group: 1 + u8::from(agent > 3), replace: false });
    }
    // The other agents would never report their files.
    let others: Vec<_> = log.control.agents().iter().map(|agent| agent.id.get()).filter(|id| *id > AGENTS).collect();
    others.into_iter().for_each(|agent| rollouts::take(&mut log, &rollouts::Step::Remove(agent)));
    log
}

/// What earlier states have shown about versions. It is checked after each entry of every log.
#[derive(Default)]
pub(crate) struct VersionChecker {
    /// Files of each version when it was first seen.
    files: BTreeMap<(GroupName, VersionNumber), Files>,
    released: BTreeSet<(CommandId, AgentId)>,
}

impl VersionChecker {
    pub(crate) fn check(&mut self, before: &Control, control: &Control) {
        if before.feature_level() < FeatureLevel::V0_3 {
            return;
        }
        self.files.retain(|(group, _), _| control.group(group).is_some());
        for group in control.groups().map(|group| &group.name) {
            self.invariant_versions_keep_their_files(control, group);
            invariant_required_staging_is_not_bypassed(before, control, group);
        }
        invariant_a_version_is_staged_while_its_command_is_open(control);
        for command in control.commands() {
            let has_turn = |delivery: &Delivery| !matches!(delivery.stage, Stage::Held | Stage::Cancelled);
            let released = command.deliveries.iter().filter(|(_, delivery)| has_turn(delivery));
            self.released.extend(released.map(|(agent, _)| (command.head.id, *agent)));
        }
        for agent in control.agents().iter() {
            self.invariant_agent_has_a_version_from_its_release_on(control, agent);
        }
    }

    fn invariant_versions_keep_their_files(&mut self, control: &Control, group: &GroupName) {
        let versions = control.group_versions(group);
        let current: Vec<_> = versions.iter().filter(|it| it.state == VersionState::Current).collect();
        assert_eq!(current.len(), 1, "{versions:?}");
        assert_eq!(control.version_files(group, current[0].number), Some(files_of(control, group)));
        for version in &versions {
            let files = control.version_files(group, version.number).expect("a listed version is stored");
            let first = self.files.entry((group.clone(), version.number)).or_insert_with(|| files.clone());
            assert_eq!(*first, files, "{group} version {}", version.number);
        }
    }

    fn invariant_agent_has_a_version_from_its_release_on(&self, control: &Control, agent: &Agent) {
        let parts = control.configuration_of(agent);
        for group in agent.groups.iter() {
            let is_released = |id: CommandId| self.released.contains(&(id, agent.id));
            let staged = control.staged_version(group).filter(|staged| staged.command().is_some_and(is_released));
            if staged.is_none() && control.has_untested_files(group) {
                continue; // the module `untested` checks these
            }
            let number = staged.map_or(control.current_version(group), |staged| staged.number);
            let own = parts.iter().filter(|part| part.group == *group);
            let files: Files = own.map(|part| (part.path.clone(), part.content.clone())).collect();
            assert_eq!(Some(files), control.version_files(group, number), "agent {} in {group}", agent.id);
        }
    }
}

/// Current files change only with a new version. If staging is required, it has had a rollout that was not stopped.
fn invariant_required_staging_is_not_bypassed(before: &Control, control: &Control, group: &GroupName) {
    if before.group(group).is_none() || files_of(before, group) == files_of(control, group) {
        return;
    }
    let number = control.current_version(group);
    assert!(number > before.current_version(group), "{group} has changed without a version");
    let command = control.group_version(group, number).as_ref().and_then(GroupVersion::command);
    // A plan can end the requirement, and then change the files in the same entry.
    let is_required = before.required_staging(group).is_some() && control.required_staging(group).is_some();
    // Untested files give way to tested ones, and are staged as a part of the same change.
    let versions = control.group_versions(group);
    let gives_way =
        versions.windows(2).any(|it| it[1].number == number && it[0].index == it[1].index && it[0].restores.is_some());
    assert!(command.is_some() || !is_required || gives_way, "{group} has changed without a rollout");
    if let Some(command) = command.and_then(|id| control.command(id)) {
        assert!(command.is_finished() && !matches!(command.head.state, RolloutState::Stopped(_)));
        assert!(command.count(Stage::Confirmed) > 0 || command.failures() == 0);
    }
}

fn invariant_a_version_is_staged_while_its_command_is_open(control: &Control) {
    let mut confirming = BTreeSet::new();
    for command in control.commands() {
        let Some(configuration) = command.head.configuration() else { continue };
        let staged = control.staged_version(&configuration.group).and_then(GroupVersion::command);
        assert_eq!(staged == Some(command.head.id), !command.is_finished(), "command {}", command.head.id);
        for (agent, _) in command.deliveries.iter().filter(|(_, delivery)| delivery.stage.is_in_flight()) {
            assert!(confirming.insert(*agent), "agent {agent} confirms two versions");
        }
    }
}

proptest! {
    #![proptest_config(fixed_cases(16))]

    /// Checks all invariants after each entry. A replica that starts from a snapshot at any time reaches the same state.
    #[test]
    #[ignore = "slow"]
    fn version_invariants_hold_on_every_replica(
        steps in proptest::collection::vec(step(), 1..70),
        cuts in proptest::collection::vec(0..70_usize, 6),
    ) {
        take_with_late_replicas(start(Log::new()), &steps, &cuts, take);
    }
}

/// Agents that lost their node are expected for 15 minutes.
#[test]
#[ignore = "slow"]
fn no_version_stays_staged() {
    let mut ends = Vec::new();
    for_each_case(40, proptest::collection::vec(step(), 1..200), |steps| {
        let mut log = start(Log::new().unchecked());
        steps.iter().for_each(|step| take(&mut log, step));
        rollouts::take(&mut log, &rollouts::Step::Pass(1_200_000));
        assert!(!log.control.has_staged_versions());
        let versions = log.control.groups().flat_map(|group| log.control.group_versions(&group.name));
        ends.extend(versions.filter_map(|version| Some((version.state, version.rollout?.confirmed > 0))));
    });
    let causes =
        [StopCause::Canary, StopCause::Failures, StopCause::Cancelled, StopCause::Deadline, StopCause::Unproven];
    let is_reached = |cause| ends.iter().any(|(state, _)| *state == VersionState::RolledBack(cause));
    assert_reached(causes.into_iter().all(is_reached) && ends.contains(&(VersionState::Replaced, true)), &ends);
}
