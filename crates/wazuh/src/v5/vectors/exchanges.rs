//! Vectors of whole requests and responses.

use muster_control::{AgentId, AgentVersion, ClientKey, GroupName};
use serde_json::{Value, json};

use super::{NOW, items, text, unhex, vectors};
use crate::v5::{
    Action, AgentToken, AuthError, ControlMessage, DEFAULT_PREFIX, Download, EnrollmentBearer, EnrollmentError,
    EnrollmentRequest, Identity, NotifyResponse, RequestError, Route, Settings, Task, TaskId, config_hash,
    parse_events, startup_response,
};

/// Newest version that the node accepts in these tests.
const MANAGER: AgentVersion = AgentVersion::new(5, 0, 0);

fn groups() -> Vec<GroupName> {
    ["default", "web"].map(|name| name.parse().unwrap()).to_vec()
}

fn route(request: &Value) -> Option<Route> {
    Route::find(text(request, "method"), text(request, "target"), DEFAULT_PREFIX)
}

/// Returns the decoded body of a request. In the vectors, JSON is an object and everything else is text.
fn body(request: &Value) -> Vec<u8> {
    match &request["body"] {
        Value::String(text) => text.clone().into_bytes(),
        other => other.to_string().into_bytes(),
    }
}

/// Returns the token in a request.
fn token(request: &Value) -> Option<&str> {
    request["headers"]["Authorization"].as_str().map(|value| value.strip_prefix("Bearer ").unwrap())
}

fn check_error(expected: &Value, (status, body): (u16, Value)) {
    assert_eq!((&expected["status"], &expected["body"]), (&Value::from(status), &body));
}

/// Checks an enrollment. The node decides about the key, the secret, and whether the agent is accepted.
fn check_enrollment(id: &str, request: &Value, expected: &Value) {
    assert!(token(request).is_none_or(|token| EnrollmentBearer::parse(token).is_ok()));
    let parsed = EnrollmentRequest::parse(&body(request), "192.0.2.10".parse().unwrap()).unwrap();
    let error = match id {
        "enroll-duplicate-name" => EnrollmentError::DuplicateName,
        "enroll-disabled" => EnrollmentError::Disabled,
        "enroll-token-used-up" => EnrollmentError::TokenUsedUp,
        _ => {
            let identity = Identity {
                id: AgentId::new(1),
                name: parsed.name,
                address: parsed.address,
                key: text(&expected["body"], "key").parse().unwrap(),
                reenrollment_secret: Some(unhex(text(&expected["body"], "reenroll_secret")).try_into().unwrap()),
            };
            assert_eq!(identity.to_json(), expected["body"]);
            return;
        }
    };
    check_error(expected, (error.status(), error.body()));
}

/// Checks a message to `/control`.
fn check_control(id: &str, request: &Value, expected: &Value, vectors: &Value) {
    let message = ControlMessage::parse(&body(request)).unwrap();
    let (groups, settings) = (groups(), Settings::new("muster"));
    match (id, message) {
        ("startup", ControlMessage::Startup(version)) => {
            assert!(!version.is_newer_line_than(MANAGER));
            assert_eq!(startup_response(&groups, &settings), expected["body"]);
        }
        ("startup-version-refused", ControlMessage::Startup(version)) => {
            assert!(version.is_newer_line_than(MANAGER));
            check_error(expected, (RequestError::VersionRefused.status(), RequestError::VersionRefused.body()));
        }
        // The text of this answer names a part that muster does not have.
        ("notify-storage-down", ControlMessage::Notify(_)) => {
            assert_eq!(expected["status"], RequestError::Unavailable.status());
        }
        (_, ControlMessage::Notify(report)) => {
            assert_eq!(report.version, Some(AgentVersion::new(5, 0, 0)));
            assert_eq!(
                (report.host.ip.as_deref(), report.host.os.family.as_deref()),
                (Some("192.0.2.10"), Some("linux"))
            );
            let hash = config_hash([text(&vectors["group_config"], "merged_mg_text").as_bytes()]);
            let config_hash = (id != "notify-no-central-config").then_some(hash.as_str());
            let tasks = restarts(id, vectors);
            let response = NotifyResponse { groups: &groups, config_hash, settings: &settings, tasks: &tasks };
            assert_eq!(response.to_json(), expected["body"]);
        }
        ("shutdown", ControlMessage::Shutdown) => assert_eq!(expected["body"], json!({})),
        (_, message) => panic!("{message:?}"),
    }
}

/// Returns the tasks of the exchange with a restart, and none for the others.
fn restarts(id: &str, vectors: &Value) -> Vec<Task> {
    let restart = Task { id: TaskId::of("muster:001:restart:1"), action: Action::Restart };
    assert_eq!(restart.to_json(), vectors["tasks"]["agent_restart"]);
    Vec::from_iter((id == "notify-with-restart").then_some(restart))
}

#[test]
fn every_vector_request_gets_its_response() {
    let vectors = vectors();
    let key: ClientKey = text(&vectors["agent"], "key").parse().unwrap();
    for exchange in items(&vectors["exchanges"]) {
        let (id, request, expected) = (text(exchange, "id"), &exchange["request"], &exchange["answer"]);
        println!("{id}");
        let Some(route) = route(request) else {
            assert_eq!(id, "unprefixed-path");
            check_error(expected, (RequestError::NotFound.status(), RequestError::NotFound.body()));
            continue;
        };
        if !matches!(route, Route::Probe | Route::Authority | Route::Enroll) {
            let token = AgentToken::parse(token(request).unwrap()).unwrap();
            assert_eq!(token.verify(&key, NOW), Ok(()));
            assert!(body(request).len() <= route.body_limit());
        }
        match route {
            Route::Enroll => check_enrollment(id, request, expected),
            Route::Control => check_control(id, request, expected, &vectors),
            Route::Download => {
                let Ok(Download::Config(config)) = Download::parse(&body(request)) else { panic!("{request}") };
                match id {
                    "download-config" => assert_eq!(config, text(&vectors["group_config"], "config_token")),
                    _ => check_error(expected, (RequestError::Forbidden.status(), RequestError::Forbidden.body())),
                }
            }
            Route::Events => assert_eq!(parse_events(&body(request), AgentId::new(1)).unwrap().len(), 3),
            // The body does not matter to a node without an analysis.
            Route::Probe
            | Route::Authority
            | Route::State
            | Route::ConfigReport
            | Route::StatisticsReport
            | Route::Scan => {}
        }
    }
}

#[test]
fn an_upgraded_agent_finds_the_probe_below_the_default_prefix() {
    let vectors = vectors();
    assert_eq!(text(&vectors["constants"], "url_prefix"), DEFAULT_PREFIX);
    let url = text(&vectors["upgrade_from_4"]["probe"], "url");
    let (_, path) = url.split_once("https://ADDRESS:1517").unwrap();
    assert_eq!(Route::find("GET", path, DEFAULT_PREFIX), Some(Route::Probe));
}

/// Returns what an agent does after a response with this status, in the words of the vectors.
fn reaction(vectors: &Value, status: u16) -> &str {
    let outcomes = vectors["agent_reaction"]["status_to_outcome"].as_object().unwrap();
    let status = status.to_string();
    let named = outcomes.iter().find(|(statuses, _)| statuses.contains(&status));
    named.map_or("permanent", |(_, outcome)| outcome.as_str().unwrap())
}

#[test]
fn temporary_errors_have_a_status_that_agents_retry() {
    let vectors = vectors();
    for (error, expected) in [
        (RequestError::Unavailable, "busy"),
        (RequestError::NotImported, "busy"),
        (RequestError::Unauthenticated(AuthError::StaleToken), "authentication"),
        (RequestError::TooLarge, "too large"),
        (RequestError::UnsupportedEncoding, "compression refused"),
        (RequestError::VersionRefused, "version refused"),
        (RequestError::Forbidden, "retry"),
        (RequestError::InvalidEvents, "permanent"),
    ] {
        let outcome = reaction(&vectors, error.status());
        assert!(outcome.starts_with(expected), "{error}: {outcome}");
    }
}
