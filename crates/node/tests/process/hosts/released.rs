//! Hosts that version 0.4.0 set up, in `tests/fixtures/level-8/hosts`. Every later version has to continue with them.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use super::host::Host;
use crate::program::read;
use crate::released_data::{LEVEL_8, copy_directory};

/// Port for peers in the fixture. The others follow in the order of [`Host::address`].
const FIRST_PORT: u16 = 9100;

/// Copies the files of a released host, and gives them the directory, the ports and the owner of `host`.
fn install(name: &str, host: &Host) {
    let root = host.path("").canonicalize().expect("a directory");
    let owner = root.metadata().expect("a directory");
    let mut replacements = vec![
        (format!("/fixture/{name}"), root.display().to_string()),
        ("\"user\": 0".to_owned(), format!("\"user\": {}", owner.uid())),
        ("\"group\": 0".to_owned(), format!("\"group\": {}", owner.gid())),
    ];
    replacements.extend((0..5).map(|offset| (format!("127.0.0.1:{}", FIRST_PORT + offset), host.address(offset))));
    for file in copy_directory(&LEVEL_8.path("hosts").join(name), &root) {
        fs::set_permissions(&file, Permissions::from_mode(0o600)).expect("a file"); // Git does not store modes
        if !file.starts_with(root.join("var/lib/muster")) {
            let text = fs::read_to_string(&file).expect("a text file");
            fs::write(file, replacements.iter().fold(text, |text, (from, to)| text.replace(from, to))).expect("a file");
        }
    }
}

/// Starts the node with a renewed certificate, because the released one expires. The renewal verifies the released one.
fn start(host: &Host) {
    host.run("certs renew --dir etc/muster etc/muster/node.pem");
    host.start_node();
}

/// Runs a form of `host leave`, and checks that it moves the files of the node to the archive.
fn leave(host: &Host, line: &str) {
    let key = host.read("etc/muster/node.key");
    let left = host.run(line);
    let archive = Path::new(left["archive"].as_str().expect("a path"));
    assert!(!key.is_empty() && read(&archive.join("config/node.key")) == key, "{left}");
    host.assert_no_node();
}

#[test]
fn first_host_serves_and_creates_tokens() {
    let host = Host::new(1);
    install("first", &host);
    start(&host);
    assert_eq!(host.run("host init")["changed"], false);
    assert!(host.run("groups list").to_string().contains("\"web\""));
    let created = host.run("host token");
    let fingerprint = created["token"].as_str().unwrap().split('.').nth(1).unwrap();
    assert!(host.read("etc/muster/host.json").contains(fingerprint), "the authority has changed: {created}");
    leave(&host, "host leave -y");
}

#[test]
fn joined_host_remembers_its_token_and_leaves() {
    let host = Host::new(2);
    install("joined", &host);
    host.assert_fails("host init -y", "this host has used a join token");
    leave(&host, "host leave -y --local");
}

#[test]
fn former_master_serves_and_gets_its_manager_back() {
    let host = Host::new(1).with_manager("master");
    fs::remove_file(host.path("run/wazuh-manager.active")).unwrap();
    install("master", &host);
    let original = host.read("var/ossec/backup/muster-setup/ossec.conf.before");
    assert_ne!(host.read("var/ossec/etc/ossec.conf"), original);
    let created = [
        "etc/systemd/system/muster.service.d/manager.conf",
        "var/ossec/api/configuration/ssl/server.key",
        "var/ossec/backup/muster-setup",
        "var/ossec/etc/local_internal_options.conf",
    ];
    assert_eq!(created.map(|name| host.path(name).exists()), [true; 4]);
    start(&host);
    assert!(host.run("agents list").to_string().contains("web-01"));

    leave(&host, "host leave -y");
    assert_eq!(host.read("var/ossec/etc/ossec.conf"), original);
    assert_eq!(host.read("var/ossec/api/configuration/api.yaml"), "");
    assert_eq!(created.map(|name| host.path(name).exists()), [false; 4]);
    assert_eq!(host.read("var/ossec/etc/shared/default/notes.txt"), "from 0.4.0\n");
    assert!(host.read("var/ossec/etc/client.keys").contains("001 web-01"));
    assert!(host.path("run/wazuh-manager.active").exists());
}
