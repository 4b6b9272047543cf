//! The session manager. It combines messages from connections, pending updates and committed events of this node's
//! agents. It does no IO, and a single task owns it, so it needs no lock.

mod agent_requests;
mod batch;
mod daemon_checks;
mod deferred_commands;
mod deliveries;
mod direct_responses;
mod file_pushes;
mod keepalives;
mod lost_agents;
mod probes;
mod session_events;
#[cfg(test)]
mod tests;
mod triggered_responses;
mod uncommitted;
mod upgrades;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use daemon_checks::DaemonChecks;
use deferred_commands::DeferredCommands;
use deliveries::RejectedPermit;
use direct_responses::DirectResponses;
use file_pushes::PushRate;
use muster_control::{AgentId, CloseCause, Evidence, Generation, NodeId, RefusedStartup};
use muster_wazuh::v4::ToAgent;
use triggered_responses::TriggeredResponses;
use upgrades::Upgrades;

use super::agent_request::AgentRequestError;
use super::agent_request_queue::AgentRequestQueue;
use super::agent_update::{AgentUpdate, EvidenceTarget, PendingLiveness, PendingSession};
use super::collector_watch::CollectorWatch;
use super::input::{Connected, FirstMessage, Input, SessionMessage};
use super::last_seen::LastSeenClock;
use super::local_agent::{LiveConnection, LocalAgent};
use super::sink::{BestEffortMessage, ConnectionId, OutgoingMessage, ReplyDropReason};
use super::update_queue::AgentUpdateQueue;
use crate::limits::RefusalThrottle;
use crate::v4::config::AgentsConfig;
use crate::v4::metrics::Metrics;

pub(crate) use batch::{Batch, Next};

/// Configuration of the session manager.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionManagerConfig {
    /// This node.
    pub(crate) node: NodeId,
    /// Generation of this node's process.
    pub(crate) generation: Generation,
    /// Settings for sessions and pushes.
    pub(crate) agents: AgentsConfig,
}

/// State of all agents on this node.
pub(crate) struct SessionManager {
    config: SessionManagerConfig,
    last_seen_clock: LastSeenClock,
    agents: HashMap<AgentId, LocalAgent>,
    queue: AgentUpdateQueue,
    limits: batch::Limits,
    /// Agents with keepalives that wait for the next interval.
    pending_liveness: Vec<AgentId>,
    /// Refused startups that wait for the log. If one is lost, the next startup reports it again, because agents retry
    /// without limit.
    refused: BTreeMap<AgentId, RefusedStartup>,
    requests: AgentRequestQueue,
    daemon_checks: DaemonChecks,
    /// Agents whose group files must be checked.
    file_checks_due: BTreeSet<AgentId>,
    /// Commands that must not reach an agent yet.
    deferred: DeferredCommands,
    /// Active responses that rules triggered, and that the log has permitted for agents of this node.
    responses: TriggeredResponses,
    /// Active responses of the analysis daemon on this host, which need no permit of the log.
    direct: DirectResponses,
    /// Whether this node was in contact with a leader at the last sweep.
    has_leader: bool,
    /// Package transfers to agents.
    upgrades: Upgrades,
    /// Rejected send permits. It is still unknown whether an earlier attempt committed them.
    rejected_permits: Vec<RejectedPermit>,
    /// Number of pushes in progress.
    pushing: usize,
    /// Limits the number of pushes per second.
    push_rate: PushRate,
    /// Agents whose staged version waits for the limits of pushes.
    staged_pushes: BTreeSet<AgentId>,
    /// Limits log messages about refused group files.
    refusals: RefusalThrottle,
    metrics: Metrics,
}

impl SessionManager {
    /// Returns a session manager without agents.
    pub(crate) fn new(config: SessionManagerConfig, last_seen_clock: LastSeenClock, metrics: Metrics) -> Self {
        Self {
            config,
            last_seen_clock,
            agents: HashMap::new(),
            queue: AgentUpdateQueue::default(),
            limits: batch::Limits::default(),
            pending_liveness: Vec::new(),
            refused: BTreeMap::new(),
            requests: AgentRequestQueue::default(),
            daemon_checks: DaemonChecks::default(),
            file_checks_due: BTreeSet::new(),
            deferred: DeferredCommands::default(),
            responses: TriggeredResponses::default(),
            direct: DirectResponses::default(),
            has_leader: true,
            upgrades: Upgrades::default(),
            rejected_permits: Vec::new(),
            pushing: 0,
            push_rate: PushRate::default(),
            staged_pushes: BTreeSet::new(),
            refusals: RefusalThrottle::default(),
            metrics,
        }
    }

    /// Handles an input from a connection.
    pub(crate) fn input(&mut self, input: Input) {
        match input {
            Input::Connected(connected) => self.connected(connected),
            Input::Message { agent, connection, message } => self.received(agent, connection, message),
            Input::Pushed { agent, connection } => self.push_ended(agent, connection, true),
            Input::Written { agent, permit } if permit.is_direct() => self.direct.written(agent, permit),
            Input::Written { agent, permit } => {
                self.written(agent, permit);
                self.responses.written(agent, permit);
            }
            Input::Unwritten { agent, permit } => self.unwritten(agent, permit),
            Input::Disconnected { agent, connection, unwritten, is_lost } => {
                self.disconnected(agent, connection, unwritten, is_lost);
            }
            Input::Refused(startup) => _ = self.refused.insert(startup.agent, startup),
            Input::AgentRequest(request) => self.requested(request),
            Input::Reconnect(agents) => agents.into_iter().for_each(|agent| self.reconnect(agent)),
            Input::Stopping => self.config.agents.lost_after = Duration::ZERO,
            Input::Offered { agent, offer } => self.offered(agent, offer),
            Input::Response(response) => self.direct.add(response),
        }
    }

    /// Returns whether all updates are in the log.
    pub(crate) fn is_settled(&self) -> bool {
        self.queue.is_empty()
    }

    /// Replaces the agent's previous connection. The new connection has proved the key, and an agent has only one process.
    fn connected(&mut self, new: Connected) {
        self.flush_liveness(new.agent, false);
        self.responses.check(new.agent);
        self.direct.check(new.agent);
        let local = self
            .agents
            .entry(new.agent)
            .or_insert_with(|| LocalAgent::new(new.connection, new.peer.clone(), new.last_seen.clone()));
        if !local.is_on(new.connection) {
            local.hang_up();
            self.requests.end_probes(new.agent);
        }
        local.connection = Some(LiveConnection {
            id: new.connection,
            sink: new.sink,
            epoch: None,
            uncommitted_info: None,
            announced: false,
            probe: None,
            state_requested_at: None,
            collector: CollectorWatch::connected(),
        });
        if local.group_files.connected(new.connection) {
            self.pushing -= 1;
            self.file_checks_due.insert(new.agent); // the end time of the push must be set even if no session follows
        }
        local.last_seen = new.last_seen;
        local.lost_since = None;
        local.reports = 0;
        let (connection, peer) = (new.connection, new.peer);
        let opening = match new.began {
            FirstMessage::Resumed(ended) => PendingSession::resuming(ended, connection, peer),
            FirstMessage::Startup { version, at, counter } => {
                PendingSession { connection, peer, version, spoke: false, resume: None, startup_at: Some(at), counter }
            }
        };
        for permit in self.queue.push_open(new.agent, opening) {
            self.forget_permit(new.agent, permit);
        }
    }

    fn received(&mut self, agent: AgentId, connection: ConnectionId, message: SessionMessage) {
        let live = self.agents.get(&agent).is_some_and(|local| local.is_on(connection));
        let (subject, evidence) = match message {
            // Evidence counts from any connection. The other messages count only for the current one.
            SessionMessage::Replied(command, attempt) => (EvidenceTarget::attempt(command, attempt), Evidence::Replied),
            SessionMessage::Refused(command, attempt, text) => {
                (EvidenceTarget::attempt(command, attempt), Evidence::Refused(text))
            }
            SessionMessage::State(reply) => (EvidenceTarget::default(), Evidence::StateReplied(reply)),
            SessionMessage::Started(number) => {
                if live {
                    self.process_started(agent);
                }
                (EvidenceTarget::default(), Evidence::ProcessStarted(number))
            }
            SessionMessage::Reply(number, body) => {
                self.requests.replied(agent, number, body);
                if live {
                    self.spoke(agent);
                }
                return self.send_next_request(agent);
            }
            _ if !live => return,
            SessionMessage::Active => return self.spoke(agent),
            SessionMessage::Keepalive { at, info } => {
                return self.keepalive(agent, PendingLiveness { keepalive_at: Some(at), info, withholds: false });
            }
            SessionMessage::RequestAcked(number) => {
                self.requests.taken(agent, number);
                return self.spoke(agent);
            }
            SessionMessage::FilesRefused(part) => return self.files_refused(agent, part),
            SessionMessage::Shutdown => return self.shutdown(agent),
            SessionMessage::ProbeAnswered(reply) => {
                self.probe_answered(agent, reply);
                return self.spoke(agent);
            }
            SessionMessage::Upgraded(result) => {
                (EvidenceTarget::default(), result.map_or_else(Evidence::NotUpgraded, |()| Evidence::Upgraded))
            }
        };
        if live {
            self.spoke(agent);
        }
        if self.agents.contains_key(&agent) {
            self.queue.push(agent, AgentUpdate::Evidence(subject, evidence));
        }
    }

    /// Makes the agent active at its first message after the ack, without waiting for the interval.
    fn spoke(&mut self, agent: AgentId) {
        let Some(connection) = self.agents.get_mut(&agent).and_then(|local| local.connection.as_mut()) else { return };
        if connection.announced {
            return;
        }
        connection.announced = true;
        match self.queue.waiting_open(agent) {
            Some(opening) => opening.spoke = true,
            None => self.queue.push(agent, AgentUpdate::Liveness(PendingLiveness::default())),
        }
    }

    fn shutdown(&mut self, agent: AgentId) {
        self.spoke(agent);
        if let Some(local) = self.agents.get_mut(&agent).filter(|local| local.liveness.is_none()) {
            local.withheld_at_shutdown = local.withheld_at_shutdown.max(local.withheld.take());
        }
        self.flush_liveness(agent, false);
        if let Some(local) = self.agents.get_mut(&agent) {
            local.hang_up();
            self.queue.push(agent, AgentUpdate::Close(CloseCause::Shutdown));
        }
        self.requests.end(agent, AgentRequestError::NotActive);
    }

    /// Makes an agent close its TCP connection and connect again. The node still receives all that the agent has written. A UDP
    /// agent would not notice the refusal, so that agent stays.
    fn reconnect(&mut self, agent: AgentId) {
        let Some(local) = self.agents.get_mut(&agent) else { return };
        let Some(connection) = local.connection.as_ref().filter(|connection| !connection.sink.is_lossy()) else {
            return;
        };
        let reconnect = OutgoingMessage { payload: ToAgent::ForceReconnect.encode(), ..OutgoingMessage::default() };
        if connection.sink.send(reconnect).is_err() {
            local.hang_up();
        }
    }

    /// Sends a best-effort message to an agent that is connected and acknowledged here, or drops it.
    fn offered(&mut self, agent: AgentId, offer: BestEffortMessage) {
        let connection = self.agents.get(&agent).and_then(|local| local.connection.as_ref());
        let taken = connection.ok_or(ReplyDropReason::Elsewhere);
        if let Err(cause) = taken.and_then(|connection| connection.sink.offer(offer).map_err(|_| ReplyDropReason::Busy))
        {
            self.metrics.reply_dropped(cause.label());
        }
    }

    /// Takes at most `most` refused startups for one change.
    fn take_refused(&mut self, most: usize) -> Vec<RefusedStartup> {
        let rest = self.refused.keys().nth(most).copied();
        let rest = rest.map(|first| self.refused.split_off(&first)).unwrap_or_default();
        std::mem::replace(&mut self.refused, rest).into_values().collect()
    }
}
