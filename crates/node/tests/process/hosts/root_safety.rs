//! The commands run as root, in folders where the users of the node and the manager can create links.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, lchown, symlink};

use super::host::Host;
use super::join;

const NOBODY: u32 = 65_534;

/// Replaces a file with another user's link to a file that only root can read.
fn plant_link(host: &Host, name: &str, secret: &str) {
    host.write("secret", secret);
    fs::set_permissions(host.path("secret"), Permissions::from_mode(0o600)).expect("a file");
    _ = fs::remove_file(host.path(name));
    symlink(host.path("secret"), host.path(name)).expect("a link");
    lchown(host.path(name), Some(NOBODY), None).expect("the test runs as root");
}

#[test]
#[ignore = "needs root"]
fn commands_follow_no_link_of_another_user() {
    let (first, standalone) = (Host::new(1), Host::new(2).with_manager("master"));
    let line = join(&first.run("host init -y")["tokens"][0]);
    // The login would succeed if the command sent this password.
    plant_link(&first, "var/lib/muster/passwords.toml", "wazuh = 'Admin.Passw0rd'");
    let errors = String::from_utf8(first.without_password("host sync --from 1").stderr).unwrap();
    assert!(errors.contains("the password of wazuh is needed"), "{errors}");
    first.assert_fails("host token --password-file var/lib/muster/passwords.toml", "link that root does not own");

    // This link appears only after the checks.
    standalone.write("var/ossec/etc/client.keys", "");
    plant_link(&standalone, "link", "s3cr3t");
    standalone.fault_at("^stop wazuh-manager", "mv link var/ossec/etc/client.keys");
    standalone.assert_fails(&line, "link that root does not own");
    assert!(!standalone.read("etc/muster/host.json").contains("s3cr3t"));
}
