//! Commands that roll out a staged version of a group.

use minicbor::{Decode, Encode};

use crate::base::{GroupName, Millis, Timestamp, VersionNumber};
use crate::command::{Delivery, Stage};

/// Shortest soak time of an agent whose daemons are checked. It may report the checksum before its reload of about 10 s,
/// and then its old daemons would answer.
const RELOAD_WITHIN: Millis = Millis::from_secs(15);

/// The staged version that a command rolls out, and the times for its deliveries.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Configuration {
    /// The group.
    #[n(0)]
    pub group: GroupName,
    /// The version.
    #[n(1)]
    pub version: VersionNumber,
    /// See [`StagingPlan::soak`](crate::StagingPlan::soak).
    #[n(2)]
    pub soak: Millis,
    /// See [`StagingPlan::report_within`](crate::StagingPlan::report_within).
    #[n(3)]
    pub report_within: Millis,
}

impl Configuration {
    /// Returns when the soak time of a delivery ends, if it has begun.
    pub fn soaked_at(&self, delivery: &Delivery) -> Option<Timestamp> {
        let is_checked = delivery.daemons_before.is_some_and(|daemons| !daemons.is_empty());
        let soak = if is_checked { self.soak.max(RELOAD_WITHIN) } else { self.soak };
        (delivery.stage == Stage::Acknowledged).then(|| delivery.since.plus(soak))
    }

    /// Returns when a delivery fails without further evidence, if it is in flight.
    pub(crate) fn timeout_of(&self, delivery: &Delivery) -> Option<Timestamp> {
        let awaited_since = self.soaked_at(delivery).unwrap_or(delivery.since);
        delivery.stage.is_in_flight().then(|| awaited_since.plus(self.report_within))
    }
}
