//! The agents whose rows in `global.db` have to be compared, and their repair in batches.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use muster_control::{AgentId, Control, GroupName, NodeId, Shared, UncommittedSessions};
use prometheus_client::registry::Registry;
use serde::Deserialize;
use tokio::time::Instant;

use super::row;
use super::row::Row;
use crate::database::Database;
use crate::health::{Health, Interface};
use crate::local_edits::UndoneEdit;
use crate::metrics::RowMetrics;

/// Number of agents in one batch. Usual rows then fit into one reply.
const BATCH: usize = 48;

/// Number of ids in one reply.
const IDS_AT_ONCE: usize = 3_000;

/// Shortest time between two comparisons of all agents.
const MIN_COMPARISON_INTERVAL: Duration = Duration::from_secs(10);

/// Time between two comparisons of all agents, as a multiple of the time that the last one took.
const COMPARISON_FACTOR: u32 = 20;

/// Delay before refused requests are planned again.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Time for which a fault must last before it is reported. A restart of the manager is no fault.
const FAULT_DELAY: Duration = Duration::from_secs(5);

/// Order in which agents are compared. wazuh-db rejects the data of an agent without a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    /// The agent has changed, and it sends events.
    ChangedSession,
    /// The agent has changed.
    Changed,
    /// Comparison of all agents: those whose events reach this host.
    Local,
    /// Comparison of all agents: the others.
    Other,
}

/// Keeps `global.db` equal to the cluster.
pub(super) struct Rows {
    socket: PathBuf,
    node: NodeId,
    /// Age at which the row of a connected agent gets a keepalive, and longest time between two comparisons.
    refresh_after: Duration,
    database: Option<Database>,
    waiting: BTreeSet<(Priority, AgentId)>,
    uncommitted: UncommittedSessions,
    /// Whether the node has caught up since its start. Until then, only the `uncommitted` agents are compared.
    has_caught_up: bool,
    /// Groups to delete. `Some` if the groups have to be compared.
    groups_due: Option<Vec<GroupName>>,
    comparison: Comparison,
    /// Groups of each row after its last repair. If the row has different groups now, but the agent's groups in the
    /// cluster are unchanged, another program edited the row. `None` until the second comparison on this connection,
    /// because modulesd may still change rows after the first comparison.
    verified_groups: Option<BTreeMap<AgentId, Shared<Vec<GroupName>>>>,
    /// Agents with a refused request, and the reason.
    refused: BTreeMap<AgentId, String>,
    next_retry: Instant,
    failing_since: Option<Instant>,
    health: Health,
    metrics: RowMetrics,
}

/// State of the comparison of all agents.
enum Comparison {
    Due(Instant),
    Running {
        since: Instant,
        is_first: bool,
    },
    /// It starts at once, because the connection is new.
    First,
}

#[derive(Deserialize)]
struct Id {
    id: u32,
}

impl Rows {
    pub(super) fn new(
        socket: PathBuf,
        node: NodeId,
        disconnection_time: Duration,
        health: Health,
        registry: &mut Registry,
    ) -> Self {
        Self {
            socket,
            node,
            // A row is then at most half of the time old.
            refresh_after: disconnection_time / 4,
            database: None,
            waiting: BTreeSet::new(),
            uncommitted: UncommittedSessions::new(),
            has_caught_up: false,
            groups_due: None,
            comparison: Comparison::First,
            verified_groups: None,
            refused: BTreeMap::new(),
            next_retry: Instant::now(),
            failing_since: None,
            health,
            metrics: RowMetrics::register(registry),
        }
    }

    /// Queues an agent.
    pub(super) fn add(&mut self, priority: Priority, agent: AgentId) {
        self.waiting.insert((priority, agent));
    }

    /// Replaces the agents that are connected without a session, and queues those that have changed.
    pub(super) fn set_uncommitted(&mut self, new: UncommittedSessions) {
        let old = std::mem::replace(&mut self.uncommitted, new);
        let new = &self.uncommitted;
        let changed = old.keys().chain(new.keys()).filter(|agent| old.get(agent) != new.get(agent));
        self.waiting.extend(changed.map(|agent| (Priority::ChangedSession, *agent)));
    }

    /// Starts the first comparison of all agents, because the state is now current.
    pub(super) fn caught_up(&mut self) {
        (self.has_caught_up, self.comparison) = (true, Comparison::First);
    }

    /// Queues a comparison of the groups, and the deletion of `removed`.
    pub(super) fn groups_changed(&mut self, removed: Vec<GroupName>) {
        // Deleting a group also changes the rows of its agents.
        if let Some(verified) = self.verified_groups.as_mut().filter(|_| !removed.is_empty()) {
            verified.retain(|_, groups| !groups.iter().any(|group| removed.contains(group)));
        }
        self.groups_due.get_or_insert_default().extend(removed);
    }

    /// Repairs one batch, and returns whether more work waits. Agents in `foreign` stay as they are. If they are not
    /// known, no row is deleted or given to another agent.
    pub(super) async fn step(&mut self, control: &Control, foreign: Option<&BTreeSet<AgentId>>) -> bool {
        let result = self.try_step(control, foreign).await;
        let fault = match (&result, self.refused.first_key_value()) {
            (Err(error), _) => Some(format!("Cannot use wazuh-db at {}: {error}.", self.socket.display())),
            (Ok(()), Some((_, reason))) => Some(format!("wazuh-db refuses a change of global.db: {reason}.")),
            (Ok(()), None) => None,
        };
        self.report(fault);
        self.metrics.waiting.set(i64::try_from(self.waiting.len()).unwrap_or(i64::MAX));
        result.is_ok() && !self.waiting.is_empty()
    }

    fn report(&mut self, fault: Option<String>) {
        self.failing_since = fault.as_ref().map(|_| self.failing_since.unwrap_or_else(Instant::now));
        match fault {
            None => self.health.report(Interface::Database, Ok(())),
            Some(_) if self.failing_since.is_some_and(|since| since.elapsed() < FAULT_DELAY) => {}
            Some(cause) => {
                let effect = "New agents get no active responses, their alerts have no labels, and their FIM, SCA and \
                              inventory data is rejected. Check that the manager runs: muster manager check.";
                self.health.report(Interface::Database, Err(format!("{cause} {effect}")));
            }
        }
    }

    async fn try_step(&mut self, control: &Control, foreign: Option<&BTreeSet<AgentId>>) -> io::Result<()> {
        // After an error, the connection is dropped.
        let mut database = match self.database.take().filter(|database| !database.is_closed()) {
            Some(database) => database,
            None => {
                // modulesd may have deleted rows since.
                (self.comparison, self.verified_groups) = (Comparison::First, None);
                Database::connect(&self.socket).await?
            }
        };
        self.queue_due(&mut database, control).await?;
        if let Some(removed) = &self.groups_due {
            repair_groups(&mut database, control, removed).await?;
            self.groups_due = None;
        }
        let batch: Vec<_> = self.waiting.iter().take(BATCH).copied().collect();
        let mut agents: BTreeSet<AgentId> = batch.iter().map(|(_, agent)| *agent).collect();
        agents.iter().for_each(|agent| _ = self.refused.remove(agent));
        agents.retain(|agent| !foreign.is_some_and(|foreign| foreign.contains(agent)));
        self.repair(&mut database, control, &Vec::from_iter(agents), foreign.is_some()).await?;
        batch.iter().for_each(|done| _ = self.waiting.remove(done));
        self.end_comparison(control);
        self.database = Some(database);
        Ok(())
    }

    /// Queues refused agents and the comparison of all agents, if their time has come.
    async fn queue_due(&mut self, database: &mut Database, control: &Control) -> io::Result<()> {
        let now = Instant::now();
        if !self.refused.is_empty() && self.waiting.is_empty() && self.next_retry <= now {
            self.waiting.extend(self.refused.keys().map(|agent| (Priority::Changed, *agent)));
            self.groups_changed(Vec::new());
        }
        let is_first = matches!(self.comparison, Comparison::First);
        if !is_first && !matches!(self.comparison, Comparison::Due(at) if at <= now) {
            return Ok(());
        }
        if !self.has_caught_up {
            self.waiting.extend(self.uncommitted.keys().map(|agent| (Priority::Local, *agent)));
            self.comparison = Comparison::Due(now + self.refresh_after);
            return Ok(());
        }
        let mut last = AgentId::MANAGER.get();
        loop {
            let query = format!("SELECT id FROM agent WHERE id > {last} ORDER BY id LIMIT {IDS_AT_ONCE}");
            let ids: Vec<Id> = database.select(&query).await?.unwrap_or_default();
            let Some(end) = ids.last() else { break };
            last = end.id;
            let removed = ids.iter().map(|row| AgentId::new(row.id)).filter(|id| control.was_removed(*id));
            self.waiting.extend(removed.map(|id| (Priority::Other, id)));
        }
        for agent in control.agents().iter() {
            let is_local = agent.session_node() == Some(self.node);
            self.waiting.insert((if is_local { Priority::Local } else { Priority::Other }, agent.id));
        }
        self.groups_changed(Vec::new());
        if !is_first {
            self.verified_groups.get_or_insert_default();
        }
        self.comparison = Comparison::Running { since: now, is_first };
        Ok(())
    }

    fn end_comparison(&mut self, control: &Control) {
        let Comparison::Running { since, is_first } = self.comparison else { return };
        if self.waiting.last().is_some_and(|(priority, _)| *priority >= Priority::Local) {
            return;
        }
        let duration = since.elapsed();
        let mut interval = (duration * COMPARISON_FACTOR).max(MIN_COMPARISON_INTERVAL);
        if is_first {
            tracing::info!(agents = control.agents().len(), ?duration, "global.db compared with the cluster");
            interval = MIN_COMPARISON_INTERVAL; // modulesd starts after wazuh-db, and may delete rows
        }
        self.comparison = Comparison::Due(Instant::now() + interval.min(self.refresh_after));
    }

    async fn repair(
        &mut self,
        database: &mut Database,
        control: &Control,
        agents: &[AgentId],
        knows_foreign: bool,
    ) -> io::Result<()> {
        let mut rows = read(database, agents).await?;
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let refresh_before = now.saturating_sub(self.refresh_after).as_secs();
        let (mut requests, mut senders, mut repaired) = (Vec::new(), Vec::new(), BTreeMap::new());
        for id in agents {
            let verified = self.verified_groups.as_mut().and_then(|verified| verified.remove(id));
            let of_agent = match (control.agents().get(*id), rows.remove(&id.get())) {
                (Some(agent), Some(row)) if !knows_foreign && !row.is_of(agent) => Vec::new(),
                (Some(agent), row) => {
                    let wanted = row.as_ref().and_then(|row| row.other_groups(agent));
                    if let Some(wanted) = wanted.filter(|_| verified.as_ref() == Some(&agent.groups)) {
                        let present = agent.groups.to_vec();
                        self.health.edits().note(UndoneEdit::Groups { agent: *id, wanted, present });
                    }
                    repaired.insert(*id, agent.groups.clone());
                    row::repair(control, agent, self.uncommitted.get(id).map(|info| &**info), row, refresh_before)
                }
                (None, Some(_)) if knows_foreign && control.was_removed(*id) => row::removal(*id),
                (None, _) => Vec::new(),
            };
            self.metrics.written.inc_by(u64::from(!of_agent.is_empty()));
            senders.extend(of_agent.iter().map(|_| *id));
            requests.extend(of_agent);
        }
        for (agent, reply) in senders.into_iter().zip(database.send(&requests).await?) {
            if let Err(reason) = reply {
                tracing::debug!(%agent, reason, "wazuh-db refused a request");
                self.refused.entry(agent).or_insert(reason);
                self.next_retry = Instant::now() + RETRY_DELAY;
                repaired.remove(&agent);
            }
        }
        if let Some(verified) = &mut self.verified_groups {
            verified.extend(repaired);
        }
        Ok(())
    }
}

/// Returns the rows that exist, by id.
async fn read(database: &mut Database, agents: &[AgentId]) -> io::Result<BTreeMap<u32, Row>> {
    let (mut rows, mut parts) = (BTreeMap::new(), vec![agents]);
    while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
        let ids: Vec<String> = part.iter().map(|id| id.get().to_string()).collect();
        match (database.select::<Row>(&format!("{} WHERE id IN ({})", row::SELECT, ids.join(","))).await?, part) {
            (Some(found), _) => rows.extend(found.into_iter().map(|row| (row.id, row))),
            // Another program has stored a row that fits into no response. An empty row makes the repair replace everything.
            (None, [id]) => _ = rows.insert(id.get(), Row::default()),
            (None, _) => parts.extend(part.chunks(part.len().div_ceil(2))),
        }
    }
    Ok(rows)
}

/// Deletes removed groups, and inserts missing ones. modulesd does the same, so a refusal is no fault.
async fn repair_groups(database: &mut Database, control: &Control, removed: &[GroupName]) -> io::Result<()> {
    let waiting = control.waiting_group();
    let names: Vec<&GroupName> = control.groups().map(|group| &group.name).chain(&waiting).collect();
    let searches: Vec<String> = names.iter().map(|name| format!("global find-group {name}")).collect();
    let found = database.send(&searches).await?;
    let missing = names.iter().zip(found).filter(|(_, found)| !found.as_ref().is_ok_and(|rows| rows.contains("id")));
    let inserts = missing.map(|(name, _)| format!("global insert-agent-group {name}"));
    let deletions = removed.iter().filter(|name| !names.contains(name));
    let requests: Vec<String> = deletions.map(|name| format!("global delete-group {name}")).chain(inserts).collect();
    database.send(&requests).await.map(drop)
}
