//! The files and services of the host, as the packages install them.

mod waiting;

use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf, absolute};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::Args;
use muster_manager::setup::{Attributes, safe_fs};

use crate::config::Config;
use crate::failure::without_prefix;
use crate::health::local_state;
use crate::manager::safe_input;
pub(super) use waiting::{Signals, wait_for};

/// Names of the two services.
pub(super) const NODE: &str = "muster";
pub(super) const MANAGER: &str = "wazuh-manager";

/// Name of the node's configuration file.
pub(super) const CONFIG: &str = crate::config::host_files::CONFIG;

/// Directory in which `leave` keeps the files of former nodes.
pub(super) const ARCHIVES: &str = "var/lib/muster-left";

/// Time in which a process stops, or releases its ports.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Time in which a node or a manager starts, even with a million agents.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(300);

/// Option that selects the system.
#[derive(Debug, Args)]
pub(super) struct MachineArgs {
    /// Directory that takes the place of /, for tests.
    #[arg(long, value_name = "DIRECTORY", default_value = "/", hide = true)]
    root: PathBuf,
}

/// The host, locked against other `muster host` commands.
pub(super) struct Machine {
    root: PathBuf,
    /// Log of the temporary node. That node inherits the lock with it, so the next command waits until it has stopped.
    pub(super) log: File,
}

impl Machine {
    /// Checks that muster is installed as a service, and takes the lock.
    pub(super) async fn lock(args: &MachineArgs) -> anyhow::Result<Self> {
        let root = absolute(&args.root)?;
        let other_way = "docs/reference/manual-setup.md has the steps for other systems";
        ensure!(root.join("run/systemd/system").is_dir(), "this command needs systemd; {other_way}");
        #[expect(clippy::disallowed_methods, reason = "only root can write to /run")]
        let log = OpenOptions::new().create(true).append(true).mode(0o600).open(root.join("run/muster-host.log"));
        let machine = Self { root, log: log.context("run this command as root")? };
        let is_installed = machine.file("").is_dir() && property(NODE, "LoadState")? == "loaded";
        ensure!(is_installed, "install the muster package first; {other_way}");
        let lock = async || machine.log.try_lock().ok().context("another `muster host` command is running");
        wait_for("the lock", STOP_TIMEOUT, lock).await?;
        Ok(machine)
    }

    /// Returns a path of the system, such as `var/lib/muster`.
    pub(super) fn path(&self, relative: &str) -> PathBuf {
        self.root.join(relative)
    }

    /// Returns the path of a file in `/etc/muster`.
    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.path("etc/muster").join(name)
    }

    pub(super) fn config(&self) -> anyhow::Result<Config> {
        Ok(Config::load(&self.file(CONFIG))?)
    }

    /// Writes a file in `/etc/muster` that the node can read, but not change.
    pub(super) fn write(&self, name: &str, content: &str) -> anyhow::Result<()> {
        Ok(safe_fs::write(&self.file(name), content.as_bytes(), self.readable()?)?)
    }

    /// Returns the attributes of such a file.
    pub(super) fn readable(&self) -> anyhow::Result<Attributes> {
        Ok(Attributes { group: Attributes::read(&self.file(""))?.group, ..Attributes::own(0o640) })
    }

    /// Reads a file in `/etc/muster`.
    pub(super) fn read(&self, name: &str) -> anyhow::Result<String> {
        safe_input::text(&self.file(name))
    }

    /// Keeps Linux from using the ports of the two APIs for outgoing connections, now and after a reboot.
    pub(super) fn reserve_ports(&self, ports: &[u16]) -> anyhow::Result<()> {
        let setting = self.path("proc/sys/net/ipv4/ip_local_reserved_ports");
        let present = safe_input::text(&setting)?;
        let ranges = || present.trim().split(',').filter(|range| !range.is_empty());
        let is_reserved = |port: u16| {
            let mut bounds = ranges().map(|range| range.split_once('-').unwrap_or((range, range)));
            bounds.any(|(first, last)| (first.parse::<u16>().ok()..=last.parse().ok()).contains(&Some(port)))
        };
        if ports.iter().copied().all(is_reserved) {
            return Ok(());
        }
        let all = ranges().map(str::to_owned).chain(ports.iter().map(u16::to_string)).collect::<Vec<_>>().join(",");
        let line = format!("net.ipv4.ip_local_reserved_ports={all}\n");
        safe_fs::write(&self.path("etc/sysctl.d/90-muster-ports.conf"), line.as_bytes(), Attributes::own(0o644))?;
        #[expect(clippy::disallowed_methods, reason = "a kernel setting cannot be replaced like a file")]
        Ok(std::fs::write(setting, all)?)
    }
}

/// Creates a directory in which only root can read, inside another such directory.
pub(super) fn create_private_dir(path: &Path) -> anyhow::Result<()> {
    Ok(path.parent().into_iter().chain([path]).try_for_each(|path| safe_fs::create_dir(path, 0o700).map(drop))?)
}

/// Moves files into a private directory. It uses `mv`, which also moves between file systems, and follows no link.
pub(super) fn move_into(directory: &Path, paths: Vec<PathBuf>) -> anyhow::Result<()> {
    create_private_dir(directory)?;
    for path in paths.into_iter().filter(|path| path.symlink_metadata().is_ok()) {
        output(Command::new("mv").args(["--backup=numbered", "--target-directory"]).arg(directory).arg(path))?;
    }
    Ok(rustix::fs::syncfs(safe_fs::open(directory)?)?)
}

/// Runs a program, and returns its output. If it fails, the error has its messages.
pub(super) fn output(command: &mut Command) -> anyhow::Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    // In a group of its own, it finishes its step after Ctrl-C.
    let output =
        command.stdin(Stdio::null()).process_group(0).output().with_context(|| format!("cannot run {program}"))?;
    let [text, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    if output.status.success() {
        return Ok(text);
    }
    text.lines().for_each(|line| progress!("{line}"));
    ensure!(!errors.trim().is_empty(), "{program} ended with {}", output.status);
    bail!("{}", Vec::from_iter(errors.trim().trim_end_matches('.').lines().map(without_prefix)).join("\n"))
}

/// Returns a command that runs this program.
pub(super) fn muster() -> anyhow::Result<Command> {
    Ok(Command::new(std::env::current_exe()?))
}

pub(super) fn systemctl(arguments: &[&str]) -> anyhow::Result<String> {
    output(Command::new("systemctl").args(arguments))
        .with_context(|| format!("`systemctl {}` failed", arguments.join(" ")))
}

/// Starts a service. If that fails, the error has the last messages of its processes.
pub(super) fn start(service: &str) -> anyhow::Result<()> {
    let since = format!("--since=@{}", std::time::UNIX_EPOCH.elapsed()?.as_secs());
    let Err(error) = systemctl(&["start", service]) else { return Ok(()) };
    let _ = output(Command::new("journalctl").arg("--sync")); // without it, only the last line may be missing
    let log = output(Command::new("journalctl").args(["--quiet", "--output=short", &since, "--unit", service]));
    let Some(messages) = last_messages(&log.unwrap_or_default()) else { return Err(error) };
    let is_late = property(service, "Result")? == "timeout";
    bail!("{service} {}: {messages}", if is_late { "has not started in time" } else { "does not start" })
}

/// Returns the end of a service's log, without the remarks of systemd and without repeats.
fn last_messages(log: &str) -> Option<String> {
    let lines = log.lines().rev().filter_map(|line| line.split_once("]: "));
    let mut last = Vec::new();
    for (_, message) in lines.filter(|(source, _)| !source.ends_with("systemd[1")).take(2) {
        let message = without_prefix(message).trim_end_matches('.');
        if !last.contains(&message) {
            last.insert(0, message);
        }
    }
    (!last.is_empty()).then(|| last.join("; "))
}

/// Returns a property of a service, such as `ActiveState`.
pub(super) fn property(service: &str, name: &str) -> anyhow::Result<String> {
    Ok(systemctl(&["show", "--value", "--property", name, service])?.trim().to_owned())
}

pub(super) fn is_stopped(service: &str) -> anyhow::Result<bool> {
    Ok(["inactive", "failed"].contains(&property(service, "ActiveState")?.as_str()))
}

pub(super) fn is_enabled(service: &str) -> anyhow::Result<bool> {
    Ok(property(service, "UnitFileState")? == "enabled")
}

/// Returns the metrics of the node with this configuration, or fails if it is not ready.
pub(super) async fn check_ready(config: &Config) -> anyhow::Result<String> {
    match local_state(config).await {
        Ok((metrics, None)) => Ok(metrics),
        Ok((_, Some(reason))) => bail!("{reason}"),
        Err(error) => bail!("the node does not respond: {}", error.root_cause()),
    }
}

/// Waits until the manager has finished a start or a stop. During its start it still creates files, and `systemctl stop`
/// would leave the daemons running that have started so far.
pub(super) async fn await_settled_manager() -> anyhow::Result<()> {
    let is_settled = async || {
        let state = property(MANAGER, "ActiveState")?;
        ensure!(!["activating", "deactivating", "reloading"].contains(&state.as_str()), "{MANAGER} is still {state}");
        Ok(())
    };
    wait_for("the Wazuh manager", START_TIMEOUT, is_settled).await
}
