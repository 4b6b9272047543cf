//! An active response of the analysis daemon, or another message for agents that the log records.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use minicbor::{Decode, Encode};
use muster_control::{
    ActiveResponse, AgentId, CommandKind, IssueCommand, MessageFormat, ResponseName, Selector, Shared,
    TriggeredMessage, TriggeredResponse, UserName,
};
use tokio::time::Instant;

use super::ledger::Ticket;

/// Time after which a response is not delivered any more, because a blocked address may belong to somebody
/// else by then. It outlasts a move: a stock agent needs 50 s to pass each node that refuses it, and over UDP 60 s more
/// to notice that it has to.
pub(super) const LIFETIME: Duration = Duration::from_secs(180);

/// One active response.
pub(super) struct Response {
    /// Agent that receives it. With `None`, all active agents receive it.
    pub(super) agent: Option<AgentId>,
    pub(super) program: Program,
    pub(super) payload: Bytes,
    /// Time of its arrival.
    pub(super) since: Instant,
    /// For a response to all agents: those that have got a copy of their own, because there was no leader.
    pub(super) served: Option<Arc<BTreeSet<AgentId>>>,
    pub(super) ticket: Ticket,
}

/// What all responses of one command have in common.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(super) struct Program {
    #[n(0)]
    pub(super) name: ResponseName,
    /// Format of the message. It is `None` if the message is not for the agent's active response.
    #[n(1)]
    pub(super) format: Option<MessageFormat>,
}

impl Response {
    /// Returns the copy of a response for all agents that goes to one of them.
    pub(super) fn copy_for(&self, agent: AgentId) -> Self {
        let (program, payload, ticket) = (self.program.clone(), self.payload.clone(), self.ticket.copy_for(agent));
        Self { agent: Some(agent), program, payload, since: self.since, served: None, ticket }
    }

    /// Returns the time from which this node neither writes nor proposes the response.
    pub(super) fn expires_at(&self) -> Instant {
        self.since + LIFETIME
    }
}

impl Program {
    /// Returns whether the message may make an agent restart or reconnect. That would look like the result of a command.
    pub(super) fn may_interrupt(&self) -> bool {
        self.format.is_none() || self.without_input().may_restart_agent()
    }

    /// Returns the command of an analysis daemon for this program.
    pub(super) fn command(
        &self,
        daemon: &UserName,
        selector: Selector,
        messages: Vec<TriggeredMessage>,
    ) -> IssueCommand {
        IssueCommand {
            active_response: Some(Shared::new(self.without_input())),
            triggered: Some(Shared::new(TriggeredResponse { format: self.format, messages })),
            ..IssueCommand::new(CommandKind::ActiveResponse, selector, Some(daemon.clone()), LIFETIME.into())
        }
    }

    fn without_input(&self) -> ActiveResponse {
        ActiveResponse { command: self.name.clone(), arguments: Vec::new(), alert: None }
    }
}
