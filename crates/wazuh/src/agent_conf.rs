//! The `agent.conf` of a group, as Wazuh agents parse and check it.
//!
//! Agents have a parser of their own. It accepts files that are not XML, and refuses some that are. If an agent refuses a
//! file, it keeps its old settings, also those of its other groups.
//!
//! [`AgentConf::parse`] accepts what the agents' parser accepts. [`AgentConf::check`] finds unknown sections and options
//! and wrong values, with their effect on agents. [`AgentConf::to_json`] returns the form of the Wazuh API.
//! [`from_upload`] converts the body of an upload, which is XML, to the text that agents read.
//!
//! ```
//! # fn main() -> Result<(), muster_wazuh::agent_conf::ReadError> {
//! use muster_wazuh::agent_conf::{AgentConf, Severity, from_upload};
//!
//! let body = "<agent_config>\n<syscheck><disabled>true</disabled></syscheck>\n</agent_config>";
//! let upload = from_upload(body)?;
//! let findings = AgentConf::parse(upload.text.as_bytes())?.check();
//! assert_eq!(findings.worst(), Some(Severity::Rejected));
//! assert_eq!(findings.list()[0].message, "'true' is not valid: use 'yes' or 'no'");
//! # Ok(())
//! # }
//! ```
//!
//! The cost of each function is linear in the size of the file, which is at most [`MAX_SIZE`].

mod conf;
mod cursor;
mod daemon_stops;
mod element;
mod filter;
mod finding;
mod findings;
mod invisible;
mod json;
mod json_error;
mod limits;
mod pattern;
mod quoted;
mod read_error;
mod reader;
mod rule;
mod sca_policy;
mod scope;
mod sections;
mod suggestion;
mod time;
mod upload;
mod value;
mod xml;

pub use conf::AgentConf;
pub use element::Element;
pub use filter::is_block_for;
pub use finding::{Finding, Severity};
pub use findings::{Findings, MAX_FINDINGS};
pub use invisible::{is_empty_file, is_utf_16};
pub use json_error::JsonError;
pub use limits::{MAX_ATTRIBUTES, MAX_ELEMENTS, MAX_LEVELS, MAX_SIZE, MAX_TEXT};
pub use read_error::{Cause, ReadError};
pub use reader::read_elements;
pub use upload::{Upload, from_upload};
