//! Tests of a node that replaces a manager's daemons, as in `docs/operations/manager-host.md`. A test socket replaces the
//! analysis daemon.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::process::Stdio;

use crate::program::{Running, Single, TIMEOUT, muster, signal, wait_for};

#[test]
fn node_forwards_events_and_owns_the_reply_socket() {
    let single = Single::new();
    let path = |name: &str| single.directory.path().join(name);
    let analysis = UnixDatagram::bind(path("queue")).expect("a socket");
    analysis.set_read_timeout(Some(TIMEOUT)).expect("a time-out");
    std::fs::write(path("authd.pass"), "\u{feff}open sesame\r\n").expect("a file");
    let text = single.config("one", "[events]\nsocket = \"queue\"\nanswers = \"ar\"\n");
    let text = std::fs::read_to_string(text).expect("a file");
    let text = text.replace("[enrollment]\n", "[enrollment]\npassword_file = \"authd.pass\"\n");
    let config = single.write(&text);
    let node = single.start(&config);
    single.serves();
    let replies = std::fs::metadata(path("ar")).expect("the socket for replies");
    assert_eq!(replies.permissions().mode() & 0o777, 0o660);

    let address = |offset| format!("127.0.0.1:{}", single.port(offset));
    let agents = muster()
        .args(["simulate", "--agents", "1", "--name", "web", "--password", "open sesame"])
        .args(["--nodes", &address(1), "--enroll", &address(2)])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let agents = Running { child: agents };
    let mut event = [0; 1024];
    let length = analysis.recv(&mut event).expect("an event in time");
    let event = String::from_utf8_lossy(&event[..length]).into_owned();
    assert!(event.starts_with("1:[001] (web"), "{event}");
    assert!(event.contains(") any->wazuh-agent:ossec: Agent started: 'web"), "{event}");
    assert!(!single.printed().contains("open sesame"));

    let daemon = UnixDatagram::unbound().expect("a socket");
    daemon.send_to(b"(local_source) [] NRN 999 firewall-drop0", path("ar")).expect("the node reads the socket");
    let is_logged = || single.printed().contains("active response of the analysis daemon dropped");
    wait_for("log line", || is_logged().then_some(()));
    let is_reported =
        |line: &str| line.contains("lost_responses") && line.contains("Lost 1 active response (agent 999)");
    wait_for("report of the loss", || single.printed().lines().any(is_reported).then_some(()));

    drop(agents);
    signal(node.child.id(), "TERM");
    assert_eq!(node.ended(), (Some(0), String::new()));
    wait_for("end of the socket for replies", || (!path("ar").exists()).then_some(()));

    // The next process adds to the losses of the last hour.
    let file = single.data_dir().join("lost-responses");
    let at_stop = std::fs::read(&file).expect("a file");
    let node = single.start(&config);
    single.serves();
    wait_for("new socket for replies", || daemon.send_to(b"nonsense", path("ar")).ok());
    let is_kept = |line: &str| is_reported(line) && line.contains("message was invalid");
    wait_for("report of both losses", || single.printed().lines().any(is_kept).then_some(()));

    // The losses also outlast a kill.
    let has_grown = || std::fs::read(&file).is_ok_and(|stored| stored.len() > at_stop.len());
    wait_for("stored loss", || has_grown().then_some(()));
    drop(node);
    let _node = single.start(&config);
    single.serves();
    wait_for("report after the kill", || single.printed().lines().any(is_kept).then_some(()));
}
