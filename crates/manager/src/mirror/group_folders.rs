//! The folders in `etc/shared`. modulesd deletes a group without a folder from `global.db`, and adds one for each folder.
//!
//! The node does not write the files of a group there. It sends them to the agents itself.

use std::fs;
use std::io;
use std::path::Path;

use muster_control::{Control, FilePath, GroupName};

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
    let waiting = control.waiting_group();
    for group in control.groups().map(|group| &group.name).chain(&waiting).filter(|it| !FILES.contains(&it.as_str())) {
        let folder = home.groups_dir().join(group.as_str());
        create(&folder).unwrap_or_else(|error| note(&folder, error));
    }
    let entries = fs::read_dir(home.groups_dir()).into_iter().flatten().flatten().filter(|_| may_remove);
    for name in entries.filter_map(|entry| entry.file_name().to_str()?.parse::<GroupName>().ok()) {
        let folder = home.groups_dir().join(name.as_str());
        if control.group(&name).is_none() && waiting.as_ref() != Some(&name) && folder.join(MARK).exists() {
            match take_away(&folder, &home.join(REMOVED), &name) {
                Ok(()) => removed.push(name),
                Err(error) => note(&folder, error),
            }
        }
    }
    (removed, result)
}

/// Describes the files and folders that are newer than the marks, and that the cluster does not have. Once it has
/// all files of a folder, the mark gets a new time, so that later changes in the cluster do not count.
pub fn ignored_edits(home: &Home, control: &Control) -> Vec<String> {
    let modified = |path: &Path| fs::metadata(path).and_then(|file| file.modified()).ok();
    let mut details = Vec::new();
    for group in control.groups().map(|group| &group.name) {
        let folder = home.groups_dir().join(group.as_str());
        let Some(marked_at) = modified(&folder.join(MARK)) else { continue };
        let entries = fs::read_dir(&folder).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        // remoted writes merged.mg, and editors leave hidden files and backups. The name becomes a part of a command.
        let is_plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        let names =
            names.filter(|name| is_plain(name) && !name.starts_with(['.', '-']) && !name.starts_with("merged.mg"));
        let newer = names.filter(|name| {
            files::is_written_here(&folder.join(name)) && modified(&folder.join(name)) > Some(marked_at)
        });
        let (newer, earlier): (Vec<FilePath>, _) =
            (newer.filter_map(|name| name.parse().ok()).collect(), details.len());
        for name in &newer {
            let (path, stored) = (folder.join(name.as_str()), control.files().get(group, name));
            let has_size = |size: usize| fs::metadata(&path).is_ok_and(|file| file.len() == size as u64);
            let is_same =
                |content: &[u8]| has_size(content.len()) && fs::read(&path).is_ok_and(|local| local == content);
            if !stored.is_some_and(|stored| is_same(&stored.content)) {
                let path = path.display();
                let command = if *name == FilePath::agent_conf() {
                    format!("muster groups configure {group} {path}")
                } else {
                    format!("muster groups put-file {group} {name} {path}")
                };
                details.push(format!(
                    "{path} was edited, but agents get their files from the cluster. Run `{command}`, or delete the file."
                ));
            }
        }
        if !newer.is_empty() && details.len() == earlier {
            _ = mark(&folder); // it is tried again
        }
    }
    let first_start = modified(&home.groups_dir().join("default").join(MARK));
    for entry in fs::read_dir(home.groups_dir()).into_iter().flatten().flatten() {
        let (folder, name) = (entry.path(), entry.file_name().to_str().and_then(|name| name.parse::<GroupName>().ok()));
        let is_new = || {
            folder.is_dir() && !folder.join(MARK).exists() && first_start.is_some_and(|at| modified(&folder) > Some(at))
        };
        if let Some(name) = name.filter(|name| control.group(name).is_none() && is_new()) {
            let folder = folder.display();
            details.push(format!(
                "{folder} was created, but the cluster has no such group. Run `muster groups create {name}`, or delete the folder."
            ));
        }
    }
    details.sort();
    details
}

fn create(folder: &Path) -> io::Result<()> {
    if folder.join(MARK).exists() {
        return Ok(());
    }
    files::create_folder(folder)?;
    mark(folder)
}

fn mark(folder: &Path) -> io::Result<()> {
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
    fn only_files_that_are_newer_than_the_mark_are_edits() {
        let directory = tempfile::tempdir().unwrap();
        let (home, mut state) = (Home::new(directory.path().to_owned()), State::new());
        let folder = home.groups_dir().join("web");
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("old.txt"), "from before the move").unwrap();
        state.create_group("web");
        assert_eq!(repair(&home, &state.control, true), (vec![], Ok(())));
        let later = std::time::SystemTime::now() + std::time::Duration::from_secs(5);
        for name in ["merged.mg", ".list.txt.swp", "a$(id)", "list.txt"] {
            fs::File::create(folder.join(name)).unwrap().set_modified(later).unwrap();
        }
        std::os::unix::fs::symlink("list.txt", folder.join("link")).unwrap();
        let built_at = later + std::time::Duration::from_secs(3_600);
        fs::File::create(folder.join("of-a-package.txt")).unwrap().set_modified(built_at).unwrap();
        let edits = ignored_edits(&home, &state.control);
        assert!(matches!(&edits[..], [edit] if edit.contains("`muster groups put-file web list.txt /")), "{edits:?}");
    }

    #[test]
    fn waiting_group_has_a_folder_while_an_agent_waits() {
        let directory = tempfile::tempdir().unwrap();
        let (home, mut state) = (Home::new(directory.path().to_owned()), State::new());
        fs::create_dir_all(home.groups_dir()).unwrap();
        let agent = state.enroll_waiting("web-01", &"7".repeat(64));
        assert_eq!(repair(&home, &state.control, true), (vec![], Ok(())));
        assert!(home.groups_dir().join("muster-waiting").is_dir());
        state.remove(agent);
        assert_eq!(repair(&home, &state.control, true), (vec![GroupName::waiting_group()], Ok(())));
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
