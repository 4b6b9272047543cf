//! The agent of a connection, with its key.

use std::net::IpAddr;
use std::sync::Arc;

use muster_control::{Agent, AgentId, AgentName, KeyedAgent, LogIndex};
use muster_raft::Replica;
use muster_wazuh::v4::envelope::Sealed;
use muster_wazuh::v4::{Cipher, EventSource, Numbering};
use tokio::time::timeout;

use super::Channel;
use super::agent_cipher::AgentCipher;
use super::agent_lookup::identify;
use super::close_reason::CloseReason;
use crate::events::source_of;

/// Agent of a connection, with its key. A connection belongs to one agent.
pub(crate) struct AuthenticatedAgent {
    pub(super) keyed: KeyedAgent,
    /// Source that is added to the agent's events.
    source: EventSource,
    /// Name in `source`, and the log index at which it was last compared with the state.
    named: (AgentName, LogIndex),
    /// Id that precedes the agent's messages, if there is one.
    id: Option<String>,
    pub(super) keys: AgentCipher,
    /// Cipher of the latest message. Replies use the same one.
    pub(super) method: Cipher,
    /// Hash of the latest keepalive. A keepalive is parsed only if its hash differs.
    pub(super) keepalive: Option<u64>,
}

impl AuthenticatedAgent {
    /// Creates the state for an agent whose messages have this id, or none.
    pub(super) fn new(agent: &Agent, named: Option<&str>, method: Cipher) -> Self {
        Self {
            keyed: KeyedAgent::of(agent),
            source: source_of(agent).0,
            named: (agent.name.clone(), LogIndex::default()),
            keys: AgentCipher::new(agent),
            id: named.map(str::to_owned),
            method,
            keepalive: None,
        }
    }

    /// Returns the id of the agent.
    pub(super) fn agent(&self) -> AgentId {
        self.keyed.agent()
    }

    /// Returns the source of an event that arrived at this log index. It has the new name after a rename.
    pub(super) fn source(&mut self, replica: &Replica, at: LogIndex) -> &EventSource {
        let (name, compared_at) = &mut self.named;
        if std::mem::replace(compared_at, at) != at
            && let Some(agent) = replica.view().control.agents().get(self.keyed.agent())
            && agent.name != *name
        {
            (*name, self.source) = (agent.name.clone(), source_of(agent).0);
        }
        &self.source
    }

    /// Returns whether a message has the same id.
    pub(super) fn is_named(&self, sealed: &Sealed<'_>) -> bool {
        self.id.as_deref() == sealed.id
    }

    /// Encrypts a message and puts it into a frame. It uses the agent's cipher.
    pub(super) fn seal_frame(&self, numbering: Numbering, payload: &[u8]) -> Vec<u8> {
        self.keys.seal_frame(self.method, numbering, payload)
    }

    /// Encrypts a message for a datagram.
    pub(super) fn seal(&self, method: Cipher, numbering: Numbering, payload: &[u8]) -> Vec<u8> {
        self.keys.seal(method, numbering, payload)
    }
}

/// Finds the sender of a message, in the local state view first and then with a linearizable read.
///
/// # Errors
/// If no agent matches, if `peer` is not an allowed address, or if there is no quorum.
pub(super) async fn find(channel: &Channel, id: Option<&str>, peer: IpAddr) -> Result<Arc<Agent>, CloseReason> {
    match identify(&channel.replica.view().control, id, peer) {
        // Another node may have enrolled the agent a moment ago.
        Err(CloseReason::UnknownAgent) => find_linearizable(channel, id, peer).await,
        found => found.cloned(),
    }
}

/// Finds the sender of a message with a linearizable read.
///
/// # Errors
/// The same as for [`find`].
pub(super) async fn find_linearizable(
    channel: &Channel,
    id: Option<&str>,
    peer: IpAddr,
) -> Result<Arc<Agent>, CloseReason> {
    let fresh = timeout(channel.config.channel.identify_within, channel.freshness.view()).await;
    let Ok(Ok(view)) = fresh else { return Err(CloseReason::LookupFailed) };
    identify(&view.control, id, peer).cloned()
}
