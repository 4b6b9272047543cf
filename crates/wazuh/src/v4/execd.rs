//! Commands for the active response of agents, in both formats (`docs/internals/agent-protocol.md`, section 4.7).
//!
//! An agent silently ignores a JSON command without the number `version`, the object `origin`, the text `command` or
//! the object `parameters`. The values in `origin` have no effect, and neither has text after the object. In the text
//! format, at least two words must follow the name. Agents of version 4.2.0 or later log an error for it.

use serde_json::json;

use super::inner::MAX_PAYLOAD;
use super::to_agent::ToAgent;

/// Default words of a command in the text format: user, address, alert and rule.
const PLACEHOLDERS: [&str; 4] = ["-", "null", "(from_the_server)", "(no_rule_id)"];

/// A program to run on the agent, with its input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExecdCommand<'a> {
    /// Name in the agent's command table, or `!` and a file name.
    pub command: &'a str,
    /// Arguments, in order.
    pub arguments: &'a [&'a str],
    /// Alert for the program, as a JSON object.
    pub alert: Option<&'a str>,
}

impl ExecdCommand<'_> {
    /// Returns the format for agents of version 4.2.0 or later: one JSON object.
    pub fn json(&self) -> Vec<u8> {
        let (command, arguments) = (json!(self.command), json!(self.arguments));
        let alert = self.alert.unwrap_or("{}");
        let origin = r#"{"module":"framework"}"#;
        let parameters = format!(r#"{{"extra_args":{arguments},"alert":{alert}}}"#);
        format!(r#"{{"version":1,"origin":{origin},"command":{command},"parameters":{parameters}}}"#).into_bytes()
    }

    /// Returns the text format for agents before version 4.2.0. The arguments replace the default words in order, and
    /// further arguments follow them. The format has no place for an alert. It has no quotes either, so an argument
    /// with a space or a line break becomes two words.
    pub fn text(&self) -> Vec<u8> {
        let rest = PLACEHOLDERS.iter().skip(self.arguments.len());
        let words: Vec<&str> = std::iter::once(&self.command).chain(self.arguments).chain(rest).copied().collect();
        words.join(" ").replace(char::is_control, " ").into_bytes()
    }

    /// Returns by how many bytes the command is too long for one message. The text format is always the shorter one.
    pub fn excess(&self) -> usize {
        ToAgent::Execd(&self.json()).encode().len().saturating_sub(MAX_PAYLOAD)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v4::ToAgent;

    const PLAIN: ExecdCommand<'_> = ExecdCommand { command: "restart-wazuh0", arguments: &[], alert: None };

    #[test]
    fn command_without_arguments_has_the_format_of_a_restart() {
        let ToAgent::Execd(restart) = ToAgent::EXECD_RESTART else { panic!("a command for execd") };
        let mut objects = serde_json::Deserializer::from_slice(restart).into_iter::<serde_json::Value>();
        let reference = objects.next().unwrap().unwrap();
        assert_eq!(serde_json::from_slice::<serde_json::Value>(&PLAIN.json()).unwrap(), reference);
        let old = ExecdCommand { command: "restart-ossec0", ..PLAIN };
        assert_eq!(ToAgent::Execd(&old.text()), ToAgent::EXECD_RESTART_OLD);
    }

    #[test]
    fn arguments_and_alert_are_included_and_quoted() {
        let order = ExecdCommand {
            command: r"!a\b",
            arguments: &["-", "a \"b\""],
            alert: Some(r#"{"data":{"srcip":"10.0.0.9"}}"#),
        };
        let object: serde_json::Value = serde_json::from_slice(&order.json()).unwrap();
        assert_eq!(object["command"], r"!a\b");
        assert_eq!(object["parameters"]["extra_args"], json!(["-", "a \"b\""]));
        assert_eq!(object["parameters"]["alert"], json!({"data": {"srcip": "10.0.0.9"}}));
    }

    #[test]
    fn text_format_puts_arguments_after_the_name() {
        let order =
            |arguments| String::from_utf8(ExecdCommand { command: "!x", arguments, alert: None }.text()).unwrap();
        assert_eq!(order(&["-", "10.0.0.9"]), "!x - 10.0.0.9 (from_the_server) (no_rule_id)");
        assert_eq!(order(&["a", "b", "c", "d", "e"]), "!x a b c d e");
    }
}
