//! Names of the files that `muster host` keeps in `/etc/muster`, as far as the node needs them too.

use std::path::{Path, PathBuf};

/// Configuration of the service.
pub(crate) const CONFIG: &str = "muster.toml";

/// Progress of the commands.
pub(crate) const JOURNAL: &str = "host.json";

/// Returns the journal, if this is the configuration of a service that `muster host` has set up.
pub(crate) fn journal_of(config: &Path) -> Option<PathBuf> {
    Some(config.with_file_name(JOURNAL)).filter(|journal| config.ends_with(CONFIG) && journal.exists())
}
