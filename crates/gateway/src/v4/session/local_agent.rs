//! State of one agent in the session manager of this node.

use std::sync::Arc;

use muster_control::{AgentInfo, Epoch, LogIndex, ShortText, StateReply, Timestamp};
use tokio::time::Instant;

use super::agent_update::{PendingLiveness, PendingSession};
use super::collector_watch::CollectorWatch;
use super::group_file_sync::GroupFileSync;
use super::last_seen::LastSeen;
use super::sink::{ConnectionId, SendPermit, Sink};

/// State of one agent on this node. It exists while the agent has a connection, a session or a pending update.
pub(crate) struct LocalAgent {
    /// The current connection.
    pub(crate) connection: Option<LiveConnection>,
    /// Epoch of the newest session that the log opened for this node. Removed when the session has ended.
    pub(crate) epoch: Option<Epoch>,
    /// Connection for which that session was opened, with the agent's address. It may be closed.
    pub(crate) opened_for: (ConnectionId, ShortText),
    /// Log index at which that session was opened.
    pub(crate) opened_at: LogIndex,
    /// Time of the agent's last message on this node.
    pub(crate) last_seen: Arc<LastSeen>,
    /// Time since which the agent is lost: see [`Input::Disconnected`](super::input::Input::Disconnected).
    pub(crate) lost_since: Option<Instant>,
    /// Requested send permit, until it is used or given up.
    pub(crate) requested_permit: Option<SendPermit>,
    /// Keepalives that wait for the next interval.
    pub(crate) liveness: Option<PendingLiveness>,
    /// Time of the last keepalive before `liveness`. It is `Some` while the session in the log says that keepalives are withheld.
    pub(crate) withheld: Option<Timestamp>,
    /// Value of `withheld` at the agent's last shutdown. The end of that session commits the value, and later sessions ignore it.
    pub(crate) withheld_at_shutdown: Option<Timestamp>,
    /// Number of changes of the agent info since the last interval or startup.
    pub(crate) reports: usize,
    /// State of the agent's group files.
    pub(crate) group_files: GroupFileSync,
}

/// The current connection of an agent.
pub(crate) struct LiveConnection {
    pub(crate) id: ConnectionId,
    pub(crate) sink: Arc<dyn Sink>,
    /// Epoch of the session that the log opened for this connection. Removed when the session has ended.
    pub(crate) epoch: Option<Epoch>,
    /// Agent info of this connection, until the log has opened its session.
    pub(crate) uncommitted_info: Option<Arc<AgentInfo>>,
    /// Whether an update for the agent's first message exists.
    pub(crate) announced: bool,
    /// The probe for the next restart or reconnect.
    pub(crate) probe: Option<PendingProbe>,
    /// Cluster time of the last request for the agent's state after a restart.
    pub(crate) state_requested_at: Option<Timestamp>,
    /// Checks of the agent's log collector.
    pub(crate) collector: CollectorWatch,
}

/// A probe whose result has not been used yet.
pub(crate) struct PendingProbe {
    /// Log index that this node had applied at the first request.
    pub(crate) asked_at: LogIndex,
    /// Time since which the agent is active without answering.
    pub(crate) since: Instant,
    /// Time of the next request.
    pub(crate) send_at: Instant,
    pub(crate) reply: Option<StateReply>,
    /// Whether the process was too young at an earlier reply, and has since been sent markers: see `OLD_ENOUGH` in `probes`.
    pub(crate) is_after_aging: bool,
}

impl LocalAgent {
    /// Returns the state of an agent that connects for the first time.
    pub(crate) fn new(connection: ConnectionId, peer: ShortText, last_seen: Arc<LastSeen>) -> Self {
        let (opened_for, opened_at) = ((connection, peer), LogIndex::default());
        let group_files = GroupFileSync::default();
        Self {
            connection: None,
            epoch: None,
            opened_for,
            opened_at,
            last_seen,
            lost_since: None,
            requested_permit: None,
            liveness: None,
            withheld: None,
            withheld_at_shutdown: None,
            reports: 0,
            group_files,
        }
    }

    /// Returns whether `connection` is the current connection.
    pub(crate) fn is_on(&self, connection: ConnectionId) -> bool {
        self.connection.as_ref().is_some_and(|live| live.id == connection)
    }

    /// Returns the current connection, if the log opened this session for it.
    pub(crate) fn connection_in(&mut self, epoch: Epoch) -> Option<&mut LiveConnection> {
        self.connection.as_mut().filter(|connection| connection.epoch == Some(epoch))
    }

    /// Removes a session that has ended.
    pub(crate) fn forget(&mut self, epoch: Epoch) {
        if self.epoch == Some(epoch) {
            self.epoch = None;
        }
        if let Some(connection) = self.connection_in(epoch) {
            connection.epoch = None;
        }
    }

    /// Takes the pending liveness for a commit. With `withholds`, the update announces that later keepalives may be withheld.
    /// Without `withholds`, the update ends the withholding, and carries the time of the last keepalive.
    pub(crate) fn take_liveness(&mut self, withholds: bool) -> Option<PendingLiveness> {
        let keepalive_at = self.withheld.take().max(self.liveness.as_ref().and_then(|liveness| liveness.keepalive_at));
        self.withheld = keepalive_at.filter(|_| withholds);
        let liveness = self.liveness.take().or_else(|| keepalive_at.map(|_| PendingLiveness::default()))?;
        Some(PendingLiveness { keepalive_at, withholds: self.withheld.is_some(), ..liveness })
    }

    /// Closes the current connection, if there is one.
    pub(crate) fn hang_up(&mut self) {
        if let Some(connection) = self.connection.take() {
            connection.sink.close();
        }
    }

    /// Returns whether no state is left.
    pub(crate) fn is_vacant(&self) -> bool {
        self.connection.is_none() && self.epoch.is_none() && self.requested_permit.is_none() && self.liveness.is_none()
    }

    /// Returns an update that resumes the agent's newest session, which an expired lease ended, with a new epoch.
    ///
    /// It applies to the connection of that session only. A later connection has a startup of its own. If the
    /// connection is closed, the session is resumed only for the messages that arrived on it.
    pub(crate) fn resumption(&self, ended: Epoch) -> PendingSession {
        let (connection, peer) = self.opened_for.clone();
        let live = self.connection.as_ref().filter(|live| live.id == connection);
        let spoke = live.is_none_or(|live| live.announced);
        PendingSession { spoke, ..PendingSession::resuming(ended, connection, peer) }
    }
}
