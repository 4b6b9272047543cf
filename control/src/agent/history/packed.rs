//! Compact storage for transitions. Every agent has a history, and most transitions are close to the one before.

use triomphe::ThinArc;

use super::Transition;
use crate::agent::{Status, StatusCode};
use crate::base::{Epoch, LogIndex, NodeId, Timestamp};

/// Transitions, the newest first, each as the difference to the next newer one. This format exists in memory only.
/// The pointer has 8 bytes, so that the record of an agent fits its size class.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Packed(Option<ThinArc<(), u8>>);

impl Packed {
    /// Packs transitions, the newest first.
    pub(super) fn new(newest_first: impl Iterator<Item = Transition>) -> Self {
        let (mut bytes, mut newer) = (Vec::with_capacity(128), None);
        for transition in newest_first {
            let Transition { index, at, status, owner, epoch, reason } = transition;
            let reason = reason.map_or(0, |reason| 1 + reason as u64);
            write(&mut bytes, (reason << 3) | ((status as u64) << 1) | u64::from(owner.is_some()));
            owner.iter().for_each(|owner| write(&mut bytes, owner.get()));
            write(&mut bytes, behind(newer, |newer| newer.index.get(), index.get()));
            write(&mut bytes, behind(newer, |newer| newer.at.as_millis(), at.as_millis()));
            write(&mut bytes, behind(newer, |newer| newer.epoch.get(), epoch.get()));
            newer = Some(transition);
        }
        Self((!bytes.is_empty()).then(|| ThinArc::from_header_and_slice((), &bytes)))
    }

    fn bytes(&self) -> &[u8] {
        self.0.as_ref().map_or(&[], |packed| &packed.slice)
    }

    /// Returns the transitions, the newest first.
    pub(super) fn newest_first(&self) -> impl Iterator<Item = Transition> {
        let (mut bytes, mut newer) = (self.bytes(), None);
        std::iter::from_fn(move || {
            newer = read_transition(&mut bytes, newer);
            newer
        })
    }
}

fn read_transition(bytes: &mut &[u8], newer: Option<Transition>) -> Option<Transition> {
    let head = read(bytes)?;
    let owner = if head & 1 == 1 { Some(NodeId::new(read(bytes)?)) } else { None };
    Some(Transition {
        status: Status::ALL.into_iter().find(|status| *status as u64 == (head >> 1) & 0b11)?,
        reason: StatusCode::ALL.into_iter().find(|reason| 1 + *reason as u64 == head >> 3),
        owner,
        index: LogIndex::new(behind(newer, |newer| newer.index.get(), read(bytes)?)),
        at: Timestamp::from_millis(behind(newer, |newer| newer.at.as_millis(), read(bytes)?)),
        epoch: Epoch::new(behind(newer, |newer| newer.epoch.get(), read(bytes)?)),
    })
}

/// Returns the difference to the number of the next newer transition. Applied to a difference, it returns the original
/// number. The newest transition has the number itself. The subtraction wraps, so every number can be restored.
fn behind(newer: Option<Transition>, number_of: impl Fn(Transition) -> u64, number: u64) -> u64 {
    newer.map_or(number, |newer| number_of(newer).wrapping_sub(number))
}

/// Writes a number with seven bits per byte, the lowest first. The highest bit of a byte is set if another byte
/// follows.
fn write(bytes: &mut Vec<u8>, mut number: u64) {
    while number > 0x7f {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

fn read(bytes: &mut &[u8]) -> Option<u64> {
    let (mut number, mut shift) = (0, 0);
    loop {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(number);
        }
        shift += 7;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_of_a_week_packs_into_about_100_bytes() {
        let day = |day: u64| Transition {
            index: LogIndex::new(1_000_000_000 + day * 5_000_000),
            at: Timestamp::from_secs(1_700_000_000 + day * 86_400),
            status: Status::Active,
            owner: Some(NodeId::new(1 + day % 3)),
            epoch: Epoch::new(1_000 + day),
            reason: None,
        };
        let packed = Packed::new((0..8).rev().map(day));
        assert!(packed.bytes().len() <= 100, "{}", packed.bytes().len());
    }
}
