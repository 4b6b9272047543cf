//! `muster config export`: writes the configuration to a directory, or brings an earlier export up to date.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use muster_api::config::{ExportConfig, ExportQuery, Location, Manifest, text_form};
use muster_control::ConfigPart;
use muster_net::AtomicFile;
use serde::Serialize;

use super::directory;
use super::directory::Files;
use crate::client::masked_files::MaskedFiles;
use crate::client::{Client, CommonArgs, UNEXPECTED_RESPONSE};
use crate::input::suggestion;

/// Mode of new files, before the umask.
const SHARED: u32 = 0o666;

/// Mode of files that may hold secrets.
const PRIVATE: u32 = 0o600;

/// Arguments of `muster config export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Directory for the files. It is created if necessary.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Parts to export: groups, policies, roles, retention or ruleset. Default: the parts already in the directory, or
    /// else all parts.
    #[arg(long, value_name = "PARTS", value_delimiter = ',', value_parser = part)]
    only: Vec<ConfigPart>,
    /// Also write the files with secrets, unless muster-config.toml excludes them. Only you can read the new files.
    #[arg(long)]
    with_secrets: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// What an export did, by paths.
#[derive(Debug, Default, Serialize)]
struct Report {
    written: Vec<String>,
    removed: Vec<String>,
    unchanged: usize,
    /// Files that hold a secret, or have the name of a backup.
    left_out: Vec<String>,
}

fn part(name: &str) -> Result<ConfigPart, String> {
    ConfigPart::called(name).ok_or_else(|| suggestion::unknown("part", name, &ConfigPart::ALL.map(ConfigPart::as_str)))
}

/// Runs the command.
///
/// # Errors
/// Fails if the cluster refuses the request or masks a credential, or if the directory has other files in the places of
/// the export.
pub(super) async fn run(args: &ExportArgs) -> anyhow::Result<()> {
    let root = &args.directory;
    let earlier = directory::read_manifest(root)?.map(|bytes| directory::parse_manifest(&bytes)).transpose();
    let earlier = earlier.with_context(|| root.join(Location::Manifest.to_string()).display().to_string())?;
    let parts: BTreeSet<ConfigPart> = match &earlier {
        _ if !args.only.is_empty() => args.only.iter().copied().collect(),
        Some(earlier) => earlier.parts.clone(),
        None => ConfigPart::ALL.into(),
    };
    ensure!(!parts.is_empty(), "{} lists no parts: add some, or use --only", Location::Manifest);
    let only = parts.iter().map(|part| part.as_str().to_owned()).collect();
    let request = ExportConfig::request(&ExportQuery { only, secrets: args.with_secrets });
    let mut client = args.common.cluster.log_in().await?;
    let files = unpack(&client.bytes(request).await?).context(UNEXPECTED_RESPONSE)?;
    require_unmasked(&mut client, earlier.as_ref(), &files).await?;
    let mode = if args.with_secrets { PRIVATE } else { SHARED };
    let report = update(root, earlier, files, mode)?;
    let Report { written, removed, unchanged, left_out } = &report;
    let mut text: String = removed.iter().map(|path| format!("removed: {path}\n")).collect();
    text.extend(
        left_out.iter().map(|path| format!("left out: {path}: it contains a secret, or is named like a backup file\n")),
    );
    for path in left_out.iter().filter(|path| root.join(path).exists()) {
        eprintln!("warning: an earlier copy of {path} is still in the directory: check it before you commit");
    }
    text += &format!("files: {} written, {} removed, {unchanged} unchanged\n", written.len(), removed.len());
    args.common.output.print(&report, &text)
}

/// Returns the files of an archive. No path leaves the directory.
fn unpack(archive: &[u8]) -> anyhow::Result<Files> {
    let (mut archive, mut files) = (tar::Archive::new(archive), Files::new());
    for entry in archive.entries()? {
        let (mut entry, mut content) = (entry?, Vec::new());
        let path = String::from_utf8(entry.path_bytes().into_owned())?;
        ensure!(matches!(Location::of(&path), Ok(Some(_))), "{path} is not a file of the configuration");
        entry.read_to_end(&mut content)?;
        files.insert(path, content);
    }
    Ok(files)
}

/// Checks that the export writes no masked file. The files that the directory excludes are not written.
async fn require_unmasked(client: &mut Client, earlier: Option<&Manifest>, files: &Files) -> anyhow::Result<()> {
    let mut masked = MaskedFiles::default();
    for (path, content) in files.iter().filter(|(path, _)| !earlier.is_some_and(|earlier| earlier.excludes(path))) {
        if let Ok(Some(Location::GroupFile(group, path))) = Location::of(path) {
            masked.check(client, &group, &path, content).await?;
        }
    }
    masked.require_none()
}

/// Makes the exported parts of a directory equal to the files. `earlier` is the manifest that the directory has.
fn update(root: &Path, earlier: Option<Manifest>, mut files: Files, mode: u32) -> anyhow::Result<Report> {
    let name = Location::Manifest.to_string();
    let exported = directory::parse_manifest(&files.remove(&name).context(UNEXPECTED_RESPONSE)?)?;
    let mut manifest = earlier.clone().unwrap_or_default();
    let left_out = exported.exclude.iter().filter(|path| !manifest.excludes(path)).cloned().collect();
    let mut report = Report { left_out, ..Report::default() };
    manifest.exclude.extend(report.left_out.iter().cloned());
    files.retain(|path, _| !manifest.excludes(path));
    let verbatim = exported.verbatim.into_iter().filter(|path| files.contains_key(path) && !manifest.is_verbatim(path));
    let verbatim: Vec<String> = verbatim.collect();
    manifest.verbatim.extend(verbatim);

    let present = directory::list(root, &Manifest { parts: exported.parts.clone(), ..manifest.clone() })?;
    let is_foreign = |path: &&String| {
        let part = path.split(['/', '.']).next().and_then(ConfigPart::called);
        part.is_none_or(|part| !manifest.parts.contains(&part))
    };
    if let Some(path) = present.iter().find(is_foreign) {
        bail!(
            "nothing was written: {} is not from an export: move it, or name another directory",
            root.join(path).display()
        );
    }
    manifest.parts.extend(exported.parts);

    // First, so that the next export owns the files if this one is interrupted.
    if earlier.as_ref() == Some(&manifest) {
        report.unchanged += 1;
    } else {
        write(&root.join(&name), manifest.to_toml().as_bytes(), SHARED)?;
        report.written.push(name);
    }
    // Before the writes, because a file may take the place of a folder. An export never writes an invalid name.
    for path in present.into_iter().filter(|path| !files.contains_key(path) && Location::of(path).is_ok()) {
        let file = root.join(&path);
        fs::remove_file(&file).with_context(|| format!("cannot remove {}", file.display()))?;
        for folder in file.ancestors().skip(1).take(path.matches('/').count()) {
            _ = fs::remove_dir(folder); // fails unless it is empty
        }
        report.removed.push(path);
    }
    for (path, content) in files {
        let file = root.join(&path);
        if directory::read_file(&file).is_ok_and(|present| is_same(&manifest, &path, &present, &content)) {
            report.unchanged += 1;
        } else {
            write(&file, &content, mode)?;
            report.written.push(path);
        }
    }
    Ok(report)
}

/// Returns whether a file can stay, with its comments and line ends.
fn is_same(manifest: &Manifest, path: &str, present: &[u8], exported: &[u8]) -> bool {
    let Ok(Some(location)) = Location::of(path) else { return false };
    let normal = text_form::normal(&location, present);
    if location.is_toml() {
        let parse = |bytes: &[u8]| toml::from_slice::<toml::Table>(bytes).ok();
        return parse(&normal).is_some_and(|table| Some(table) == parse(exported));
    }
    present == exported || (!manifest.is_verbatim(path) && *normal == *exported)
}

/// Replaces a file as a whole. It keeps its permissions, unless `mode` is [`PRIVATE`]. The temporary file is hidden, so a
/// rest of it is ignored.
fn write(file: &Path, content: &[u8], mode: u32) -> anyhow::Result<()> {
    let temporary = file.with_file_name(format!(".{:08x}.partial", rand::random::<u32>()));
    let written = file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| {
        let mut new = AtomicFile::create_as(file, &temporary, mode)?;
        if let Some(earlier) = fs::metadata(file).ok().filter(|_| mode != PRIVATE) {
            new.file().set_permissions(earlier.permissions())?;
        }
        new.write_all(content)?;
        new.commit()
    });
    written.with_context(|| format!("cannot write {}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn export(root: &Path, exclude: &[&str], files: &[(&str, &str)]) -> anyhow::Result<Report> {
        let exclude = exclude.iter().map(|path| (*path).to_owned()).collect();
        let manifest = Manifest { parts: [ConfigPart::Groups].into(), exclude, ..Manifest::default() };
        let mut files: Files =
            files.iter().map(|(path, text)| ((*path).to_owned(), text.as_bytes().to_vec())).collect();
        files.insert(Location::Manifest.to_string(), manifest.to_toml().into_bytes());
        let earlier = directory::read_manifest(root).unwrap().map(|bytes| directory::parse_manifest(&bytes).unwrap());
        update(root, earlier, files, SHARED)
    }

    #[test]
    fn export_removes_only_its_own_stale_files() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let first =
            [("groups/db/a/b", "1\n"), ("groups/web/a", "1\n"), ("groups/web/key", "1\n"), ("groups/web/old", "1\n")];
        export(root, &[], &first).unwrap();
        let others = [
            (".git/HEAD", ""),
            ("README.md", ""),
            ("groups/README.md", ""),
            ("groups/web/old~", ""),
            ("groups/web copy/a", ""),
            ("ruleset/rules/a.xml", ""),
            ("groups.toml", "# Ours\r\n[web]\r\n"),
            ("groups/web/a", "\u{feff}1\r\n"),
        ];
        for (path, text) in others {
            write(&root.join(path), text.as_bytes(), SHARED).unwrap();
        }
        let report = export(root, &["groups/web/key"], &[("groups.toml", "[web]\n"), ("groups/web/a", "1\n")]).unwrap();
        assert_eq!(report.removed, ["groups/db/a/b", "groups/web/old"]);
        assert_eq!(report.written, ["muster-config.toml"]);
        assert!(!root.join("groups/db").exists() && root.join("groups/web/key").exists());
        for (path, text) in others {
            assert_eq!(fs::read_to_string(root.join(path)).unwrap(), text, "{path}");
        }
    }

    #[test]
    fn files_of_others_are_not_replaced() {
        let directory = tempfile::tempdir().unwrap();
        write(&directory.path().join("groups/web/notes"), b"mine", SHARED).unwrap();
        let error = export(directory.path(), &[], &[("groups.toml", "")]).unwrap_err().to_string();
        assert!(error.contains("groups/web/notes is not from an export"), "{error}");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn private_file_stays_private() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("key");
        for mode in [SHARED, PRIVATE, SHARED] {
            write(&file, b"a", mode).unwrap();
        }
        assert_eq!(std::os::unix::fs::MetadataExt::mode(&fs::metadata(&file).unwrap()) & 0o777, PRIVATE);
    }

    #[test]
    fn archive_with_another_path_is_refused() {
        let mut builder = tar::Builder::new(Vec::<u8>::new());
        let mut header = tar::Header::new_gnu();
        header.set_size(0);
        builder.append_data(&mut header, ".git/config", std::io::empty()).unwrap();
        let error = unpack(&builder.into_inner().unwrap()).unwrap_err().to_string();
        assert_eq!(error, ".git/config is not a file of the configuration");
    }
}
