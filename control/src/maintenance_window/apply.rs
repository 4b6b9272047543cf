//! Changes the windows of groups, and opens and closes them. `command::apply::windows` has the effect on rollouts.

use std::collections::BTreeSet;

use crate::base::{Action, GroupName, Refusal, Timer, Timestamp, WindowRefusal};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;
use crate::maintenance_window::{Cohort, GroupSchedule, MaintenanceWindows, WindowChange, ZoneOffsets};
use crate::security::Resource;

impl Control {
    /// Returns the maintenance windows of all groups.
    pub fn maintenance_windows(&self) -> &MaintenanceWindows {
        &self.windows
    }

    /// Returns the agents whose groups are never open together in the 30 days after `from`. Rollouts skip them.
    ///
    /// It checks each combination of groups once, and reads the agents only if one of them has a conflict.
    pub fn window_conflicts(&self, from: Timestamp) -> Vec<Cohort<'_>> {
        if self.windows.is_empty() {
            return Vec::new();
        }
        let mut calendar = self.windows.calendar(from);
        let in_use = self.agents.bundle_stats().iter().map(|(groups, _)| groups.as_slice());
        let conflicts: BTreeSet<_> = in_use.filter(|&groups| calendar.is_never_open(groups.iter())).collect();
        if conflicts.is_empty() {
            return Vec::new();
        }
        let agents = self.agents.iter().filter(|agent| conflicts.contains(agent.groups.as_slice()));
        self.windows.cohorts(agents.map(|agent| &**agent))
    }

    /// Applies a change with the permissions of the context. Rollouts follow it in the same entry.
    pub(crate) fn change_windows(&mut self, change: &WindowChange, context: &mut ApplyContext) -> Outcome {
        match self.try_change_windows(change, context) {
            Ok(changed) => {
                self.review_members(&changed, context);
                Outcome::Done
            }
            Err(refusal) => Outcome::Refused(refusal),
        }
    }

    /// Returns the groups whose windows were changed.
    fn try_change_windows(&mut self, change: &WindowChange, context: &ApplyContext) -> Result<Vec<GroupName>, Refusal> {
        if let Some(group) = change.group() {
            context.permissions.authorize(Action::GroupUpdateConfig, Resource::Group(group))?;
            self.group(group).ok_or(Refusal::UnknownGroup)?;
            self.reserve_work(context, || self.review_cost(group))?;
        }
        match change {
            WindowChange::Set(set) if !set.schedule.is_valid() => Err(WindowRefusal::Invalid.into()),
            WindowChange::Set(set) if !self.windows.has_room_for(&set.group) => {
                Err(WindowRefusal::TooManyGroups.into())
            }
            WindowChange::Set(set) => {
                self.set_windows(set.clone());
                Ok(vec![set.group.clone()])
            }
            WindowChange::Remove(group) if self.windows.get(group).is_none() => Err(WindowRefusal::NoWindows.into()),
            WindowChange::Remove(group) => {
                self.remove_windows(group);
                Ok(vec![group.clone()])
            }
            WindowChange::RefreshZone(zone) if !zone.is_valid() => Err(WindowRefusal::Invalid.into()),
            WindowChange::RefreshZone(zone) => Ok(self.refresh_zone(zone)),
        }
    }

    fn refresh_zone(&mut self, zone: &ZoneOffsets) -> Vec<GroupName> {
        let in_zone: Vec<_> = self.windows.records().filter(|record| record.schedule.zone.name == zone.name).collect();
        let groups = in_zone.iter().map(|record| record.group.clone()).collect();
        for mut record in in_zone {
            record.schedule.make_mut().zone = zone.clone();
            self.set_windows(record);
        }
        groups
    }

    /// Stores the windows of a group, from a change or a snapshot.
    pub(crate) fn set_windows(&mut self, record: GroupSchedule) {
        let now = self.clock;
        self.with_window_timer(|windows| windows.set(record, now));
    }

    /// Removes the windows of a group, if it has some.
    pub(crate) fn remove_windows(&mut self, group: &GroupName) {
        self.with_window_timer(|windows| windows.remove(group));
    }

    /// Handles [`Timer::MaintenanceWindows`].
    pub(crate) fn advance_windows(&mut self, context: &mut ApplyContext) {
        let now = context.now;
        let due = self.with_window_timer(|windows| windows.advance(now));
        self.review_members(&due, context);
    }

    /// Changes the windows, and moves their timer.
    fn with_window_timer<R>(&mut self, change: impl FnOnce(&mut MaintenanceWindows) -> R) -> R {
        if let Some(due) = self.windows.next_edge() {
            self.timers.clear(due, Timer::MaintenanceWindows);
        }
        let result = change(&mut self.windows);
        if let Some(due) = self.windows.next_edge() {
            self.timers.set(due, Timer::MaintenanceWindows);
        }
        result
    }
}

#[cfg(test)]
mod tests;
