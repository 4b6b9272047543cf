//! What one address may do to enroll agents at one node.

use std::time::Duration;

use super::{AddressLimit, PasswordThrottle};

/// The limits of each address, with what it has used. Both ports for enrollment use the same instance.
#[derive(Debug)]
pub struct EnrollmentLimits {
    /// Wrong passwords.
    pub(crate) guesses: PasswordThrottle,
    /// New agents and new keys.
    pub(crate) enrollments: AddressLimit,
    /// Log entries for requests that the state of this node refuses.
    pub(crate) refusals: AddressLimit,
}

impl EnrollmentLimits {
    /// Creates the limits. Each one is a number and the time in which it is counted. Zero means no limit.
    pub fn new(wrong_passwords: (u32, Duration), enrollments: (u32, Duration)) -> Self {
        Self {
            guesses: PasswordThrottle::new(wrong_passwords.0, wrong_passwords.1),
            enrollments: AddressLimit::new(enrollments.0, enrollments.1),
            refusals: AddressLimit::of_refusals(),
        }
    }
}
