//! Replaces the state in the data directory of a stopped node. Waiting events, generated passwords and self-signed
//! certificates stay.

use std::io::ErrorKind;
use std::path::{Path, PathBuf, absolute};

use anyhow::Context;
use muster_manager::setup::{Account, safe_fs};
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use time::OffsetDateTime;
use time::macros::format_description;

use crate::failure::{Exit, Failure};

/// Directory of the log and the snapshots, and its name until a restore has written it completely.
const STATE: &str = "raft";
const DRAFT: &str = "raft.new";

/// Entries that refer to the log of one cluster. The log is the last one, so that it never moves without the others.
const OF_CLUSTER: [&str; 6] =
    ["lost-responses", "pending-alerts", "pending-audit-records", "pending-response-records", "streams", STATE];

/// Checks that no node uses a data directory. A node holds the lock of its database also while it is paused, has no network,
/// or runs in another container.
///
/// # Errors
/// Fails if a node runs, or the lock cannot be tested.
pub(crate) fn require_stopped(data_dir: &Path) -> Result<(), Failure> {
    let lock = match safe_fs::open(&data_dir.join(STATE).join("log/LOCK")) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => opened.with_context(|| format!("cannot read {}", data_dir.display())).map_err(disk)?,
    };
    match fcntl_lock(&lock, FlockOperation::NonBlockingLockShared) {
        Err(Errno::AGAIN | Errno::ACCESS) => {
            Err(Failure::message(Exit::Data, format!("a node is running with {}; stop it first", data_dir.display())))
        }
        locked => locked.map_err(disk),
    }
}

/// Moves the state of a stopped node to `before-TIME` in its data directory. Returns that directory, or `None` if the node has
/// no state.
///
/// # Errors
/// Fails if the node runs, or the directory is not writable.
pub(crate) fn set_aside(data_dir: &Path) -> Result<Option<PathBuf>, Failure> {
    require_stopped(data_dir)?;
    let present = Vec::from_iter(OF_CLUSTER.into_iter().filter(|name| data_dir.join(name).symlink_metadata().is_ok()));
    if present.is_empty() {
        return Ok(None);
    }
    let (now, format) =
        (OffsetDateTime::now_utc(), format_description!("before-[year][month][day]T[hour][minute][second]Z"));
    let mut names = (0..).filter_map(|seconds| (now + time::Duration::seconds(seconds)).format(format).ok());
    let archive = data_dir.join(names.find(|name| !data_dir.join(name).exists()).expect("the names do not end"));
    as_owner(data_dir, || {
        let folder = safe_fs::create_dir(&archive, 0o700)?;
        present.iter().try_for_each(|name| safe_fs::rename(&data_dir.join(name), &archive.join(name)))?;
        Ok(folder.sync_all()?)
    })?;
    Ok(Some(archive))
}

/// Deletes the draft of an interrupted restore, and returns its path.
pub(super) fn clear_draft(data_dir: &Path) -> Result<PathBuf, Failure> {
    let draft = data_dir.join(DRAFT);
    safe_fs::remove(&draft).map_err(disk)?;
    Ok(draft)
}

/// Makes the draft the state of the node.
pub(super) fn use_draft(data_dir: &Path) -> Result<(), Failure> {
    as_owner(data_dir, || Ok(safe_fs::rename(&data_dir.join(DRAFT), &data_dir.join(STATE))?))
}

/// Returns the user who will run the node: the owner of the data directory, or of the directory in which it will be created.
pub(super) fn owner(data_dir: &Path) -> Result<Account, Failure> {
    let data_dir = absolute(data_dir).map_err(disk)?;
    Account::of_owner(data_dir.ancestors().find(|path| path.exists()).unwrap_or(&data_dir)).map_err(disk)
}

/// Changes a data directory with the permissions of its owner, and syncs it.
fn as_owner(data_dir: &Path, change: impl FnOnce() -> anyhow::Result<()> + Send) -> Result<(), Failure> {
    owner(data_dir)?.run(change).map_err(disk)?.map_err(disk)?;
    safe_fs::open(data_dir).and_then(|folder| folder.sync_all()).map_err(disk)
}

fn disk(error: impl Into<anyhow::Error>) -> Failure {
    Failure::new(Exit::Disk, error)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn state_moves_and_events_and_backups_stay() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path();
        assert_eq!(set_aside(&data.join("missing")).unwrap(), None);
        let archives = ["first", "second"].map(|content| {
            for name in ["raft", "streams", "spool", "backups"] {
                fs::create_dir_all(data.join(name)).unwrap();
                fs::write(data.join(name).join("file"), content).unwrap();
            }
            set_aside(data).unwrap().unwrap()
        });
        let contents = archives.map(|archive| fs::read_to_string(archive.join("raft/file")).unwrap());
        assert_eq!(contents, ["first", "second"]);
        assert_eq!(
            ["raft", "streams", "spool", "backups"].map(|name| data.join(name).exists()),
            [false, false, true, true]
        );
    }
}
