//! The times at which agents are open.

use std::collections::BTreeMap;

use crate::agent::Agent;
use crate::base::{AgentId, GroupName, Timestamp};
use crate::maintenance_window::{LOOK_AHEAD, MaintenanceWindows, OpenSpan};

/// Agents that have the same groups with windows, and so the same open times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cohort<'a> {
    /// Their groups that have windows, in order of the names. There is at least one.
    pub groups: Vec<&'a GroupName>,
    /// The agents. There is at least one.
    pub agents: Vec<AgentId>,
}

impl MaintenanceWindows {
    /// Sorts agents into cohorts. Agents without windows are left out.
    pub fn cohorts<'a>(&self, agents: impl Iterator<Item = &'a Agent>) -> Vec<Cohort<'a>> {
        let mut cohorts: BTreeMap<Vec<&GroupName>, Vec<AgentId>> = BTreeMap::new();
        for agent in agents {
            let mut groups: Vec<_> = agent.groups.iter().filter(|group| self.get(group).is_some()).collect();
            if !groups.is_empty() {
                groups.sort_unstable();
                cohorts.entry(groups).or_default().push(agent.id);
            }
        }
        cohorts.into_iter().map(|(groups, agents)| Cohort { groups, agents }).collect()
    }

    /// Returns the calendar for the 30 days after `from`.
    pub fn calendar(&self, from: Timestamp) -> Calendar<'_> {
        Calendar { windows: self, from, by_group: BTreeMap::new() }
    }
}

/// Open periods within 30 days. It computes those of each group once.
#[derive(Debug)]
pub struct Calendar<'a> {
    windows: &'a MaintenanceWindows,
    from: Timestamp,
    by_group: BTreeMap<&'a GroupName, Vec<OpenSpan>>,
}

impl<'a> Calendar<'a> {
    /// Returns the periods in which all groups of a cohort are open, in order.
    pub fn open_spans(&mut self, cohort: &Cohort<'a>) -> Vec<OpenSpan> {
        self.common_spans(cohort.groups.iter().copied())
    }

    /// Checks whether those of the groups that have windows have no common open time.
    pub(crate) fn is_never_open(&mut self, groups: impl Iterator<Item = &'a GroupName>) -> bool {
        self.common_spans(groups).is_empty()
    }

    fn common_spans(&mut self, groups: impl Iterator<Item = &'a GroupName>) -> Vec<OpenSpan> {
        let (windows, from) = (self.windows, self.from);
        let mut common = vec![OpenSpan { start: from, end: from.plus(LOOK_AHEAD) }];
        for group in groups {
            if let Some(schedule) = windows.get(group) {
                common = intersection(&common, self.by_group.entry(group).or_insert_with(|| schedule.open_spans(from)));
            }
        }
        common
    }
}

fn intersection(mut left: &[OpenSpan], mut right: &[OpenSpan]) -> Vec<OpenSpan> {
    let mut common = Vec::new();
    while let (Some(one), Some(other)) = (left.first(), right.first()) {
        let span = OpenSpan { start: one.start.max(other.start), end: one.end.min(other.end) };
        if span.start < span.end {
            common.push(span);
        }
        if one.end <= other.end {
            left = &left[1..];
        } else {
            right = &right[1..];
        }
    }
    common
}
