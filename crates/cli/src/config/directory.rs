//! Finds and reads the files of a directory that belong to the configuration.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context as _, anyhow, bail, ensure};
use muster_api::config::{Location, Manifest, is_ignored, text_form};
use muster_control::{ConfigPart, GroupFiles, RulesetFiles};
use serde::Deserialize;

use crate::ruleset::folder::content;

/// Largest number of entries that are read, far above the number of files that a cluster accepts.
const MAX_ENTRIES: usize = 200_000;

/// Largest size of all files, in bytes. It leaves room for the TOML files, and for CRLF.
const MAX_BYTES: usize = 2 * (GroupFiles::BYTES_LIMIT + RulesetFiles::BYTES_LIMIT);

/// Contents by their paths in the directory.
pub(super) type Files = BTreeMap<String, Vec<u8>>;

/// Reads the files that the manifest manages. It is the node that reports mistakes in them.
///
/// # Errors
/// Fails if the directory has no manifest, if a file is unreadable or a link, or if the files exceed a limit.
pub(super) fn read(root: &Path) -> anyhow::Result<Files> {
    let name = root.display();
    fs::read_dir(root).with_context(|| format!("cannot read {name}"))?;
    let Some(manifest) = read_manifest(root)? else {
        bail!("{name} has no {}: name a directory that `muster config export` has written", Location::Manifest);
    };
    let (mut files, mut size) = (Files::new(), 0);
    for path in list(root, &parse_manifest(&manifest).unwrap_or_default())? {
        let bytes = read_file(&root.join(&path))?;
        size += bytes.len();
        ensure!(size <= MAX_BYTES, "the files in {name} exceed the size limit of a cluster");
        files.insert(path, bytes);
    }
    files.insert(Location::Manifest.to_string(), manifest);
    Ok(files)
}

/// Returns the content of the manifest, if the directory has one.
///
/// # Errors
/// Fails if it is unreadable.
pub(super) fn read_manifest(root: &Path) -> anyhow::Result<Option<Vec<u8>>> {
    let path = root.join(Location::Manifest.to_string());
    path.symlink_metadata().is_ok().then(|| read_file(&path)).transpose()
}

/// Parses a manifest.
///
/// # Errors
/// Fails if it has a mistake, or another format.
pub(super) fn parse_manifest(bytes: &[u8]) -> anyhow::Result<Manifest> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Keys {
        format: u32,
        parts: Option<Vec<String>>,
        #[serde(default)]
        exclude: Vec<String>,
        #[serde(default)]
        verbatim: Vec<String>,
    }
    let bytes = text_form::normal(&Location::Manifest, bytes);
    let Keys { format, parts, exclude, verbatim } = toml::from_slice(&bytes)?;
    ensure!(format == Manifest::FORMAT, "this version of muster reads only format {}", Manifest::FORMAT);
    let part = |name: &String| ConfigPart::called(name).ok_or_else(|| anyhow!("no such part: {name}"));
    let parts = match parts {
        Some(names) => names.iter().map(part).collect::<anyhow::Result<_>>()?,
        None => ConfigPart::ALL.into(),
    };
    Ok(Manifest { parts, exclude: exclude.into_iter().collect(), verbatim: verbatim.into_iter().collect() })
}

/// Returns the paths of the existing files of the manifest's parts, without ignored and excluded ones.
///
/// # Errors
/// Fails for a link: its target could be any file of the machine, and without it the cluster would lose a file.
pub(super) fn list(root: &Path, manifest: &Manifest) -> anyhow::Result<Vec<String>> {
    let is_managed = |part: &ConfigPart| manifest.parts.contains(part);
    let tables = Location::toml_files().filter(|file| file.part().as_ref().is_some_and(is_managed));
    let folders = [ConfigPart::Groups, ConfigPart::Ruleset].into_iter().filter(is_managed);
    let mut unread: Vec<String> =
        tables.map(|file| file.to_string()).chain(folders.map(|part| part.as_str().to_owned())).collect();
    let (mut paths, mut entries) = (Vec::new(), 0);
    while let Some(path) = unread.pop() {
        if is_ignored(&path) || manifest.excludes(&path) || manifest.excludes(&format!("{path}/")) {
            continue;
        }
        let source = root.join(&path);
        let unreadable = || format!("cannot read {}", source.display());
        let metadata = match source.symlink_metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            metadata => metadata.with_context(unreadable)?,
        };
        if metadata.is_dir() {
            for entry in fs::read_dir(&source).with_context(unreadable)? {
                let name = entry.with_context(unreadable)?.file_name();
                entries += 1;
                ensure!(entries <= MAX_ENTRIES, "{} has more than {MAX_ENTRIES} entries", root.display());
                let name = name.to_str().with_context(|| format!("a name in {} is not UTF-8", source.display()))?;
                unread.push(format!("{path}/{name}"));
            }
        } else if !metadata.is_file() {
            bail!("{} is a link or a special file: replace it with a copy, or exclude it", source.display());
        } else if Location::of(&path) != Ok(None) {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

/// Reads a file that is not a link.
///
/// # Errors
/// Fails if it is unreadable or too large.
pub(super) fn read_file(path: &Path) -> anyhow::Result<Vec<u8>> {
    let (name, limit) = (path.display(), RulesetFiles::FILE_BYTES_LIMIT);
    let bytes = content(path).with_context(|| format!("cannot read {name}"))?;
    ensure!(bytes.len() <= limit, "{name} is larger than {} MiB: split it, or exclude it", limit >> 20);
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_managed_files_are_read() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, content: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        };
        let paths = "groups.toml roles.toml README.md .git/a groups/README.md groups/web/a groups/web/a~ groups/web/.git/a \
            groups/web/keys/a ruleset/rules/a.xml";
        paths.split(' ').for_each(|path| write(path, ""));
        assert!(read(root.path()).unwrap_err().to_string().contains("has no muster-config.toml"));
        write("muster-config.toml", "\u{feff}format = 1\r\nparts = ['groups']\r\nexclude = ['groups/web/keys/']");
        std::os::unix::fs::symlink("nowhere", root.path().join("groups/web/.#a")).unwrap();
        let found: Vec<String> = read(root.path()).unwrap().into_keys().collect();
        assert_eq!(found, ["groups.toml", "groups/web/a", "muster-config.toml"]);
        std::os::unix::fs::symlink("a", root.path().join("groups/web/b")).unwrap();
        assert!(read(root.path()).unwrap_err().to_string().contains("groups/web/b is a link"));
    }

    #[test]
    fn written_manifest_is_read_again() {
        let exclude = ["ruleset/lists/a \"b\"", "groups/web/ü"].map(str::to_owned).into();
        let manifest =
            Manifest { parts: [ConfigPart::Roles].into(), exclude, verbatim: ["groups/a/b".to_owned()].into() };
        assert_eq!(parse_manifest(manifest.to_toml().as_bytes()).unwrap(), manifest);
    }
}
