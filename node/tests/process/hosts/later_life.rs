//! What happens to the hosts of a cluster after its first day.

use std::fs;

use super::host::Host;
use super::{join, votes};
use crate::program::{muster, wait_for};

fn until_ready(host: &Host) {
    let health = || {
        muster()
            .args(["health", "--config"])
            .arg(host.path("etc/muster/muster.toml"))
            .output()
            .expect("the program runs")
    };
    wait_for("ready node", || health().status.success().then_some(()));
}

#[test]
fn first_host_does_not_start_without_its_disk() {
    let first = Host::new(1);
    first.run("host init -y");
    first.run("groups create kept");
    first.systemctl("disable");
    let (data, unmounted) = (first.path("var/lib/muster"), first.path("unmounted"));
    fs::rename(&data, &unmounted).unwrap();
    fs::create_dir(&data).unwrap();

    first.systemctl("enable");
    wait_for("end of the node", || (!first.path("run/muster.active").exists()).then_some(()));
    assert_eq!(first.read("run/muster.status").trim(), "65");
    assert!(first.read("run/muster.log").contains("already belongs to a cluster"));

    fs::rename(unmounted, data).expect("the node has left the directory empty");
    first.systemctl("enable");
    until_ready(&first);
    assert!(first.run("groups list").to_string().contains("kept"));
}

#[test]
fn standalone_manager_does_not_start_beside_the_cluster() {
    let (first, fresh) = (Host::new(1), Host::new(2).with_manager("master"));
    let standalone = "<ossec_config>\n<remote><connection>secure</connection></remote>\n</ossec_config>\n";
    fresh.write("var/ossec/etc/ossec.conf", standalone);
    fresh.write("var/ossec/etc/client.keys", "");
    // The node joins, but this manager has no daemons that could start beside it.
    fresh.assert_fails(&join(&first.run("host init -y")["tokens"][0]), "is inactive and set up for muster");
    until_ready(&fresh);
    fresh.assert_fails("host leave -y", "must leave last");
    fresh.run("host leave --no-start --dry-run");
}

#[test]
#[ignore = "slow"]
fn leader_promotes_learners_that_return_or_are_needed() {
    let [first, second, third, never, spare] = [1, 2, 3, 4, 5].map(Host::new);
    let tokens = first.run("host init -y --hosts 5")["tokens"].clone();
    second.run(&join(&tokens[0]));
    second.systemctl("disable");
    third.run(&join(&tokens[1]));
    never.write("settings.toml", &format!("{}node.voter = false\n", never.read("settings.toml")));
    never.run(&join(&tokens[2]));
    assert_eq!(votes(&first), [true, false, false, false]);
    second.systemctl("enable");
    wait_for("three voters", || (votes(&first) == [true, true, true, false]).then_some(()));

    spare.run(&join(&tokens[3]));
    assert_eq!(votes(&first), [true, true, true, false, false]);
    first.run("cluster remove -y --node 3");
    wait_for("third voter", || (votes(&first) == [true, true, false, true]).then_some(()));
}
