//! Runs the program and prepares its files.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use muster_node::Authority;
use muster_test_support::timings::{self, poll_interval};
pub(crate) use muster_tests::Ports;
use tempfile::TempDir;

/// Timeout for every wait in a test. On a loaded machine, short operations can take seconds.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(180);

/// The program under test.
pub(crate) fn muster() -> Command {
    Command::new(env!("CARGO_BIN_EXE_muster"))
}

/// Runs the program until it ends.
pub(crate) fn run(args: &[&str]) -> Output {
    muster().args(args).stdin(Stdio::null()).output().expect("the program runs")
}

/// Returns the only line on standard error.
pub(crate) fn only_line(output: &Output) -> String {
    let text = String::from_utf8(output.stderr.clone()).expect("UTF-8");
    assert_eq!(text.lines().count(), 1, "{text}");
    text.trim_end().to_owned()
}

/// Waits until `poll` returns a value.
pub(crate) fn wait_for<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(began.elapsed() < TIMEOUT, "no {what} within {TIMEOUT:?}");
        std::thread::sleep(poll_interval(began.elapsed()));
    }
}

/// Sends the signal with this name.
pub(crate) fn signal(pid: u32, name: &str) {
    let status = Command::new("sh").args(["-c", &format!("kill -{name} {pid}")]).status().expect("sh runs");
    assert!(status.success(), "kill -{name} {pid}: {status}");
}

/// Certificates, ports and data directory for a cluster of one node.
pub(crate) struct Single {
    pub(crate) directory: TempDir,
    ports: Ports,
}

impl Single {
    /// Creates certificates and reserves ports.
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let single = Self { directory, ports: Ports::take() };
        single.certify("one");
        single
    }

    /// Creates certificates for a cluster with this id.
    pub(crate) fn certify(&self, cluster: &str) {
        let directory = self.directory.path().join(cluster);
        let authority = Authority::keep(&directory, cluster.parse().expect("valid")).expect("an authority");
        let pair = authority.issue(muster_control::NodeId::new(1), &["127.0.0.1".to_owned()]).expect("a certificate");
        pair.save(&directory, "node-1").expect("files");
    }

    pub(crate) fn port(&self, offset: u16) -> u16 {
        self.ports.port(offset)
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    /// Writes the configuration for a cluster with this id, with `more` at its end.
    pub(crate) fn config(&self, cluster: &str, more: &str) -> String {
        let [api, channel, enrollment, peers] = [0, 1, 2, 3].map(|offset| self.port(offset));
        let text = format!(
            r#"
            [node]
            id = 1
            name = "node-1"
            address = "127.0.0.1"
            data_dir = "data"
            [cluster]
            id = "{cluster}"
            members = [{{ id = 1, address = "127.0.0.1:{peers}" }}]
            [peers]
            listen = "127.0.0.1:{peers}"
            ca = "{cluster}/ca.pem"
            certificate = "{cluster}/node-1.pem"
            key = "{cluster}/node-1.key"
            [raft]
            disk_reserve = "1MiB"
            [api]
            listen = ["127.0.0.1:{api}"]
            requests_per_minute = 0
            [enrollment]
            listen = "127.0.0.1:{enrollment}"
            allow_no_password = true
            [channel]
            listen = "127.0.0.1:{channel}"
            {more}
            "#
        );
        self.write(&with_test_timings(text))
    }

    /// Writes this text as the configuration.
    pub(crate) fn write(&self, text: &str) -> String {
        let path = self.directory.path().join("muster.toml");
        std::fs::write(&path, text).expect("a file");
        path.to_str().expect("UTF-8").to_owned()
    }

    /// Starts the node, and writes its output to a file.
    pub(crate) fn start(&self, config: &str) -> Running {
        let log = std::fs::File::create(self.log()).expect("a file");
        let child = muster()
            .args(["serve", "--config", config])
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts");
        Running { child }
    }

    fn log(&self) -> PathBuf {
        self.directory.path().join("log")
    }

    /// Returns the output of the node.
    pub(crate) fn printed(&self) -> String {
        read(&self.log())
    }

    /// Waits until the node serves agents and clients.
    pub(crate) fn serves(&self) {
        wait_for("serving node", || self.printed().contains("serving").then_some(()));
    }
}

/// Adds the timings of test clusters to a configuration that has all their sections.
fn with_test_timings(config: String) -> String {
    timings::KEYS.iter().fold(config, |config, (key, time)| {
        let (section, key) = key.split_once('.').expect("the key has a section");
        let header = format!("[{section}]\n");
        config.replacen(&header, &format!("{header}{key} = \"{time:?}\"\n"), 1)
    })
}

/// Running process. It is killed when this value is dropped.
pub(crate) struct Running {
    pub(crate) child: Child,
}

impl Running {
    /// Waits for the end of the process. Returns its exit code and its standard error.
    pub(crate) fn ended(mut self) -> (Option<i32>, String) {
        let status = wait_for("end", || self.child.try_wait().expect("it can be waited for"));
        let mut text = String::new();
        self.child.stderr.take().expect("a pipe").read_to_string(&mut text).expect("UTF-8");
        (status.code(), text)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub(crate) fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}
