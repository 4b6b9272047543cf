//! Tests of rollouts with random maintenance windows, memberships and changes of the time zone's offset.

use muster_control::{
    Agent, AgentId, AgentSet, AssignGroup, Change, CommandKind, Control, ControlRollout, GroupName, GroupSchedule,
    IssueCommand, Millis, RemoveGroups, RollOut, RolloutAction, RolloutPlan, Schedule, Selector, Shared, ShortText,
    Stage, Timestamp, UnassignGroup, WeeklyWindow, WindowChange, WindowMode, ZoneOffsets, ZoneTransition,
};
use proptest::prelude::*;

use crate::cases::{assert_reached, for_each_case};
use crate::rollouts::{self, Bounds, bounds};
use crate::support::{Log, take_with_late_replicas};

const GROUPS: [&str; 3] = ["web", "db", "mail"];

/// Minutes of a day.
const DAY: u64 = 24 * 60;

#[derive(Clone, Debug)]
enum Step {
    /// A step of agents or rollouts.
    Other(rollouts::Step),
    /// Daily windows: their starts in minutes from now, and their lengths.
    Set {
        group: usize,
        windows: Vec<(u64, u64)>,
        zone: Shift,
    },
    Remove(usize),
    Refresh(Shift),
    Join {
        agent: u32,
        group: usize,
        replace: bool,
    },
    Leave {
        agent: u32,
        group: usize,
    },
    Recreate(usize),
    RollOut {
        plan: Bounds,
        mode: WindowMode,
    },
    Override(usize),
}

/// A time zone that changes its offset soon: after these seconds, to these minutes. Histories last minutes, not months.
type Shift = (u64, i32);

fn step() -> impl Strategy<Value = Step> {
    let (agent, group, shift) = (|| 1..=12_u32, || 0..GROUPS.len(), || (1..200_u64, -2..=2_i32));
    let windows = proptest::collection::vec((0..5_u64, 1..3_u64), 1..4);
    let mode = prop_oneof![4 => Just(WindowMode::ExtendDeadline), 1 => Just(WindowMode::Override)];
    prop_oneof![
        70 => rollouts::step().prop_map(Step::Other),
        6 => (group(), windows, shift()).prop_map(|(group, windows, zone)| Step::Set { group, windows, zone }),
        1 => group().prop_map(Step::Remove),
        1 => shift().prop_map(Step::Refresh),
        5 => (agent(), group(), any::<bool>()).prop_map(|(agent, group, replace)| Step::Join { agent, group, replace }),
        2 => (agent(), group()).prop_map(|(agent, group)| Step::Leave { agent, group }),
        1 => group().prop_map(Step::Recreate),
        3 => (bounds(), mode).prop_map(|(plan, mode)| Step::RollOut { plan, mode }),
        1 => (0..3_usize).prop_map(Step::Override),
    ]
}

fn name(group: usize) -> GroupName {
    GROUPS[group].parse().expect("a group name")
}

fn zone(now: Timestamp, (seconds, minutes): Shift) -> ZoneOffsets {
    let transitions = vec![ZoneTransition { at: now.plus(Millis::from_secs(seconds)), offset: minutes * 60 }];
    ZoneOffsets { name: ShortText::truncated("Test/Zone"), initial: 0, transitions }
}

fn window(now: Timestamp, (after, length): (u64, u64)) -> WeeklyWindow {
    let time = |minute: u64| format!("{:02}:{:02}", minute % DAY / 60, minute % 60);
    let start = now.as_secs() / 60 + after;
    format!("{}-{}", time(start), time(start + length)).parse().expect("a window")
}

fn start(log: Log) -> Log {
    let mut log = rollouts::start(log);
    (0..GROUPS.len()).for_each(|group| _ = log.apply(Change::CreateGroup(name(group))));
    (1..=9_u32).for_each(|agent| take(&mut log, &Step::Join { agent, group: agent as usize % 3, replace: false }));
    log
}

fn take(log: &mut Log, step: &Step) {
    let only = |agent: u32| AgentSet::Only(vec![AgentId::new(agent)]);
    let change = match step.clone() {
        Step::Other(step) => return rollouts::take(log, &step),
        Step::Set { group, windows, zone: shift } => {
            let windows = windows.into_iter().map(|times| window(log.now, times)).collect();
            let schedule = Shared::new(Schedule::new(zone(log.now, shift), windows));
            Change::MaintenanceWindows(WindowChange::Set(GroupSchedule { group: name(group), schedule }))
        }
        Step::Remove(group) => Change::MaintenanceWindows(WindowChange::Remove(name(group))),
        Step::Refresh(shift) => Change::MaintenanceWindows(WindowChange::RefreshZone(zone(log.now, shift))),
        Step::Join { agent, group, replace } => {
            Change::AssignGroup(AssignGroup { agents: only(agent), group: name(group), replace })
        }
        Step::Leave { agent, group } => {
            Change::UnassignGroup(UnassignGroup { agents: only(agent), group: name(group) })
        }
        Step::Recreate(group) => {
            log.apply(Change::RemoveGroups(RemoveGroups { groups: Some(vec![name(group)]) }));
            assert!(log.control.maintenance_windows().get(&name(group)).is_none(), "windows end with their group");
            Change::CreateGroup(name(group))
        }
        Step::RollOut { plan, mode } => {
            let issue = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::new(0));
            Change::RollOut(RollOut { issue, plan: RolloutPlan { windows: Some(mode), ..plan.plan(log) } })
        }
        Step::Override(pick) => {
            let command = log.control.commands().rev().nth(pick).map(|command| command.head.id).unwrap_or_default();
            Change::ControlRollout(ControlRollout { command, action: RolloutAction::OverrideWindows })
        }
    };
    log.apply(change);
}

/// Compares the wall clock with the text of the windows. It shares no code with the state machine.
fn is_open(control: &Control, agent: &Agent) -> bool {
    let now = control.clock();
    agent.groups.iter().filter_map(|group| control.maintenance_windows().get(group)).all(|schedule| {
        let passed = schedule.zone.transitions.iter().rfind(|transition| transition.at <= now);
        let offset = passed.map_or(schedule.zone.initial, |transition| transition.offset);
        let minute = now.as_secs().saturating_add_signed(offset.into()) / 60 % DAY;
        let time = format!("{:02}:{:02}", minute / 60, minute % 60);
        schedule.windows.iter().any(|window| {
            let text = window.to_string();
            let (start, end) = text.trim_start_matches("daily ").split_once('-').expect("two times");
            let (has_started, has_ended) = (start <= time.as_str(), end <= time.as_str());
            if start < end { has_started && !has_ended } else { has_started || !has_ended }
        })
    })
}

/// Number of deliveries with each kind of transition.
#[derive(Debug, Default)]
struct Seen {
    released_at_opening: usize,
    taken_back: usize,
    overridden: usize,
}

/// Applies the entries again. Without an override, no closed agent gets a delivery, has an unsent one in its queue, or
/// gets a first send permit.
fn invariant_nothing_is_released_outside_windows(log: &Log, seen: &mut Seen) {
    let mut control = Control::at_first_level();
    for entry in &log.entries {
        let before = control.clone();
        control.apply(entry);
        for agent in control.agents().iter() {
            let is_open_now = is_open(&control, agent);
            assert_eq!(control.maintenance_windows().hold_back(None, &agent.groups), !is_open_now, "{entry:?}");
            for command in control.commands() {
                let id = command.head.id;
                let Some((rollout, now)) = command.head.rollout.zip(command.deliveries.get(&agent.id)) else {
                    continue;
                };
                let earlier = before.command(id).and_then(|command| command.deliveries.get(&agent.id));
                let is_released =
                    earlier.is_none_or(|earlier| earlier.stage == Stage::Held) && now.stage.is_in_flight();
                let is_about_to_start = now.stage.is_in_flight() && earlier.is_none_or(|old| old.sent_at.is_none());
                let overrides = rollout.plan.windows == Some(WindowMode::Override);
                let is_allowed = is_open_now || overrides || !(is_released || is_about_to_start);
                assert!(is_allowed, "command {id} reaches the closed agent {} in {entry:?}", agent.id);
                let was_closed = || before.agents().get(agent.id).is_some_and(|agent| !is_open(&before, agent));
                let was_queued = earlier.is_some_and(|earlier| earlier.stage == Stage::Queued);
                seen.released_at_opening += usize::from(is_released && is_open_now && was_closed());
                seen.taken_back += usize::from(was_queued && now.stage == Stage::Held && !is_open_now);
                seen.overridden += usize::from(is_released && !is_open_now);
            }
        }
    }
}

/// The log also checks the invariants of all rollouts, so an open agent is never skipped. A replica that starts from a
/// snapshot at any time reaches the same state with the same entries.
#[test]
#[ignore = "slow"]
fn windows_hold_on_every_replica() {
    let mut seen = Seen::default();
    let history = (proptest::collection::vec(step(), 1..200), proptest::collection::vec(0..200_usize, 4));
    for_each_case(12, history, |(steps, cuts)| {
        let log = take_with_late_replicas(start(Log::new()), &steps, &cuts, take);
        invariant_nothing_is_released_outside_windows(&log, &mut seen);
    });
    assert_reached(seen.released_at_opening > 0 && seen.taken_back > 0 && seen.overridden > 0, seen);
}
