//! Group of simulated agents.

pub(crate) mod fault_profile;
pub(crate) mod mover;
pub(crate) mod spec;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future;
use muster_wazuh::v4::ClientKeyLine;

use crate::agent::{Agent, Member};
use crate::config::AgentConfig;
use crate::stats::AgentStats;

/// Running agents and their common counters. If it is dropped, all agents are killed.
#[derive(Debug)]
pub struct Fleet {
    agents: Vec<Agent>,
    servers: usize,
    stats: Arc<AgentStats>,
}

impl Fleet {
    /// Starts one agent for each identity, all at once. Agent `i` connects first to server `i` modulo the number of
    /// servers, so the agents are distributed evenly.
    pub fn launch(config: Arc<AgentConfig>, identities: impl IntoIterator<Item = ClientKeyLine>) -> Self {
        let servers = config.own_servers().len();
        Self::of(identities.into_iter().enumerate().map(|(index, identity)| Member {
            seed: index as u64,
            ..Member::new(config.clone(), identity, index % servers)
        }))
    }

    /// Starts these agents. They must have the same servers.
    pub fn of(members: impl IntoIterator<Item = Member>) -> Self {
        let stats = AgentStats::new(None);
        let mut servers = 0;
        let start = |member: Member| {
            servers = servers.max(member.config.own_servers().len());
            Agent::of(member, Some(stats.clone()))
        };
        let agents = members.into_iter().map(start).collect();
        Self { agents, servers, stats }
    }

    /// Returns the agents in the order of their identities.
    pub fn agents(&self) -> &[Agent] {
        &self.agents
    }

    /// Returns the number of servers.
    pub fn servers(&self) -> usize {
        self.servers
    }

    /// Returns the counters of all agents together.
    pub fn stats(&self) -> &Arc<AgentStats> {
        &self.stats
    }

    /// Waits until every agent has a session.
    pub async fn all_online(&self) {
        self.stats.until(|stats| stats.online() >= self.agents.len() as u64).await;
    }

    /// Pauses the logs of all agents: see [`Agent::pause_log`].
    pub async fn pause_logs(&self) {
        future::join_all(self.agents.iter().map(Agent::pause_log)).await;
    }

    /// Stops all agents with a shutdown message. Agents that need longer than `grace` are killed.
    pub async fn stop(self, grace: Duration) {
        let all = future::join_all(self.agents.into_iter().map(Agent::stop));
        // After the timeout, the future is dropped, which kills the remaining agents.
        let _ = tokio::time::timeout(grace, all).await;
    }
}
