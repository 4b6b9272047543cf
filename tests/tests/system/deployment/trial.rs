//! `tools/trial`, which `make up` and `make down` run.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::PROGRAM;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tools/trial");

/// Deadline of each command, as an argument of `timeout`.
const DEADLINE: &str = "480s";

/// A trial with its own loopback address, files and stored login. It is removed when this is dropped.
struct Trial {
    home: TempDir,
    address: Ipv4Addr,
}

impl Trial {
    fn new() -> Self {
        let address = Ipv4Addr::new(127, rand::random_range(1..=250), rand::random(), 1);
        Self { home: TempDir::new().expect("the temporary directory is writable"), address }
    }

    /// Returns the directory of the trial. Its name has a space, which the printed commands must quote.
    fn directory(&self) -> PathBuf {
        self.home.path().join("my trial")
    }

    /// Runs a command and returns all its output, as an error if it fails.
    fn try_run(&self, words: &[&str]) -> Result<String, String> {
        let mut command = Command::new("timeout");
        command.arg(DEADLINE).args(words).env("XDG_CONFIG_HOME", self.home.path()).env_remove("MUSTER_TOKEN");
        command
            .env("TRIAL_DIR", self.directory())
            .env("TRIAL_ADDRESS", self.address.to_string())
            .env("BASE_PORT", "9000");
        let output = command.output().map_err(|error| error.to_string())?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(text) } else { Err(format!("{}: {text}", output.status)) }
    }

    fn run(&self, words: &[&str]) -> String {
        self.try_run(words).unwrap_or_else(|error| panic!("{words:?}: {error}"))
    }

    /// Starts the trial, and returns the commands that it prints: login, kill and restart.
    fn up(&self) -> [String; 3] {
        let printed = self.run(&[SCRIPT, "up", PROGRAM]);
        let commands: Vec<_> = printed.lines().filter_map(|line| line.strip_prefix("    ")).map(String::from).collect();
        commands.try_into().unwrap_or_else(|_| panic!("expected three commands: {printed}"))
    }

    fn shell(&self, script: &str) -> String {
        self.run(&["bash", "-ec", script])
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        if let Err(error) = self.try_run(&[SCRIPT, "down"]) {
            eprintln!("cannot remove the trial: {error}");
        }
    }
}

#[test]
#[ignore = "slow, needs docker"]
fn printed_commands_confirm_all_restarts() {
    let trial = Trial::new();
    let commands = trial.up();
    let printed = trial.shell(&commands.join("\n"));
    assert!(printed.contains("finished: 100 confirmed\n"), "{printed}");
    let killed = commands[1].strip_prefix("docker kill ").unwrap();
    assert_eq!(trial.run(&["docker", "inspect", "--format", "{{.State.Running}}", killed]), "false\n");
    let project = &killed[..killed.rfind("node-").unwrap() - 1];

    // A second start replaces the trial that has lost a node.
    let [login, ..] = trial.up();
    trial.shell(&login);
    let agents = trial.run(&[PROGRAM, "agents", "list", "--context", "trial", "-o", "name"]);
    assert_eq!(agents.lines().count(), 100, "{agents}");
    let problems = trial.run(&[PROGRAM, "problems", "--context", "trial"]);
    assert!(!problems.contains("critical"), "{problems}");
    let ports = trial.shell(&format!("docker ps --quiet --filter name={project}.node | xargs -n 1 docker port"));
    assert!(!ports.is_empty() && ports.lines().all(|line| line.contains(&format!("-> {}:", trial.address))), "{ports}");

    trial.run(&[SCRIPT, "down"]);
    let objects = trial.shell("docker ps --all; docker network ls; docker volume ls; docker image ls");
    assert!(!objects.contains(project), "{objects}");
    assert!(!trial.directory().exists());
}

#[test]
#[ignore = "slow, needs docker"]
fn taken_port_is_named() {
    let trial = Trial::new();
    let _listener = TcpListener::bind((trial.address, 9535)).unwrap(); // enrollment on node 3
    let error = trial.try_run(&[SCRIPT, "up", PROGRAM]).unwrap_err();
    assert!(error.contains(&format!("port 9535 on {} is in use", trial.address)), "{error}");
}

#[test]
#[ignore = "slow, needs docker"]
fn directory_with_other_files_is_not_deleted() {
    let trial = Trial::new();
    let secrets = trial.directory().join("secrets");
    fs::create_dir_all(&secrets).unwrap();
    let error = trial.try_run(&[SCRIPT, "down"]).unwrap_err();
    assert!(error.contains("not from a trial"), "{error}");
    fs::remove_dir(secrets).expect("the secrets still exist");
}
