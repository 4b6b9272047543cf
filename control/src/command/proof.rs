//! Replies that show the order of events on an agent, and the parts of these replies that an attempt stores.

use minicbor::{Decode, Encode};

use crate::base::{LogIndex, MessageCounter, Millis, Timestamp, levels};

/// Timeout for the evidence of a sent delivery: 120 s. A restart may include a slow stop, a retry and a change of the
/// node.
pub(crate) const PROVE_WITHIN: Millis = Millis::from_secs(120);

/// Time from one counted reply to the next request for the agent's state.
pub const REQUEST_INTERVAL: Millis = Millis::from_secs(10);

/// Time in which most agents stop after they have read a restart (`docs/internals/agent-protocol.md`, section 4.7).
pub(crate) const USUAL_STOP: Millis = Millis::from_secs(60);

/// Time in which every agent stops. Up to Wazuh 4.14.0, the stop script on Unix waits for three daemons in turn, and for each
/// up to 100 s on a busy machine.
pub(crate) const SLOWEST_STOP: Millis = Millis::from_secs(300);

/// An agent's reply to `agent getstate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StateReply {
    /// Log index that the node had applied when it sent the request. The agent replied after all entries up to it.
    #[n(0)]
    pub asked_at: LogIndex,
    /// Message number of the reply. An agent numbers its messages across connections and processes.
    #[n(1)]
    pub number: MessageCounter,
    /// Age of the process that replied. Agents before 4.2 reply with an error instead.
    #[n(2)]
    pub process: Option<ProcessAge>,
    /// The messages that arrived on the same connection before this reply. Only replies after a restart over TCP have it.
    #[n(3)]
    pub received: Option<ReceivedMessages>,
}
levels! { struct StateReply { V0_7: asked_at, number, process; V0_8: received } }

/// The messages that a node has received on one connection, without replies to requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReceivedMessages {
    /// Message number of the startup. All counted messages have distinct numbers from this one on.
    #[n(0)]
    pub startup: MessageCounter,
    /// Number of messages, including the startup.
    #[n(1)]
    pub count: u32,
}
levels! { struct ReceivedMessages { V0_8: startup, count } }

/// Values that each new agent process resets, and that therefore show the age of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProcessAge {
    /// Number of messages that the process had sent before the reply.
    #[n(0)]
    pub messages_sent: u64,
    /// Whether the process has sent a keepalive.
    #[n(1)]
    pub has_sent_keepalive: bool,
    /// Upper limit for the number of the process's first message. It is `None` if the agent has lost its counter.
    #[n(2)]
    pub first_number: Option<MessageCounter>,
}
levels! { struct ProcessAge { V0_7: messages_sent, has_sent_keepalive, first_number } }

/// Result of the request that the owner sends before a restart or a reconnect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Probe {
    /// The agent replied on the connection that will carry the command. The second value is the number of markers that the
    /// owner will write before `com restart`. It is `None` if this agent's message numbers cannot prove a loss.
    #[n(0)]
    Answered(#[n(0)] StateReply, #[n(1)] Option<u8>),
    /// The agent stays connected, but answers no requests. This happens when one of its daemons hangs.
    #[n(1)]
    Unanswered,
}
levels! { enum Probe { V0_7: Answered(a, b: V0_8), Unanswered } }

impl Probe {
    /// Returns the probe of a process that has run for a long time, and has replied with the message number 100. For tests.
    pub fn answered_at(asked_at: LogIndex) -> Self {
        let first_number = Some(MessageCounter::new(50));
        let process = Some(ProcessAge { messages_sent: 50, has_sent_keepalive: true, first_number });
        Self::Answered(StateReply { asked_at, number: MessageCounter::new(100), process, received: None }, None)
    }
}

impl StateReply {
    /// Checks whether this later reply is certainly from the process that sent `earlier`.
    pub(crate) fn is_from_process_of(&self, earlier: &Self) -> bool {
        self.process.and_then(|process| process.first_number).is_some_and(|first| first <= earlier.number)
    }

    /// Checks whether this later reply is certainly from a newer process than `earlier`. The same process would have
    /// counted `earlier` among its messages.
    pub(crate) fn is_from_newer_process_than(&self, earlier: &Self) -> bool {
        self.process.zip(earlier.process).is_some_and(|(now, before)| {
            now.messages_sent <= before.messages_sent || (before.has_sent_keepalive && !now.has_sent_keepalive)
        })
    }
}

/// What the agent has shown since one attempt of a restart whose probe it has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RestartProof {
    /// Reply to the probe.
    pub(crate) probe: StateReply,
    /// Number of markers that the owner wrote directly before the restart. With `None`, the message numbers prove nothing.
    pub(crate) markers: Option<u8>,
    /// Whether the agent has opened a connection after the one that carried the restart.
    pub(crate) has_later_startup: bool,
    /// Whether a startup had a lower number than the probe's reply. The agent may have lost its counter, and the numbers
    /// of a new process would then look like those of the old one.
    pub(crate) may_be_renumbered: bool,
    /// Requests for the agent's state.
    pub(crate) watch: ReplyWatch,
}

impl RestartProof {
    /// Starts with the send permit at this log index.
    pub(crate) fn new(probe: StateReply, markers: Option<u8>, index: LogIndex, now: Timestamp) -> Self {
        Self { probe, markers, has_later_startup: false, may_be_renumbered: false, watch: ReplyWatch::new(index, now) }
    }

    /// Checks whether the message numbers show that this reply is from the process of the probe.
    pub(crate) fn is_from_probed_process(&self, reply: &StateReply) -> bool {
        !self.may_be_renumbered && reply.is_from_process_of(&self.probe)
    }

    /// Checks whether the agent has skipped too few message numbers to have read the restart. `reply` must answer a request
    /// that was sent after the restart. `command::restart` explains the rule.
    pub(crate) fn is_unread(&self, reply: &StateReply) -> bool {
        let (Some(markers), Some(received)) = (self.markers, reply.received) else { return false };
        // On the connection of the probe, the count would include messages from before the probe's reply.
        let is_later_connection = received.startup > self.probe.number;
        let unseen =
            numbers_between(self.probe.number, reply.number).and_then(|all| all.checked_sub(received.count.into()));
        is_later_connection
            && self.is_from_probed_process(reply)
            && unseen.is_some_and(|unseen| unseen <= markers.into())
    }

    /// Returns whether the agent has sent no startup since the probe.
    pub(crate) fn has_no_startup(&self) -> bool {
        !self.has_later_startup && !self.may_be_renumbered
    }
}

/// Returns how many message numbers lie between `first` and `last`, or `None` if `last` is not the higher one. The last four
/// digits of a number run from 0001 to 9997, so 2_0001 follows 1_9997.
fn numbers_between(first: MessageCounter, last: MessageCounter) -> Option<u64> {
    let position = |number: MessageCounter| number.get() / 10_000 * 9_997 + number.get() % 10_000;
    position(last).checked_sub(position(first))?.checked_sub(1)
}

/// Counts replies of an agent that are at least [`REQUEST_INTERVAL`] apart on the agent itself. A request counts only if it
/// was sent one interval after the previous reply had arrived, so no delay in the network can bring two replies closer.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ReplyWatch {
    #[n(0)]
    replies: u8,
    /// Log index from which a request counts. It is `None` until the interval after the last counted reply has passed.
    #[n(1)]
    counts_from: Option<LogIndex>,
    /// Time of the next request.
    #[n(2)]
    pub(crate) request_at: Timestamp,
}

impl ReplyWatch {
    fn new(index: LogIndex, now: Timestamp) -> Self {
        Self { replies: 0, counts_from: Some(index), request_at: now.plus(REQUEST_INTERVAL) }
    }

    /// Records that the entry at `index` makes the owner request the state. A reply to an earlier, unanswered request counts too.
    pub(crate) fn request(&mut self, index: LogIndex, now: Timestamp) {
        self.counts_from.get_or_insert(index);
        self.request_at = now.plus(REQUEST_INTERVAL);
    }

    /// Returns whether a reply has counted.
    pub(crate) fn has_begun(&self) -> bool {
        self.replies > 0
    }

    /// Returns the number of counted replies that shows that an agent has run for `time` since it could read the restart.
    ///
    /// The first reply shows that the agent has read the restart, or never will. One of the later intervals may be one that
    /// the machine has slept through. So 60 s need eight replies.
    pub(crate) const fn replies_for(time: Millis) -> u8 {
        (time.get() / REQUEST_INTERVAL.get()) as u8 + 2
    }

    /// Records a reply. Returns whether an agent that stops within `stop_time` of reading a restart would have stopped by now.
    pub(crate) fn count(&mut self, reply: &StateReply, stop_time: Millis, now: Timestamp) -> bool {
        let needed = Self::replies_for(stop_time);
        if self.counts_from.take_if(|from| reply.asked_at >= *from).is_some() {
            self.replies = needed.min(self.replies + 1);
            self.request_at = now.plus(REQUEST_INTERVAL);
        }
        self.replies >= needed
    }
}
