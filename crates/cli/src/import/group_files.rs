//! Reads group files from a manager's `etc/shared`. Each directory in it is a group (`docs/internals/agent-protocol.md`,
//! section 4.8).

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::{fs, io};

use cap_std::ambient_authority;
use cap_std::fs::{Dir, OpenOptions, OpenOptionsExt as _};
use muster_control::{FilePath, GroupFiles, GroupName};
use muster_wazuh::agent_conf::{AgentConf, Severity};
use rustix::fs::OFlags;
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
    /// Those of them that the manager sends to its agents.
    pub(super) lost: Vec<String>,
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

/// The directory of the groups. The manager's user can write to it, and root may import it. So nothing outside it is read.
struct Root {
    directory: Dir,
    /// Its path without links.
    path: PathBuf,
}

/// What a path leads to. The paths have no links.
enum Target {
    File(PathBuf),
    Directory(PathBuf),
    Outside,
    /// A pipe, a device or a broken link.
    Other,
}

impl Root {
    fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { directory: Dir::open_ambient_dir(path, ambient_authority())?, path: path.canonicalize()? })
    }

    fn resolve(&self, path: &Path) -> Result<Target, SourceError> {
        let target = match path.canonicalize() {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                return Err(SourceError::read(path, error));
            }
            Ok(target) if target.starts_with(&self.path) => target,
            Ok(_) => return Ok(Target::Outside),
            // A copy of the directory keeps absolute links, whose targets exist only on the manager.
            Err(_) if fs::read_link(path).is_ok_and(|link| link.is_absolute() && !link.starts_with(&self.path)) => {
                return Ok(Target::Outside);
            }
            Err(_) => return Ok(Target::Other),
        };
        let kind = fs::metadata(&target).map_err(|error| SourceError::read(path, error))?;
        Ok(match (kind.is_file(), kind.is_dir()) {
            (true, _) => Target::File(target),
            (_, true) => Target::Directory(target),
            _ => Target::Other,
        })
    }

    /// Reads a file, up to one byte more than the size limit. It may have been replaced since it was resolved.
    fn content(&self, path: &Path) -> io::Result<Vec<u8>> {
        let below = path.strip_prefix(&self.path).map_err(io::Error::other)?;
        let no_wait = OFlags::NONBLOCK.bits().cast_signed(); // for a pipe
        let file = self.directory.open_with(below, OpenOptions::new().read(true).custom_flags(no_wait))?;
        if !file.metadata()?.is_file() {
            return Err(io::Error::other("the path is not a file any more"));
        }
        let mut content = Vec::new();
        file.take(GroupFiles::FILE_BYTES_LIMIT as u64 + 1).read_to_end(&mut content)?;
        Ok(content)
    }
}

/// Reason why a file is left out.
enum Omission {
    /// The manager does not send it either.
    Unsent(&'static str),
    Lost(String),
}

const OUTSIDE: &str = "the link leads out of the directory: replace it by a copy";

impl GroupDirectories {
    /// Reads a directory of groups. Like a manager it follows symbolic links, but only within this directory.
    ///
    /// # Errors
    /// Fails if an entry is unreadable, or the files exceed the limits of a cluster.
    pub(super) fn read(path: &Path) -> Result<Self, SourceError> {
        let (root, mut found) = (Root::open(path).map_err(|error| SourceError::read(path, error))?, Self::default());
        for name in sorted(&root.path)? {
            let (path, name) = (root.path.join(&name), name.to_string_lossy().into_owned());
            if !path.is_dir() {
                found.warnings.extend(lost_feature(&root, &path).map(str::to_owned));
                continue;
            }
            match (name.parse::<GroupName>(), root.resolve(&path)?) {
                (Err(_), _) => {}
                (Ok(group), Target::Directory(directory)) => found.read_directory(&root, &group, &[directory], "")?,
                (Ok(group), _) => {
                    found.leave_out(&format!("files of group {group}"), Omission::Lost(OUTSIDE.to_owned()))
                }
            }
            found.groups.insert(name);
        }
        Ok(found)
    }

    /// Reads the last of the `open` directories. `below` is its path in the group. Valid paths are short, so the
    /// recursion is not deep.
    fn read_directory(
        &mut self,
        root: &Root,
        group: &GroupName,
        open: &[PathBuf],
        below: &str,
    ) -> Result<(), SourceError> {
        let directory = open.last().expect("the directory of the group is open");
        for name in sorted(directory)? {
            self.entries += 1;
            if self.entries > ENTRIES {
                return Err(too_many(directory));
            }
            let text = name.to_string_lossy().into_owned();
            if is_no_file_of_a_group(&text, below) {
                continue;
            }
            let path = if below.is_empty() { text } else { format!("{below}/{text}") };
            let omission = match (path.parse::<FilePath>(), root.resolve(&directory.join(&name))?) {
                (_, Target::Other) => Omission::Unsent("not a file or directory"),
                _ if name.to_str().is_none() => Omission::Lost(format!(
                    "the name \"{}\" is not UTF-8: rename it, for example with convmv",
                    name.as_encoded_bytes().escape_ascii()
                )),
                (Err(invalid), _) => Omission::Lost(invalid.to_string()),
                (_, Target::Outside) => Omission::Lost(OUTSIDE.to_owned()),
                (_, Target::Directory(next)) if open.contains(&next) => Omission::Lost("the link is a loop".to_owned()),
                (_, Target::Directory(next)) => {
                    self.read_directory(root, group, &[open, &[next]].concat(), &path)?;
                    continue;
                }
                (Ok(path), Target::File(source)) => match self.read_file(root, group, path, &source)? {
                    Some(omission) => omission,
                    None => continue,
                },
            };
            self.leave_out(&format!("file {} of group {group}", path.escape_debug()), omission);
        }
        Ok(())
    }

    fn leave_out(&mut self, what: &str, omission: Omission) {
        match omission {
            Omission::Unsent(reason) => self.left_out.push(format!("{what}: {reason}")),
            Omission::Lost(reason) => {
                self.left_out.push(format!("{what}: {reason}"));
                self.lost.push(format!("{what}: {reason}"));
            }
        }
    }

    /// Adds a file, or returns the reason why it is skipped.
    fn read_file(
        &mut self,
        root: &Root,
        group: &GroupName,
        path: FilePath,
        source: &Path,
    ) -> Result<Option<Omission>, SourceError> {
        let content = root.content(source).map_err(|error| SourceError::read(source, error))?;
        if content.contains(&0) {
            return Ok(Some(Omission::Unsent("binary: agents cannot receive files with zero bytes")));
        }
        if content.len() > GroupFiles::FILE_BYTES_LIMIT {
            return Ok(Some(Omission::Lost(format!("larger than {} MiB", GroupFiles::FILE_BYTES_LIMIT >> 20))));
        }
        if path.is_agent_conf() {
            match check_agent_conf(&content) {
                Ok(findings) => {
                    let lines = findings.iter().map(|finding| format!("file {path} of group {group}: {finding}"));
                    self.warnings.extend(lines);
                }
                Err(reason) => return Ok(Some(Omission::Lost(reason))),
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
fn lost_feature(root: &Root, path: &Path) -> Option<&'static str> {
    let is_original = |template: Vec<u8>| {
        let words = template.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        words.eq(ORIGINAL_TEMPLATE.split(' ').map(str::as_bytes))
    };
    match path.file_name()?.to_str()? {
        "files.yml" => Some(
            "files.yml is not imported: the downloads of group files from its URLs end. The groups keep the files that they \
             have now. Upload later versions with PUT /v1/groups/{id}/files/{path}",
        ),
        "agent-template.conf" if !root.content(path).is_ok_and(is_original) => Some(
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

/// Returns the names in a directory, sorted.
fn sorted(directory: &Path) -> Result<Vec<OsString>, SourceError> {
    let names = |entries: fs::ReadDir| entries.take(ENTRIES + 1).map(|entry| Ok(entry?.file_name())).collect();
    let mut names: Vec<_> =
        fs::read_dir(directory).and_then(names).map_err(|error| SourceError::read(directory, error))?;
    if names.len() > ENTRIES {
        return Err(too_many(directory));
    }
    names.sort();
    Ok(names)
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
        fs::write(root.path().join("web/large"), vec![b'x'; GroupFiles::FILE_BYTES_LIMIT + 1]).unwrap();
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
        assert_eq!(found.lost.len(), reasons.len() - 1, "a manager sends all of them but the binary file");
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
    fn links_within_the_directory_are_followed() {
        let root = shared(&[("web/agent.conf", b"<agent_config/>"), ("web/sca/a.yml", b"a"), ("db/own", b"x")]);
        let link = |target: &Path, name: &str| symlink(target, root.path().join(name)).unwrap();
        link(Path::new("../web/agent.conf"), "db/agent.conf");
        link(&root.path().join("web/sca"), "db/sca");
        link(Path::new("."), "web/sca/loop");
        link(Path::new("missing"), "db/broken");
        link(Path::new("web"), "www");
        let found = read(&root);
        let of_group = |group: &str| {
            Vec::from_iter(paths(&found).iter().filter_map(|it| Some(it.strip_prefix(group)?.to_owned())))
        };
        assert_eq!(of_group("db: "), ["agent.conf", "own", "sca/a.yml"]);
        assert_eq!(of_group("www: "), ["agent.conf", "sca/a.yml"]);
        assert_eq!(found.files[0].content, b"<agent_config/>");
        assert!(found.lost.len() == 3 && found.lost.iter().all(|line| line.ends_with("a loop")), "{:?}", found.lost);
    }

    #[test]
    fn nothing_outside_the_directory_is_read() {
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
        let lost = ["files of group linked", "file directory of group web", "file key of group web"];
        assert_eq!(found.lost, lost.map(|what| format!("{what}: {OUTSIDE}")));
        assert_eq!(found.left_out[3], "file pipe of group web: not a file or directory");
        let root = Root::open(root.path()).unwrap();
        for name in ["key", "directory", "pipe"] {
            assert!(root.content(&root.path.join("web").join(name)).is_err(), "a replaced file is refused: {name}");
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
