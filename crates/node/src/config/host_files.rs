//! Names of the files that `muster host` keeps in `/etc/muster`.

use std::path::{Path, PathBuf};

/// Configuration of the service.
pub(crate) const CONFIG: &str = "muster.toml";

/// Progress of the commands.
pub(crate) const JOURNAL: &str = "host.json";

/// The certificate authority, and its private key.
pub(crate) const AUTHORITY: &str = "ca.pem";
pub(crate) const AUTHORITY_KEY: &str = "ca.key";

/// The node's certificate, and its private key.
pub(crate) const CERTIFICATE: &str = "node.pem";
pub(crate) const KEY: &str = "node.key";

/// What the cluster requires from an agent that enrolls.
pub(crate) const ENROLLMENT_PASSWORD: &str = "enrollment-password";
pub(crate) const AGENT_AUTHORITY: &str = "agents-ca.pem";

/// The private key of the backups, until the operator moves it off the host.
pub(crate) const BACKUP_KEY: &str = "backup.key";
/// In the data directory: the public part of a key that the node has generated, and the default folder of the backups.
pub(crate) const BACKUP_PUBLIC_KEY: &str = "backup.pub";
pub(crate) const DEFAULT_BACKUPS: &str = "backups";

/// In the data directory: folders with one file for each cluster of this host. The first has the last users, and the second
/// the certificate and key of each node that a restore has replaced.
pub(crate) const ACCESS: &str = "access";
pub(crate) const PREDECESSORS: &str = "predecessors";

/// Returns the journal, if this is the configuration of a service that `muster host` has set up.
pub(crate) fn journal_of(config: &Path) -> Option<PathBuf> {
    Some(config.with_file_name(JOURNAL)).filter(|journal| config.ends_with(CONFIG) && journal.exists())
}
