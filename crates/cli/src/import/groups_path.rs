//! Checks that `--groups` names the directory `etc/shared` of a manager, and not one above or below it.

use std::path::{Path, PathBuf};

/// Group that every manager has.
const DEFAULT_GROUP: &str = "default";

/// Files that a manager writes into the directory of each group.
const GROUP_FILES: [&str; 2] = ["agent.conf", "merged.mg"];

/// Directories above `etc/shared`, and the way from them.
const ABOVE: [&str; 2] = ["shared", "etc/shared"];

/// The directory contains no groups. The message names the right one if it is known.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum WrongDirectory {
    /// The directory belongs to one group.
    #[error("this is the directory of one group, expected the directory that contains it: {}", .0.display())]
    TooDeep(PathBuf),
    /// The directory contains `etc/shared`.
    #[error("this is not the manager's etc/shared, use {}", .0.display())]
    TooHigh(PathBuf),
    /// The directory contains no directory.
    #[error("there are no groups, expected the manager's etc/shared with one directory for each group")]
    NoGroups,
}

/// Checks the directory. A missing or unreadable directory passes, because reading it returns the cause.
///
/// # Errors
/// Fails if an import would find no groups, or take other directories for groups.
pub(super) fn check(root: &Path) -> Result<(), WrongDirectory> {
    let is_shared = |directory: &Path| directory.join(DEFAULT_GROUP).is_dir();
    if !root.is_dir() || is_shared(root) {
        return Ok(());
    }
    if GROUP_FILES.iter().any(|file| root.join(file).is_file()) {
        let parent = std::path::absolute(root).ok().and_then(|path| path.parent().map(Path::to_owned));
        return Err(WrongDirectory::TooDeep(parent.unwrap_or_default()));
    }
    if let Some(shared) = ABOVE.iter().map(|way| root.join(way)).find(|directory| is_shared(directory)) {
        return Err(WrongDirectory::TooHigh(shared));
    }
    let has_directory = |entries: std::fs::ReadDir| entries.flatten().any(|entry| entry.path().is_dir());
    if std::fs::read_dir(root).is_ok_and(|entries| !has_directory(entries)) {
        return Err(WrongDirectory::NoGroups);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn wrong_directory_level_error_names_the_right_path() {
        let manager = tempfile::tempdir().unwrap();
        let shared = manager.path().join("etc/shared");
        for group in ["default", "web"] {
            fs::create_dir_all(shared.join(group)).unwrap();
            fs::write(shared.join(group).join("agent.conf"), "<agent_config/>").unwrap();
        }
        assert_eq!(check(&shared), Ok(()));
        assert_eq!(check(&shared.join("web")), Err(WrongDirectory::TooDeep(shared.clone())));
        for above in [manager.path().to_owned(), manager.path().join("etc")] {
            let error = check(&above).unwrap_err();
            assert_eq!(error, WrongDirectory::TooHigh(shared.clone()));
            assert!(error.to_string().ends_with("etc/shared"), "{error}");
        }
    }

    #[test]
    fn directory_is_accepted_only_if_it_has_groups() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("ar.conf"), "").unwrap();
        assert_eq!(check(root.path()), Err(WrongDirectory::NoGroups));
        fs::create_dir(root.path().join("web")).unwrap();
        assert_eq!(check(root.path()), Ok(()));
        assert_eq!(check(&root.path().join("nowhere")), Ok(()), "reading it fails");
    }
}
