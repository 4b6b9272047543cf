//! Typed fields for commands and versions of groups. Records have them from
//! [`FeatureLevel::V0_4`](crate::FeatureLevel::V0_4) on.

use minicbor::{Decode, Encode};

use crate::base::{LogIndex, ShortText, UserName, VersionNumber, levels};
use crate::command::CommandKind;

/// The version of a group that a record is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AuditVersion {
    /// Number of the version.
    #[n(0)]
    pub number: VersionNumber,
    /// Reason that its author gave.
    #[n(1)]
    pub message: Option<ShortText>,
    /// Whether agents had to test it.
    #[n(2)]
    pub is_staged: bool,
}
levels! { struct AuditVersion { V0_4: number, message, is_staged } }

/// The earlier request that a record is about: a command or a staged version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AuditOrder {
    /// Log index of the request.
    #[n(0)]
    pub index: LogIndex,
    /// Author of the request.
    #[n(1)]
    pub user: Option<UserName>,
    /// What the agents had to do.
    #[n(2)]
    pub kind: CommandKind,
    /// Program of an active response, or release or package of an upgrade.
    #[n(3)]
    pub detail: Option<ShortText>,
    /// Number of agents.
    #[n(4)]
    pub agents: u32,
    /// How it ended. Only the record of its end has this.
    #[n(5)]
    pub end: Option<AuditEnd>,
}
levels! { struct AuditOrder { V0_4: index, user, kind, detail, agents, end } }

/// The end of a command or of a staged version.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AuditEnd {
    /// Word for the cause of a stop or rollback.
    #[n(0)]
    pub stopped_by: Option<ShortText>,
    /// User that cancelled it.
    #[n(1)]
    pub cancelled_by: Option<UserName>,
    /// Number of agents that proved it.
    #[n(2)]
    pub confirmed: u32,
    /// Number of agents that were sent a message to which they never reply.
    #[n(3)]
    pub written: u32,
    /// Number of agents on which it failed.
    #[n(4)]
    pub failed: u32,
    /// Number of agents that were sent it, and proved nothing.
    #[n(5)]
    pub unproven: u32,
    /// Number of agents that it did not reach in time.
    #[n(6)]
    pub expired: u32,
    /// The failure of the agent with the lowest id.
    #[n(7)]
    pub failure: Option<AuditFailure>,
    /// Number of the agents that confirmed a version without a check of all their daemons.
    #[n(8)]
    pub unchecked: u32,
}
levels! { struct AuditEnd {
    V0_4: stopped_by, cancelled_by, confirmed, written, failed, unproven, expired, failure, unchecked
} }

/// Why a delivery failed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AuditFailure {
    /// Name of the agent, or its id if it was removed.
    #[n(0)]
    pub agent: ShortText,
    /// Word for the reason.
    #[n(1)]
    pub reason: ShortText,
    /// Text of the reason. It can come from the agent.
    #[n(2)]
    pub detail: Option<ShortText>,
}
levels! { struct AuditFailure { V0_4: agent, reason, detail } }

impl AuditOrder {
    /// Returns the texts that can be long.
    pub(super) fn texts(&self) -> [Option<&ShortText>; 3] {
        let failure = self.end.as_ref().and_then(|end| end.failure.as_ref());
        [self.detail.as_ref(), failure.map(|it| &it.agent), failure.and_then(|it| it.detail.as_ref())]
    }
}
