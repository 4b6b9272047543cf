//! Who gets in after `muster host init` and `restore` without options.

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
async fn new_and_restored_hosts_are_closed_to_strangers() {
    let (alone, beside_manager, restored) =
        (Host::new(1), beside_unused_manager(2), Host::new(3).with_manager("master"));
    alone.run("host init -y --hosts 1");
    beside_manager.start_beside_manager("host init -y --hosts 1");
    restore_on_new_host(&beside_manager, &restored);
    // The installers of the fleet have the password of the original host.
    for (host, original) in [(&alone, &alone), (&beside_manager, &beside_manager), (&restored, &beside_manager)] {
        assert_closed_to_strangers(&host.address(2), original.read(PASSWORD_FILE).trim(), |line| host.command(line))
            .await;
    }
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
