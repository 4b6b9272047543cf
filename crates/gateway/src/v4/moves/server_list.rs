//! Servers in the configuration of an agent. They show whether the agent can move to another node.

use std::collections::BTreeSet;
use std::time::Duration;

use muster_control::AgentId;
use muster_wazuh::v4::{AgentQuery, AgentQueryReply, Component};
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::v4::session::SessionManagerHandle;

/// Timeout for the reply of an agent.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Attempts of an agent with default settings, before it tries its next server.
const DEFAULT_ATTEMPTS: u32 = 5;

/// Servers that an agent can use over TCP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ServerList {
    /// Address of the server, if there is only one. It may be a balancer in front of several nodes.
    pub(super) only: Option<String>,
    /// Failed attempts after which the agent tries its next server.
    pub(super) attempts: u32,
}

impl ServerList {
    /// Requests the configuration of these agents. The result leaves out agents without a usable reply, and those that
    /// use UDP: they do not notice a closed port.
    pub(super) async fn of_agents(manager: &SessionManagerHandle, agents: Vec<AgentId>) -> Vec<(AgentId, Self)> {
        Self::ask(manager, agents)
            .await
            .into_iter()
            .filter_map(|(agent, reply)| Some((agent, Self::parse(&reply)?)))
            .collect()
    }

    /// Returns the replies to `agent getconfig client`.
    pub(super) async fn ask(manager: &SessionManagerHandle, agents: Vec<AgentId>) -> Vec<(AgentId, Vec<u8>)> {
        let query = AgentQuery::config(Component::Agent, "client").expect("the section is a plain word");
        let deadline = Instant::now() + REPLY_TIMEOUT;
        let mut requests = JoinSet::new();
        for agent in agents {
            let (manager, query) = (manager.clone(), query.clone());
            requests.spawn(async move { (agent, manager.query(agent, query, deadline).await) });
        }
        let replies = requests.join_all().await.into_iter();
        replies.filter_map(|(agent, reply)| Some((agent, reply.ok()?.to_vec()))).collect()
    }

    /// Parses the reply to `agent getconfig client`.
    fn parse(reply: &[u8]) -> Option<Self> {
        let AgentQueryReply::Given(json) = AgentQueryReply::parse(reply) else { return None };
        let config: Value = serde_json::from_slice(json).ok()?;
        let servers = config["client"]["server"].as_array()?;
        if servers.is_empty() || servers.iter().any(|server| server["protocol"] == "udp") {
            return None;
        }
        let addresses: BTreeSet<String> =
            servers.iter().map(|server| format!("{} {}", server["address"], server["port"])).collect();
        let only = || servers[0]["address"].as_str().unwrap_or_default().to_owned();
        let attempts = servers.iter().filter_map(|server| u32::try_from(server["max_retries"].as_u64()?).ok()).max();
        Some(Self { only: (addresses.len() == 1).then(only), attempts: attempts.unwrap_or(DEFAULT_ATTEMPTS) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(servers: &str) -> Option<ServerList> {
        ServerList::parse(format!(r#"ok {{"client":{{"notify_time":20,"server":[{servers}]}}}}"#).as_bytes())
    }

    #[test]
    fn an_agent_can_move_if_it_knows_several_servers() {
        let one = r#"{"address":"192.0.2.1","port":1514,"max_retries":5,"retry_interval":10,"protocol":"tcp"}"#;
        let other = r#"{"address":"192.0.2.2","port":1514,"max_retries":1,"retry_interval":1,"protocol":"tcp"}"#;
        let only = Some("192.0.2.1".to_owned());
        assert_eq!(parse(one), Some(ServerList { only: only.clone(), attempts: 5 }));
        assert_eq!(parse(&format!("{one},{one}")), Some(ServerList { only, attempts: 5 }));
        assert_eq!(parse(&format!("{other},{one}")), Some(ServerList { only: None, attempts: 5 }));
        assert_eq!(parse(r#"{"address":"a"},{"address":"b"}"#), Some(ServerList { only: None, attempts: 5 }));
    }

    #[test]
    fn an_agent_over_udp_or_without_a_usable_reply_stays() {
        assert_eq!(parse(""), None);
        assert_eq!(parse(r#"{"address":"a","protocol":"tcp"},{"address":"b","protocol":"udp"}"#), None);
        for reply in ["err Could not get requested section", "ok {}", "ok", ""] {
            assert_eq!(ServerList::parse(reply.as_bytes()), None, "{reply}");
        }
    }
}
