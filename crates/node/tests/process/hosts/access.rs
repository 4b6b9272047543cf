//! Who gets in after `muster host restore` beside a manager.

use muster_simulator::Enroller;

use super::host::Host;
use crate::enrollment::assert_closed_to_strangers;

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
