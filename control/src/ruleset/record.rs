//! The ruleset in snapshots.

use minicbor::{Decode, Encode};

use crate::base::{LogIndex, Shared};
use crate::ruleset::{Ruleset, RulesetEdit, RulesetFile, RulesetHost, RulesetPath, RulesetResult, RulesetTrial};
use crate::security::FileKind;

/// See [`Record::Ruleset`](crate::Record::Ruleset). A cluster without files and hosts has none.
#[derive(Clone, Debug, Encode, Decode)]
pub enum RulesetRecord {
    /// The revision, and whether an analysis daemon has loaded it.
    #[n(0)]
    Revision(#[n(0)] LogIndex, #[n(1)] bool),
    /// A folder that is taken over.
    #[n(1)]
    TakenOver(#[n(0)] FileKind),
    /// A file.
    #[n(2)]
    File(#[n(0)] Shared<RulesetFile>),
    /// A deleted file.
    #[n(3)]
    Deleted(#[n(0)] RulesetPath),
    /// The change that is being tried. Its edits follow it.
    #[n(4)]
    Trial(#[n(0)] RulesetTrial),
    /// An edit of this change.
    #[n(5)]
    Edit(#[n(0)] RulesetEdit),
    /// The result of a change.
    #[n(6)]
    Result(#[n(0)] Shared<RulesetResult>),
    /// The report of a host.
    #[n(7)]
    Host(#[n(0)] Shared<RulesetHost>),
}

impl Ruleset {
    pub(crate) fn records(&self) -> impl Iterator<Item = RulesetRecord> {
        let has_changed = self.revision != LogIndex::default();
        let trial = self.trial.iter().flat_map(|trial| {
            let head = RulesetTrial { edits: Shared::default(), ..trial.clone() };
            std::iter::once(RulesetRecord::Trial(head)).chain(trial.edits.iter().cloned().map(RulesetRecord::Edit))
        });
        (has_changed.then_some(RulesetRecord::Revision(self.revision, self.is_tried)).into_iter())
            .chain(self.files.taken_over.iter().copied().map(RulesetRecord::TakenOver))
            .chain(self.files.files.values().cloned().map(RulesetRecord::File))
            .chain(self.files.deleted.iter().cloned().map(RulesetRecord::Deleted))
            .chain(trial)
            .chain(self.results.iter().cloned().map(RulesetRecord::Result))
            .chain(self.hosts.values().cloned().map(RulesetRecord::Host))
    }
}
