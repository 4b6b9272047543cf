//! Starts a new cluster from a backup. The restore commands of all installations share this module.
//!
//! A restored cluster has a new id. Node certificates name their cluster, and nodes accept no certificate with another id. So
//! the nodes of the previous cluster stay out, even if the certificate authority remains the one that clients trust.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root

mod data_dir;
mod enrollment;
mod later_access;
mod manager_agents;
mod report;
mod saved_state;
mod seed;

use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use muster_manager::setup::safe_fs;
use muster_raft::{ClusterId, SavedState};

use crate::certs::Authority;
use crate::config::Config;
use crate::config::host_files::AUTHORITY;
use crate::failure::{Exit, Failure};
use crate::manager::safe_input;
use crate::new_passwords::NewPasswords;
pub(crate) use data_dir::{require_stopped, set_aside};
pub(crate) use enrollment::keep_enrollment_closed;
pub(crate) use report::{Report, todo_text};
pub(crate) use saved_state::{IdentityArgs, description, read};
pub(crate) use seed::SeedArgs;

/// Length of the time in the name of a backup, such as `20270108T171500Z`.
const TIME_LENGTH: usize = 16;

/// Options of the commands that restore a backup.
#[derive(Clone, Debug, Args)]
pub(crate) struct RestoreOptions {
    #[command(flatten)]
    pub(crate) identity: IdentityArgs,
    #[command(flatten)]
    pub(crate) seed: SeedArgs,
    /// Create a new certificate authority, for example because the key of the previous one may be stolen. Clients that
    /// trust the previous authority then need the new ca.pem.
    #[arg(long)]
    pub(crate) new_authority: bool,
}

impl RestoreOptions {
    /// Returns the authority of the previous cluster, so that it signs for `cluster`. Its certificate is in `trusted`, or in
    /// ca.pem beside the key. Returns `None` if there is no key, or the operator wants a new authority.
    ///
    /// # Errors
    /// Fails if the key is unreadable, or belongs to none of these certificates.
    pub(crate) fn previous_authority(
        &self,
        key: Option<&Path>,
        trusted: Option<&Path>,
        cluster: &ClusterId,
    ) -> anyhow::Result<Option<Authority>> {
        let Some(key) = key.filter(|_| !self.new_authority) else { return Ok(None) };
        let beside = key.with_file_name(AUTHORITY);
        let read = || -> anyhow::Result<Authority> {
            let certificates = trusted.filter(|file| file.exists()).unwrap_or(&beside);
            let trusted = safe_input::certificates(certificates).with_context(|| certificates.display().to_string())?;
            Authority::among(&trusted, safe_input::private_key(key)?, cluster.clone())
        };
        read()
            .map(Some)
            .with_context(|| format!("cannot use {}; correct --ca-key, or add --new-authority", key.display()))
    }
}

/// A verified backup, and the options of its restore.
pub(crate) struct Backup {
    pub(crate) saved: SavedState,
    options: RestoreOptions,
}

impl Backup {
    /// Reads a file, standard input (`-`), or the newest backup in a directory.
    ///
    /// # Errors
    /// Fails if the backup is missing or incomplete, or the identity does not open it.
    pub(crate) fn read(path: &Path, options: &RestoreOptions) -> Result<Self, Failure> {
        Ok(Self { saved: read(path, &options.identity)?, options: options.clone() })
    }

    /// Gives the state to the first node of the new cluster, whose configuration already has the new `cluster.id`. The
    /// previous state of this node, and of those with the data directories `others`, is [set aside](set_aside).
    ///
    /// The caller writes the configurations and certificates afterwards. After an interruption, the restore can be repeated.
    ///
    /// # Errors
    /// Fails without a change if a node runs, the cluster id is not new, or the new state cannot be written.
    pub(crate) async fn restore(mut self, first: &Config, others: &[PathBuf]) -> Result<Report, Failure> {
        let (directory, seed) = (&first.node.data_dir, self.options.seed.clone());
        let data_dirs = Vec::from_iter(others.iter().chain([directory]).cloned());
        data_dirs.iter().try_for_each(|directory| require_stopped(directory))?;
        let mut report = Report::new(&self, &first.cluster.id, self.todo(&data_dirs, first.manager.is_some()));
        let notes = seed.prepare(&mut self.saved, &data_dirs, first.manager.as_ref());
        report.todo.extend(keep_enrollment_closed(&mut self.saved, first));
        // A snapshot from a data directory names no cluster.
        self.saved.cluster.get_or_insert_default();
        let (owner, draft) = (data_dir::owner(directory)?, data_dir::clear_draft(directory)?);
        seed.write(&mut self.saved, first, &draft, &owner).await?;
        // The first node never lacks data while the others are empty too, because they would found an empty cluster.
        report.archives.extend(set_aside(directory)?);
        data_dir::use_draft(directory)?;
        for other in others {
            report.archives.extend(set_aside(other)?);
        }
        notes.iter().for_each(|note| eprintln!("{note}"));
        let settled = owner.run(|| NewPasswords::settle(&self.saved.view.control, directory));
        report.has_new_passwords = settled.map_err(|error| Failure::new(Exit::Other, error))??;
        report.agents = self.saved.view.control.agents().len();
        Ok(report)
    }
}

/// Returns an id that no earlier cluster has had.
pub(crate) fn new_cluster_id() -> ClusterId {
    format!("muster-{:08x}", rand::random::<u32>()).parse().expect("the id is valid")
}

/// Returns the backups in a directory, the newest last. The time in the name counts, because a copy cannot change it.
///
/// # Errors
/// Fails if the directory is unreadable. A missing directory has no backups.
pub(crate) fn backups_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let time_of = |path: &Path| {
        let name = path.file_name()?.to_str()?;
        let (_, time) = name.trim_end_matches(".age").strip_suffix(".snapshot")?.rsplit_once('-')?;
        (time.len() == TIME_LENGTH && time.ends_with('Z')).then(|| time.to_owned())
    };
    let entries = safe_fs::entries(directory).map_err(io::Error::other)?;
    let mut backups = Vec::from_iter(entries.into_iter().filter_map(|path| Some((time_of(&path)?, path))));
    backups.sort();
    Ok(backups.into_iter().map(|(_, path)| path).collect())
}

/// Returns the last of [`backups_in`].
///
/// # Errors
/// As for [`backups_in`].
pub(crate) fn newest_backup(directory: &Path) -> io::Result<Option<PathBuf>> {
    Ok(backups_in(directory)?.pop())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_backup_is_chosen_by_the_time_in_its_name() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(newest_backup(&directory.path().join("missing")).unwrap(), None);
        let newest = "a-manual-20270102T000000Z.snapshot.age";
        for name in [
            newest,
            "z-node-3-20270101T000000Z.snapshot",
            "a-node-1-20270103T000000Z.snapshot.age.unfinished",
            "before-upgrade.snapshot",
        ] {
            std::fs::write(directory.path().join(name), "").unwrap();
        }
        assert_eq!(backups_in(directory.path()).unwrap().len(), 2);
        assert_eq!(newest_backup(directory.path()).unwrap(), Some(directory.path().join(newest)));
    }
}
