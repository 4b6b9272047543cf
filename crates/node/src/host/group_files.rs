//! Gives the exported group files back to a manager. A node keeps its agents and rules current, but not these files.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use muster_control::{Control, GroupName};
use muster_manager::Home;
use muster_manager::setup::Account;
use muster_manager::setup::safe_fs::{self, entries};

use super::machine::{create_private_dir, output};

/// Writes the files of all groups to a new directory, as `muster export` does.
pub(super) fn export(control: &Control, directory: &Path) -> anyhow::Result<()> {
    for group in control.groups() {
        let folder = directory.join(group.name.as_str());
        create_private_dir(&folder)?;
        for file in control.files().of(&group.name) {
            let path = folder.join(file.path.as_str());
            create_private_dir(path.parent().unwrap_or(&folder))?;
            safe_fs::write_private(&path, &file.content)?;
        }
    }
    Ok(())
}

/// Checks that the export has each group for which the node has marked a folder.
pub(super) fn check_complete(export: &Path, home: &Home) -> anyhow::Result<()> {
    for folder in entries(&home.groups_dir())?.iter().filter(|folder| folder.join(".muster").exists()) {
        let name = folder.file_name().unwrap_or_default();
        ensure!(
            export.join(name).is_dir() || name == GroupName::waiting_group().as_str(),
            "the export lacks the group {}; log in as an administrator",
            name.display()
        );
    }
    Ok(())
}

/// Replaces the folders of the exported groups, and moves the previous ones to `previous` in the manager's directory.
///
/// The merged files move too. A worker does not rebuild them, and would send their outdated content to its agents.
pub(super) fn restore(export: &Path, home: &Home, previous: &Path) -> anyhow::Result<()> {
    // The manager's user can put links into these folders, so root must not write there.
    let account = Account::of_manager(home)?;
    let target = |path: &PathBuf| home.groups_dir().join(path.strip_prefix(export).unwrap_or(path));
    let mut rest = entries(export)?;
    let groups = rest.iter().map(|group| (target(group), "shared"));
    let merged = entries(&home.join("var/multigroups"))?.into_iter().map(|folder| (folder, "multigroups"));
    for (folder, kind) in groups.chain(merged) {
        let kept = previous.join(kind).join(folder.file_name().unwrap_or_default());
        let keep = || {
            if folder.exists() && !kept.exists() {
                safe_fs::create_dir(&previous.join(kind), 0o750)?;
                keep_folder(&folder, &kept)?;
            }
            clear(&folder)
        };
        account.run(keep)?.with_context(|| format!("cannot move {}", folder.display()))?;
    }
    while let Some(path) = rest.pop() {
        let content = if path.is_dir() { None } else { Some(safe_fs::read(&path)?) };
        if content.is_none() {
            rest.extend(entries(&path)?);
        }
        let path = target(&path);
        account.run(|| write(&path, content))?.with_context(|| format!("cannot write {}", path.display()))?;
    }
    rustix::fs::syncfs(safe_fs::open(home.path())?)?;
    Ok(())
}

/// Moves a folder, or copies it if it is a mount point or on another mount. The result appears in one step.
#[expect(clippy::disallowed_methods, reason = "it runs as the manager's user")]
fn keep_folder(from: &Path, to: &Path) -> anyhow::Result<()> {
    match fs::rename(from, to) {
        Err(error) if matches!(error.kind(), io::ErrorKind::CrossesDevices | io::ErrorKind::ResourceBusy) => {}
        result => return Ok(result?),
    }
    let copy = to.with_added_extension("copy");
    safe_fs::remove(&copy)?;
    output(Command::new("cp").args(["-RPT", "--preserve=mode,timestamps"]).arg(from).arg(&copy))?;
    rustix::fs::syncfs(safe_fs::open(&copy)?)?;
    Ok(fs::rename(copy, to)?)
}

/// Deletes a file or a folder, except for the mount points in it.
#[expect(clippy::disallowed_methods, reason = "it runs as the manager's user")]
fn clear(path: &Path) -> anyhow::Result<()> {
    let Ok(metadata) = path.symlink_metadata() else { return Ok(()) };
    let removed = if metadata.is_dir() {
        entries(path)?.iter().try_for_each(|entry| clear(entry))?;
        fs::remove_dir(path)
    } else {
        fs::remove_file(path)
    };
    match removed {
        Err(error) if matches!(error.kind(), io::ErrorKind::ResourceBusy | io::ErrorKind::DirectoryNotEmpty) => Ok(()),
        result => result.with_context(|| format!("cannot delete {}", path.display())),
    }
}

/// Writes a file, or creates a folder if there is no content.
#[expect(clippy::disallowed_methods, reason = "it runs as the manager's user")]
fn write(path: &Path, content: Option<Vec<u8>>) -> io::Result<()> {
    let mode = match content {
        Some(content) => fs::write(path, content).map(|()| 0o660)?,
        None => fs::create_dir_all(path).map(|()| 0o770)?,
    };
    match fs::set_permissions(path, PermissionsExt::from_mode(mode)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()), // a mount point of another user
        result => result,
    }
}
