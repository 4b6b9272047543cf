//! Maintenance windows, which require [`FeatureLevel::V0_3`].

use muster_control::{
    Change, CommandId, CommandKind, ControlRollout, FeatureLevel, GroupName, GroupSchedule, IssueCommand, Millis,
    Offline, RollOut, RolloutAction, RolloutPlan, Schedule, Selector, Shared, ShortText, Timestamp, WindowChange,
    WindowMode, ZoneOffsets, ZoneTransition,
};

pub(super) const GOLDEN: &str = include_str!("windows.txt");

pub(super) fn changes() -> Vec<Change> {
    let (at, group) = (Timestamp::from_millis(1_700_000_000_000), GroupName::default_group());
    let transitions = vec![ZoneTransition { at, offset: -3_600 }];
    let zone = ZoneOffsets { name: ShortText::truncated("Atlantic/Azores"), initial: 0, transitions };
    let schedule = Shared::new(Schedule::new(zone.clone(), vec!["Mon-Fri 22:00-02:00".parse().expect("a window")]));
    let set = WindowChange::Set(GroupSchedule { group: group.clone(), schedule });
    let mut changes =
        [set, WindowChange::Remove(group), WindowChange::RefreshZone(zone)].map(Change::MaintenanceWindows).to_vec();
    for mode in [WindowMode::Override, WindowMode::ExtendDeadline] {
        let issue = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::new(0));
        let (max_in_flight, stop_after, not_before, offline, windows) = (None, None, None, Offline::Fail, Some(mode));
        let plan = RolloutPlan { max_in_flight, stop_after, canaries: 0, not_before, deadline: at, offline, windows };
        changes.push(Change::RollOut(RollOut { issue, plan }));
    }
    let action = RolloutAction::OverrideWindows;
    changes.push(Change::ControlRollout(ControlRollout { command: CommandId::new(41), action }));
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_3));
    changes
}
