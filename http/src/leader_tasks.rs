//! Tasks of the leader. Every node starts them, and they act only while [`muster_raft::Replica::leads`] holds.
//!
//! The leader has further tasks in other crates: `raft` runs timers, finishes membership changes and raises the feature
//! level, `notify` reports problems, and `node` initializes a new cluster.

mod rolling_restart;
mod signing_key;
mod time_zones;

use std::sync::Arc;

use muster_raft::NodeRpcHandler;

use crate::app::App;

/// Starts the tasks, which end with the API. Returns the handler for the restart requests of other nodes.
pub(crate) fn start(app: &Arc<App>) -> Arc<dyn NodeRpcHandler> {
    let restarts = rolling_restart::RollingRestart::new(Arc::clone(app));
    tokio::spawn(app.stopping.clone().run_until_cancelled_owned(signing_key::replace_exposed(app.replica().clone())));
    tokio::spawn(app.stopping.clone().run_until_cancelled_owned(time_zones::refresh_zones(app.replica().clone())));
    tokio::spawn(app.stopping.clone().run_until_cancelled_owned(restarts.clone().run()));
    tokio::spawn(app.stopping.clone().run_until_cancelled_owned(crate::promotion::keep_voters(Arc::clone(app))));
    Arc::new(restarts)
}
