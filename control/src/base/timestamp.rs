//! Timestamps and durations. Time enters the state machine with the entries, and never goes back.

use std::fmt;
use std::time::Duration;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

/// A timestamp: milliseconds since the Unix epoch. The leader that proposes an entry sets it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(Rust, packed)] // without alignment, an `Option` of it takes 9 bytes instead of 16
pub struct Timestamp(u64);

impl Timestamp {
    /// Returns a timestamp from milliseconds since the Unix epoch.
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis)
    }

    /// Returns a timestamp from seconds since the Unix epoch. Saturates.
    pub const fn from_secs(secs: u64) -> Self {
        Self(secs.saturating_mul(1000))
    }

    /// Returns the milliseconds since the Unix epoch.
    pub const fn as_millis(self) -> u64 {
        self.0
    }

    /// Returns the whole seconds since the Unix epoch.
    pub const fn as_secs(self) -> u64 {
        self.0 / 1000
    }

    /// Returns the timestamp `duration` later. Saturates.
    #[must_use]
    pub const fn plus(self, duration: Millis) -> Self {
        Self(self.0.saturating_add(duration.0))
    }

    /// Returns the duration since `earlier`. It is zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Millis {
        Millis(self.0.saturating_sub(earlier.0))
    }

    /// Replaces each of these times by this one, if it is later.
    pub(crate) fn cap<'a>(self, times: impl IntoIterator<Item = &'a mut Self>) {
        times.into_iter().for_each(|time| *time = self.min(*time));
    }
}

impl<C> Encode<C> for Timestamp {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.u64(self.0)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for Timestamp {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        d.u64().map(Self)
    }
}

/// A duration in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct Millis(#[n(0)] u64);

impl Millis {
    /// Returns a duration from milliseconds.
    pub const fn new(millis: u64) -> Self {
        Self(millis)
    }

    /// Returns a duration from seconds. Saturates.
    pub const fn from_secs(secs: u64) -> Self {
        Self(secs.saturating_mul(1000))
    }

    /// Returns the milliseconds.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the duration in the largest unit that needs no fraction, such as `30d`, `36h`, `90m` or `5s`. Parts of a
    /// second are left out.
    pub fn to_short_text(self) -> String {
        let secs = self.0 / 1000;
        let units = [(86_400, 'd'), (3_600, 'h'), (60, 'm')];
        let unit = units.into_iter().find(|(length, _)| secs > 0 && secs.is_multiple_of(*length));
        let (length, unit) = unit.unwrap_or((1, 's'));
        format!("{}{unit}", secs / length)
    }
}

impl From<Duration> for Millis {
    fn from(duration: Duration) -> Self {
        Self(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
    }
}

impl From<Millis> for Duration {
    fn from(duration: Millis) -> Self {
        Duration::from_millis(duration.0)
    }
}

impl fmt::Display for Millis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ms", self.0)
    }
}
