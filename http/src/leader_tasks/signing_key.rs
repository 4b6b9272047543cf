//! Replaces a signing key that may be known outside the cluster.

use std::error::Error;
use std::time::Duration;

use muster_control::{Change, ReplaceSigningKey, ReplacementCause};
use muster_raft::Replica;

use crate::auth::signing_key::CHECK_INTERVAL;
use crate::auth::token::generate_signing_key;

/// Delay before the leader tries again to replace the key.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Replaces the signing key whenever it is exposed and this node leads. Runs until it is cancelled.
pub(super) async fn replace_exposed(replica: Replica) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let is_exposed = replica.view().control.signing_key_exposed_at().is_some();
        if !is_exposed || !replica.leads() {
            continue;
        }
        if let Err(error) = replace(&replica).await {
            tracing::warn!(%error, "signing key not replaced, trying again");
            tokio::time::sleep(RETRY_DELAY).await;
        } else {
            tracing::info!("signing key replaced, users have to log in again");
        }
    }
}

async fn replace(replica: &Replica) -> Result<(), Box<dyn Error + Send + Sync>> {
    let (signing_key, cause) = (generate_signing_key()?, ReplacementCause::Exposed);
    replica.propose(Change::ReplaceSigningKey(ReplaceSigningKey { signing_key, cause })).await?;
    Ok(())
}
