//! Description of the machine, and resource usage of processes.

use std::fs;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::Context;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

use crate::figures::Samples;

/// Data for one write before a sync, about the size of a log entry.
const WRITE: [u8; 512] = [7; 512];

/// Clock ticks per second in `/proc/PID/stat`. The interface of Linux on x86 and ARM fixes the value.
const TICKS: f64 = 100.0;

/// Returns the number of agent connections that one process can have. Each needs an open file, and a node reserves
/// up to a quarter of its files for other uses.
pub(crate) fn most_connections() -> usize {
    muster_tests::most_open_files().map_or(usize::MAX, |files| files / 4 * 3)
}

/// Returns CPU, cores, memory and kernel in one line.
pub(crate) fn describe() -> String {
    let cpu = field("/proc/cpuinfo", "model name").unwrap_or_else(|| "unknown CPU".to_owned());
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let memory =
        field("/proc/meminfo", "MemTotal").and_then(|line| kib(&line)).unwrap_or(0) as f64 / f64::from(1 << 20);
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    format!("{cpu}, {cores} cores, {memory:.1} GiB of memory, Linux {}", kernel.trim())
}

/// Measures an append to a file in `directory` followed by fdatasync, `count` times.
///
/// # Errors
/// If the file cannot be written.
pub(crate) fn sync_latency(directory: &Path, count: usize) -> anyhow::Result<Samples> {
    let path = directory.join("sync-latency");
    let mut file =
        OpenOptions::new().create(true).append(true).open(&path).context("cannot create the file for the sync test")?;
    let mut samples = Samples::default();
    for _ in 0..count {
        let start = Instant::now();
        file.write_all(&WRITE)?;
        file.sync_data()?;
        samples.add(start.elapsed());
    }
    fs::remove_file(path)?;
    Ok(samples)
}

/// Returns the resident memory of a process in bytes.
///
/// # Errors
/// If the process does not exist.
pub(crate) fn resident_bytes(process: u32) -> anyhow::Result<u64> {
    memory(process, "VmRSS")
}

/// Returns the peak memory of a process in bytes.
///
/// # Errors
/// If the process does not exist.
pub(crate) fn peak_bytes(process: u32) -> anyhow::Result<u64> {
    memory(process, "VmHWM")
}

fn memory(process: u32, which: &str) -> anyhow::Result<u64> {
    muster_tests::memory_bytes(process, which).with_context(|| format!("process {process} does not exist"))
}

/// Returns the number of bytes that a process has written to disks.
///
/// # Errors
/// If the process does not exist or belongs to another user.
pub(crate) fn written_bytes(process: u32) -> anyhow::Result<u64> {
    let line = field(&format!("/proc/{process}/io"), "write_bytes")
        .with_context(|| format!("the IO counters of process {process} are not readable"))?;
    Ok(line.trim().parse()?)
}

/// Returns the CPU time of a process, in user and kernel mode.
///
/// # Errors
/// If the process does not exist.
pub(crate) fn cpu_time(process: u32) -> anyhow::Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    // The second field is the name in parentheses, which may contain spaces. Fields 14 and 15 are utime and stime.
    let (_, after_name) = stat.rsplit_once(')').context("/proc/PID/stat contains no process name")?;
    let mut fields = after_name.split_whitespace().skip(11);
    let mut next =
        || fields.next().and_then(|ticks| ticks.parse::<u32>().ok()).context("/proc/PID/stat contains no CPU times");
    let ticks = next()? + next()?;
    Ok(Duration::from_secs_f64(f64::from(ticks) / TICKS))
}

/// Returns the time in which the cores of this machine have worked, in user and kernel mode.
///
/// # Errors
/// If `/proc/stat` has another format.
pub(crate) fn busy_time() -> anyhow::Result<Duration> {
    // The file starts with `cpu`, and the ticks in user mode, at low priority and in the kernel.
    let stat = fs::read_to_string("/proc/stat")?;
    let ticks = stat.split_whitespace().skip(1).take(3).map(str::parse::<f64>).sum::<Result<f64, _>>()?;
    Ok(Duration::from_secs_f64(ticks / TICKS))
}

/// Counts the system calls of some processes with `perf`.
pub(crate) struct SystemCalls(Child);

impl SystemCalls {
    /// Starts to count.
    ///
    /// # Errors
    /// If `perf` is missing, or may not count.
    pub(crate) async fn start(processes: &[u32]) -> anyhow::Result<Self> {
        let processes: Vec<String> = processes.iter().map(u32::to_string).collect();
        // perf counts while `cat` runs. Its echo shows that it has started, and it ends with its input.
        let mut perf = Command::new("perf")
            .args(["stat", "-x", ",", "-e", "raw_syscalls:sys_enter", "-p", &processes.join(","), "--", "cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("perf is not installed (Debian: linux-perf)")?;
        let (input, output) = perf.stdin.as_mut().zip(perf.stdout.as_mut()).context("the streams are not piped")?;
        let echo = async {
            input.write_u8(b'\n').await?;
            output.read_u8().await
        };
        echo.await.context("perf cannot count raw_syscalls:sys_enter, which usually needs root")?;
        Ok(Self(perf))
    }

    /// Returns the number of system calls since the start.
    ///
    /// # Errors
    /// If `perf` prints no number.
    pub(crate) async fn stop(mut self) -> anyhow::Result<u64> {
        drop(self.0.stdin.take());
        let printed = String::from_utf8(self.0.wait_with_output().await?.stderr)?;
        let count = printed.lines().find_map(|line| line.split_once(',')?.0.parse().ok());
        count.with_context(|| format!("perf printed no count: {}", printed.trim()))
    }
}

/// Returns the value of the first line `name : value` in a file.
fn field(file: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(file).ok()?;
    let line = text.lines().find(|line| line.split(':').next().is_some_and(|before| before.trim() == name))?;
    Some(line.split_once(':')?.1.trim().to_owned())
}

fn kib(value: &str) -> Option<u64> {
    value.split_whitespace().next()?.parse().ok()
}
