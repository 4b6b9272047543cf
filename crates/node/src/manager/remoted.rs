//! `muster manager watch-remoted`: lets the manager's unused remoted run only while the node runs.
//!
//! The manager's API refuses all requests without a remoted, so the setup leaves one that accepts nothing. Existing
//! monitoring takes that process for the one that serves the agents. Any start of the manager starts it again, also one
//! that bypasses systemd, so this service compares the two states continuously instead of reacting to events.

mod control_lock;
#[cfg(test)]
mod tests;

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use muster_manager::Home;
use muster_manager::setup::{DropIn, OssecConf, safe_fs};
use rustix::process::{Pid, Signal, kill_process};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use super::host::{Host, HostArgs};
use crate::sockets::{Socket, find_owner};
use control_lock::ControlLock;

const REMOTED: &str = "wazuh-remoted";

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Time for which remoted outlasts the node, so that the manager's API keeps working through a restart of the node.
const GRACE: Duration = Duration::from_secs(3);

/// Time in which remoted starts or stops.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Runs until the setup is undone, or until SIGTERM.
pub(super) async fn watch(args: &HostArgs) -> anyhow::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    watch_until(args, GRACE, async { _ = terminate.recv().await }).await
}

async fn watch_until(args: &HostArgs, grace: Duration, stop: impl Future<Output = ()>) -> anyhow::Result<()> {
    let (mut stop, mut configured, mut seen_at) = (std::pin::pin!(stop), None, Instant::now());
    while DropIn::exists(args.config()) {
        let is_last = tokio::select! {
            () = &mut stop => true,
            () = sleep(CHECK_INTERVAL) => false,
        };
        // A mistake in muster.toml is one of the outages to report.
        configured = configured.or_else(|| Host::load(args).ok().map(|host| host.home));
        let home = configured.clone().unwrap_or_else(|| args.home_or_default());
        if is_node_serving(&home) {
            seen_at = Instant::now();
            start_if_missing(&home).await?;
        } else if is_last || seen_at.elapsed() >= grace {
            stop_if_unused(&home).await?;
        }
        if is_last {
            break;
        }
    }
    Ok(())
}

/// The node opens this socket together with its ports. Unlike the port for agents, it stays open during a drain.
fn is_node_serving(home: &Home) -> bool {
    is_bound(&home.alerts_dir().join("cfgarq"))
}

fn is_bound(socket: &Path) -> bool {
    UnixDatagram::unbound().and_then(|client| client.connect(socket)).is_ok()
}

async fn start_if_missing(home: &Home) -> anyhow::Result<()> {
    // A remoted that serves agents would take the sockets of the node.
    let is_due = || {
        !is_running(home)
            && is_bound(&home.events_socket())
            && OssecConf::read(home).is_ok_and(|conf| !conf.serves_agents())
    };
    let Some(_lock) = ControlLock::take_if(home, is_due)? else { return Ok(()) };
    eprintln!("muster is running, starting {REMOTED}");
    let status = Command::new(home.join("bin").join(REMOTED)).stdin(Stdio::null()).status();
    ensure!(status.with_context(|| format!("cannot run {REMOTED}"))?.success(), "{REMOTED} does not start");
    until_running_is(home, true).await
}

async fn stop_if_unused(home: &Home) -> anyhow::Result<()> {
    let Some(_lock) = ControlLock::take_if(home, || unused_process(home).is_some())? else { return Ok(()) };
    let Some(process) = unused_process(home) else { return Ok(()) };
    eprintln!("muster is not running, stopping the unused {REMOTED}");
    kill_process(process, Signal::TERM)?;
    until_running_is(home, false).await
}

/// Returns the process of a remoted that receives nothing. One that receives syslog must stay, or its events would be lost.
/// The port identifies the process, because the manager may still run with an earlier `ossec.conf`.
fn unused_process(home: &Home) -> Option<Pid> {
    let port = is_running(home).then(|| OssecConf::read(home).ok()?.unused_remoted_port())??;
    let mut sockets = Socket::all("udp");
    sockets.retain(|socket| socket.local == SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let (_, process) = find_owner(&sockets, |process| process.name == REMOTED)?;
    Pid::from_raw(process.id)
}

/// Reads the PID files, as `wazuh-control status` and the manager's API do.
fn is_running(home: &Home) -> bool {
    let is_alive = |file: &Path| {
        let id = file.file_name()?.to_str()?.strip_prefix(REMOTED)?.strip_prefix('-')?.strip_suffix(".pid")?;
        Some(process_exists(id.parse().ok()?))
    };
    safe_fs::entries(&home.join("var/run")).is_ok_and(|files| files.iter().any(|file| is_alive(file) == Some(true)))
}

fn process_exists(id: u32) -> bool {
    Path::new("/proc").join(id.to_string()).exists()
}

async fn until_running_is(home: &Home, expected: bool) -> anyhow::Result<()> {
    let began = Instant::now();
    while is_running(home) != expected {
        let (verb, log) = (if expected { "start" } else { "stop" }, home.join("logs/ossec.log"));
        ensure!(began.elapsed() < TIMEOUT, "{REMOTED} does not {verb}; see {}", log.display());
        sleep(CHECK_INTERVAL / 10).await;
    }
    Ok(())
}
