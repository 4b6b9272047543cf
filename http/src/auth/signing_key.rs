//! Replacement of the key that signs tokens.
//!
//! The state machine uses no random numbers, so the change that replaces the key contains the new one. The node that
//! handles a request generates it. If the key may be known outside the cluster, the leader does.

use std::time::{Duration, Instant};

use muster_control::{Change, ReplaceSigningKey, ReplacementCause};
use muster_raft::{Replica, View};

use crate::auth::token::generate_signing_key;
use crate::response::problem::Problem;

/// Interval at which the leader checks whether the key has to be replaced, and a login whether this is done.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Longest time that a login waits for the new key.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// Creates a change that replaces the signing key with a new one.
///
/// # Errors
/// If the system provides no random numbers.
pub(crate) fn replacement(cause: ReplacementCause) -> Result<Change, Problem> {
    let signing_key = generate_signing_key().map_err(|error| Problem::internal(&error))?;
    Ok(Change::ReplaceSigningKey(ReplaceSigningKey { signing_key, cause }))
}

/// Waits until no replacement of the key is pending, because it would end a new token at once. Returns a view that is
/// at least as new as `view`.
///
/// If the replacement does not come within [`MAX_WAIT`], the present key is used. Otherwise no administrator could log
/// in while the cluster refuses writes, for example because of full disks.
pub(crate) async fn with_lasting_key(replica: &Replica, mut view: View) -> View {
    let deadline = Instant::now() + MAX_WAIT;
    while Replica::is_key_replacement_pending(&view) && Instant::now() < deadline {
        tokio::time::sleep(CHECK_INTERVAL).await;
        view = replica.view();
    }
    view
}
