//! Prepares the files of a manager for muster: `docs/operations/manager-host.md`.
//!
//! [`OssecConf`], [`ApiYaml`] and [`InternalOptions`] read one file each. They return its new content, and the
//! [`Settings`] of muster that do the same as the manager did. A [`Plan`] collects all changes before it writes any.
//! The [`Record`] keeps copies, and plans the way back.

mod account;
mod api_yaml;
mod atomic_write;
mod attributes;
mod changed_lines;
mod drop_in;
mod error;
mod internal_options;
#[expect(clippy::disallowed_methods, reason = "this module makes them safe")]
mod links;
mod ossec_conf;
mod permissions;
mod plan;
mod ports;
mod record;
pub mod safe_fs;
mod settings;
mod text_lines;
mod version;
mod xml_file;

pub use account::{Access, Account};
pub use api_yaml::ApiYaml;
pub use attributes::Attributes;
pub use changed_lines::changed_lines;
pub use drop_in::DropIn;
pub use error::SetupError;
pub use internal_options::InternalOptions;
pub use ossec_conf::{Correction, Identity, Indexer, OssecConf, SharedSection};
pub use permissions::Permissions;
pub use plan::{AccessChange, FileChange, Plan};
pub use ports::Ports;
pub use record::Record;
pub use settings::{Setting, Settings};
pub use version::manager_version;
