//! The settings of the audit log.

use std::fmt;
use std::ops::RangeInclusive;

use minicbor::{Decode, Encode};

use crate::base::{Millis, levels};

/// How long the cluster keeps audit records, and their largest size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AuditRetention {
    /// Age in days at which a record is removed. Default: 90.
    #[n(0)]
    pub days: u32,
    /// Largest size of all records in the memory of a node, in MiB. Default: 128.
    #[n(1)]
    pub mebibytes: u32,
}
levels! { struct AuditRetention { LIMITS_AND_AUDIT: days, mebibytes } }

impl Default for AuditRetention {
    fn default() -> Self {
        Self { days: 90, mebibytes: 128 }
    }
}

impl AuditRetention {
    /// Valid values of [`AuditRetention::days`].
    pub const DAYS: RangeInclusive<u32> = 1..=3_650;
    /// Valid values of [`AuditRetention::mebibytes`].
    pub const MEBIBYTES: RangeInclusive<u32> = 8..=2_048;

    /// Returns whether both values are in their ranges.
    pub fn is_valid(self) -> bool {
        Self::DAYS.contains(&self.days) && Self::MEBIBYTES.contains(&self.mebibytes)
    }

    pub(super) fn age(self) -> Millis {
        Millis::from_secs(u64::from(self.days) * 86_400)
    }

    pub(super) fn bytes(self) -> u64 {
        u64::from(self.mebibytes) << 20
    }
}

/// Never alter these words: audit records contain them, so they are part of the state.
impl fmt::Display for AuditRetention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} days, {} MiB", self.days, self.mebibytes)
    }
}
