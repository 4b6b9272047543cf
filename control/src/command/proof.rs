//! Replies of an agent that show in which order things have happened on it, and what a delivery remembers of them.

use minicbor::{Decode, Encode};

use crate::base::{LogIndex, MessageCounter, Millis, Timestamp, levels};

/// Timeout for the evidence of a sent delivery: 120 s. A restart may include a slow stop, a retry and a change of the
/// node.
pub(crate) const PROVE_WITHIN: Millis = Millis::from_secs(120);

/// Time from one counted reply to the next request for the agent's state.
pub const REQUEST_INTERVAL: Millis = Millis::from_secs(10);

/// Number of counted replies after which a restart without a reply counts as lost.
///
/// The first reply shows that the agent has read the restart, or never will. A healthy agent stops within 60 s of reading a
/// restart (`docs/internals/agent-protocol.md`, section 4.7), which is six intervals. The seventh interval may be one that
/// the machine has slept through, however long it was.
pub(crate) const REPLIES_WITHOUT_EFFECT: u8 = 8;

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
}
levels! { struct StateReply { V0_7: asked_at, number, process } }

/// Values that start again in each process of an agent.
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
    /// The agent replied on the connection that will carry the command.
    #[n(0)]
    Answered(#[n(0)] StateReply),
    /// The agent stays connected, but answers no requests. This happens when one of its daemons hangs.
    #[n(1)]
    Unanswered,
}
levels! { enum Probe { V0_7: Answered(a), Unanswered } }

impl Probe {
    /// Returns the probe of a process that has run for a long time, and has replied with the message number 100. For tests.
    pub fn answered_at(asked_at: LogIndex) -> Self {
        let first_number = Some(MessageCounter::new(50));
        let process = Some(ProcessAge { messages_sent: 50, has_sent_keepalive: true, first_number });
        Self::Answered(StateReply { asked_at, number: MessageCounter::new(100), process })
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
    pub(crate) fn new(probe: StateReply, index: LogIndex, now: Timestamp) -> Self {
        Self { probe, has_later_startup: false, may_be_renumbered: false, watch: ReplyWatch::new(index, now) }
    }

    /// Returns whether the agent has sent no startup since the probe.
    pub(crate) fn has_no_startup(&self) -> bool {
        !self.has_later_startup && !self.may_be_renumbered
    }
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

    /// Records that the entry at this log index asks for a request. An earlier request that is still open counts too.
    pub(crate) fn request(&mut self, index: LogIndex, now: Timestamp) {
        self.counts_from.get_or_insert(index);
        self.request_at = now.plus(REQUEST_INTERVAL);
    }

    /// Returns whether a reply has counted.
    pub(crate) fn has_begun(&self) -> bool {
        self.replies > 0
    }

    /// Records a reply. Returns whether the restart can no longer take effect.
    pub(crate) fn count(&mut self, reply: &StateReply, now: Timestamp) -> bool {
        if self.counts_from.take_if(|from| reply.asked_at >= *from).is_some() {
            self.replies = REPLIES_WITHOUT_EFFECT.min(self.replies + 1);
            self.request_at = now.plus(REQUEST_INTERVAL);
        }
        self.replies >= REPLIES_WITHOUT_EFFECT
    }
}
