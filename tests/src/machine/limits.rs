//! Resource limits of processes. `prlimit` of util-linux sets them.

use std::process::Command;

/// Raises the limit of open files to the hard limit, for this process and its later children.
///
/// # Panics
/// If `prlimit` fails.
pub fn raise_open_files() {
    prlimit(std::process::id(), &format!("--nofile={}:", hard_open_files()));
}

/// Returns the hard limit of open files, if there is one.
///
/// # Panics
/// If the limit cannot be read.
pub fn most_open_files() -> Option<usize> {
    hard_open_files().parse().ok()
}

fn hard_open_files() -> String {
    let limits = std::fs::read_to_string("/proc/self/limits").expect("the limits are readable");
    let line =
        limits.lines().find_map(|line| line.strip_prefix("Max open files")).expect("there is a limit of open files");
    line.split_whitespace().nth(1).expect("the line has a soft and a hard limit").to_owned()
}

/// Limits the file size of a process to `bytes`. Larger writes fail. `None` removes the limit.
///
/// # Panics
/// If `prlimit` fails.
pub fn limit_file_size(pid: u32, bytes: Option<u64>) {
    let limit = bytes.map_or("unlimited".to_owned(), |bytes| bytes.to_string());
    prlimit(pid, &format!("--fsize={limit}:"));
}

/// Lets the data segments of a process grow by `bytes` at most. Larger allocations fail.
///
/// # Panics
/// If the process does not exist, or `prlimit` fails.
pub fn limit_memory_growth(pid: u32, bytes: u64) {
    let now = memory_bytes(pid, "VmData").expect("the process exists");
    prlimit(pid, &format!("--data={}", now + bytes));
}

/// Returns a size from `/proc/PID/status` in bytes, such as `VmRSS`. Returns `None` if the process does not exist.
pub fn memory_bytes(pid: u32, field: &str) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
    Some(value.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
}

fn prlimit(pid: u32, limit: &str) {
    let status = Command::new("prlimit").args(["--pid", &pid.to_string(), limit]).status().expect("prlimit starts");
    assert!(status.success(), "prlimit --pid {pid} {limit}: {status}");
}
