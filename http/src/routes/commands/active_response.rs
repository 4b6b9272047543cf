//! `PUT /active-response`

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_control::{ActiveResponse, AlertText, CommandKind, InvalidText, ResponseName, Shared, ShortText};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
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
    /// Alert that the program receives.
    alert: Option<Alert>,
}

/// Content of the alert that the program receives.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Alert {
    /// Field `data` of the alert.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Map<String, Value>>,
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
    let mut response = response(body)?;
    response.command = response.name_with_timeout(app.replica().view().control.ar_conf()).unwrap_or(response.command);
    let active_response = Some(Shared::new(response));
    let spec = CommandSpec { kind: CommandKind::ActiveResponse, active_response };
    to_agents(&app, writer, (spec, MESSAGES), list).await
}

/// Checks the request and converts it.
///
/// # Errors
/// If agents cannot receive the command, or if it is too large for the log.
fn response(body: Body) -> Result<ActiveResponse, Problem> {
    let command: ResponseName = body.command.parse().map_err(schema)?;
    // Which non-ASCII characters are letters depends on the Unicode version, so the state machine does not check this.
    if body.command.chars().any(|c| !c.is_ascii() && !c.is_alphanumeric()) {
        return Err(Problem::schema("not a valid active response: the name contains non-ASCII characters"));
    }
    let arguments: Result<Vec<ShortText>, Problem> = body.arguments.iter().map(|argument| parse(argument)).collect();
    let alert = body.alert.map(|alert| {
        let text = serde_json::to_string(&alert).map_err(|error| Problem::internal(&error))?;
        text.parse::<AlertText>().map_err(schema)
    });
    let response = ActiveResponse { command, arguments: arguments?, alert: alert.transpose()? };
    if response.len() > ActiveResponse::MAX_BYTES {
        let limit = ActiveResponse::MAX_BYTES;
        return Err(Problem::schema(format!("arguments and alert are larger than {limit} bytes together")));
    }
    Ok(response)
}

/// Agents read arguments as zero-terminated strings and log them by line.
fn parse(argument: &str) -> Result<ShortText, Problem> {
    if argument.contains(char::is_control) {
        return Err(Problem::schema("an argument must not contain control characters"));
    }
    argument.parse().map_err(schema)
}

fn schema(error: InvalidText) -> Problem {
    Problem::schema(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> Option<ActiveResponse> {
        serde_json::from_str(json).ok().and_then(|body| response(body).ok())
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
            r#"{"command": "!x", "arguments": ["a\n"]}"#,
            r#"{"command": "!x", "arguments": ["a\u0000"]}"#,
            r#"{"command": "!x", "alert": []}"#,
            r#"{"command": "!x", "alert": {"rule": 1}}"#,
            r#"{"command": "!x", "alert": {"data": "a"}}"#,
        ] {
            assert!(read(refused).is_none(), "{refused}");
        }
    }

    #[test]
    fn arguments_and_alert_have_a_size_limit() {
        let of = |arguments: usize, bytes: usize| {
            let arguments = vec!["x".repeat(bytes); arguments];
            response(Body { command: "!x".to_owned(), arguments, alert: None })
        };
        assert!(of(8, 1024).is_ok());
        assert!(of(9, 1024).is_err());
        assert!(of(1, 1025).is_err());
    }
}
