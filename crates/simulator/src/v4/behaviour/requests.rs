//! Requests that an agent has received but not answered yet (`docs/internals/agent-protocol.md`, section 4.6).

use std::collections::VecDeque;
use std::time::Duration;

/// Largest number of sends of a reply over UDP, until it is acknowledged.
const SENDS: u32 = 4;

/// Interval between two sends.
const RESEND_AFTER: Duration = Duration::from_secs(1);

/// Largest number of pending requests. A real agent accepted 1,200 at once.
const MAX_WAITING: usize = 4_096;

/// Request to an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct QueuedRequest {
    pub(super) number: String,
    pub(super) component: String,
    pub(super) command: Vec<u8>,
    /// Time at which the agent executes it.
    pub(super) due: Duration,
}

/// Reply that waits for its ack. The agent processes no other request meanwhile.
#[derive(Debug)]
struct Unacked {
    number: String,
    body: Vec<u8>,
    sends: u32,
    next: Duration,
}

/// Next action for the requests.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Task {
    /// Execute this request.
    Serve(QueuedRequest),
    /// Send this reply again.
    Resend(String, Vec<u8>),
}

/// Requests of one process. The agent processes them one at a time and in order.
#[derive(Debug, Default)]
pub(super) struct Requests {
    waiting: VecDeque<QueuedRequest>,
    unacked: Option<Unacked>,
}

impl Requests {
    /// Adds a request. Returns it as an error if there are too many.
    pub(super) fn push(&mut self, queued: QueuedRequest) -> Result<(), QueuedRequest> {
        if self.waiting.len() >= MAX_WAITING {
            return Err(queued);
        }
        self.waiting.push_back(queued);
        Ok(())
    }

    /// Returns whether a request with this number is pending, or its reply waits for an ack.
    pub(super) fn is_pending(&self, number: &str) -> bool {
        self.waiting.iter().any(|queued| queued.number == number)
            || self.unacked.as_ref().is_some_and(|unacked| unacked.number == number)
    }

    /// Stores a reply that was sent and needs an ack.
    pub(super) fn await_ack(&mut self, number: String, body: Vec<u8>, now: Duration) {
        self.unacked = Some(Unacked { number, body, sends: 1, next: now + RESEND_AFTER });
    }

    /// Handles the ack for the reply with this number.
    pub(super) fn acked(&mut self, number: &str) {
        self.unacked = self.unacked.take().filter(|unacked| unacked.number != number);
    }

    /// Returns the time of the next action.
    pub(super) fn next_due(&self) -> Option<Duration> {
        match &self.unacked {
            Some(unacked) => Some(unacked.next),
            None => self.waiting.front().map(|queued| queued.due),
        }
    }

    /// Returns the next action if it is due.
    pub(super) fn pop(&mut self, now: Duration) -> Option<Task> {
        if let Some(unacked) = &mut self.unacked {
            if now < unacked.next {
                return None;
            }
            if unacked.sends < SENDS {
                unacked.sends += 1;
                unacked.next += RESEND_AFTER;
                return Some(Task::Resend(unacked.number.clone(), unacked.body.clone()));
            }
            self.unacked = None;
        }
        if self.waiting.front().is_none_or(|queued| now < queued.due) {
            return None;
        }
        self.waiting.pop_front().map(Task::Serve)
    }
}
