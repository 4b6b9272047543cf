//! Work with a Wazuh manager: the import, and nodes on its host.

mod hosts;
pub(crate) mod import;
mod ruleset;
