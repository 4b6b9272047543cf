//! Tests of the default password for enrollment, and of the log messages for enrollments and connections of agents.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use muster_simulator::Enroller;
use muster_wazuh::password_hash::PUBLISHED_PASSWORD;

use crate::program::{Single, read, wait_for};
use crate::user::User;

/// Checks that a stranger can neither enroll nor log in, and that a machine with the password can enroll.
pub(crate) async fn assert_closed_to_strangers(enrollment: &str, password: &str, command: impl Fn(&str) -> Command) {
    let stranger = Enroller::new(vec![enrollment.to_owned()]).with_attempts(1, Duration::ZERO);
    let refusal = stranger.enroll("stranger", 0).await.expect_err("it has no password");
    assert!(refusal.to_string().contains("Invalid password"), "{refusal}");
    let machine = Enroller::new(vec![enrollment.to_owned()]).with_password(Some(password.to_owned()));
    machine.enroll("with-password", 0).await.expect("it has the password");
    for (user, password) in [("wazuh", "wazuh"), ("wazuh-wui", "wazuh-wui"), ("wazuh-wui", PUBLISHED_PASSWORD)] {
        let output =
            command(&format!("whoami --user {user}")).env("MUSTER_PASSWORD", password).output().expect("it runs");
        assert!(String::from_utf8_lossy(&output.stderr).contains("wrong password for"), "{output:?}");
    }
}

/// Returns a command for a node with this certificate, as the user `wazuh` with [`ADMIN_PASSWORD`].
pub(crate) fn command_at(single: &Single, certificate: &Path, line: &str) -> Command {
    let mut command = User(single).command(&format!("{line} --api 127.0.0.1:{}", single.port(0)));
    command.arg("--ca").arg(certificate).env("MUSTER_PASSWORD", ADMIN_PASSWORD);
    command
}

/// Returns the password that the cluster has generated, as an operator gets it.
pub(crate) fn generated_password(command: impl Fn(&str) -> Command) -> String {
    let output = command("agents add-command --include-password").output().expect("it runs");
    let script = String::from_utf8_lossy(&output.stdout);
    let is_generated =
        |word: &&str| word.len() == 32 && word.chars().all(|it| it.is_alphanumeric() || "-_.".contains(it));
    script.split(['\'', '\n', ' ']).find(is_generated).unwrap_or_else(|| panic!("{output:?}")).to_owned()
}

pub(crate) const ADMIN_PASSWORD: &str = "Correct-horse-1";

#[tokio::test(flavor = "multi_thread")]
async fn bare_node_requires_a_generated_password() {
    let single = Single::new();
    let config = single.config("one", &format!("[users]\nwazuh_password = '{ADMIN_PASSWORD}'"));
    let _node = single.start(&single.write(&read(Path::new(&config)).replace("allow_no_password = true", "")));
    single.serves();
    let command = |line: &str| command_at(&single, &single.data_dir().join("tls/api.pem"), line);
    assert_closed_to_strangers(&format!("127.0.0.1:{}", single.port(2)), &generated_password(command), command).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn open_enrollment_gives_no_secrets_and_logs_a_replacement() {
    let single = Single::new();
    let _node = single.start(&single.config("one", &format!("[users]\nwazuh_password = '{ADMIN_PASSWORD}'")));
    single.serves();
    let output = |line: &str| {
        let output = command_at(&single, &single.data_dir().join("tls/api.pem"), line).output().expect("it runs");
        assert!(output.status.success() || line == "problems", "{line}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let conf = "<agent_config><!-- <secret_key>s3cr3t</secret_key> --></agent_config>\n";
    User(&single).write("agent.conf", conf);
    output("groups create cloud");
    let plan = output("groups configure cloud agent.conf --staged --dry-run");
    assert!(plan.contains("<secret_key>*****</secret_key>") && !plan.contains("s3cr3t"), "{plan}");
    output("groups configure cloud agent.conf --yes");

    let stranger = Enroller::new(vec![format!("127.0.0.1:{}", single.port(2))]).with_groups(Some("cloud".to_owned()));
    // The second request replaces the agent of the first, which has never connected.
    for _ in 0..2 {
        stranger.enroll("web-01", 0).await.expect("it is open");
    }
    assert!(!output("agents list --group cloud").contains("web-01"));
    assert!(output("problems").contains("join it only if you assign them: web-01."));
    output("agents assign 002 --to cloud --yes");
    assert!(output("agents list --group cloud").contains("web-01") && !output("problems").contains("web-01"));

    assert!(output("audit --action replace_agent").contains("001"));
    let words = ["agent replaced by an enrollment", "replaced_id=001", "web-01", "agent_id=002", "address=127.0.0.1"];
    wait_for("log line", || {
        single.printed().lines().any(|line| words.iter().all(|it| line.contains(it))).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_enrollments_are_logged_with_a_rate_limit() {
    let single = Single::new();
    let text = std::fs::read_to_string(single.config("one", "")).expect("a file");
    let limited =
        "[enrollment]\npassword = \"open sesame\"\nenrollments_per_address = 2\nenrollments_window = \"1h\"\n";
    let _node = single.start(&single.write(&text.replace("[enrollment]\n", limited)));
    single.serves();

    let without_password = Enroller::new(vec![format!("127.0.0.1:{}", single.port(2))]);
    let with_password = without_password.clone().with_password(Some("open sesame".to_owned()));
    for name in ["web-01", "web-02"] {
        with_password.enroll(name, 0).await.expect("it is within the limit");
    }
    let began = Instant::now();
    for enroller in [without_password, with_password] {
        let enroller = enroller.with_attempts(1, Duration::ZERO);
        for number in 0..30 {
            assert!(enroller.enroll(&format!("more-{}", number % 10), 0).await.is_err());
        }
    }
    for reason in ["wrong or missing enrollment password", "too many new agents: enrollment.enrollments_per_address"] {
        let lines = || -> Vec<String> {
            let is_refusal = |line: &&str| line.contains("enrollment refused") && line.contains(reason);
            single.printed().lines().filter(is_refusal).map(str::to_owned).collect()
        };
        let names: Vec<_> = (0..10).map(|number| format!("name=\"more-{number}\"")).collect();
        let is_named = |name: &String| lines().iter().any(|line| line.contains(name));
        wait_for(reason, || names.iter().all(is_named).then_some(()));
        let (lines, intervals) = (lines(), 1 + began.elapsed().as_secs() as usize / 60);
        let is_limited = lines.len() <= names.len() * intervals;
        assert!(is_limited && lines.iter().all(|line| line.contains("address=127.0.0.1")), "{lines:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_agent_is_logged_with_name_address_and_reason() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let enroller = Enroller::new(vec![format!("127.0.0.1:{}", single.port(2))]);
    let identity = enroller.enroll("web-01", 0).await.expect("the name is free");
    assert!(enroller.with_attempts(1, Duration::ZERO).enroll("x", 0).await.is_err());
    for id in [&*identity.id, "999"] {
        let envelope = [format!("!{id}!#AES:").as_bytes(), &[7; 16]].concat();
        let length = u32::try_from(envelope.len()).expect("it is short").to_le_bytes();
        let mut stream = TcpStream::connect(("127.0.0.1", single.port(1))).expect("the port is open");
        stream.write_all(&[&length[..], &envelope].concat()).expect("the connection is open");
        _ = stream.read(&mut [0; 1]); // until the node closes the connection
    }
    let syslog = b"<134>Jan  5 20:00:00 firewall-1 deny tcp 10.0.0.9\n";
    let mut stream = TcpStream::connect(("127.0.0.1", single.port(1))).expect("the port is open");
    stream.write_all(syslog).expect("the connection is open");
    let device = std::net::UdpSocket::bind("127.0.0.2:0").expect("a port is free");
    device.send_to(syslog, ("127.0.0.1", single.port(1))).expect("the datagram is short");
    for words in [
        &["agent connection refused", "address=127.0.0.1:", "not a Wazuh agent", "syslog"][..],
        &["agent connection refused", "address=127.0.0.2:", "not a Wazuh agent", "syslog"],
        &["enrollment refused", "name=\"x\"", "address=127.0.0.1", "invalid agent name"],
        &["agent connection refused", "name=\"web-01\"", "address=127.0.0.1:", "another key"],
        &["agent connection refused", "agent_id=\"999\"", "address=127.0.0.1:", "has to enroll again"],
    ] {
        let is_logged = || single.printed().lines().any(|line| words.iter().all(|word| line.contains(word)));
        wait_for(words[3], || is_logged().then_some(()));
    }
}
