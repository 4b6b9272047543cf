//! Reads and checks the manager's files before the import sends requests to the cluster.

use std::fs::File;
use std::io;
use std::io::Read;
use std::path::Path;

use muster_control::STAGED_AGENTS_LIMIT;
use muster_wazuh::v4::KeyFile;

use super::args::{ImportArgs, SourcePaths};
use super::global_db::GlobalDb;
use super::group_files::GroupDirectories;
use super::groups_path;
use super::groups_path::WrongDirectory;
use super::plan::ImportPlan;
use super::rbac_db::RbacDb;
use super::rbac_plan::RbacImportPlan;
use super::sqlite::DatabaseError;
use crate::input::text_file::to_utf8;
use crate::ruleset::folder::{LocalRuleset, OutsideLinks};

/// Size limit for the key file, enough for some million agents.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// Largest number of errors in one message.
const SHOWN: usize = 20;

/// Error in a file to import.
#[derive(Debug, thiserror::Error)]
pub(super) enum SourceError {
    /// The file is unreadable.
    #[error("cannot read {path}")]
    Read {
        /// Path of the file.
        path: String,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// The directory contains no groups.
    #[error("--groups {path}")]
    Directory {
        /// Path of the directory.
        path: String,
        /// Cause.
        #[source]
        source: WrongDirectory,
    },
    /// The key file exceeds the size limit.
    #[error("{path} is larger than {} MiB: not a client.keys", MAX_FILE_BYTES >> 20)]
    TooLarge {
        /// Path of the file.
        path: String,
    },
    /// The agents or the group files exceed the limits of a cluster.
    #[error("{path}: {what}, which is more than a cluster accepts")]
    TooMuch {
        /// Path where the limit was exceeded.
        path: String,
        /// Exceeded limit.
        what: String,
    },
    /// The key file has invalid lines.
    #[error("{path}: {errors}; nothing was imported")]
    Lines {
        /// Path of the file.
        path: String,
        /// First errors.
        errors: String,
    },
    /// The cluster cannot store group files that the manager sends to its agents.
    #[error(
        "{0}; agents would lose these files, so nothing was imported; correct or move them, or use muster import --skip-conflicts"
    )]
    LostFiles(String),
    /// The permissions database has invalid objects.
    #[error("{path}: {errors}; nothing was imported")]
    Rbac {
        /// Path of the file.
        path: String,
        /// First errors.
        errors: String,
    },
    /// The rules, decoders and lists are unreadable, or exceed the limits of a cluster.
    #[error(transparent)]
    Ruleset(anyhow::Error),
    /// The database is unreadable.
    #[error("{path}")]
    Database {
        /// Path of the file.
        path: String,
        /// Cause.
        #[source]
        source: DatabaseError,
    },
}

impl SourceError {
    pub(super) fn read(path: &Path, source: io::Error) -> Self {
        Self::Read { path: path.display().to_string(), source }
    }
}

/// Content of the manager's files.
pub(super) struct Sources {
    /// It is `None` if only the ruleset is imported.
    pub(super) plan: Option<ImportPlan>,
    pub(super) files: Option<GroupDirectories>,
    pub(super) rbac: Option<RbacImportPlan>,
    pub(super) ruleset: Option<LocalRuleset>,
}

impl Sources {
    /// Reads all files that the arguments name.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid.
    pub(super) fn read(args: &ImportArgs) -> Result<Self, SourceError> {
        let paths = args.paths();
        if let Some(root) = &paths.groups {
            groups_path::check(root)
                .map_err(|source| SourceError::Directory { path: root.display().to_string(), source })?;
        }
        let files = paths.groups.as_deref().map(GroupDirectories::read).transpose()?;
        if let Some(found) = files.as_ref().filter(|found| !found.lost.is_empty() && !args.skip_conflicts) {
            return Err(SourceError::LostFiles(listed(&found.lost)));
        }
        let plan = paths.client_keys.as_deref().map(|keys| agents(keys, &paths, files.as_ref())).transpose()?;
        let rbac = paths.rbac_db.as_deref().zip(plan.as_ref()).map(|(path, plan)| rbac(path, args, &paths, plan));
        let ruleset = paths.ruleset.as_deref().map(|etc| LocalRuleset::read(etc, OutsideLinks::OfRoot));
        let ruleset = ruleset.transpose().map_err(SourceError::Ruleset)?;
        Ok(Self { rbac: rbac.transpose()?, plan, files, ruleset })
    }
}

fn rbac(
    path: &Path,
    args: &ImportArgs,
    paths: &SourcePaths,
    agents: &ImportPlan,
) -> Result<RbacImportPlan, SourceError> {
    let name = || path.display().to_string();
    let db = RbacDb::read(path).map_err(|source| SourceError::Database { path: name(), source })?;
    let rbac = RbacImportPlan::new(db, args.reserved_passwords).and_then(|rbac| {
        let errors = rbac.group_errors(agents, paths.global_db.is_some());
        if errors.is_empty() { Ok(rbac) } else { Err(errors) }
    });
    rbac.map_err(|errors| SourceError::Rbac { path: name(), errors: listed(&errors) })
}

fn agents(keys: &Path, paths: &SourcePaths, directories: Option<&GroupDirectories>) -> Result<ImportPlan, SourceError> {
    let database = |path: &std::path::PathBuf| {
        GlobalDb::read(path).map_err(|source| SourceError::Database { path: path.display().to_string(), source })
    };
    // Each file takes seconds for a million agents, so both are read at once.
    let (keys, db) = std::thread::scope(|scope| {
        let db = scope.spawn(|| paths.global_db.as_ref().map(database).transpose());
        (key_file(keys), db.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    });
    let (keys, db) = (keys?, db?);
    let groups = directories.map(|found| found.groups.clone()).unwrap_or_default();
    Ok(ImportPlan::new(keys, db, groups))
}

fn key_file(path: &Path) -> Result<KeyFile, SourceError> {
    let name = || path.display().to_string();
    let unreadable = |source| SourceError::read(path, source);
    let mut bytes = Vec::new();
    File::open(path).and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)).map_err(unreadable)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(SourceError::TooLarge { path: name() });
    }
    let keys = KeyFile::parse(&to_utf8(bytes));
    let keys = keys.map_err(|errors| SourceError::Lines { path: name(), errors: listed(&errors) })?;
    if keys.agents.len() > STAGED_AGENTS_LIMIT {
        return Err(SourceError::TooMuch {
            path: name(),
            what: format!("over {STAGED_AGENTS_LIMIT} agents in one import"),
        });
    }
    Ok(keys)
}

fn listed(errors: &[impl ToString]) -> String {
    let mut lines: Vec<String> = errors.iter().take(SHOWN).map(ToString::to_string).collect();
    if errors.len() > SHOWN {
        lines.push(format!("and {} more", errors.len() - SHOWN));
    }
    lines.join("; ")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn message(bytes: &[u8]) -> String {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("client.keys");
        fs::write(&path, bytes).unwrap();
        key_file(&path).expect_err("it is broken").to_string()
    }

    #[test]
    fn first_invalid_lines_are_listed_and_the_rest_counted() {
        assert!(message(b"001 web-01 any k1\n002 web\n").contains("client.keys: line 2: expected id, name"));
        let many = message(&b"broken\n".repeat(SHOWN + 2));
        assert!(many.contains("line 20: ") && !many.contains("line 21: ") && many.contains("and 2 more"), "{many}");
    }

    #[test]
    fn key_files_with_bom_or_crlf_are_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("client.keys");
        let read = |bytes: &[u8]| {
            fs::write(&path, bytes).unwrap();
            key_file(&path).unwrap()
        };
        let (crlf, bom) =
            (include_str!("../../tests/fixtures/crlf.keys"), include_str!("../../tests/fixtures/bom.keys"));
        let clean = read(crlf.replace('\r', "").as_bytes());
        assert_eq!((clean.agents.len(), clean.removed.len()), (2, 1));
        let utf16: Vec<u8> = format!("\u{feff}{crlf}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [crlf.as_bytes(), &utf16] {
            assert_eq!(read(bytes), clean);
        }
        assert_eq!(read(bom.as_bytes()), read(bom.trim_start_matches('\u{feff}').as_bytes()));
        assert_eq!(read(include_bytes!("../../tests/fixtures/one-network.keys")).agents.len(), 4);
    }

    #[test]
    fn reading_an_endless_file_stops_at_the_limit() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("client.keys");
        File::create(&path).unwrap().set_len(MAX_FILE_BYTES + 1).unwrap(); // sparse
        let error = key_file(&path).expect_err("it is too large");
        assert!(error.to_string().contains("larger than 256 MiB"), "{error}");
    }
}
