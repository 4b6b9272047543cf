//! Writes active responses to agents that are connected to this node. This needs a connection, but no session or lease.
//!
//! Each response gets one result. It is reported as not delivered only if no byte of it was written, so the log may then
//! send it. A connection gets one group of responses at a time, and none while its agent applies group files.
//! They overtake a download.

use std::collections::{BTreeSet, HashMap, VecDeque};

use muster_control::{AgentId, DirectResult};
use tokio::time::Instant;

use super::SessionManager;
use crate::v4::session::direct_response::DirectResponse;
use crate::v4::session::sink::{ConnectionId, OutgoingMessage, SendPermit};

/// Largest number of responses in a group.
const GROUP_LIMIT: usize = 64;

/// Largest size of a group, in bytes. A single response may be larger.
const GROUP_BYTES: usize = 16 << 10;

/// Responses without a result. Their sender limits their number and size.
#[derive(Default)]
pub(super) struct DirectResponses {
    by_agent: HashMap<AgentId, AgentResponses>,
    /// Agents whose responses may now be sent, or end.
    due: BTreeSet<AgentId>,
    /// Number of the last permit.
    last_permit: u64,
}

#[derive(Default)]
struct AgentResponses {
    waiting: VecDeque<DirectResponse>,
    sent: Vec<Group>,
}

/// Responses that a connection has accepted.
struct Group {
    permit: SendPermit,
    connection: ConnectionId,
    responses: Vec<DirectResponse>,
}

impl DirectResponses {
    /// Adds a response.
    pub(super) fn add(&mut self, response: DirectResponse) {
        self.due.insert(response.agent);
        self.by_agent.entry(response.agent).or_default().waiting.push_back(response);
    }

    /// Checks the responses of this agent again, because its connection has changed.
    pub(super) fn check(&mut self, agent: AgentId) {
        if self.by_agent.contains_key(&agent) {
            self.due.insert(agent);
        }
    }

    /// Checks all responses again.
    pub(super) fn check_all(&mut self) {
        self.due.extend(self.by_agent.keys());
    }

    /// Ends the responses that a connection has written completely.
    pub(super) fn written(&mut self, agent: AgentId, permit: SendPermit) {
        let written = self.by_agent.get_mut(&agent).map(|responses| responses.take_sent(permit));
        written.into_iter().flatten().for_each(|response| response.end(Some(DirectResult::Written)));
        self.check(agent);
    }

    /// Lets responses wait again, because their connection wrote no byte of them.
    pub(super) fn unwritten(&mut self, agent: AgentId, permit: SendPermit) {
        if let Some(responses) = self.by_agent.get_mut(&agent) {
            let unwritten = responses.take_sent(permit);
            unwritten.into_iter().rev().for_each(|response| responses.waiting.push_front(response));
            self.due.insert(agent);
        }
    }
}

impl AgentResponses {
    fn take_sent(&mut self, permit: SendPermit) -> Vec<DirectResponse> {
        self.sent.extract_if(.., |group| group.permit == permit).flat_map(|group| group.responses).collect()
    }

    /// Ends the expired responses. Until then, a closed connection may still report what it did with a group.
    fn expire(&mut self, now: Instant) {
        let is_over = |group: &mut Group| group.responses.iter().all(|response| response.expires_at <= now);
        for response in self.sent.extract_if(.., is_over).flat_map(|group| group.responses) {
            response.end(Some(DirectResult::Unproven));
        }
        while self.waiting.front().is_some_and(|response| response.expires_at <= now)
            && let Some(response) = self.waiting.pop_front()
        {
            response.end(Some(DirectResult::Expired));
        }
    }

    /// Returns the payloads of the next group: the first waiting responses.
    fn next_payloads(&self, now: Instant) -> Vec<Vec<u8>> {
        let mut bytes = 0;
        let fits = |response: &&DirectResponse| {
            let is_first = bytes == 0;
            bytes += response.payload.len();
            now < response.expires_at && (is_first || bytes <= GROUP_BYTES)
        };
        self.waiting.iter().take(GROUP_LIMIT).take_while(fits).map(|response| response.payload.to_vec()).collect()
    }
}

impl SessionManager {
    /// Sends or ends the responses that are due.
    pub(super) fn send_direct_responses(&mut self, now: Instant) {
        for agent in std::mem::take(&mut self.direct.due) {
            let Some(mut responses) = self.direct.by_agent.remove(&agent) else { continue };
            responses.expire(now);
            if !self.send_group(agent, &mut responses, now) {
                responses.waiting.drain(..).for_each(|response| response.end(None));
            }
            if !responses.waiting.is_empty() || !responses.sent.is_empty() {
                self.direct.by_agent.insert(agent, responses);
            }
        }
    }

    /// Passes the next group to the agent's connection, unless it has to wait. Returns `false` without a connection.
    fn send_group(&mut self, agent: AgentId, responses: &mut AgentResponses, now: Instant) -> bool {
        let Some(local) = self.agents.get_mut(&agent) else { return false };
        let Some(connection) = &local.connection else { return false };
        let is_busy = responses.sent.iter().any(|group| group.connection == connection.id);
        if is_busy || local.group_files.may_reload(now, &self.config.agents) {
            return true;
        }
        let mut payloads = responses.next_payloads(now).into_iter();
        let count = payloads.len();
        let Some(payload) = payloads.next() else { return true };
        self.direct.last_permit += 1;
        let permit = SendPermit::direct(self.direct.last_permit);
        let outgoing = OutgoingMessage {
            payload,
            following: payloads.collect(),
            permit: Some(permit),
            write_before: None, // nothing sends the response again
            expects_no_reply: true,
        };
        if connection.sink.send(outgoing).is_err() {
            local.hang_up();
            return false;
        }
        let group = responses.waiting.drain(..count).collect();
        responses.sent.push(Group { permit, connection: connection.id, responses: group });
        true
    }
}
