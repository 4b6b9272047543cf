//! Events that wait for the next batch (`docs/internals/agent-protocol-5.md`, section 4.1).

use std::collections::VecDeque;
use std::time::Duration;

use super::process::Attempts;

/// Size at which a batch is sent at once, in bytes.
const BATCH_BYTES: usize = 1 << 20;

/// Size of all events that an agent holds, in bytes. It drops newer ones.
const MAX_BYTES: usize = 4 * BATCH_BYTES;

/// Events of one process, oldest first.
#[derive(Debug)]
pub(super) struct EventQueue {
    /// Attempts to send the next batch, if there are events.
    pub(super) attempts: Attempts,
    /// Events as lines of a batch.
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// Largest number of events in the next batch.
    limit: usize,
    /// Number of events in the batch that is being sent.
    sent: usize,
}

impl Default for EventQueue {
    fn default() -> Self {
        Self { attempts: Attempts::default(), lines: VecDeque::new(), bytes: 0, limit: usize::MAX, sent: 0 }
    }
}

impl EventQueue {
    /// Returns whether there are no events.
    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// Adds an event with the format `queue:location:message`. The batch is sent after `delay`, or at once if it is
    /// full. Returns `false` if there is no space.
    pub(super) fn push(&mut self, event: &[u8], now: Duration, delay: Duration) -> bool {
        let line = line(event);
        if self.bytes + line.len() > MAX_BYTES {
            return false;
        }
        if self.lines.is_empty() {
            self.attempts = Attempts::at(now + delay);
        }
        let was_full = self.bytes >= BATCH_BYTES;
        self.bytes += line.len();
        self.lines.push_back(line);
        if !was_full && self.bytes >= BATCH_BYTES {
            self.attempts.due = now;
        }
        true
    }

    /// Returns the next batch: the line `head`, and then the oldest events.
    pub(super) fn batch(&mut self, head: &str) -> Vec<u8> {
        let mut batch = format!("H {head}\n").into_bytes();
        self.sent = 0;
        for line in self.lines.iter().take(self.limit) {
            if self.sent > 0 && batch.len() + line.len() > BATCH_BYTES {
                break;
            }
            batch.extend_from_slice(line);
            self.sent += 1;
        }
        batch
    }

    /// Removes the events of the batch. The next batch is sent after `delay`. Returns the number of removed events.
    pub(super) fn remove_sent(&mut self, now: Duration, delay: Duration) -> usize {
        let sent = std::mem::take(&mut self.sent);
        self.bytes -= self.lines.drain(..sent).map(|line| line.len()).sum::<usize>();
        self.limit = usize::MAX;
        self.attempts = Attempts::at(if self.bytes >= BATCH_BYTES { now } else { now + delay });
        sent
    }

    /// Halves the batch, because it was too large. Returns `false` if it has a single event.
    pub(super) fn halve(&mut self) -> bool {
        self.limit = self.sent / 2;
        self.limit > 0
    }
}

/// Returns the line of an event. After each line feed inside the event, it has a space.
fn line(event: &[u8]) -> Vec<u8> {
    let mut line = b"E ".to_vec();
    for byte in event {
        line.push(*byte);
        if *byte == b'\n' {
            line.push(b' ');
        }
    }
    line.push(b'\n');
    line
}

#[cfg(test)]
mod tests {
    use muster_control::AgentId;
    use muster_wazuh::v5::parse_events;

    use super::*;

    const HEAD: &str = r#"{"wazuh":{"agent":{"id":"001"}}}"#;
    const DELAY: Duration = Duration::from_secs(10);

    fn messages(batch: &[u8]) -> Vec<String> {
        let events = parse_events(batch, AgentId::new(1)).unwrap();
        events.iter().map(|event| String::from_utf8_lossy(&event.message).into_owned()).collect()
    }

    #[test]
    fn a_node_reads_the_events_as_they_were_added() {
        let mut queue = EventQueue::default();
        for event in ["1:log:one", "1:log:two\n\n lines\n"] {
            assert!(queue.push(event.as_bytes(), Duration::ZERO, DELAY));
        }
        assert_eq!(messages(&queue.batch(HEAD)), ["one", "two\n\n lines\n"]);
        assert_eq!((queue.remove_sent(Duration::ZERO, DELAY), queue.is_empty(), queue.bytes), (2, true, 0));
    }

    #[test]
    fn a_full_batch_is_sent_at_once_and_a_full_queue_drops_new_events() {
        let (mut queue, event) = (EventQueue::default(), [b'x'; 300 << 10]);
        let added = (0..20).filter(|_| queue.push(&event, Duration::ZERO, DELAY)).count();
        assert_eq!((added, queue.attempts.due), (13, Duration::ZERO));
        queue.batch(HEAD);
        assert_eq!((queue.remove_sent(Duration::ZERO, DELAY), queue.attempts.due), (3, Duration::ZERO));
    }

    #[test]
    fn a_batch_that_is_too_large_is_halved_until_one_event_is_left() {
        let mut queue = EventQueue::default();
        for event in ["1:log:a", "1:log:b", "1:log:c"] {
            queue.push(event.as_bytes(), Duration::ZERO, DELAY);
        }
        queue.batch(HEAD);
        assert!(queue.halve());
        assert_eq!(messages(&queue.batch(HEAD)), ["a"]);
        assert!(!queue.halve());
        assert_eq!(queue.remove_sent(Duration::ZERO, DELAY), 1);
        assert_eq!(messages(&queue.batch(HEAD)), ["b", "c"]);
    }
}
