//! `muster host restore`, and the hosts that rejoin afterwards.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::host::Host;
use super::{join, votes};
use crate::enrollment::generated_password;
use crate::import::write_global_db;
use crate::program::wait_for;
use crate::released_data::LEVEL_4;

const KEYS: &str = "var/ossec/etc/client.keys";

fn register(host: &Host, name: &str) -> String {
    host.run(&format!("agents register {name}"))["id"].as_str().expect("an id").to_owned()
}

#[test]
#[ignore = "slow"]
fn three_hosts_are_restored_with_one_command_each() {
    let [first, second, witness] = [1, 2, 3].map(Host::new);
    let tokens = first.run("host init -y")["tokens"].clone();
    second.run(&join(&tokens[0]));
    witness.run(&(join(&tokens[1]) + " --witness"));
    register(&first, "early");
    second.run("snapshot save backup --unencrypted");
    register(&first, "late");
    second.write("var/lib/muster/spool/waiting", "an event");
    assert!(!second.path("var/lib/muster/backup.key").exists(), "a temporary node writes no backup");
    let default_backups = ["backups/earlier", "backup.key", "backup.pub"].map(|name| format!("var/lib/muster/{name}"));
    default_backups.iter().for_each(|path| second.write(path, "stays"));

    let config = second.read("etc/muster/muster.toml");
    second.write("wrong", "Wrong.Passw0rd");
    second.assert_fails("host restore -y backup --password-file wrong", "--new-passwords");
    second.assert_fails("host restore -y wrong", "not a complete snapshot");
    second.assert_fails("host restore backup", "--yes");
    second.run("host restore --dry-run backup");
    assert!(second.is_running() && second.read("etc/muster/muster.toml") == config);

    for step in ["Stopping muster", "Restoring the backup"] {
        second.kill_at("host restore -y backup", step);
    }
    let output = second.attempt("host restore -y backup").unwrap();
    assert!(output.contains("Give the new") && output.contains("ca.pem to all clients"), "{output}");
    let commands: Vec<_> = output.lines().filter_map(|line| line.strip_prefix("  muster ")).collect();
    assert_eq!(register(&second, "new"), "100002");
    second.assert_fails(commands[0], "this is the first host");
    first.assert_fails(&commands[0].replace(" --rejoin", " -y"), "add --rejoin");
    witness.assert_fails("host join -y --rejoin", "a join token is needed");
    first.kill_at(&format!("{} -y", commands[0]), "Joining");
    for (host, command) in [&first, &witness].into_iter().zip(commands) {
        host.run(&format!("{command} -y"));
    }
    wait_for("three voters", || (votes(&first) == [true; 3]).then_some(()));

    let agents = witness.attempt("agents list").unwrap();
    assert!(agents.contains("early") && !agents.contains("late"), "{agents}");
    assert_eq!(second.read("var/lib/muster/spool/waiting"), "an event");
    assert!(default_backups.iter().all(|path| second.read(path) == "stays"));
    assert!(witness.read("etc/muster/muster.toml").contains("witness = true"));
    let archive = fs::read_dir(first.path("var/lib/muster-left")).unwrap().next().unwrap().unwrap().path();
    assert!(archive.join("data/raft/log").exists() && archive.join("config/ca.key").exists());
    assert!(!archive.join("config/backup.key").exists());
    assert!(!first.path("etc/muster/ca.key").exists());
}

#[test]
#[ignore = "slow"]
fn clients_keep_their_authority_and_old_hosts_must_rejoin() {
    let [first, second, new] = [1, 2, 3].map(Host::new);
    let tokens = first.run("host init -y")["tokens"].clone();
    second.run(&join(&tokens[0]));
    first.run("api-keys create deploy --allow *:read");
    first.run("snapshot save backup --unencrypted");
    for name in ["backup", "etc/muster/ca.pem", "etc/muster/ca.key"] {
        fs::copy(first.path(name), new.path(name.trim_start_matches("etc/muster/"))).unwrap();
    }
    let is_trusted = |host: &Host| {
        let mut client = new.program(env!("CARGO_BIN_EXE_muster"));
        client.args(["agents", "list", "--ca", "ca.pem", "--api", &host.address(3)]).output().unwrap().status.success()
    };

    let output = first.attempt("host restore -y backup --hosts 2").unwrap();
    let (_, todo) = output.split_once("Still to do:").unwrap();
    assert!(todo.contains("deploy (user wazuh)") && !todo.contains("ca.pem"), "{output}");
    assert!(is_trusted(&first));
    let rejoin = output.lines().find_map(|line| line.strip_prefix("  muster ")).unwrap();
    second.assert_fails(&rejoin.replace(" --rejoin", " -y"), "add --rejoin");
    assert!(second.is_running() && votes(&first) == [true]);
    second.run(&format!("{rejoin} -y"));
    assert!(is_trusted(&second) && votes(&second).len() == 2);

    new.assert_fails("host restore -y backup --hosts 1 --ca-key backup", "cannot use backup");
    let output = new.attempt("host restore -y backup --hosts 1 --ca-key ca.key").unwrap();
    assert!(output.contains("take the CA key off this host") && !todo.contains("CA key"), "{output}");
    assert!(is_trusted(&new));
    new.run("host restore -y backup --hosts 1 --new-authority");
    assert!(!is_trusted(&new));
}

#[test]
#[ignore = "slow"]
fn hosts_that_missed_the_restore_accept_no_changes() {
    let [first, second, third, rehearsal] = [1, 2, 3, 4].map(Host::new);
    let tokens = first.run("host init -y")["tokens"].clone();
    second.run(&join(&tokens[0]));
    third.run(&join(&tokens[1]));
    first.run("snapshot save backup --unencrypted");
    fs::copy(first.path("backup"), rehearsal.path("backup")).unwrap();
    rehearsal.run("host restore -y backup --hosts 1");
    register(&second, "after-the-rehearsal");

    let others = [&second, &third];
    others.iter().for_each(|host| host.systemctl("disable"));
    first.run("host restore -y backup --new-authority");
    // The first cluster also hears of a second restore.
    let output = first.attempt("host restore -y backup --new-authority --id-gap 7").unwrap();
    others.iter().for_each(|host| host.systemctl("enable"));
    for host in others {
        wait_for("the refusal", || host.attempt("health").err().filter(|why| why.contains("a restore has replaced")));
    }
    assert!(second.attempt("agents register lost").is_err() && second.is_running());

    let commands = output.lines().filter_map(|line| line.strip_prefix("  muster "));
    others.into_iter().zip(commands).for_each(|(host, command)| _ = host.run(&format!("{command} -y")));
    wait_for("three voters", || (votes(&second) == [true; 3]).then_some(()));
    register(&second, "kept");
}

#[test]
#[ignore = "slow"]
fn restore_revives_no_user_and_no_password() {
    let host = Host::new(1);
    host.run("host init -y --hosts 1");
    host.write("old", "Old.Passw0rd");
    host.write("new", "New.Passw0rd");
    for user in ["alice", "carol"] {
        host.run(&format!("users create {user} --role readonly --new-password-file old"));
    }
    host.run("snapshot save backup --unencrypted");
    host.run("users remove alice --yes");
    host.run("users set-password carol --new-password-file new");
    let logins = || {
        [("alice", "old"), ("carol", "old"), ("carol", "new")]
            .map(|(user, file)| host.attempt(&format!("agents list --user {user} --password-file {file}")).is_ok())
    };

    let plan = || host.attempt("host restore --dry-run backup --hosts 1").unwrap();
    let plan = wait_for("the copy of the users", || Some(plan()).filter(|plan| plan.contains("backup: carol")));
    assert!(plan.contains("removed after the backup: alice") && plan.contains("--restore-users"), "{plan}");
    // The second restore no longer finds the log of the first cluster.
    for gap in [1, 2] {
        host.run(&format!("host restore -y backup --hosts 1 --id-gap {gap}"));
        assert_eq!(logins(), [false, false, true]);
    }
    let output = host.attempt("host restore -y backup --hosts 1 --restore-users").unwrap();
    assert!(output.contains("the users are those of the backup"), "{output}");
    assert_eq!(logins(), [true, true, false]);
    host.run("users remove alice --yes");
    host.run("host restore -y backup --hosts 1");
    assert_eq!(logins(), [false, true, false], "the present cluster counts, and not the first one");
}

#[test]
#[ignore = "slow"]
fn restore_follows_the_manager_and_names_later_rule_files() {
    let (master, worker) = (Host::new(1).with_manager("master"), Host::new(2).with_manager("worker"));
    let original = master.read("var/ossec/etc/ossec.conf");
    master.write("var/ossec/etc/rules/old.xml", "<group name=\"old,\"></group>\n");
    master.start_beside_manager("host init -y --hosts 1");
    master.run("snapshot save backup --unencrypted");
    master.run("agents remove web-01 --yes");
    register(&master, "late");
    let key = wait_for("the key", || master.read(KEYS).lines().find(|line| line.contains("late")).map(str::to_owned));
    write_global_db(&master.path("var/ossec/queue/db/global.db"), (2, "late"), "shop");
    for host in [&master, &worker] {
        host.write("var/ossec/etc/rules/later.xml", "");
    }

    let by_hand = master.read("etc/muster/muster.toml").replace("id = \"muster\"", "id = \"other\"");
    master.write("by-hand.toml", &by_hand.replace("var/lib/muster", "by-hand"));
    let mut restore = master.program(env!("CARGO_BIN_EXE_muster"));
    let output = restore
        .args(["snapshot", "restore", "backup", "--config", "by-hand.toml", "--restore-removed-agents"])
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("with 2 agents"), "{output:?}");

    let plan = master.attempt("host restore --dry-run backup").unwrap();
    assert!(plan.contains("this host: etc/rules/later.xml;") && plan.contains("manager: 002\n"), "{plan}");
    master.start_beside_manager("host restore -y backup");
    let agents = master.run("agents list");
    assert_eq!(json!([agents[0]["name"], agents[0]["group"], agents[1]]), json!(["late", ["shop"], null]));
    assert_eq!(register(&master, "new"), "100003");
    let plan = worker.attempt(&(join(&master.run("host token")) + " --dry-run")).unwrap();
    assert!(plan.contains("this host: etc/rules/later.xml;"), "{plan}");

    master.run("host leave -y");
    assert!(master.read(KEYS).contains(&key));
    assert_eq!(master.read("var/ossec/etc/ossec.conf"), original);
    master.assert_no_node();

    // Without a node, a failed restore returns to Wazuh, which keeps all agents.
    master.assert_fails("host restore -y backup", "wazuh-manager is active with its own ossec.conf");
    assert!(master.read(KEYS).contains(&key) && master.read(KEYS).contains("100003 new"));
    master.assert_no_node();
}

#[test]
fn new_host_restores_an_old_backup_without_its_passwords() {
    let host = Host::new(1);
    host.write("settings.toml", &host.read("settings.toml").replace("users.", "# users."));
    fs::copy(LEVEL_4.path("backup"), host.path("backup")).unwrap();
    let result = host.run("host restore -y backup --new-passwords");
    assert_eq!(result["tokens"].as_array().unwrap().len(), 2);
    host.run("agents show 001 --password-file var/lib/muster/passwords.toml");
}

#[test]
fn old_backup_does_not_open_enrollment_on_an_existing_host() {
    let host = Host::new(1);
    host.run("host init -y --hosts 1");
    let config = host.read("etc/muster/muster.toml");
    let lines = config.lines().filter(|line| !line.starts_with("password_file"));
    host.write("etc/muster/muster.toml", &Vec::from_iter(lines).join("\n"));
    let former = host.read("etc/muster/enrollment-password");
    fs::copy(LEVEL_4.path("backup"), host.path("backup")).unwrap();
    host.run("host restore -y backup --new-passwords --hosts 1");
    assert_ne!(generated_password(|line| host.command(line)), former.trim());
}

#[test]
fn hosts_write_encrypted_backups_without_any_option() {
    let [first, second, new] = [1, 2, 3].map(Host::new);
    let output = first.attempt("host init -y --hosts 1").unwrap();
    assert!(output.contains("Move away:") && output.contains("etc/muster/backup.key"), "{output}");
    assert_eq!(fs::metadata(first.path("etc/muster/backup.key")).unwrap().permissions().mode() & 0o077, 0);
    register(&first, "web-01");
    second.run(&join(&first.run("host token")));
    assert!(!second.path("etc/muster/backup.key").exists());

    // The second host has copied the directory of the first one.
    let backup = wait_for("a backup of the second host", || {
        let mut files = fs::read_dir(first.path("var/lib/muster-backups")).ok()?.flatten().map(|entry| entry.path());
        files.find(|path| {
            path.to_string_lossy().contains("-node-2-") && path.extension().is_some_and(|end| end == "age")
        })
    });
    fs::copy(backup, new.path("backup")).unwrap();
    fs::copy(first.path("etc/muster/backup.key"), new.path("key")).unwrap();
    new.assert_fails("host restore -y backup --hosts 1", "is encrypted");
    new.run("host restore -y backup --hosts 1 --identity key");
    let recipients = |host: &Host| {
        host.read("etc/muster/muster.toml").parse::<toml::Table>().unwrap()["backup"]["recipients"].clone()
    };
    assert_eq!(recipients(&new), recipients(&first));
    assert!(!new.path("etc/muster/backup.key").exists());
    new.run("agents show web-01");
}
