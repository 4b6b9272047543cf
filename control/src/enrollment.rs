//! Registration, re-enrollment, renaming and removal of agents.

mod access;
mod apply;
mod change;
mod https_change;
mod outcome;
mod token;

pub use access::{EnrollmentAccess, EnrollmentPassword, RecordEnrollmentAccess};
pub use change::{ApproveEnrollment, EnrollAgent, EnrollAgents, Force, RemoveAgents, RenameAgent};
pub use https_change::{EnrollHttpsAgent, EnrollmentCredential};
pub use outcome::{Enrolled, EnrollmentOutcome};
pub use token::{
    EnrollmentToken, EnrollmentTokenChange, EnrollmentTokenSecret, NewEnrollmentToken, TokenAuthor, TokenDetails,
    TokenSelection,
};
