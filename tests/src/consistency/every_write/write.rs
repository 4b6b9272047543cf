//! One write: the objects that it needs, its request, and the proof of its effect.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_control::CommandKind;
use muster_simulator::Fleet;
use serde_json::Value;

use super::DEADLINE;
use super::kinds::{Kind, OBJECTS, Proof};
use crate::{Api, ApiResponse, Cluster, PASSWORD, QUICK, RequestError, WriteOutcome, enroll, fleet_config, until};

/// A write with objects that no other write uses.
pub(super) struct Write {
    pub(super) kind: &'static Kind,
    has_key: bool,
    /// Source address on loopback. No other write has it, so it identifies the audit record.
    address: Ipv4Addr,
    variables: BTreeMap<&'static str, String>,
    /// Keeps the agent of a command connected.
    _agent: Option<Fleet>,
}

impl Write {
    /// Creates the objects of a write. `number` is unique in the cluster.
    pub(super) async fn prepare(cluster: &Cluster, kind: &'static Kind, has_key: bool, number: usize) -> Self {
        let name = format!("write-{number}");
        let mut variables =
            BTreeMap::from([("number", (1_000 * number).to_string()), ("password", PASSWORD.to_owned())]);
        variables.extend(["name", "import", "path"].map(|variable| (variable, name.clone())));
        let mut agent = None;
        if kind.needs_agent {
            let identities = enroll(cluster, &name, 1).await;
            let id = identities[0].id.clone();
            agent = Some(Fleet::launch(fleet_config(cluster, QUICK), identities));
            let node = until("the agent has reported its system", DEADLINE, async || {
                let agent =
                    read(cluster, &format!("/agents?agents_list={id}")).await["data"]["affected_items"][0].take();
                let is_ready = agent["status"] == "active" && agent["os"]["platform"].is_string();
                if is_ready { Ok(text(&agent["node_name"])) } else { Err(agent.to_string()) }
            });
            variables.extend([("node_id", node.await), ("agent_id", id)]);
        }
        let [high, low] = u16::try_from(number).expect("a cluster gets few writes").to_be_bytes();
        let mut write = Self { kind, has_key, address: Ipv4Addr::new(127, 1, high, low), variables, _agent: agent };
        write.create_objects(cluster, kind).await;
        write
    }

    /// Makes the changes that must precede a request of this kind, and sets its variables.
    async fn create_objects(&mut self, cluster: &Cluster, kind: &Kind) {
        if let Some(earlier) = kind.after {
            let response = self.perform(cluster, earlier).await;
            self.variables.extend(response.index.map(|index| ("change", index.to_string())));
        }
        let templates =
            [kind.operation, kind.query, kind.body, kind.content, kind.variable.unwrap_or_default().1].concat();
        for (variable, operation, pointer) in OBJECTS {
            if templates.contains(&format!("{{{variable}}}")) && !self.variables.contains_key(variable) {
                let body = self.perform(cluster, operation).await.body;
                let found = |pointer| text(body.pointer(pointer).unwrap_or_else(|| panic!("{pointer} in {body}")));
                self.variables.insert(variable, pointer.map_or_else(|| self.fill("{name}"), found));
            }
        }
        self.variables.extend(kind.variable.map(|(variable, value)| (variable, self.fill(value))));
        self.variables.insert("content", STANDARD.encode(self.fill(kind.content)));
    }

    /// Sends a request that prepares the write.
    async fn perform(&mut self, cluster: &Cluster, operation: &str) -> ApiResponse {
        let kind = Kind::of(operation);
        Box::pin(self.create_objects(cluster, kind)).await;
        let key = format!("{:x}", rand::random::<u64>());
        succeed(cluster, &self.line(kind), &self.fill(kind.body), kind.takes_key.then_some(&key)).await
    }

    fn fill(&self, template: &str) -> String {
        self.variables
            .iter()
            .fold(template.to_owned(), |text, (name, value)| text.replace(&format!("{{{name}}}"), value))
    }

    fn line(&self, kind: &Kind) -> String {
        self.fill(&[kind.operation, kind.query].concat())
    }

    /// Returns a client with an open connection and a valid token. It does not repeat a request after a 401.
    pub(super) async fn connect(&self, cluster: &Cluster, node: usize) -> Api {
        let certificate = std::fs::read_to_string(cluster.server_certificate()).expect("the certificate is readable");
        let client = cluster.api(node).with_source(self.address.into(), &certificate);
        until("the client is connected", DEADLINE, async || success(client.get("/").await)).await;
        client.keeping_token()
    }

    /// Sends the write once. Returns what the response says, and a unique description of request and response.
    pub(super) async fn send(&self, client: &Api) -> (WriteOutcome, String) {
        let (line, key) = (self.line(self.kind), self.has_key.then(|| self.fill("{name}")));
        let response = client.send_line(&line, &self.fill(self.kind.body), key.as_deref()).await;
        (
            WriteOutcome::claimed_by(&response),
            format!("{line} from {}, key {key:?}: {}", self.address, shown(&response)),
        )
    }

    /// Returns whether the write has had its effect.
    pub(super) async fn is_applied(&self, cluster: &Cluster) -> bool {
        match self.kind.proof {
            Proof::AuditRecord => {
                let path = format!("/v1/audit?address={}&result=done,partial,unchanged", self.address);
                read(cluster, &path).await["total"].as_u64().expect("the list has a total") > 0
            }
            Proof::Delivery => {
                let listed = read(cluster, &self.fill("/v1/agents/{agent_id}/deliveries")).await;
                listed["deliveries"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .any(|delivery| delivery["kind"] == CommandKind::ActiveResponse.as_str())
            }
            Proof::StoredPart => {
                let (line, key) =
                    (self.fill("POST /v1/ruleset/changes?import={import}&parts=1"), self.fill("{name}-proof"));
                until("the part is used or missing", DEADLINE, async || {
                    match cluster.api(0).send_line(&line, r#"{"edits": []}"#, Some(&key)).await {
                        Ok(response) if matches!(response.status, 202 | 409) => Ok(response.status == 202),
                        other => Err(shown(&other)),
                    }
                })
                .await
            }
        }
    }
}

/// Repeats a request until it succeeds.
pub(super) async fn succeed(cluster: &Cluster, line: &str, body: &str, key: Option<&str>) -> ApiResponse {
    until(line, DEADLINE, async || success(cluster.api(0).send_line(line, body, key).await)).await
}

/// Returns the body of a linearizable read.
pub(super) async fn read(cluster: &Cluster, path: &str) -> Value {
    succeed(cluster, &format!("GET {path}"), "", None).await.body
}

fn success(response: Result<ApiResponse, RequestError>) -> Result<ApiResponse, String> {
    match response {
        Ok(response) if response.is_success() => Ok(response),
        other => Err(shown(&other)),
    }
}

/// Describes a response in one line.
pub(super) fn shown(response: &Result<ApiResponse, RequestError>) -> String {
    match response {
        Ok(ApiResponse { status, body, .. }) => format!("{status} {}", text(body.get("detail").unwrap_or(body))),
        Err(error) => format!("{error:?}"),
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
