//! Messages that wait for the reply to a challenge, and the rule that says which of them are forwarded.
//!
//! An agent that uses UDP does not notice when its node restarts or the floating address moves, and its events arrive
//! without a session. An agent that starts from a disk snapshot sends events with used numbers. A recording looks the
//! same in both cases. So the node holds such messages, and releases a message only if all of this is true:
//!
//! 1. **The agent is there.** The reply to the challenge came from the same address and port, and went to the same
//!    address of this host.
//! 2. **The number leads up to that of the reply,** without a gap as wide as the replay window, and within
//!    [`REACH`]. The reply is new, and an agent numbers its messages in order.
//! 3. **The number is not known to be used.** It is higher than the agent's last startup, and than all numbers that this
//!    node has accepted. This is skipped if the reply or a startup shows that the agent's counter was reset. A startup
//!    from the socket of the agent's current session does not count, because agents open a new socket for each one.
//!
//! The replay window then continues from the first released number, and refuses all lower ones. So a recording is
//! dropped on the agent's node by the window, and on another node or after a restart by rule 1.
//!
//! One case remains, because nodes do not share the number of each event. An attacker who forges the agent's address
//! and port, between a real move or restart and the agent's reply, can have the agent's latest events forwarded a second
//! time: once, and at most [`MAX_MESSAGES`]. The alternative would be to lose events in every move. Such events have no
//! effect on a session, unless the session had ended and its startup is among them: this looks exactly like a start from a
//! snapshot. An attacker who can pass challenges on to the agent can replay a whole session anyway.

use std::collections::BTreeMap;

use muster_control::AgentId;
use muster_wazuh::v4::SequenceNumber;

use super::backlog::{Backlog, Reserved};
use super::replay_window::WIDTH;
use crate::v4::channel::challenge::Message;

/// Largest number of messages that wait for one challenge. An agent sends at most 500 events per second by default.
pub(super) const MAX_MESSAGES: usize = 2_048;

/// Largest distance between the number of a released message and that of the reply.
const REACH: u64 = MAX_MESSAGES as u64 + WIDTH;

/// Messages of one sender, by their numbers.
#[derive(Default)]
pub(super) struct HeldMessages {
    messages: BTreeMap<u64, (Message, Option<Reserved>)>,
    /// Number of events for which there was no space.
    overflow: u64,
}

/// Messages that lead up to the reply.
pub(super) struct Run {
    /// The messages, in order of their numbers.
    pub(super) messages: Vec<Message>,
    /// Number of events that probably belonged to the run, and for which there was no space.
    pub(super) overflow: u64,
}

impl HeldMessages {
    /// Stores a message. If there is no space, the lowest number gives way, so a recording displaces no new message.
    pub(super) fn add(&mut self, agent: AgentId, message: Message, space: &Backlog) {
        let number = message.sequence.get();
        if self.messages.contains_key(&number) {
            return;
        }
        loop {
            let reserved = (self.messages.len() < MAX_MESSAGES).then(|| space.reserve(agent, message.payload.len()));
            let reserved = reserved.flatten();
            // A startup always fits, so that other senders cannot keep an agent from connecting.
            if reserved.is_some() || (self.messages.is_empty() && !message.is_event()) {
                self.messages.insert(number, (message, reserved));
                return;
            }
            match self.messages.first_entry().filter(|lowest| *lowest.key() < number) {
                Some(lowest) => self.overflow += u64::from(lowest.remove().0.is_event()),
                None => return self.overflow += u64::from(message.is_event()),
            }
        }
    }

    /// Returns the number of events that the sender has sent.
    pub(super) fn events(&self) -> u64 {
        self.overflow + self.messages.values().filter(|(message, _)| message.is_event()).count() as u64
    }

    /// Returns the messages that rule 2 permits.
    pub(super) fn leading_to(self, reply: SequenceNumber) -> Run {
        let reach = |end: u64, next: &u64| {
            if end.abs_diff(*next) < WIDTH && reply.get().abs_diff(*next) <= REACH { *next } else { end }
        };
        let first = self.messages.range(..reply.get()).rev().map(|(number, _)| number).fold(reply.get(), reach);
        let last = self.messages.range(reply.get()..).map(|(number, _)| number).fold(reply.get(), reach);
        let has_older = self.messages.range(..first).next().is_some();
        let run = self.messages.into_iter().filter(|(number, _)| (first..=last).contains(number));
        Run {
            messages: run.map(|(_, (message, _))| message).collect(),
            overflow: if has_older { 0 } else { self.overflow },
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_control::LogIndex;
    use muster_wazuh::v4::Numbering;

    use super::*;

    fn sequence(local: u16) -> SequenceNumber {
        Numbering { global: 0, local, noise: 0 }.sequence()
    }

    /// Returns the numbers of the released events, and the number of lost ones.
    fn released(arrivals: impl IntoIterator<Item = u16>, reply: u16, bytes: usize) -> (Vec<u64>, u64) {
        let (mut held, space) = (HeldMessages::default(), Backlog::new(bytes, usize::MAX));
        for local in arrivals {
            let message = Message { sequence: sequence(local), at: LogIndex::default(), payload: b"1:a:b".to_vec() };
            held.add(AgentId::new(1), message, &space);
        }
        let run = held.leading_to(sequence(reply));
        (run.messages.iter().map(|message| message.sequence.get()).collect(), run.overflow)
    }

    #[test]
    fn only_numbers_that_lead_to_the_reply_are_released() {
        let arrivals = [5, 6, 900, 1_001, 999, 999, 1_003, 1_131, 772];
        assert_eq!(released(arrivals, 1_002, 1 << 20), (vec![900, 999, 1_001, 1_003], 0));
    }

    #[test]
    fn sparse_recording_does_not_reach_far_back() {
        let (numbers, _) = released((100..9_000).step_by(100), 9_000, 1 << 20);
        assert_eq!(numbers.first(), Some(&6_900));
    }

    #[test]
    fn recording_displaces_no_new_event_and_is_no_loss() {
        let arrivals = (1..3_000).chain([5_000, 5_001]).chain(1..3_000);
        assert_eq!(released(arrivals, 5_002, 1 << 20), (vec![5_000, 5_001], 0));
    }

    #[test]
    fn events_above_the_limits_are_counted() {
        let (numbers, lost) = released(1..=3_000, 3_001, 1 << 20);
        assert_eq!((numbers.len(), lost), (MAX_MESSAGES, 3_000 - MAX_MESSAGES as u64));
        assert_eq!(released(1..=5, 6, 10), (vec![4, 5], 3));
    }
}
