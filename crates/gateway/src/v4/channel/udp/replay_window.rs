//! Detects repeated datagrams (`docs/internals/agent-protocol.md`, section 3.7). The network may duplicate or delay a datagram,
//! and an attacker may send a recorded one again.

use muster_wazuh::v4::SequenceNumber;

/// Width of the window. A datagram that is further behind the newest one counts as repeated.
pub(super) const WIDTH: u64 = u128::BITS as u64;

/// Sequence numbers that one agent has used.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ReplayWindow {
    newest: SequenceNumber,
    /// Bit n is set if the message with the number `newest - n` has arrived.
    came: u128,
    /// Highest sequence number before the agent's counters were reset.
    used: u64,
}

/// Result of the check of a sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplayCheck {
    /// The number is higher than all earlier ones, so the agent has just sent the message.
    Fresh,
    /// The number is lower than the newest one and has not been used before.
    Late,
    /// The number has been used before, or it is outside the window.
    Repeated,
}

impl ReplayWindow {
    /// Continues from `sequence` after the agent has proved its key. `used` is the highest number that it may have used
    /// before.
    pub(super) fn continue_from(&mut self, sequence: SequenceNumber, used: u64) {
        let used = used.max(self.used).max(self.newest.get());
        *self = Self { newest: sequence, came: 1, used };
    }

    /// Returns the highest number that has arrived.
    pub(super) fn newest(&self) -> u64 {
        self.newest.get()
    }

    /// Returns the result of [`ReplayWindow::check`], and records nothing.
    pub(super) fn peek(mut self, sequence: SequenceNumber) -> ReplayCheck {
        self.check(sequence)
    }

    /// Returns whether the agent reuses numbers after a reset. A higher number may then belong to a recorded message.
    pub(super) fn is_behind(&self) -> bool {
        self.newest.get() < self.used
    }

    /// Checks the sequence number of a decrypted message, and records it.
    pub(super) fn check(&mut self, sequence: SequenceNumber) -> ReplayCheck {
        if let Some(ahead) = sequence.get().checked_sub(self.newest.get()).filter(|ahead| *ahead > 0) {
            if self.is_behind() && ahead >= WIDTH {
                return ReplayCheck::Repeated;
            }
            self.came = u32::try_from(ahead).ok().and_then(|ahead| self.came.checked_shl(ahead)).unwrap_or(0) | 1;
            self.newest = sequence;
            return ReplayCheck::Fresh;
        }
        let behind = self.newest.get() - sequence.get();
        if behind >= WIDTH || self.came & (1 << behind) != 0 {
            return ReplayCheck::Repeated;
        }
        self.came |= 1 << behind;
        ReplayCheck::Late
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use muster_wazuh::v4::Numbering;
    use proptest::prelude::*;

    use super::*;

    fn sequence(global: u64, local: u16) -> SequenceNumber {
        Numbering { global, local, noise: 0 }.sequence()
    }

    #[test]
    fn repeated_and_late_datagrams_are_distinguished() {
        let mut window = ReplayWindow::default();
        for (local, check) in [
            (10, ReplayCheck::Fresh),
            (11, ReplayCheck::Fresh),
            (14, ReplayCheck::Fresh),
            (13, ReplayCheck::Late),
            (13, ReplayCheck::Repeated),
            (14, ReplayCheck::Repeated),
            (10, ReplayCheck::Repeated),
            (12, ReplayCheck::Late),
        ] {
            assert_eq!(window.check(sequence(0, local)), check, "{local}");
        }
    }

    #[test]
    fn counter_below_the_window_counts_as_repeated() {
        let mut window = ReplayWindow::default();
        assert_eq!(window.check(sequence(0, 1000)), ReplayCheck::Fresh);
        assert_eq!(window.check(sequence(0, 999 - 126)), ReplayCheck::Late);
        assert_eq!(window.check(sequence(0, 999 - 127)), ReplayCheck::Repeated);
    }

    #[test]
    fn window_continues_across_a_local_counter_wrap() {
        let mut window = ReplayWindow::default();
        assert_eq!(window.check(sequence(4, 9_997)), ReplayCheck::Fresh);
        assert_eq!(window.check(sequence(5, 1)), ReplayCheck::Fresh);
        assert_eq!(window.check(sequence(4, 9_996)), ReplayCheck::Late);
        assert_eq!(window.check(sequence(4, 9_997)), ReplayCheck::Repeated);
    }

    #[test]
    fn counter_after_a_reset_cannot_jump_ahead() {
        let mut window = ReplayWindow::default();
        assert_eq!(window.check(sequence(0, 300)), ReplayCheck::Fresh);
        window.continue_from(sequence(0, 100), 0);
        for (local, check, is_behind) in [
            (100, ReplayCheck::Repeated, true),
            (301, ReplayCheck::Repeated, true),
            (228, ReplayCheck::Repeated, true),
            (227, ReplayCheck::Fresh, true),
            (300, ReplayCheck::Fresh, false),
            (900, ReplayCheck::Fresh, false),
        ] {
            assert_eq!((window.check(sequence(0, local)), window.is_behind()), (check, is_behind), "{local}");
        }
        window.continue_from(sequence(0, 901), 950);
        assert!(window.is_behind(), "another node knows a higher number");
    }

    proptest! {
        #[test]
        fn window_accepts_rising_counters_and_none_twice(
            locals in proptest::collection::vec(1u16..400, 1..300),
        ) {
            let (mut window, mut taken) = (ReplayWindow::default(), BTreeSet::new());
            for local in &locals {
                let newest = taken.last().copied().unwrap_or_default();
                match window.check(sequence(0, *local)) {
                    ReplayCheck::Fresh => prop_assert!(*local > newest && taken.insert(*local)),
                    ReplayCheck::Late => prop_assert!(*local < newest && taken.insert(*local)),
                    ReplayCheck::Repeated => prop_assert!(taken.contains(local) || newest - local >= 128),
                }
            }
        }
    }
}
