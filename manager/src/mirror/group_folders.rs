//! The folders in `etc/shared`. modulesd deletes a group without a folder from `global.db`, and adds one for each folder.
//!
//! The node does not write the files of a group there. It sends them to the agents itself.

use std::fs;
use std::io;
use std::path::Path;

use muster_control::{Control, GroupName};

use crate::files;
use crate::home::Home;

/// File that marks the folder of a group that the cluster has or had. A folder without it is never removed.
const MARK: &str = ".muster";

/// Files of the manager in the same directory. A group with such a name gets no folder.
const FILES: [&str; 3] = ["ar.conf", "agent-template.conf", "files.yml"];

/// Folder for the files of removed groups, in the directory of the manager.
const REMOVED: &str = "etc/muster-removed-groups";

/// Creates missing folders. With `may_remove`, it takes away those of removed groups, and returns their names. The error
/// is the first fault, for the operator.
pub(super) fn repair(home: &Home, control: &Control, may_remove: bool) -> (Vec<GroupName>, Result<(), String>) {
    let (mut removed, mut result) = (Vec::new(), Ok(()));
    let mut note = |folder: &Path, error: io::Error| {
        if result.is_ok() {
            result = Err(format!(
                "Cannot update the folder {}: {error}. The manager's groups differ from the cluster's. Run muster manager \
                 check.",
                folder.display()
            ));
        }
    };
    for group in control.groups().filter(|group| !FILES.contains(&group.name.as_str())) {
        let folder = home.groups_dir().join(group.name.as_str());
        create(&folder).unwrap_or_else(|error| note(&folder, error));
    }
    let entries = fs::read_dir(home.groups_dir()).into_iter().flatten().flatten().filter(|_| may_remove);
    for name in entries.filter_map(|entry| entry.file_name().to_str()?.parse::<GroupName>().ok()) {
        let folder = home.groups_dir().join(name.as_str());
        if control.group(&name).is_none() && folder.join(MARK).exists() {
            match take_away(&folder, &home.join(REMOVED), &name) {
                Ok(()) => removed.push(name),
                Err(error) => note(&folder, error),
            }
        }
    }
    (removed, result)
}

fn create(folder: &Path) -> io::Result<()> {
    if folder.join(MARK).exists() {
        return Ok(());
    }
    files::create_folder(folder)?;
    files::replace(
        &folder.join(MARK),
        &b"muster has the files of this group. Changes here have no effect.\n"[..],
        0o660,
    )
}

/// Deletes a folder without files. Moves any other one to `removed`.
fn take_away(folder: &Path, removed: &Path, name: &GroupName) -> io::Result<()> {
    if fs::read_dir(folder)?.count() == 1 {
        return fs::remove_dir_all(folder);
    }
    files::create_folder(removed)?;
    // An earlier group may have had the same name.
    let mut targets = (1_u32..).map(|number| removed.join(number.to_string()));
    let target = targets.find(|target| !target.join(name.as_str()).exists()).unwrap_or_default();
    files::create_folder(&target)?;
    fs::rename(folder, target.join(name.as_str()))?;
    fs::remove_file(target.join(name.as_str()).join(MARK))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirror::testing::State;

    #[test]
    fn only_folders_of_deleted_groups_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let (home, mut state) = (Home::new(directory.path().to_owned()), State::new());
        for group in ["web", "not-imported"] {
            fs::create_dir_all(home.groups_dir().join(group)).unwrap();
            fs::write(home.groups_dir().join(group).join("agent.conf"), group).unwrap();
        }
        let groups = ["db", "web"].map(|name| state.create_group(name));
        assert_eq!(repair(&home, &state.control, true), (vec![], Ok(())));
        assert!(home.groups_dir().join("db").is_dir());

        state.remove_groups(&groups);
        assert_eq!(repair(&home, &state.control, false), (vec![], Ok(())));
        let (mut removed, result) = repair(&home, &state.control, true);
        removed.sort();
        assert_eq!((removed, result), (groups.to_vec(), Ok(())));
        let exists = |group| home.groups_dir().join(group).exists();
        assert_eq!(["db", "web", "not-imported"].map(exists), [false, false, true]);
        assert_eq!(fs::read_to_string(home.join(REMOVED).join("1/web/agent.conf")).unwrap(), "web");
    }

    #[test]
    fn missing_directory_is_a_fault() {
        let directory = tempfile::tempdir().unwrap();
        let mut state = State::new();
        state.create_group("web");
        let (_, result) = repair(&Home::new(directory.path().to_owned()), &state.control, true);
        assert!(result.unwrap_err().starts_with("Cannot update the folder "));
    }
}
