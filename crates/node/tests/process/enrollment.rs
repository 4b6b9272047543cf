//! Tests of the log messages for refused enrollments and connections of agents.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use muster_simulator::Enroller;

use crate::program::{Single, wait_for};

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
