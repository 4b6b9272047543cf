//! Creates certificates: the authority of a cluster, one certificate per node for connections between nodes, and
//! self-signed certificates. The ports for agents and clients use a self-signed certificate if the configuration names
//! none.
//!
//! Nodes identify each other by the SAN URI `raft://<cluster_id>/<node_id>`. The key of the authority can create a
//! certificate for any node. Private keys are ECDSA P-256, and only the owner can read their files.

mod authority;
mod command;
mod join_token;
mod pair;
mod renewal;

use std::path::Path;

pub use authority::Authority;
pub(crate) use command::{CertsCommand, run};
pub(crate) use join_token::{JoinToken, with_port};
pub use pair::Pair;
pub(crate) use pair::{hosts, hosts_in_pem, is_from_wazuh_installer};

/// Generates a key on the curve P-256, for which [`Authority`] issues certificates. The default of rcgen is another curve.
pub(crate) fn new_key() -> Result<rcgen::KeyPair, rcgen::Error> {
    rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// Error when a certificate is created, read or saved.
#[derive(Debug, thiserror::Error)]
pub enum CertError {
    /// The certificate could not be created.
    #[error("cannot create a certificate")]
    Generate(#[from] rcgen::Error),
    /// A file could not be read or written.
    #[error("{path}", path = path.display())]
    File {
        /// Path of the file.
        path: std::path::PathBuf,
        /// Cause.
        #[source]
        source: std::io::Error,
    },
    /// Only one file of a certificate and its key exists.
    #[error("{present} exists, but {missing} is missing", present = present.display(), missing = missing.display())]
    IncompletePair {
        /// File that exists.
        present: std::path::PathBuf,
        /// File that is missing.
        missing: std::path::PathBuf,
    },
}

/// Loads `<name>.pem` and `<name>.key` from `directory`. Creates and saves a self-signed pair for `hosts` if they are
/// missing.
///
/// # Errors
/// Fails if the files can neither be read nor created.
pub(crate) fn keep_self_signed(directory: &Path, name: &str, hosts: &[String]) -> Result<Pair, CertError> {
    match Pair::load(directory, name)? {
        Some(pair) => Ok(pair),
        None => {
            let pair = Pair::self_signed(hosts)?;
            pair.save(directory, name)?;
            Ok(pair)
        }
    }
}
