//! The restore in Kubernetes, where each pod has only its own volume.
//!
//! An init container holds every pod back. The operator runs `muster container restore` in one of them, whose node then starts
//! and calls the others. Only this call makes them set their data aside, so a wrong file or key changes nothing.

#![expect(clippy::disallowed_methods, reason = "only the chart writes the node's files")]

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use muster_cli::input::pem;
use muster_raft::PeerTls;

use super::pod::Pod;
use crate::config::Config;
use crate::failure::{Exit, Failure};
use crate::restore::{Backup, RestoreOptions, backups_in, set_aside};
use crate::serve::signals;

/// Interval for looking at the data directory.
const INTERVAL: Duration = Duration::from_millis(500);

/// Runs `muster container restore` in a pod. Without a file, it takes the newest backup that the pod has.
pub(super) async fn restore(pod: &Pod, file: Option<&Path>, options: &RestoreOptions) -> Result<(), Failure> {
    let (config, lock) = (&pod.config, open_lock(pod)?);
    if options.new_authority {
        return Err(Failure::message(Exit::Usage, "--new-authority: replace ca.pem and ca.key in the Secret instead"));
    }
    let file = file.or(config.backup.as_ref().map(|backup| backup.directory.as_path()));
    let file = file.ok_or_else(|| Failure::message(Exit::Usage, "name the backup, or - for standard input"))?;
    // The lock lasts until this process exits, because the end of the init container would kill it.
    lock.lock().map_err(other)?;
    std::mem::forget(lock);
    let (backup, id) = (Backup::read(file, options)?, &config.cluster.id);
    if backup.saved.cluster.as_deref() == Some(id.as_str()) {
        return Err(Failure::message(
            Exit::Usage,
            format!("the backup is from the cluster {id}: set a new cluster.id in your values"),
        ));
    }
    let mut report = backup.restore(config, &[]).await?;
    report
        .todo
        .insert(0, format!("Wait for the pods, which start by themselves. Keep cluster.id = {id} in your values."));
    print!("{report}");
    Ok(())
}

/// Runs `muster container await-restore`. It ends as soon as the node may start in the cluster that its configuration names.
pub(super) async fn wait() -> Result<(), Failure> {
    let pod = Pod::current()?.ok_or_else(|| Failure::message(Exit::Usage, "only the Helm chart runs this command"))?;
    let (config, lock) = (&pod.config, open_lock(&pod)?);
    let (stop, tls) = (signals::watch(false)?, peer_tls(config).map_err(other)?);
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
            if inode != checked
                && let Some(found) = muster_raft::cluster_of(&state)
            {
                if found == cluster.as_str() {
                    eprintln!("this pod has the state of the cluster {cluster}");
                    return Ok(());
                }
                checked = inode;
            }
            lock.unlock().map_err(other)?;
        }
        tokio::select! {
            caller = &mut called => {
                eprintln!("node {} has the state of the cluster {cluster}", caller?);
                lock.lock().map_err(other)?;
                return rejoin(config);
            }
            () = stop.cancelled() => return Err(Failure::message(Exit::Other, "stopped before a restore")),
            () = tokio::time::sleep(INTERVAL) => {}
        }
    }
}

/// Sets the state of another cluster aside. An unreadable state stays, because it may belong to the running cluster.
fn rejoin(config: &Config) -> Result<(), Failure> {
    let state = config.node.replica_dir();
    match muster_raft::cluster_of(&state) {
        Some(found) if found == config.cluster.id.as_str() => return Ok(()),
        None if muster_raft::has_data(&state) => {
            let why = format!(
                "{} is unreadable; if this repeats, delete the data claim of this pod, and the pod",
                state.display()
            );
            return Err(Failure::message(Exit::Data, why));
        }
        Some(_) | None => {}
    }
    if let Some(archive) = set_aside(&config.node.data_dir)? {
        eprintln!("the previous state is in {}", archive.display());
    }
    Ok(())
}

/// Opens the directory of the configuration. Its lock keeps the two commands apart.
fn open_lock(pod: &Pod) -> Result<File, Failure> {
    File::open(pod.file.with_file_name(".")).map_err(other)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::MINIMAL;

    #[test]
    fn unreadable_state_is_not_set_aside() {
        let directory = tempfile::tempdir().unwrap();
        let config = Config::parse(MINIMAL, &directory.path().join("muster.toml")).unwrap();
        rejoin(&config).unwrap();
        let seed = config.node.replica_dir().join("beginning");
        std::fs::create_dir_all(config.node.replica_dir()).unwrap();
        std::fs::write(&seed, "damaged").unwrap();
        assert!(rejoin(&config).unwrap_err().to_string().contains("is unreadable") && seed.exists());
    }
}
