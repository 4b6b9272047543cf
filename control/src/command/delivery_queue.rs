//! The queue of open deliveries of one agent.
//!
//! An agent executes every restart that it receives (`docs/internals/agent-protocol.md`, section 4.7). Therefore only the head of
//! the queue is sent, and the next delivery waits until the head has ended. A new restart joins a restart that still
//! waits, and both share one send. The same holds for reconnects. Active responses for an agent without a connection
//! share a send too, because one response to it can contain several tasks.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

use crate::base::{CommandId, Timestamp};
use crate::command::{Attempt, CommandKind, EffectWindow, MessageFormat, Reason};

/// The open deliveries of one agent, and any earlier restart that blocks the next restart. Idle queues are not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeliveryQueue {
    /// Items in the order in which they are sent.
    #[n(0)]
    items: Vec<DeliveryQueueItem>,
    /// An earlier command that may still restart the agent: an unproven restart, an active response or an upgrade. No other
    /// restart is sent until it can no longer take effect. From feature level 11 on, only agents without a connection have it.
    #[n(1)]
    pub(crate) unresolved: Option<EffectWindow>,
}

/// One message to an agent, for one or more commands.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeliveryQueueItem {
    /// Command whose id the message has.
    #[n(0)]
    pub command: CommandId,
    /// Kind of the command.
    #[n(1)]
    pub kind: CommandKind,
    /// Later commands that share the message.
    #[n(2)]
    coalesced: Vec<CommandId>,
    /// State of the current attempt.
    #[n(3)]
    pub(crate) sending: SendState,
    /// Time of the first `err` from the agent, over all attempts.
    #[n(4)]
    pub(crate) first_refused_at: Option<Timestamp>,
    /// Number of attempts.
    #[cbor(n(5), default)]
    pub(crate) attempts: u32,
    /// Reason for the second message format, if it may be sent or was sent.
    #[n(6)]
    pub(crate) fallback_reason: Option<Reason>,
}

/// State of one attempt to send a [`DeliveryQueueItem`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SendState {
    /// The next attempt may start at this time.
    #[n(0)]
    Waiting(#[n(0)] Timestamp),
    /// The owner has the send permit.
    #[n(1)]
    Sent(#[n(0)] Attempt),
}

/// Result of [`DeliveryQueue::add`].
#[derive(Debug)]
pub(crate) struct Added {
    /// Earlier command that shares its send with the new one.
    pub(crate) coalesced_into: Option<CommandId>,
    /// Whether the head is another item, or has another number for its next attempt.
    pub(crate) has_new_head: bool,
    /// Time at which the former head was due, if the new command has become the head.
    pub(crate) displaced: Option<Timestamp>,
}

/// Result of [`DeliveryQueue::take_out`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct TakenOut {
    /// Removed commands that were in the queue, in the order of the request.
    pub(crate) commands: Vec<CommandId>,
    /// New values of [`Delivery::coalesced_into`](crate::Delivery::coalesced_into), for the removed commands and for the remaining
    /// commands whose shared send has a new first command.
    pub(crate) carriers: Vec<(CommandId, Option<CommandId>)>,
    /// Whether the head lost commands.
    pub(crate) of_head: Option<HeadLoss>,
}

/// Commands that the head of a queue lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeadLoss {
    /// Some of its commands.
    Some,
    /// All of its commands, so another item is the head. Contains the time when the former head was due.
    All(Timestamp),
}

impl DeliveryQueue {
    /// Returns the item that is sent now or next.
    pub fn head(&self) -> Option<&DeliveryQueueItem> {
        self.items.first()
    }

    pub(crate) fn head_mut(&mut self) -> Option<&mut DeliveryQueueItem> {
        self.items.first_mut()
    }

    pub(crate) fn remove_head(&mut self) -> Option<DeliveryQueueItem> {
        (!self.items.is_empty()).then(|| self.items.remove(0))
    }

    /// Returns all items, the head first.
    pub(crate) fn items(&self) -> impl Iterator<Item = &DeliveryQueueItem> {
        self.items.iter()
    }

    /// Returns all commands with an open delivery in this queue.
    pub(crate) fn commands(&self) -> impl Iterator<Item = CommandId> {
        self.items.iter().flat_map(DeliveryQueueItem::commands)
    }

    /// Adds a command. `attempts` is the number of earlier attempts, if the agent disconnected after one. `coalesces`
    /// tells whether a command of the same kind that still waits can share its send with this one.
    pub(crate) fn add(
        &mut self,
        command: CommandId,
        kind: CommandKind,
        attempts: u32,
        coalesces: bool,
        now: Timestamp,
    ) -> Added {
        let carries = |item: &DeliveryQueueItem| item.kind == kind && item.sent().is_none();
        if let Some(place) = self.items.iter().position(carries).filter(|_| coalesces) {
            let carrier = &mut self.items[place];
            carrier.coalesced.push(command);
            let is_renumbered = carrier.attempts < attempts;
            carrier.attempts = carrier.attempts.max(attempts);
            let (coalesced_into, has_new_head) = (Some(carrier.command), is_renumbered && place == 0);
            return Added { coalesced_into, has_new_head, displaced: None };
        }
        // An upgrade may wait for hours until the agent receives its package. Other commands do not wait for that.
        let is_unsent_upgrade =
            |other: &DeliveryQueueItem| other.kind == CommandKind::Upgrade && other.sent().is_none();
        let place = self.items.iter().position(is_unsent_upgrade).filter(|_| kind != CommandKind::Upgrade);
        let place = place.unwrap_or(self.items.len());
        let previous = self.items.first_mut().filter(|_| place == 0);
        let displaced = previous.map(|head| {
            let due = head.due();
            head.sending = SendState::Waiting(now);
            due
        });
        self.items.reserve_exact(1); // most queues have one item, and a vector starts with capacity for four
        self.items.insert(place, DeliveryQueueItem { attempts, ..DeliveryQueueItem::new(command, kind, now) });
        Added { coalesced_into: None, has_new_head: place == 0, displaced }
    }

    /// Returns whether the queue needs no storage.
    pub(crate) fn is_idle(&self) -> bool {
        self.items.is_empty() && self.unresolved.is_none()
    }

    /// Removes commands in this order. If others share the send of a removed command, the first of them replaces it.
    ///
    /// Thousands of commands may share one send and end together. Therefore the new values of `coalesced_into` are
    /// computed once, at the end.
    pub(crate) fn take_out(&mut self, commands: &[CommandId]) -> TakenOut {
        let order: BTreeMap<_, _> = commands.iter().enumerate().map(|(place, command)| (*command, place)).collect();
        let mut out = TakenOut::default();
        let mut places = Vec::new();
        let mut is_head = true;
        self.items.retain_mut(|item| {
            let mut leaving: Vec<usize> = item.commands().filter_map(|command| order.get(&command)).copied().collect();
            leaving.sort_unstable();
            let stays =
                leaving.is_empty() || item.lose(leaving.iter().map(|place| commands[*place]), &mut out.carriers);
            if is_head && !leaving.is_empty() {
                out.of_head = Some(if stays { HeadLoss::Some } else { HeadLoss::All(item.due()) });
            }
            is_head = false;
            places.append(&mut leaving);
            stays
        });
        places.sort_unstable();
        out.commands = places.into_iter().map(|place| commands[place]).collect();
        out
    }

    /// Returns whether the head waits for the end of an earlier restart.
    pub(crate) fn is_blocked(&self) -> bool {
        self.unresolved.is_some() && self.head().is_some_and(|head| head.kind == CommandKind::Restart)
    }

    /// Returns the effect window of the current send or of the unresolved command.
    pub(crate) fn watch_mut(&mut self) -> Option<&mut EffectWindow> {
        let sent = self.items.first_mut().and_then(DeliveryQueueItem::sent_mut);
        sent.and_then(Attempt::window_mut).or(self.unresolved.as_mut())
    }

    /// Moves every timestamp after `now` back to `now`.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        self.unresolved.iter_mut().for_each(|window| window.rewind(now));
        for item in &mut self.items {
            now.cap(&mut item.first_refused_at);
            match &mut item.sending {
                SendState::Waiting(from) => now.cap([from]),
                SendState::Sent(sent) => sent.rewind(now),
            }
        }
    }
}

impl DeliveryQueueItem {
    pub(crate) fn new(command: CommandId, kind: CommandKind, from: Timestamp) -> Self {
        let sending = SendState::Waiting(from);
        let (coalesced, first_refused_at, attempts, fallback_reason) = (Vec::new(), None, 0, None);
        Self { command, kind, coalesced, sending, first_refused_at, attempts, fallback_reason }
    }

    /// Returns the number of attempts.
    pub fn attempts(&self) -> u32 {
        self.attempts
    }

    /// Returns the message format of the current attempt, if there is one.
    pub fn format(&self) -> Option<MessageFormat> {
        self.sent().map(|sent| sent.format.unwrap_or(self.kind.format()))
    }

    /// Returns whether the first message format was sent and the owner may send the second one.
    pub(crate) fn is_falling_back(&self) -> bool {
        self.fallback_reason.is_some() && self.format() == Some(self.kind.format())
    }

    /// Returns the current attempt, if the message was sent.
    pub fn sent(&self) -> Option<&Attempt> {
        match &self.sending {
            SendState::Waiting(_) => None,
            SendState::Sent(sent) => Some(sent),
        }
    }

    pub(crate) fn sent_mut(&mut self) -> Option<&mut Attempt> {
        match &mut self.sending {
            SendState::Waiting(_) => None,
            SendState::Sent(sent) => Some(sent),
        }
    }

    /// Returns all commands of the item. The first one is the one whose id the message has.
    pub fn commands(&self) -> impl Iterator<Item = CommandId> {
        std::iter::once(self.command).chain(self.coalesced.iter().copied())
    }

    /// Removes commands from the item: see [`DeliveryQueue::take_out`]. Returns `false` if none is left.
    fn lose(
        &mut self,
        leaving: impl Iterator<Item = CommandId>,
        carriers: &mut Vec<(CommandId, Option<CommandId>)>,
    ) -> bool {
        let (mut carrier, mut gone) = (Some(self.command), BTreeSet::new());
        let mut others = std::mem::take(&mut self.coalesced).into_iter();
        for command in leaving {
            gone.insert(command);
            if carrier == Some(command) {
                carriers.push((command, None));
                carrier = others.find(|other| !gone.contains(other));
            } else {
                carriers.push((command, carrier));
            }
        }
        let Some(carrier) = carrier else { return false };
        self.coalesced = others.filter(|other| !gone.contains(other)).collect();
        if carrier != self.command {
            self.command = carrier;
            carriers.push((carrier, None));
            carriers.extend(self.coalesced.iter().map(|other| (*other, Some(carrier))));
        }
        true
    }

    /// Returns when the timer of the item is due.
    pub(crate) fn due(&self) -> Timestamp {
        match &self.sending {
            SendState::Waiting(from) => *from,
            SendState::Sent(sent) => sent.due(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(number: u64) -> CommandId {
        CommandId::new(number)
    }

    fn item(carrier: u64, coalesced: &[u64]) -> DeliveryQueueItem {
        let coalesced = coalesced.iter().copied().map(command).collect();
        DeliveryQueueItem {
            coalesced,
            ..DeliveryQueueItem::new(command(carrier), CommandKind::Restart, Timestamp::from_millis(carrier))
        }
    }

    /// Removes commands together and one after the other, and compares the results. The queue contains 1, shared with
    /// 3, 2 and 5, and 4, shared with 6.
    fn taken_out(commands: &[u64]) -> (DeliveryQueue, TakenOut) {
        let queue = DeliveryQueue { items: vec![item(1, &[3, 2, 5]), item(4, &[6])], unresolved: None };
        let commands: Vec<_> = commands.iter().copied().map(command).collect();
        let (mut at_once, mut one_by_one) = (queue.clone(), queue);
        let out = at_once.take_out(&commands);
        let mut carriers = BTreeMap::new();
        for command in &commands {
            carriers.extend(one_by_one.take_out(&[*command]).carriers);
        }
        assert_eq!(at_once, one_by_one);
        assert_eq!(out.carriers.iter().copied().collect::<BTreeMap<_, _>>(), carriers, "{commands:?}");
        (at_once, out)
    }

    #[test]
    fn removal_moves_coalesced_commands_to_the_first_remaining() {
        let (queue, out) = taken_out(&[1, 3]);
        assert_eq!(queue.items, [DeliveryQueueItem { sending: item(1, &[]).sending, ..item(2, &[5]) }, item(4, &[6])]);
        let expected = [(1, None), (3, None), (2, None), (5, Some(2))];
        assert_eq!(out.carriers, expected.map(|(one, carrier)| (command(one), carrier.map(command))));
        assert_eq!(out.of_head, Some(HeadLoss::Some));
    }

    #[test]
    fn batch_removal_equals_single_removals_in_any_order() {
        let orders = [&[2, 1][..], &[3, 1, 2], &[6], &[4], &[5, 3, 2, 1], &[6, 4, 2], &[4, 6, 1, 3, 2, 5], &[7]];
        orders.into_iter().for_each(|commands| _ = taken_out(commands));
        let (queue, out) = taken_out(&[5, 4, 3, 1, 2]);
        assert_eq!(queue.items, [DeliveryQueueItem { sending: item(4, &[]).sending, ..item(6, &[]) }]);
        assert_eq!(out.commands, [5, 4, 3, 1, 2].map(command));
        assert_eq!(out.of_head, Some(HeadLoss::All(Timestamp::from_millis(1))));
    }
}
