//! A host for `muster host`: a directory in place of `/`, an address of its own, and a script in place of systemctl.

use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{BufRead as _, BufReader};
use std::net::Ipv4Addr;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::program::{Ports, read, wait_for};

const PASSWORD: &str = "Admin.Passw0rd";

pub(super) struct Host {
    root: TempDir,
    name: String,
    pub(super) ip: Ipv4Addr,
    /// Without a network of its own, the host has a loopback address.
    network: Option<muster_tests::Host>,
    ports: Ports,
    _node_input: File,
}

impl Host {
    pub(super) fn new(number: u8) -> Self {
        Self::at(Ipv4Addr::new(127, 0, 0, number), None)
    }

    pub(super) fn in_network(network: &muster_tests::Host) -> Self {
        Self::at(network.address, Some(*network))
    }

    fn at(ip: Ipv4Addr, network: Option<muster_tests::Host>) -> Self {
        let root = tempfile::tempdir().expect("a directory");
        for directory in ["bin", "etc/muster", "run/systemd/system", "var/lib/muster"] {
            fs::create_dir_all(root.path().join(directory)).expect("a directory");
        }
        for program in ["systemctl", "journalctl"] {
            let script = format!("{}/tests/process/hosts/{program}.sh", env!("CARGO_MANIFEST_DIR"));
            symlink(script, root.path().join("bin").join(program)).expect("a link");
        }
        let pipe = root.path().join("run/test");
        assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo runs").success());
        let input = OpenOptions::new().read(true).write(true).open(pipe).expect("a pipe");
        let name = format!("host-{}", ip.octets()[3]);
        let host = Self { root, name, ip, network, ports: Ports::take(), _node_input: input };
        let [peers, channel, enrollment, api] = [0, 1, 2, 3].map(|offset| host.address(offset));
        let settings = format!(
            "\u{feff}peers.listen = '{peers}'\r\nchannel.listen = '{channel}'\r\nenrollment.listen = '{enrollment}'\r\n\
             api = {{ listen = ['{api}'], requests_per_minute = 0 }}\r\nraft.disk_reserve = '1MiB'\r\n\
             users.wazuh_password = '{PASSWORD}'\r\n"
        );
        host.write("settings.toml", &settings);
        host
    }

    /// Adds the files of a running manager that has one agent.
    pub(super) fn with_manager(self, node_type: &str) -> Self {
        for directory in ["queue/alerts", "queue/sockets", "etc/rules", "etc/decoders", "etc/lists"] {
            fs::create_dir_all(self.path("var/ossec").join(directory)).expect("a directory");
        }
        let conf = format!(
            "<ossec_config>\n<remote><connection>secure</connection></remote>\n<auth><disabled>no</disabled></auth>\n\
             <cluster><name>prod</name><node_type>{node_type}</node_type></cluster>\n</ossec_config>\n"
        );
        self.write("var/ossec/etc/ossec.conf", &conf);
        self.write("var/ossec/etc/client.keys", &format!("001 web-01 any {}\n", "a".repeat(64)));
        self.write("var/ossec/etc/shared/default/agent.conf", "<agent_config></agent_config>\n");
        self.write("var/ossec/VERSION.json", r#"{"version": "4.14.7"}"#);
        let state = ["run/wazuh-manager.active", "run/wazuh-manager.enabled"];
        for empty in ["var/ossec/bin/wazuh-analysisd", "var/ossec/api/configuration/api.yaml"].iter().chain(&state) {
            self.write(empty, "");
        }
        symlink("/bin/true", self.path("var/ossec/bin/wazuh-control")).expect("a link");
        self
    }

    /// Runs a shell script once, before the next call of systemctl that matches a pattern. With `exit`, it replaces the call.
    pub(super) fn fault_at(&self, call: &str, script: &str) {
        self.write("run/fault", script);
        self.write("run/fault-at", call);
    }

    /// Runs `init`, `join` or `restore` beside a manager that has no daemons, so only the node starts. The command is killed before
    /// it can return to Wazuh, and a repeat leaves the node running.
    pub(super) fn start_beside_manager(&self, line: &str) {
        self.fault_at("^start wazuh-manager", "kill -KILL $PPID; exit");
        let Output { status, stderr, .. } = self.command(line).output().expect("the program runs");
        assert_eq!(status.code(), None, "{line}: {}", String::from_utf8_lossy(&stderr));
        self.assert_fails(line, "is inactive and set up for muster");
        self.until_ready();
    }

    /// Returns the address for peers (0), agents (1), enrollment (2), the API (3) or the manager's API (4).
    pub(super) fn address(&self, offset: u16) -> String {
        format!("{}:{}", self.ip, self.ports.port(offset))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    pub(super) fn read(&self, name: &str) -> String {
        read(&self.path(name))
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().expect("a parent")).expect("a directory");
        fs::write(self.path(name), text).expect("a file");
    }

    pub(super) fn assert_no_node(&self) {
        for directory in ["etc/muster", "var/lib/muster"] {
            let mut files: Vec<_> = fs::read_dir(self.path(directory)).expect("a directory").flatten().collect();
            files.retain(|file| file.path() != self.path("etc/muster/backup.key")); // it stays with the backups
            assert!(files.is_empty(), "{files:?}");
        }
    }

    /// Returns a command that runs a program on this host.
    pub(super) fn program(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = self.network.map_or_else(|| Command::new(&program), |network| network.command(&program));
        command.env("PATH", format!("{}:/usr/bin:/bin", self.path("bin").display())).env("ROOT", self.root.path());
        command.env("MUSTER", env!("CARGO_BIN_EXE_muster")).env("MUSTER_PASSWORD", PASSWORD);
        command.env("XDG_CONFIG_HOME", self.path("root/.config"));
        command.current_dir(self.root.path()).stdin(Stdio::null());
        command
    }

    /// Returns a command of muster, with the options that point it at this host.
    pub(super) fn command(&self, line: &str) -> Command {
        let mut command = self.program(env!("CARGO_BIN_EXE_muster"));
        command.args(line.split(' '));
        if line.starts_with("host ") {
            command.arg("--root").arg(self.root.path());
        } else if line.starts_with("health") || line.starts_with("snapshot restore") {
            command.args(["--config", "etc/muster/muster.toml"]);
        } else if !line.starts_with("certs ") && !line.starts_with("login ") {
            command.args(["--api", &self.address(3), "--ca", "etc/muster/ca.pem"]);
        }
        if ["host init", "host join", "host restore"].iter().any(|start| line.starts_with(start)) {
            command.args(["--settings", "settings.toml", "--name", &self.name]);
            if !line.contains("--address") && !self.path("run/finds-its-address").exists() {
                command.args(["--address", &self.ip.to_string()]);
            }
        }
        command
    }

    /// Runs a command, and returns its output, or its errors if it fails.
    pub(super) fn attempt(&self, line: &str) -> Result<String, String> {
        let Output { status, stdout, stderr } = self.command(line).output().expect("the program runs");
        let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
        if status.success() { Ok(text(stdout)) } else { Err(text(stderr)) }
    }

    /// Runs a command that has to find the password itself.
    pub(super) fn without_password(&self, line: &str) -> Output {
        self.command(line).env_remove("MUSTER_PASSWORD").output().expect("the program runs")
    }

    /// Runs a command, and returns its exit code and its output.
    pub(super) fn status(&self, line: &str) -> (Option<i32>, String) {
        let Output { status, stdout, .. } = self.command(line).output().expect("the program runs");
        (status.code(), String::from_utf8(stdout).expect("UTF-8"))
    }

    pub(super) fn is_running(&self) -> bool {
        self.path("run/muster.active").exists()
    }

    pub(super) fn is_ready(&self) -> bool {
        self.is_running() && self.attempt("health").is_ok()
    }

    pub(super) fn until_ready(&self) {
        wait_for("ready node", || {
            assert!(self.is_running(), "the node has ended: {}", self.read("run/muster.log"));
            self.is_ready().then_some(())
        });
    }

    /// Starts the service of the node, and waits until it serves.
    pub(super) fn start_node(&self) {
        self.systemctl("enable");
        wait_for("serving node", || {
            assert!(self.path("run/muster.active").exists(), "the node has ended: {}", self.read("run/muster.log"));
            self.read("run/muster.log").contains("serving").then_some(())
        });
    }

    pub(super) fn run(&self, line: &str) -> Value {
        let output = self.attempt(&format!("{line} -o json"));
        let output = output.unwrap_or_else(|errors| panic!("{line}: {errors}\n{}", self.read("run/muster.log")));
        serde_json::from_str(&output).expect("JSON")
    }

    /// Starts or stops the service, with `enable` or `disable`.
    pub(super) fn systemctl(&self, action: &str) {
        let status = self.program(self.path("bin/systemctl")).args([action, "--now", "muster"]).status();
        assert!(status.expect("the script runs").success());
    }

    pub(super) fn assert_fails(&self, line: &str, reason: &str) {
        let result = self.attempt(&format!("{line} -o json"));
        assert!(result.as_ref().is_err_and(|errors| errors.contains(reason)), "{line}: {result:?}");
    }

    /// Kills a command when it announces a step. On a busy machine, the previous kill may have come after that step.
    pub(super) fn kill_at(&self, line: &str, step: &str) {
        let before = self.interrupt(line, step);
        assert!(!before.iter().any(|text| text.starts_with("muster: ")), "{line}: {before:?}");
    }

    /// Kills a command when it announces a step, unless it ends earlier. Returns its messages before that step.
    pub(super) fn interrupt(&self, line: &str, step: &str) -> Vec<String> {
        let mut child = self.command(line).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
        let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines().map_while(Result::ok);
        let before: Vec<String> = lines.by_ref().take_while(|text| !text.starts_with(step)).collect();
        child.kill().and_then(|()| child.wait()).expect("it ends");
        before
    }
}
