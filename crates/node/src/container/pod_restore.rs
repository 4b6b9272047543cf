//! The restore in Kubernetes, where each pod has only its own volume.
//!
//! An init container holds every pod back. The operator runs `muster container restore` in one of them, whose node then starts
//! and calls the others. Only this call makes them set their data aside, so a wrong file or key changes nothing.

#![expect(clippy::disallowed_methods, reason = "only the chart writes the node's files")]

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use clap::Args;
use muster_cli::input::pem;
use muster_manager::Home;
use muster_raft::PeerTls;

use crate::config::Config;
use crate::failure::{Exit, Failure};
use crate::restore::{Backup, RestoreOptions, backups_in, set_aside};
use crate::serve::signals;

/// Interval for looking at the data directory.
const INTERVAL: Duration = Duration::from_millis(500);

/// The node of a pod. The Helm chart sets both variables.
#[derive(Debug, Args)]
pub(crate) struct PodArgs {
    /// Configuration file of the node in this pod, with the new cluster.id.
    #[arg(long, value_name = "FILE", env = "MUSTER_POD_CONFIG", hide = true)]
    pub(super) pod_config: Option<PathBuf>,
    /// Directory of the manager in this pod.
    #[arg(long, value_name = "DIRECTORY", env = "MUSTER_POD_MANAGER", hide = true)]
    pod_manager: Option<PathBuf>,
}

impl PodArgs {
    /// Returns the node's configuration, and its directory, whose lock keeps the two commands apart.
    fn open(&self) -> Result<(Config, File), Failure> {
        let missing =
            || Failure::message(Exit::Usage, "this command runs in the container `restore` of the Helm chart");
        let path = self.pod_config.as_deref().ok_or_else(missing)?;
        let mut config = Config::load(path)?;
        config.manager = self.pod_manager.clone().map(Home::new);
        Ok((config, File::open(path.with_file_name(".")).map_err(other)?))
    }
}

/// Runs `muster container restore` in a pod. Without a file, it takes the newest backup that the pod has.
pub(super) async fn restore(args: &PodArgs, file: Option<&Path>, options: &RestoreOptions) -> Result<(), Failure> {
    let (config, lock) = args.open()?;
    if options.new_authority {
        return Err(Failure::message(Exit::Usage, "--new-authority: replace ca.pem and ca.key in the Secret instead"));
    }
    let file = file.or(config.backup.as_ref().map(|backup| backup.directory.as_path()));
    let file = file.ok_or_else(|| Failure::message(Exit::Usage, "name the backup, or - for standard input"))?;
    // The end of the init container would also end this process.
    lock.lock().map_err(other)?;
    let mut report = Backup::read(file, options)?.restore(&config, &[]).await?;
    let id = &config.cluster.id;
    report
        .todo
        .insert(0, format!("Wait for the pods, which start by themselves. Keep cluster.id = {id} in your values."));
    print!("{report}");
    Ok(())
}

/// Runs `muster container await-restore`. It ends as soon as the node may start in the cluster that its configuration names.
pub(super) async fn wait(args: &PodArgs) -> Result<(), Failure> {
    let (config, lock) = args.open()?;
    let (stop, tls) = (signals::watch(false)?, peer_tls(&config).map_err(other)?);
    let (cluster, state) = (&config.cluster.id, config.node.replica_dir());
    eprintln!("waiting for `muster container restore` in one of the pods; the backups of this pod are:");
    for backup in config.backup.iter().flat_map(|backup| backups_in(&backup.directory).unwrap_or_default()) {
        eprintln!("  {}", backup.display());
    }
    let mut called = pin!(muster_raft::wait_for_peer(config.peers.listen, &tls, cluster, config.node.id));
    let mut checked = None;
    loop {
        if lock.try_lock().is_ok() {
            // The check locks the database, which `muster snapshot salvage` needs. A restore replaces the directory.
            let inode = state.metadata().ok().map(|directory| directory.ino());
            if inode != checked && muster_raft::cluster_of(&state).as_deref() == Some(cluster.as_str()) {
                eprintln!("this pod has the state of the cluster {cluster}");
                return Ok(());
            }
            checked = inode;
            lock.unlock().map_err(other)?;
        }
        tokio::select! {
            caller = &mut called => {
                eprintln!("node {} has the state of the cluster {cluster}", caller?);
                lock.lock().map_err(other)?;
                if let Some(archive) = set_aside(&config.node.data_dir)? {
                    eprintln!("the previous state is in {}", archive.display());
                }
                return Ok(());
            }
            () = stop.cancelled() => return Err(Failure::message(Exit::Other, "stopped before a restore")),
            () = tokio::time::sleep(INTERVAL) => {}
        }
    }
}

fn peer_tls(config: &Config) -> anyhow::Result<PeerTls> {
    Ok(PeerTls {
        ca_pem: pem::certificates(&config.peers.ca)?,
        certificate_pem: pem::certificates(&config.peers.certificate)?,
        key_pem: pem::private_key(&config.peers.key)?,
    })
}

fn other(error: impl Into<anyhow::Error>) -> Failure {
    Failure::new(Exit::Other, error)
}
