//! What routes for commands and routes for groups both need of staged versions.

use muster_control::{
    Author, Change, ChangeGroupFiles, ChangeId, Control, Entry, GroupName, Millis, NewVersion, Outcome, Timestamp,
};
use muster_raft::View;

use crate::app::App;
use crate::extract::blocked::{STAGED, blocked_by};
use crate::extract::propose::unexpected;
use crate::response::problem::Problem;

/// The state that a change of group files would leave.
pub(in crate::routes) struct Trial {
    pub(in crate::routes) after: Control,
    pub(in crate::routes) version: NewVersion,
}

impl Trial {
    /// Applies a change to a copy of the state. So a dry run has the rules and the permissions of the change itself.
    ///
    /// # Errors
    /// If the change would be refused.
    pub(in crate::routes) fn run(
        view: &View,
        change: ChangeGroupFiles,
        author: Author,
        now: Timestamp,
    ) -> Result<Self, Problem> {
        let (mut after, group) = (Control::clone(&view.control), change.group.clone());
        let change = Change::ChangeGroupFiles(change).with_author(author);
        let change_id = ChangeId::new(rand::random());
        match after
            .apply(&Entry { index: view.index.next(), timestamp: now, change_id, fingerprint: 0, change })
            .outcome
        {
            Outcome::Version(version) => Ok(Self { after, version }),
            Outcome::Refused(STAGED) => Err(Problem::conflict(blocked_by(&after, [&group])).at(view.index)),
            other => Err(unexpected(other, view.index)),
        }
    }

    /// Returns the cost of a trial, as a number of agents for [`App::scan`]. Rollouts of other groups may advance in it.
    pub(in crate::routes) fn cost(control: &Control, group: &GroupName) -> usize {
        let bytes: usize = control.files().of(group).map(|file| file.content.len()).sum();
        control.agents().len().saturating_add(App::bytes_cost(bytes))
    }
}

/// Returns a duration in the unit of the API.
pub(in crate::routes) const fn seconds(duration: Millis) -> u64 {
    duration.get() / 1_000
}
