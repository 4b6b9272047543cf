//! Changes of the ruleset.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::base::{Action, CommitImport, Refusal, Shared, levels};
use crate::group::FileContent;
use crate::ruleset::{RulesetHost, RulesetPath, TrialReport};
use crate::security::{FileKind, Permissions, Resource};

/// See [`Change::Ruleset`](crate::Change::Ruleset).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RulesetChange {
    /// A user proposes edits. The index of the entry is the id of the change: see
    /// [`Ruleset::result`](crate::Ruleset::result).
    #[n(0)]
    Propose(#[n(0)] ProposeRuleset),
    /// The host that tried the edits reports its verdict.
    #[n(1)]
    Judge(#[n(0)] TrialReport),
    /// A host reports what it has loaded.
    #[n(2)]
    Report(#[n(0)] Shared<RulesetHost>),
}
levels! { enum RulesetChange { MANAGER_HOSTS: Propose(a), Judge(a), Report(a) } }

/// Edits that are applied together, or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProposeRuleset {
    /// Parts with edits that are too large for one entry: see [`ImportPart::Ruleset`](crate::ImportPart::Ruleset).
    #[n(0)]
    pub staged: Option<CommitImport>,
    /// Edits that follow those of the parts.
    #[n(1)]
    pub edits: Vec<RulesetEdit>,
    /// Whether the host refuses a rule or decoder in a folder that its manager does not read, as the Wazuh API does.
    #[n(2)]
    pub is_strict: bool,
}
levels! { struct ProposeRuleset { MANAGER_HOSTS: staged, edits, is_strict } }

/// One step of a change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RulesetEdit {
    /// Adds a file that does not exist.
    #[n(0)]
    Create(#[n(0)] RulesetPath, #[n(1)] FileContent),
    /// Adds or replaces a file.
    #[n(1)]
    Replace(#[n(0)] RulesetPath, #[n(1)] FileContent),
    /// Continues the file of the edit before it, which has the same path. So a file can be larger than an entry.
    #[n(2)]
    Append(#[n(0)] RulesetPath, #[n(1)] FileContent),
    /// Removes a file.
    #[n(3)]
    Delete(#[n(0)] RulesetPath),
    /// Declares that the cluster has all files of a folder. From then on, hosts report their other files in it as drift.
    #[n(4)]
    TakeOver(#[n(0)] FileKind),
}
levels! { enum RulesetEdit { MANAGER_HOSTS: Create(a, b), Replace(a, b), Append(a, b), Delete(a), TakeOver(a) } }

impl FileKind {
    /// Returns the action that reads files of this kind.
    pub const fn read_action(self) -> Action {
        match self {
            Self::Decoders => Action::DecodersRead,
            Self::Lists => Action::ListsRead,
            Self::Rules => Action::RulesRead,
        }
    }

    /// Returns the action that writes them.
    pub const fn update_action(self) -> Action {
        self.write_actions().0
    }

    /// Returns the actions that write and that delete them.
    const fn write_actions(self) -> (Action, Action) {
        match self {
            Self::Decoders => (Action::DecodersUpdate, Action::DecodersDelete),
            Self::Lists => (Action::ListsUpdate, Action::ListsDelete),
            Self::Rules => (Action::RulesUpdate, Action::RulesDelete),
        }
    }
}

impl RulesetEdit {
    /// Returns the kind of the edited files.
    pub fn kind(&self) -> FileKind {
        match self {
            Self::Create(path, _) | Self::Replace(path, _) | Self::Append(path, _) | Self::Delete(path) => path.kind(),
            Self::TakeOver(kind) => *kind,
        }
    }

    /// Checks the permissions. As in Wazuh, an upload that can overwrite a file needs the permission to delete it.
    ///
    /// # Errors
    /// If one is missing.
    pub fn authorize(&self, permissions: &Permissions) -> Result<(), Refusal> {
        let (update, delete) = self.kind().write_actions();
        let may_update = || permissions.authorize(update, Resource::Nothing);
        let may_delete = |path: &RulesetPath| permissions.authorize(delete, Resource::File(path.kind(), path.name()));
        match self {
            Self::Create(..) | Self::Append(..) => may_update(),
            Self::Replace(path, _) => may_update().and_then(|()| may_delete(path)),
            Self::Delete(path) => may_delete(path),
            Self::TakeOver(kind) if permissions.scope(delete).has_all_files(*kind) => may_update(),
            Self::TakeOver(_) => Err(Refusal::Denied(delete)),
        }
    }
}

/// Never alter these words: audit records contain them, so they are part of the state.
impl fmt::Display for RulesetEdit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create(path, _) | Self::Replace(path, _) | Self::Append(path, _) => write!(f, "+{path}"),
            Self::Delete(path) => write!(f, "-{path}"),
            Self::TakeOver(kind) => write!(f, "={}", kind.folder()),
        }
    }
}
