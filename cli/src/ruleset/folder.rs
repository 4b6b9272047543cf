//! Reads a ruleset from the `etc` of a manager, or from a copy.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use muster_control::{FileKind, RulesetFiles, RulesetPath};
use muster_wazuh::ruleset_listing::Listing;
use rustix::fs::{Mode, OFlags};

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
    /// Fails if it has none of them, if a file is unreadable, or if the files exceed the limits of a cluster.
    pub(crate) fn read(root: &Path) -> anyhow::Result<Self> {
        let name = root.display();
        std::fs::read_dir(root).with_context(|| format!("cannot read {name}"))?;
        let Listing { folders, files: paths, left_out, .. } = list(root)?;
        if folders.is_empty() {
            let near = [root.join("etc"), root.join("..")].into_iter().find(|near| near.join("rules").is_dir());
            let hint = near.and_then(|near| near.canonicalize().ok()).map(|near| format!(": use {}", near.display()));
            bail!("{name} has no folder rules, decoders or lists{}", hint.unwrap_or_default());
        }
        let (count, bytes, file_bytes) =
            (RulesetFiles::COUNT_LIMIT, RulesetFiles::BYTES_LIMIT, RulesetFiles::FILE_BYTES_LIMIT);
        ensure!(paths.len() <= count, "{name} has {} files, and a cluster accepts {count}", paths.len());
        let (mut files, mut size) = (BTreeMap::new(), 0);
        for path in paths {
            let source = root.join(path.as_str());
            let content = content(&source).with_context(|| format!("cannot read {}", source.display()))?;
            ensure!(
                content.len() <= file_bytes,
                "{} is larger than {} MiB: split it",
                source.display(),
                file_bytes >> 20
            );
            size += content.len();
            ensure!(size <= bytes, "the files in {name} have more than the {} MiB that a cluster accepts", bytes >> 20);
            files.insert(path, content);
        }
        Ok(Self { folders, files, left_out })
    }
}

/// Lists the three folders. It does not follow symbolic links in them.
fn list(root: &Path) -> anyhow::Result<Listing> {
    let mut listing = Listing::default();
    for kind in FileKind::ALL {
        let folder = root.join(kind.folder());
        match std::fs::metadata(&folder) {
            Ok(metadata) if metadata.is_dir() => listing.add_folder(kind),
            Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                bail!("{}: {error}", folder.display())
            }
            _ => {}
        }
    }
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
    // The entry may have become a link or a pipe since the directory was read.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let (file, mut content) = (File::from(rustix::fs::open(path, flags, Mode::empty())?), Vec::new());
    file.take(RulesetFiles::FILE_BYTES_LIMIT as u64 + 1).read_to_end(&mut content)?;
    Ok(content)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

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
        let found = LocalRuleset::read(&etc).unwrap();
        assert_eq!(found.files.keys().map(RulesetPath::as_str).collect::<Vec<_>>(), ["lists/b/c", "rules/a.xml"]);
        assert_eq!(
            (found.folders, &found.left_out[0].0[..]),
            (vec![FileKind::Lists, FileKind::Rules], "rules/link.xml")
        );
        for wrong in [root.path(), &etc.join("rules")] {
            assert!(LocalRuleset::read(wrong).unwrap_err().to_string().ends_with("/etc"), "it names the right one");
        }
        File::create(etc.join("lists/large")).unwrap().set_len(RulesetFiles::FILE_BYTES_LIMIT as u64 + 1).unwrap(); // sparse
        assert!(LocalRuleset::read(&etc).unwrap_err().to_string().contains("lists/large is larger than 32 MiB"));
    }
}
