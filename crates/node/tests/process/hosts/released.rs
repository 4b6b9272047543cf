//! Hosts that releases set up, in `tests/fixtures/level-*/hosts`. Every later version has to continue with them.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use super::host::Host;
use crate::program::read;
use crate::released_data::{Fixture, LEVEL_8, LEVEL_9, LEVEL_10, copy_directory};

/// Port for peers in the fixture. The others follow in the order of [`Host::address`].
const FIRST_PORT: u16 = 9100;

const CONF: &str = "var/ossec/etc/ossec.conf";
const KEYS: &str = "var/ossec/etc/client.keys";
const NOTES: &str = "var/ossec/etc/shared/default/notes.txt";
const MANAGER_ACTIVE: &str = "run/wazuh-manager.active";

/// Files that the setup of a manager creates.
const CREATED: [&str; 4] = [
    "etc/systemd/system/muster.service.d/manager.conf",
    "var/ossec/api/configuration/ssl/server.key",
    "var/ossec/backup/muster-setup",
    "var/ossec/etc/local_internal_options.conf",
];

/// Copies the files of a released host, and gives them the directory, the ports and the owner of `host`.
fn install(fixture: &Fixture, name: &str, host: &Host) {
    let root = host.path("").canonicalize().expect("a directory");
    let owner = root.metadata().expect("a directory");
    let mut replacements = vec![(format!("/fixture/{name}"), root.display().to_string())];
    for (key, id) in [("user", owner.uid()), ("group", owner.gid())] {
        replacements.extend(["", " "].map(|space| (format!("\"{key}\":{space}0"), format!("\"{key}\":{space}{id}"))));
    }
    replacements.extend((0..5).map(|offset| (format!("127.0.0.1:{}", FIRST_PORT + offset), host.address(offset))));
    for file in copy_directory(&fixture.path("hosts").join(name), &root) {
        fs::set_permissions(&file, Permissions::from_mode(0o600)).expect("a file"); // Git does not store modes
        if !file.starts_with(root.join("var/lib/muster")) && !file.iter().any(|part| part == "raft") {
            let text = fs::read_to_string(&file).expect("a text file");
            fs::write(file, replacements.iter().fold(text, |text, (from, to)| text.replace(from, to))).expect("a file");
        }
    }
}

/// Returns a released host whose manager is stopped, and the `ossec.conf` that this manager had before muster.
fn with_stopped_manager(fixture: &Fixture, name: &str, number: u8) -> (Host, String) {
    let host = Host::new(number).with_manager("master"); // the fixture replaces `ossec.conf`
    fs::remove_file(host.path(MANAGER_ACTIVE)).expect("a file");
    install(fixture, name, &host);
    let saved = host.read("var/ossec/backup/muster-setup/ossec.conf.before");
    let original = if saved.is_empty() { host.read(CONF) } else { saved };
    (host, original)
}

/// Renews the certificate of the node, because the released one expires. The renewal verifies the released one.
fn renew(host: &Host) {
    host.run("certs renew --dir etc/muster etc/muster/node.pem");
}

/// Runs a form of `host leave`, and checks that it moves the files of the node to the archive.
fn leave(host: &Host, line: &str) {
    let key = host.read("etc/muster/node.key");
    let left = host.run(line);
    let archive = Path::new(left["archive"].as_str().expect("a path"));
    assert!(!key.is_empty() && read(&archive.join("config/node.key")) == key, "{left}");
    host.assert_no_node();
}

/// Checks that the manager runs, and that it has none of the files and API settings of the setup.
fn assert_setup_is_undone(host: &Host) {
    assert_eq!(host.read("var/ossec/api/configuration/api.yaml"), "");
    assert_eq!(CREATED.map(|name| host.path(name).exists()), [false; 4]);
    assert!(host.path(MANAGER_ACTIVE).exists());
}

/// Checks that the manager runs as before muster, with its `original` configuration and its agent.
fn assert_wazuh_is_back(host: &Host, original: &str) {
    assert_setup_is_undone(host);
    assert_eq!(host.read(CONF), original);
    assert!(host.read(KEYS).contains("001 web-01"));
}

fn check_first_host(fixture: &Fixture) {
    let host = Host::new(1);
    install(fixture, "first", &host);
    renew(&host);
    host.start_node();
    assert_eq!(host.run("host init")["changed"], false);
    assert!(host.run("groups list").to_string().contains("\"web\""));
    let created = host.run("host token");
    let fingerprint = created["token"].as_str().and_then(|token| token.split('.').nth(1)).expect("a fingerprint");
    assert!(host.read("etc/muster/host.json").contains(fingerprint), "the authority has changed: {created}");
    leave(&host, "host leave -y");
}

fn check_joined_host(fixture: &Fixture) {
    let host = Host::new(2);
    install(fixture, "joined", &host);
    host.assert_fails("host init -y", "this host has used a join token");
    host.assert_fails("host join --witness", "this host has a node that is no witness");
    leave(&host, "host leave -y --local");
}

fn check_witness(fixture: &Fixture) {
    let host = Host::new(3);
    install(fixture, "witness", &host);
    let output = host.attempt("host join --witness --dry-run").expect("the command succeeds");
    assert!(output.contains("already set up"), "{output}");
    leave(&host, "host leave -y --local");
}

/// `notes` is the content of a group file that the cluster got after the import.
fn check_former_master(fixture: &Fixture, notes: &str) {
    let (host, original) = with_stopped_manager(fixture, "master", 1);
    assert_ne!(host.read(CONF), original);
    assert_eq!(CREATED.map(|name| host.path(name).exists()), [true; 4]);
    renew(&host);
    host.start_node();
    assert!(host.run("agents list").to_string().contains("web-01"));

    leave(&host, "host leave -y");
    assert_wazuh_is_back(&host, &original);
    assert_eq!(host.read(NOTES), notes);
}

#[test]
fn level_8_first_host_serves_and_creates_tokens() {
    check_first_host(&LEVEL_8);
}

#[test]
fn level_8_joined_host_remembers_its_token_and_leaves() {
    check_joined_host(&LEVEL_8);
}

#[test]
fn level_8_former_master_serves_and_gets_its_manager_back() {
    check_former_master(&LEVEL_8, "from 0.4.0\n");
}

#[test]
fn level_9_first_host_serves_and_creates_tokens() {
    check_first_host(&LEVEL_9);
}

#[test]
fn level_9_joined_host_remembers_its_token_and_leaves() {
    check_joined_host(&LEVEL_9);
}

#[test]
fn level_9_former_master_serves_and_gets_its_manager_back() {
    check_former_master(&LEVEL_9, "from 0.5.0\n");
}

#[test]
fn level_9_witness_remembers_its_role_and_leaves() {
    check_witness(&LEVEL_9);
}

#[test]
fn level_9_interrupted_init_continues() {
    let (host, original) = with_stopped_manager(&LEVEL_9, "interrupted-init", 1);
    renew(&host);
    host.write("settings.toml", ""); // a repeat refuses settings that the confirmed plan lacks
    host.start_beside_manager("host init --hosts 1");
    assert_ne!(host.read(CONF), original);
    assert!(host.run("agents list").to_string().contains("web-01"));
}

#[test]
fn level_9_interrupted_init_is_rolled_back() {
    let (host, original) = with_stopped_manager(&LEVEL_9, "interrupted-init", 1);
    leave(&host, "host leave -y");
    assert_wazuh_is_back(&host, &original);
}

#[test]
fn level_9_interrupted_join_is_rolled_back() {
    let (host, original) = with_stopped_manager(&LEVEL_9, "interrupted-join", 2);
    host.assert_fails("host init -y", "this host has used a join token");
    leave(&host, "host leave -y --local");
    assert_setup_is_undone(&host);
    assert_eq!(host.read(KEYS), "", "a standalone manager must not keep the agents of the cluster");
    assert!(!host.path("var/lib/muster-sync/unfinished.json").exists());
    let conf = host.read(CONF);
    assert!(conf.starts_with(&original), "only the copied settings may remain: {conf}");
}

#[test]
fn level_9_interrupted_leave_finishes() {
    let (host, original) = with_stopped_manager(&LEVEL_9, "interrupted-leave", 1);
    host.assert_fails("host init -y", "this host is leaving its cluster");
    renew(&host);
    leave(&host, "host leave");
    assert_wazuh_is_back(&host, &original);
    assert_eq!(host.read(NOTES), "from 0.5.0\n");
}

#[test]
fn level_9_interrupted_removal_finishes_without_the_cluster() {
    let (host, original) = with_stopped_manager(&LEVEL_9, "interrupted-removal", 2);
    leave(&host, "host leave --local");
    assert_wazuh_is_back(&host, &original);
}

#[test]
fn level_10_first_host_serves_and_creates_tokens() {
    check_first_host(&LEVEL_10);
}

#[test]
fn level_10_joined_host_remembers_its_token_and_leaves() {
    check_joined_host(&LEVEL_10);
}

#[test]
fn level_10_former_master_serves_and_gets_its_manager_back() {
    check_former_master(&LEVEL_10, "from 0.6.0\n");
}

#[test]
fn level_10_witness_remembers_its_role_and_leaves() {
    check_witness(&LEVEL_10);
}

#[test]
fn level_10_interrupted_restore_continues() {
    let host = Host::new(1);
    install(&LEVEL_10, "interrupted-restore", &host);
    for name in ["backup.age", "backup.key"] {
        fs::copy(LEVEL_10.path(name), host.path(name)).unwrap();
    }
    renew(&host);
    host.write("settings.toml", ""); // a repeat refuses settings that the confirmed plan lacks
    host.assert_fails("host init -y", "this host is restoring a backup");
    host.run("host restore backup.age --identity backup.key --new-passwords --hosts 1");
    let agents = host.run("agents list");
    assert!(agents.to_string().contains("laptop-00001"), "{agents}");
}
