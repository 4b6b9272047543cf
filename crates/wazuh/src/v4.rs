//! The agent protocol as pure functions, without sockets, clock or runtime.
//!
//! The server, the agent simulator and the fuzzers share this module. Therefore it encodes and decodes every message.
//! Section numbers in comments refer to `docs/internals/agent-protocol.md`. The layers, from the outside in:
//!
//! | layer | module |
//! | --- | --- |
//! | length prefix on TCP | [`frame`] |
//! | agent id and cipher before the ciphertext | [`envelope`] |
//! | cipher, padding, compression, checksum, counters | [`SecureChannel`] |
//! | messages | [`FromAgent`], [`ToAgent`], [`Keepalive`], [`AgentState`], [`AgentQuery`], [`FilePush`] |
//! | enrollment, one line in each direction inside TLS | [`enrollment`] |

mod agent_query;
mod agent_state;
mod analysis_reply;
mod cipher;
mod client_key_line;
mod compression;
mod counter;
mod digest;
pub mod enrollment;
pub mod envelope;
mod error;
mod event;
mod execd;
mod file_push;
pub mod frame;
mod from_agent;
mod inner;
mod keepalive;
mod key_file;
mod request_number;
mod secure_channel;
mod server_list;
mod to_agent;
mod upgrade;
#[cfg(test)]
mod vectors;

pub use muster_control::{AddressPattern, AgentVersion, InvalidAddress, NotAVersion, wire_address};

pub use agent_query::{AgentQuery, AgentQueryReply, InvalidQuery};
pub use agent_state::AgentState;
pub use analysis_reply::{AnalysisMessage, InvalidAnalysisMessage, Recipient, SCAN_REQUEST};
pub use cipher::Cipher;
pub use client_key_line::{ClientKeyLine, InvalidKeyLine};
pub use counter::{Numbering, SenderCounter, SequenceNumber};
pub use error::CodecError;
pub use event::{Event, EventSource};
pub use execd::ExecdCommand;
pub use file_push::FilePush;
pub use from_agent::{FromAgent, Startup};
pub use inner::MAX_PAYLOAD;
pub use keepalive::{Keepalive, KeepaliveText, NoLineEnd, OperatingSystem};
pub use key_file::{KeyFile, KeyFileError, KeyFileFault};
pub use muster_control::key_hash;
pub use request_number::{InvalidRequestNumber, RequestNumber};
pub use secure_channel::{Opened, SecureChannel};
pub use server_list::{Server, ServerList};
pub use to_agent::{Component, ToAgent};
pub use upgrade::{UPGRADES_NOT_READY, UpgradeStep, step_reply, upgrade_result};
