//! Random plans of the configuration, between the other changes of a history.

use std::collections::BTreeSet;

use muster_control::{
    ApplyConfig, Author, Change, ChangeGroupFiles, ConfigFingerprint, ConfigPart, ConfigStep, ConfigSteps, Control,
    Entry, FileContent, FileEdit, GroupName, HostState, Millis, NewFiles, ObjectName, Outcome, PolicyBody, Record,
    RequireStaging, RetentionPolicy, RulesetEdit, Shared, ShortText, StagingPlan,
};
use proptest::prelude::*;
use proptest::sample::select;

use crate::cases::fixed_cases;
use crate::histories::{Step, change_of, initialize, step};
use crate::ruleset::{RulesetStep, ruleset_change, ruleset_step};
use crate::support::{Log, by_snapshot, bytes};

#[derive(Clone, Debug)]
enum Action {
    /// Applies a plan. An old one has the fingerprint that the plan before it had.
    Apply {
        list: Vec<ConfigStep>,
        rule: Option<u8>,
        is_old: bool,
    },
    Ruleset(RulesetStep),
    Other(Step),
}

fn config_step() -> impl Strategy<Value = ConfigStep> {
    let paths = select(vec!["agent.conf", "a", "a/b"]);
    (0..14_u8, 0..4_u8, 0..3_u8, paths).prop_map(|(kind, pick, other, path)| {
        let group: GroupName = format!("group-{pick}").parse().expect("a group name");
        let name = |pick: u8| -> ObjectName { format!("object-{pick}").parse().expect("a name") };
        match kind {
            0 => ConfigStep::CreateGroup(group),
            1 => ConfigStep::RemoveGroup(group),
            2 => {
                ConfigStep::RequireStaging(RequireStaging { group, plan: (other > 0).then_some(StagingPlan::DEFAULT) })
            }
            3 | 4 => {
                let [action, resource, effect] =
                    ["agent:read", &format!("agent:id:00{other}"), "allow"].map(ShortText::truncated);
                ConfigStep::SetPolicy(
                    name(pick),
                    PolicyBody { actions: vec![action], resources: vec![resource], effect },
                )
            }
            5 => ConfigStep::RemovePolicy(name(pick)),
            6 | 7 => ConfigStep::SetRole(name(pick), (0..other).map(|at| name((pick + at) % 4)).collect()),
            8 => ConfigStep::RemoveRole(name(pick)),
            9 => ConfigStep::SetRetention(RetentionPolicy {
                group: (other > 0).then_some(group),
                disconnected_for: Some(Millis::from_secs(86_400)),
                never_connected_for: None,
                max_percent: 10,
            }),
            10 => ConfigStep::RemoveRetention((other > 0).then_some(group)),
            _ => {
                let content = (other > 0).then(|| FileContent::new(vec![b'a' + other]));
                let files = NewFiles::Edits(vec![FileEdit { path: path.parse().expect("a path"), content }]);
                ConfigStep::ChangeFiles(ChangeGroupFiles { group, files, message: None, staging: None, based_on: None })
            }
        }
    })
}

/// A plan is the difference between two configurations. So it never creates a group that it has removed, and sets the
/// staging of a group at most once. The invariants see only the states before and after a plan, and rely on this.
fn config_steps() -> impl Strategy<Value = Vec<ConfigStep>> {
    prop::collection::vec(config_step(), 0..5).prop_map(|mut list| {
        let (mut removed, mut staged) = (BTreeSet::new(), BTreeSet::new());
        list.retain(|step| match step {
            ConfigStep::RemoveGroup(group) => {
                removed.insert(group.clone());
                true
            }
            ConfigStep::CreateGroup(group) => !removed.contains(group),
            ConfigStep::RequireStaging(require) => staged.insert(require.group.clone()),
            _ => true,
        });
        list
    })
}

fn action() -> impl Strategy<Value = Action> {
    let plan = (config_steps(), prop::option::weighted(0.3, 0..3_u8), prop::bool::weighted(0.1));
    prop_oneof![
        2 => plan.prop_map(|(list, rule, is_old)| Action::Apply { list, rule, is_old }),
        1 => ruleset_step().prop_map(Action::Ruleset),
        3 => step().prop_map(Action::Other),
    ]
}

/// Returns the administrator, with a token that is later than all revocations.
fn author(log: &Log) -> Author {
    let user = log.control.users().next().expect("the first user").name.clone();
    let token_issued_at = log.now.plus(Millis::from_secs(3_600));
    Author { user, token_issued_at, run_as: None, key_set_at: log.control.signing_key_set_at(), api_key: None }
}

fn fingerprint(control: &Control) -> ConfigFingerprint {
    control.config_fingerprint(&ConfigPart::ALL)
}

/// Returns the state without the traces that each request leaves.
fn without_traces(control: &Control) -> Vec<Vec<u8>> {
    let is_trace =
        |record: &Record| matches!(record, Record::CachedOutcome(_) | Record::Audit(_) | Record::AuditRecord(_));
    control.records().filter(|record| !is_trace(record)).map(|record| record.to_bytes()).collect()
}

/// Applies a change, and checks its effect against a replica that gets a tick instead.
fn apply_checked(log: &mut Log, change: Change, is_plan: bool) {
    let (mut idle, trial) = (log.control.clone(), log.control.ruleset().trial().map(|trial| trial.change));
    let is_of_agents = matches!(change, Change::OpenSessions(_) | Change::CloseSessions(_) | Change::RecordLiveness(_));
    let outcome = log.apply(change);
    let (entry, after) = (log.entries.last().expect("an entry"), &log.control);
    idle.apply(&Entry { change: Change::Tick, ..entry.clone() });
    if is_plan && outcome != Outcome::Done {
        assert_eq!(without_traces(after), without_traces(&idle), "a refused plan had an effect");
    }
    let is_waiting = after.ruleset().trial().is_some_and(|trial| trial.change == entry.index);
    let has_failed = |change| after.ruleset().result(change).is_some_and(|result| result.refusal.is_some());
    let ends_trial = matches!(entry.change, Change::Ruleset(_)) && trial.is_some_and(has_failed);
    let awaits_agents = idle.has_staged_versions() || idle.groups().any(|group| idle.has_untested_files(&group.name));
    if is_waiting || has_failed(entry.index) || ends_trial || (is_of_agents && !awaits_agents) {
        assert_eq!(fingerprint(after), fingerprint(&idle), "{:?} changed the configuration", entry.change);
    }
}

proptest! {
    #![proptest_config(fixed_cases(48))]

    #[test]
    #[ignore = "slow"]
    fn plan_has_its_whole_effect_or_none(
        actions in prop::collection::vec(action(), 1..60),
        has_host in any::<bool>(),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut log = Log::new();
        initialize(&mut log);
        for pick in 0..3 {
            log.renew(u64::from(pick) + 1);
            for step in [Step::CreateGroup(pick), Step::Enroll { name: pick, force: false }] {
                let change = change_of(&mut log, &step).expect("a change");
                log.apply(change);
            }
        }
        if has_host {
            let report = RulesetStep::Report { node: 1, state: HostState::Loaded };
            let change = ruleset_change(&log.control, report, author(&log));
            log.apply(change);
        }
        let (mut planned_for, mut snapshot) = (fingerprint(&log.control), None);
        let cut = cut.index(actions.len());
        for (number, action) in actions.into_iter().enumerate() {
            if number == cut {
                snapshot = Some((by_snapshot(&log.control), log.entries.len()));
            }
            let is_plan = matches!(action, Action::Apply { .. });
            let change = match action {
                Action::Other(step) => change_of(&mut log, &step),
                Action::Ruleset(step) => Some(ruleset_change(&log.control, step, author(&log))),
                Action::Apply { list, rule, is_old } => {
                    if !is_old {
                        planned_for = fingerprint(&log.control);
                    }
                    let steps = ConfigSteps { parts: ConfigPart::ALL.to_vec(), fingerprint: planned_for, list };
                    let edit = |byte| RulesetEdit::Replace("rules/b".parse().expect("a path"), FileContent::new(vec![byte]));
                    let apply = ApplyConfig { steps: Shared::new(steps), ruleset: rule.map(edit).into_iter().collect() };
                    Some(Change::ApplyConfig(apply).with_author(author(&log)))
                }
            };
            if let Some(change) = change {
                apply_checked(&mut log, change, is_plan);
            }
        }
        let (mut replica, applied) = snapshot.expect("the cut is before an action");
        for entry in &log.entries[applied..] {
            replica.apply(entry);
        }
        prop_assert_eq!(bytes(&replica), bytes(&log.control));
    }
}
