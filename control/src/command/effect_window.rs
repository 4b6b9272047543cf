//! The time in which an agent may still execute a message that it was sent.

use minicbor::{Decode, Encode};

use crate::base::{Millis, Timestamp};

/// Time after which an active agent has started to execute every command that it has read: 60 s. A restart takes
/// seconds. Behind four others or a slow stop it takes up to a minute (`docs/internals/agent-protocol.md`, section 4.7).
pub(crate) const CARRIED_OUT_WITHIN: Millis = Millis::from_secs(60);

/// Time after the send permit in which the owner writes the message, by its own cluster clock. After that, it returns
/// the permit unused.
pub const WRITE_WITHIN: Millis = Millis::from_secs(8);

/// Time after the send permit from which a keepalive is later than the message. It is [`WRITE_WITHIN`] and 2 s for
/// clock differences between nodes. Replicas of all versions must use the same value.
const WRITTEN_WITHIN: Millis = Millis::from_secs(10);

/// Estimates from keepalives when a sent message can no longer take effect. It serves agents without a connection, and logs
/// below feature level 11.
///
/// The window ends with two keepalives that arrived after the send, [`CARRIED_OUT_WITHIN`] apart. This assumes that the
/// message does not wait in the network meanwhile. [`ReplyWatch`](super::ReplyWatch) does not need this assumption.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct EffectWindow {
    /// Time of the send permit.
    #[n(0)]
    since: Timestamp,
    /// Time of the first keepalive that the agent sent after the message.
    #[n(1)]
    awake_at: Option<Timestamp>,
    /// Whether the second keepalive has arrived.
    #[n(2)]
    is_over: bool,
}

impl EffectWindow {
    pub(crate) const fn since(since: Timestamp) -> Self {
        Self { since, awake_at: None, is_over: false }
    }

    /// Records a keepalive. The timestamp is that of the owner. The cluster clock would add the time until the update
    /// was committed.
    pub(crate) fn keepalive(&mut self, at: Timestamp) {
        match self.awake_at {
            None if at >= self.since.plus(WRITTEN_WITHIN) => self.awake_at = Some(at),
            Some(awake_at) if at.since(awake_at) >= CARRIED_OUT_WITHIN => self.is_over = true,
            _ => {}
        }
    }

    /// Returns whether the message can no longer take effect.
    pub(crate) const fn is_over(&self) -> bool {
        self.is_over
    }

    /// Moves every timestamp after `now` back to `now`.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        now.cap(self.awake_at.iter_mut().chain([&mut self.since]));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_keepalives_a_minute_apart_end_the_effect_window() {
        let at = |millis| Timestamp::from_millis(1_000_000 + millis);
        let ends = |keepalives: &[u64]| {
            let mut watch = EffectWindow::since(at(0));
            keepalives.iter().for_each(|millis| watch.keepalive(at(*millis)));
            watch.is_over()
        };
        assert!(ends(&[10_000, 70_000]));
        assert!(ends(&[9_000, 10_000, 30_000, 70_000, 70_001]));
        assert!(!ends(&[9_999, 70_000]), "the first may have been sent before the message arrived");
        assert!(!ends(&[11_000, 70_000]));
        assert!(!ends(&[1_000_000]), "a machine that just resumed may have sent it");
    }
}
