//! Limits the bytes of a push that the agent has not read yet.
//!
//! The kernel and load balancers accept megabytes for a slow agent, and later commands would wait behind them. So each
//! part of a push ends with a harmless request, whose reply shows that the agent has read the part
//! (`docs/internals/agent-protocol.md`, section 4.8).
//!
//! The closing message waits for these replies. The agent reloads when it reads that message, and active responses are
//! held from the moment at which it is sent, so the two must be close together on a slow line too.

use std::time::Duration;

use muster_wazuh::v4::{RequestNumber, ToAgent};
use tokio::time::Instant;

use crate::v4::session::BundlePush;

/// Size of a part on the wire. A smaller bundle needs no request.
const PART_BYTES: usize = 32 * 1024;

/// Number of parts that may be unanswered. With two, the line stays busy while a reply is on its way.
const WINDOW_PARTS: u32 = 2;

/// Time without a reply after which one more part is sent, because an agent whose request thread hangs still needs its
/// files. This is 4 KiB per second, so no queue builds up on a line of 56 kbit/s.
const REPLY_TIMEOUT: Duration = Duration::from_secs(8);

/// Time in which the socket must accept a part. Otherwise an agent that reads a few bytes from time to time could block
/// one of the node's pushes for hours.
const WRITE_TIMEOUT: Duration = Duration::from_secs(16);

/// Flow control of one push over TCP.
#[derive(Debug)]
pub(super) struct PushWindow {
    /// Random part of the request numbers. Agents ignore a request while an earlier one with its number is pending.
    id: u32,
    /// Bytes of the current part.
    bytes: usize,
    /// Number of complete parts.
    sent: u32,
    /// Number of parts that the agent is known to have read.
    answered: u32,
    /// Number of parts that may be sent.
    allowed: u32,
    /// Last change of one of these numbers.
    changed_at: Instant,
    /// The closing message, while it waits for replies.
    closing: Option<Vec<u8>>,
}

impl PushWindow {
    /// Returns the window of a push that starts now.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            id: rand::random(),
            bytes: 0,
            sent: 0,
            answered: 0,
            allowed: WINDOW_PARTS,
            changed_at: now,
            closing: None,
        }
    }

    /// Returns whether the next message of the push may be sent.
    pub(super) fn is_open(&self) -> bool {
        if self.closing.is_some() { self.answered == self.sent } else { self.sent < self.allowed }
    }

    /// Returns the next message of the push, if it may be sent now.
    pub(super) fn next_message(&mut self, bundle: &mut BundlePush) -> Option<Vec<u8>> {
        let message = self.is_open().then(|| self.closing.take().or_else(|| bundle.next_message()))??;
        let is_replying = self.allowed <= self.answered + WINDOW_PARTS;
        if bundle.is_over() && is_replying && self.answered < self.sent {
            self.closing = Some(message);
            return None;
        }
        Some(message)
    }

    /// Returns whether all messages of the push have been taken.
    pub(super) fn is_over(&self, bundle: &BundlePush) -> bool {
        bundle.is_over() && self.closing.is_none()
    }

    /// Counts a message of the push. If it completes a part, returns the request that must follow it.
    pub(super) fn add(&mut self, bytes: usize, now: Instant) -> Option<Vec<u8>> {
        self.bytes += bytes;
        if self.bytes < PART_BYTES {
            return None;
        }
        (self.bytes, self.sent, self.changed_at) = (0, self.sent + 1, now);
        let number = format!("{}{}", self.prefix(), self.sent);
        Some(ToAgent::state_query(RequestNumber::new(&number).expect("a short word")).encode())
    }

    /// Handles a reply of the agent. Its content does not matter, and replies to other requests are ignored.
    pub(super) fn replied(&mut self, number: RequestNumber<'_>, now: Instant) {
        let part = number.as_str().strip_prefix(&self.prefix()).and_then(|part| part.parse::<u32>().ok());
        if let Some(part) = part.filter(|part| self.answered < *part && *part <= self.sent) {
            (self.answered, self.allowed, self.changed_at) = (part, self.allowed.max(part + WINDOW_PARTS), now);
        }
    }

    /// Opens the window for one part if a reply is overdue.
    pub(super) fn tick(&mut self, now: Instant) {
        if self.opens_at().is_some_and(|at| at <= now) {
            (self.allowed, self.changed_at) = (self.allowed + 1, now);
            if self.closing.is_some() {
                self.answered = self.sent;
            }
        }
    }

    /// Returns the time at which a closed window opens without a reply.
    pub(super) fn opens_at(&self) -> Option<Instant> {
        (!self.is_open()).then(|| self.changed_at + REPLY_TIMEOUT)
    }

    /// Returns the time at which the agent counts as too slow, if the socket has not accepted the current part by then.
    pub(super) fn stalls_at(&self) -> Option<Instant> {
        self.is_open().then(|| self.changed_at + WRITE_TIMEOUT)
    }

    fn prefix(&self) -> String {
        format!("w{:08x}-", self.id)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const MESSAGE: usize = 1024;

    /// Sends messages until the window closes. Returns the numbers of the requests.
    fn fill(window: &mut PushWindow, now: Instant) -> Vec<String> {
        window.tick(now);
        let mut numbers = Vec::new();
        while window.is_open() {
            if let Some(payload) = window.add(MESSAGE, now) {
                let ToAgent::Request { number, .. } = ToAgent::decode(&payload) else { panic!("no request") };
                numbers.push(number.to_string());
            }
        }
        numbers
    }

    fn reply(window: &mut PushWindow, number: &str, now: Instant) {
        window.replied(RequestNumber::new(number).unwrap(), now);
    }

    /// Pushes 1.5 MB over a line of this speed. Returns the seconds that this takes, and the longest queue in parts.
    fn transfer(bytes_per_second: usize, has_replies: bool) -> (u64, usize) {
        let start = Instant::now();
        let (mut window, mut queue, mut longest, mut read) = (PushWindow::new(start), VecDeque::new(), 0, 0);
        for tenth in 0.. {
            let now = start + Duration::from_millis(100 * tenth);
            queue.extend(fill(&mut window, now));
            longest = longest.max(queue.len());
            let parts_before = read / PART_BYTES;
            read += if queue.is_empty() { 0 } else { bytes_per_second / 10 };
            if read / PART_BYTES > parts_before
                && let Some(number) = queue.pop_front().filter(|_| has_replies)
            {
                reply(&mut window, &number, now);
            }
            if read >= 1_500_000 {
                return (tenth / 10, longest);
            }
        }
        unreachable!("the transfer ends")
    }

    #[test]
    fn small_bundle_needs_no_request() {
        let now = Instant::now();
        assert_eq!(PushWindow::new(now).add(PART_BYTES - 1, now), None);
    }

    #[test]
    fn only_a_new_reply_of_this_push_opens_the_window() {
        let now = Instant::now();
        let (mut window, mut other) = (PushWindow::new(now), PushWindow::new(now));
        other.id = !window.id;
        let numbers = fill(&mut window, now);
        assert_eq!(numbers.len(), 2);
        for foreign in [&fill(&mut other, now)[0], &format!("{}3", window.prefix()), "s7-00000001"] {
            reply(&mut window, foreign, now);
            assert!(!window.is_open(), "{foreign}");
        }
        reply(&mut window, &numbers[1], now);
        assert_eq!(fill(&mut window, now).len(), 2, "the agent has read the earlier part too");
        let later = now + REPLY_TIMEOUT / 2;
        numbers.iter().for_each(|number| reply(&mut window, number, later));
        assert_eq!(window.opens_at(), Some(now + REPLY_TIMEOUT));
    }

    #[test]
    fn closing_message_waits_for_the_reply_or_its_timeout() {
        let now = Instant::now();
        for is_answered in [true, false] {
            let content = muster_control::FileContent::new(vec![b'x'; PART_BYTES + 2_000]);
            let (mut window, mut bundle) = (PushWindow::new(now), BundlePush::new("merged.mg", "0", [content]));
            while let Some(message) = window.next_message(&mut bundle) {
                assert_ne!(ToAgent::decode(&message), ToAgent::FileClose);
                window.add(message.len(), now);
            }
            assert!(!window.is_over(&bundle));
            if is_answered {
                let number = format!("{}1", window.prefix());
                reply(&mut window, &number, now);
            } else {
                window.tick(now + REPLY_TIMEOUT);
            }
            assert_eq!(window.next_message(&mut bundle), Some(ToAgent::FileClose.encode()));
            assert!(window.is_over(&bundle));
        }
    }

    #[test]
    fn slow_line_is_used_fully_with_a_short_queue() {
        assert_eq!(transfer(7_000, true), (1_500_000 / 7_000, 2));
    }

    #[test]
    fn late_replies_do_not_widen_the_window() {
        assert_eq!(transfer(3_000, true).1, 3);
    }

    #[test]
    fn agent_without_replies_gets_the_minimum_rate() {
        let (seconds, longest) = transfer(7_000, false);
        assert!((340..=1_500_000 / 4_096).contains(&seconds) && longest == 2, "{seconds} s, {longest} parts");
    }

    #[test]
    fn push_stalls_only_while_the_window_is_open() {
        let now = Instant::now();
        let mut window = PushWindow::new(now);
        window.add(MESSAGE, now + WRITE_TIMEOUT / 2);
        assert_eq!(window.stalls_at(), Some(now + WRITE_TIMEOUT), "a few bytes are no progress");
        fill(&mut window, now);
        assert_eq!(window.stalls_at(), None);
    }
}
