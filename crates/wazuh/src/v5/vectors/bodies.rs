//! Vectors of compressed bodies, events, settings, group files and tasks.

use muster_control::{AgentId, GroupName};
use serde_json::Value;

use super::{items, text, unhex, vectors};
use crate::v5::{
    Action, Encoding, Package, RequestError, Response, Settings, Task, TaskId, config_hash, config_token, json_text,
    parse_events,
};

#[test]
fn a_compressed_body_is_exactly_one_whole_frame() {
    let vectors = vectors();
    let vectors = &vectors["zstd_bodies"];
    let decode = |vector: &Value| Encoding::Zstd.decode(unhex(text(vector, "hex")), 1024);
    for vector in items(&vectors["valid"]) {
        assert_eq!(decode(vector), Ok(text(vectors, "decoded_text").as_bytes().to_vec()), "{vector}");
    }
    for vector in items(&vectors["refused_400"]) {
        let refusal = decode(vector).unwrap_err();
        assert_eq!((&refusal, refusal.status()), (&RequestError::MalformedCompression, 400), "{vector}");
    }
}

#[test]
fn a_batch_has_the_events_that_the_agent_collected() {
    let vectors = vectors();
    let vector = &vectors["event_batch"];
    let events = parse_events(text(vector, "text").as_bytes(), AgentId::new(1)).unwrap();
    let expected = items(&vector["events"]);
    assert_eq!(events.len(), expected.len());
    for (event, expected) in events.iter().zip(expected) {
        assert_eq!([event.queue], text(expected, "queue").as_bytes());
        assert_eq!(*event.location, *text(expected, "location").as_bytes());
        assert_eq!(*event.message, *text(expected, "message").as_bytes());
    }
    let starts: Vec<_> = events.iter().filter_map(|event| event.agent_start()).collect();
    assert_eq!(starts, ["2027-01-15T07:59:58Z"]);
}

#[test]
fn a_batch_of_another_agent_is_refused() {
    for vector in items(&vectors()["event_batch_refused"]) {
        let agent = text(vector, "authenticated_id").parse().unwrap();
        let result = parse_events(text(vector, "text").as_bytes(), agent);
        assert_eq!(result, Err(RequestError::InvalidEvents), "{vector}");
    }
}

#[test]
fn trap_13_the_hash_of_the_settings_is_that_of_sorted_compact_json() {
    let vectors = vectors();
    let vector = &vectors["settings_hash"];
    let settings = Settings::new("muster");
    assert_eq!(json_text::write(&settings), text(vector, "hashed_text"));
    assert_eq!(settings.hash(), text(vector, "sha256"));
}

#[test]
fn trap_12_group_files_hash_is_sha_256_of_the_sent_bytes() {
    let vectors = vectors();
    let vector = &vectors["group_config"];
    let groups: Vec<GroupName> =
        items(&vector["groups"]).iter().map(|name| name.as_str().unwrap().parse().unwrap()).collect();
    assert_eq!(config_token(&groups), text(vector, "config_token"));
    let (start, end) = text(vector, "merged_mg_text").as_bytes().split_at(10);
    assert_eq!(config_hash([start, end]), text(vector, "config_hash"));
}

#[test]
fn each_command_is_a_task() {
    let response = Response {
        executable: "block-ip".to_owned(),
        undo_after: Some(600),
        arguments: None,
        source: Some("198.51.100.7".parse().unwrap()),
        user: None,
        agent: (AgentId::new(1), "web-01".parse().unwrap()),
    };
    let vectors = vectors();
    let tasks = &vectors["tasks"];
    let package = Package {
        file: "wazuh_agent_v5.0.1_linux_x86_64.wpk".to_owned(),
        sha1: text(&tasks["remote_upgrade"]["payload"], "wpk_sha1").to_owned(),
        installer: "upgrade.sh".to_owned(),
        version: "v5.0.1".to_owned(),
    };
    let expected = [
        ("agent_restart", "restart", Action::Restart),
        ("agent_reload", "reload", Action::Reload),
        ("active_response", "ar", Action::Respond(response)),
        ("remote_upgrade", "upgrade", Action::Upgrade(package)),
    ];
    assert_eq!(tasks.as_object().unwrap().len(), expected.len());
    for (kind, name, action) in expected {
        let task = Task { id: TaskId::of(&format!("muster:001:{name}:1")), action };
        assert_eq!(task.to_json(), tasks[kind], "{kind}");
    }
}
