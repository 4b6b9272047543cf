//! The manual and the automatic groups of an agent.
//!
//! [`Agent::groups`] has both. The automatic groups come first, so that the files of manual groups override theirs. Only
//! a default group at the start stays before them. The default group is never automatic, so the number of automatic
//! groups determines which they are.

use std::num::NonZeroU8;
use std::ops::Range;

use crate::agent::Agent;
use crate::base::{GroupName, Shared};

impl Agent {
    /// Returns the groups that an agent has left, and those that it has joined.
    pub(crate) fn changed_groups<'a>(before: Option<&'a Self>, after: Option<&'a Self>) -> [Vec<&'a GroupName>; 2] {
        let [before, after] = [before, after].map(|agent| agent.map_or(&[][..], |agent| &agent.groups[..]));
        if std::ptr::eq(before, after) {
            return [Vec::new(), Vec::new()];
        }
        let (mut left, mut joined) = (Vec::new(), after.iter().rev().collect::<Vec<_>>());
        for group in before {
            // Groups usually keep their order, so the search ends at once.
            match joined.iter().rposition(|other| *other == group) {
                Some(position) => _ = joined.remove(position),
                None => left.push(group),
            }
        }
        [left, joined]
    }

    /// Returns the groups that the agent has only because of their rules, in the order of their names.
    pub fn automatic_groups(&self) -> &[GroupName] {
        &self.groups[self.automatic_range()]
    }

    /// Returns the groups that the agent would have without rules, in order of priority.
    pub fn manual_groups(&self) -> impl Iterator<Item = &GroupName> {
        let Range { start, end } = self.automatic_range();
        self.groups[..start].iter().chain(&self.groups[end..])
    }

    /// Returns the number of manual groups.
    pub fn manual_group_count(&self) -> usize {
        self.groups.len() - self.automatic_range().len()
    }

    /// Returns whether this is one of the agent's manual groups.
    pub fn is_manual_member(&self, group: &GroupName) -> bool {
        self.manual_groups().any(|own| own == group)
    }

    /// Returns the manual groups as a list. An agent without automatic groups shares it.
    pub(crate) fn shared_manual_groups(&self) -> Shared<Vec<GroupName>> {
        match self.automatic_count {
            None => self.groups.clone(),
            Some(_) => Shared::new(self.manual_groups().cloned().collect()),
        }
    }

    /// Replaces the automatic groups. There must be at most [`GROUPS_LIMIT`](crate::GROUPS_LIMIT).
    pub(crate) fn set_automatic_groups(&mut self, groups: Vec<GroupName>) {
        let range = self.automatic_range();
        self.automatic_count = u8::try_from(groups.len()).ok().and_then(NonZeroU8::new);
        self.groups.make_mut().splice(range, groups).for_each(drop);
    }

    fn automatic_range(&self) -> Range<usize> {
        let start = usize::from(self.groups.first().is_some_and(GroupName::is_default));
        let count = self.automatic_count.map_or(0, |count| usize::from(count.get()));
        start..self.groups.len().min(start + count)
    }
}
