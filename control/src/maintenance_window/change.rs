//! Changes of maintenance windows, and how a rollout treats them.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::base::{GroupName, Shared, levels};
use crate::maintenance_window::{Schedule, ZoneOffsets};

/// See [`Change::MaintenanceWindows`](crate::Change::MaintenanceWindows).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum WindowChange {
    /// Sets or replaces the windows of a group.
    #[n(0)]
    Set(#[n(0)] GroupSchedule),
    /// Removes the windows of a group.
    #[n(1)]
    Remove(#[n(0)] GroupName),
    /// Replaces the offsets in all schedules that name this zone. Only nodes propose it.
    #[n(2)]
    RefreshZone(#[n(0)] ZoneOffsets),
}
levels! { enum WindowChange { V0_3: Set(a), Remove(a), RefreshZone(a) } }

impl WindowChange {
    /// Returns the group that a user's change is about.
    pub(crate) const fn group(&self) -> Option<&GroupName> {
        match self {
            Self::Set(GroupSchedule { group, .. }) | Self::Remove(group) => Some(group),
            Self::RefreshZone(_) => None,
        }
    }
}

/// Audit records contain this text, so never alter it.
impl fmt::Display for WindowChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set(GroupSchedule { group, schedule }) => write!(f, "{group}: {}", **schedule),
            Self::Remove(group) => write!(f, "{group}: none"),
            Self::RefreshZone(zone) => write!(f, "time zone {}", zone.name),
        }
    }
}

/// The windows of one group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GroupSchedule {
    /// Name of the group.
    #[n(0)]
    pub group: GroupName,
    /// Its windows.
    #[n(1)]
    pub schedule: Shared<Schedule>,
}
levels! { struct GroupSchedule { V0_3: group, schedule } }

/// How a rollout treats maintenance windows. Without a mode, it waits for them until a fixed deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum WindowMode {
    /// The rollout ignores them.
    #[n(0)]
    Override,
    /// The rollout waits for them, and the time until its deadline counts only while they are open. The entry that
    /// issues the command computes the deadline, so a stored plan never has this mode.
    #[n(1)]
    ExtendDeadline,
}
levels! { enum WindowMode { V0_3: Override, ExtendDeadline } }
