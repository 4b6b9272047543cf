//! Agents without a connection: from Wazuh 5.0 on, agents send each request to any node.

use minicbor::{Decode, Encode};

use crate::agent::Agent;
use crate::base::{Epoch, LogIndex, Millis, Timestamp};

/// Time after the newest request of an agent on all nodes, after which it is disconnected: 15 minutes, as in Wazuh
/// (`docs/internals/agent-protocol-5.md`, section 3.5).
pub(crate) const SILENT_AFTER: Millis = Millis::from_secs(900);

/// Session of an agent without a connection. No node owns it, so no lease ends it.
///
/// The record stays after the end of the session. It shows that the agent belongs to no node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Polling {
    /// Time when the session was opened. It is `None` after the end of the session.
    #[n(0)]
    pub open_since: Option<Timestamp>,
    /// Time of the newest startup.
    #[n(1)]
    pub started_at: Option<Timestamp>,
    /// Newest stop that the agent announced.
    #[n(2)]
    pub stop: Option<AnnouncedStop>,
    /// Start time of the newest process that reported its start, on the clock of the agent.
    #[n(3)]
    pub process_started_at: Option<Timestamp>,
}

/// A request with which an agent announced that it stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AnnouncedStop {
    /// Time of the request.
    #[n(0)]
    pub at: Timestamp,
    /// Log index of the state with which the node answered it.
    #[n(1)]
    pub read_at: LogIndex,
}

impl Agent {
    /// Returns whether the agent has an open session without a connection.
    pub fn is_polling(&self) -> bool {
        self.polling.as_ref().is_some_and(|polling| polling.open_since.is_some())
    }

    /// Returns whether the agent has an open session, with or without a connection.
    pub fn is_connected(&self) -> bool {
        self.session.is_some() || self.is_polling()
    }

    /// Returns the epoch of the open session, with or without a connection.
    pub fn open_epoch(&self) -> Option<Epoch> {
        match &self.session {
            Some(session) => Some(session.epoch),
            None => self.is_polling().then_some(self.epoch),
        }
    }

    /// Returns the time of the newest request, if the agent has a session without a connection.
    pub(crate) fn polled_at(&self) -> Option<Timestamp> {
        self.is_polling().then(|| self.last_keepalive.unwrap_or_default())
    }
}
