//! The latest changes of an agent's owner and status.

mod packed;

use std::fmt;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use self::packed::Packed;
use crate::agent::{Status, StatusCode};
use crate::base::{Epoch, LogIndex, NodeId, Timestamp};

/// One change of an agent's owner, status or epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Transition {
    /// Log index of the change.
    #[n(0)]
    pub index: LogIndex,
    /// Time of the change.
    #[n(1)]
    pub at: Timestamp,
    /// New status.
    #[n(2)]
    pub status: Status,
    /// New owner.
    #[n(3)]
    pub owner: Option<NodeId>,
    /// New epoch.
    #[n(4)]
    pub epoch: Epoch,
    /// Reason for the end of a session. It is `None` for other changes, and in entries before
    /// [`FeatureLevel::FLEET_MAINTENANCE`](crate::FeatureLevel::FLEET_MAINTENANCE).
    #[n(5)]
    pub reason: Option<StatusCode>,
}

impl Transition {
    /// Returns what has to differ from the transition before.
    fn state(&self) -> (Status, Option<NodeId>, Epoch, Option<StatusCode>) {
        (self.status, self.owner, self.epoch, self.reason)
    }
}

/// Latest transitions of one agent, at most [`History::LIMIT`].
#[derive(Clone, Default, PartialEq, Eq)]
pub struct History(Packed);

impl History {
    /// Largest number of transitions.
    pub const LIMIT: usize = 8;

    /// Returns the newest transition.
    pub fn last(&self) -> Option<Transition> {
        self.0.newest_first().next()
    }

    /// Returns the transitions, the newest first. Unlike [`History::iter`], it allocates nothing.
    pub fn newest_first(&self) -> impl Iterator<Item = Transition> {
        self.0.newest_first()
    }

    /// Returns the transitions, the oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Transition> + ExactSizeIterator {
        let newest_first: Vec<_> = self.0.newest_first().collect();
        newest_first.into_iter().rev()
    }

    /// Adds a transition if anything changed. Removes the oldest one above the limit.
    pub(crate) fn remember(&mut self, now: Transition) {
        if self.last().is_none_or(|last| last.state() != now.state()) {
            self.0 = Packed::new(std::iter::once(now).chain(self.0.newest_first()).take(Self::LIMIT));
        }
    }

    /// Sets all later times back to `now`.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        self.0 = Packed::new(self.0.newest_first().map(|old| Transition { at: old.at.min(now), ..old }));
    }

    /// Returns the history without node ids, because nodes of another cluster may have the same ids.
    pub(crate) fn without_owners(&self) -> Self {
        Self(Packed::new(self.0.newest_first().map(|transition| Transition { owner: None, ..transition })))
    }
}

impl fmt::Debug for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// Encodes the transitions as a list, the oldest first.
impl<C> Encode<C> for History {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, ctx: &mut C) -> Result<(), encode::Error<W::Error>> {
        let mut transitions = self.iter();
        e.array(transitions.len() as u64)?;
        transitions.try_for_each(|transition| transition.encode(e, ctx))
    }
}

impl<'b, C> Decode<'b, C> for History {
    fn decode(d: &mut Decoder<'b>, ctx: &mut C) -> Result<Self, decode::Error> {
        Vec::decode(d, ctx).map(|transitions| Self(Packed::new(transitions.into_iter().rev())))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn transition() -> impl Strategy<Value = Transition> {
        // Small numbers make repeated states likely. Other numbers test that their order does not matter.
        let number = || prop_oneof![0..3_u64, any::<u64>()];
        let reason = prop::option::of(prop::sample::select(&StatusCode::ALL[..]));
        let state = (prop::sample::select(&Status::ALL[..]), prop::option::of(number()), number(), reason);
        (number(), number(), state).prop_map(|(index, at, (status, owner, epoch, reason))| Transition {
            index: LogIndex::new(index),
            at: Timestamp::from_millis(at),
            status,
            owner: owner.map(NodeId::new),
            epoch: Epoch::new(epoch),
            reason,
        })
    }

    #[test]
    fn a_change_without_a_reason_has_the_bytes_of_earlier_versions() {
        let bytes: [u8; 7] = [0x85, 0x07, 0x18, 0x64, 0x03, 0x02, 0x05];
        let earlier: Transition = minicbor::decode(&bytes).unwrap();
        assert_eq!((earlier.status, earlier.owner, earlier.reason), (Status::Disconnected, Some(NodeId::new(2)), None));
        assert_eq!(minicbor::to_vec(earlier).unwrap(), bytes);
    }

    proptest! {
        #[test]
        fn recent_transitions_round_trip(transitions in prop::collection::vec(transition(), 0..20)) {
            let (mut history, mut expected) = (History::default(), Vec::new());
            for now in transitions {
                history.remember(now);
                if expected.last().map(Transition::state) != Some(now.state()) {
                    expected.push(now);
                }
                let kept = &expected[expected.len().saturating_sub(History::LIMIT)..];
                prop_assert_eq!(history.iter().collect::<Vec<_>>(), kept);
                prop_assert_eq!(history.last(), kept.last().copied());
                let bytes = minicbor::to_vec(&history).unwrap();
                prop_assert_eq!(&bytes, &minicbor::to_vec(kept).unwrap());
                prop_assert_eq!(minicbor::decode::<History>(&bytes).unwrap(), history.clone());
            }
        }
    }
}
