//! Messages to `/control`: startup, notify and shutdown (`docs/internals/agent-protocol-5.md`, section 3).

use muster_control::{AgentVersion, GroupName};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::group_files::config_token;
use super::json_text;
use super::request_error::RequestError;
use super::settings::Settings;
use super::task::Task;

/// Message of an agent about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlMessage {
    /// The agent wants its settings. It is no proof of a restart, because agents also send it after a change of the
    /// settings.
    Startup(AgentVersion),
    /// The agent is alive. It sends this every 10 s.
    Notify(Report),
    /// The agent stops.
    Shutdown,
}

/// Information in a notify message. An agent may leave out any part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Version of the agent.
    pub version: Option<AgentVersion>,
    /// Machine of the agent.
    pub host: Host,
}

/// Machine of an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Host {
    /// Host name.
    #[serde(deserialize_with = "if_readable")]
    pub hostname: Option<String>,
    /// Processor architecture.
    #[serde(deserialize_with = "if_readable")]
    pub architecture: Option<String>,
    /// Address of the interface that the agent uses.
    #[serde(deserialize_with = "if_readable")]
    pub ip: Option<String>,
    /// Operating system.
    #[serde(deserialize_with = "or_default")]
    pub os: HostSystem,
}

/// Operating system of an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct HostSystem {
    /// Full name.
    #[serde(deserialize_with = "if_readable")]
    pub name: Option<String>,
    /// Version.
    #[serde(deserialize_with = "if_readable")]
    pub version: Option<String>,
    /// Short name, such as `debian`.
    #[serde(deserialize_with = "if_readable")]
    pub platform: Option<String>,
    /// Family, such as `linux`.
    #[serde(rename = "type", deserialize_with = "if_readable")]
    pub family: Option<String>,
}

#[derive(Deserialize)]
struct Message {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default, deserialize_with = "if_readable")]
    version: Option<String>,
    #[serde(default, deserialize_with = "or_default")]
    agent: AgentMember,
    #[serde(default, deserialize_with = "or_default")]
    host: Host,
}

#[derive(Default, Deserialize)]
struct AgentMember {
    version: String,
}

impl ControlMessage {
    /// Parses a decoded body.
    ///
    /// Unknown members are ignored. Information about the machine that cannot be read counts as missing, because an
    /// agent whose notify messages are refused would get no commands.
    ///
    /// # Errors
    /// [`RequestError::InvalidMessage`] with the word for the agent's log.
    pub fn parse(body: &[u8]) -> Result<Self, RequestError> {
        let message: Message = json_text::parse(body).map_err(|error| {
            RequestError::InvalidMessage(if error.is_data() { "invalid_body" } else { "invalid_json" })
        })?;
        match message.kind.as_str() {
            "startup" => {
                let version = message.version.and_then(|version| version.parse().ok());
                version.map(Self::Startup).ok_or(RequestError::InvalidMessage("invalid_version"))
            }
            "notify" => Ok(Self::Notify(Report { version: message.agent.version.parse().ok(), host: message.host })),
            "shutdown" => Ok(Self::Shutdown),
            _ => Err(RequestError::InvalidMessage("unknown_message_type")),
        }
    }
}

/// Reads a value, or returns `None` if it has another type.
fn if_readable<'de, D: Deserializer<'de>, T: DeserializeOwned>(value: D) -> Result<Option<T>, D::Error> {
    Value::deserialize(value).map(|value| serde_json::from_value(value).ok())
}

/// Reads a value, or returns the default if it has another type.
fn or_default<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(value: D) -> Result<T, D::Error> {
    if_readable(value).map(Option::unwrap_or_default)
}

/// Returns the response to a startup.
pub fn startup_response(groups: &[GroupName], settings: &Settings) -> Value {
    let mut response = json!(settings);
    response["agent"] = json!({ "groups": names(groups) });
    response
}

/// Response to a notify message.
#[derive(Clone, Copy, Debug)]
pub struct NotifyResponse<'a> {
    /// Groups of the agent, in order of priority.
    pub groups: &'a [GroupName],
    /// Hash of the agent's files, from [`config_hash`](super::config_hash). `None` if its groups have no files.
    pub config_hash: Option<&'a str>,
    /// Settings of the cluster.
    pub settings: &'a Settings,
    /// Commands without proof yet.
    pub tasks: &'a [Task],
}

impl NotifyResponse<'_> {
    /// Returns the JSON of the response.
    ///
    /// Without files, the hash is an empty text. Any other text would make the agent wait for files, and collect
    /// nothing until then.
    pub fn to_json(&self) -> Value {
        // With the offset 0, the agent never asks for a vulnerability scan.
        self.to_json_with(0, Vec::new())
    }

    /// Returns the JSON of the response, with the offset of the vulnerability feed and the tasks of a manager.
    pub fn to_json_with(&self, feed_offset: u64, manager_tasks: Vec<Value>) -> Value {
        json!({
            "agent": {
                "groups": names(self.groups),
                "config_token": config_token(self.groups),
                "config_hash": self.config_hash.unwrap_or_default(),
            },
            // The agent requests the authority again only if this number grows.
            "ca_generation": 0,
            "settings_hash": self.settings.hash(),
            "tasks": self.tasks.iter().map(Task::to_json).chain(manager_tasks).collect::<Vec<_>>(),
            "vd_feed_offset": feed_offset,
        })
    }
}

fn names(groups: &[GroupName]) -> Vec<&str> {
    groups.iter().map(GroupName::as_str).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trap_11_an_agent_without_files_gets_an_empty_hash() {
        let settings = Settings::new("muster");
        let response = NotifyResponse { groups: &[], config_hash: None, settings: &settings, tasks: &[] }.to_json();
        assert_eq!(
            (&response["agent"]["config_hash"], &response["agent"]["config_token"]),
            (&json!(""), &json!("default"))
        );
    }

    fn error(body: &str) -> &'static str {
        match ControlMessage::parse(body.as_bytes()) {
            Err(RequestError::InvalidMessage(word)) => word,
            other => panic!("{body}: {other:?}"),
        }
    }

    #[test]
    fn a_message_that_can_not_be_read_is_refused_with_the_reason() {
        assert_eq!(error("{"), "invalid_json");
        assert_eq!(error("[]"), "invalid_body");
        assert_eq!(error("{}"), "invalid_body");
        assert_eq!(error(r#"{"type":"hello"}"#), "unknown_message_type");
        assert_eq!(error(r#"{"type":"startup"}"#), "invalid_version");
        assert_eq!(error(r#"{"type":"startup","version":"new"}"#), "invalid_version");
    }

    #[test]
    fn notify_is_accepted_with_any_host_information() {
        for body in [
            r#"{"type":"notify"}"#,
            r#"{"type":"notify","agent":7,"host":[]}"#,
            r#"{"type":"notify","agent":{"version":null},"host":{"hostname":{},"os":"linux"},"more":1}"#,
        ] {
            assert_eq!(ControlMessage::parse(body.as_bytes()), Ok(ControlMessage::Notify(Report::default())), "{body}");
        }
        let body = br#"{"type":"notify","host":{"hostname":"web-01","ip":null,"os":{"type":"linux","name":1}}}"#;
        let Ok(ControlMessage::Notify(report)) = ControlMessage::parse(body) else { panic!("not read") };
        assert_eq!(report.host.hostname.as_deref(), Some("web-01"));
        assert_eq!((report.host.ip, report.host.os.name), (None, None));
        assert_eq!(report.host.os.family.as_deref(), Some("linux"));
    }
}
