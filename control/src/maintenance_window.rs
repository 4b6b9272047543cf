//! Maintenance windows: the times of the week at which rollouts may release the members of a group.
//!
//! An agent is open while all its groups that have windows are open. The state machine has no time zone database: a
//! schedule contains the offsets of its zone, so all replicas compute the same times.

mod apply;
mod calendar;
mod change;
mod schedule;
mod weekly_window;
mod zone_offsets;

use foldhash::fast::FixedState;
use imbl::shared_ptr::DefaultSharedPtr;
use imbl::{GenericHashSet, OrdMap, OrdSet};

use crate::base::{GroupName, Millis, Shared, Timestamp};

pub use calendar::{Calendar, Cohort};
pub use change::{GroupSchedule, WindowChange, WindowMode};
pub use schedule::{OpenSpan, Schedule};
pub use weekly_window::{InvalidWindow, WeeklyWindow};
pub use zone_offsets::{ZoneOffsets, ZoneTransition};

/// Time for which openings are searched: 30 days. Every window recurs within it, even if summer time skips it once.
const LOOK_AHEAD: Millis = Millis::from_secs(30 * 86_400);

/// The windows of all groups.
#[derive(Clone, Debug, Default)]
pub struct MaintenanceWindows {
    schedules: OrdMap<GroupName, Shared<Schedule>>,
    /// Groups whose windows are closed at the cluster clock. Derived. A rollout looks up each group of each agent here, so
    /// it is a hash set. Nothing may depend on its order.
    closed: GenericHashSet<GroupName, FixedState, DefaultSharedPtr>,
    /// Time at which each group opens or closes next. Derived.
    edges: OrdSet<(Timestamp, GroupName)>,
}

impl MaintenanceWindows {
    /// Largest number of groups with windows.
    pub const GROUPS_LIMIT: usize = 1_000;

    /// Returns the windows of a group.
    pub fn get(&self, group: &GroupName) -> Option<&Schedule> {
        self.schedules.get(group).map(|schedule| &**schedule)
    }

    /// Returns the groups that have windows, in order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&GroupName, &Schedule)> {
        self.schedules.iter().map(|(group, schedule)| (group, &**schedule))
    }

    /// Returns whether no group has windows.
    pub fn is_empty(&self) -> bool {
        self.schedules.is_empty()
    }

    /// Checks whether a rollout with this mode must wait, at the cluster clock, for an agent in these groups.
    pub fn hold_back(&self, mode: Option<WindowMode>, groups: &[GroupName]) -> bool {
        mode != Some(WindowMode::Override)
            && !self.closed.is_empty()
            && groups.iter().any(|group| self.closed.contains(group))
    }

    /// Returns the records of a snapshot.
    pub(crate) fn records(&self) -> impl Iterator<Item = GroupSchedule> {
        self.schedules
            .iter()
            .map(|(group, schedule)| GroupSchedule { group: group.clone(), schedule: schedule.clone() })
    }

    fn has_room_for(&self, group: &GroupName) -> bool {
        self.schedules.len() < Self::GROUPS_LIMIT || self.schedules.contains_key(group)
    }

    fn set(&mut self, GroupSchedule { group, schedule }: GroupSchedule, now: Timestamp) {
        self.remove(&group);
        self.schedules.insert(group.clone(), schedule);
        self.evaluate(&group, now);
    }

    /// Returns `false` if the group has no windows.
    fn remove(&mut self, group: &GroupName) -> bool {
        if self.schedules.remove(group).is_none() {
            return false;
        }
        self.closed.remove(group);
        let edge = self.edges.iter().find(|(_, other)| other == group).cloned();
        if let Some(edge) = edge {
            self.edges.remove(&edge);
        }
        true
    }

    /// Returns when the next group opens or closes.
    fn next_edge(&self) -> Option<Timestamp> {
        self.edges.get_min().map(|(at, _)| *at)
    }

    /// Opens and closes groups as they are at `now`, however many windows have passed. Returns the groups that were due.
    fn advance(&mut self, now: Timestamp) -> Vec<GroupName> {
        let mut due = Vec::new();
        while self.next_edge().is_some_and(|at| at <= now) {
            due.extend(self.edges.remove_min().map(|(_, group)| group));
        }
        due.sort_unstable(); // a replica that restored a snapshot must have the same order
        due.iter().for_each(|group| self.evaluate(group, now));
        due
    }

    /// Derives whether a group is open, and its next edge. The group must have no edge.
    fn evaluate(&mut self, group: &GroupName, now: Timestamp) {
        let Some(next) = self.get(group).map(|schedule| schedule.next_opening(now)) else { return };
        let edge = match next {
            Some((None, closes_at)) => {
                self.closed.remove(group);
                closes_at
            }
            closed => {
                self.closed.insert(group.clone());
                closed.and_then(|(opens_at, _)| opens_at)
            }
        };
        if let Some(at) = edge {
            self.edges.insert((at, group.clone()));
        }
    }
}
