//! `access/CLUSTER` in the data directory: the present users, roles, policies and role mappings, in the format of a backup.
//!
//! A restore takes them from this file (`restore/later_access.rs`). Unlike the log, the file is readable while the node runs,
//! and outlasts a damaged log and an earlier restore.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use muster_cli::private_files::{create_dir, write_private};
use muster_control::Control;
use muster_raft::{Replica, SavedState, View};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::config::host_files::ACCESS;

/// Interval at which the state is compared with the file.
const INTERVAL: Duration = Duration::from_millis(250);

/// The task that keeps the file current.
pub(crate) struct AccessCopy {
    task: JoinHandle<()>,
    stop: DropGuard,
}

impl AccessCopy {
    pub(crate) fn start(replica: &Replica, data_dir: &Path) -> Self {
        let (path, stop) = (data_dir.join(ACCESS).join(replica.cluster_id().as_str()), CancellationToken::new());
        Self { task: tokio::spawn(run(replica.clone(), path, stop.clone())), stop: stop.drop_guard() }
    }

    /// Writes the last change, and ends the task.
    pub(crate) async fn stop(self, deadline: Instant) {
        drop(self.stop);
        if timeout_at(deadline, self.task).await.is_err() {
            tracing::warn!("stop timeout reached, the copy of the users may be outdated");
        }
    }
}

async fn run(replica: Replica, path: PathBuf, stop: CancellationToken) {
    let file = path.clone();
    let stored = spawn_blocking(move || SavedState::read(BufReader::new(File::open(file)?))).await;
    let mut stored = stored.ok().and_then(Result::ok).map(|saved| saved.view.control);
    let (mut has_failed, mut is_last) = (false, false);
    while !is_last {
        is_last = stop.run_until_cancelled(sleep(INTERVAL)).await.is_none();
        let View { index, control } = replica.view();
        if !is_due(&control, stored.as_deref()) {
            continue;
        }
        let saved = SavedState::of(replica.cluster_id(), View { index, control: Arc::new(control.access_only()) });
        let (control, file) = (Arc::clone(&saved.view.control), path.clone());
        let written = spawn_blocking(move || write(&saved, &file)).await.map_err(io::Error::other).flatten();
        match &written {
            Ok(()) => stored = Some(control),
            Err(error) if !has_failed => {
                tracing::warn!(path = %path.display(), %error, "cannot write the copy of the users")
            }
            Err(_) => {}
        }
        has_failed = written.is_err();
    }
}

/// A starting node passes through older states than the file has, and a new node has no users yet.
fn is_due(control: &Control, stored: Option<&Control>) -> bool {
    let is_later = |stored: &Control| stored.has_origin_of(control) && stored.index() > control.index();
    control.users().next().is_some()
        && stored.is_none_or(|stored| !is_later(stored) && !stored.shares_access_with(control))
}

fn write(saved: &SavedState, path: &Path) -> io::Result<()> {
    let mut bytes = Vec::new();
    saved.write(&mut bytes)?;
    path.parent().map_or(Ok(()), create_dir)?;
    write_private(path, &bytes)
}
