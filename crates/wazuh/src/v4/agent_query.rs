//! Read-only requests to agents, and their replies (`docs/internals/agent-protocol.md`, section 4.6).
//!
//! Replies of a 4.14.7 agent:
//!
//! ```text
//! agent getconfig client           ok {"client":{"notify_time":20,"server":[{"address":...}],...}}
//! agent getconfig labels           ok {"labels":[]}                  also: buffer, internal
//! agent getstate                   {"error":0,"data":{"status":"connected",...}}
//! com getconfig active-response    ok  {"active-response":{"disabled":"no"}}
//! logcollector getconfig localfile ok {"localfile":[...]}            without files: ok {}
//! logcollector getstate            {"error":1,"data":{},"message":"Statistics unavailable"} in the first minute
//! wmodules getconfig wmodules      ok {"wmodules":[...]}
//! upgrade x                        {"error":2,"message":"Command not found","data":[]}
//! com lock_restart                 err Invalid timeout
//! unknown section                  err Could not get requested section
//! unknown command                  err Unrecognized command
//! missing component                err No such file or directory
//! stopped component                err Connection refused
//! ```
//!
//! Other errors are `err Too many requests`, `err Internal error` and `err Disconnected`. If a state contains
//! `"remaining":true`, `getstate next` returns the next page. This is not confirmed with a real agent.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use muster_control::{CollectorProcess, Daemon, ShortText};
use serde_json::Value;

use super::request_number::RequestNumber;
use super::to_agent::{Component, ToAgent};

/// Longest name of a configuration section, in bytes.
const SECTION_MAX: usize = 32;

/// A read-only request to a component of an agent.
///
/// It can only be created from a known component and a section that is a single plain word. Agents use the component as
/// a path and the rest as a command, so no query can restart an agent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AgentQuery {
    component: Component,
    section: Option<Box<str>>,
    is_next_page: bool,
}

/// Error for an unknown component or an invalid section.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidQuery {
    /// The component does not exist.
    #[error("unknown agent component")]
    Component,
    /// The section is not a word of 1 to 32 characters from `a-z`, `-` and `_`.
    #[error("configuration section must have 1 to 32 of the characters a-z, - and _")]
    Section,
}

impl AgentQuery {
    /// Creates a query for a section of a component's configuration.
    ///
    /// # Errors
    /// If the section is not a single plain word.
    pub fn config(component: Component, section: &str) -> Result<Self, InvalidQuery> {
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || b"-_".contains(&byte);
        if (1..=SECTION_MAX).contains(&section.len()) && section.bytes().all(is_plain) {
            Ok(Self { component, section: Some(section.into()), is_next_page: false })
        } else {
            Err(InvalidQuery::Section)
        }
    }

    /// Creates a query for the state of a component.
    pub fn state(component: Component) -> Self {
        Self { component, section: None, is_next_page: false }
    }

    /// Creates a query that shows whether a daemon runs. Its reply is short with every configuration, and a daemon also
    /// gives it if its function is disabled.
    pub fn probe(daemon: Daemon) -> Self {
        let component = match daemon {
            Daemon::Execd => Component::Com,
            Daemon::Syscheckd => Component::Syscheck,
            Daemon::Logcollector => Component::Logcollector,
            Daemon::Modulesd => Component::Wmodules,
        };
        Self { component, section: Some("internal".into()), is_next_page: false }
    }

    /// Creates the query for the settings of the agent's connection, which include its profile.
    pub fn client_settings() -> Self {
        Self { component: Component::Agent, section: Some("client".into()), is_next_page: false }
    }

    /// Returns the query for the next page of a component's state. Configuration has no pages.
    #[must_use]
    pub fn next_page(self) -> Self {
        Self { is_next_page: self.section.is_none(), ..self }
    }

    /// Returns whether the query is for the next page of a state.
    pub fn is_next_page(&self) -> bool {
        self.is_next_page
    }

    /// Creates a query from the name of the component, and the section if the query is for configuration.
    ///
    /// # Errors
    /// If the component is unknown or the section is invalid.
    pub fn read(component: &str, section: Option<&str>) -> Result<Self, InvalidQuery> {
        let component = component.parse()?;
        section.map_or_else(|| Ok(Self::state(component)), |section| Self::config(component, section))
    }

    /// Returns the component that replies.
    pub fn component(&self) -> Component {
        self.component
    }

    /// Returns the configuration section. `None` means the component's state.
    pub fn section(&self) -> Option<&str> {
        self.section.as_deref()
    }

    /// Returns the payload of the request.
    pub fn encode(&self, number: RequestNumber<'_>) -> Vec<u8> {
        let command = match &self.section {
            Some(section) => Cow::Owned(format!("getconfig {section}")),
            None if self.is_next_page => Cow::Borrowed("getstate next"),
            None => Cow::Borrowed("getstate"),
        };
        ToAgent::request(number, self.component, command.as_bytes()).encode()
    }
}

impl FromStr for Component {
    type Err = InvalidQuery;

    fn from_str(word: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|component| component.as_str() == word).ok_or(InvalidQuery::Component)
    }
}

impl fmt::Display for AgentQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.component.as_str(), self.section().unwrap_or("state"))
    }
}

/// Reply of an agent to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AgentQueryReply<'a> {
    /// The requested data. Agents send JSON.
    Given(&'a [u8]),
    /// The component does not know the section or the command.
    Unknown(Cow<'a, str>),
    /// The component is missing or cannot reply.
    Failed(Cow<'a, str>),
}

impl<'a> AgentQueryReply<'a> {
    /// Parses the body of a reply. It cannot fail: text without `ok` or `err` at its start is data.
    pub fn parse(body: &'a [u8]) -> Self {
        // `com` writes two spaces after `ok`, other components one.
        if let Some(given) = body.strip_prefix(b"ok ") {
            return Self::Given(given.trim_ascii());
        }
        let Some(text) = body.strip_prefix(b"err ") else { return Self::Given(body.trim_ascii()) };
        let text = String::from_utf8_lossy(text.trim_ascii());
        let is_unknown = ["Could not get requested section", "Unrecognized command"].iter().any(|known| text == *known);
        if is_unknown { Self::Unknown(text) } else { Self::Failed(text) }
    }

    /// Returns whether the daemon of the component runs, if the reply shows this.
    pub fn is_running(&self) -> Option<bool> {
        match self {
            Self::Given(_) | Self::Unknown(_) => Some(true),
            Self::Failed(text) => {
                matches!(&**text, "Connection refused" | "No such file or directory").then_some(false)
            }
        }
    }

    /// Returns whether this reply to `agent getconfig client` says that the agent stores new group files without
    /// loading them.
    pub fn ignores_new_files(&self) -> bool {
        let Self::Given(body) = self else { return false };
        let settings: Value = serde_json::from_slice(body).unwrap_or_default();
        ["auto_restart", "remote_conf"].into_iter().any(|name| settings["client"][name] == "no")
    }

    /// Returns the profile in this reply to `agent getconfig client`. Filters compare with `-` if the agent has none.
    pub fn profile(&self) -> Option<ShortText> {
        let Self::Given(body) = self else { return None };
        let settings: Value = serde_json::from_slice(body).ok()?;
        let profile = settings["client"].as_object()?.get("config-profile").and_then(Value::as_str);
        Some(ShortText::truncated(profile.unwrap_or("-")))
    }

    /// Returns what this reply to `logcollector getstate` says about the process.
    pub fn collector_process(&self) -> CollectorProcess {
        let Self::Given(body) = self else {
            return if self.is_running() == Some(false) {
                CollectorProcess::Stopped
            } else {
                CollectorProcess::Unknown
            };
        };
        // The first page of long statistics is not complete JSON. The period since the start comes first.
        let text = String::from_utf8_lossy(body);
        let start = text.split_once(r#""start":""#).and_then(|(_, rest)| rest.split_once('"')).unwrap_or_default().0;
        match start.replace(['-', ' ', ':'], "").parse() {
            Ok(start) => CollectorProcess::Started(start),
            Err(_) if text.contains("Statistics unavailable") => CollectorProcess::WithoutStatistics,
            Err(_) => CollectorProcess::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_is_a_request_with_component_and_command() {
        let number = RequestNumber::new("q1-0000000a").unwrap();
        for (query, payload) in [
            (AgentQuery::config(Component::Agent, "client").unwrap(), "#!-req q1-0000000a agent getconfig client"),
            (
                AgentQuery::config(Component::Com, "active-response").unwrap(),
                "#!-req q1-0000000a com getconfig active-response",
            ),
            (AgentQuery::state(Component::Logcollector), "#!-req q1-0000000a logcollector getstate"),
            (AgentQuery::state(Component::Logcollector).next_page(), "#!-req q1-0000000a logcollector getstate next"),
            (
                AgentQuery::config(Component::Agent, "client").unwrap().next_page(),
                "#!-req q1-0000000a agent getconfig client",
            ),
        ] {
            assert_eq!(String::from_utf8(query.encode(number)).unwrap(), payload);
        }
    }

    #[test]
    fn trap_4_6_unknown_component_is_rejected() {
        for component in ["../sockets/com", "com restart", "Agent", "", "execd", "analysis", "agent\n"] {
            assert_eq!(AgentQuery::read(component, Some("client")), Err(InvalidQuery::Component), "{component:?}");
        }
        for section in ["", "client x", "../x", "a\n", "CLIENT", "ä", &"x".repeat(33)] {
            assert_eq!(AgentQuery::read("agent", Some(section)), Err(InvalidQuery::Section), "{section:?}");
        }
        for component in Component::ALL {
            assert_eq!(AgentQuery::read(component.as_str(), None), Ok(AgentQuery::state(component)));
        }
    }

    #[test]
    fn only_a_closed_socket_shows_a_stopped_daemon() {
        for (body, expected) in [
            ("ok {}", Some(true)),
            ("err Could not get requested section", Some(true)),
            ("err Connection refused", Some(false)),
            ("err No such file or directory", Some(false)),
            ("err Too many requests", None),
        ] {
            assert_eq!(AgentQueryReply::parse(body.as_bytes()).is_running(), expected, "{body}");
        }
    }

    #[test]
    fn replies_of_real_agents_are_classified() {
        let given = |body: &'static [u8]| AgentQueryReply::Given(body);
        for (body, expected) in [
            (&b"ok {\"labels\":[]}"[..], given(b"{\"labels\":[]}")),
            (b"ok  {\"active-response\":{\"disabled\":\"no\"}}", given(b"{\"active-response\":{\"disabled\":\"no\"}}")),
            (b"ok ", given(b"")),
            (b"{\"error\":0,\"data\":{}}", given(b"{\"error\":0,\"data\":{}}")),
            (
                b"err Could not get requested section",
                AgentQueryReply::Unknown("Could not get requested section".into()),
            ),
            (b"err Unrecognized command", AgentQueryReply::Unknown("Unrecognized command".into())),
            (b"err No such file or directory", AgentQueryReply::Failed("No such file or directory".into())),
            (b"err Connection refused", AgentQueryReply::Failed("Connection refused".into())),
            (b"err Too many requests", AgentQueryReply::Failed("Too many requests".into())),
            (b"", given(b"")),
        ] {
            assert_eq!(AgentQueryReply::parse(body), expected, "{}", String::from_utf8_lossy(body));
        }
    }

    #[test]
    fn statistics_show_the_process_of_the_collector() {
        let running = r#"{"error":0,"data":{"global":{"start":"2026-12-31 18:30:05","end":"2026-12-31 18:31:05"}}}"#;
        for (body, process) in [
            (running, CollectorProcess::Started(20_261_231_183_005)),
            (r#"{"error":1,"data":{},"message":"Statistics unavailable"}"#, CollectorProcess::WithoutStatistics),
            ("err Connection refused", CollectorProcess::Stopped),
            ("err Unrecognized command", CollectorProcess::Unknown),
            (&running[..70], CollectorProcess::Started(20_261_231_183_005)),
            (&running[..45], CollectorProcess::Unknown),
        ] {
            assert_eq!(AgentQueryReply::parse(body.as_bytes()).collector_process(), process, "{body}");
        }
    }

    #[test]
    fn agent_without_a_profile_differs_from_one_without_a_reply() {
        let bodies =
            [r#"ok {"client":{"config-profile":"debian, db"}}"#, r#"ok {"client":{}}"#, "ok {}", "err Disconnected"];
        let profiles = bodies.map(|body| AgentQueryReply::parse(body.as_bytes()).profile());
        assert_eq!(profiles, [Some("debian, db"), Some("-"), None, None].map(|text| text.map(ShortText::truncated)));
    }
}
