//! Translates active responses for Wazuh 5.x agents (`docs/internals/agent-protocol-5.md`, section 6.3).
//!
//! Clients name the address or the account as for earlier agents: in the alert, or in the arguments.

use std::net::IpAddr;

use muster_control::{ActiveResponse, Agent, Command, Control, ResponseProgram};
use muster_wazuh::v5::Response;
use serde_json::Value;

/// Places of the address in an alert. That of Wazuh 5.x is the first one.
const ADDRESSES: [&str; 3] = ["/data/source/ip", "/data/srcip", "/data/src_ip"];

/// Places of the account in an alert. That of Wazuh 5.x is the first one.
const ACCOUNTS: [&str; 3] = ["/data/user/name", "/data/dstuser", "/data/srcuser"];

/// Arguments that mean "no value" for earlier agents.
const EMPTY: [&str; 3] = ["", "-", "null"];

/// Prefix of a message that an analysis daemon wrote for the active response of earlier agents.
const EXECD: &[u8] = b"#!-execd ";

/// Input of an active response.
struct Input {
    /// The alert, or `null`.
    alert: Value,
    arguments: Vec<String>,
}

/// Returns what an agent has to run for a command. If a rule triggered it, it can contain several messages for the agent.
/// Empty if it has no content any more, or if the agent does not have the program.
pub(super) fn responses(control: &Control, command: &Command, agent: &Agent) -> Vec<Response> {
    let Some(active_response) = command.head.active_response() else { return Vec::new() };
    let (program, inputs) = match command.head.triggered() {
        None => (active_response.program(control.ar_conf()), vec![Input::of_command(active_response)]),
        Some(triggered) => {
            let inputs = triggered.payloads_for(agent.id).filter_map(Input::of_message);
            (active_response.triggered_program(control.ar_conf()), inputs.collect())
        }
    };
    let Ok(program) = program else { return Vec::new() };
    inputs.iter().map(|input| translated(input, program, agent)).collect()
}

impl Input {
    fn of_command(active_response: &ActiveResponse) -> Self {
        let alert = active_response.alert.as_ref().and_then(|text| serde_json::from_str(text.as_str()).ok());
        let arguments = active_response.arguments.iter().map(ToString::to_string).collect();
        Self { alert: alert.unwrap_or_default(), arguments }
    }

    /// Reads a message for earlier agents (`docs/internals/agent-protocol.md`, section 4.7): a JSON object, or the words `NAME USER
    /// ADDRESS ...`. Returns `None` if it is not for their active response.
    fn of_message(payload: &[u8]) -> Option<Self> {
        let text = payload.strip_prefix(EXECD)?;
        // Agents ignore what follows the object.
        let message = serde_json::Deserializer::from_slice(text).into_iter::<Value>().next();
        let Some(Ok(Value::Object(mut message))) = message else {
            let words = str::from_utf8(text).ok()?.split_ascii_whitespace();
            return Some(Self { alert: Value::Null, arguments: words.skip(1).take(2).map(str::to_owned).collect() });
        };
        let mut parameters = message.remove("parameters").unwrap_or_default();
        let alert = parameters.get_mut("alert").map(Value::take).unwrap_or_default();
        let arguments = parameters["extra_args"].as_array().into_iter().flatten();
        Some(Self { alert, arguments: arguments.filter_map(Value::as_str).map(str::to_owned).collect() })
    }
}

fn translated(Input { alert, arguments }: &Input, program: ResponseProgram<'_>, agent: &Agent) -> Response {
    let member = |pointers: [&str; 3]| pointers.into_iter().find_map(|pointer| alert.pointer(pointer)?.as_str());
    let address = |text: &str| text.parse::<IpAddr>().ok();
    // Earlier agents get the account as the first argument, and the address as the second one.
    let account = arguments.first().map(String::as_str);
    let account = account.filter(|first| !EMPTY.contains(first) && address(first).is_none());
    Response {
        executable: program.executable.to_owned(),
        undo_after: program.undo_after,
        source: member(ADDRESSES).and_then(address).or_else(|| arguments.iter().find_map(|text| address(text))),
        user: member(ACCOUNTS).or(account.filter(|_| program.executable == "disable-account")).map(str::to_owned),
        arguments: (!arguments.is_empty()).then(|| arguments.join(" ")),
        agent: (agent.id, agent.name.clone()),
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{AgentId, Change, ChangeId, EnrollAgent, Entry, FeatureLevel, LogIndex, Timestamp};
    use serde_json::json;

    use super::*;

    /// Returns the address, the account and the arguments in the task for the agent `web-01`.
    fn translate(
        name: &str,
        arguments: &[&str],
        alert: Option<&Value>,
    ) -> (Option<String>, Option<String>, Option<String>) {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        let change = Change::EnrollAgent(EnrollAgent::new("web-01".parse().unwrap(), "00".repeat(32).parse().unwrap()));
        let (index, timestamp, change_id) = (LogIndex::new(1), Timestamp::default(), ChangeId::new([0; 16]));
        control.apply(&Entry { index, timestamp, change_id, fingerprint: 0, change });
        let agent = control.agents().get(AgentId::new(1)).unwrap();
        let active_response = ActiveResponse {
            command: name.parse().unwrap(),
            arguments: arguments.iter().map(|argument| argument.parse().unwrap()).collect(),
            alert: alert.map(|alert| alert.to_string().parse().unwrap()),
        };
        let response = translated(
            &Input::of_command(&active_response),
            active_response.program(control.ar_conf()).unwrap(),
            agent,
        );
        assert_eq!((response.agent.0, response.agent.1.as_str()), (AgentId::new(1), "web-01"));
        (response.source.map(|address| address.to_string()), response.user, response.arguments)
    }

    #[test]
    fn address_and_account_are_read_from_4_x_fields() {
        let text = |text: &str| Some(text.to_owned());
        let address = text("198.51.100.7");
        for alert in [json!({ "srcip": "198.51.100.7" }), json!({ "source": { "ip": "198.51.100.7" } })] {
            let alert = json!({ "data": alert });
            assert_eq!(translate("!block-ip", &[], Some(&alert)), (address.clone(), None, None), "{alert}");
        }
        let arguments = ["-", "198.51.100.7"];
        assert_eq!(translate("!block-ip", &arguments, None), (address, None, text("- 198.51.100.7")));
        let alert = json!({ "data": { "dstuser": "eve", "srcip": "unknown" } });
        assert_eq!(translate("!disable-account", &[], Some(&alert)), (None, text("eve"), None));
        assert_eq!(translate("disable-account60", &["eve"], None), (None, text("eve"), text("eve")));
        assert_eq!(translate("!own.sh", &["--all"], None), (None, None, text("--all")));
    }

    #[test]
    fn the_messages_of_an_analysis_daemon_are_read_in_both_formats() {
        let read = |payload: &str| Input::of_message(payload.as_bytes()).map(|input| (input.alert, input.arguments));
        let json = r#"#!-execd {"command":"own0","parameters":{"extra_args":["-v"],"alert":{"id":"1"}}} - null"#;
        assert_eq!(read(json), Some((json!({ "id": "1" }), vec!["-v".to_owned()])));
        let words = ["-", "10.0.0.9"].map(str::to_owned).to_vec();
        assert_eq!(read("#!-execd firewall-drop0 - 10.0.0.9 1577.42 5712"), Some((Value::Null, words)));
        assert_eq!(read("#!-execd {}"), Some((Value::Null, vec![])));
        assert_eq!(read("#!-syscheck restart"), None);
    }
}
