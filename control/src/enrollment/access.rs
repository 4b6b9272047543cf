//! The cluster's record of what a machine needs to enroll.
//!
//! A node whose configuration decides this records its choice. All other nodes follow the record, and backups contain it.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::base::levels;

/// What a machine needs to enroll.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum EnrollmentAccess {
    /// Nothing.
    #[n(0)]
    Open,
    /// This password.
    #[n(1)]
    Password(#[n(0)] EnrollmentPassword),
}
levels! { enum EnrollmentAccess { V0_8: Open, Password(a) } }

impl EnrollmentAccess {
    /// Returns the password, unless enrollment is open.
    pub fn password(&self) -> Option<&str> {
        match self {
            Self::Open => None,
            Self::Password(password) => Some(&password.0),
        }
    }
}

/// An enrollment password. Its debug output is `[secret]`.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct EnrollmentPassword(#[n(0)] String);
levels! { value EnrollmentPassword }

impl From<&str> for EnrollmentPassword {
    fn from(password: &str) -> Self {
        Self(password.to_owned())
    }
}

impl fmt::Debug for EnrollmentPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[secret]")
    }
}

/// See [`Change::RecordEnrollmentAccess`](crate::Change::RecordEnrollmentAccess).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordEnrollmentAccess {
    /// The new record.
    #[n(0)]
    pub access: EnrollmentAccess,
    /// Whether it replaces an existing record. A default does not.
    #[n(1)]
    pub replaces: bool,
}
levels! { struct RecordEnrollmentAccess { V0_8: access, replaces } }
