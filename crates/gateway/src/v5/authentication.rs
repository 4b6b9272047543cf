//! Finds the agent that sent a request (`docs/internals/agent-protocol-5.md`, sections 1.5, 1.6 and 1.8).

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use muster_control::{AddressPattern, Agent, AgentId};
use muster_net::LogThrottle;
use muster_raft::{Replica, SharedReads, View};
use muster_wazuh::v5::{AgentToken, AuthError, RequestError};
use tokio::time::{Instant, timeout};

use crate::limits::RefusalThrottle;

/// Shortest interval between two log messages about agents of another manager.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Checks the tokens of agents.
pub(crate) struct Authenticator {
    replica: Replica,
    reads: SharedReads,
    read_within: Duration,
    not_imported: LogThrottle,
    refusals: RefusalThrottle,
}

/// An agent that has proved its identity.
pub(crate) struct Caller {
    /// Record of the agent.
    pub(crate) agent: Arc<Agent>,
    /// State that contains this record.
    pub(crate) view: View,
}

/// Reason why a request is not from a registered agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mismatch {
    /// No agent has the id.
    Unknown,
    /// The agent may not send requests from this address.
    Address,
    /// The registered key does not have 64 lower-case hex digits.
    KeyFormat,
    /// The token is wrong.
    Token(AuthError),
}

impl Mismatch {
    /// Returns the class for the agent. It keeps its identity unless it is unknown.
    fn error(self) -> AuthError {
        match self {
            Self::Unknown => AuthError::UnknownAgent,
            Self::Address | Self::KeyFormat => AuthError::InvalidSignature,
            Self::Token(error) => error,
        }
    }

    /// Returns what an operator has to know. An agent with a wrong clock corrects it.
    fn reason(self) -> Option<&'static str> {
        match self {
            Self::Unknown => Some("unknown agent id: the agent has to enroll again"),
            Self::Address => Some("the agent is registered with another address: behind a balancer, use 'any'"),
            Self::KeyFormat => Some("the agent's key has an outdated format: enroll the agent again"),
            Self::Token(AuthError::InvalidSignature) => Some("the agent's key does not match: enroll it again"),
            Self::Token(_) => None,
        }
    }
}

/// State that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// The state of this node is sufficient.
    Any,
    /// All changes that were committed before the request.
    Newest,
}

/// Returns the token in the header `Authorization`.
pub(crate) fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    headers.get(AUTHORIZATION)?.to_str().ok()?.strip_prefix("Bearer ")
}

impl Authenticator {
    /// Creates an instance that reads from `replica`.
    pub(crate) fn new(replica: Replica, read_within: Duration) -> Self {
        let (reads, not_imported) = (SharedReads::new(replica.clone()), LogThrottle::new(LOG_INTERVAL));
        Self { replica, reads, read_within, not_imported, refusals: RefusalThrottle::default() }
    }

    /// Returns the agent with the token in `headers`, which sent the request from `peer`.
    ///
    /// An agent that is unknown discards its identity. Therefore only a linearizable read decides that. A node that is
    /// behind, starts, or has no majority returns [`RequestError::Unavailable`]. Before an import that may contain the
    /// agent, every node returns [`RequestError::NotImported`].
    pub(crate) async fn authenticate(
        &self,
        headers: &HeaderMap,
        peer: IpAddr,
        freshness: Freshness,
    ) -> Result<Caller, RequestError> {
        let token = AgentToken::parse(bearer_token(headers).ok_or(AuthError::InvalidRequest)?)?;
        if freshness == Freshness::Any
            && let Ok(caller) = self.identify(self.replica.view(), &token, peer)
        {
            return Ok(caller);
        }
        let Ok(Ok(view)) = timeout(self.read_within, self.reads.view()).await else {
            return Err(RequestError::Unavailable);
        };
        if view.control.can_be_imported(token.agent()) {
            self.log_not_imported(token.agent(), peer);
            return Err(RequestError::NotImported);
        }
        self.identify(view, &token, peer).map_err(|mismatch| {
            self.log_refusal(token.agent(), peer, mismatch);
            mismatch.error().into()
        })
    }

    fn log_refusal(&self, agent: AgentId, peer: IpAddr, mismatch: Mismatch) {
        let Some(reason) = mismatch.reason() else { return };
        if let Some(suppressed) = self.refusals.pass_agent(reason, (agent, peer)) {
            tracing::warn!(agent_id = %agent, address = %peer, reason, suppressed, "HTTPS request of an agent refused");
        }
    }

    /// Logs that an agent of another manager waits for its import. It must not lose its identity until then.
    fn log_not_imported(&self, agent: AgentId, peer: IpAddr) {
        if let Some(suppressed) = self.not_imported.pass(Instant::now()) {
            let next = "import its manager, or an empty client.keys to let it enroll again";
            tracing::warn!(agent_id = %agent, address = %peer, next, suppressed, "agent of another manager has to wait");
        }
    }

    fn identify(&self, view: View, token: &AgentToken<'_>, peer: IpAddr) -> Result<Caller, Mismatch> {
        let agent = Arc::clone(view.control.agents().get(token.agent()).ok_or(Mismatch::Unknown)?);
        let address = agent.address.as_str().parse().unwrap_or(AddressPattern::Any);
        if !address.admits(peer) {
            return Err(Mismatch::Address);
        }
        if agent.key.as_binary().is_none() {
            return Err(Mismatch::KeyFormat);
        }
        // All nodes use the time of the cluster, so an agent that has corrected its clock can use each of them.
        token.verify(&agent.key, self.replica.now().as_secs()).map_err(Mismatch::Token)?;
        Ok(Caller { agent, view })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authentication_failure_is_explained_in_the_log() {
        for (mismatch, error, expected) in [
            (Mismatch::Unknown, AuthError::UnknownAgent, Some("enroll")),
            (Mismatch::Address, AuthError::InvalidSignature, Some("balancer")),
            (Mismatch::KeyFormat, AuthError::InvalidSignature, Some("format")),
            (Mismatch::Token(AuthError::InvalidSignature), AuthError::InvalidSignature, Some("does not match")),
            (Mismatch::Token(AuthError::StaleToken), AuthError::StaleToken, None),
        ] {
            assert_eq!(mismatch.error(), error);
            let reason = mismatch.reason();
            assert!(reason.is_some() == expected.is_some(), "{mismatch:?}");
            assert!(expected.is_none_or(|word| reason.is_some_and(|reason| reason.contains(word))), "{reason:?}");
        }
    }
}
