//! A directory that stands in for a machine. Its programs record their calls, and download and start nothing.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

/// The part of a new agent's `ossec.conf` that the command changes, and its neighbours.
pub(super) const DEFAULT_CONFIGURATION: &str = "<ossec_config>
  <client>
    <server>
      <address>MANAGER_IP</address>
      <port>1514</port>
      <protocol>tcp</protocol>
    </server>
    <config-profile>debian, debian12</config-profile>
    <notify_time>20</notify_time>
    <time-reconnect>60</time-reconnect>
    <auto_restart>yes</auto_restart>
    <crypto_method>aes</crypto_method>
  </client>

  <client_buffer>
    <disabled>no</disabled>
  </client_buffer>
</ossec_config>
";

/// Programs of the system that the command may use. It finds no others, so it cannot reach a real `curl` or `sudo`.
const REAL: [&str; 12] = ["sh", "awk", "mktemp", "rm", "mv", "cp", "cat", "sed", "grep", "sort", "mkdir", "ln"];

/// Programs that `stand_in.sh` replaces.
const STAND_INS: [&str; 9] = ["id", "uname", "dpkg", "curl", "apt-get", "rpm", "installer", "systemctl", "launchctl"];

pub(super) struct Machine(TempDir);

impl Machine {
    /// Creates a machine without an agent. An enrollment succeeds at these ports.
    pub(super) fn new(open_ports: &[u16]) -> Self {
        let machine = Self(tempfile::tempdir().unwrap());
        fs::create_dir(machine.path("bin")).unwrap();
        let path = std::env::var_os("PATH").unwrap();
        for name in REAL {
            let real = std::env::split_paths(&path).map(|folder| folder.join(name)).find(|file| file.exists());
            symlink(real.unwrap(), machine.path("bin").join(name)).unwrap();
        }
        let stand_in = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/api/agents/add_command/stand_in.sh");
        STAND_INS.iter().for_each(|name| symlink(&stand_in, machine.path("bin").join(name)).unwrap());
        machine.write("default.conf", DEFAULT_CONFIGURATION);
        machine.write("ports", &open_ports.iter().map(|port| format!("{port}\n")).collect::<String>());
        machine
    }

    /// Installs the agent.
    pub(super) fn install(&self) {
        assert!(self.run(&"rpm".into()).status.success());
    }

    /// Runs a command as a user who pastes it.
    pub(super) fn run(&self, command: &Value) -> Output {
        let mut shell = Command::new(self.path("bin/sh"));
        shell
            .env_clear()
            .env("PATH", self.path("bin"))
            .env("WAZUH_HOME", self.path("ossec"))
            .current_dir(self.0.path());
        shell.args(["-c", command.as_str().unwrap()]).output().unwrap()
    }

    /// Checks that the agent has servers with exactly these ports, the tuned settings, and all its other settings.
    /// `identity` is the rest of its `<enrollment>`.
    pub(super) fn assert_servers(&self, ports: &[u16], identity: &str) {
        let server = |port: &u16| {
            format!(
                "    <server><address>127.0.0.1</address><port>{port}</port><protocol>tcp</protocol>\
                 <max_retries>1</max_retries><retry_interval>1</retry_interval></server>"
            )
        };
        let text = self.read("ossec/etc/ossec.conf");
        let mut lines: Vec<&str> = text.lines().collect();
        lines[2..2 + ports.len()].sort_unstable();
        let expected = format!(
            "<ossec_config>\n  <client>\n{}
    <notify_time>5</notify_time>
    <time-reconnect>15</time-reconnect>
    <enrollment><enabled>no</enabled>{identity}</enrollment>
    <config-profile>debian, debian12</config-profile>
{}",
            ports.iter().map(server).collect::<Vec<_>>().join("\n"),
            &DEFAULT_CONFIGURATION[DEFAULT_CONFIGURATION.find("    <auto_restart>").unwrap()..],
        );
        assert_eq!(lines.join("\n") + "\n", expected);
        assert_eq!(self.read("ossec/etc/local_internal_options.conf").trim(), "agent.recv_timeout=5");
    }

    pub(super) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
    }

    pub(super) fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    pub(super) fn has(&self, file: &str) -> bool {
        self.path(file).exists()
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }
}
