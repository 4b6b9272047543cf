//! Connects the HTTP API with the gateway, so that the two crates do not depend on each other.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use muster_control::{AgentId, ShortText};
use muster_gateway::packages::{Missing, Packages};
use muster_gateway::v4::{Relay, RelayError};
use muster_http::{
    AgentQueryClient, AgentQueryError, AgentReplyFuture, ComponentQuery, MessageCounts, MissingPackage, PackageCheck,
};
use muster_wazuh::v4::AgentQuery;
use tokio::time::Instant;

/// Sends agent queries of the HTTP API through a relay.
pub(super) struct AgentQueryAdapter(pub(super) Relay);

impl AgentQueryClient for AgentQueryAdapter {
    fn query(&self, agent: AgentId, query: ComponentQuery, deadline: Instant) -> AgentReplyFuture<'_> {
        Box::pin(async move {
            let ComponentQuery { component, section, is_next_page } = query;
            let query = AgentQuery::read(component, section)
                .map_err(|invalid| AgentQueryError::Component(invalid.to_string()))?;
            let query = if is_next_page { query.next_page() } else { query };
            self.0.query(agent, &query, deadline).await.map_err(query_error)
        })
    }

    fn message_counts(&self, agent: AgentId, deadline: Instant) -> AgentReplyFuture<'_, MessageCounts> {
        Box::pin(async move {
            let (age, by_kind) = self.0.message_counts(agent, deadline).await.map_err(query_error)?;
            Ok(MessageCounts { age, by_kind })
        })
    }
}

/// Lets the HTTP API check the upgrade packages of the gateway.
pub(super) struct PackageAdapter(pub(super) Arc<Packages>);

impl PackageCheck for PackageAdapter {
    fn repository(&self) -> Option<&str> {
        self.0.repository()
    }

    fn missing<'a>(&'a self, paths: &'a [String]) -> Pin<Box<dyn Future<Output = Option<MissingPackage>> + Send + 'a>> {
        Box::pin(async move {
            let Missing { reason, is_certain } = self.0.check(paths).await.err()?;
            Some(MissingPackage { reason, is_certain })
        })
    }
}

impl fmt::Debug for PackageAdapter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PackageAdapter").finish_non_exhaustive()
    }
}

fn query_error(error: RelayError) -> AgentQueryError {
    let text = |label: ShortText| label.as_str().to_owned();
    match error {
        RelayError::UnknownAgent => AgentQueryError::UnknownAgent,
        RelayError::NotActive => AgentQueryError::NotActive,
        RelayError::Moved => AgentQueryError::Moving,
        RelayError::NoReply => AgentQueryError::NotInTime,
        RelayError::NotKnown(words) => AgentQueryError::NotKnown(text(words)),
        RelayError::Component(words) => AgentQueryError::Component(text(words)),
        RelayError::NodeUnreachable(node) => AgentQueryError::NodeUnreachable(node),
        RelayError::UnreadableReply(node) => AgentQueryError::NotCarried(node),
        RelayError::Busy => AgentQueryError::Busy,
        RelayError::NoQuorum => AgentQueryError::NoQuorum,
        RelayError::Stopping => AgentQueryError::Stopping,
    }
}
