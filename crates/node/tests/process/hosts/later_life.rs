//! What happens to the hosts of a cluster after its first day.

use std::fs;

use super::host::Host;
use super::{join, votes};
use crate::manager_users::{ManagerUsers, NEW, OLD, REVOCATIONS};
use crate::program::wait_for;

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
    wait_for("end of the node", || (!first.is_running()).then_some(()));
    assert_eq!(first.read("run/muster.status").trim(), "65");
    assert!(first.read("run/muster.log").contains("already belongs to a cluster"));

    fs::rename(unmounted, data).expect("the node has left the directory empty");
    first.systemctl("enable");
    first.until_ready();
    assert!(first.run("groups list").to_string().contains("kept"));
}

#[test]
fn standalone_manager_does_not_start_beside_the_cluster() {
    let (first, fresh) = (Host::new(1), Host::new(2).with_manager("master"));
    let standalone = "<ossec_config>\n<remote><connection>secure</connection></remote>\n</ossec_config>\n";
    fresh.write("var/ossec/etc/ossec.conf", standalone);
    fresh.write("var/ossec/etc/client.keys", "");
    fresh.start_beside_manager(&join(&first.run("host init -y")["tokens"][0]));
    fresh.assert_fails("host leave -y", "must leave last");
    fresh.run("host leave --no-start --dry-run");

    first.run("cluster remove -y --node 2");
    wait_for("end of the node", || (!fresh.is_running()).then_some(()));
    fresh.assert_fails("host leave -y --local", "add --no-start");
    fresh.run("host leave -y --local --no-start");
    assert!(!fresh.path("run/wazuh-manager.active").exists());
}

#[test]
fn local_leave_starts_no_second_master() {
    let (first, fresh) = (Host::new(1), Host::new(2).with_manager("master"));
    let standalone = "<ossec_config>\n<remote><connection>secure</connection></remote>\n</ossec_config>\n";
    fresh.write("var/ossec/etc/ossec.conf", standalone);
    fresh.write("var/ossec/etc/client.keys", "");
    fresh.start_beside_manager(&join(&first.run("host init -y")["tokens"][0]));
    // The setup is complete only beside a manager with daemons.
    fresh.write("etc/muster/host.json", &fresh.read("etc/muster/host.json").replace("\"configured\"", "\"complete\""));
    fresh.assert_fails("host leave -y --local", "second master");
    fresh.assert_fails("host leave -y --local --master 127.0.0.1", "its own node.address");
    fresh.assert_fails("host leave -y --local --master 127.0.0.2", &format!("responds at {}", first.address(0)));
    fresh.until_ready();

    first.systemctl("disable");
    fresh.run("host leave -y --local --master 127.0.0.2");
    assert!(fresh.path("run/wazuh-manager.active").exists());
}

#[test]
fn master_leaves_last_without_its_cluster_too() {
    let (master, worker) = (Host::new(1).with_manager("master"), Host::new(2).with_manager("worker"));
    // As in a Wazuh cluster, both hosts have the same port for peers.
    let peers = master.address(0).replace("127.0.0.1", "127.0.0.2");
    worker.write("settings.toml", &worker.read("settings.toml").replace(&worker.address(0), &peers));
    worker.write("var/ossec/etc/client.keys", "");
    master.start_beside_manager("host init -y --hosts 1");
    worker.start_beside_manager(&join(&master.run("host token")));
    wait_for("registered worker", || master.run("cluster status").to_string().contains("host-2").then_some(()));
    master.systemctl("disable");

    master.assert_fails("host leave -y --local", &format!("responds at {peers}"));
    master.assert_fails("host leave -y", &format!("responds at {peers}"));
    assert!(!master.path("run/wazuh-manager.active").exists());
    for host in [&worker, &master] {
        host.run("host leave -y --local");
        assert!(host.path("run/wazuh-manager.active").exists());
    }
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
    let audit = first.run("audit --action promote_node").to_string();
    assert_eq!([2, 3, 4, 5].map(|node| audit.matches(&format!("\"node {node}\"")).count()), [1, 1, 0, 1], "{audit}");
}

/// Gives a host another address, and edits its configuration.
fn renumber(host: &mut Host, number: u8) {
    let old = std::mem::replace(&mut host.ip, [127, 0, 0, number].into());
    let config = host.read("etc/muster/muster.toml");
    host.write("etc/muster/muster.toml", &config.replace(&old.to_string(), &host.ip.to_string()));
    host.systemctl("disable");
    host.systemctl("enable");
}

fn renew_certificate(host: &Host) {
    host.run(&format!("certs renew --dir etc/muster --host {} etc/muster/node.pem", host.ip));
    host.systemctl("disable");
    host.systemctl("enable");
}

#[test]
fn sole_voter_changes_its_address() {
    let (mut first, second) = (Host::new(1), Host::new(2));
    first.run("host init -y --hosts 1");
    renumber(&mut first, 11);
    first.until_ready();
    renew_certificate(&first);
    first.until_ready();
    first.run(&format!("cluster set-address --node host-1 --peer-address {}", first.address(0)));
    second.run(&join(&first.run("host token")));
    assert!(second.run("audit").to_string().contains("move_node"));
}

#[test]
#[ignore = "slow"]
fn voter_changes_its_address_and_keeps_its_vote() {
    let [first, mut second, third] = [1, 2, 3].map(Host::new);
    let tokens = first.run("host init -y")["tokens"].clone();
    second.run(&join(&tokens[0]));
    third.run(&join(&tokens[1]));
    wait_for("three voters", || (votes(&first) == [true; 3]).then_some(()));
    fs::copy(first.path("etc/muster/ca.key"), second.path("etc/muster/ca.key")).unwrap();
    renumber(&mut second, 12);
    renew_certificate(&second);
    first.assert_fails(&format!("cluster set-address --node 2 --peer-address {}", third.address(0)), "not reachable");
    let set_address = format!("cluster set-address --node 2 --peer-address {}", second.address(0));
    // Any node may have become the leader, and the others cannot reach the second yet.
    wait_for("new address", || [&first, &second].into_iter().find(|host| host.is_ready())?.attempt(&set_address).ok());

    second.until_ready();
    third.systemctl("disable");
    wait_for("write", || {
        first
            .attempt("agents register after-the-move")
            .ok()
            .or_else(|| first.attempt("agents show after-the-move").ok())
    });
}

#[test]
#[ignore = "slow"]
fn workers_get_a_new_master_after_its_host_was_replaced() {
    let (first, [second, third]) = (Host::new(1), [2, 3].map(|number| Host::new(number).with_manager("worker")));
    let tokens = first.run("host init -y")["tokens"].clone();
    for (worker, token) in [(&second, &tokens[0]), (&third, &tokens[1])] {
        worker.write("var/ossec/etc/client.keys", "");
        worker.start_beside_manager(&join(token));
    }
    assert_eq!(votes(&first), [true, false, false], "both managers have faults");
    for node in [2, 3] {
        first.run(&format!("cluster promote --node {node}"));
    }
    first.run("host leave -y");

    third.assert_fails("host leave -y", "--master ITS_ADDRESS");
    second.assert_fails("host leave -y --master 127.0.0.2", "must leave last");
    for (worker, node_type) in [(&third, "worker"), (&second, "master")] {
        worker.run("host leave -y --master 127.0.0.2");
        let conf = worker.read("var/ossec/etc/ossec.conf");
        assert!(
            conf.contains(&format!(">{node_type}</node_type>")) && conf.contains("<node>127.0.0.2</node>"),
            "{conf}"
        );
        assert!(worker.path("run/wazuh-manager.active").exists());
    }
}

#[test]
fn commands_use_the_stored_login_of_their_own_cluster() {
    let (host, other) = (Host::new(1).with_manager("master"), Host::new(2));
    host.write("settings.toml", &host.read("settings.toml").replace("api = {", "api = { token_lifetime = '1h',"));
    host.start_beside_manager("host init -y --hosts 1");
    other.run("host init -y --hosts 1");
    let log_in = |at: &Host| {
        host.attempt(&format!("login {} --ca {}", at.address(3), at.path("etc/muster/ca.pem").display())).unwrap()
    };
    log_in(&other);
    assert_eq!(host.without_password("host token").status.code(), Some(64));
    log_in(&host);
    for line in ["host token", "host leave -y"] {
        let before = host.read("root/.config/muster/login.toml");
        let output = host.without_password(line);
        assert!(output.status.success(), "{line}: {output:?}");
        // With single sign-on, only the newest token has a valid refresh token.
        assert_ne!(host.read("root/.config/muster/login.toml"), before, "{line} has not stored the renewed token");
    }
}

#[test]
fn worker_is_not_sent_to_an_address_that_the_master_has_lost() {
    let (first, worker) = (Host::new(1), Host::new(2).with_manager("worker"));
    let (conf, nodes) = ("var/ossec/etc/ossec.conf", "<nodes><node>127.0.0.11</node></nodes></cluster>");
    worker.write(conf, &worker.read(conf).replace("</cluster>", nodes));
    worker.write("var/ossec/etc/client.keys", "");
    worker.start_beside_manager(&join(&first.run("host init -y")["tokens"][0]));
    worker.assert_fails("host leave -y", "expects the Wazuh master at 127.0.0.11");
    worker.run("host leave -y --master 127.0.0.1");
    assert!(worker.read(conf).contains("<node>127.0.0.1</node>"));
}

#[test]
fn master_listens_at_its_new_address_after_it_leaves() {
    let (master, conf) = (Host::new(1).with_manager("master"), "var/ossec/etc/ossec.conf");
    master.write(conf, &master.read(conf).replace("</cluster>", "<bind_addr>192.0.2.99</bind_addr></cluster>"));
    master.start_beside_manager("host init -y --hosts 1");
    master.assert_fails("host leave -y", "expects the Wazuh master at 192.0.2.99");
    master.run("host leave -y --master 127.0.0.1");
    assert!(master.read(conf).contains("<bind_addr>127.0.0.1</bind_addr>"));
}

#[test]
fn local_leave_gives_the_manager_the_current_group_files() {
    let master = Host::new(1).with_manager("master");
    let entries = |count| (0..count).map(|it| format!("block{it} - block - {it}\n")).collect::<String>();
    master.write("var/ossec/etc/shared/ar.conf", &entries(59));
    master.assert_fails("host init -y --hosts 1", "would not run the active response block58");
    master.write("var/ossec/etc/shared/ar.conf", &entries(58));
    master.start_beside_manager("host init -y --hosts 1");
    let conf = "<agent_config><labels><label key=\"a\">b</label></labels></agent_config>\n";
    master.write("agent.conf", conf);
    master.run("groups create shop");
    ["default", "shop"].iter().for_each(|group| _ = master.run(&format!("groups configure {group} agent.conf --yes")));
    master.run("groups put-file shop sca/linux/web/a.yml agent.conf");
    // The setup is complete only beside a manager with daemons.
    master
        .write("etc/muster/host.json", &master.read("etc/muster/host.json").replace("\"configured\"", "\"complete\""));
    master.systemctl("stop");

    let (log, away) = (master.path("var/lib/muster/raft/log"), master.path("log"));
    std::fs::rename(&log, &away).unwrap();
    master.assert_fails("host leave -y --local", "cannot read the current group files");
    std::fs::rename(&away, &log).unwrap();
    master.write("var/lib/muster/backup.key", "generated");
    master.run("host leave -y --local");
    let archive = fs::read_dir(master.path("var/lib/muster-left")).unwrap().flatten().map(|it| it.file_name()).max();
    assert_eq!(master.read(&format!("etc/muster/backup-{}.key", archive.unwrap().display())), "generated");
    assert!(master.read("etc/muster/backup.key").contains("AGE-SECRET-KEY-"), "the backups stay, so their key does");
    for file in ["default/agent.conf", "shop/agent.conf", "shop/sca/linux/web/a.yml"] {
        assert_eq!(master.read(&format!("var/ossec/etc/shared/{file}")), conf, "{file}");
    }
}

#[test]
fn leave_revives_nothing_that_the_cluster_has_revoked() {
    let master = Host::new(1).with_manager("master");
    let users = ManagerUsers::with_staff(&master.path("var/ossec"));
    master.write("etc/muster/manager-api.password", OLD);
    master.start_beside_manager("host init -y --hosts 1");
    master.run("whoami --user active"); // the login replaces the hash
    master.write("new", NEW);
    REVOCATIONS.iter().for_each(|line| _ = master.run(line));
    for user in ["wazuh-wui", "wazuh"] {
        master.run(&format!("users set-password {user} --new-password-file new"));
    }
    master
        .write("etc/muster/host.json", &master.read("etc/muster/host.json").replace("\"configured\"", "\"complete\""));

    master.fault_at("start wazuh-manager", "exit 1");
    assert!(master.attempt("host leave -y --local").is_err());
    assert!(master.is_running() && users.accepts("wazuh-wui", OLD), "the node can log in after a rollback");

    master.run("host leave -y --local");
    users.assert_has_revocations();
    for user in ["wazuh", "wazuh-wui"] {
        assert!(!users.accepts(user, OLD) && users.accepts(user, &users.handed_over(user)), "{user}");
    }
}
