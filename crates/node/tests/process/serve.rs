//! Tests of one node from start to stop.

use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::process::{Command, Stdio};

use muster_control::FeatureLevel;
use reqwest::Method;

use crate::program::{Running, Single, TIMEOUT, muster, only_line, read, run, signal, wait_for};
use crate::simulate::Api;
use crate::user::{User, start_agents};

#[test]
fn new_cluster_hides_its_passwords_and_stops_gracefully() {
    let single = Single::new();
    let node = single.start(&single.config("one", ""));
    single.serves();
    let file = single.data_dir().join("passwords.toml");
    let text = read(&file);
    let password = |user: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(&format!("{user} = "))).expect("a password");
        line.trim_matches('"').to_owned()
    };
    assert_eq!(std::fs::metadata(&file).expect("the file").permissions().mode() & 0o777, 0o600);
    assert!(single.printed().contains(file.to_str().expect("UTF-8")), "{}", single.printed());
    signal(node.child.id(), "TERM");
    assert_eq!(node.ended(), (Some(0), String::new()));
    for user in ["wazuh", "wazuh-wui"] {
        assert!(!single.printed().contains(&password(user)), "the password of {user} is in the log");
    }
    assert!(single.printed().contains("session lease released"), "{}", single.printed());

    let again = single.start(&single.config("one", ""));
    single.serves();
    assert_eq!(read(&file), text, "a second start changed the passwords");
    signal(again.child.id(), "INT");
    assert_eq!(again.ended().0, Some(0));
}

#[test]
fn a_new_cluster_serves_only_at_its_feature_level() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let cluster = Api::of(&single).request(Method::GET, "/v1/cluster");
    assert_eq!(cluster["feature_level"], FeatureLevel::NEWEST.get(), "{cluster}");
}

#[test]
fn configured_passwords_are_not_stored_in_plain_text() {
    let single = Single::new();
    let configured = "[users]\nwazuh_password = \"Chosen.Pass-1\"\nwazuh_wui_password = \"Chosen.Pass-2\"";
    let node = single.start(&single.config("one", configured));
    single.serves();
    signal(node.child.id(), "TERM");
    assert_eq!(node.ended().0, Some(0));
    let found = files_with(&single.data_dir(), "Chosen.Pass");
    assert!(found.is_empty(), "{found}");
    assert!(!single.printed().contains("Chosen.Pass"));
}

/// While an operator replaces a certificate, all parts of the node must get the same version.
#[test]
fn a_node_reads_each_certificate_once_when_it_starts() {
    let single = Single::new();
    let text = read(std::path::Path::new(&single.config("one", "")));
    let pair = "certificate = \"one/node-1.pem\"\nkey = \"one/node-1.key\"\n";
    let text = ["[api]\n", "[enrollment]\n"]
        .iter()
        .fold(text, |text, section| text.replace(section, &format!("{section}{pair}")));
    for name in ["ca.pem", "node-1.pem", "node-1.key"] {
        // A pipe returns its content once. A second reader would wait without end.
        let path = single.directory.path().join("one").join(name);
        let content = read(&path);
        std::fs::remove_file(&path).expect("a file");
        assert!(Command::new("mkfifo").arg(&path).status().expect("the program runs").success());
        std::thread::spawn(move || std::fs::write(&path, content));
    }
    let _node = single.start(&single.write(&text));
    single.serves();
}

/// A port that does not respond delays agents for a minute. A closed port causes no delay.
#[test]
#[ignore = "slow"]
fn trap_22_a_node_that_is_not_ready_does_not_listen_for_agents() {
    let single = Single::new();
    let text = read(std::path::Path::new(&single.config("one", "")));
    // The other member never runs, so there is no leader.
    let members = "members = [{ id = 1, address";
    let alone = text.replace(members, "members = [{ id = 2, address = \"127.0.0.1:9\" }, { id = 1, address");
    let node = single.start(&single.write(&alone));
    wait_for("served agents", || {
        let ports = [single.port(1), single.port(2)];
        let listens = ports.iter().any(|port| std::net::TcpStream::connect(("127.0.0.1", *port)).is_ok());
        let timed_out = single.printed().contains("cluster has no leader yet, opening the ports anyway");
        assert!(!listens || timed_out, "it listens too early: {}", single.printed());
        listens.then_some(())
    });
    signal(node.child.id(), "TERM");
    assert_eq!(node.ended().0, Some(0));
}

#[test]
fn data_directory_of_another_cluster_exits_65() {
    let single = Single::new();
    let node = single.start(&single.config("one", ""));
    single.serves();
    signal(node.child.id(), "TERM");
    assert_eq!(node.ended().0, Some(0));
    single.certify("two");
    let output = run(&["serve", "--config", &single.config("two", "")]);
    assert_eq!(output.status.code(), Some(65));
    let line = only_line(&output);
    assert!(line.contains("belongs to cluster one, not to two"), "{line}");
}

#[test]
fn data_directory_in_use_exits_65() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let other = Single::new();
    let text = read(other.config("one", "").as_ref());
    let data_dir = format!("data_dir = {:?}", single.data_dir());
    let output = run(&["serve", "--config", &other.write(&text.replace("data_dir = \"data\"", &data_dir))]);
    assert_eq!(output.status.code(), Some(65));
    assert!(only_line(&output).contains("in use"), "{}", only_line(&output));
}

#[test]
fn restart_is_refused_while_the_configuration_is_invalid() {
    let single = Single::new();
    let mut node = single.start(&single.config("one", ""));
    single.serves();
    let api = Api::of(&single);
    let restart = || assert_eq!(api.request(Method::PUT, "/manager/restart")["error"], 0);
    let nowhere = "[upstream]\nurl = \"https://127.0.0.1:1\"\nca = \"nowhere.pem\"\nuser = \"me\"\npassword = \"mine\"";
    for (broken, words) in [("[nonsense]", "nonsense"), (nowhere, "nowhere.pem")] {
        single.config("one", broken);
        restart();
        wait_for("word of what is wrong, and that it stays so", || {
            let printed = single.printed();
            printed.split_once(words)?.1.contains("node restart failed").then_some(())
        });
    }
    assert!(!single.printed().contains("restarting the process"), "{}", single.printed());
    single.config("one", "");
    restart();
    wait_for("new start", || {
        let printed = single.printed();
        printed.split_once("restarting the process")?.1.contains(" serving ").then_some(())
    });
    assert_eq!(node.child.try_wait().expect("it can be waited for"), None);
}

/// systemd starts the units that need this node after `READY=1`. After `STOPPING=1`, it kills a process that does not end,
/// so a node that restarts itself must not send it.
#[test]
fn systemd_is_notified_of_start_restart_and_stop() {
    let single = Single::new();
    let path = single.directory.path().join("notify");
    let systemd = UnixDatagram::bind(&path).expect("a socket");
    systemd.set_read_timeout(Some(TIMEOUT)).expect("a time-out");
    let next = || {
        let mut message = [0; 64];
        let length = systemd.recv(&mut message).expect("a message in time");
        String::from_utf8_lossy(&message[..length]).lines().next().unwrap_or_default().to_owned()
    };
    let child = muster()
        .args(["serve", "--config", &single.config("one", "")])
        .env("NOTIFY_SOCKET", &path)
        .env("WATCHDOG_USEC", "3600000000")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let node = Running { child };
    assert_eq!([next(), next()], ["WATCHDOG=1", "READY=1"]);
    for port in [0, 1, 2] {
        TcpStream::connect(("127.0.0.1", single.port(port))).expect("the port is open");
    }
    assert_eq!(Api::of(&single).request(Method::PUT, "/manager/restart")["error"], 0);
    assert_eq!([next(), next(), next()], ["RELOADING=1", "WATCHDOG=1", "READY=1"]);
    signal(node.child.id(), "TERM");
    assert_eq!(next(), "STOPPING=1");
    assert_eq!(node.ended(), (Some(0), String::new()));
}

#[test]
fn node_stops_gracefully_when_its_stdin_closes() {
    let single = Single::new();
    let mut child = muster()
        .args(["serve", "--stop-with-stdin", "--config", &single.config("one", "")])
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::null())
        .spawn()
        .expect("the program starts");
    wait_for("first passwords", || single.data_dir().join("passwords.toml").exists().then_some(()));
    drop(child.stdin.take());
    let status = wait_for("end", || child.try_wait().expect("it can be waited for"));
    assert!(status.success(), "{status}");
}

/// Returns the files in `directory` that contain `text`.
fn files_with(directory: &std::path::Path, text: &str) -> String {
    let output = Command::new("grep").args(["-rlaF", text]).arg(directory).output().expect("grep runs");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn connections_on_the_agent_port_leave_files_for_the_rest() {
    let single = Single::new();
    let config = single.config("one", "startup_within = \"10m\"");
    let log = std::fs::File::create(single.directory.path().join("log")).expect("a file");
    let mut command = Command::new("prlimit");
    command.args(["--nofile=256", env!("CARGO_BIN_EXE_muster"), "serve", "--config", &config]);
    let _node = Running { child: command.stdin(Stdio::null()).stdout(log).spawn().expect("the program starts") };
    single.serves();
    assert!(single.printed().contains("low open file limit"), "{}", single.printed());
    let connect = |_| TcpStream::connect(("127.0.0.1", single.port(1))).expect("a connection");
    let _idle: Vec<_> = (0..300).map(connect).collect();
    let user = User(&single);
    user.log_in();
    let _agents = start_agents(&user, 2);
}

#[test]
#[ignore = "needs python3"]
fn node_starts_on_a_kernel_without_ipv6() {
    let single = Single::new();
    let (config, api) = (read(single.config("one", "").as_ref()), single.port(0));
    let ipv4 = format!("\"127.0.0.1:{api}\"");
    let config = single.write(&config.replace(&ipv4, &format!("{ipv4}, \"[::]:{api}\"")));
    let log = std::fs::File::create(single.directory.path().join("log")).expect("a file");
    let mut command = Command::new("python3");
    command.args(["-c", include_str!("no_ipv6.py"), env!("CARGO_BIN_EXE_muster"), "serve", "--config", &config]);
    let mut node = Running { child: command.stdin(Stdio::null()).stdout(log).spawn().expect("the program starts") };
    wait_for("serving node", || {
        assert_eq!(node.child.try_wait().expect("it can be waited for"), None, "{}", single.printed());
        single.printed().contains("serving").then_some(())
    });
    assert!(single.printed().contains("the kernel has no IPv6"), "{}", single.printed());
    User(&single).log_in();
}
