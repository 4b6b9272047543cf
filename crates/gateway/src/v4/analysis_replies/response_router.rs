//! Decides whether this node delivers an active response by itself, or the log does.
//!
//! A response is always in one place only, and so is sent at most once. It passes from the session manager to the log
//! only if no byte was written, and back only if the log certainly does not have it.
//!
//! The node delivers what it can, because that needs no quorum. It prefers the log in two cases: for all agents, and
//! for a message that may interrupt an agent.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{AgentId, Control, DirectDelivery, DirectResult, MessageFormat, UncommittedSessions, UserName};
use muster_raft::Replica;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::committed_responses::CommittedResponses;
use super::response::Response;
use super::response_limit::ResponseLimit;
use super::response_records::RecordQueue;
use super::triggered_responses::{Proposer, ResponseQueue};
use crate::v4::config::GatewayConfig;
use crate::v4::metrics::Metrics;
use crate::v4::session::{DirectResponse, Input, ReplyDropReason, SessionManagerHandle};

/// Time for which a response waits for a leader before this node delivers it. It covers an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Passes active responses to the session manager or to the log.
pub(super) struct ResponseRouter {
    replica: Replica,
    manager: SessionManagerHandle,
    uncommitted: watch::Receiver<UncommittedSessions>,
    /// Limit of the responses in the session manager. Without a quorum, those for other nodes can fill `for_log`.
    direct_limit: ResponseLimit,
    for_log: ResponseQueue,
    records: RecordQueue,
}

impl ResponseRouter {
    /// Starts the task that proposes responses. It ends after the router is dropped, when nothing waits any
    /// more. `longest` is the largest payload that a connection accepts.
    pub(super) fn start(
        config: &GatewayConfig,
        longest: usize,
        replica: Replica,
        manager: SessionManagerHandle,
        metrics: Metrics,
        committed: Arc<CommittedResponses>,
        records: RecordQueue,
    ) -> (Arc<Self>, JoinSet<()>) {
        let daemon = UserName::of_analysis_daemon(&config.node_name);
        let (for_log, waiting) = ResponseQueue::new(ResponseLimit::default());
        let router = Arc::new(Self {
            replica: replica.clone(),
            manager,
            uncommitted: config.uncommitted.subscribe(),
            direct_limit: ResponseLimit::default(),
            for_log,
            records,
        });
        let mut tasks = JoinSet::new();
        let proposer = Proposer { replica, longest, daemon, metrics, committed, router: Arc::downgrade(&router) };
        tasks.spawn(Arc::new(proposer).run(waiting));
        (router, tasks)
    }

    /// Routes a new response.
    pub(super) async fn route(self: &Arc<Self>, response: Response) {
        match direct_recipient(&response) {
            Some(agent) => self.send_directly(agent, response).await,
            None => self.for_log.push(response),
        }
    }

    /// Routes a response that found no leader, and that is certainly not in the log. What this node cannot deliver waits
    /// for the log again.
    pub(super) async fn route_without_leader(self: &Arc<Self>, response: Response) {
        if Instant::now() >= response.expires_at() {
            return response.ticket.lost(ReplyDropReason::Expired);
        }
        if response.since.elapsed() < ELECTION_TIMEOUT {
            return self.for_log.push(response);
        }
        let (control, here) = (self.replica.view().control, self.replica.node_id());
        let agents = {
            let uncommitted = self.uncommitted.borrow();
            let has_session =
                |agent: &AgentId| control.agents().get(*agent).and_then(|it| it.session_node()) == Some(here);
            let is_here = |agent: &AgentId| uncommitted.contains_key(agent) || has_session(agent);
            match response.agent {
                Some(agent) => BTreeSet::from_iter(Some(agent).filter(is_here)),
                None if response.served.is_some() => BTreeSet::new(),
                None => {
                    let local = control.agents().with_session_on(here).chain(uncommitted.keys().copied());
                    active_agents(local, &control, &uncommitted, response.program.format)
                }
            }
        };
        let local = if response.agent.is_some() && !agents.is_empty() {
            vec![response]
        } else {
            // The response for the agents of other nodes takes one place, however many they are.
            let copies = Vec::from_iter(agents.iter().map(|agent| response.copy_for(*agent)));
            let served = response.served.clone().or_else(|| response.agent.is_none().then(|| Arc::new(agents.clone())));
            self.for_log.push(Response { served, ..response });
            copies
        };
        for (agent, response) in agents.into_iter().zip(local) {
            if control.delivery_queue(agent).is_some() && response.program.may_interrupt() {
                self.for_log.push(response); // its effect would confirm the open command
            } else {
                self.send_directly(agent, response).await;
            }
        }
    }

    async fn send_directly(self: &Arc<Self>, agent: AgentId, response: Response) {
        let Some(reserved) = self.direct_limit.reserve(&response) else {
            return response.ticket.lost(ReplyDropReason::Busy);
        };
        let (router, payload, expires_at) = (Arc::clone(self), response.payload.clone(), response.expires_at());
        let report = Box::new(move |result| {
            drop(reserved);
            match result {
                Some(result) => {
                    router.records.push(agent, response.program, DirectDelivery { result, at: router.replica.now() });
                    match result {
                        DirectResult::Written => response.ticket.sent(),
                        DirectResult::Unproven => response.ticket.lost(ReplyDropReason::Unknown),
                        DirectResult::Expired => response.ticket.lost(ReplyDropReason::Expired),
                    }
                }
                None => router.for_log.push(response),
            }
        });
        // The session manager does no IO, so this wait is short.
        self.manager.send(Input::Response(DirectResponse { agent, payload, expires_at, report })).await;
    }
}

/// Returns the agent of a response, unless the log is preferred.
fn direct_recipient(response: &Response) -> Option<AgentId> {
    response.agent.filter(|_| !response.program.may_interrupt())
}

/// Returns those of the agents that are active as far as this node knows, and that can read the format.
pub(super) fn active_agents(
    among: impl Iterator<Item = AgentId>,
    control: &Control,
    uncommitted: &UncommittedSessions,
    format: Option<MessageFormat>,
) -> BTreeSet<AgentId> {
    let is_reached = |agent: &AgentId| {
        let (logged, info) = (control.agents().get(*agent), uncommitted.get(agent));
        let version = info.and_then(|info| info.version.as_ref()).or(logged.and_then(|it| it.info.version.as_ref()));
        (info.is_some() || logged.is_some_and(|it| control.takes_commands(it)))
            && format.is_none_or(|format| format == MessageFormat::execd(version))
    };
    among.filter(is_reached).collect()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use muster_control::{AgentInfo, FeatureLevel, ShortText, Timestamp};

    use super::*;
    use crate::v4::analysis_replies::ledger::ResponseLedger;
    use crate::v4::analysis_replies::response::Program;

    #[test]
    fn log_is_preferred_for_broadcasts_restarts_and_upgrades() {
        let is_direct = |agent: Option<u32>, name: &str, format| {
            let program = Program { name: name.parse().unwrap(), format };
            let response = Response {
                agent: agent.map(AgentId::new),
                program,
                payload: Bytes::new(),
                since: Instant::now(),
                served: None,
                ticket: ResponseLedger::new(Metrics::default()).receive(None),
            };
            direct_recipient(&response).is_some()
        };
        let json = Some(MessageFormat::ExecdJson);
        assert!(is_direct(Some(1), "firewall-drop0", json));
        assert!(!is_direct(None, "firewall-drop0", json));
        assert!(!is_direct(Some(1), "restart-wazuh0", json));
        assert!(!is_direct(Some(1), "force_reconnect", None));
    }

    #[test]
    fn broadcast_includes_agents_without_a_session() {
        let agent = |id, version| {
            let info = AgentInfo { version: Some(ShortText::truncated(version)), ..AgentInfo::default() };
            (AgentId::new(id), Arc::new(info))
        };
        let uncommitted = UncommittedSessions::from([agent(1, "Wazuh v4.14.7"), agent(2, "Wazuh v4.1.0")]);
        let reached = |format| {
            Vec::from_iter(active_agents(
                (1..=3).map(AgentId::new),
                &Control::at_level(FeatureLevel::NEWEST, Timestamp::default()),
                &uncommitted,
                format,
            ))
        };
        assert_eq!(reached(Some(MessageFormat::ExecdJson)), [AgentId::new(1)]);
        assert_eq!(reached(None), [1, 2].map(AgentId::new));
    }
}
