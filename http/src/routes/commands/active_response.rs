//! `PUT /active-response`

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_control::{ActiveResponse, CommandKind, InvalidText, ResponseName, Shared};
use muster_wazuh::v4::ExecdCommand;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::{CommandSpec, Targets, to_agents};
use crate::app::App;
use crate::extract::body::Json;
use crate::extract::write_context::WriteContext;
use crate::request::params::Params;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::ResultMessages;
use crate::response::problem::Problem;

const MESSAGES: ResultMessages = ResultMessages {
    all: "Active response command was sent to all agents",
    some: "Active response command was not sent to some agents",
    none: "Active response command was not sent to any agent",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body {
    /// Name of a command in the command table. Its timeout may be left out if it has only one. With a leading `!`: name of a program on the agent.
    command: String,
    /// Arguments of the program.
    #[serde(default)]
    arguments: Vec<String>,
    /// Alert that the program receives: any object. The alert and the arguments must fit into one message of about 64 KiB.
    alert: Option<Map<String, Value>>,
}

/// Runs an active response on the listed agents, or on all active ones.
///
/// The state does not contain whether an agent has active responses disabled. The agent does not reply to the command
/// either, so its delivery ends in the stage "written".
pub(crate) async fn run(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(Targets(list)): Params<Targets>,
    Json(body): Json<Body>,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let active_response = Some(Shared::new(response(body, app.replica().view().control.ar_conf())?));
    let spec = CommandSpec { kind: CommandKind::ActiveResponse, active_response };
    to_agents(&app, writer, (spec, MESSAGES), list).await
}

/// Checks the request and converts it.
///
/// # Errors
/// If agents cannot receive the command.
fn response(body: Body, ar_conf: &[u8]) -> Result<ActiveResponse, Problem> {
    let command: ResponseName = body.command.parse().map_err(schema)?;
    // Which non-ASCII characters are letters depends on the Unicode version, so the state machine does not check this.
    if body.command.chars().any(|c| !c.is_ascii() && !c.is_alphanumeric()) {
        return Err(Problem::schema("not a valid active response: the name contains non-ASCII characters"));
    }
    let named = ActiveResponse { command, arguments: Vec::new(), alert: None };
    let command = named.name_with_timeout(ar_conf).unwrap_or(named.command);
    let arguments = Vec::from_iter(body.arguments.iter().map(String::as_str));
    if let Some(position) = arguments.iter().position(|argument| argument.contains('\0')) {
        return Err(Problem::schema(format!(
            "body: arguments[{position}]: the agent would cut it off at the NUL character"
        )));
    }
    let alert = body.alert.map(|alert| escape_controls(&Value::Object(alert).to_string()));
    check_length(ExecdCommand { command: command.as_str(), arguments: &arguments, alert: alert.as_deref() })?;
    let arguments = arguments.into_iter().map(str::parse).collect::<Result<_, _>>().map_err(schema)?;
    Ok(ActiveResponse { command, arguments, alert: alert.as_deref().map(str::parse).transpose().map_err(schema)? })
}

/// Refuses a command that does not fit into one message, and names its longest part.
fn check_length(command: ExecdCommand<'_>) -> Result<(), Problem> {
    let excess @ 1.. = command.excess() else { return Ok(()) };
    let longest = command.arguments.iter().enumerate().max_by_key(|(_, argument)| argument.len());
    let part = match longest.filter(|(_, argument)| Some(argument.len()) > command.alert.map(str::len)) {
        Some((position, _)) => format!("arguments[{position}]"),
        None => "alert".to_owned(),
    };
    Err(Problem::schema(format!(
        "body: {part}: the response is {excess} bytes too long for one 64 KiB message to the agent"
    )))
}

/// Escapes the control characters that JSON allows inside a string, because the log accepts none in an alert.
fn escape_controls(json: &str) -> String {
    json.chars().fold(String::with_capacity(json.len()), |mut text, character| {
        match character.is_control() {
            true => text += &format!("\\u{:04x}", u32::from(character)),
            false => text.push(character),
        }
        text
    })
}

fn schema(error: InvalidText) -> Problem {
    Problem::schema(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> Option<ActiveResponse> {
        serde_json::from_str(json).ok().and_then(|body| response(body, b"").ok())
    }

    #[test]
    fn commands_that_agents_cannot_parse_are_refused() {
        let whole = r#"{"command": "!x", "arguments": ["-", "a b"], "alert": {"data": {"a": [1]}}}"#;
        let response = read(whole).unwrap();
        assert_eq!(response.arguments.len(), 2);
        assert_eq!(response.alert.unwrap().as_str(), r#"{"data":{"a":[1]}}"#);
        assert!(read(r#"{"command": "restart-wazuh0"}"#).is_some());
        for refused in [
            r#"{}"#,
            r#"{"command": ""}"#,
            r#"{"command": "!../x"}"#,
            r#"{"command": "x y"}"#,
            r#"{"command": "!x", "custom": true}"#,
            r#"{"command": "!x", "arguments": "a"}"#,
            r#"{"command": "!x", "arguments": ["a\u0000"]}"#,
            r#"{"command": "!x", "alert": []}"#,
        ] {
            assert!(read(refused).is_none(), "{refused}");
        }
    }

    #[test]
    fn alert_keeps_its_fields_and_their_order() {
        let alert = r#"{"step":"block","address":"a\n\u0085","rule":{"level":10.0}}"#;
        assert_eq!(read(&format!(r#"{{"command": "!x", "alert": {alert}}}"#)).unwrap().alert.unwrap().as_str(), alert);
    }

    #[test]
    fn limit_is_one_message_and_counts_its_escapes() {
        let of = |arguments: Vec<String>| response(Body { command: "!x".to_owned(), arguments, alert: None }, b"");
        assert!(of(vec!["x".repeat(65_000)]).is_ok());
        let refusal = of(vec!["a".to_owned(), "\n".repeat(33_000)]).unwrap_err();
        assert!(refusal.detail().starts_with("body: arguments[1]: "), "{}", refusal.detail());
        assert!(of(vec![String::new(); 30_000]).is_err());
    }
}
