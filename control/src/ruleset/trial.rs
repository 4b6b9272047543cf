//! The trial of a change on one host, and its result.

use minicbor::{Decode, Encode};

use crate::base::{
    LogIndex, Millis, NodeId, NodeName, RulesetRefusal, Shared, ShortText, Timestamp, UserId, UserName, levels,
};
use crate::config::HeldSteps;
use crate::ruleset::{Ruleset, RulesetEdit, RulesetFiles};
use crate::security::ApiKeyLabel;

/// A change that waits for the verdict of a host.
#[derive(Clone, Debug, Encode, Decode)]
pub struct RulesetTrial {
    /// Id of the change: the index of the entry that proposed it.
    #[n(0)]
    pub change: LogIndex,
    /// Its author. It is `None` if a node proposed it.
    #[n(1)]
    pub author: Option<UserName>,
    /// Whether the author used a token of a `run_as` login.
    #[n(2)]
    pub(crate) is_run_as: bool,
    /// See [`ProposeRuleset::is_strict`](crate::ProposeRuleset::is_strict).
    #[n(3)]
    pub is_strict: bool,
    /// Hosts that were selected, in this order. The last one is trying the change.
    #[n(4)]
    pub(crate) hosts: Vec<NodeId>,
    /// Why the other hosts could not try it.
    #[n(5)]
    pub(crate) reasons: Vec<ShortText>,
    /// Time at which the next host is selected.
    #[n(6)]
    pub(crate) until: Timestamp,
    /// Address of the author's client.
    #[n(7)]
    pub(crate) address: Option<ShortText>,
    /// Steps that take effect together with the edits: see [`ApplyConfig`](crate::ApplyConfig).
    #[n(8)]
    pub(crate) held: Option<HeldSteps>,
    /// API key of the author.
    #[n(9)]
    pub api_key: Option<ApiKeyLabel>,
    /// User for whose share the files count.
    #[n(10)]
    pub(crate) charged: Option<UserId>,
    /// The edits, with whole files. In a snapshot, each one is a record.
    #[cbor(skip)]
    pub edits: Shared<Vec<RulesetEdit>>,
}

impl RulesetTrial {
    /// Time that a host has for its verdict.
    pub const TIMEOUT: Millis = Millis::from_secs(180);

    /// Returns the host that is trying the change.
    pub fn host(&self) -> Option<NodeId> {
        self.hosts.last().copied()
    }

    /// Returns whether a report is about this change, and from the host that is trying it.
    pub(crate) fn is_judged_by(&self, report: &TrialReport) -> bool {
        self.change == report.change && self.host() == Some(report.node)
    }
}

impl Ruleset {
    /// Returns the files that the ruleset has if the host accepts the change that it is trying.
    pub fn files_on_trial(&self) -> Option<RulesetFiles> {
        let trial = self.trial.as_ref()?;
        self.files.edited(&trial.edits, trial.change).ok() // they were checked, and no file changes during a trial
    }
}

/// See [`RulesetChange::Judge`](crate::RulesetChange::Judge).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TrialReport {
    /// Id of the change.
    #[n(0)]
    pub change: LogIndex,
    /// The host.
    #[n(1)]
    pub node: NodeId,
    /// Its verdict.
    #[n(2)]
    pub verdict: Verdict,
    /// Warnings, or the reasons for the verdict.
    #[n(3)]
    pub messages: Vec<ShortText>,
}
levels! { struct TrialReport { MANAGER_HOSTS: change, node, verdict, messages } }

/// What a host found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Verdict {
    /// The analysis daemon has loaded the files.
    #[n(0)]
    Accepted,
    /// No host may get the files.
    #[n(1)]
    Refused(#[n(0)] RulesetRefusal),
    /// The host cannot try them. Another one has to.
    #[n(2)]
    Unable,
}
levels! { enum Verdict { MANAGER_HOSTS: Accepted, Refused(a), Unable } }

/// Result of a change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RulesetResult {
    /// Id of the change.
    #[n(0)]
    pub change: LogIndex,
    /// Its author. It is `None` if a node proposed it.
    #[n(1)]
    pub author: Option<UserName>,
    /// Reason why it had no effect. It is `None` if it was accepted.
    #[n(2)]
    pub refusal: Option<RulesetRefusal>,
    /// Host that decided. It is `None` if none could, or if no file was different.
    #[n(3)]
    pub host: Option<NodeName>,
    /// Warnings, or the reasons for the refusal.
    #[n(4)]
    pub messages: Vec<ShortText>,
    /// API key of the author.
    #[n(5)]
    pub api_key: Option<ApiKeyLabel>,
}
