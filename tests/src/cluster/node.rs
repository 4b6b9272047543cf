//! One node process: start, stop, kill, pause and log.

use std::fs;
use std::fs::OpenOptions;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin, Command};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::cluster::node_layout::NodeLayout;
use crate::machine::commands::run;
use crate::until;

/// SIGKILL.
const KILL: i32 = 9;

/// Timeout for the end of a killed process. A tracer may delay it.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// A node, with its process while it runs.
#[derive(Debug)]
pub struct Node {
    layout: NodeLayout,
    program: PathBuf,
    process: Option<Process>,
    kills: u64,
}

/// A process of a node.
#[derive(Debug)]
struct Process {
    child: Child,
    /// Standard input of the node. The node stops when it closes, so no node outlives its test.
    stdin: Option<ChildStdin>,
    /// Task that appends the output of the process to the log file.
    printing: JoinHandle<std::io::Result<u64>>,
}

impl Process {
    /// Waits until the process has ended and its output is in the log file.
    async fn wait(mut self) -> ExitStatus {
        let status = self.child.wait().await.expect("the process ends");
        self.printing.await.expect("the copy task does not panic").expect("the log can be written");
        status
    }
}

impl Node {
    pub(crate) fn new(layout: NodeLayout, program: PathBuf) -> Self {
        Self { layout, program, process: None, kills: 0 }
    }

    /// Returns the directories and addresses of the node.
    pub fn layout(&self) -> &NodeLayout {
        &self.layout
    }

    /// Sets the program for the next start, as an upgrade does.
    ///
    /// # Panics
    /// If the node runs.
    pub fn install(&mut self, program: impl Into<PathBuf>) {
        assert!(!self.runs(), "{} is running", self.layout.name());
        self.program = program.into();
    }

    /// Returns how often the node was killed.
    pub(crate) fn kills(&self) -> u64 {
        self.kills
    }

    /// Sets an offset of the system date, in seconds. The monotonic clock stays correct. A running node sees it within
    /// two seconds.
    ///
    /// # Panics
    /// If the node runs, and had no offset at its start. That offset may be zero.
    pub fn set_date_off(&self, seconds: i64) {
        let (file, next) = (self.date_file(), self.date_file().with_extension("next"));
        assert!(!self.runs() || file.exists(), "{} runs with the real date", self.layout.name());
        fs::write(&next, format!("{seconds:+}"))
            .and_then(|()| fs::rename(next, file))
            .expect("the file can be written");
    }

    /// Starts the process and appends its output to the log file.
    ///
    /// # Panics
    /// If the node runs already, or cannot be started.
    pub fn start(&mut self) {
        assert!(self.process.is_none(), "{} is already running", self.layout.name());
        // A shell ignores SIGXFSZ and then becomes the program. Therefore a write above the file size limit returns an
        // error and does not kill the node. This process copies the output, so the limit does not affect the log file.
        let mut shell = self.layout.host.map_or_else(|| Command::new("sh"), |host| host.command("sh").into());
        if self.date_file().exists() {
            shell.env("LD_PRELOAD", faketime()).env("FAKETIME_TIMESTAMP_FILE", self.date_file());
            shell.env("FAKETIME_CACHE_DURATION", "1").env("DONT_FAKE_MONOTONIC", "1");
        }
        let mut child = shell
            .args(["-c", r#"trap "" XFSZ; exec "$0" serve --stop-with-stdin --config "$1" 2>&1"#])
            .arg(&self.program)
            .arg(self.layout.config())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("the program starts");
        let stdin = child.stdin.take();
        let mut printed = child.stdout.take().expect("the stream is piped");
        let log =
            OpenOptions::new().create(true).append(true).open(self.log_file()).expect("the log file can be opened");
        let mut log = tokio::fs::File::from_std(log);
        let printing = tokio::spawn(async move {
            let copied = tokio::io::copy(&mut printed, &mut log).await;
            log.flush().await.and(copied)
        });
        self.process = Some(Process { child, stdin, printing });
    }

    /// Returns whether the process was started and its end was not yet noticed.
    pub fn runs(&self) -> bool {
        self.process.is_some()
    }

    /// Returns the process id.
    ///
    /// # Panics
    /// If the node does not run.
    pub fn pid(&self) -> u32 {
        self.process
            .as_ref()
            .and_then(|process| process.child.id())
            .unwrap_or_else(|| panic!("{} is not running", self.layout.name()))
    }

    /// Kills the process with SIGKILL, and checks that the signal ended it.
    ///
    /// # Panics
    /// If the node does not run, or ended before.
    pub async fn kill(&mut self) {
        let status = self.kill_or_ended().await;
        assert_eq!(status.signal(), Some(KILL), "{} ended before it was killed: {status}", self.layout.name());
    }

    /// Kills the process with SIGKILL, unless it has just ended by itself. Returns its exit status.
    ///
    /// # Panics
    /// If the node was not started, or its end was noticed before.
    pub async fn kill_or_ended(&mut self) -> ExitStatus {
        let mut process = self.process.take().unwrap_or_else(|| panic!("{} is not running", self.layout.name()));
        process.child.start_kill().expect("the process can be killed");
        self.kills += 1;
        process.wait().await
    }

    /// Waits for the end of the process.
    ///
    /// # Panics
    /// If the process does not end within this time.
    pub async fn ended(&mut self, within: Duration) -> ExitStatus {
        let process = self.process.take().unwrap_or_else(|| panic!("{} is not running", self.layout.name()));
        match timeout(within, process.wait()).await {
            Ok(status) => status,
            Err(_) => panic!("{} did not end within {within:?}", self.layout.name()),
        }
    }

    /// Returns the exit status if the process has ended. Then the log file is complete.
    pub async fn has_ended(&mut self) -> Option<ExitStatus> {
        self.process.as_mut()?.child.try_wait().expect("the exit status is available")?;
        Some(self.process.take()?.wait().await)
    }

    /// Stops the node and waits for its end.
    ///
    /// # Panics
    /// If the node does not run, does not end within 60 s, or reports an error.
    pub async fn stop(&mut self) {
        drop(self.process.as_mut().and_then(|process| process.stdin.take()));
        self.stopped().await;
    }

    /// Stops the node with SIGTERM, as service managers and container engines do, and waits for its end.
    ///
    /// # Panics
    /// If the node does not run, does not end within 60 s, or reports an error.
    pub async fn terminate(&mut self) {
        self.signal("TERM").await;
        self.stopped().await;
    }

    /// Waits for the end of a node that stops, and checks that it reports no error.
    async fn stopped(&mut self) {
        let status = self.ended(Duration::from_secs(60)).await;
        assert!(status.success(), "{} ended with {status}", self.layout.name());
    }

    /// Pauses all threads with SIGSTOP, and waits until they have stopped.
    ///
    /// # Panics
    /// If the node does not run.
    pub async fn pause(&self) {
        self.signal("STOP").await;
        until("the process has stopped", Duration::from_secs(30), async || {
            let stat = fs::read_to_string(format!("/proc/{}/stat", self.pid())).map_err(|error| error.to_string())?;
            // The state follows the name, which is in parentheses.
            let state = stat.rsplit_once(") ").map_or("", |(_, state)| state);
            if state.starts_with('T') { Ok(()) } else { Err(stat) }
        })
        .await;
    }

    /// Resumes all threads.
    ///
    /// # Panics
    /// If the node does not run.
    pub async fn resume(&self) {
        self.signal("CONT").await;
    }

    /// Sends a signal, such as `TERM`, and does not wait for its effect.
    ///
    /// # Panics
    /// If the node does not run.
    pub async fn signal(&self, name: &str) {
        let command = format!("kill -{name} {}", self.pid());
        let status = Command::new("sh").args(["-c", &command]).status().await.expect("the shell starts");
        assert!(status.success(), "{command}: {status}");
    }

    /// Deletes the data directory, as after the replacement of a disk.
    ///
    /// # Panics
    /// If the node runs, or has no data directory.
    pub fn wipe(&self) {
        assert!(!self.runs(), "{} is running", self.layout.name());
        fs::remove_dir_all(&self.layout.data_dir).expect("the data directory exists");
    }

    /// Copies the data directory, as the snapshot of a virtual machine does.
    ///
    /// # Panics
    /// If the copy fails.
    pub fn copy_data(&self) {
        run(std::process::Command::new("cp").arg("-aT").arg(&self.layout.data_dir).arg(self.data_copy()));
    }

    /// Replaces the data directory with its copy.
    ///
    /// # Panics
    /// If the node runs, or there is no copy.
    pub fn put_back_data(&self) {
        self.wipe();
        fs::rename(self.data_copy(), &self.layout.data_dir).expect("the copy exists");
    }

    fn data_copy(&self) -> PathBuf {
        self.layout.data_dir.with_extension("copy")
    }

    /// Returns the output of all its processes.
    pub fn log(&self) -> String {
        fs::read_to_string(self.log_file()).unwrap_or_default()
    }

    fn date_file(&self) -> PathBuf {
        self.layout.dir.join("date-offset")
    }

    fn log_file(&self) -> PathBuf {
        self.layout.dir.join("muster.log")
    }
}

impl Drop for Node {
    /// Kills the process and waits for its end, so that its CPU time counts for the test.
    fn drop(&mut self) {
        let Some(Process { child, .. }) = &mut self.process else { return };
        let _ = child.start_kill();
        let end = Instant::now() + KILL_TIMEOUT;
        while matches!(child.try_wait(), Ok(None)) && Instant::now() < end {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

/// Returns the path of the library that changes the date of a process.
///
/// # Panics
/// If the library is not installed.
fn faketime() -> PathBuf {
    let directories = fs::read_dir("/usr/lib").expect("/usr/lib is readable").flatten();
    let found =
        directories.map(|layout| layout.path().join("faketime/libfaketimeMT.so.1")).find(|library| library.exists());
    found.expect("libfaketime is installed by tools/install-prerequisites --faults")
}
