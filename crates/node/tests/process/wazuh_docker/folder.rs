//! A folder of wazuh-docker, and the versions of Compose that read it.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::LazyLock;

use serde_json::Value;
use tempfile::TempDir;

use crate::program::{read, run};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Replacement for the commands of Docker with which `install.sh` copies the program out of its image.
pub(crate) const DOCKER: &str = r#"#!/bin/sh
case $1 in
create) echo container ;;
cp) ln -s "$PROGRAM" "$3/muster" ;;
esac
"#;

/// Path of Compose 5. The lock keeps two test processes from installing it at the same time.
static COMPOSE_5: LazyLock<PathBuf> = LazyLock::new(|| {
    let lock = File::create(Path::new(env!("CARGO_TARGET_TMPDIR")).join("compose.lock")).expect("a file");
    lock.lock().expect("the lock");
    let mut conda = Command::new(Path::new(REPOSITORY).join("tools/conda"));
    stdout(conda.args(["docker-compose", "docker-compose=5.5"])).trim_end().into()
});

fn stdout(command: &mut Command) -> String {
    let output = command.output().expect("the program runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Returns a file of `tests/compose`.
pub(super) fn case(name: &str) -> String {
    read(&Path::new(REPOSITORY).join("crates/node/tests/compose").join(name))
}

/// The folder. In it, the program under test replaces the container image, and no command reaches Docker.
pub(super) struct Folder {
    project: TempDir,
    home: TempDir,
}

impl Folder {
    /// Creates two folders with these files: one for the installed Compose, which is 1.29 in CI, and one for Compose 5.
    pub(super) fn for_each_compose(files: &[(&str, &str)]) -> [Self; 2] {
        let folders = [Self::new(files), Self::new(files)];
        symlink(&*COMPOSE_5, folders[1].path("bin/docker-compose")).expect("a link");
        folders
    }

    fn new(files: &[(&str, &str)]) -> Self {
        let directory = || tempfile::Builder::new().prefix("wazuh").tempdir().expect("a directory");
        let folder = Self { project: directory(), home: directory() };
        for (name, text) in files.iter().chain(&[("bin/docker", DOCKER)]) {
            folder.write(name, text);
        }
        fs::set_permissions(folder.path("bin/docker"), Permissions::from_mode(0o755)).expect("its permissions");
        folder
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.project.path().join(name)
    }

    /// Returns the directory with the secrets and backups, which must be outside of the folder.
    pub(super) fn state(&self) -> String {
        let env = self.read(".env");
        let state = env.lines().find_map(|line| line.strip_prefix("MUSTER_STATE=")).expect("the variable");
        assert!(Path::new(state).starts_with(&self.home), "{state}");
        state.to_owned()
    }

    pub(super) fn read(&self, name: &str) -> String {
        read(&self.path(name))
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(path, text).expect("a file");
    }

    /// Returns a command that runs in the folder, without the caller's settings for Compose.
    fn command(&self, program: impl AsRef<Path>) -> Command {
        let path = format!("{}:{}", self.path("bin").display(), std::env::var("PATH").expect("a search path"));
        let mut command = Command::new(program.as_ref());
        command.current_dir(&self.project).env_clear().env("PATH", path).env("PROGRAM", env!("CARGO_BIN_EXE_muster"));
        command.envs(std::env::vars_os().filter(|(name, _)| name == "LD_LIBRARY_PATH")).env("HOME", self.home.path());
        command
    }

    fn run_script(&self) -> Output {
        let script = Path::new(REPOSITORY).join("deploy/wazuh-docker/install.sh");
        self.command(script).args([".", "a.example"]).output().expect("the script runs")
    }

    /// Runs `install.sh`, and returns its warnings.
    pub(super) fn install(&self) -> String {
        let output = self.run_script();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).expect("UTF-8")
    }

    /// Checks that `install.sh` refuses and changes nothing, and returns its message.
    pub(super) fn refusal(&self) -> String {
        let state = || {
            let files = [".env", "muster/compose.yaml"].map(|name| fs::read(self.path(name)).ok());
            (files, fs::read_dir(&self.project).expect("a directory").count())
        };
        let (before, output) = (state(), self.run_script());
        assert_eq!(output.status.code(), Some(64), "{output:?}");
        assert_eq!(state(), before);
        String::from_utf8(output.stderr).expect("UTF-8")
    }

    /// Returns the services as the Compose of this folder merges them. Compose 5 translates the result to JSON.
    pub(super) fn services(&self) -> Value {
        self.write("merged.yml", &stdout(self.command("docker-compose").arg("config")));
        let json = stdout(self.command(&*COMPOSE_5).args(["--file", "merged.yml", "config", "--format", "json"]));
        serde_json::from_str::<Value>(&json).expect("JSON")["services"].take()
    }

    /// Returns the configuration of a node, after the program has checked it.
    pub(super) fn node_config(&self, node: usize) -> String {
        let path = self.path(&format!("{}/secrets/node-{node}/muster.toml", self.state()));
        let checked = run(&["serve", "--check", "--config", path.to_str().expect("UTF-8")]);
        assert!(checked.status.success(), "{checked:?}");
        read(&path)
    }
}
