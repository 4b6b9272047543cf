//! Reads and describes the saved state in a backup.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use muster_cli::input::local_path::is_stream;
use muster_raft::SavedState;

use super::newest_backup;
use crate::failure::{Exit, Failure};
use crate::manager::safe_input;
use crate::snapshot_file::{self, Identities, SnapshotFileError};

/// Option of the commands that read a snapshot.
#[derive(Clone, Debug, Args)]
pub(crate) struct IdentityArgs {
    /// File with the age private key, for an encrypted snapshot.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
}

impl IdentityArgs {
    /// Returns the public key of the identity file, if there is one.
    #[expect(
        clippy::disallowed_methods,
        reason = "only a public key is derived from the file, which the restore has read"
    )]
    pub(crate) fn public_key(&self) -> anyhow::Result<Option<String>> {
        let Some(path) = &self.identity else { return Ok(None) };
        let text =
            muster_cli::input::text_file::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        snapshot_file::public_key_in(&text).map(Some).with_context(|| path.display().to_string())
    }
}

/// Reads and checks a snapshot: a file, standard input, or the newest backup in a directory.
pub(crate) fn read(path: &Path, identity: &IdentityArgs) -> Result<SavedState, Failure> {
    let usage = |error| Failure::new(Exit::Usage, error);
    let identities = identity.identity.as_deref().map(Identities::read).transpose().map_err(usage)?;
    let (name, saved) = if is_stream(path) {
        ("standard input".to_owned(), snapshot_file::read(io::stdin().lock(), identities.as_ref()))
    } else {
        let path = backup_file(path).map_err(usage)?;
        let file = safe_input::open(&path).with_context(|| format!("cannot read {}", path.display())).map_err(usage)?;
        (path.display().to_string(), snapshot_file::read(file, identities.as_ref()))
    };
    saved.map_err(|error| {
        let exit = if matches!(error, SnapshotFileError::NoIdentity) { Exit::Usage } else { Exit::Data };
        Failure::message(exit, format!("{name} {error}; nothing was changed"))
    })
}

fn backup_file(path: &Path) -> anyhow::Result<PathBuf> {
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    newest_backup(path)?.with_context(|| format!("{} has no backup", path.display()))
}

/// Returns a summary of a snapshot in several lines. Equal states have equal hashes, also in copies.
pub(crate) fn description(saved: &SavedState, hash: &str) -> String {
    let control = &saved.view.control;
    format!(
        "cluster {}, index {}, as of {}\n{} agents, {} groups, {} users\nwritten by muster {}\nsha256 of the state {hash}",
        saved.cluster.as_deref().unwrap_or("(unknown)"),
        saved.view.index,
        timestamp_text(control.clock().as_secs()),
        control.agents().len(),
        control.groups().count(),
        control.users().count(),
        saved.version.as_deref().unwrap_or("(unknown version)"),
    )
}

pub(super) fn timestamp_text(seconds: u64) -> String {
    let at = i64::try_from(seconds).ok().and_then(|seconds| time::OffsetDateTime::from_unix_timestamp(seconds).ok());
    let format = time::macros::format_description!("[year]-[month]-[day] [hour]:[minute]:[second] UTC");
    at.and_then(|at| at.format(format).ok()).unwrap_or_else(|| format!("second {seconds}"))
}
