//! The Wazuh 5.0 manager beside the node (`docs/internals/agent-protocol-5.md`, section 4.6).
//!
//! `state` passes on state and reports, and `feed` follows the vulnerability feed. `responses` fetches active responses,
//! which wait in `held_tasks`. All use `socket` for their requests, and record the results in `faults`.

mod faults;
mod feed;
mod held_tasks;
mod responses;
mod socket;
mod state;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::faults::Faults;
use self::feed::Feed;
use self::responses::Responses;
use self::state::State;
use crate::v5::config::ManagerConfig;

/// Interval for the probe, the offset of the feed, and the removal of old tasks.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The interfaces of the manager.
pub(crate) struct Manager {
    pub(crate) state: State,
    pub(crate) feed: Feed,
    pub(crate) responses: Arc<Responses>,
    faults: Arc<Faults>,
}

impl Manager {
    /// Reads the tasks that an earlier process has left. The manager need not run.
    pub(crate) fn open(config: &ManagerConfig) -> Self {
        let faults = Arc::new(Faults::new(&config.sockets));
        Self {
            state: State::new(config, Arc::clone(&faults)),
            feed: Feed::new(config, Arc::clone(&faults)),
            responses: Arc::new(Responses::open(config, Arc::clone(&faults))),
            faults,
        }
    }

    /// Checks the manager until `stop`. Then waits for the tasks that it is still handing over.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let checks = async {
            loop {
                tokio::join!(self.state.probe(), self.feed.refresh(), self.responses.remove_finished());
                sleep(CHECK_INTERVAL).await;
            }
        };
        let _: Option<()> = stop.run_until_cancelled(checks).await;
        self.responses.close().await;
    }

    /// Returns cause, effect and remedy, if requests to the manager keep failing.
    pub(crate) fn fault(&self) -> Option<String> {
        self.faults.first()
    }
}
