//! Runs one node: starts its parts in order, and stops them in reverse order.

mod agent_query_adapter;
mod certificates;
mod cluster_init;
pub(crate) mod diagnostics;
pub(crate) mod files;
mod founding;
mod free_memory;
pub(crate) mod gateways;
mod host_info;
pub(crate) mod kept_socket;
mod lease;
mod logging;
pub(crate) mod manager;
mod node;
pub(crate) mod notify;
mod open_file_limit;
mod outage_log;
pub(crate) mod port_check;
mod response_file;
mod self_restart;
mod service_state;
pub(crate) mod signals;
mod stream;
mod tls;
mod warnings;

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::failure::Failure;
use files::Files;
use kept_socket::KeptSocket;
use node::Node;
use self_restart::CheckedRestart;
use service_state::ServiceState;
use warnings::Warning;

/// Time for which systemd waits for the ports. A node that has not joined its cluster yet may wait for ever.
const BOOT_DELAY: Duration = Duration::from_secs(30);

/// Arguments of `muster serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Configuration file. deploy/muster.example.toml explains every key.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Check the configuration, print it with all defaults, and exit.
    #[arg(long)]
    pub(crate) check: bool,
    /// Also stop the node when its standard input closes, so that the node exits with its parent process.
    #[arg(long)]
    pub(crate) stop_with_stdin: bool,
    /// Refuse to enroll agents until the cluster has an import. `muster container run` sets this.
    #[arg(long, hide = true)]
    await_import: bool,
}

/// Runs `muster serve`. Returns after the node has stopped.
///
/// # Errors
/// Fails if the configuration is invalid, the node cannot start, or a fatal error stops it.
pub(crate) async fn run(args: &ServeArgs) -> Result<(), Failure> {
    let mut config = Config::load(&args.config)?;
    config.enrollment.awaits_import = args.await_import;
    let warnings = Warning::all(&config, &args.config);
    if args.check {
        let expiring = Warning::expiring(&config, &Files::check(&config)?);
        for warning in warnings.iter().chain(&expiring) {
            eprintln!("muster: warning: {warning}");
        }
        // The verdict is a comment, so the output is still TOML.
        let note = if warnings.is_empty() && expiring.is_empty() { "" } else { " See the warnings above." };
        println!("{}\n# The configuration is valid.{note}", config.redacted());
        return Ok(());
    }
    founding::check_data(&config, &args.config)?;
    let log = logging::start(&config.log);
    warnings.iter().for_each(Warning::log);
    open_file_limit::take_all();
    open_file_limit::warn_if_low(&config);
    free_memory::return_periodically();
    muster_raft::keep_spare_thread(&tokio::runtime::Handle::current());
    let watched = Arc::default();
    service_state::feed_watchdog(Arc::clone(&watched));
    let stop = signals::watch(args.stop_with_stdin)?;
    tracing::info!(
        node = %config.node.name,
        node_id = %config.node.id,
        version = env!("CARGO_PKG_VERSION"),
        config = %args.config.display(),
        "starting"
    );
    let kept_socket = Arc::new(KeptSocket::inherit(config.manager.clone()));
    let restart_requested = CancellationToken::new();
    // A stop signal has priority over a restart.
    let restarts = || restart_requested.is_cancelled() && !stop.is_cancelled();
    let restart_handler = CheckedRestart { config: args.config.clone(), restart_requested: restart_requested.clone() };
    // This future is large, and the wrapper would otherwise hold it twice.
    let start = pin!(Node::start(&config, log, Arc::new(restart_handler), kept_socket.clone(), &watched, &stop));
    let mut starting = pin!(free_memory::return_at_once_during(start));
    let started = match timeout(BOOT_DELAY, &mut starting).await {
        Ok(started) => started,
        Err(_) => {
            ServiceState::Waiting.report();
            starting.await
        }
    };
    let failure = match started {
        Err(failure) => {
            if failure.is_removal() {
                manager::last_events::deliver(&config, &*kept_socket, &stop).await;
            }
            return Err(failure);
        }
        Ok(None) => None,
        Ok(Some(mut node)) => {
            ServiceState::Ready.report();
            let failure = node.run(&restart_requested, &stop).await;
            let is_removed = failure.as_ref().is_some_and(Failure::is_removal);
            let next = match failure {
                None if restarts() => ServiceState::Restarting,
                _ if is_removed => ServiceState::Removed,
                _ => ServiceState::Stopping,
            };
            next.report();
            node.stop(failure.is_some()).await;
            if is_removed {
                manager::last_events::deliver(&config, &*kept_socket, &stop).await;
            }
            failure
        }
    };
    match failure {
        None if restarts() => {
            tracing::info!("stopped, restarting the process");
            Err(self_restart::start())
        }
        None => {
            tracing::info!("stopped");
            Ok(())
        }
        Some(failure) => {
            tracing::error!(%failure, "stopped after a fatal error");
            Err(failure)
        }
    }
}
