//! Logins, tokens and permissions, and the users, roles, policies and rules behind them.

mod api_keys;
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

use crate::support::server::{ApiResponse, Server};

impl Server {
    /// Creates an object and returns its id.
    pub(crate) async fn create(&self, path: &str, body: Value) -> u64 {
        let response = self.send_json(&format!("POST {path}"), body).await;
        assert_eq!((response.status.as_u16(), response.error()), (200, 0), "{response:?}");
        response.items()[0]["id"].as_u64().unwrap()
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
    pub(crate) async fn done(&self, line: &str) -> ApiResponse {
        let response = self.send(line).await;
        assert_eq!((response.status.as_u16(), response.error()), (200, 0), "{line}: {response:?}");
        response
    }
}

/// Checks that the only item failed, with this code and id.
#[track_caller]
fn assert_fails(response: &ApiResponse, code: u64, id: impl Into<Value>, what: &str) {
    assert_eq!((response.status.as_u16(), response.error()), (200, 1), "{what}: {response:?}");
    assert_eq!(failed(response), [(code, vec![id.into()])], "{what}");
    assert!(response.items().is_empty(), "{what}: {response:?}");
}

/// Checks that the whole request was refused.
#[track_caller]
fn assert_refused(response: &ApiResponse, status: u16, code: Option<u64>, what: &str) {
    let actual = response.json().get("error").and_then(Value::as_u64);
    assert_eq!((response.status.as_u16(), actual), (status, code), "{what}: {response:?}");
}

/// Returns the error codes and the unconverted ids of the failed items.
#[track_caller]
fn failed(response: &ApiResponse) -> Vec<(u64, Vec<Value>)> {
    let json = response.json();
    let group = |group: &Value| (group["error"]["code"].as_u64().unwrap(), group["id"].as_array().unwrap().clone());
    json["data"]["failed_items"].as_array().unwrap_or_else(|| panic!("{response:?}")).iter().map(group).collect()
}

#[track_caller]
fn ids(response: &ApiResponse) -> Vec<u64> {
    response.items().iter().map(|item| item["id"].as_u64().unwrap()).collect()
}

#[track_caller]
fn total(response: &ApiResponse) -> u64 {
    response.json()["data"]["total_affected_items"].as_u64().unwrap()
}
