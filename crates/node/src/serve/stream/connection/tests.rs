//! Connections to a receiver on loopback.

use std::net::TcpListener;
use std::thread;

use muster_http::RecordKind;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::*;
use crate::certs::Pair;
use crate::serve::stream::testing::record;
use crate::serve::stream::tls::client_config;

fn at(id: &str) -> Option<RecordPosition> {
    Some(id.parse().unwrap())
}

fn target(listener: &TcpListener, tls: Option<Arc<ClientConfig>>) -> ConnectionTarget {
    let address = listener.local_addr().unwrap().to_string();
    ConnectionTarget::new(address, tls.map(Reloadable::from), Syslog::new(RecordKind::Audit, "node-1".to_owned()))
}

/// Reads a message after its length.
fn message(stream: &mut impl Read) -> String {
    let mut length = String::new();
    while !length.ends_with(' ') {
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        length.push(char::from(byte[0]));
    }
    let mut message = vec![0; length.trim().parse().unwrap()];
    stream.read_exact(&mut message).unwrap();
    String::from_utf8(message).unwrap()
}

#[test]
fn after_a_broken_connection_the_last_records_are_repeated() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut target = target(&listener, None);
    assert_eq!(target.open(at("5")).unwrap(), at("5"));
    target.send(&[record("7"), record("8")]).unwrap();
    let (mut receiver, _) = listener.accept().unwrap();
    for id in ["7", "8"] {
        assert!(message(&mut receiver).ends_with(&record(id).json));
    }
    assert!(target.is_current().unwrap());
    drop(receiver);
    while target.is_current().is_ok() {
        thread::yield_now(); // the end arrives shortly afterwards
    }
    assert_eq!(target.close(at("8")), at("5"));
    assert_eq!(target.close(at("5")), at("5"), "the next connection failed");
}

#[test]
fn records_count_as_received_after_a_delay() {
    let begin = Instant::now();
    let mut sent = SentRecords::new(at("5"), None, begin);
    let mut received = Vec::new();
    for number in 1..=5 {
        let now = begin + Duration::from_secs(number * 10);
        sent.update(now);
        received.push(sent.received());
        sent.add((5 + number).to_string().parse().unwrap(), now);
    }
    // After 20 s, because this test checks the connection every 10 s.
    assert_eq!(received, ["5", "5", "6", "7", "8"].map(at));
}

#[test]
fn a_busy_connection_stores_few_positions() {
    let begin = Instant::now();
    let mut sent = SentRecords::new(None, None, begin);
    for number in 1..=3_000 {
        let now = begin + Duration::from_millis(number * 10);
        sent.update(now);
        sent.add(number.to_string().parse().unwrap(), now);
        assert!(sent.sent.len() <= 40, "{}", sent.sent.len());
    }
    let received = sent.received();
    assert!(received > at("1300") && received <= at("1500"), "{received:?}");
}

#[test]
fn the_stream_continues_if_each_connection_ends_after_some_seconds() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut target = target(&listener, None);
    // Sends records through a new connection, which ends after some time.
    let mut connect = |after: &str, records: &[&str], seconds| {
        target.open(at(after)).unwrap();
        target.send(&records.iter().map(|id| record(id)).collect::<Vec<_>>()).unwrap();
        target.sent.as_mut().unwrap().update(Instant::now() + Duration::from_secs(seconds));
        drop(listener.accept().unwrap());
        target.close(at(records[records.len() - 1]))
    };
    assert_eq!(connect("5", &["7", "8"], 10), at("5"), "a single connection may have lost them");
    assert_eq!(connect("5", &["7", "8", "9"], 1), at("5"), "a balancer without its receiver ends connections at once");
    assert_eq!(connect("5", &["7", "8", "9", "10"], 10), at("9"));
    assert_eq!(connect("9", &["10", "11"], 10), at("10"));
}

#[test]
fn oversized_record_is_sent_without_its_content() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut target = target(&listener, None);
    target.open(None).unwrap();
    let long = record("7").json.replace("wazuh", &"x".repeat(MAX_MESSAGE_BYTES));
    target.send(&[Record { json: long, ..record("7") }, record("8")]).unwrap();
    let (mut receiver, _) = listener.accept().unwrap();
    assert!(message(&mut receiver).ends_with(r#""event":"audit","data":null}"#));
    assert!(message(&mut receiver).ends_with(&record("8").json));
}

#[test]
fn tls_receiver_gets_the_records_and_a_clean_close() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let pair = Pair::self_signed(&["127.0.0.1".to_owned()]).unwrap();
    let tls = client_config(&pair.certificate, None).unwrap();
    let other = client_config(&Pair::self_signed(&["127.0.0.1".to_owned()]).unwrap().certificate, None).unwrap();
    let identity = pair.identity().unwrap().into_resolver();
    let config = Arc::new(
        ServerConfig::builder_with_provider(muster_net::crypto_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(identity),
    );
    let mut untrusting = target(&listener, Some(Arc::new(other)));
    let mut target = target(&listener, Some(Arc::new(tls)));
    let receiving = thread::spawn(move || {
        let accept = || StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), listener.accept().unwrap().0);
        assert!(accept().read(&mut [0]).is_err(), "the node does not trust this receiver");
        let mut stream = accept();
        (message(&mut stream), stream.read(&mut [0]).unwrap())
    });
    let error = untrusting.open(None).unwrap_err().to_string();
    assert!(error.starts_with(&untrusting.address) && error.contains(": set stream.ca to it"), "{error}");
    target.open(None).unwrap();
    target.send(&[record("7")]).unwrap();
    assert!(target.is_current().unwrap());
    drop(target);
    let (message, rest) = receiving.join().unwrap();
    assert!(message.ends_with(&record("7").json) && rest == 0, "{message}");
}
