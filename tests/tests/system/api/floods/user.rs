//! What a user can send to the API.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use muster_tests::PASSWORD;
use serde_json::{Value, json};

use super::flood::Flood;
use super::port::{Port, Request};

/// Just below the default of `api.max_body`.
const LARGE_BODY: usize = (10 << 20) - 100;

/// An operation of the OpenAPI document.
#[derive(Clone, Debug)]
struct Operation {
    method: String,
    /// Path with values for its parameters.
    path: String,
    /// Media type of the body, if it has one.
    media_type: Option<String>,
}

impl Operation {
    fn all() -> Vec<Self> {
        let document: Value = serde_json::from_str(&muster_http::openapi_document()).expect("the document is JSON");
        let mut operations = Vec::new();
        for (template, methods) in document["paths"].as_object().expect("the document has paths") {
            for (method, operation) in methods.as_object().expect("a path has operations") {
                let media_types = operation["requestBody"]["content"].as_object();
                operations.push(Self {
                    method: method.to_uppercase(),
                    path: template.split('/').map(with_value).collect::<Vec<_>>().join("/"),
                    media_type: media_types.and_then(|types| types.keys().next().cloned()),
                });
            }
        }
        operations
    }

    /// Returns whether the operation ends the token, and with it the other floods of the user.
    fn is_logout(&self) -> bool {
        self.method == "DELETE" && ["/security/user/authenticate", "/v1/token"].contains(&self.path.as_str())
    }
}

/// Replaces a parameter of a path with a valid value.
fn with_value(segment: &str) -> &str {
    match segment {
        "{agent_id}" => "002",
        "{group_id}" => "default",
        "{steering}" => "cancel",
        "{path}" | "{file_name}" | "{filename}" => "flood.xml",
        _ if segment.starts_with('{') => "1",
        _ => segment,
    }
}

fn login(name: &str) -> Request {
    let credentials = BASE64_STANDARD.encode(format!("{name}:{PASSWORD}"));
    Request::new("POST", "/security/user/authenticate?raw=true").with("authorization", &format!("Basic {credentials}"))
}

/// A user with a token.
pub(super) struct User {
    api: Port,
    name: &'static str,
    token: String,
}

impl User {
    pub(super) async fn log_in(api: &Port, name: &'static str) -> anyhow::Result<Arc<Self>> {
        let (status, token) = api.connect().await?.exchange(&login(name)).await?;
        let token = String::from_utf8(token)?;
        anyhow::ensure!(status == 200, "login: status {status}, {token}");
        Ok(Arc::new(Self { api: api.clone(), name, token }))
    }

    pub(super) fn request(&self, method: &str, path: &str) -> Request {
        Request::new(method, path).with("authorization", &format!("Bearer {}", self.token))
    }

    /// Returns a request for an operation, with a body of about `size` bytes if it takes one.
    fn request_for(&self, operation: &Operation, size: usize) -> Request {
        let request = self.request(&operation.method, &operation.path);
        match operation.media_type.as_deref() {
            None => request,
            Some(media_type @ "application/json") => {
                request.with_body(media_type, format!("{}{}", " ".repeat(size), json!({ "group_id": "flood" })))
            }
            Some(media_type) => {
                request.with_body(media_type, format!("<agent_config>{}</agent_config>", " ".repeat(size)))
            }
        }
    }

    /// Floods every operation, with small, large and unfinished bodies.
    pub(super) fn flood_operations(self: &Arc<Self>, flood: &mut Flood) {
        let mut operations = Operation::all();
        operations.retain(|operation| !operation.is_logout());
        let with_body: Vec<_> = operations.iter().filter(|operation| operation.media_type.is_some()).cloned().collect();

        let user = Arc::clone(self);
        flood.repeat("user: every operation", 0, move |number| {
            let (user, operation) = (Arc::clone(&user), operations[number % operations.len()].clone());
            async move { user.api.send(&user.request_for(&operation, 0)).await.map(|(status, _)| (status, ())) }
        });
        for (name, held, missing) in [("user: unfinished bodies", 100, 1), ("user: large bodies", 0, 0)] {
            let (user, with_body) = (Arc::clone(self), with_body.clone());
            flood.repeat(name, held, move |number| {
                let (api, request) =
                    (user.api.clone(), user.request_for(&with_body[number % with_body.len()], LARGE_BODY));
                async move { api.begin(&request, missing).await }
            });
        }
        let user = Arc::clone(self);
        flood.repeat("user: changes without an effect", 0, move |number| {
            let user = Arc::clone(&user);
            async move {
                let (mut connection, mut status) = (user.api.connect().await?, 0);
                for key in 0..20 {
                    let request = user.request("DELETE", "/groups?groups_list=all");
                    (status, _) =
                        connection.exchange(&request.with("idempotency-key", &format!("{number}-{key}"))).await?;
                    if status != 200 {
                        break;
                    }
                }
                Ok((status, ()))
            }
        });
    }

    /// Takes all connections that the user can get. Most of its other requests are then refused at once.
    pub(super) fn flood_connections(&self, flood: &mut Flood) {
        // More than the defaults of `api.max_connections` and `api.max_watchers`.
        for (name, held, request) in [
            ("user: idle connections", 5_000, self.request("GET", "/security/users/me")),
            ("user: watches", 1_500, self.request("GET", "/v1/watch")),
            ("user: logins", 0, login(self.name)),
        ] {
            let api = self.api.clone();
            flood.repeat(name, held, move |_| {
                let (api, request) = (api.clone(), request.clone());
                async move { api.send(&request).await }
            });
        }
    }

    /// Sends the logouts, or all other operations, once. The node must handle each of them.
    pub(super) async fn try_operations(&self, logouts: bool) {
        for operation in Operation::all().iter().filter(|operation| operation.is_logout() == logouts) {
            let (status, _) = self.api.send(&self.request_for(operation, 0)).await.expect("the node responds");
            assert!(status != 500 && (logouts || status != 429), "{operation:?}: status {status}");
        }
    }
}
