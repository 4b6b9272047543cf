//! The protocol of Wazuh 5.x agents as pure functions, without sockets, clock or runtime.
//!
//! Section numbers in comments refer to `docs/internals/agent-protocol-5.md`. A request passes these steps:
//!
//! | step | item |
//! | --- | --- |
//! | path below the prefix | [`Route`] |
//! | proof of identity | [`AgentToken`], or [`EnrollmentBearer`] for agents without an identity |
//! | compressed body | [`Encoding`] |
//! | message | [`ControlMessage`], [`Download`], [`parse_events`], [`EnrollmentRequest`] |
//! | response | [`startup_response`], [`NotifyResponse`] with each [`Task`], [`Identity`] |
//! | refusal, which decides what the agent does next | [`RequestError`], [`AuthError`], [`EnrollmentError`] |

mod agent_token;
mod auth_error;
mod compression;
mod control_message;
mod digest;
mod download;
mod enrollment;
mod enrollment_bearer;
mod enrollment_token;
mod event_batch;
mod group_files;
mod json_text;
mod jws;
mod request_error;
mod route;
mod settings;
mod task;
#[cfg(test)]
mod vectors;

pub use agent_token::AgentToken;
pub use auth_error::AuthError;
pub use compression::{Encoding, compress};
pub use control_message::{ControlMessage, Host, HostSystem, NotifyResponse, Report, startup_response};
pub use download::Download;
pub use enrollment::{EnrollmentError, EnrollmentRequest, Identity};
pub use enrollment_bearer::{Credential, EnrollmentBearer, EnrollmentKey};
pub use enrollment_token::{Authority, EnrollmentToken, InvalidEnrollmentToken};
pub use event_batch::{Event, parse_events, split_events, without_other_lines};
pub use group_files::{config_hash, config_token};
pub use request_error::RequestError;
pub use route::{DEFAULT_PORT, DEFAULT_PREFIX, Route};
pub use settings::Settings;
pub use task::{Action, Package, Response, Task, TaskId};
