//! A machine: namespaces for processes, mounts and the host name, in a network of the test.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read, Seek};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use muster_tests::Host;

/// The first process. It reaps the daemons, and ends when its input closes. Then Linux kills all processes of the
/// machine, so none remains even if the test is killed. It reserves the ports of the two APIs, as the manual says.
const INIT: &str = r#"echo "$1" > /proc/sys/kernel/hostname && echo 55000-55001 > /proc/sys/net/ipv4/ip_local_reserved_ports &&
    mount --bind "$2" "$3" && echo ready && cat; exit"#;

/// Time limit of one command, in seconds.
const COMMAND_TIMEOUT: &str = "240";

/// A running machine. When it is dropped, all its processes get SIGKILL. Its network stays.
pub(crate) struct Machine {
    unshare: Child,
    /// Home directory of root.
    home: PathBuf,
}

impl Machine {
    /// Starts a machine on which `copy` hides `original`, so that an absolute path in the copy cannot reach it.
    pub(crate) fn boot(name: &str, network: Host, copy: &Path, original: &Path) -> Result<Self> {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", network.pid));
        command.args(["unshare", "--pid", "--uts", "--mount-proc", "--kill-child", "sh", "-c", INIT, "init", name]);
        command.args([copy, original]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut machine =
            Self { unshare: command.spawn().context("nsenter does not start")?, home: copy.with_file_name("root") };
        let mut line = String::new();
        BufReader::new(machine.unshare.stdout.as_mut().expect("the stream is piped")).read_line(&mut line)?;
        ensure!(line == "ready\n", "cannot create the namespaces of {name}");
        Ok(machine)
    }

    /// Returns the root directory of the machine, with the mounts that only the machine has.
    pub(crate) fn root(&self) -> String {
        format!("/proc/{}/root", self.unshare.id())
    }

    /// Runs a program, and returns whether it succeeded, and its output with its errors.
    pub(crate) fn try_run(&self, program: impl AsRef<OsStr>, arguments: &[&str]) -> Result<(bool, String)> {
        let mut command = Command::new("nsenter");
        for (option, file) in [("net", "net"), ("uts", "uts"), ("mount", "mnt"), ("pid", "pid_for_children")] {
            command.arg(format!("--{option}=/proc/{}/ns/{file}", self.unshare.id()));
        }
        command.args(["timeout", "--foreground", "--signal=KILL", COMMAND_TIMEOUT]).arg(program).args(arguments);
        // No proxy and no login of the user applies.
        command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").env("HOME", &self.home);
        // Wazuh's API takes the order of many fields from Python's sets. With one seed, it is the same on all machines.
        command.env("PYTHONHASHSEED", "0");
        // A daemon would keep a pipe open.
        let mut file = tempfile::tempfile()?;
        let status = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file.try_clone()?).status()?;
        let mut output = Vec::new();
        file.rewind()?;
        file.read_to_end(&mut output)?;
        Ok((status.success(), String::from_utf8_lossy(&output).into_owned()))
    }

    /// Runs a program that must succeed, and returns its output.
    pub(crate) fn run(&self, program: impl AsRef<OsStr>, arguments: &[&str]) -> Result<String> {
        let (is_success, output) = self.try_run(&program, arguments)?;
        ensure!(is_success, "`{} {}` failed:\n{output}", program.as_ref().display(), arguments.join(" "));
        Ok(output)
    }

    /// Starts a command in the background, and returns its process id on this machine.
    pub(crate) fn spawn(&self, log: &str, command: &[&str]) -> Result<String> {
        let arguments = [&["-c", r#""$@" >> "$0" 2>&1 & echo $!"#, log], command].concat();
        Ok(self.run("sh", &arguments)?.trim().to_owned())
    }

    /// Sends a signal such as `STOP` to a process of this machine.
    pub(crate) fn signal(&self, pid: &str, signal: &str) -> Result<()> {
        self.run("sh", &["-c", r#"kill -s "$0" "$1""#, signal, pid]).map(drop)
    }

    /// Sends a signal to a process of this machine, if it runs, and returns as soon as it has ended.
    pub(crate) fn end(&self, pid: &str, signal: &str) -> Result<()> {
        let script = r#"kill -s "$0" "$1"; while [ -e "/proc/$1" ]; do sleep 0.01; done"#;
        self.run("sh", &["-c", script, signal, pid]).map(drop)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // `wait` closes the input first.
        if let Err(error) = self.unshare.wait() {
            eprintln!("a machine did not end: {error}");
        }
    }
}
