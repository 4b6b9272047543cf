//! Configuration as code: changes of several subjects that take effect together, or not at all.
//!
//! A node compares files with the state, and proposes the differences as an [`ApplyConfig`]. `apply/config.rs` applies
//! them to a copy of the state, and keeps the copy only if no step is refused.

mod change;
mod part;
mod step;

use minicbor::{Decode, Encode};

use crate::base::{RoleId, Shared, levels};

pub use change::{ApplyConfig, RefusedStep};
pub use part::ConfigPart;
pub use step::ConfigStep;

/// Checksum of some parts of the configuration: see [`Control::config_fingerprint`](crate::Control::config_fingerprint).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct ConfigFingerprint(#[cbor(n(0), with = "minicbor::bytes")] pub(crate) [u8; 16]);
levels! { value ConfigFingerprint }

impl ConfigFingerprint {
    /// Returns the bytes.
    pub const fn to_bytes(self) -> [u8; 16] {
        self.0
    }
}

/// The steps of a plan, and the state for which they were made.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ConfigSteps {
    /// Parts that must not have changed since the plan.
    #[n(0)]
    pub parts: Vec<ConfigPart>,
    /// Fingerprint of these parts at the time of the plan.
    #[n(1)]
    pub fingerprint: ConfigFingerprint,
    /// The steps, in their order.
    #[n(2)]
    pub list: Vec<ConfigStep>,
}
levels! { struct ConfigSteps { V0_3: parts, fingerprint, list } }

impl ConfigSteps {
    /// Largest number of steps. The files of one group are one step.
    pub const LIMIT: usize = 10_000;
}

/// Steps that wait for the trial of the ruleset in the same plan.
#[derive(Clone, Debug, Encode, Decode)]
pub(crate) struct HeldSteps {
    #[n(0)]
    pub(crate) steps: Shared<ConfigSteps>,
    /// Roles in the author's token, if it is of a `run_as` login.
    #[n(1)]
    pub(crate) run_as: Option<Vec<RoleId>>,
}
