//! Tests of `deploy/secrets.sh`. The program under test replaces the container image.

use std::collections::BTreeSet;
use std::fs;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::program::run;

const SCRIPT: &str = include_str!("../../../../deploy/secrets.sh");

/// Replacement for `docker run OPTIONS IMAGE ARGUMENTS`. It runs the program in the directory of the volume.
pub(crate) const DOCKER: &str = r#"#!/bin/sh
while [ "$1" != muster:latest ]; do
    [ "$1" != --volume ] || directory=${2%%:*}
    shift
done
shift
umask 022
cd "$directory" && exec "$PROGRAM" "$@"
"#;

/// Line that makes a node require the enrollment password.
const PASSWORD_FILE: &str = "password_file = \"enrollment-password\"\n";

/// Copy of `deploy/` in a temporary directory.
struct Deployment(TempDir);

impl Deployment {
    fn new() -> Self {
        let deployment = Self(tempfile::tempdir().expect("a directory"));
        for (name, text) in [("secrets.sh", SCRIPT), ("bin/docker", DOCKER)] {
            let path = deployment.path(name);
            fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
            fs::write(&path, text).expect("a file");
            fs::set_permissions(&path, Permissions::from_mode(0o755)).expect("its permissions");
        }
        deployment
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("a file");
    }

    fn config(&self, node: usize) -> String {
        self.read(&format!("secrets/node-{node}/muster.toml"))
    }

    /// Changes the configuration of each node.
    fn edit(&self, change: impl Fn(String) -> String) {
        (1..=3).for_each(|node| self.write(&format!("secrets/node-{node}/muster.toml"), &change(self.config(node))));
    }

    /// Runs the script and returns its output.
    fn make_secrets(&self) -> String {
        self.run_script("secrets.sh", &[])
    }

    fn run_script(&self, script: &str, arguments: &[&str]) -> String {
        let path = std::env::var("PATH").expect("a search path");
        let output = Command::new(self.path(script))
            .args(arguments)
            .current_dir(&self.0)
            .env("PATH", format!("{}:{path}", self.path("bin").display()))
            .env("PROGRAM", env!("CARGO_BIN_EXE_muster"))
            .env_remove("CLUSTER")
            .env_remove("MUSTER_IMAGE")
            .output()
            .expect("the script runs");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    /// Checks the configuration of each node and returns the warnings.
    fn warnings(&self) -> Vec<String> {
        let check = |node: usize| {
            let path = self.path(&format!("secrets/node-{node}/muster.toml"));
            let output = run(&["serve", "--check", "--config", path.to_str().expect("UTF-8")]);
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stderr).expect("UTF-8").lines().map(str::to_owned).collect::<Vec<_>>()
        };
        (1..=3).flat_map(check).collect()
    }
}

#[test]
fn each_user_and_new_agents_have_a_password_of_their_own() {
    let deployment = Deployment::new();
    let output = deployment.make_secrets();
    assert!(output.contains("new agents need the password in secrets/enrollment-password"), "{output}");
    let files = ["secrets/password", "secrets/wazuh-wui-password", "secrets/enrollment-password"];
    let passwords = files.map(|file| deployment.read(file).trim_end().to_owned());
    assert_eq!(passwords.iter().collect::<BTreeSet<_>>().len(), 3, "{passwords:?}");
    assert!(passwords.iter().all(|password| password.len() >= 24), "{passwords:?}");
    let [wazuh, wazuh_wui, enrollment] = &passwords;
    for node in 1..=3 {
        let config = deployment.config(node);
        let users = format!("[users]\nwazuh_password = \"{wazuh}\"\nwazuh_wui_password = \"{wazuh_wui}\"\n");
        assert!(config.contains(PASSWORD_FILE) && config.contains(&users), "{config}");
        assert_eq!(deployment.read(&format!("secrets/node-{node}/enrollment-password")).trim_end(), enrollment);
    }
    // compose.yaml passes it to the simulated agents.
    assert!(deployment.read(".env").contains(&format!("\nMUSTER_ENROLLMENT_PASSWORD='{enrollment}'\n")));
    assert_eq!(fs::metadata(deployment.path(".env")).expect("a file").permissions().mode() & 0o777, 0o600);
    assert_eq!(deployment.warnings(), [""; 0], "a node warns if other users can read its files");

    let before = (files.map(|file| deployment.read(file)), deployment.config(1), deployment.read(".env"));
    deployment.make_secrets();
    assert_eq!((files.map(|file| deployment.read(file)), deployment.config(1), deployment.read(".env")), before);
}

#[test]
fn old_secrets_are_kept_and_get_an_enrollment_password() {
    let deployment = Deployment::new();
    deployment.make_secrets();
    let [wazuh, wazuh_wui] = ["password", "wazuh-wui-password"].map(|file| deployment.read(&format!("secrets/{file}")));
    for file in ["secrets/wazuh-wui-password", "secrets/enrollment-password", "secrets/node-1/enrollment-password"] {
        fs::remove_file(deployment.path(file)).expect("it was there");
    }
    deployment.edit(|config| config.replace(PASSWORD_FILE, "").replace(wazuh_wui.trim_end(), wazuh.trim_end()));
    let before = deployment.config(2);

    deployment.make_secrets();
    assert_eq!(deployment.read("secrets/wazuh-wui-password"), wazuh, "the cluster has this password");
    assert_eq!(deployment.read("secrets/password"), wazuh);
    assert_eq!(deployment.config(2).replace(PASSWORD_FILE, ""), before);
    assert_eq!(deployment.warnings(), [""; 0]);
}

#[test]
fn enrollment_protection_can_be_replaced_or_disabled() {
    let deployment = Deployment::new();
    deployment.make_secrets();
    for own in ["password = \"open sesame\"\n", "ssl_agent_ca = \"ca.pem\"\n"] {
        deployment.edit(|config| config.replace(PASSWORD_FILE, own));
        let before = deployment.config(1);
        deployment.make_secrets();
        assert_eq!(deployment.config(1), before);
        deployment.edit(|config| config.replace(own, PASSWORD_FILE));
    }
    deployment.write("secrets/enrollment-password", "");
    deployment.make_secrets();
    assert!(!deployment.config(1).contains("password_file"), "{}", deployment.config(1));
    assert!(deployment.read(".env").contains("\nMUSTER_ENROLLMENT_PASSWORD=''\n"));
    assert_eq!(deployment.warnings(), [""; 0], "an empty file does not open enrollment");

    deployment.write("secrets/enrollment-password", "of my own\n");
    deployment.edit(|config| config.replace("[enrollment]\ncertificate = \"server.pem\"\nkey = \"server.key\"\n", ""));
    deployment.make_secrets();
    assert!(deployment.config(3).ends_with(&format!("\n[enrollment]\n{PASSWORD_FILE}")), "{}", deployment.config(3));
    assert_eq!(deployment.read("secrets/node-3/enrollment-password"), "of my own\n");
    assert_eq!(deployment.warnings(), [""; 0]);
}

#[test]
fn files_work_as_editors_save_them() {
    let deployment = Deployment::new();
    fs::create_dir(deployment.path("secrets")).expect("a directory");
    deployment.write("secrets/password", "Quote\"and\\slash.1\r\n");
    deployment.make_secrets();
    let config: toml::Table = deployment.config(1).parse().expect("TOML");
    assert_eq!(config["users"]["wazuh_password"].as_str(), Some("Quote\"and\\slash.1"));

    deployment.edit(|config| config.replace('\n', " \r\n"));
    let before = deployment.config(2);
    deployment.make_secrets();
    assert_eq!(deployment.config(2), before);
    deployment.run_script("secrets.sh", &["a.example"]);
    assert!(deployment.config(2).contains("a.example:1524"), "{}", deployment.config(2));
    assert!(!deployment.warnings().iter().any(|warning| warning.contains("can become an agent")));
}

#[test]
fn nodes_get_their_public_addresses() {
    let deployment = Deployment::new();
    deployment.run_script("secrets.sh", &["a.example", "192.0.2.9"]);
    deployment.make_secrets();
    let config = deployment.config(2);
    assert!(config.contains(r#"agent_addresses = ["a.example:1514", "a.example:1524", "a.example:1534"]"#), "{config}");

    // Without its comment, a line belongs to the user.
    deployment.edit(|config| config.replace("55020\"] # from secrets.sh", "55020\"]"));
    deployment.write(".env", "NODE_1=192.0.2.1\r\nNODE_3=2001:db8::3\r\nNODE_2=192.0.2.2\r\n");
    deployment.run_script("secrets.sh", &["a.example"]);
    let config = deployment.config(2);
    assert!(config.contains(r#"["192.0.2.1:1514", "192.0.2.2:1514", "[2001:db8::3]:1514"]"#), "{config}");
    assert!(config.contains("https://a.example:55010"), "{config}");
    assert_eq!(deployment.warnings(), [""; 0]);
}
