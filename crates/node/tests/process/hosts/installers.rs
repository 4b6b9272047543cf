//! Every documented installation is safe without any option.
//!
//! Each installer runs as its page describes. Container installers only write files, so the test starts their first node as a
//! process, and changes nothing but its addresses and directories.

use std::fs;
use std::path::PathBuf;

use toml::{Table, Value};

use super::host::Host;
use crate::enrollment::{assert_closed_to_strangers, generated_password};
use crate::program::wait_for;
use crate::wazuh_docker::folder::DOCKER;

const CONFIG: &str = "etc/muster/muster.toml";

/// Functions and variables for the scripts of [`INSTALLERS`].
const PRELUDE: &str = r#"
set -euo pipefail
umask 077
export PROGRAM=$MUSTER PATH=$ROOT/bin:$TEST_PATH
ln -s "$MUSTER" bin/muster
chmod +x bin/docker
# Prints the code block of a page that contains a text.
block() { awk -v text="$2" 'BEGIN { RS = "```" } sub(/^(sh|toml|yaml)\n/, "") && index($0, text) { print; exit }' "$REPOSITORY/$1"; }
# Puts the public key of a file in place of the example.
with_recipient() { sed "s/age1\.\.\./$(age-keygen -y "$1")/"; }
"#;

enum Installer {
    /// A `muster host` command, which starts the node itself.
    Command(fn(Host) -> Host),
    /// A script that leaves the files of the first node in `node/`.
    Script(&'static str),
}

/// Name, installer, and the place of the key of the backups.
const INSTALLERS: [(&str, Installer, &str); 8] = [
    ("host init", Installer::Command(init_alone), "etc/muster/backup.key"),
    ("host init beside a new manager", Installer::Command(init_beside_manager), "etc/muster/backup.key"),
    (
        "by hand",
        Installer::Script(
            r#"hosts=(127.0.0.1 127.0.0.2 127.0.0.3)
            eval "$(block docs/reference/manual-setup.md 'muster certs authority')"
            cp -r cluster node && mv node/node-1.toml node/muster.toml"#,
        ),
        "cluster/backup.key",
    ),
    (
        "a move by hand, before the import",
        Installer::Script(
            r#"eval "$(block docs/reference/manual-setup.md 'authority --cluster prod' | sed 's/192\.0\.2\./127.0.0./g')"
            cp -r certs node
            block docs/reference/manual-setup.md manager-1 | with_recipient certs/backup.key >node/muster.toml"#,
        ),
        "certs/backup.key",
    ),
    (
        "muster serve",
        Installer::Script(
            r#"muster certs authority --cluster muster --dir node
            muster certs node --cluster muster --dir node --node 1 --host 127.0.0.1
            sed 's|/etc/muster/||; /^\[backup\]/,/^unencrypted/d' "$REPOSITORY/deploy/muster.example.toml" >node/muster.toml"#,
        ),
        "var/lib/muster/backup.key",
    ),
    (
        "compose.yaml",
        Installer::Script(
            r#"mkdir -p volumes/node-{1,2,3}/{config,data}
            muster container setup --state state --volumes volumes --hosts 127.0.0.1
            cp -r volumes/node-1/config node"#,
        ),
        "state/backup.key",
    ),
    (
        "wazuh-docker",
        Installer::Script(
            r#"mkdir wazuh && cp "$REPOSITORY/crates/node/tests/compose/single-node.yml" wazuh/docker-compose.yml
            HOME=$ROOT "$REPOSITORY/deploy/wazuh-docker/install.sh" wazuh 127.0.0.1
            cp -r muster-state-wazuh/secrets/node-1 node"#,
        ),
        "muster-state-wazuh/backup.key",
    ),
    (
        "Helm",
        Installer::Script(
            r#"kubectl() { :; }
            eval "$(block deploy/helm/muster/README.md 'muster container setup')"
            block deploy/helm/muster/README.md wazuhWuiPassword |
                with_recipient state/backup.key | sed 's/"\.\.\."/Own.Passw0rd/g' >values.yaml
            cp -r files node && muster certs node --cluster muster --dir node --node 1 --host 127.0.0.1
            mv node/node-1.pem node/peer.pem && mv node/node-1.key node/peer.key
            "$REPOSITORY/tools/chart" render muster --values "$ROOT/values.yaml" |
                jq -r '.stringData["muster-0.toml"] // empty' >node/muster.toml"#,
        ),
        "state/backup.key",
    ),
];

fn init_alone(host: Host) -> Host {
    host.run("host init -y --hosts 1");
    host
}

fn init_beside_manager(host: Host) -> Host {
    let host = host.with_manager("master");
    host.write("var/ossec/etc/client.keys", "");
    host.start_beside_manager("host init -y --hosts 1");
    host
}

/// Runs the script of an installer, and starts its first node as a cluster of one.
fn install_with(script: &str, host: Host) -> Host {
    host.write("bin/docker", DOCKER);
    let mut bash = host.program("bash");
    bash.args(["-c", &format!("{PRELUDE}{script}\ncp -r node/. etc/muster")]);
    bash.env("REPOSITORY", concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    let output = bash.env("TEST_PATH", std::env::var("PATH").expect("a search path")).output().expect("bash runs");
    assert!(output.status.success(), "{output:?}");

    let mut config: Table = host.read(CONFIG).parse().expect("TOML");
    let [peers, channel, enrollment, api] = [0, 1, 2, 3].map(|offset| host.address(offset));
    let [data, backups] =
        ["var/lib/muster", "var/lib/muster-backups"].map(|name| host.path(name).display().to_string());
    let backups = if config.contains_key("backup") { format!("backup.directory = '{backups}'") } else { String::new() };
    let places = format!(
        "node = {{ address = '127.0.0.1', data_dir = '{data}' }}
        cluster.members = [{{ id = 1, address = '{peers}' }}]
        peers.listen = '{peers}'
        channel = {{ listen = '{channel}', balancers = [] }}
        enrollment = {{ listen = '{enrollment}', balancers = [] }}
        api = {{ listen = ['{api}'], balancers = [] }}
        {backups}
        raft.disk_reserve = '1MiB'"
    );
    for (section, keys) in places.parse::<Table>().expect("TOML") {
        let section = config.entry(section).or_insert_with(|| Table::new().into());
        section.as_table_mut().expect("a section").extend(keys.as_table().expect("a section").clone());
    }
    host.write(CONFIG, &config.to_string());
    host.start_node();
    let is_configured = config["api"].get("certificate").is_some();
    let certificate = if is_configured { "node/server.pem" } else { "var/lib/muster/tls/api.pem" };
    fs::copy(host.path(certificate), host.path("trusted.pem")).expect("a file");
    host
}

/// Checks the node of a host, and returns its enrollment password.
async fn assert_closed(host: &Host, known_password: Option<String>) -> String {
    let config: Table = host.read(CONFIG).parse().expect("TOML");
    let setting = |section: &str, key: &str| config.get(section)?.get(key).and_then(Value::as_str);
    let trusted = if host.path("trusted.pem").exists() { "trusted.pem" } else { "etc/muster/ca.pem" };
    let generated = fs::read_to_string(host.path("var/lib/muster/passwords.toml")).unwrap_or_default();
    let generated: Table = generated.parse().expect("TOML");
    let admin_password = setting("users", "wazuh_password").or(generated.get("wazuh").and_then(Value::as_str));
    let command = |line: &str| {
        let mut command = host.program(env!("CARGO_BIN_EXE_muster"));
        command.args(line.split(' ')).args(["--api", &host.address(3), "--ca", trusted]);
        command.envs(admin_password.map(|password| ("MUSTER_PASSWORD", password)));
        command
    };
    let in_file = setting("enrollment", "password_file").map(|file| host.path("etc/muster").join(file));
    let password = known_password
        .or_else(|| setting("enrollment", "password").map(str::to_owned))
        .or_else(|| in_file.map(|file| fs::read_to_string(file).expect("a file").trim().to_owned()))
        .unwrap_or_else(|| generated_password(command));
    assert_closed_to_strangers(&host.address(2), &password, command).await;
    password
}

fn first_backup(host: &Host) -> PathBuf {
    wait_for("encrypted backup", || {
        let folders = ["var/lib/muster-backups", "var/lib/muster/backups"].map(|name| fs::read_dir(host.path(name)));
        folders
            .into_iter()
            .flatten()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
            .find(|path| path.extension().is_some_and(|end| end == "age"))
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root and age and jq and helm and docker-compose"]
async fn every_installation_is_closed_to_strangers_and_restores_its_encrypted_backup() {
    for (name, installer, backup_key) in INSTALLERS {
        eprintln!("installing with {name}");
        let host = match installer {
            Installer::Command(install) => install(Host::new(1)),
            Installer::Script(script) => install_with(script, Host::new(1)),
        };
        let password = assert_closed(&host, None).await;

        let restored = Host::new(2);
        fs::copy(first_backup(&host), restored.path("backup")).expect("a file");
        fs::copy(host.path(backup_key), restored.path("key")).expect("a file");
        restored.assert_fails("host restore -y backup --hosts 1", "is encrypted");
        restored.run("host restore -y backup --hosts 1 --identity key");
        // The installers of the fleet still have the first password.
        assert_closed(&restored, Some(password)).await;
    }
}
