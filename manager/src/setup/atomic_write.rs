//! Replaces several files. A reader sees the old or the new content of each one, also after a power failure.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use cap_std::fs::{OpenOptions, OpenOptionsExt as _};

use super::error::read_optional;
use super::{FileChange, SetupError, links};

/// Writes and syncs all contents to temporary files, and only then renames them in order. So a full disk or a missing
/// permission changes nothing.
pub(super) fn write_all(files: &[FileChange]) -> Result<(), SetupError> {
    let staged = files.iter().try_for_each(|file| {
        let path = links::resolve(&file.path).map_err(SetupError::file("write", &file.path))?;
        if path != file.path || read_optional(&path)? != file.before {
            return Err(SetupError::content(&file.path, "the file has just changed; run the command again"));
        }
        stage(file, file.after.as_deref()).map_err(SetupError::file("write", &file.path))
    });
    let result = staged.and_then(|()| {
        files.iter().enumerate().try_for_each(|(done, file)| {
            let result = commit(&file.path, file.after.is_some());
            result.inspect_err(|_| take_back(&files[..=done])).map_err(SetupError::file("replace", &file.path))
        })
    });
    for FileChange { path, .. } in files {
        let _ = links::open_folder(parent(path)).and_then(|folder| folder.remove_file(temporary(name(path))));
    }
    result
}

/// Restores the previous contents as far as possible. The caller reports the error that made this necessary.
pub(super) fn take_back(files: &[FileChange]) {
    for file in files.iter().rev() {
        let _ = stage(file, file.before.as_deref()).and_then(|()| commit(&file.path, file.before.is_some()));
    }
}

fn stage(file: &FileChange, content: Option<&[u8]>) -> io::Result<()> {
    let Some(content) = content else { return Ok(()) };
    let (folder, name) = (links::create_folder(parent(&file.path), links::PARENT_MODE)?, temporary(name(&file.path)));
    let _ = folder.remove_file(&name); // left from a crash
    let mut output = folder.open_with(&name, OpenOptions::new().write(true).create_new(true).mode(0o600))?.into_std();
    output.write_all(content)?;
    file.attributes.give_to(&output)?;
    output.sync_all()
}

fn commit(path: &Path, has_content: bool) -> io::Result<()> {
    let (folder, name) = (links::open_folder(parent(path))?, name(path));
    if has_content {
        folder.rename(temporary(name), &folder, name)?;
    } else {
        folder.remove_file(name)?;
    }
    folder.into_std_file().sync_all()
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn name(path: &Path) -> &OsStr {
    path.file_name().unwrap_or_default()
}

fn temporary(name: impl AsRef<Path>) -> PathBuf {
    name.as_ref().with_added_extension("muster.tmp")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::setup::{Attributes, Plan};

    #[test]
    fn nothing_changes_if_one_file_cannot_be_written() {
        let directory = tempfile::tempdir().unwrap();
        let [first, second] = ["first", "second"].map(|name| directory.path().join(name));
        fs::write(&first, "old").unwrap();
        let mut plan = Plan::default();
        for path in [&first, &second] {
            plan.write(path, b"new".to_vec(), Attributes::own(0o600)).unwrap();
        }
        fs::create_dir(temporary(&second)).unwrap();
        assert!(write_all(&plan.files).unwrap_err().to_string().contains("cannot write"));
        fs::remove_dir(temporary(&second)).unwrap();
        fs::write(&second, "edited after the prompt").unwrap();
        assert!(write_all(&plan.files).unwrap_err().to_string().contains("has just changed"));
        assert_eq!(fs::read(&first).unwrap(), b"old");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2);
    }

    #[test]
    fn write_preserves_file_mode_and_link() {
        let directory = tempfile::tempdir().unwrap();
        let [link, target] = ["link", "target"].map(|name| directory.path().join(name));
        fs::write(&target, "old").unwrap();
        Attributes::own(0o460).write(&target).unwrap();
        std::os::unix::fs::symlink(&target, &link).unwrap();
        let mut plan = Plan::default();
        plan.write(&link, b"new".to_vec(), Attributes::own(0o644)).unwrap();
        write_all(&plan.files).unwrap();
        assert!(link.is_symlink());
        assert_eq!((fs::read(&target).unwrap(), Attributes::read(&target).unwrap().mode), (b"new".to_vec(), 0o460));
    }
}
