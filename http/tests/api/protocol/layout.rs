//! Responses as scripts see them that read JSON as text. `assert_like` also compares the layout with each sample.

use serde_json::Value;

use crate::support::server::Server;

/// `wazuh-passwords-tool` finds the id of a user with `grep -B2`.
#[tokio::test]
async fn id_of_a_user_is_in_the_line_before_its_name() {
    let server = Server::start().await;
    for query in ["", "&sort=-username", "&search=wazuh", "&select=username"] {
        let text = server.send(&format!("GET /security/users?pretty=true{query}")).await.text;
        let lines: Vec<_> = text.lines().map(str::trim).collect();
        let name = lines.iter().position(|line| line.starts_with(r#""username": "wazuh""#)).unwrap();
        assert_eq!(lines[name - 1], r#""id": 1,"#, "{text}");
    }
    server.stop().await;
}

#[tokio::test]
async fn keys_have_the_order_of_wazuh() {
    let server = Server::start().await;
    for (path, inner, start) in [
        ("/security/users", "", "id username allow_run_as roles"),
        ("/security/roles", "", "id name policies users rules"),
        ("/security/policies", "", "id name policy roles"),
        ("/security/policies", "policy", "actions resources effect"),
        ("/security/rules", "", "id name rule roles"),
        ("/security/resources", "", "*:* agent:group agent:id group:id node:id"),
        ("/security/actions", "", "active-response:command agent:delete agent:read"),
        ("/manager/api/config", "", "node_name node_api_config"),
        ("/manager/api/config", "node_api_config", "host port drop_privileges"),
        ("/manager/status", "", "wazuh-agentlessd wazuh-analysisd wazuh-authd wazuh-csyslogd wazuh-monitord"),
        ("/manager/daemons/stats?daemons_list=wazuh-remoted", "", "uptime timestamp name metrics"),
        ("/manager/configuration?section=cluster", "cluster", "name node_name node_type key"),
        ("/groups/default/configuration", "", "filters config"),
    ] {
        let body: Value = serde_json::from_str(&server.done(&format!("GET {path}")).await.text).unwrap();
        let item = if let Value::Array(items) = &body["data"]["affected_items"] { &items[0] } else { &body["data"] };
        let Value::Object(fields) = item.get(inner).unwrap_or(item) else { panic!("{path}: {body}") };
        let keys: Vec<_> = fields.keys().map(String::as_str).collect();
        assert!(keys.join(" ").starts_with(start), "{path}: {keys:?}");
    }
    server.stop().await;
}

/// Exporters for monitoring systems crash if a field is missing. The files are items of Wazuh 4.14.7.
#[tokio::test]
async fn remoted_statistics_have_all_fields_of_wazuh() {
    let server = Server::start().await;
    for (path, recorded) in [
        ("stats/remoted", include_str!("layout/stats-remoted.json")),
        ("daemons/stats?daemons_list=wazuh-remoted", include_str!("layout/daemons-stats.json")),
    ] {
        let recorded: Value = serde_json::from_str(recorded).unwrap();
        for node in ["manager", "cluster/node01"] {
            let body: Value = serde_json::from_str(&server.done(&format!("GET /{node}/{path}")).await.text).unwrap();
            let Value::Array(items) = &body["data"]["affected_items"] else { panic!("{path}: {body}") };
            assert_eq!(types(&items[0]), types(&recorded), "{node}/{path}");
        }
    }
    server.stop().await;
}

/// Describes a value by its keys, their order, and the types of their values.
fn types(json: &Value) -> String {
    match json {
        Value::Object(fields) => {
            let fields: Vec<_> = fields.iter().map(|(key, value)| format!("{key}: {}", types(value))).collect();
            format!("{{{}}}", fields.join(", "))
        }
        Value::Number(number) if number.is_f64() => "decimal".to_owned(),
        Value::Number(_) => "whole".to_owned(),
        Value::String(_) => "text".to_owned(),
        other => other.to_string(),
    }
}

#[tokio::test]
async fn old_statistics_have_decimal_numbers() {
    let server = Server::start().await;
    for (daemon, start) in [("remoted", r#"[{"queue_size":0.0,"#), ("analysisd", r#"[{"total_events_decoded":0.0,"#)] {
        let text = server.done(&format!("GET /manager/stats/{daemon}")).await.text;
        assert!(text.contains(start), "{text}");
    }
    server.stop().await;
}
