//! From an event to its message.

use muster_control::Agent;
use serde_json::{Value, json};

use super::{agent, bytes, datagram, recordings};
use crate::router::{InvalidEvent, InventoryEvent, Topic, decode};

fn decoded(datagram: &[u8], record: Option<&Agent>) -> Result<Option<Value>, InvalidEvent> {
    let event = InventoryEvent::parse(datagram).expect("an inventory event");
    Ok(event.to_message(record)?.map(|message| decode(event.topic, &message).unwrap()))
}

/// Returns what a subscriber reads in the `data` of a delta.
fn data_of(table: &str, data: &str) -> Result<Value, InvalidEvent> {
    let event = format!(r#"d:syscollector:{{"type":"dbsync_{table}","operation":"INSERTED","data":{data}}}"#);
    Ok(decoded(&datagram(&event), None)?.unwrap()["data"].take())
}

#[test]
fn recorded_events_give_the_fields_of_remoted() {
    let recordings: Vec<_> = recordings().into_iter().filter(|one| one["event"].is_string()).collect();
    assert_eq!(recordings.len(), 6);
    for recording in recordings {
        let (datagram, recorded) = (datagram(recording["event"].as_str().unwrap()), &recording["messages"][0]);
        let topic = InventoryEvent::parse(&datagram).unwrap().topic;
        assert_eq!(recording["socket"], format!("queue/router/{}", topic.as_str()));
        assert_eq!(decode(topic, &bytes(recorded)[9..]).unwrap(), recorded["decoded"]);
        assert_eq!(decoded(&datagram, Some(&agent())).unwrap().unwrap(), recorded["decoded"]);
    }
}

#[test]
fn every_table_has_the_slots_of_the_real_encoder() {
    let vectors: Value = serde_json::from_str(include_str!("../../../tests/vectors/router-tables.json")).unwrap();
    let recordings = vectors["recordings"].as_array().unwrap();
    assert_eq!(recordings.len(), 26);
    for recording in recordings {
        let datagram = recording["datagram"].as_str().unwrap();
        let topic = InventoryEvent::parse(datagram.as_bytes()).unwrap().topic;
        let message = decoded(datagram.as_bytes(), None).unwrap().unwrap();
        assert_eq!(message, decode(topic, &bytes(recording)).unwrap());

        let mut event: Value = serde_json::from_str(datagram.split_once("->syscollector:").unwrap().1).unwrap();
        if event["type"] == "dbsync_network_address" {
            // Subscribers cannot read these two retired fields.
            event["data"].as_object_mut().unwrap().retain(|key, _| key != "metric" && key != "dhcp");
        }
        let row = if topic == Topic::Deltas { "/data" } else { "/data/attributes" };
        assert_eq!(message.pointer(row).unwrap(), event.pointer(row).unwrap());
    }
}

#[test]
fn other_events_have_no_message() {
    for other in ["1:syscollector:{}", "8:syscheck:{}", "5:fim_file:{}", "d:other:->syscollector:{}"] {
        assert_eq!(InventoryEvent::parse(&datagram(other)), None, "{other}");
    }
    for cut in ["", "d", "d:syscollector:{}", "d:[001] (web-01) any", "d:[x] (web-01) any->syscollector:{}"] {
        assert_eq!(InventoryEvent::parse(cut.as_bytes()), None, "{cut}");
    }
    for event in [
        r#"5:syscollector:{"type":"integrity_check_left","component":"syscollector_ports","data":{"id":1}}"#,
        r#"5:syscollector:{"type":"integrity_check_right","component":"syscollector_ports","data":{"id":1}}"#,
        r#"d:syscollector:{"type":"scan_start"}"#,
        r#"d:syscollector:{"type":"program","ID":7,"timestamp":"2020/01/01 10:00:00"}"#,
    ] {
        assert_eq!(decoded(&datagram(event), None), Ok(None), "{event}");
    }
}

#[test]
fn agent_info_comes_from_the_state_or_the_header() {
    let info = |header: &str, record: Option<&Agent>| {
        let json = r#"{"type":"dbsync_hotfixes","operation":"DELETED","data":{},"agent_info":{"agent_id":"002"}}"#;
        let message = decoded(format!("d:[001] {header}->syscollector:{json}\0").as_bytes(), record).unwrap().unwrap();
        json!(["id", "name", "ip", "version"].map(|key| &message["agent_info"][format!("agent_{key}")]))
    };
    let (connected, gone) = (agent(), Agent { session: None, ..Agent::clone(&agent()) });
    assert_eq!(info("(former) any", Some(&connected)), json!(["001", "web-01", "127.0.0.1", "v4.14.7"]));
    assert_eq!(info("(web-01) 10.0.0.5", Some(&connected))[2], "10.0.0.5");
    assert_eq!(info("(web-01) any", Some(&gone))[2], "192.0.2.7");
    assert_eq!(info("(a||b->c) FE80|:|:1", None), json!(["001", "a|b->c", "FE80::1", ""]));
}

#[test]
fn numbers_are_converted_as_remoted_does() {
    let hardware = r#"{"cpu_cores":"08","cpu_mhz":2400,"ram_total":1.5,"ram_free":0,"ram_usage":-9223372036854775808}"#;
    assert_eq!(data_of("hwinfo", hardware), Ok(json!({ "cpu_cores": 8, "cpu_mhz": 2400.0, "ram_usage": i64::MIN })));
    assert_eq!(
        data_of("users", r#"{"user_id":1.5,"user_created":0}"#),
        Ok(json!({ "user_id": 0, "user_created": 0.0 }))
    );
}

#[test]
fn invalid_field_value_drops_the_event() {
    for (table, field, value) in [
        ("packages", "name", "7"),
        ("packages", "name", "[]"),
        ("packages", "size", r#""large""#),
        ("packages", "size", "9223372036854775808"),
        ("packages", "size", "99999999999999999999999"),
        ("users", "user_is_hidden", "2147483648"),
        ("hwinfo", "cpu_mhz", "{}"),
        ("hwinfo", "cpu_mhz", r#""inf""#),
    ] {
        assert_eq!(data_of(table, &format!(r#"{{"{field}":{value}}}"#)), Err(InvalidEvent::Field(field)), "{value}");
    }
}

#[test]
fn messages_have_all_fields_that_subscribers_read() {
    use InvalidEvent::{Field, Json, UnknownTable};
    for (queue, json, error) in [
        ('d', r#"{"type":"dbsync_osinfo","operation":"INSERTED"}"#, Field("data")),
        ('d', r#"{"type":"dbsync_osinfo","operation":"INSERTED","data":[]}"#, Field("data")),
        ('d', r#"{"type":"dbsync_osinfo","data":{}}"#, Field("operation")),
        ('d', r#"{"type":"dbsync_printers","operation":"INSERTED","data":{}}"#, UnknownTable),
        ('d', r#"{"type":"NONE","operation":"INSERTED","data":{}}"#, UnknownTable),
        ('5', r#"{"type":"state","component":"syscollector_osinfo","data":{"index":"a"}}"#, Field("attributes")),
        ('5', r#"{"type":"state","component":"syscollector_osinfo","data":7}"#, Field("data")),
        ('5', r#"{"type":"state","component":"fim_file","data":{"attributes":{}}}"#, UnknownTable),
        ('5', r#"{"type":"integrity_clear","data":{"id":1}}"#, Field("component")),
        ('5', r#"{"type":"state""#, Json),
        ('5', "[]", Json),
        ('d', &"[".repeat(60_000), Json),
    ] {
        assert_eq!(decoded(&datagram(&format!("{queue}:syscollector:{json}")), None), Err(error), "{json}");
    }
}

#[test]
fn agent_text_is_encoded_verbatim() {
    let data = json!({ "name": "a\"}\\\n\u{0}é😀", "description": "x".repeat(64_000), "vendor": "" });
    assert_eq!(data_of("packages", &data.to_string()), Ok(data));
}
