//! A time zone as the log contains it.

use minicbor::{Decode, Encode};

use crate::base::{ShortText, Timestamp, levels};

/// Largest distance of a wall clock from UTC, in seconds: 26 h (RFC 8536, section 3.2).
const MAX_OFFSET: u32 = 26 * 3_600;

/// The offsets of a time zone from UTC. The proposer takes them from its time zone database, for some years from the
/// time of the change. After the last transition, its offset stays.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ZoneOffsets {
    /// Name in the IANA database, such as `Europe/Berlin`.
    #[n(0)]
    pub name: ShortText,
    /// Seconds east of UTC before the first transition.
    #[n(1)]
    pub initial: i32,
    /// Transitions, in order of their times.
    #[n(2)]
    pub transitions: Vec<ZoneTransition>,
}
levels! { struct ZoneOffsets { V0_3: name, initial, transitions } }

/// A change of the offset of a time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ZoneTransition {
    /// First instant with the new offset.
    #[n(0)]
    pub at: Timestamp,
    /// Seconds east of UTC.
    #[n(1)]
    pub offset: i32,
}
levels! { struct ZoneTransition { V0_3: at, offset } }

impl ZoneOffsets {
    /// Largest number of transitions.
    pub const TRANSITIONS_LIMIT: usize = 128;

    pub(super) fn is_valid(&self) -> bool {
        let mut offsets = self.transitions.iter().map(|transition| transition.offset).chain([self.initial]);
        self.transitions.len() <= Self::TRANSITIONS_LIMIT
            && self.transitions.is_sorted_by(|one, next| one.at < next.at)
            && offsets.all(|offset| offset.unsigned_abs() <= MAX_OFFSET)
    }

    /// Splits a period at the transitions. Returns the start, the end and the offset of each part.
    pub fn periods(&self, from: Timestamp, until: Timestamp) -> Vec<(Timestamp, Timestamp, i32)> {
        let (mut periods, mut start, mut offset) = (Vec::new(), from, self.initial);
        for transition in self.transitions.iter().take_while(|transition| transition.at < until) {
            if transition.at > start {
                periods.push((start, transition.at, offset));
                start = transition.at;
            }
            offset = transition.offset;
        }
        periods.push((start, until, offset));
        periods
    }
}
