//! Scheduled backups (`docs/operations/backups.md`).
//!
//! One task writes them, and another one reports their state to the cluster. So a disk that does not respond cannot
//! hide that a backup is late.

mod access_copy;
mod directory;
pub(crate) mod generated_key;
mod metrics;
mod mount_point;
mod report;
mod schedule;

use muster_raft::Replica;
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::config::Config;
pub(crate) use access_copy::AccessCopy;
use directory::BackupDirectory;
pub(crate) use metrics::BackupMetrics;
use schedule::Schedule;

/// The tasks for backups on one node.
pub(crate) struct Backups(JoinSet<()>);

impl Backups {
    /// Starts the tasks. An unusable directory is a problem of the cluster, and does not prevent the start. A node
    /// without backups only withdraws its earlier report.
    pub(crate) fn start(config: &Config, replica: &Replica, registry: &mut Registry) -> Self {
        let mut tasks = JoinSet::new();
        let Some(backup) = &config.backup else {
            tasks.spawn(report::withdraw(replica.clone()));
            return Self(tasks);
        };
        let (progress, reported) = watch::channel(None);
        let (data_dir, reserve_bytes) = (config.node.data_dir.clone(), config.raft.disk_reserve_bytes);
        let directory =
            BackupDirectory::new(backup.clone(), &config.cluster.id, config.node.id, data_dir, reserve_bytes);
        let lacks_key = directory.lacks_key();
        let metrics = BackupMetrics::register(registry, backup.interval);
        tasks.spawn(Schedule::new(replica.clone(), directory, backup.interval, metrics).run(progress));
        tasks.spawn(report::run(replica.clone(), backup.interval.into(), lacks_key, reported));
        Self(tasks)
    }

    /// Ends the tasks, and does not wait for a running backup. The next start deletes its file and repeats it.
    pub(crate) fn stop(&mut self) {
        self.0.abort_all();
    }
}
