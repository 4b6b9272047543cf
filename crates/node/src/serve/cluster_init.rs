//! Initializes a new cluster with its first users and its signing key, once.

use std::path::Path;
use std::time::Duration;

use muster_control::{Change, FeatureLevel, InitializeCluster};
use muster_raft::Replica;

use crate::config::UsersConfig;
use crate::failure::{Exit, Failure};
use crate::new_passwords::NewPasswords;

/// Interval for checking whether the feature level has risen, or another node has initialized the cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Initializes the cluster if this node is the leader. Returns after any node has done so.
///
/// It first waits for the floor of the feature levels. A cluster that has users below the floor counts as one of an earlier
/// release, and keeps open enrollment.
///
/// # Errors
/// Fails if the new passwords cannot be written.
pub(super) async fn found(replica: &Replica, users: &UsersConfig, data_dir: &Path) -> Result<(), Failure> {
    while replica.view().control.feature_level() < FeatureLevel::OLDEST_LIVE {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    loop {
        // The leader needs a linearizable read, because a new leader may not have applied the first entries yet.
        let leads = replica.leads();
        let view = if leads { replica.read().await.ok() } else { Some(replica.view()) };
        match view {
            Some(view) if view.control.signing_key().is_some() => {
                if NewPasswords::settle(&view.control, data_dir)? {
                    tracing::info!("cluster initialized");
                }
                return Ok(());
            }
            Some(_) if leads => propose(replica, users, data_dir).await?,
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

async fn propose(replica: &Replica, users: &UsersConfig, data_dir: &Path) -> Result<(), Failure> {
    let passwords = NewPasswords::create(users).await?;
    passwords.save_draft(data_dir)?;
    let signing_key = muster_http::generate_signing_key().map_err(|error| Failure::new(Exit::Other, error))?;
    let users = passwords.users()?;
    // The result does not matter, because the next read of the state shows whether the cluster is initialized.
    if let Err(error) = replica.propose(Change::InitializeCluster(InitializeCluster { users, signing_key })).await {
        tracing::debug!(%error, "cluster initialization not confirmed");
    }
    Ok(())
}
