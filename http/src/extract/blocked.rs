//! Names the command that blocks a change of group files. The refusal cannot, because audit records hash its text.

use muster_control::{Action, Change, Control, GroupName, LogIndex, Refusal, Resource, VersionRefusal};

use crate::app::App;
use crate::extract::write_context::WriteContext;
use crate::response::problem::Problem;

/// Refusal of a change while a version of the group is staged.
pub(crate) const STAGED: Refusal = Refusal::Version(VersionRefusal::Staged);

/// Largest number of commands in a message.
const NAMED: usize = 5;

/// The groups whose files a change may write.
pub(super) enum WrittenGroups {
    One(GroupName),
    /// Those with a file that this entry has changed.
    ChangedBy(LogIndex),
    Any,
}

impl WrittenGroups {
    pub(super) fn of(change: &Change) -> Self {
        match change {
            Change::PutGroupFile(put) => Self::One(put.group.clone()),
            Change::RemoveGroupFile(remove) => Self::One(remove.group.clone()),
            Change::ChangeGroupFiles(change) => Self::One(change.group.clone()),
            Change::PurgeGroupHistory(group) => Self::One(group.clone()),
            Change::UndoGroupChange(index) => Self::ChangedBy(*index),
            _ => Self::Any,
        }
    }

    fn contains(&self, group: &GroupName, control: &Control) -> bool {
        match self {
            Self::One(own) => own == group,
            Self::ChangedBy(index) => control.files().of(group).any(|file| file.revision == *index),
            Self::Any => true,
        }
    }

    /// Returns the problem for the refusal [`STAGED`] at this index. It names only commands that the caller may cancel.
    pub(super) async fn problem(&self, app: &App, writer: &WriteContext, index: LogIndex) -> Problem {
        let view = app.view_after(index).await.unwrap_or_else(|_| app.replica().view());
        let control = &*view.control;
        let Ok(permissions) = control.security().permissions_of(&writer.author()) else {
            return Problem::from_refusal(STAGED, index);
        };
        let writable = permissions.scope(Action::GroupUpdateConfig);
        let groups = control.groups().map(|group| &group.name);
        let groups = groups.filter(|group| self.contains(group, control) && writable.allows(Resource::Group(group)));
        Problem::conflict(blocked_by(control, groups)).at(index)
    }
}

/// Returns the text of [`STAGED`], with the commands of the versions that these groups have staged.
pub(crate) fn blocked_by<'a>(control: &Control, groups: impl IntoIterator<Item = &'a GroupName>) -> String {
    let commands = groups.into_iter().filter_map(|group| {
        let staged = control.staged_version(group)?;
        Some(format!("; command {} rolls out version {} of {group}", staged.command()?, staged.number.get()))
    });
    std::iter::once(STAGED.to_string()).chain(commands.take(NAMED)).collect()
}
