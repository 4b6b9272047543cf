//! A user of the command line at one node.

use std::fs;
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use crate::program::{Running, Single, muster, wait_for};

/// User with a configuration directory of their own.
pub(crate) struct User<'a>(pub(crate) &'a Single);

impl User<'_> {
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = muster();
        command.args(line.split(' ')).env("XDG_CONFIG_HOME", self.0.directory.path().join("config"));
        command
            .env_remove("MUSTER_PASSWORD")
            .env_remove("MUSTER_CONTEXT")
            .env_remove("MUSTER_TOKEN")
            .current_dir(self.0.directory.path())
            .stdin(Stdio::null());
        command
    }

    pub(crate) fn run(&self, line: &str) -> Output {
        self.command(line).output().expect("the program runs")
    }

    /// Runs a command that must succeed, and returns its output.
    pub(crate) fn output(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    /// Runs a command that must succeed with `-o json`. Its whole output must be one document.
    pub(crate) fn json(&self, line: &str) -> Value {
        let text = self.output(&format!("{line} -o json"));
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{line}: {error}: {text}"))
    }

    /// Writes a file in the working directory.
    pub(crate) fn write(&self, name: &str, content: &str) {
        fs::write(self.0.directory.path().join(name), content).expect("a file");
    }

    /// Runs a command that must fail with this exit code, and returns its error.
    pub(crate) fn error(&self, line: &str, code: i32) -> String {
        let output = self.run(line);
        assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
        String::from_utf8(output.stderr).expect("UTF-8")
    }

    /// Logs in. The first node of the login does not answer.
    pub(crate) fn log_in(&self) {
        let url = format!("https://127.0.0.1:{}", self.0.port(0));
        let files = "--ca data/tls/api.pem --password-file data/passwords.toml";
        self.output(&format!("login https://127.0.0.1:1 {url} {files}"));
    }
}

/// Starts simulated agents, and waits until they are connected.
pub(crate) fn start_agents(user: &User<'_>, count: usize) -> Running {
    let address = |offset| format!("127.0.0.1:{}", user.0.port(offset));
    let line = format!("simulate --nodes {} --enroll {} --agents {count}", address(1), address(2));
    let child = user
        .command(&format!("{line} --keys keys --notify 500ms --retry 1s --restart-gap 300ms"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("the program starts");
    let agents = Running { child };
    let is_connected = || user.output("agents list --status active -o name").lines().count() == count;
    wait_for("connected agents", || is_connected().then_some(()));
    agents
}
