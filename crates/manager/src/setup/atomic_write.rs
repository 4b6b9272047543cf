//! Replaces several files. A reader sees the old or the new content of each one, also after a power failure.

use std::io::{self, Write};
use std::path::Path;

use muster_net::AtomicFile;

use super::error::read_optional;
use super::{FileChange, SetupError, links};

/// Writes and syncs all contents to temporary files, and only then renames them in order. So a full disk or a missing
/// permission changes nothing.
pub(super) fn write_all(files: &[FileChange]) -> Result<(), SetupError> {
    let staged = files.iter().map(|file| {
        let path = links::resolve(&file.path).map_err(SetupError::file("write", &file.path))?;
        if path != file.path || read_optional(&path)? != file.before {
            return Err(SetupError::content(&file.path, "the file has just changed; run the command again"));
        }
        stage(file, file.after.as_deref()).map_err(SetupError::file("write", &file.path))
    });
    let staged = staged.collect::<Result<Vec<_>, _>>()?;
    files.iter().zip(staged).enumerate().try_for_each(|(done, (file, new))| {
        commit(&file.path, new)
            .inspect_err(|_| take_back(&files[..=done]))
            .map_err(SetupError::file("replace", &file.path))
    })
}

/// Restores the previous contents as far as possible. The caller reports the error that made this necessary.
pub(super) fn take_back(files: &[FileChange]) {
    for file in files.iter().rev() {
        let _ = stage(file, file.before.as_deref()).and_then(|old| commit(&file.path, old));
    }
}

fn stage(file: &FileChange, content: Option<&[u8]>) -> io::Result<Option<AtomicFile>> {
    let Some(content) = content else { return Ok(None) };
    let folder = links::create_folder(parent(&file.path), links::PARENT_MODE)?.into_std_file();
    let mut new = AtomicFile::create_in(folder, &file.path, &AtomicFile::temporary(&file.path), 0o600)?;
    new.write_all(content)?;
    file.attributes.give_to(new.file())?;
    new.file().sync_all()?;
    Ok(Some(new))
}

/// Replaces a file, or removes it if it has no new content.
fn commit(path: &Path, new: Option<AtomicFile>) -> io::Result<()> {
    if let Some(new) = new {
        return new.commit();
    }
    let folder = links::open_folder(parent(path))?;
    folder.remove_file(path.file_name().unwrap_or_default())?;
    folder.into_std_file().sync_all()
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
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
        fs::create_dir(AtomicFile::temporary(&second)).unwrap();
        assert!(write_all(&plan.files).unwrap_err().to_string().contains("cannot write"));
        fs::remove_dir(AtomicFile::temporary(&second)).unwrap();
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
