//! Reads a ruleset from the `etc` of a manager, or from a copy.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::os::unix::ffi::OsStringExt as _;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use cap_std::ambient_authority;
use cap_std::fs::{Dir, OpenOptions, OpenOptionsExt as _};
use muster_control::{FileKind, RulesetFiles, RulesetPath};
use muster_wazuh::ruleset_listing::Listing;
use rustix::fs::{Mode, OFlags};

/// Flags for an entry that may have become a link or a pipe since its directory was read.
const PLAIN_FILE: OFlags = OFlags::NOFOLLOW.union(OFlags::NONBLOCK);

/// Which of the three folders may be a link that leads out of the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutsideLinks {
    /// None, because the directory may come from anyone, for example through Git.
    Refused,
    /// Those that root has made. The directory belongs to a manager, which follows them too.
    OfRoot,
}

/// The files of a directory. They are in memory, so later changes of the directory have no effect.
#[derive(Debug, Default)]
pub(crate) struct LocalRuleset {
    /// Those of the folders `rules`, `decoders` and `lists` that exist.
    pub(crate) folders: Vec<FileKind>,
    pub(crate) files: BTreeMap<RulesetPath, Vec<u8>>,
    /// Paths that cannot be part of a ruleset, with the reasons.
    pub(crate) left_out: Vec<(String, String)>,
}

impl LocalRuleset {
    /// Reads the three folders in a directory.
    ///
    /// # Errors
    /// Fails if it has none of them, if one is a link to another place, if a file is unreadable, or if the files exceed
    /// the limits of a cluster.
    pub(crate) fn read(root: &Path, links: OutsideLinks) -> anyhow::Result<Self> {
        let name = root.display();
        let opened = open_folders(root, links)?;
        let Listing { folders, files: paths, left_out, .. } = list(root, opened.keys().copied())?;
        if folders.is_empty() {
            let near = [root.join("etc"), root.join("..")].into_iter().find(|near| near.join("rules").is_dir());
            let hint = near.and_then(|near| near.canonicalize().ok()).map(|near| format!(": use {}", near.display()));
            bail!("{name} has no folder rules, decoders or lists{}", hint.unwrap_or_default());
        }
        let (count, bytes, file_bytes) =
            (RulesetFiles::COUNT_LIMIT, RulesetFiles::BYTES_LIMIT, RulesetFiles::FILE_BYTES_LIMIT);
        ensure!(paths.len() <= count, "{name} has {} files, but the limit is {count}", paths.len());
        let (mut files, mut size) = (BTreeMap::new(), 0);
        for path in paths {
            let source = root.join(path.as_str());
            let content = content_in(&opened[&path.kind()], &path);
            let content = content.with_context(|| format!("cannot read {}", source.display()))?;
            ensure!(
                content.len() <= file_bytes,
                "{} is larger than {} MiB: split it",
                source.display(),
                file_bytes >> 20
            );
            size += content.len();
            ensure!(size <= bytes, "the files in {name} exceed the limit of {} MiB", bytes >> 20);
            files.insert(path, content);
        }
        Ok(Self { folders, files, left_out })
    }
}

/// Opens those of the three folders that exist. No path that is opened through one of them can leave it.
fn open_folders(root: &Path, links: OutsideLinks) -> anyhow::Result<BTreeMap<FileKind, Dir>> {
    let name = root.display();
    let directory = Dir::open_ambient_dir(root, ambient_authority()).with_context(|| format!("cannot read {name}"))?;
    let mut opened = BTreeMap::new();
    for kind in FileKind::ALL {
        let folder = root.join(kind.folder());
        let result = match target_of_root(&folder).filter(|_| links == OutsideLinks::OfRoot) {
            Some(target) => Dir::open_ambient_dir(root.join(target), ambient_authority()),
            None => directory.open_dir(kind.folder()),
        };
        match result {
            Ok(folder) => _ = opened.insert(kind, folder),
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {}
            Err(error) if leads_outside(&error) => {
                bail!("{} is a link that leads out of {name}: replace it with a folder", folder.display())
            }
            Err(error) => bail!("{}: {error}", folder.display()),
        }
    }
    Ok(opened)
}

/// Returns the target of a link that root owns. Both facts come from one handle, because another user may replace the link.
fn target_of_root(path: &Path) -> Option<OsString> {
    let link = rustix::fs::open(path, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let target = rustix::fs::readlinkat(&link, "", Vec::new()).ok()?;
    (rustix::fs::fstat(&link).ok()?.st_uid == 0).then(|| OsString::from_vec(target.into_bytes()))
}

/// Returns whether [`Dir`] has refused a path. It also refuses each link with an absolute target.
pub(super) fn leads_outside(error: &std::io::Error) -> bool {
    error.kind() == ErrorKind::PermissionDenied && error.raw_os_error().is_none()
}

/// Lists the folders. It does not follow symbolic links in them.
fn list(root: &Path, folders: impl Iterator<Item = FileKind>) -> anyhow::Result<Listing> {
    let mut listing = Listing::default();
    folders.for_each(|kind| listing.add_folder(kind));
    while let Some(name) = listing.next_folder() {
        let folder = root.join(&name);
        let add = |entry: std::io::Result<std::fs::DirEntry>| {
            let entry = entry?;
            listing.add_entry(&name, &entry.file_name(), entry.file_type()?).map_err(std::io::Error::other)
        };
        let added = std::fs::read_dir(&folder).and_then(|mut entries| entries.try_for_each(add));
        added.with_context(|| folder.display().to_string())?;
    }
    Ok(listing)
}

/// Reads a file, up to one byte more than the size limit.
pub(crate) fn content(path: &Path) -> std::io::Result<Vec<u8>> {
    read_limited(File::from(rustix::fs::open(path, PLAIN_FILE | OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())?))
}

/// Reads a file through its open folder, so a subfolder that has become a link cannot lead elsewhere.
fn content_in(folder: &Dir, path: &RulesetPath) -> std::io::Result<Vec<u8>> {
    let below = path.as_str().split_once('/').map_or("", |(_, below)| below);
    let file = folder.open_with(below, OpenOptions::new().read(true).custom_flags(PLAIN_FILE.bits().cast_signed()))?;
    read_limited(file.into_std())
}

fn read_limited(file: File) -> std::io::Result<Vec<u8>> {
    let mut content = Vec::new();
    file.take(RulesetFiles::FILE_BYTES_LIMIT as u64 + 1).read_to_end(&mut content)?;
    Ok(content)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn read(root: &Path) -> anyhow::Result<LocalRuleset> {
        LocalRuleset::read(root, OutsideLinks::Refused)
    }

    #[test]
    fn folder_may_be_a_link_only_within_the_directory() {
        let root = tempfile::tempdir().unwrap();
        for name in ["secrets/key", "work/shared/a.xml"] {
            fs::create_dir_all(root.path().join(name).parent().unwrap()).unwrap();
            fs::write(root.path().join(name), name).unwrap();
        }
        let work = root.path().join("work");
        std::os::unix::fs::symlink("shared", work.join("rules")).unwrap();
        assert_eq!(read(&work).unwrap().files.len(), 1);
        std::os::unix::fs::symlink("../secrets", work.join("lists")).unwrap();
        assert!(read(&work).unwrap_err().to_string().contains("work/lists is a link that leads out of"));
        let of_manager = LocalRuleset::read(&work, OutsideLinks::OfRoot);
        assert_eq!(of_manager.is_ok(), rustix::process::geteuid().is_root());
    }

    #[test]
    fn only_source_files_of_the_three_folders_are_read() {
        let root = tempfile::tempdir().unwrap();
        let etc = root.path().join("etc");
        for name in
            ["rules/a.xml", "rules/a.xml~", "rules/.git/a", "lists/b/c", "lists/b/c.cdb", "shared/d", "ossec.conf"]
        {
            fs::create_dir_all(etc.join(name).parent().unwrap()).unwrap();
            fs::write(etc.join(name), name).unwrap();
        }
        std::os::unix::fs::symlink(etc.join("ossec.conf"), etc.join("rules/link.xml")).unwrap();
        let found = read(&etc).unwrap();
        assert_eq!(found.files.keys().map(RulesetPath::as_str).collect::<Vec<_>>(), ["lists/b/c", "rules/a.xml"]);
        assert_eq!(
            (found.folders, &found.left_out[0].0[..]),
            (vec![FileKind::Lists, FileKind::Rules], "rules/link.xml")
        );
        for wrong in [root.path(), &etc.join("rules")] {
            assert!(read(wrong).unwrap_err().to_string().ends_with("/etc"), "it names the right one");
        }
        File::create(etc.join("lists/large")).unwrap().set_len(RulesetFiles::FILE_BYTES_LIMIT as u64 + 1).unwrap(); // sparse
        assert!(read(&etc).unwrap_err().to_string().contains("lists/large is larger than 32 MiB"));
    }
}
