//! Asks agents for their servers. These show whether an agent can move to another node, and what that costs.

use std::collections::HashMap;
use std::time::Duration;

use muster_control::AgentId;
use muster_wazuh::v4::{AgentQuery, AgentQueryReply, Component, ServerList};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::v4::session::SessionManagerHandle;

/// Timeout for the reply of an agent.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the servers of these agents. The result leaves out agents without a usable reply.
pub(super) async fn ask(
    manager: &SessionManagerHandle,
    agents: impl IntoIterator<Item = AgentId>,
) -> HashMap<AgentId, ServerList> {
    let query = AgentQuery::config(Component::Agent, "client").expect("the section is a plain word");
    let deadline = Instant::now() + REPLY_TIMEOUT;
    let mut requests = JoinSet::new();
    for agent in agents {
        let (manager, query) = (manager.clone(), query.clone());
        requests.spawn(async move {
            let reply = manager.query(agent, query, deadline).await.ok()?;
            let AgentQueryReply::Given(json) = AgentQueryReply::parse(&reply) else { return None };
            Some((agent, ServerList::parse(json)?))
        });
    }
    requests.join_all().await.into_iter().flatten().collect()
}
