//! Reads group files from a manager's `etc/shared`. Each directory in it is a group (`docs/internals/agent-protocol.md`,
//! section 4.8).

use std::collections::BTreeSet;
use std::fs;
use std::fs::{DirEntry, File};
use std::io;
use std::io::Read;
use std::path::Path;

use muster_control::{FilePath, GroupFiles, GroupName};
use muster_wazuh::agent_conf::{AgentConf, Severity};
use rustix::fs::{Mode, OFlags};
use sha2::{Digest, Sha256};

use super::sources::SourceError;

/// Largest number of directory entries to read, far above the number of files that a cluster accepts.
const ENTRIES: usize = 10 * GroupFiles::COUNT_LIMIT;

/// Words of `agent-template.conf` on a new manager.
const ORIGINAL_TEMPLATE: &str = "<agent_config> <!-- Shared agent configuration here --> </agent_config>";

/// Groups and their files. The content is in memory, so later changes of the directory have no effect.
#[derive(Debug, Default)]
pub(super) struct GroupDirectories {
    /// Unmodified names of the directories.
    pub(super) groups: BTreeSet<String>,
    /// Files of the directories whose name is a valid group name, ordered by group.
    pub(super) files: Vec<SharedFile>,
    /// Skipped files with the reasons, one per line.
    pub(super) left_out: Vec<String>,
    /// Mistakes in imported files, and files of the manager that lose their effect, one per line.
    pub(super) warnings: Vec<String>,
    bytes: usize,
    entries: usize,
}

/// One file of a group.
#[derive(Debug)]
pub(super) struct SharedFile {
    pub(super) group: GroupName,
    pub(super) path: FilePath,
    pub(super) content: Vec<u8>,
    /// SHA-256 checksum in hexadecimal digits.
    pub(super) sha256: String,
}

impl GroupDirectories {
    /// Reads a directory of groups. Does not follow symbolic links in it.
    ///
    /// # Errors
    /// Fails if an entry is unreadable, or the files exceed the limits of a cluster.
    pub(super) fn read(root: &Path) -> Result<Self, SourceError> {
        let mut found = Self::default();
        for entry in sorted(root)? {
            let path = entry.path();
            if !fs::metadata(&path).is_ok_and(|metadata| metadata.is_dir()) {
                found.warnings.extend(lost_feature(&path).map(str::to_owned));
                continue;
            }
            let name = entry.file_name().to_string_lossy().into_owned();
            if let Ok(group) = name.parse::<GroupName>() {
                if kind(&entry)?.is_symlink() {
                    found.left_out.push(format!("files of group {group}: symbolic links are not followed"));
                } else {
                    found.read_directory(&group, &path, "")?;
                }
            }
            found.groups.insert(name);
        }
        Ok(found)
    }

    /// Reads one directory. `below` is its path in the group. Valid paths are short, so the recursion is not deep.
    fn read_directory(&mut self, group: &GroupName, directory: &Path, below: &str) -> Result<(), SourceError> {
        for entry in sorted(directory)? {
            self.entries += 1;
            if self.entries > ENTRIES {
                return Err(too_many(directory));
            }
            let name = entry.file_name().to_string_lossy().into_owned();
            if is_no_file_of_a_group(&name, below) {
                continue;
            }
            let path = if below.is_empty() { name } else { format!("{below}/{name}") };
            let kind = kind(&entry)?;
            let left_out = match path.parse::<FilePath>() {
                _ if entry.file_name().to_str().is_none() => format!(
                    "the name \"{}\" is not UTF-8: rename it, for example with convmv",
                    entry.file_name().as_encoded_bytes().escape_ascii()
                ),
                Err(invalid) => invalid.to_string(),
                Ok(_) if kind.is_symlink() => "symbolic links are not followed".to_owned(),
                Ok(_) if kind.is_dir() => {
                    self.read_directory(group, &entry.path(), &path)?;
                    continue;
                }
                Ok(_) if !kind.is_file() => "not a file or directory".to_owned(),
                Ok(path) => match self.read_file(group, path, &entry.path())? {
                    Some(reason) => reason,
                    None => continue,
                },
            };
            self.left_out.push(format!("file {} of group {group}: {left_out}", path.escape_debug()));
        }
        Ok(())
    }

    /// Adds a file, or returns the reason why it is skipped.
    fn read_file(&mut self, group: &GroupName, path: FilePath, source: &Path) -> Result<Option<String>, SourceError> {
        let content = content(source).map_err(|error| SourceError::read(source, error))?;
        if content.len() > GroupFiles::FILE_BYTES_LIMIT {
            return Ok(Some(format!("larger than {} MiB", GroupFiles::FILE_BYTES_LIMIT >> 20)));
        }
        if content.contains(&0) {
            return Ok(Some("binary: agents cannot receive files with zero bytes".to_owned()));
        }
        if path.is_agent_conf() {
            match check_agent_conf(&content) {
                Ok(findings) => {
                    let lines = findings.iter().map(|finding| format!("file {path} of group {group}: {finding}"));
                    self.warnings.extend(lines);
                }
                Err(reason) => return Ok(Some(reason)),
            }
        }
        self.bytes += content.len();
        if self.bytes > GroupFiles::BYTES_LIMIT || self.files.len() >= GroupFiles::COUNT_LIMIT {
            let (count, mebibytes) = (GroupFiles::COUNT_LIMIT, GroupFiles::BYTES_LIMIT >> 20);
            return Err(too_much(source, format!("this file exceeds the limit of {count} files or {mebibytes} MiB")));
        }
        let sha256 = sha256(&content);
        self.files.push(SharedFile { group: group.clone(), path, content, sha256 });
        Ok(None)
    }
}

/// Returns a warning if a file beside the groups makes a manager do something that the cluster does not do.
fn lost_feature(path: &Path) -> Option<&'static str> {
    let is_original = |template: Vec<u8>| {
        let words = template.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        words.eq(ORIGINAL_TEMPLATE.split(' ').map(str::as_bytes))
    };
    match path.file_name()?.to_str()? {
        "files.yml" => Some(
            "files.yml is not imported: the downloads of group files from its URLs end. The groups keep the files that they \
             have now. Upload later versions with PUT /v1/groups/{id}/files/{path}",
        ),
        "agent-template.conf" if !content(path).is_ok_and(is_original) => Some(
            "agent-template.conf is not imported: the changed template has no effect. A new group gets an empty agent.conf. \
             Set it with `muster groups configure`",
        ),
        _ => None,
    }
}

/// Checks an `agent.conf` and returns the mistakes in it. A file that agents reject is imported as it is: the agents of
/// the manager have it too, and keep their old settings because of it. Without it, they would lose these settings.
///
/// # Errors
/// If agents cannot parse the file, or if it crashes them.
fn check_agent_conf(content: &[u8]) -> Result<Vec<String>, String> {
    let findings = AgentConf::parse(content).map_err(|error| format!("agents cannot read it: {error}"))?.check();
    match findings.worst() {
        Some(Severity::Crash) => Err(findings.report(Severity::Crash, usize::MAX).join("; ")),
        _ => Ok(findings.report(Severity::Ignored, usize::MAX)),
    }
}

/// Returns whether the manager generates the file, or it is hidden.
fn is_no_file_of_a_group(name: &str, below: &str) -> bool {
    name.starts_with('.') || name.starts_with("merged.mg") || (below.is_empty() && name == "ar.conf")
}

/// Returns the SHA-256 checksum in hexadecimal digits.
pub(super) fn sha256(content: &[u8]) -> String {
    hex::encode(Sha256::digest(content))
}

/// Returns the entries of a directory, sorted by name.
fn sorted(directory: &Path) -> Result<Vec<DirEntry>, SourceError> {
    let entries = fs::read_dir(directory).and_then(|entries| entries.take(ENTRIES + 1).collect::<io::Result<Vec<_>>>());
    let mut entries = entries.map_err(|error| SourceError::read(directory, error))?;
    if entries.len() > ENTRIES {
        return Err(too_many(directory));
    }
    entries.sort_by_key(DirEntry::file_name);
    Ok(entries)
}

fn kind(entry: &DirEntry) -> Result<fs::FileType, SourceError> {
    entry.file_type().map_err(|error| SourceError::read(&entry.path(), error))
}

/// Reads a file, up to one byte more than the size limit.
fn content(path: &Path) -> io::Result<Vec<u8>> {
    // The entry may have been replaced since the directory was read. Therefore do not follow a link, and do not block
    // on a pipe.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("the path is not a file any more"));
    }
    let mut content = Vec::new();
    file.take(GroupFiles::FILE_BYTES_LIMIT as u64 + 1).read_to_end(&mut content)?;
    Ok(content)
}

fn too_many(path: &Path) -> SourceError {
    too_much(path, format!("more than {ENTRIES} entries"))
}

fn too_much(path: &Path, what: String) -> SourceError {
    SourceError::TooMuch { path: path.display().to_string(), what }
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStrExt;
    use std::os::unix::fs::symlink;

    use tempfile::TempDir;

    use super::*;

    fn shared(files: &[(&str, &[u8])]) -> TempDir {
        let root = tempfile::tempdir().unwrap();
        for (path, content) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        root
    }

    fn read(root: &TempDir) -> GroupDirectories {
        GroupDirectories::read(root.path()).unwrap()
    }

    fn paths(found: &GroupDirectories) -> Vec<String> {
        found.files.iter().map(|file| format!("{}: {}", file.group, file.path)).collect()
    }

    #[test]
    fn only_directories_become_groups() {
        let root = shared(&[("ar.conf", b"")]);
        fs::create_dir(root.path().join("web")).unwrap();
        let found = read(&root);
        assert_eq!(found.groups, BTreeSet::from(["web".to_owned()]));
        assert!(found.files.is_empty() && found.left_out.is_empty());
        assert!(GroupDirectories::read(&root.path().join("nowhere")).is_err());
    }

    #[test]
    fn nested_files_are_read_and_generated_files_skipped() {
        let root = shared(&[
            ("web/agent.conf", b"<agent_config/>"),
            ("web/rules/deep/ar.conf", b"abc"),
            ("web/ar.conf", b"made"),
            ("web/merged.mg", b"made"),
            ("web/.hidden/x", b"hidden"),
            ("web/.muster", b""),
            ("web/rules/merged.mg.tmp", b"made"),
            ("db/b.txt", b"b"),
        ]);
        let found = read(&root);
        assert_eq!(paths(&found), ["db: b.txt", "web: agent.conf", "web: rules/deep/ar.conf"]);
        assert!(found.left_out.is_empty(), "{:?}", found.left_out);
        assert_eq!(found.files[2].content, b"abc");
        assert!(found.files[2].sha256.starts_with("ba7816bf8f01cfea") && found.files[2].sha256.len() == 64);
    }

    #[test]
    fn only_a_changed_template_is_reported() {
        let warnings = |template: &[u8]| read(&shared(&[("agent-template.conf", template)])).warnings;
        assert!(
            warnings(b"<agent_config>\r\n\n  <!-- Shared agent configuration here -->\n\n</agent_config>\n").is_empty()
        );
        assert!(warnings(b"<agent_config><labels/></agent_config>")[0].contains("has no effect"));
    }

    #[test]
    fn files_unusable_for_agents_are_skipped_with_a_reason() {
        let root = shared(&[
            ("web/agent.conf", b"<agent_config>\n</agent_conf>"),
            ("db/agent.conf", b"<agent_config>\n<wodle/></agent_config>"),
            ("web/bin", b"a\0b"),
            ("web/a:b.txt", b"x"),
            ("web/MERGED.MG", b"x"),
            ("web/ok", b"x"),
            ("a b/unnamed", b"x"),
        ]);
        let large = File::create(root.path().join("web/large")).unwrap();
        large.set_len(GroupFiles::FILE_BYTES_LIMIT as u64 + 1).unwrap(); // sparse
        fs::write(root.path().join("web").join(std::ffi::OsStr::from_bytes(b"\xff")), "x").unwrap();
        let found = read(&root);
        assert_eq!(paths(&found), ["web: ok"]);
        assert!(found.groups.contains("a b"), "the plan reports it");
        let reasons = [
            "agent.conf of group web: agents cannot read it: line 2: the end tag '</agent_conf>' does not close",
            "agent.conf of group db: line 2, wodle: the section has no attribute: add name=\"...\" with the module (agents \
             crash)",
            "bin of group web: binary",
            "a:b.txt of group web: not a path of a file: it contains ':'",
            "MERGED.MG of group web: not a path",
            "large of group web: larger than 10 MiB",
            "\u{fffd} of group web: the name \"\\xff\" is not UTF-8",
        ];
        for reason in reasons {
            assert!(found.left_out.iter().any(|line| line.contains(reason)), "{reason}: {:?}", found.left_out);
        }
        assert_eq!(found.left_out.len(), reasons.len(), "{:?}", found.left_out);
    }

    #[test]
    fn invalid_agent_conf_is_imported_with_warnings() {
        let mistakes =
            b"<agent_config>\r\n<syscheck>\r\n<disabled>true</disabled><colour/>\r\n</syscheck></agent_config>";
        // Managers store ampersands, which are not valid XML, and texts in Latin-1.
        let fine = b"<agent_config><labels><label key=\"a\">b && \xfc</label></labels></agent_config>";
        let found = read(&shared(&[("db/agent.conf", fine), ("web/agent.conf", mistakes)]));
        assert_eq!(paths(&found), ["db: agent.conf", "web: agent.conf"]);
        assert!(found.left_out.is_empty(), "{:?}", found.left_out);
        assert_eq!(
            found.warnings,
            [
                "file agent.conf of group web: line 3, syscheck/disabled: 'true' is not valid: use 'yes' or 'no' (agents \
                 reject the whole file)",
                "file agent.conf of group web: line 3, syscheck/colour: the option is unknown: remove it (agents ignore \
                 this)",
            ]
        );
    }

    #[test]
    fn links_and_pipes_are_not_followed() {
        let elsewhere = shared(&[("secret/key", b"k")]);
        let root = shared(&[("web/ok", b"x")]);
        let secret = elsewhere.path().join("secret");
        symlink(secret.join("key"), root.path().join("web/key")).unwrap();
        symlink(&secret, root.path().join("web/directory")).unwrap();
        symlink(&secret, root.path().join("linked")).unwrap();
        let pipe = std::process::Command::new("mkfifo").arg(root.path().join("web/pipe")).status().unwrap();
        assert!(pipe.success());
        let found = read(&root);
        assert_eq!(paths(&found), ["web: ok"]);
        let lines = [
            "files of group linked: symbolic links are not followed",
            "file directory of group web: symbolic links are not followed",
            "file key of group web: symbolic links are not followed",
            "file pipe of group web: not a file or directory",
        ];
        assert_eq!(found.left_out, lines);
        for name in ["key", "directory", "pipe"] {
            assert!(content(&root.path().join("web").join(name)).is_err(), "a replaced file is refused: {name}");
        }
    }

    #[test]
    fn files_above_the_cluster_limits_stop_the_import() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("web")).unwrap();
        let large = vec![b'x'; GroupFiles::FILE_BYTES_LIMIT];
        for number in 0..7 {
            fs::write(root.path().join(format!("web/{number}")), &large).unwrap();
        }
        let error = GroupDirectories::read(root.path()).expect_err("it is too much").to_string();
        assert!(error.contains("web/6") && error.contains("64 MiB"), "{error}");
    }
}
