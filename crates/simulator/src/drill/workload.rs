//! What the clients of the drill do: restart its agents, read their records, write, and read the writes back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::Context;
use muster_api::Request;
use muster_api::agents::ListAgentDeliveries;
use muster_api::commands::{AgentDeliveries, AgentDelivery, CommandKind};
use muster_api::query::PageQuery;
use muster_api::wazuh::commands::{RestartAgent, RestartAgents, RestartAgentsOfGroup};
use muster_api::wazuh::groups::{CreateGroup, ListGroups, NewGroup};
use muster_wazuh::v4::ClientKeyLine;
use tokio::time::{sleep, timeout};

use super::agents::Agents;
use super::api::{REQUEST_TIMEOUT, Reply, RequestError, since_epoch, text};
use super::judge::{AgentRecord, Listed, Restart, RestartRequest};
use super::leftovers::list_groups;
use super::script::{Drill, every};
use super::target::Product;
use crate::agent::Agent;
use crate::fleet::mover::Mover;
use crate::stats::Count;

/// Average time between two moves of one agent.
const MOVE_INTERVAL: Duration = Duration::from_secs(6);

/// Number of agents that are restarted one by one.
const SINGLE_RESTARTS: usize = 12;

/// Time for agents to execute a restart that no move or fault has crossed.
const EXECUTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the request that creates a group.
pub(super) fn create_group(name: &str) -> Request<impl Sized + use<>> {
    CreateGroup::request(&NewGroup { group_id: name.to_owned() })
}

/// Returns the number of restarts that have reached an agent.
fn received(agent: &Agent) -> u64 {
    agent.stats().get(Count::RestartsReceived) + agent.stats().get(Count::ResponsesLost)
}

impl Drill<'_> {
    /// Moves the agents and reads their records while it is polled. No agent is sent to the node `avoided`.
    pub(super) async fn churn(&self, agents: &Agents, avoided: Option<&str>) -> ! {
        let is_avoided = |server: &usize| avoided.is_some() && agents.route[*server].node.as_deref() == avoided;
        let rate = agents.movers.agents().len() as f64 / MOVE_INTERVAL.as_secs_f64();
        let mover = Mover::new(rate, rand::random()).avoiding((0..agents.route.len()).filter(is_avoided).collect());
        let read = async |turn| {
            if let Ok(reply) = self.api.send(&self.api.url(turn), &self.run.list_agents()).await {
                self.listing(&reply);
            }
        };
        tokio::select! {
            never = mover.run(&agents.movers) => never,
            never = every(self.target.product.pace() * 2, read) => never,
        }
    }

    /// Returns the agents in a response, and records how their owners have changed.
    pub(super) fn listing(&self, reply: &Reply) -> BTreeMap<String, Listed> {
        let mut listed = BTreeMap::new();
        for agent in reply.items() {
            listed
                .insert(text(&agent["id"]), Listed { status: text(&agent["status"]), node: text(&agent["node_name"]) });
        }
        let before = self.listed.replace(listed.clone());
        let has_moved = |(id, old): &(&String, &Listed)| {
            old.status == "active" && listed.get(*id).is_some_and(|new| new.status == "active" && new.node != old.node)
        };
        self.observed.borrow_mut().owner_changes += before.iter().filter(has_moved).count();
        listed
    }

    /// Enrolls one more agent into a group, in a single attempt.
    pub(super) async fn enroll(&self, server: &str, group: &str) -> anyhow::Result<ClientKeyLine> {
        let enroller = self.target.enroller(server, self.password.as_deref(), group);
        let enrolled = timeout(REQUEST_TIMEOUT, enroller.enroll(&self.run.agent(self.next_number()), 0)).await;
        let identity = enrolled.with_context(|| format!("no response from {server}"))??;
        self.observed.borrow_mut().enrolled.push(identity.id.clone());
        Ok(identity)
    }

    /// Creates an empty group, and returns its name.
    pub(super) async fn write(&self, url: &str) -> Result<String, RequestError> {
        let group = self.run.write(self.next_number());
        self.api.send(url, &create_group(&group)).await?;
        self.observed.borrow_mut().written.push(group.clone());
        Ok(group)
    }

    /// Checks that a node shows a write as soon as another node has acknowledged it. Only muster promises this.
    pub(super) async fn read_back(&self, url: &str, group: &str) {
        if self.target.product == Product::Muster
            && let Ok(reply) = self.api.send(url, &ListGroups::request().with_parameter("groups_list", group)).await
            && reply.items().is_empty()
        {
            self.observed.borrow_mut().missing.push(format!("{url} did not show the new group {group}"));
        }
    }

    /// Checks that every node has all acknowledged groups and enrollments.
    pub(super) async fn read_all_back(&self) -> anyhow::Result<()> {
        let values = |reply: Reply, key: &str| BTreeSet::from_iter(reply.items().iter().map(|item| text(&item[key])));
        for url in self.api.urls() {
            let groups = values(self.api.ask_node(&url, &list_groups()).await?, "name");
            let ids = values(self.api.ask_node(&url, &self.run.list_agents()).await?, "id");
            let observed = &mut *self.observed.borrow_mut();
            let groups = observed.written.iter().filter(|it| !groups.contains(*it)).map(|it| format!("group {it}"));
            let agents = observed.enrolled.iter().filter(|id| !ids.contains(*id)).map(|id| format!("agent {id}"));
            observed.missing.extend(groups.chain(agents).map(|lost| format!("{url} has lost the {lost}")));
        }
        Ok(())
    }

    /// Restarts the agents through every node: one by one, by list and by group. The pauses let the agents come back.
    pub(super) async fn restart_in_all_ways(&self, agents: &Agents) {
        let (ids, urls, pace) = (agents.ids(), self.api.urls(), self.target.product.pace());
        for (id, url) in ids.iter().take(SINGLE_RESTARTS.max(urls.len())).zip(urls.iter().cycle()) {
            self.restart(url, RestartAgent::request(id), std::slice::from_ref(id)).await;
            sleep(pace / 2).await;
        }
        sleep(pace * 2).await;
        for (ids, url) in ids.chunks(ids.len().div_ceil(urls.len())).zip(&urls) {
            self.restart_list(url, ids).await;
        }
        for url in urls.iter().take(3) {
            sleep(pace * 4).await;
            self.restart_group(url, agents).await;
        }
        sleep(pace * 4).await;
    }

    /// Restarts all agents by list, and returns how many of them have received a restart soon afterwards.
    pub(super) async fn restart_and_count(&self, agents: &Agents) -> usize {
        let before: Vec<u64> = agents.all().map(received).collect();
        self.restart_list(&self.api.url(0), &agents.ids()).await;
        let began = Instant::now();
        loop {
            sleep(self.target.product.pace()).await;
            let count = agents.all().zip(&before).filter(|(agent, before)| received(agent) > **before).count();
            // An agent whose previous restart was lost gets this one much later.
            let is_enough =
                count == before.len() || (count > before.len() / 2 && began.elapsed() > EXECUTION_TIMEOUT / 3);
            if is_enough || began.elapsed() > EXECUTION_TIMEOUT {
                return count;
            }
        }
    }

    /// Restarts the drill's group, unless somebody has added a real agent to it.
    pub(super) async fn restart_group(&self, url: &str, agents: &Agents) {
        if self.run.has_foreign_member(self.api, &self.run.to_string()).await.unwrap_or(true) {
            return self.restart_list(url, &agents.ids()).await;
        }
        self.restart(url, RestartAgentsOfGroup::request(&self.run), &agents.ids()).await;
    }

    async fn restart_list(&self, url: &str, ids: &[String]) {
        assert!(!ids.is_empty(), "a restart without a list would reach all real agents");
        self.restart(url, RestartAgents::request().with_compact_parameter("agents_list", ids.join(",")), ids).await;
    }

    /// Sends a restart. It is recorded first, because the outcome is unknown if the caller stops waiting.
    async fn restart<T>(&self, url: &str, request: Request<T>, ids: &[String]) {
        let index = self.observed.borrow().requests.len();
        let record = RestartRequest { agents: ids.to_vec(), sent: self.clock.now(), ..RestartRequest::default() };
        self.observed.borrow_mut().requests.push(record);
        let result = self.api.send(url, &request).await;
        let record = &mut self.observed.borrow_mut().requests[index];
        record.answered = self.clock.now();
        match result {
            Ok(reply) => {
                (record.accepted, record.command) = (Some(reply.items().iter().map(text).collect()), reply.command)
            }
            Err(error) => record.accepted = error.is_refusal().then(Vec::new),
        }
    }

    /// Waits until the restarts have ended, and records what the cluster and the agents know about them. `since` is the time
    /// before the first restart.
    pub(super) async fn collect_restarts(&self, agents: &Agents, since: Duration) -> anyhow::Result<()> {
        if self.target.product == Product::Wazuh {
            sleep(EXECUTION_TIMEOUT).await;
            let counts = agents.all().map(|agent| (agent.identity().id.clone(), received(agent)));
            self.observed.borrow_mut().received = Some(counts.collect());
            return Ok(());
        }
        let (deadline, mut has_told) = (Instant::now() + self.args.restart_timeout, false);
        let (mut open, mut all) = (agents.ids(), BTreeMap::new());
        for round in 0.. {
            for id in &open {
                let request = ListAgentDeliveries::request(id, &PageQuery::default());
                let deliveries = self.api.ask(&request).await?.parse::<AgentDeliveries>()?.deliveries;
                let restarts = deliveries.iter().filter(|delivery| delivery.kind == CommandKind::Restart);
                all.insert(id.clone(), restarts.map(|it| self.in_local_time(it, since)).collect::<Vec<_>>());
            }
            open.retain(|id| !all[id].iter().all(Restart::has_ended));
            if open.is_empty() || Instant::now() >= deadline {
                break;
            }
            if round > 1 && !std::mem::replace(&mut has_told, true) {
                let agents = muster_cli::output::agents(open.len());
                self.note(format!(
                    "waiting for the restarts of {agents}; a lost restart is sent again after about 100 s"
                ));
            }
            let pause = Duration::from_secs(2).max(self.target.product.pace() * open.len() as u32 / 2);
            sleep(pause.min(deadline.saturating_duration_since(Instant::now()))).await;
        }
        let with_record = |agent: &Agent| {
            let (id, mut record) = (agent.identity().id.clone(), AgentRecord::of(agent));
            record.starts.retain(|start| start.at >= since);
            let restarts = all.remove(&id).unwrap_or_default();
            (id, (record, restarts))
        };
        self.observed.borrow_mut().deliveries = Some(agents.all().map(with_record).collect());
        Ok(())
    }

    /// Converts a delivery to the clock of the agents, which may differ from that of the cluster. The command was issued
    /// between its request and its response. Without a response, only the whole run limits its times.
    fn in_local_time(
        &self,
        AgentDelivery { command, issued_at, delivery, .. }: &AgentDelivery,
        since: Duration,
    ) -> Restart {
        let observed = self.observed.borrow();
        let request = observed.requests.iter().find(|request| request.command == Some(*command));
        let took = since_epoch(delivery.since).saturating_sub(since_epoch(*issued_at));
        let (issued, ended) = request.map_or((since, self.clock.now()), |it| (it.sent, it.answered + took));
        Restart {
            command: *command,
            stage: delivery.stage.clone(),
            reason: delivery.reason.as_ref().map(ToString::to_string),
            shares: delivery.shares,
            attempts: delivery.attempts,
            fell_back: delivery.fell_back.is_some(),
            issued,
            ended,
        }
    }
}
