//! Agents of version 5.0 or later, which send HTTPS requests (`docs/internals/agent-protocol-5.md`).
//!
//! [`HttpsBehaviour`] implements the behaviour of an agent without sockets and without a clock, and [`HttpsDriver`]
//! runs it. [`HttpsNodes`](crate::HttpsNodes) sends the requests.

mod behaviour;
mod control;
mod downloads;
mod driver;
mod event_queue;
mod exchange;
mod identity;
mod process;
mod reporting;
mod task;
#[cfg(test)]
mod tests;

pub(crate) use behaviour::HttpsBehaviour;
pub(crate) use driver::HttpsDriver;
pub(crate) use process::Cause;
