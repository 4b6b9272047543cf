//! Reasons why a change of the ruleset had no effect.

use minicbor::{Decode, Encode};

use crate::base::{Refusal, levels};

/// Reason for a refusal about rules, decoders or lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum RulesetRefusal {
    /// A host is trying another change.
    #[n(0)]
    #[error("a host is trying another change of the ruleset: try again")]
    Busy,
    /// The file exists, and the edit must not replace it.
    #[n(1)]
    #[error("the file exists")]
    Exists,
    /// The file to delete does not exist.
    #[n(2)]
    #[error("the file does not exist")]
    Missing,
    /// A file exceeds the size limit.
    #[n(3)]
    #[error("a file of the ruleset may have 32 MiB: split it")]
    TooLarge,
    /// The files together exceed a limit.
    #[n(4)]
    #[error("the ruleset may have 5000 files of together 128 MiB: delete some first")]
    Full,
    /// A path is a file and a folder.
    #[n(5)]
    #[error("a path cannot be a file and a folder: choose another name, or delete the other one")]
    InTheWay,
    /// An edit continues a file that the edit before it does not write.
    #[n(6)]
    #[error("an edit appends to a file that the edit before it does not write")]
    NothingToContinue,
    /// No host could try the change.
    #[n(7)]
    #[error("no host can try the change: it needs a node with manager.home whose wazuh-analysisd runs")]
    NoHost,
    /// The analysis daemon has refused the files.
    #[n(8)]
    #[error("wazuh-analysisd refuses the ruleset")]
    Invalid,
    /// The configuration of the manager does not name the folder of a file.
    #[n(9)]
    #[error("the manager does not read this folder: name it in the <ruleset> of ossec.conf on all hosts")]
    NotRead,
    /// The host of a verdict does not have this trial any more.
    #[n(10)]
    #[error("the host is not trying this change")]
    NoTrial,
    /// The host has accepted the files, but a step that belongs to them is refused.
    #[n(11)]
    #[error("the other changes of the plan can no longer be applied")]
    PlanRefused,
}
levels! { enum RulesetRefusal {
    MANAGER_HOSTS: Busy, Exists, Missing, TooLarge, Full, InTheWay, NothingToContinue, NoHost, Invalid, NotRead,
        NoTrial, PlanRefused
} }

impl From<RulesetRefusal> for Refusal {
    fn from(refusal: RulesetRefusal) -> Self {
        Self::Ruleset(refusal)
    }
}
