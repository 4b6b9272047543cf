//! Steps of `init`, `join` and `leave` fail, and the host serves its agents again without another command. The unit test of
//! the planner covers all orders of failures, and these tests cover the real steps.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixDatagram;
use std::process::Stdio;

use super::host::Host;
use super::{join, votes};
use crate::program::{Running, TIMEOUT, muster, wait_for};

const FILES: [&str; 3] =
    ["var/ossec/etc/ossec.conf", "var/ossec/api/configuration/api.yaml", "var/ossec/etc/local_internal_options.conf"];

const REFUSE: &str = "echo 'systemd refuses' >&2; exit 1";

/// Faults of both `init` and `join`: the call of systemctl, what happens there, and the cause in the message.
const FAULTS_OF_THE_MOVE: [(&str, &str, &str); 5] = [
    ("^stop wazuh-manager", "mv var/ossec/VERSION.json run", "found no Wazuh manager"),
    (
        "^start muster$",
        "echo 'Dec 31 h muster[7]: muster: no disk' >run/journal; exit 1",
        "muster does not start: no disk",
    ),
    ("^start muster$", "exit 0", "muster is not running"),
    ("^start wazuh-manager", "kill -HUP $PPID; touch run/wazuh-manager.unchecked", "the command was interrupted"),
    ("^start wazuh-manager", "exit 0", "wazuh-manager is not running"),
];

fn files(host: &Host) -> [String; 3] {
    FILES.map(|file| host.read(file))
}

/// Runs a command with a fault, and returns its message.
fn fail(host: &Host, line: &str, (call, script, cause): (&str, &str, &str)) -> String {
    host.fault_at(call, script);
    let errors = host.attempt(line).expect_err(script);
    let message = errors.split_once("\nmuster: ").map_or(&*errors, |(_, message)| message).to_owned();
    assert!(message.contains(cause) && !message.contains("failed too"), "{call}: {script}: {errors}");
    message
}

/// Checks that Wazuh runs as before after a fault, and repairs what the fault has changed.
fn fail_to_move(host: &Host, line: &str, fault: (&str, &str, &str)) -> String {
    let before = files(host);
    let message = fail(host, line, fault);
    assert!(message.contains("muster is inactive, and wazuh-manager is active with its own ossec.conf"), "{message}");
    assert_eq!(files(host), before, "{message}");
    assert!(host.path("run/wazuh-manager.enabled").exists() && !host.path("var/ossec/backup/muster-setup").exists());
    _ = fs::rename(host.path("run/VERSION.json"), host.path("var/ossec/VERSION.json"));
    for file in ["run/journal", "run/wazuh-manager.unchecked"] {
        _ = fs::remove_file(host.path(file));
    }
    message
}

#[test]
#[ignore = "slow"]
fn wazuh_runs_again_after_each_failed_step_of_init() {
    let master = Host::new(1).with_manager("master");
    for fault in FAULTS_OF_THE_MOVE {
        let message = fail_to_move(&master, "host init -y --hosts 1", fault);
        assert!(master.read("var/ossec/etc/client.keys").starts_with("001 web-01"));
        if !fault.0.starts_with("^stop") {
            assert!(message.contains("change that the node has accepted is only in"), "{message}");
            master.assert_no_node();
        }
    }
    let damage = ("^stop wazuh-manager", "echo damaged >var/ossec/etc/client.keys", "the import failed");
    fail_to_move(&master, "host init -y --hosts 1", damage);
}

#[test]
#[ignore = "slow"]
fn wazuh_runs_again_after_each_failed_step_of_join() {
    let (master, worker) = (Host::new(1).with_manager("master"), Host::new(2).with_manager("worker"));
    let list = "<ossec_config><ruleset><list>etc/lists/admins</list></ruleset></ossec_config>\n";
    master.write(FILES[0], &(master.read(FILES[0]) + list));
    master.start_beside_manager("host init -y --hosts 1");
    let line = join(&master.run("host token"));
    for fault in FAULTS_OF_THE_MOVE {
        assert!(fail_to_move(&worker, &line, fault).contains("may list node 2 as down"));
    }
    worker.start_beside_manager(&line);
    assert!(worker.read(FILES[0]).contains("etc/lists/admins"), "the same token still works");
}

#[test]
fn failed_join_takes_the_keys_of_the_cluster_away() {
    let (first, standalone) = (Host::new(1), Host::new(2).with_manager("master"));
    standalone.write("var/ossec/etc/client.keys", "");
    let line = join(&first.run("host init -y")["tokens"][0]);
    first.run("agents register web-02");
    let fault = format!("until grep -q web-02 var/ossec/etc/client.keys; do sleep 0.05; done; {REFUSE}");
    fail_to_move(&standalone, &line, ("^start wazuh-manager", &fault, "systemd refuses"));
    assert_eq!(standalone.read("var/ossec/etc/client.keys"), "");

    standalone.write("var/ossec/etc/client.keys", &format!("001 its-own any {}\n", "c".repeat(64)));
    standalone.assert_fails(&line, "joining could lose them");
}

#[test]
#[ignore = "slow"]
fn muster_runs_again_after_each_failed_step_of_leave() {
    let (first, worker) = (Host::new(1), Host::new(2).with_manager("worker"));
    worker.write("var/ossec/etc/client.keys", "");
    let original = files(&worker);
    worker.start_beside_manager(&join(&first.run("host init -y")["tokens"][0]));
    worker.write("run/wazuh-manager.unchecked", "");
    worker.write("run/wazuh-manager.active", "");
    first.write("password", "Admin.Passw0rd");
    first.run("users create operator --role administrator --new-password-file password");
    let set_up = files(&worker);
    let temporary_node = "--api $(grep -A9 -F '[api]' etc/muster/temporary.toml | grep -om1 '127[0-9.:]*')";
    let demote = format!("$MUSTER users set-roles operator readonly {temporary_node} --ca var/lib/muster/tls/api.pem");
    // These two faults end when the command returns to muster.
    let until_return = |fault: &str, repair: &str| {
        format!("{fault}; echo '{repair}' >run/fault.new; mv run/fault.new run/fault; echo daemon-reload >run/fault-at")
    };
    let no_key = until_return("mv etc/muster/node.key run", "mv run/node.key etc/muster");
    let no_folder =
        until_return("touch var/ossec/etc/muster-previous-groups", "rm var/ossec/etc/muster-previous-groups");
    let unknown_group = "(while [ -e run/muster.active ]; do sleep 0.01; done; mkdir var/ossec/etc/shared/x; touch var/ossec/etc/shared/x/.muster) &";
    for fault in [
        ("^disable --quiet --now muster", REFUSE, "systemd refuses"),
        ("^disable --quiet --now muster", &no_key, "node.key"),
        ("^disable --quiet --now muster", unknown_group, "the export lacks the group x"),
        ("^stop wazuh-manager", REFUSE, "systemd refuses"),
        ("^stop wazuh-manager", &no_folder, "cannot move"),
        ("^start wazuh-manager", REFUSE, "systemd refuses"),
        ("^start wazuh-manager", &demote, "cannot remove the node"),
    ] {
        wait_for("current keys", || worker.attempt("host leave --dry-run").ok());
        let message = fail(&worker, "host leave -y --user operator", fault);
        assert!(message.contains("muster is active, and wazuh-manager is active and set up for muster"), "{message}");
        assert!(worker.is_ready() && TcpStream::connect(worker.address(1)).is_ok(), "{message}");
        assert_eq!((files(&worker), votes(&first).len()), (set_up.clone(), 2), "{message}");
        _ = fs::remove_dir_all(worker.path("var/ossec/etc/shared/x"));
    }

    // After the removal, Wazuh serves the agents.
    wait_for("current keys", || worker.attempt("host leave --dry-run").ok());
    let no_archive = ("^start wazuh-manager", "for one in var/lib/muster-left/*; do touch $one/data; done", "/data");
    assert!(fail(&worker, "host leave -y", no_archive).contains("wazuh-manager is active with its own ossec.conf"));
    let archive = fs::read_dir(worker.path("var/lib/muster-left")).unwrap().next().unwrap().unwrap().path();
    fs::remove_file(archive.join("data")).unwrap();
    worker.run("host leave");
    assert_eq!((files(&worker), votes(&first).len()), (original, 1));
    worker.assert_no_node();
}

#[test]
fn leave_finishes_if_the_cluster_removes_the_node_meanwhile() {
    let (first, worker) = (Host::new(1), Host::new(2).with_manager("worker"));
    worker.write("var/ossec/etc/client.keys", "");
    worker.start_beside_manager(&join(&first.run("host init -y")["tokens"][0]));
    worker.write("run/wazuh-manager.unchecked", "");
    worker.write("run/wazuh-manager.active", "");
    wait_for("current keys", || worker.attempt("host leave --dry-run").ok());
    // This is what the request of an interrupted `leave` does.
    let remove = format!(
        "$MUSTER cluster remove --yes --discard-events --node 2 --api {} --ca etc/muster/ca.pem",
        first.address(3)
    );
    worker.fault_at("^start wazuh-manager", &format!("{remove} && touch run/removed"));
    worker.run("host leave -y");
    assert!(worker.path("run/removed").exists());
    assert_eq!(votes(&first).len(), 1);
    worker.assert_no_node();
}

#[test]
fn manager_that_was_stopped_stays_stopped_after_a_failed_join() {
    let (first, standalone) = (Host::new(1), Host::new(2).with_manager("master"));
    let service = ["run/wazuh-manager.active", "run/wazuh-manager.enabled"].map(|name| standalone.path(name));
    service.iter().for_each(|path| fs::remove_file(path).unwrap());
    standalone.write("var/ossec/etc/client.keys", "");
    standalone.assert_fails(&join(&first.run("host init -y")["tokens"][0]), "roll back with `muster host leave`");
    standalone.run("host leave -y");
    assert_eq!(service.map(|path| path.exists()), [false; 2]);
}

#[test]
#[ignore = "slow"]
fn failed_join_can_be_repeated_after_its_node_got_a_vote() {
    let (first, worker) = (Host::new(1), Host::new(2).with_manager("worker"));
    worker.write("var/ossec/etc/client.keys", "");
    let line = join(&first.run("host init -y")["tokens"][0]);
    let promote = format!("$MUSTER cluster promote --node 2 --api {} --ca etc/muster/ca.pem", first.address(3));
    let fault = format!("for _ in $(seq 60); do {promote} && break; sleep 0.5; done >run/promotion 2>&1; {REFUSE}");
    fail_to_move(&worker, &line, ("^start wazuh-manager", &fault, "systemd refuses"));
    // The cluster has no quorum until this node returns.
    worker.start_beside_manager(&line);
    assert_eq!(votes(&first), [true; 2], "{}", worker.read("run/promotion"));
}

#[test]
fn command_waits_for_a_manager_that_is_still_starting() {
    let host = Host::new(1).with_manager("master");
    host.write("run/wazuh-manager.activating", "");
    let mut child = host.command("host init --dry-run").stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let first = BufReader::new(child.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    fs::remove_file(host.path("run/wazuh-manager.activating")).unwrap();
    assert!(child.wait().unwrap().success() && first.ends_with("wazuh-manager is still activating"), "{first}");
}

#[test]
fn closed_terminal_does_not_end_the_removal() {
    let (first, worker) = (Host::new(1), Host::new(2).with_manager("worker"));
    worker.write("var/ossec/etc/client.keys", "");
    worker.start_beside_manager(&join(&first.run("host init -y")["tokens"][0]));
    wait_for("current keys", || worker.attempt("host leave --dry-run").ok());
    worker.fault_at("^start wazuh-manager", "kill -HUP $PPID");
    worker.run("host leave -y");
    assert_eq!(votes(&first), [true]);
}

#[test]
fn leave_delivers_the_spool_or_refuses() {
    let master = Host::new(1).with_manager("master");
    master.start_beside_manager("host init -y --hosts 1");
    let mut simulate = muster();
    simulate.args(["simulate", "--agents", "1", "--nodes", &master.address(1), "--enroll", &master.address(2)]);
    let agent = Running { child: simulate.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap() };
    let has_event = |file: fs::DirEntry| {
        String::from_utf8_lossy(&fs::read(file.path()).unwrap_or_default()).contains("Agent started")
    };
    let spool = master.path("var/lib/muster/spool/analysis");
    wait_for("event in the spool", || fs::read_dir(&spool).ok()?.flatten().any(has_event).then_some(()));
    drop(agent);
    // The manager is down, and that is no reason for --local.
    wait_for("current keys", || master.attempt("host leave --dry-run").ok());
    master.write("run/wazuh-manager.unchecked", "");
    master.assert_fails("host leave -y --local --no-start", "events of agents still wait");
    master.until_ready();

    master.systemctl("disable");
    let analysis = UnixDatagram::bind(master.path("var/ossec/queue/sockets/queue")).unwrap();
    analysis.set_read_timeout(Some(TIMEOUT)).unwrap();
    assert_eq!(master.run("host leave -y --local")["abandoned_events"], 0);
    let mut event = [0; 1024];
    let length = analysis.recv(&mut event).expect("an event");
    assert!(String::from_utf8_lossy(&event[..length]).contains("Agent started"));
}

#[test]
#[ignore = "needs root"]
fn group_files_return_on_any_layout_of_mounts() {
    let master = Host::new(1).with_manager("master");
    master.write("var/ossec/etc/shared/web/agent.conf", "<agent_config></agent_config>\n");
    master.write("var/ossec/etc/shared/web/old.txt", "from Wazuh");
    master.start_beside_manager("host init -y --hosts 1");
    master.write("new.txt", "from muster");
    for group in ["default", "web"] {
        master.run(&format!("groups put-file -y {group} new.txt new.txt"));
    }
    master.run("groups remove-file -y web old.txt");

    let mounts = "for path in . web default/agent.conf; do mount --bind var/ossec/etc/shared/$path var/ossec/etc/shared/$path; done";
    let (leave, mut command) = (master.command("host leave -y"), master.program("unshare"));
    command.args(["--mount", "sh", "-ec", &format!("{mounts}; exec \"$0\" \"$@\"")]);
    let output = command.arg(leave.get_program()).args(leave.get_args()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let shared = |name: &str| master.read(&format!("var/ossec/etc/shared/{name}"));
    assert_eq!(["default/new.txt", "web/new.txt", "web/old.txt"].map(shared), ["from muster", "from muster", ""]);
    let mut previous = fs::read_dir(master.path("var/ossec/etc/muster-previous-groups")).unwrap();
    let kept = previous.next().unwrap().unwrap().path().join("shared/web/old.txt");
    assert_eq!(fs::read_to_string(kept).unwrap(), "from Wazuh");
}

#[test]
fn manager_behind_a_link_into_home_moves_before_its_first_start() {
    let host = Host::new(1).with_manager("master");
    host.write("usr/lib/systemd/system/muster.service", "");
    fs::create_dir(host.path("home")).unwrap();
    fs::rename(host.path("var/ossec"), host.path("home/ossec")).unwrap();
    symlink("../home/ossec", host.path("var/ossec")).unwrap();
    host.start_beside_manager("host init -y --hosts 1");
    assert!(host.read("etc/systemd/system/muster.service.d/manager.conf").contains("ProtectHome=read-only"));
}
