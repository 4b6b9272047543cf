//! Counts the messages of one connection, for the statistics that Wazuh's API has for each agent.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

/// Labels of the metrics for received and sent messages. A label belongs to one direction.
const KINDS: [&str; 11] = [
    "event",
    "started",
    "keepalive",
    "answer",
    "shutdown",
    "startup",
    "ack",
    "active_response",
    "request",
    "sca",
    "group_files",
];

/// Number of messages of each kind.
#[derive(Debug, Default)]
pub(crate) struct MessageCounts([AtomicU64; KINDS.len()]);

impl MessageCounts {
    /// Counts a message. Other kinds than [`KINDS`] are ignored.
    pub(crate) fn count(&self, kind: &str) {
        if let Some(position) = KINDS.iter().position(|known| *known == kind) {
            self.0[position].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the number of received events.
    pub(crate) fn events(&self) -> u64 {
        self.0[0].load(Ordering::Relaxed)
    }

    pub(crate) fn by_kind(&self) -> BTreeMap<String, u64> {
        KINDS.iter().zip(&self.0).map(|(kind, count)| ((*kind).to_owned(), count.load(Ordering::Relaxed))).collect()
    }
}
