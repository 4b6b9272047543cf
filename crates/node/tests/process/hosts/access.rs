//! Who gets in after `muster host init`, `restore` and `leave` beside a manager.

use muster_simulator::Enroller;
use muster_wazuh::password_hash::hash_for_setup;

use super::host::Host;
use crate::enrollment::assert_closed_to_strangers;
use crate::manager_users::ManagerUsers;

const PASSWORD_FILE: &str = "etc/muster/enrollment-password";

fn beside_unused_manager(number: u8) -> Host {
    let host = Host::new(number).with_manager("master");
    host.write("var/ossec/etc/client.keys", "");
    host
}

fn restore_on_new_host(original: &Host, new: &Host) {
    original.run("snapshot save backup --unencrypted");
    std::fs::copy(original.path("backup"), new.path("backup")).expect("a file");
    new.start_beside_manager("host restore -y --hosts 1 backup");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn restore_beside_an_open_manager_is_closed_to_strangers() {
    let (original, restored) = (beside_unused_manager(1), Host::new(2).with_manager("master"));
    original.start_beside_manager("host init -y --hosts 1");
    restore_on_new_host(&original, &restored);
    // The installers of the fleet have the password of the original host.
    let password = original.read(PASSWORD_FILE);
    assert_closed_to_strangers(&restored.address(2), password.trim(), |line| restored.command(line)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn migrated_fleet_keeps_open_enrollment_also_in_a_restore() {
    let (master, restored) = (Host::new(1).with_manager("master"), beside_unused_manager(2));
    master.start_beside_manager("host init -y --hosts 1");
    restore_on_new_host(&master, &restored);
    for host in [master, restored] {
        assert!(host.read("etc/muster/muster.toml").contains("allow_no_password = true"));
        Enroller::new(vec![host.address(2)]).enroll("new", 0).await.expect("it is open");
    }
}

#[test]
fn new_agents_verify_the_node_beside_a_stock_manager() {
    let (host, key) = (beside_unused_manager(1), rcgen::KeyPair::generate().expect("a key"));
    let mut of_installer = rcgen::CertificateParams::default();
    of_installer.distinguished_name.push(rcgen::DnType::CommonName, "Wazuh");
    host.write("var/ossec/etc/sslmanager.cert", &of_installer.self_signed(&key).expect("a certificate").pem());
    host.write("var/ossec/etc/sslmanager.key", &key.serialize_pem());
    host.start_beside_manager("host init -y --hosts 1");
    let result = host.run("agents add-command");
    assert_eq!(result["servers"][0]["verified"], true, "{}", result["warnings"]);
    let script = result["command"].as_str().expect("a script");
    assert!(script.contains(host.read("etc/muster/ca.pem").trim()), "{script}");
}

#[test]
#[ignore = "slow"]
fn default_password_does_not_return_when_a_host_leaves() {
    let host = beside_unused_manager(1);
    host.start_beside_manager("host init -y --hosts 1");
    // Only a manager with daemons creates its users, and lets the setup become complete.
    host.write("etc/muster/host.json", &host.read("etc/muster/host.json").replace("\"configured\"", "\"complete\""));
    host.systemctl("stop");
    let users = ManagerUsers::create(&host.path("var/ossec"));
    users.execute(&format!("INSERT INTO users VALUES (1, 'wazuh', '{}', 1, 0)", hash_for_setup("unknown")));

    host.run("host leave -y --local");
    assert!(!users.accepts("wazuh", "wazuh") && users.accepts("wazuh", &users.handed_over("wazuh")));
}
