//! Finds the files of a ruleset in the `etc` of a manager.

use std::fs;
use std::io;
use std::path::Path;

use muster_control::{FileKind, RulesetPath};
use muster_wazuh::ruleset_listing::Listing;

use super::file::{at, if_exists};

/// Returns the files in the order of their paths. It does not follow symbolic links in the three folders.
///
/// # Errors
/// If a folder is unreadable, or if there are more than 100,000 entries.
pub fn list_files(etc: &Path) -> io::Result<Vec<RulesetPath>> {
    let mut listing = Listing::default();
    for kind in FileKind::ALL {
        let folder = etc.join(kind.folder());
        if if_exists(fs::metadata(&folder)).map_err(at(&folder))?.is_some_and(|metadata| metadata.is_dir()) {
            listing.add_folder(kind);
        }
    }
    while let Some(name) = listing.next_folder() {
        let folder = etc.join(&name);
        let add = |entry: io::Result<fs::DirEntry>| {
            let entry = entry?;
            listing.add_entry(&name, &entry.file_name(), entry.file_type()?).map_err(io::Error::other)
        };
        fs::read_dir(&folder).and_then(|mut entries| entries.try_for_each(add)).map_err(at(&folder))?;
    }
    Ok(listing.files)
}
