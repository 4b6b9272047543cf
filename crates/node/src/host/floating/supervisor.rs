//! The main process of the service `muster-keepalived`. It runs keepalived, and watches what the node may not see:
//! keepalived's log, the VRRP packets of other devices, and the host's network configuration. It removes a floating address that
//! returns as an ordinary address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use muster_gateway::interfaces::LocalAddress;
use muster_gateway::v4::{FloatingConfig, VrrpInstance};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader, Split};
use tokio::process::{ChildStderr, Command};
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::keepalived::{interface, report};
use super::neighbours::VrrpListener;
use super::{network_files, own_addresses};
use crate::host::machine::Signals;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which one foreign advertisement counts as a conflict.
const CONFLICT_LIFETIME: Duration = Duration::from_secs(30);

/// Time in which keepalived removes its addresses and ends.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// keepalived's log has no levels, so these words mark an error.
const ERROR_WORDS: &[&str] = &[
    "unsafe",
    "disabling",
    "error",
    "cannot",
    "can't",
    "unable",
    "fail",
    "invalid",
    "unknown",
    "missing",
    "already",
    "not exist",
];

/// Beginnings of the lines that are no errors, whatever their words. The command line continues with spaces.
const HARMLESS: [&str; 4] = ["notice", "command line", " ", "unable to create directory /etc/iproute2"];

/// Arguments of `muster host run-keepalived`.
#[derive(Debug, Args)]
pub(crate) struct SupervisorArgs {
    /// The program keepalived.
    program: PathBuf,
    /// The value of floating.directory.
    #[arg(long, value_name = "DIRECTORY", default_value = "/run/muster-floating")]
    directory: PathBuf,
}

struct Supervisor {
    floating: FloatingConfig,
    instances: Vec<(VrrpInstance, Option<VrrpListener>)>,
    /// The host's own addresses in the subnet of each floating address, when it last had any.
    own: BTreeMap<IpAddr, Vec<LocalAddress>>,
    log: Split<BufReader<ChildStderr>>,
    started_at: Instant,
    /// The first error since keepalived last worked.
    error: Option<String>,
    /// A line of the configuration that keepalived ignores. It keeps running, but may not follow the node's priorities.
    ignored: Option<String>,
    conflict: Option<(String, Instant)>,
    reported: Option<String>,
}

/// Runs keepalived until a signal arrives. Fails if keepalived ends, or needs a new configuration.
pub(in crate::host) async fn supervise(args: &SupervisorArgs) -> anyhow::Result<()> {
    let floating = FloatingConfig { directory: args.directory.clone(), ..FloatingConfig::default() };
    let (mut signals, config) = (Signals::listen()?, floating.keepalived_config());
    let mut command = Command::new(&args.program);
    command.args(["--dont-fork", "--vrrp", "--log-console", "--no-syslog", "--use-file"]).arg(&config);
    command
        .arg("--pid")
        .arg(config.with_file_name("main.pid"))
        .arg("--vrrp_pid")
        .arg(config.with_file_name("vrrp.pid"));
    // keepalived 2.3 would otherwise create a file in /run, which is read-only. A build without BFD refuses the option.
    let help = Command::new(&args.program).arg("--help").output().await;
    if help.is_ok_and(|help| String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).contains("--no_bfd")) {
        command.arg("--no_bfd");
    }
    let started = command.stdin(Stdio::null()).stderr(Stdio::piped()).spawn();
    let mut child = started.or_else(|error| {
        report(&floating, &format!("cannot start {}: {error}", args.program.display()))?;
        Err(error).with_context(|| format!("cannot start {}", args.program.display()))
    })?;
    let log = BufReader::new(child.stderr.take().context("keepalived has no log")?).split(b'\n');
    let instances = floating.instances().into_iter().map(|instance| (instance, None)).collect();
    let mut supervisor = Supervisor {
        floating,
        instances,
        own: BTreeMap::new(),
        log,
        started_at: Instant::now(),
        error: None,
        ignored: None,
        conflict: None,
        reported: None,
    };

    let watch = async {
        tokio::select! {
            reason = supervisor.watch() => Ok(reason),
            _ = child.wait() => Ok("keepalived has ended".to_owned()),
        }
    };
    // Only a signal is an error here.
    let reason = signals.guard(watch).await.ok();
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
        kill_process(pid, Signal::TERM)?;
    }
    _ = timeout(STOP_TIMEOUT, async { while supervisor.read_line().await {} }).await;
    let Some(reason) = reason else { return Ok(()) };
    report(&supervisor.floating, &failure(supervisor.error.as_ref().unwrap_or(&reason)))?;
    bail!("{reason}")
}

impl Supervisor {
    /// Returns the reason why keepalived has to start again.
    async fn watch(&mut self) -> String {
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                is_open = self.read_line() => if !is_open { return "keepalived has ended".to_owned() },
                _ = checks.tick() => match self.moved_interface().or_else(|| self.release_returned_addresses()) {
                    Some(reason) => return reason,
                    None => self.report(),
                },
            }
        }
    }

    /// Passes one line of keepalived's log on. Returns `false` at the end of the log.
    async fn read_line(&mut self) -> bool {
        let Ok(Some(line)) = self.log.next_segment().await else { return false };
        let line = String::from_utf8_lossy(&line);
        let message = line.split_once(": ").map_or(&*line, |(_time, message)| message);
        progress!("{message}");
        if let Some((_, rest)) = message.split_once("keepalived.conf: Line ") {
            let cause = rest.split_once(") ").map_or(rest, |(_number, cause)| cause);
            self.ignored
                .get_or_insert_with(|| format!("has a keepalived that ignores a part of its configuration: {cause}"));
        }
        let lower = message.to_lowercase();
        if !HARMLESS.iter().any(|start| lower.starts_with(start)) && ERROR_WORDS.iter().any(|word| lower.contains(word))
        {
            self.error.get_or_insert_with(|| message.trim_end_matches('.').to_owned());
        }
        true
    }

    /// Finds a subnet that has moved to another interface, such as a new bridge or bond.
    fn moved_interface(&self) -> Option<String> {
        let local = LocalAddress::all().ok()?;
        self.instances.iter().find_map(|(VrrpInstance { address, interface: old, .. }, _)| {
            let is_in_place = local.iter().any(|own| own.interface == *old && own.is_neighbour(*address));
            let new = interface(&local, *address).ok().filter(|_| !is_in_place)?;
            Some(format!("the subnet of {address} has moved from {old} to {new}"))
        })
    }

    /// A network manager keeps the configuration with which it has started, and applies it again after a loss of carrier.
    /// A former address of this host would then be on two hosts. Returns a reason if keepalived has to start again.
    fn release_returned_addresses(&mut self) -> Option<String> {
        let (local, batch) =
            (LocalAddress::all().unwrap_or_default(), self.floating.directory.join("keepalived/addresses"));
        for (VrrpInstance { address, interface, .. }, _) in &self.instances {
            let ordinary = || local.iter().filter(|own| own.interface == *interface && own.has_subnet());
            let is_floating = |own: &LocalAddress| self.instances.iter().any(|(it, _)| it.address == own.address);
            let own = Vec::from_iter(ordinary().filter(|own| own.is_neighbour(*address) && !is_floating(own)).cloned());
            if !own.is_empty() {
                self.own.insert(*address, own);
            }
            if let Some((returned, own)) = ordinary().find(|own| own.address == *address).zip(self.own.get(address)) {
                progress!("{address} has returned to {interface} as an ordinary address, removing it");
                // keepalived stays in its fault state after the first address of its interface has been replaced.
                let was_first = ordinary().find(|own| own.address.is_ipv4()).is_some_and(|own| own.address == *address);
                match own_addresses::release_again(&batch, returned, own) {
                    Ok(()) if was_first => return Some(format!("{interface} has another first address")),
                    Ok(()) => {}
                    Err(error) => progress!("cannot remove {address}: {error:#}"),
                }
            }
        }
        None
    }

    fn report(&mut self) {
        self.listen();
        let fault = if self.floating.is_keepalived_running() {
            self.error = None;
            let conflict = self.conflict.as_ref().filter(|(_, heard_at)| heard_at.elapsed() < CONFLICT_LIFETIME);
            let reminder =
                || self.instances.iter().find_map(|(it, _)| network_files::reminder(Path::new("/"), it.address));
            self.ignored.clone().or(conflict.map(|(text, _)| text.clone())).or_else(reminder).unwrap_or_default()
        } else if self.started_at.elapsed() < FloatingConfig::HEARTBEAT_TIMEOUT {
            return; // the error of the previous start stays
        } else {
            failure(self.error.as_deref().unwrap_or("it does not run its check of the node"))
        };
        if self.reported.as_ref() != Some(&fault) {
            // The addresses must stay even if the report cannot be written.
            self.reported = report(&self.floating, &fault).ok().map(|()| fault);
        }
    }

    /// Reads the advertisements since the last call. A new socket each time also follows an interface that was created again.
    fn listen(&mut self) {
        for (instance, listener) in &mut self.instances {
            let heard = std::mem::replace(listener, VrrpListener::open(instance).ok()).map(VrrpListener::take);
            if let Some(other) = heard.iter().flatten().find(|other| other.conflicts_with(instance)) {
                let text = format!(
                    "shares the VRRP router id {} of {} with {}, so both can lose their addresses: change that device's id, \
                     or floating.router_id on all hosts",
                    instance.router_id, instance.address, other.sender
                );
                self.conflict = Some((text, Instant::now()));
            }
        }
    }
}

fn failure(cause: &str) -> String {
    format!("cannot take a floating address, because keepalived does not work: {cause}")
}
