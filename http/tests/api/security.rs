//! Logins, tokens and permissions, and the users, roles, policies and rules behind them.

mod links;
mod lists;
pub(crate) mod login;
mod logout;
mod objects;
mod permission_sets;
pub(crate) mod permissions;
mod run_as;
mod settings;
mod strict_permissions;
mod tokens;
mod users;
mod wazuh_fixture;

use serde_json::{Value, json};

use crate::support::server::{Answer, Server};

impl Server {
    /// Creates an object and returns its id.
    pub(crate) async fn create(&self, path: &str, body: Value) -> u64 {
        let answer = self.send_json(&format!("POST {path}"), body).await;
        assert_eq!((answer.status.as_u16(), answer.error()), (200, 0), "{answer:?}");
        answer.items()[0]["id"].as_u64().unwrap()
    }

    pub(crate) async fn role(&self, name: &str) -> u64 {
        self.create("/security/roles", json!({"name": name})).await
    }

    pub(crate) async fn policy(&self, name: &str, effect: &str, actions: &[&str], resources: &[&str]) -> u64 {
        let policy = json!({"actions": actions, "resources": resources, "effect": effect});
        self.create("/security/policies", json!({"name": name, "policy": policy})).await
    }

    pub(crate) async fn rule_of(&self, name: &str) -> u64 {
        self.create("/security/rules", json!({"name": name, "rule": {"MATCH": {"definition": name}}})).await
    }

    /// Sends a request that must succeed.
    pub(crate) async fn done(&self, line: &str) -> Answer {
        let answer = self.send(line).await;
        assert_eq!((answer.status.as_u16(), answer.error()), (200, 0), "{line}: {answer:?}");
        answer
    }
}

/// Checks that the only item failed, with this code and id.
#[track_caller]
fn assert_fails(answer: &Answer, code: u64, id: impl Into<Value>, what: &str) {
    assert_eq!((answer.status.as_u16(), answer.error()), (200, 1), "{what}: {answer:?}");
    assert_eq!(failed(answer), [(code, vec![id.into()])], "{what}");
    assert!(answer.items().is_empty(), "{what}: {answer:?}");
}

/// Checks that the whole request was refused.
#[track_caller]
fn assert_refused(answer: &Answer, status: u16, code: Option<u64>, what: &str) {
    let told = answer.json().get("error").and_then(Value::as_u64);
    assert_eq!((answer.status.as_u16(), told), (status, code), "{what}: {answer:?}");
}

/// Returns the error codes and the unconverted ids of the failed items.
#[track_caller]
fn failed(answer: &Answer) -> Vec<(u64, Vec<Value>)> {
    let json = answer.json();
    let group = |group: &Value| (group["error"]["code"].as_u64().unwrap(), group["id"].as_array().unwrap().clone());
    json["data"]["failed_items"].as_array().unwrap_or_else(|| panic!("{answer:?}")).iter().map(group).collect()
}

#[track_caller]
fn ids(answer: &Answer) -> Vec<u64> {
    answer.items().iter().map(|item| item["id"].as_u64().unwrap()).collect()
}

#[track_caller]
fn total(answer: &Answer) -> u64 {
    answer.json()["data"]["total_affected_items"].as_u64().unwrap()
}
