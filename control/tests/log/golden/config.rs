//! Plans of the configuration, which require [`FeatureLevel::V0_3`].

use muster_control::{
    ApplyConfig, Change, ChangeGroupFiles, ConfigPart, ConfigStep, ConfigSteps, Control, FeatureLevel, GroupSchedule,
    NewFiles, ObjectName, PolicyBody, RequireStaging, RetentionPolicy, RulesetEdit, Schedule, SetGroupRule, Shared,
    ZoneOffsets,
};

use super::{label, web};

pub(super) const GOLDEN: &str = include_str!("config.txt");

/// Returns a plan with each step. It has the fingerprint of a new cluster, which must stay the same too.
pub(super) fn changes() -> Vec<Change> {
    let name: ObjectName = "ops".parse().expect("a name");
    let files = NewFiles::Edits(Vec::new());
    let schedule = Schedule::new(ZoneOffsets { name: label("UTC"), initial: 0, transitions: Vec::new() }, Vec::new());
    let body = PolicyBody { actions: vec![label("a:b")], resources: vec![label("*:*:*")], effect: label("allow") };
    let retention = RetentionPolicy { group: None, disconnected_for: None, never_connected_for: None, max_percent: 10 };
    let list = vec![
        ConfigStep::CreateGroup(web()),
        ConfigStep::RemoveGroup(web()),
        ConfigStep::ChangeFiles(ChangeGroupFiles { group: web(), files, message: None, staging: None, based_on: None }),
        ConfigStep::RequireStaging(RequireStaging { group: web(), plan: None }),
        ConfigStep::SetRule(SetGroupRule { group: web(), rule: None }),
        ConfigStep::SetWindows(GroupSchedule { group: web(), schedule: Shared::new(schedule) }),
        ConfigStep::RemoveWindows(web()),
        ConfigStep::SetPolicy(name.clone(), body),
        ConfigStep::RemovePolicy(name.clone()),
        ConfigStep::SetRole(name.clone(), vec![name.clone()]),
        ConfigStep::RemoveRole(name),
        ConfigStep::SetRetention(retention),
        ConfigStep::RemoveRetention(Some(web())),
    ];
    let (parts, fingerprint) =
        (ConfigPart::ALL.to_vec(), Control::at_first_level().config_fingerprint(&ConfigPart::ALL));
    let ruleset = vec![RulesetEdit::Delete("lists/a".parse().expect("a path"))];
    let change =
        Change::ApplyConfig(ApplyConfig { steps: Shared::new(ConfigSteps { parts, fingerprint, list }), ruleset });
    assert_eq!(change.needs(), FeatureLevel::V0_3);
    vec![change]
}
