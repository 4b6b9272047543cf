//! Requests every operation of `docs/internals/wazuh-api-operations.md` and compares the responses with that table.

use std::fmt::Write as _;
use std::path::Path;

use muster_http::ApiConfig;

use crate::cluster::upstream::unreachable_upstream;
use crate::support::server::{ApiResponse, Server, USER, config};

/// Method, path, permission and section of each operation. The section is one of `docs/internals/wazuh-api.md`.
const INDEX: &str = include_str!("../../index.tsv");

/// Values for path variables.
const VARIABLES: [(&str, &str); 13] = [
    ("agent_id", "001"),
    ("component", "logcollector"),
    ("configuration", "localfile"),
    ("file_name", "agent.conf"),
    ("group_id", "default"),
    ("node_id", "node01"),
    ("policy_id", "100"),
    ("role_id", "100"),
    ("rule_id", "100"),
    ("token_id", "007"),
    ("user_id", "100"),
    ("section", "client"),
    ("path", "agent.conf"),
];

/// If this variable is set, the test writes the table into the document and does not compare it.
const WRITE: &str = "MUSTER_WRITE_DOCS";

struct Operation<'a> {
    method: &'a str,
    path: &'a str,
    permission: &'a str,
    section: &'a str,
}

impl Operation<'_> {
    fn filled_in(&self) -> String {
        let fill = |path: String, (name, value): (&str, &str)| path.replace(&format!("{{{name}}}"), value);
        let path = VARIABLES.into_iter().fold(self.path.to_owned(), fill);
        assert!(!path.contains('{'), "{path}: no value for a variable");
        path
    }
}

fn operations() -> impl Iterator<Item = Operation<'static>> {
    INDEX.lines().map(|line| {
        let cells: Vec<_> = line.split('\t').collect();
        let [method, path, permission, section] = cells[..] else { panic!("{line}") };
        Operation { method, path, permission, section }
    })
}

/// Returns how muster handles the operation: itself, through its upstream manager if it has one, or not at all.
#[track_caller]
fn verdict(operation: &Operation<'_>, response: &ApiResponse) -> &'static str {
    let what = format!("{} {}: {response:?}", operation.method, operation.path);
    let is_unknown = response.status == 405 || response.status == 404 && response.json()["title"] == "Not Found";
    assert!(!is_unknown, "{what}");
    assert!(![401, 500, 503].contains(&response.status.as_u16()), "{what}");
    match response.status.as_u16() {
        501 => {
            assert_eq!(response.json()["type"], "/problems/not-implemented", "{what}");
            "501"
        }
        502 => {
            assert_eq!(response.json()["type"], "/problems/upstream", "{what}");
            "manager"
        }
        _ => "yes",
    }
}

/// Operations with the same section, permission and verdict.
type Row = ((&'static str, &'static str, &'static str), Vec<String>);

fn table(rows: &[Row]) -> String {
    let mut table = String::from("| section | operations | permission | upstream |\n| --- | --- | --- | --- |\n");
    for ((section, permission, verdict), names) in rows {
        let upstream = match *verdict {
            "manager" => "yes",
            "yes" => "no",
            other => panic!("{names:?}: {other}"),
        };
        writeln!(table, "| {section} | {} | {permission} | {upstream} |", names.join(", ")).unwrap();
    }
    table
}

#[tokio::test]
async fn every_operation_has_its_documented_support() {
    let server = Server::alone(ApiConfig { upstream: Some(unreachable_upstream()), ..config() }).await;
    let unbacked = Server::start().await;
    let mut rows: Vec<Row> = Vec::new();
    for operation in operations() {
        let send = async || {
            let token = server.log_in("other").await; // some of the operations revoke it
            ApiResponse::of(server.bare(operation.method, &operation.filled_in()).bearer_auth(token)).await
        };
        let is_login = operation.path.starts_with("/security/user/authenticate") && operation.method != "DELETE";
        let response = if is_login {
            let login = server.bare(operation.method, operation.path).basic_auth(USER.0, Some(USER.1));
            ApiResponse::of(login.json(&serde_json::json!({}))).await
        } else {
            send().await
        };
        let verdict = verdict(&operation, &response);
        if verdict == "manager" {
            let response = unbacked.send(&format!("{} {}", operation.method, operation.filled_in())).await;
            assert_eq!(response.status, 200, "without an upstream manager, muster answers: {response:?}");
        }
        let name = format!("`{} {}`", operation.method, operation.path);
        let key = (operation.section, operation.permission, verdict);
        match rows.iter_mut().find(|row| row.0 == key) {
            Some((_, names)) => names.push(name),
            None => rows.push((key, vec![name])),
        }
    }
    server.stop().await;
    unbacked.stop().await;

    let table = table(&rows);
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/internals/wazuh-api-operations.md");
    let text = std::fs::read_to_string(&path).unwrap();
    let begin = text.find("| section |").unwrap_or(text.len());
    let documented = &text[begin..];
    if std::env::var_os(WRITE).is_some() {
        std::fs::write(&path, format!("{}{table}", &text[..begin])).unwrap();
        return;
    }
    assert_eq!(
        documented, table,
        "docs/internals/wazuh-api-operations.md is out of date: run this test with {WRITE}=1 and check the diff"
    );
}
