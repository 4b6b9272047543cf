//! Requests to the agents of this node: it holds waiting requests, sends them, and assigns the replies.
//!
//! An agent handles one request at a time, so only one request is in flight for each agent. A restart command therefore
//! waits for one request at most. A request that was lost with its connection blocks the others only until the next
//! connection.

use std::collections::HashMap;

use muster_control::AgentId;
use muster_wazuh::v4::RequestNumber;
use tokio::time::Instant;

use super::agent_request::{AgentRequest, AgentRequestBody, AgentRequestError, QueryNumber};
use super::pending_replies::PendingReplies;
use super::sink::ConnectionId;

/// Most requests for one agent that wait or are in flight.
const PER_AGENT: usize = 16;

/// Most attempts to send an unacknowledged request over UDP. Agents repeat their replies just as often
/// (`docs/internals/agent-protocol.md`, section 4.6).
const MAX_ATTEMPTS: usize = 4;

/// Ticks between two attempts.
const RESEND_TICKS: u32 = 10;

/// Pending requests to agents.
#[derive(Debug, Default)]
pub(crate) struct AgentRequestQueue {
    by_agent: HashMap<AgentId, Vec<Waiting>>,
    expected: PendingReplies,
    attempts: u64,
}

#[derive(Debug)]
struct Waiting {
    request: AgentRequest,
    sent: Option<Sent>,
}

/// State of a request that was sent to its agent.
#[derive(Debug)]
struct Sent {
    connection: ConnectionId,
    /// Request numbers, one for each attempt. An agent may execute a request twice if its number is repeated
    /// (`docs/internals/agent-protocol.md`, section 4.6).
    numbers: Vec<QueryNumber>,
    /// Whether the agent confirmed the request.
    is_taken: bool,
    ticks: u32,
}

impl AgentRequestQueue {
    /// Returns whether no request is pending.
    pub(crate) fn is_empty(&self) -> bool {
        self.by_agent.is_empty()
    }

    /// Returns the numbers of the pending replies.
    pub(crate) fn expected(&self) -> PendingReplies {
        self.expected.clone()
    }

    /// Adds a request for an agent of this node.
    pub(crate) fn add(&mut self, request: AgentRequest) {
        let waiting = self.by_agent.entry(request.agent).or_default();
        if waiting.len() < PER_AGENT {
            waiting.push(Waiting { request, sent: None });
        } else {
            reply(request, Err(AgentRequestError::Busy));
        }
    }

    /// Returns the payload to send to an agent now. `is_lossy` says whether the connection may lose messages.
    pub(crate) fn next(&mut self, agent: AgentId, connection: ConnectionId, is_lossy: bool) -> Option<Vec<u8>> {
        self.drop_where(agent, |waiting| waiting.request.reply.is_closed());
        let waiting = self.by_agent.get_mut(&agent)?;
        let with_agent = waiting.iter().position(|waiting| waiting.is_on(connection));
        let next = match with_agent {
            Some(position) => waiting.get_mut(position).filter(|waiting| is_lossy && waiting.is_due_again()),
            None => waiting.iter_mut().find(|waiting| waiting.sent.is_none()),
        }?;
        self.attempts += 1;
        let number = QueryNumber::new(self.attempts);
        self.expected.add(agent, number);
        let sent = next.sent.get_or_insert(Sent { connection, numbers: Vec::new(), is_taken: false, ticks: 0 });
        sent.numbers.push(number);
        sent.ticks = 0;
        let number = number.to_string();
        let number = RequestNumber::new(&number).expect("a request number has only letters, digits and '-'");
        Some(next.request.body.encode(number))
    }

    /// Takes back the last payload of [`AgentRequestQueue::next`], because the connection did not accept it.
    pub(crate) fn not_written(&mut self, agent: AgentId, connection: ConnectionId) {
        let waiting = self.by_agent.get_mut(&agent).into_iter().flatten();
        for waiting in waiting.filter(|waiting| waiting.is_on(connection)) {
            let Some(sent) = &mut waiting.sent else { continue };
            if let Some(number) = sent.numbers.pop() {
                self.expected.take(agent, number);
            }
            if sent.numbers.is_empty() {
                waiting.sent = None;
            }
        }
    }

    /// Records that an agent confirmed a request.
    pub(crate) fn taken(&mut self, agent: AgentId, number: QueryNumber) {
        let sent = self.by_agent.get_mut(&agent).into_iter().flatten().filter_map(|waiting| waiting.sent.as_mut());
        sent.filter(|sent| sent.numbers.contains(&number)).for_each(|sent| sent.is_taken = true);
    }

    /// Records the reply of an agent, from any connection.
    pub(crate) fn replied(&mut self, agent: AgentId, number: QueryNumber, body: Vec<u8>) {
        let Some(waiting) = self.by_agent.get_mut(&agent) else { return };
        let is_same = |waiting: &Waiting| waiting.sent.as_ref().is_some_and(|sent| sent.numbers.contains(&number));
        if let Some(position) = waiting.iter().position(is_same) {
            let ended = waiting.remove(position);
            self.forget(agent, ended, Ok(body));
        }
        self.tidy(agent);
    }

    /// Ends the requests of an agent without a session on this node. A request that was not sent yet may be sent by
    /// another node.
    pub(crate) fn end(&mut self, agent: AgentId, why: AgentRequestError) {
        for waiting in self.by_agent.remove(&agent).unwrap_or_default() {
            let why = match why {
                AgentRequestError::Moved if waiting.sent.is_none() => AgentRequestError::NotHere,
                why => why,
            };
            self.forget(agent, waiting, Err(why));
        }
    }

    /// Ends the probes of an agent, because its connection has ended.
    pub(crate) fn end_probes(&mut self, agent: AgentId) {
        let is_probe = |waiting: &Waiting| matches!(waiting.request.body, AgentRequestBody::Probe);
        self.end_where(agent, AgentRequestError::NotHere, is_probe);
    }

    /// Removes expired requests and returns the agents that may need another send.
    pub(crate) fn tick(&mut self, now: Instant) -> Vec<AgentId> {
        let agents: Vec<AgentId> = self.by_agent.keys().copied().collect();
        for agent in &agents {
            self.drop_where(*agent, |waiting| waiting.request.deadline <= now || waiting.request.reply.is_closed());
            let sent = self.by_agent.get_mut(agent).into_iter().flatten().filter_map(|waiting| waiting.sent.as_mut());
            sent.for_each(|sent| sent.ticks = sent.ticks.saturating_add(1));
        }
        agents
    }

    /// Removes the requests that have expired or that no caller waits for.
    fn drop_where(&mut self, agent: AgentId, is_over: impl Fn(&Waiting) -> bool) {
        self.end_where(agent, AgentRequestError::NoReply, is_over);
    }

    fn end_where(&mut self, agent: AgentId, why: AgentRequestError, is_over: impl Fn(&Waiting) -> bool) {
        let Some(waiting) = self.by_agent.get_mut(&agent) else { return };
        let ended: Vec<Waiting> = waiting.extract_if(.., |waiting| is_over(waiting)).collect();
        for ended in ended {
            self.forget(agent, ended, Err(why));
        }
        self.tidy(agent);
    }

    fn forget(&self, agent: AgentId, ended: Waiting, result: Result<Vec<u8>, AgentRequestError>) {
        for number in ended.sent.into_iter().flat_map(|sent| sent.numbers) {
            self.expected.take(agent, number);
        }
        reply(ended.request, result);
    }

    fn tidy(&mut self, agent: AgentId) {
        if self.by_agent.get(&agent).is_some_and(Vec::is_empty) {
            self.by_agent.remove(&agent);
        }
    }
}

impl Waiting {
    fn is_on(&self, connection: ConnectionId) -> bool {
        self.sent.as_ref().is_some_and(|sent| sent.connection == connection)
    }

    fn is_due_again(&self) -> bool {
        let lost = |sent: &Sent| !sent.is_taken && sent.numbers.len() < MAX_ATTEMPTS && sent.ticks >= RESEND_TICKS;
        self.sent.as_ref().is_some_and(lost)
    }
}

/// Returns the result to the caller, if it still waits.
pub(crate) fn reply(request: AgentRequest, result: Result<Vec<u8>, AgentRequestError>) {
    _ = request.reply.send(result);
}

#[cfg(test)]
mod tests;
