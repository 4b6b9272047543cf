//! Describes a node's host and configuration for `muster debug`. The node need not be running.

use std::fs;
use std::net::ToSocketAddrs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};
use time::OffsetDateTime;

use super::certificates;
use super::files::Files;
use crate::config::Config;
use crate::failure::{Exit, Failure};

/// Time for resolving the names of all peers.
const DNS_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for the checks of this host, and for reading its journal.
const HOST_TIMEOUT: Duration = Duration::from_secs(15);

/// Files in which the kernel reports its version and the load, with the number of lines that matter.
const KERNEL_FILES: [(&str, usize); 7] = [
    ("/proc/version", 1),
    ("/proc/loadavg", 1),
    ("/proc/meminfo", 3),
    ("/proc/pressure/cpu", 2),
    ("/proc/pressure/io", 2),
    ("/proc/pressure/memory", 2),
    ("/sys/fs/cgroup/cpu.max", 1),
];

/// Returns the files about the host on which `muster debug` runs. There are none if the host has no node.
pub(crate) fn of_this_host(config_file: &Path) -> Vec<(&'static str, String)> {
    if matches!(config_file.try_exists(), Ok(false)) {
        return Vec::new();
    }
    let config_file = config_file.to_owned();
    let checks = in_background(move || files(load_as_node(&config_file).as_ref()));
    let arguments = ["--unit=muster", "--unit=muster-keepalived", "--lines=5000", "--output=short-iso", "--no-pager"];
    let journal = in_background(move || Command::new("journalctl").args(arguments).output());
    let hanging = |_| vec![("host.txt", "The checks of the host did not finish. A disk may be hanging.\n".to_owned())];
    let mut files = checks.recv_timeout(HOST_TIMEOUT).unwrap_or_else(hanging);
    if let Ok(Ok(journal)) = journal.recv_timeout(HOST_TIMEOUT) {
        files.push(("journal.txt", String::from_utf8_lossy(&[journal.stderr, journal.stdout].concat()).into_owned()));
    }
    files
}

/// Starts work that may hang and cannot be cancelled. If no thread is available, the result is missing.
fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> mpsc::Receiver<T> {
    let (sender, result) = mpsc::channel();
    _ = std::thread::Builder::new().spawn(move || sender.send(work()));
    result
}

/// Loads the configuration. For root, this thread then becomes the owner of the data directory for good. The checks thus find
/// files that the node cannot read, and the node cannot make root read a file through a link.
fn load_as_node(config_file: &Path) -> Result<Config, Failure> {
    let config = Config::load(config_file)?;
    let Some(owner) = config.node.data_dir.metadata().ok().filter(|it| geteuid().is_root() && it.uid() != 0) else {
        return Ok(config);
    };
    let groups =
        Command::new("id").args(["-G", &owner.uid().to_string()]).output().map(|id| id.stdout).unwrap_or_default();
    let groups =
        Vec::from_iter(String::from_utf8_lossy(&groups).split_whitespace().flat_map(str::parse).map(Gid::from_raw));
    let switched = set_thread_groups(&groups)
        .and_then(|()| set_thread_gid(Gid::from_raw(owner.gid())))
        .and_then(|()| set_thread_uid(Uid::from_raw(owner.uid())));
    switched.map_err(|error| Failure::new(Exit::Other, error))?;
    Ok(Config::load(config_file)?)
}

/// Returns the names and contents of the files.
pub(super) fn files(config: Result<&Config, &Failure>) -> Vec<(&'static str, String)> {
    let mut lines =
        vec![format!("muster {}", env!("CARGO_PKG_VERSION")), format!("time: {}", OffsetDateTime::now_utc())];
    match config {
        Ok(config) => lines.extend([certificate_lines(config), disk_lines(config), dns_lines(config)].concat()),
        Err(failure) => lines.push(format!("cannot load the configuration: {failure}")),
    }
    lines.extend(std::thread::available_parallelism().map(|count| format!("CPUs: {count}")));
    for (path, count) in KERNEL_FILES {
        lines.extend(
            fs::read_to_string(path).unwrap_or_default().lines().take(count).map(|line| format!("{path}: {line}")),
        );
    }
    [("host.txt", lines.join("\n") + "\n")]
        .into_iter()
        .chain(config.map(|config| ("muster.toml", config.redacted())))
        .collect()
}

fn certificate_lines(config: &Config) -> Vec<String> {
    let expiries = match Files::check(config) {
        Ok(expiries) => expiries,
        Err(failure) => return vec![format!("a configured file is unusable: {failure}")],
    };
    let lines = expiries.into_iter().filter_map(|(name, expiry)| {
        let end = OffsetDateTime::from_unix_timestamp(expiry.end).ok()?;
        let state = if end < OffsetDateTime::now_utc() { "expired at" } else { "valid until" };
        Some(format!("{}: {state} {end}", certificates::setting(name)))
    });
    lines.collect()
}

fn disk_lines(config: &Config) -> Vec<String> {
    let folders = [config.node.data_dir.clone()].into_iter().chain(config.manager.iter().map(|home| home.join("logs")));
    let lines = folders.map(|folder| match rustix::fs::statvfs(&folder) {
        Ok(disk) => {
            let [free, size] = [disk.f_bavail, disk.f_blocks].map(|blocks| blocks.saturating_mul(disk.f_frsize) >> 20);
            format!("disk of {}: {free} of {size} MiB free, {} inodes free", folder.display(), disk.f_favail)
        }
        Err(error) => format!("disk of {}: {error}", folder.display()),
    });
    lines.collect()
}

fn dns_lines(config: &Config) -> Vec<String> {
    let deadline = Instant::now() + DNS_TIMEOUT;
    let lookups = config.cluster.members.iter().map(|member| {
        let address = member.address.clone();
        (&member.address, in_background(move || address.to_socket_addrs()))
    });
    let lines = Vec::from_iter(lookups).into_iter().map(|(address, result)| {
        match result.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(Ok(found)) => {
                format!("peer {address}: {}", Vec::from_iter(found.map(|it| it.ip().to_string())).join(", "))
            }
            Ok(Err(error)) => format!("peer {address}: cannot resolve the name: {error}"),
            Err(_) => format!("peer {address}: cannot resolve the name: no response"),
        }
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::MINIMAL;

    fn report(settings: &str) -> String {
        let text = format!("{}{settings}", MINIMAL.replace("a:1516", "127.0.0.1:1516"));
        let config = Config::parse(&text, Path::new("muster.toml")).map_err(Failure::from);
        files(config.as_ref()).into_iter().map(|(_, content)| content).collect()
    }

    #[test]
    fn no_credential_in_a_url_is_reported() {
        for (settings, shown) in [
            ("upgrades.repository = 'https://a.example?token=hunter2'", "https://a.example?[secret]"),
            ("upgrades.repository = 'https://a.example/hunter2/wpk'", "https://a.example/[secret]"),
            ("upgrades.repository = 'https:///me:hunter2@a.example'", "https://[secret]"),
            ("upgrades.proxy = 'http://a.example:3128/#hunter2'", "http://a.example:3128/[secret]"),
            ("upgrades.proxy = 'http://a.example:3128/'", "http://a.example:3128/\""),
            ("upstream = { url = 'https://a/hunter2', ca = 'b', user = 'c', password = 'd' }", "https://a/[secret]"),
            ("api.oidc = { issuer = 'https://a.example/soc', client_id = 'b' }", "https://a.example/soc"),
            // The node refuses the following values.
            ("upgrades.repository = 'a.example/?token=hunter2'", "upgrades.repository"),
            ("stream.events = 'tcp://me:hunter2@a.example:601'", "stream.events"),
            ("api.console_nodes = ['https://a.example/?token=hunter2']", "console_nodes"),
            ("api.oidc = { issuer = 'https://me:hunter2@a.example ', client_id = 'b' }", "api.oidc.issuer"),
        ] {
            let report = report(settings);
            assert!(!report.contains("hunter2") && report.contains(shown), "{settings}: {report}");
        }
    }
}
