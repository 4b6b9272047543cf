//! `muster container run`: the order in which setup, import, node and manager start and stop.

use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use muster_control::NodeId;
use muster_manager::Home;
use muster_manager::setup::Account;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::layout::Layout;
use super::node_files::NodeFiles;
use super::node_process::NodeProcess;
use super::{import, setup};
use crate::config::Config;
use crate::health::local_state;

/// Interval for copying changed files, and for checking whether the node has opened its ports.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Time without a new alert after which the queues of the analysis daemon count as empty. It writes once a second.
const QUIET_TIME: Duration = Duration::from_secs(2);

/// Largest number of such waits. Syslog and local files can raise alerts without end.
const QUIET_ATTEMPTS: usize = 5;

/// Arguments of `muster container run`.
#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// Id of the node that imports its manager's data into a new cluster. Set the same value on all nodes: they refuse
    /// to enroll agents until the import is done. Requires users.wazuh_password.
    #[arg(long, value_name = "ID")]
    import_from: Option<u64>,
    #[command(flatten)]
    layout: Layout,
}

/// Runs the node until `stop` is cancelled.
///
/// # Errors
/// Fails if the setup, the import or the node fails. The container then has to restart as a whole: an analysis daemon that
/// is older than the node would lose its next active response.
pub(super) async fn run(args: &RunArgs, stop: &CancellationToken) -> anyhow::Result<()> {
    let (layout, home) = (&args.layout, args.layout.home());
    ensure!(!layout.runtime().exists(), "this container has started its node before: restart the container");
    let account = Account::of_manager(&home)?;
    let mut files = NodeFiles::create(layout, &account)?;
    let config = setup::apply(layout, &files, &account)?;
    if args.import_from.map(NodeId::new) == Some(config.node.id) && !stop.is_cancelled() {
        import::run_once(layout, &config, &files, &account, stop).await?;
    }
    if stop.is_cancelled() {
        return Ok(());
    }
    let node = NodeProcess::start(&layout.config(), &account, args.import_from.is_some())?;
    let result = node.run_during(attend(layout, &config, &mut files), stop).await;
    wait_for_analysis(&home).await;
    result
}

/// Lets the manager start when the sockets of the node exist, and keeps the files of the node current.
async fn attend(layout: &Layout, config: &Config, files: &mut NodeFiles) -> anyhow::Result<()> {
    let mut last_fault = None;
    loop {
        sleep(POLL_INTERVAL).await;
        // The API opens last, also without a leader.
        if !layout.started().exists() && local_state(config).await.is_ok() {
            muster_manager::setup::safe_fs::write_private(&layout.started(), b"")?;
        }
        let fault = files.refresh().err().map(|error| format!("{error:#}"));
        if let Some(new) = fault.as_ref().filter(|_| fault != last_fault) {
            eprintln!("muster: warning: the node keeps its previous files: {new}");
        }
        last_fault = fault;
    }
}

/// Gives the analysis daemon time for the events that it has accepted. It discards its queues when it stops.
async fn wait_for_analysis(home: &Home) {
    let size = || home.join("logs/alerts/alerts.json").metadata().map(|file| file.len()).ok();
    for _ in 0..QUIET_ATTEMPTS {
        let before = size();
        sleep(QUIET_TIME).await;
        if size() == before {
            return;
        }
    }
}
