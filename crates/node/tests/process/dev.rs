//! Tests of `muster dev`.

use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Stdio};

use serde_json::Value;

use crate::program::{Ports, Running, muster, only_line, read, run, signal, wait_for};

/// Running development cluster. It is stopped when this value is dropped.
struct Dev {
    child: Child,
    directory: std::path::PathBuf,
}

impl Dev {
    /// Starts the cluster, optionally with these ports.
    fn start(directory: &Path, base_port: Option<u16>) -> Self {
        Self::with_agents(directory, base_port, 0)
    }

    /// Starts the cluster with simulated agents.
    fn with_agents(directory: &Path, base_port: Option<u16>, agents: usize) -> Self {
        Self::with_option(directory, base_port, &format!("--agents={agents}"))
    }

    fn with_option(directory: &Path, base_port: Option<u16>, option: &str) -> Self {
        let file = |name: &str| std::fs::File::create(directory.join(name)).expect("a file");
        let child = muster()
            .arg("dev")
            .args(base_port.map(|port| format!("--base-port={port}")))
            .arg(option)
            .arg("--dir")
            .arg(directory.join("dev"))
            .stdin(Stdio::null())
            .stdout(file("out"))
            .stderr(file("err"))
            .spawn()
            .expect("the program starts");
        Self { child, directory: directory.to_owned() }
    }

    fn printed(&self) -> String {
        read(&self.directory.join("out")) + &read(&self.directory.join("err"))
    }

    fn wait_for_output(&self, text: &str) {
        wait_for(&format!("{text:?}"), || self.printed().contains(text).then_some(()));
    }

    fn pid_of(&self, node: usize) -> u32 {
        let printed = self.printed();
        let (_, rest) = printed.split_once(&format!("node-{node} pid ")).expect("a pid");
        rest.split(|character: char| !character.is_ascii_digit())
            .next()
            .and_then(|pid| pid.parse().ok())
            .expect("a pid")
    }

    /// Runs a command of the client with `-o json`.
    fn json(&self, base_port: u16, command: &str) -> Value {
        let file = |name: &str| self.directory.join("dev").join(name).display().to_string();
        let (api, ca, password) = (format!("127.0.0.1:{base_port}"), file("server.pem"), file("password"));
        let options = ["-o", "json", "--api", &api, "--ca", &ca, "--password-file", &password];
        let output = run(&command.split(' ').chain(options).collect::<Vec<_>>());
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{command}: {output:?}"))
    }

    /// Waits until exactly this number of agents is registered and active, and returns them.
    fn active_agents(&self, base_port: u16, count: usize) -> Vec<Value> {
        self.wait_for_output(&format!("simulated agents: {count};"));
        wait_for("active agents", || {
            let agents: Vec<Value> = serde_json::from_value(self.json(base_port, "agents list")).expect("a list");
            (agents.len() == count && agents.iter().all(|agent| agent["status"] == "active")).then_some(agents)
        })
    }

    fn stop(mut self) {
        signal(self.child.id(), "INT");
        let status = wait_for("end", || self.child.try_wait().expect("it can be waited for"));
        assert!(status.success(), "{status}: {}", self.printed());
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
#[ignore = "slow"]
fn dev_cluster_restores_its_own_backup_and_that_of_another() {
    let (directory, other) = (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
    let ports = Ports::take();
    let (base_port, backup) = (ports.port(0), directory.path().join("backup").display().to_string());
    let dev = Dev::start(directory.path(), Some(base_port));
    dev.wait_for_output("The cluster is ready");
    for command in ["agents register early", &format!("snapshot save {backup} --unencrypted"), "agents register late"] {
        dev.json(base_port, command);
    }
    dev.stop();

    let restore = format!("--restore={backup}");
    let (restored, restarted) = ((restore.as_str(), "Still to do"), ("--agents=0", "The cluster is ready"));
    for (directory, (option, text)) in [(&directory, restored), (&directory, restarted), (&other, restored)] {
        let dev = Dev::with_option(directory.path(), Some(base_port), option);
        dev.wait_for_output(text);
        let agents = dev.json(base_port + 20, "agents list");
        assert!(agents[0]["name"] == "early" && agents[1].is_null(), "{agents}");
        dev.stop();
    }
}

#[test]
fn dev_cluster_reports_a_dead_node_and_keeps_its_data() {
    let directory = tempfile::tempdir().expect("a directory");
    let ports = Ports::take();
    let base_port = ports.port(0);
    let dev = Dev::start(directory.path(), Some(base_port));
    dev.wait_for_output("The cluster is ready");
    let password = read(&directory.path().join("dev/password"));
    assert!(!dev.printed().contains(password.trim()), "the password was printed");
    for node in 1..=3 {
        let log = read(&directory.path().join(format!("dev/node-{node}/muster.log")));
        assert!(log.contains("serving") && !log.contains("ERROR"), "{log}");
    }
    // A node reports its ports together with its host settings.
    let has_reports = || dev.json(base_port, "cluster impact")["items"][0]["hosts_compared"] == true;
    wait_for("the reports of all nodes", || has_reports().then_some(()));
    signal(dev.pid_of(3), "KILL");
    // The nodes share an address, so only its own port tells the dead node from the others.
    let added = dev.json(base_port, "agents add-command --system debian");
    assert_eq!(added["servers"][2]["port"], base_port + 24, "{added}");
    assert!(added["warnings"].to_string().contains("node-3 does not respond"), "{added}");
    dev.wait_for_output("node-3 exited: signal: 9");
    dev.wait_for_output("restart it: ");
    let config = directory.path().join("dev/node-3/muster.toml");
    std::fs::write(&config, read(&config) + "\n[events]\nbacklog = \"1MiB\"\n").expect("a file");
    let log = directory.path().join("restarted");
    let restarted = muster()
        .arg("serve")
        .arg("--config")
        .arg(config)
        .stdin(Stdio::null())
        .stdout(std::fs::File::create(&log).expect("a file"))
        .spawn();
    let restarted = Running { child: restarted.expect("the program starts") };
    wait_for("restarted node", || read(&log).contains("serving").then_some(()));
    dev.stop();
    let printed = read(&directory.path().join("err"));
    assert!(printed.contains("node-3 is still running") && !printed.contains("node-2 is still running"), "{printed}");
    drop(restarted);

    let again = Dev::start(directory.path(), None);
    again.wait_for_output("The cluster is ready");
    again.wait_for_output(&format!("https://127.0.0.1:{}", base_port + 20));
    assert_eq!(read(&directory.path().join("dev/password")), password);
    let second = run(&["dev", "--dir", directory.path().join("dev").to_str().expect("UTF-8")]);
    assert_eq!(second.status.code(), Some(69));
    assert!(only_line(&second).contains("is already running; stop it with Ctrl-C"), "{second:?}");
    again.stop();
}

#[test]
fn port_in_use_exits_69_before_any_node_starts() {
    let directory = tempfile::tempdir().expect("a directory");
    let ports = Ports::take();
    let base_port = ports.port(0);
    let _taken = TcpListener::bind(("127.0.0.1", base_port + 14)).expect("a free port");
    let dir = directory.path().join("dev");
    let output = run(&["dev", &format!("--base-port={base_port}"), "--dir", dir.to_str().expect("UTF-8")]);
    assert_eq!(output.status.code(), Some(69));
    let line = only_line(&output);
    assert!(line.contains(&format!("channel.listen = 127.0.0.1:{}", base_port + 14)), "{line}");
    assert!(line.contains("for example: muster dev --base-port 20000"), "{line}");
    assert!((1..=3).all(|node| !dir.join(format!("node-{node}/data")).exists()), "a node was started");
}

#[test]
#[ignore = "slow"]
fn mixed_fleet_is_active_and_keeps_its_ids() {
    let directory = tempfile::tempdir().expect("a directory");
    let ports = Ports::take();
    let base_port = ports.port(0);
    let dev = Dev::with_agents(directory.path(), Some(base_port), 13);
    let first = dev.active_agents(base_port, 13);
    for (field, value) in [
        ("/os/platform", "windows"),
        ("/os/platform", "darwin"),
        ("/os/platform", "rhel"),
        ("/version", "Wazuh v4.12.0"),
        ("/group/0", "database"),
        ("/name", "web-fra-01"),
    ] {
        assert!(
            first.iter().any(|agent| agent.pointer(field).is_some_and(|found| found == value)),
            "{value}: {first:?}"
        );
    }
    let audit = dev.json(base_port, "audit").to_string();
    assert!(audit.contains("create_group") && !audit.contains("export_keys"), "{audit}");
    dev.stop();

    let again = Dev::with_agents(directory.path(), None, 14);
    let second = again.active_agents(base_port, 14);
    let identity = |agent: &Value| (agent["id"].clone(), agent["name"].clone());
    let problems = again.json(base_port, "problems").to_string();
    assert!(!problems.contains("events_without_receiver"), "{problems}");
    assert!(first.iter().map(identity).eq(second.iter().take(13).map(identity)), "{second:?}");
    again.stop();
}

#[test]
fn cluster_is_not_called_ready_without_its_agents() {
    let (directory, ports) = (tempfile::tempdir().expect("a directory"), Ports::take());
    std::fs::create_dir_all(directory.path().join("dev/agents.keys/in-the-way")).expect("a directory");
    let dev = Dev::with_agents(directory.path(), Some(ports.port(0)), 1);
    dev.wait_for_output("The simulated agents could not start: cannot write ");
    assert!(!dev.printed().contains("is ready"), "{}", dev.printed());
    dev.stop();
}
