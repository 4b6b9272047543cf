//! `muster host` with real nodes. `tests/hosts/manager-hosts` does the same with systemd and real managers.

mod access;
mod addresses;
mod floating;
mod host;
mod installers;
mod later_life;
mod random_life;
mod released;
mod restore;
mod rollback;
mod root_safety;
mod shared_settings;

use std::net::TcpListener;

use serde_json::Value;

use crate::program::wait_for;
use host::Host;

fn join(created: &Value) -> String {
    format!("host join -y {}", created["token"].as_str().expect("a token"))
}

fn votes(host: &Host) -> Vec<bool> {
    let status = host.run("cluster status");
    status["members"].as_array().expect("members").iter().map(|member| member["voter"] == true).collect()
}

#[test]
fn killed_commands_still_end_with_three_voters() {
    let [first, second, third] = [1, 2, 3].map(Host::new);
    for step in ["Creating the cluster", "Starting muster"] {
        first.kill_at("host init -y", step);
    }
    let tokens = first.run("host init -y")["tokens"].clone();
    for step in ["Requesting", "Joining", "Catching up", "Starting muster"] {
        second.kill_at(&join(&tokens[0]), step);
    }
    second.run("host join");
    assert_eq!(votes(&first), [true, false], "two voters are worse than one");
    third.write("token", &format!("{}\r\n", tokens[1]["token"].as_str().unwrap()));
    assert_eq!(third.run("host join -y --token-file token")["changed"], true);
    wait_for("three voters", || (votes(&third) == [true; 3]).then_some(()));

    let again = first.run("host init");
    assert!(again["changed"] == false && again["tokens"] == tokens, "{again}");
    assert_eq!(second.run(&join(&tokens[0]))["changed"], false);
    assert_eq!(third.read("etc/muster/enrollment-password"), first.read("etc/muster/enrollment-password"));
    assert!(first.path("etc/muster/ca.key").exists() && !third.path("etc/muster/ca.key").exists());
    third.assert_fails("host token", "run the command on the first host");

    third.write("etc/muster/ca.key", &first.read("etc/muster/ca.key"));
    third.kill_at("host leave -y", "Stopping muster");
    third.run("host leave -y");
    third.assert_no_node();
    assert_eq!(votes(&first), [true; 2]);
    assert_eq!(third.run(&join(&first.run("host token")))["node_id"], 4);
    assert_eq!(votes(&first), [true; 3]);
}

#[test]
fn bad_tokens_are_refused_and_audited() {
    let [first, second, third, twin] = [1, 2, 3, 1].map(Host::new);
    let tokens = first.run("host init -y")["tokens"].clone();
    let (valid, short) = (join(&tokens[0]), first.run("host token --lifetime 1s"));
    let parts: Vec<&str> = valid.split(['.', '@']).collect();
    third.assert_fails(&valid.replace(parts[1], &"0".repeat(64)), "the token was not sent");
    twin.assert_fails(&valid, "node 1 already has the address 127.0.0.1");
    third.run(&format!("{valid} --dry-run"));
    third.assert_fails(&valid.replace(" -y", ""), "--yes");
    second.run(&valid);
    first.assert_fails("cluster tokens revoke 2", "has already joined");
    first.run("cluster tokens revoke 3");
    wait_for("expiry", || {
        let is_after = |time: &str| muster_api::parse_timestamp(time).unwrap().as_secs() + 2 < now();
        is_after(short["expires_at"].as_str().unwrap()).then_some(())
    });
    for (line, reason) in [
        (valid.replace(parts[2], &"0".repeat(32)), "the join token is not valid"),
        (join(&short), "the join token has expired"),
        (join(&tokens[1]), "the join token was removed"),
        (valid.clone(), "already used the join token"),
    ] {
        third.assert_fails(&line, reason);
        wait_for("audit record", || first.run("audit").to_string().contains(reason).then_some(()));
    }
    first.run("host token");
    let listed = first.run("cluster tokens list");
    let states: Vec<&Value> = listed.as_array().unwrap().iter().map(|token| &token["state"]).collect();
    assert!(states == ["joined", "revoked", "expired", "valid"] && listed[3]["created_by"] == "wazuh", "{listed}");
    let audit = first.run("audit").to_string();
    assert!(audit.contains("node 2 at 127.0.0.2") && !audit.contains(parts[2]), "{audit}");
    third.assert_no_node();
}

fn now() -> u64 {
    std::time::UNIX_EPOCH.elapsed().expect("a later time").as_secs()
}

#[test]
fn failed_checks_change_nothing() {
    Host::new(1).with_manager("worker").assert_fails("host init -y", "on the Wazuh master");
    let master = Host::new(1).with_manager("master");
    master.write("var/ossec/etc/client.keys", "001 damaged\n");
    master.assert_fails("host init -y", "the trial import failed");
    master.assert_no_node();
    assert!(!master.read("run/calls").contains("stop"));

    master.write("var/ossec/VERSION.json", r#"{"version": "4.13.1"}"#);
    master.assert_fails("host init -y", "muster needs Wazuh 4.14, and this manager has v4.13.1");

    let host = Host::new(1);
    let settings = host.read("settings.toml");
    host.write("settings.toml", &settings.replace("requests_per_minute = 0", "requests_per_minute = '600'"));
    host.assert_fails("host init -y", "settings.toml: api.requests_per_minute: invalid type: string");
    host.write("settings.toml", &settings);
    host.fault_at("^start muster-check", "exit 1");
    host.assert_fails("host init -y", "would not work in the sandbox");
    for file in ["etc/muster/muster.toml", "etc/muster/ca.key", "var/lib/muster/notes"] {
        host.write(file, "mine");
        host.assert_fails("host init -y", "move it");
        assert_eq!(host.read(file), "mine");
        std::fs::remove_file(host.path(file)).unwrap();
    }
    let _taken = TcpListener::bind(host.address(1)).unwrap();
    host.assert_fails("host init -y", "channel.listen");
    host.assert_no_node();
}

#[test]
fn failed_move_can_be_repeated_and_rolled_back() {
    let master = Host::new(1).with_manager("master");
    let [conf, keys] = ["var/ossec/etc/ossec.conf", "var/ossec/etc/client.keys"];
    let (original, known) = (master.read(conf), master.read(keys));
    // While this port is taken, the command cannot get past the import.
    let taken = TcpListener::bind(master.address(1)).unwrap();
    master.kill_at("host init -y", "Setting up");
    drop(taken);
    master.write(keys, "001 damaged\n");
    master.assert_fails("host init", "wazuh-manager is active with its own ossec.conf");
    master.write(keys, &format!("{known}002 latecomer any {}\n", "b".repeat(64)));
    master.start_beside_manager("host init");
    assert!(master.run("agents list").to_string().contains("latecomer"));
    Host::new(2).with_manager("master").assert_fails(&join(&master.run("host token")), "joining could lose them");

    master.write("notes.txt", "from muster");
    master.run("groups put-file -y default notes.txt notes.txt");
    master.run("host leave -y");
    assert_eq!(master.read(conf), original);
    assert_eq!(master.read("var/ossec/etc/shared/default/notes.txt"), "from muster");
    assert!(master.read(keys).contains("latecomer") && master.path("run/wazuh-manager.active").exists());
    master.assert_no_node();
}

#[test]
fn witness_is_the_third_voter_and_opens_no_port_for_agents() {
    let [first, second, witness] = [1, 2, 3].map(Host::new);
    let tokens = first.run("host init -y")["tokens"].clone();
    second.run(&join(&tokens[0]));
    let line = join(&tokens[1]) + " --witness";
    Host::new(4).with_manager("worker").assert_fails(&line, "cannot be a witness");
    assert!(witness.attempt(&line).unwrap().contains("it holds all their keys"));
    assert_eq!(votes(&first), [true; 3]);
    for offset in [1, 2] {
        TcpListener::bind(witness.address(offset)).expect("the port is free");
    }
    second.run("host leave -y");
    first.assert_fails("host leave -y", "only a witness would remain");
    witness.run("host leave -y");
    assert_eq!(votes(&first), [true]);
}
