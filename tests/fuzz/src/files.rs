//! Fuzz targets for files that an operator imports from a Wazuh manager. They may be damaged.

use std::collections::BTreeSet;
use std::io::Write as _;

use muster_cli::import::{try_global_db, try_rbac_db};
use muster_wazuh::v4::KeyFile;
use tempfile::NamedTempFile;

/// Parses a `client.keys` file. No agent may occur twice, or be both registered and removed.
pub fn client_keys(bytes: &[u8]) {
    let Ok(file) = KeyFile::parse(bytes) else { return };
    let mut ids = BTreeSet::new();
    for agent in &file.agents {
        let id = agent.id.parse().expect("the id of a parsed agent is valid");
        assert!(ids.insert(id) && !file.removed.contains(&id), "agent {id} occurs twice");
    }
}

/// Reads a `global.db` file.
pub fn global_db(bytes: &[u8]) {
    drop(try_global_db(file_of(bytes).path()));
}

/// Reads an `rbac.db` file and its permissions.
pub fn rbac_db(bytes: &[u8]) {
    drop(try_rbac_db(file_of(bytes).path()));
}

fn file_of(bytes: &[u8]) -> NamedTempFile {
    let mut file = NamedTempFile::new().expect("cannot create a temporary file");
    file.write_all(bytes).expect("cannot write the temporary file");
    file
}
