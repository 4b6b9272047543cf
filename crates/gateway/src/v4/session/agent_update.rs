//! Facts about one agent that this node has to commit.

use muster_control::{
    AgentInfo, CloseCause, CommandId, Epoch, Evidence, LogIndex, MessageCounter, Probe, ShortText, Timestamp,
};

use super::sink::{ConnectionId, SendPermit};

/// One fact that this node must commit. An update gets its epoch only when it is proposed, so the update can wait in the queue
/// while the session is still being opened. Updates with a send permit keep the permit's epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AgentUpdate {
    /// The agent connected.
    Open(PendingSession),
    /// A delivery is about to be written. A restart or reconnect has the result of its probe.
    Send(SendPermit, Option<Probe>),
    /// The agent gave evidence.
    Evidence(EvidenceTarget, Evidence),
    /// No byte of a delivery was written to the connection of this session.
    Unwritten(SendPermit),
    /// A delivery was written completely to the connection of this session.
    Written(SendPermit),
    /// The agent sent messages.
    Liveness(PendingLiveness),
    /// The session has ended.
    Close(CloseCause),
}

/// Command and attempt that evidence refers to, if they are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EvidenceTarget {
    /// The command.
    pub(crate) command: Option<CommandId>,
    /// Number of its attempt for this agent.
    pub(crate) attempt: Option<u32>,
}

impl EvidenceTarget {
    /// Refers to any attempt of a command.
    pub(crate) const fn command(command: CommandId) -> Self {
        Self { command: Some(command), attempt: None }
    }

    /// Refers to one attempt of a command.
    pub(crate) const fn attempt(command: CommandId, attempt: u32) -> Self {
        Self { command: Some(command), attempt: Some(attempt) }
    }
}

/// A session to open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingSession {
    /// The connection.
    pub(crate) connection: ConnectionId,
    /// IP address and port of the agent.
    pub(crate) peer: ShortText,
    /// `Wazuh vX.Y.Z`, if the startup contains it.
    pub(crate) version: Option<ShortText>,
    /// Whether a valid message arrived after the ack.
    pub(crate) spoke: bool,
    /// Epoch of the session to resume, which an expired lease ended. `None` after a startup.
    pub(crate) resume: Option<Epoch>,
    /// Log index that this node had applied when the startup arrived. `None` for a resumed session.
    pub(crate) startup_at: Option<LogIndex>,
    /// Message number of the startup.
    pub(crate) counter: Option<MessageCounter>,
}

/// Liveness of an agent since the last update.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PendingLiveness {
    /// Time of the last keepalive.
    pub(crate) keepalive_at: Option<Timestamp>,
    /// Changed agent info.
    pub(crate) info: Option<Box<AgentInfo>>,
    /// Whether the keepalives after this one may be withheld.
    pub(crate) withholds: bool,
}

impl PendingSession {
    /// Returns the update that resumes the session `ended` on this connection, before any message has arrived on the connection.
    pub(crate) fn resuming(ended: Epoch, connection: ConnectionId, peer: ShortText) -> Self {
        Self { connection, peer, version: None, spoke: false, resume: Some(ended), startup_at: None, counter: None }
    }
}

impl PendingLiveness {
    /// Merges a later update into this one.
    pub(crate) fn absorb(&mut self, later: Self) {
        if later.keepalive_at.is_some() {
            self.withholds = later.withholds;
        }
        self.keepalive_at = self.keepalive_at.max(later.keepalive_at);
        match (&mut self.info, later.info) {
            (Some(info), Some(later)) => {
                // A report of refused files has no agent version. Without one, the log would take the next keepalive's version for
                // an upgrade, and would delete the report.
                if info.version.is_none() {
                    info.version.clone_from(&later.version);
                }
                info.merge(&later);
            }
            (info, later) => *info = info.take().or(later),
        }
    }
}

/// Kind of an update. One change contains updates of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpdateKind {
    /// `OpenSessions`.
    Open,
    /// `MarkSent`.
    Send,
    /// `Receipts`.
    Receipt,
    /// `RecordLiveness`.
    Liveness,
    /// `CloseSessions`.
    Close,
}

impl UpdateKind {
    /// All kinds, in the order of [`UpdateKind::index`].
    pub(crate) const ALL: [Self; 5] = [Self::Open, Self::Send, Self::Receipt, Self::Liveness, Self::Close];

    /// Returns the position in [`UpdateKind::ALL`].
    pub(crate) const fn index(self) -> usize {
        self as usize
    }
}

/// Upper limit for the bytes of an update in a change, without its texts.
const WITHOUT_TEXTS: usize = 96;

impl AgentUpdate {
    /// Returns an upper estimate of the update's bytes in a change.
    pub(crate) fn bytes(&self) -> usize {
        let texts = match self {
            Self::Open(PendingSession { peer, version, .. }) => {
                peer.as_str().len() + version.as_ref().map_or(0, |version| version.as_str().len())
            }
            Self::Evidence(_, Evidence::Refused(text) | Evidence::Unprepared(text) | Evidence::NotUpgraded(text)) => {
                text.as_str().len()
            }
            Self::Liveness(PendingLiveness { info: Some(info), .. }) => info.text_bytes(),
            Self::Send(..)
            | Self::Evidence(..)
            | Self::Unwritten(_)
            | Self::Written(_)
            | Self::Liveness(_)
            | Self::Close(_) => 0,
        };
        WITHOUT_TEXTS + texts
    }

    /// Returns the kind of change that contains the update.
    pub(crate) fn kind(&self) -> UpdateKind {
        match self {
            Self::Open(_) => UpdateKind::Open,
            Self::Send(..) => UpdateKind::Send,
            Self::Evidence(..) | Self::Unwritten(..) | Self::Written(..) => UpdateKind::Receipt,
            Self::Liveness(_) => UpdateKind::Liveness,
            Self::Close(_) => UpdateKind::Close,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partial_agent_info_is_merged_with_the_pending_one() {
        let label = |text| Some(ShortText::truncated(text));
        let liveness = |info| PendingLiveness { info: Some(Box::new(info)), ..PendingLiveness::default() };
        let mut waiting =
            liveness(AgentInfo { version: label("Wazuh v4.14.7"), merged_sum: label("a"), ..AgentInfo::default() });
        waiting.absorb(liveness(AgentInfo { merged_sum: label("b"), ..AgentInfo::default() }));
        waiting.absorb(PendingLiveness::default());
        let info = waiting.info.expect("the agent info is pending");
        assert_eq!((info.version, info.merged_sum), (label("Wazuh v4.14.7"), label("b")));
    }
}
