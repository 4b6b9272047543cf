//! Enrollment (`docs/internals/agent-protocol.md`, section 1), inside TLS on port 1515. The agent sends one request line and gets
//! one response. Then both sides close the connection.

mod groups;
mod line;
mod password;
mod rejection;
mod request;
mod response;

pub use line::RequestLine;
pub use password::{InvalidPassword, Password};
pub use rejection::{Field, GroupFault, Rejection};
pub use request::{EnrollmentRequest, Rules};
pub use response::EnrollmentResponse;

/// Largest request without a line feed, in bytes. Longer requests are refused.
pub const MAX_REQUEST: usize = 65_536 + 4_096;
