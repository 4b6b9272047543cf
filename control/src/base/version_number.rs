//! Numbers of the versions of a group.

use std::fmt;

use minicbor::{Decode, Encode};

/// Number of a version within its group. Numbers ascend from 1, and are not used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct VersionNumber(#[n(0)] u32);

impl VersionNumber {
    /// The version that a group has before its first recorded change.
    pub const FIRST: Self = Self(1);

    /// Wraps a number from a request.
    pub const fn new(number: u32) -> Self {
        Self(number)
    }

    /// Returns the number, for display.
    pub const fn get(self) -> u32 {
        self.0
    }

    pub(crate) const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for VersionNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}
