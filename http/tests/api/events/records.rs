//! Records for the streams of a node: audit records and events, as the API returns them.

use muster_control::{Change, EnrollAgent, EnrollAgents, ShortText};
use muster_http::{RecordFeed, RecordKind, RecordPosition};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::support::server::{Server, WAIT_TIMEOUT, config, eventually};

fn position(id: &str) -> RecordPosition {
    id.parse().unwrap()
}

fn id(record: &Value) -> &str {
    record["id"].as_str().unwrap()
}

/// Returns all records after a position, up to the current end of the log.
async fn records(server: &Server, kind: RecordKind, after: Option<&str>) -> Vec<Value> {
    let end = position(&server.view().await.index.to_string());
    let mut feed = RecordFeed::new(server.replica().clone(), kind, after.map(position));
    let mut records = Vec::new();
    loop {
        let batch = timeout(WAIT_TIMEOUT, feed.next()).await.unwrap().unwrap();
        records.extend(batch.records.iter().map(|record| serde_json::from_str::<Value>(&record.json).unwrap()));
        if batch.position >= end {
            return records;
        }
    }
}

#[tokio::test]
async fn records_match_the_api_and_resume_at_any_position() {
    let server = Server::quiet(config()).await;
    server.group("web").await;
    server.send_json("POST /groups", json!({"group_id": "web"})).await; // refused
    let agent = server.active("agent1", 1, "Wazuh v4.14.7").await;
    server.assign(agent, "web").await;

    let audit = records(&server, RecordKind::Audit, None).await;
    let mut listed = server.send("GET /v1/audit").await.json()["deeds"].as_array().unwrap().clone();
    listed.reverse();
    assert_eq!(audit.iter().map(|record| record["data"].clone()).collect::<Vec<_>>(), listed);
    assert!(audit.iter().all(|record| record["event"] == "audit" && record["at"] == record["data"]["at"]), "{audit:?}");
    assert!(audit.iter().all(|record| record["data"]["index"].as_u64() == id(record).parse().ok()), "{audit:?}");
    assert_eq!(records(&server, RecordKind::Audit, Some(id(&audit[0]))).await, audit[1..]);

    let events = records(&server, RecordKind::Events, None).await;
    let last = |kind: &str| &events.iter().rev().find(|record| record["event"] == kind).unwrap()["data"];
    assert_eq!(*last("agent"), server.send("GET /agents?agents_list=001").await.items()[0]);
    assert_eq!(*last("group"), server.send("GET /groups?groups_list=web").await.items()[0]);
    for (number, record) in events.iter().enumerate() {
        assert_eq!(records(&server, RecordKind::Events, Some(id(record))).await, events[number + 1..], "{record}");
    }
    server.stop().await;
}

#[tokio::test]
async fn audit_log_resumes_between_the_records_of_one_change() {
    let server = Server::quiet(config()).await;
    let names = ["web-01", "web-02", "web-03"];
    for name in names {
        server.disconnected(name, 1).await;
    }
    server.send("PUT /v1/agents/reenrollment?agents_list=001,002,003").await;
    let enroll = |name: &str| EnrollAgent {
        registered_from: Some(ShortText::truncated("10.0.0.5")),
        ..EnrollAgent::new(name.parse().unwrap(), "ab".repeat(32).parse().unwrap())
    };
    // Each approved machine has an audit record.
    let enrollments = names.map(enroll).to_vec();
    server.propose(Change::EnrollAgents(EnrollAgents { enrollments })).await;
    server.disconnected("db-01", 1).await; // its last log entries have no record

    let audit = records(&server, RecordKind::Audit, None).await;
    assert_eq!(audit.iter().filter(|record| id(record).contains('.')).count(), 2, "{audit:?}");
    for (number, record) in audit.iter().enumerate() {
        assert_eq!(records(&server, RecordKind::Audit, Some(id(record))).await, audit[number + 1..], "{record}");
    }
    server.stop().await;
}

#[tokio::test]
async fn missing_events_are_reported_and_all_stored_ones_follow() {
    let server = Server::quiet(config()).await;
    server.group("known").await;
    let last = records(&server, RecordKind::Events, None).await.pop().unwrap();
    server.many(1_500, "Wazuh v4.14.7").await; // more objects than the change feed stores
    // The change feed gets the objects only after the responses.
    let is_dropped = async || position(&server.replica().oldest_change().to_string()) > position(id(&last));
    eventually("the change feed has dropped the last record", is_dropped).await;
    let records = records(&server, RecordKind::Events, Some(id(&last))).await;
    let (gap, rest) = records.split_first().unwrap();
    let (from, to) = (gap["data"]["from"].as_u64().unwrap(), gap["data"]["to"].as_u64().unwrap());
    assert_eq!((gap["event"].as_str(), id(gap)), (Some("gap"), &*format!("{from}-{to}")), "{gap}");
    assert!(from <= to && position(id(gap)) <= position(id(&last)), "{gap} after {last}");
    assert!(rest.len() > 1_500 && rest.iter().all(|record| position(id(record)) > position(&to.to_string())));
    assert!(rest.is_sorted_by_key(|record| position(id(record))));
    server.stop().await;
}

#[tokio::test]
async fn stream_resumes_after_a_cluster_restore() {
    let server = Server::quiet(config()).await;
    server.group("web").await;
    for kind in [RecordKind::Audit, RecordKind::Events] {
        assert_eq!(records(&server, kind, Some("1000000.2")).await, records(&server, kind, None).await);
    }
    server.stop().await;
}
