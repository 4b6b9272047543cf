//! `POST /agents`, `/agents/insert` and `/agents/insert/quick`: registration of agents by an operator.

use std::sync::Arc;

use axum::extract::State;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_api::Object;
use muster_api::wazuh::agents::AgentKey;
use muster_control::{
    Action, AgentId, AgentName, Change, ClientKey, EnrollAgent, Force, Millis, Outcome, Refusal, RegisteredAddress,
};
use muster_raft::Proposed;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::app::App;
use crate::extract::body::{Json, NoBody};
use crate::extract::propose::unexpected;
use crate::extract::write_context::WriteContext;
use crate::request::format;
use crate::request::params::{FromQuery, NoParams, Params};
use crate::request::query::{Query, required};
use crate::response::api_response::ApiResponse;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents::registered_address;

/// Maximum length of the name of an agent, in characters.
const NAME_LIMIT: usize = 128;

/// The body of `POST /agents`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewAgent {
    /// Name of the agent, at most 128 characters.
    name: String,
    /// Address from which the agent may connect: `any` (default), an IP address or a network.
    ip: Option<String>,
    /// Conditions for replacing a registered agent. Default: no agent is replaced.
    force: Option<ForceBody>,
}

/// The body of `POST /agents/insert`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChosenAgent {
    /// Name of the agent, at most 128 characters.
    name: String,
    /// Address from which the agent may connect: `any` (default), an IP address or a network.
    ip: Option<String>,
    /// Id of the agent. With `key`, it must have leading zeros only up to three digits. Default: the next free id.
    id: Option<String>,
    /// Key of the agent: 64 letters and digits. Default: a random key.
    key: Option<String>,
    /// Conditions for replacing a registered agent.
    #[serde(default)]
    force: ForceBody,
}

/// Conditions under which the new agent replaces a registered one with the same name or address. Missing fields have
/// their defaults. An empty object enables the replacement.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct ForceBody {
    /// Whether a registered agent can be replaced. Default: `true`.
    enabled: bool,
    /// Minimum time for which the registered agent must be disconnected.
    disconnected_time: DisconnectedTime,
    /// Minimum time since the registration of the registered agent, in seconds or as text such as `1h`. Default: `1h`.
    #[schemars(with = "SpanBody")]
    after_registration_time: ForceDuration,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct DisconnectedTime {
    /// Whether this condition applies. Default: `true`.
    enabled: bool,
    /// Duration in seconds or as text such as `1h`. Default: `1h`.
    #[schemars(with = "SpanBody")]
    value: ForceDuration,
}

/// A duration: a number of seconds, or a text such as `1h`.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "SpanBody")]
struct ForceDuration(Millis);

#[derive(Deserialize, JsonSchema)]
#[serde(untagged)]
enum SpanBody {
    Seconds(u64),
    Text(String),
}

impl TryFrom<SpanBody> for ForceDuration {
    type Error = &'static str;

    fn try_from(body: SpanBody) -> Result<Self, Self::Error> {
        let secs = match body {
            SpanBody::Seconds(secs) => secs,
            SpanBody::Text(text) => format::timeframe(&text).ok_or("not a valid duration")?,
        };
        Ok(Self(Millis::from_secs(secs)))
    }
}

impl Default for ForceDuration {
    fn default() -> Self {
        Self(Millis::from_secs(3600))
    }
}

impl Default for DisconnectedTime {
    fn default() -> Self {
        Self { enabled: true, value: ForceDuration::default() }
    }
}

impl Default for ForceBody {
    fn default() -> Self {
        Self {
            enabled: true,
            disconnected_time: DisconnectedTime::default(),
            after_registration_time: ForceDuration::default(),
        }
    }
}

impl From<ForceBody> for Force {
    fn from(body: ForceBody) -> Self {
        let ForceBody { enabled, disconnected_time, after_registration_time } = body;
        Self {
            enabled,
            disconnected_for: disconnected_time.enabled.then_some(disconnected_time.value.0),
            registered_for: after_registration_time.0,
            key_mismatch: false, // the request contains no earlier key
        }
    }
}

/// Origin of the key of a new agent.
#[derive(Clone, Copy)]
enum KeyOrigin {
    Request,
    /// The key differs in each retry, so it does not identify the request.
    Random,
}

/// Registers an agent and returns its key.
pub(crate) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(body): Json<NewAgent>,
) -> Result<ApiResponse<Object<AgentKey>>, Problem> {
    let NewAgent { name, ip, force } = body;
    let checked = || {
        let name = agent_name(&name)?;
        let address = registered_address(ip.as_deref())?;
        let force = force.map_or_else(Force::never, Force::from);
        Ok(EnrollAgent { address, force, ..EnrollAgent::new(name, fresh_key()) })
    };
    register(&app, writer, checked(), KeyOrigin::Random).await
}

/// Registers an agent with a given id and key. It can replace agents with the same name or address. An id
/// that was used before is given only to an agent with the same name.
pub(crate) async fn insert(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(body): Json<ChosenAgent>,
) -> Result<ApiResponse<Object<AgentKey>>, Problem> {
    let ChosenAgent { name, ip, id, key, force } = body;
    let origin = if key.is_some() { KeyOrigin::Request } else { KeyOrigin::Random };
    let checked = async {
        let (has_key, written_id) = (key.is_some(), id.as_deref());
        let key = key.as_deref().map_or_else(|| Ok(fresh_key()), parse_key)?;
        let id = written_id.map(parse_id).transpose()?;
        // With a key, the agent may have its key file already. Otherwise it gets its id from the response. An id that is in
        // use has a refusal with a code, however it is written.
        if let Some((id, written)) = id.filter(|_| has_key).zip(written_id)
            && let Err(error) = id.check_spelling(written)
            && writer.read(&app).await?.view.control.agents().get(id).is_none()
        {
            return Err(Problem::schema(format!("body: id: {error}")));
        }
        let name = agent_name(&name)?;
        let address = registered_address(ip.as_deref())?;
        Ok(EnrollAgent { address, force: force.into(), id, ..EnrollAgent::new(name, key) })
    }
    .await;
    register(&app, writer, checked, origin).await
}

pub(crate) struct QuickParams(String);

impl FromQuery for QuickParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let name = required("agent_name", query.text("agent_name", format::NAMES)?)?;
        if name.len() > NAME_LIMIT {
            return Err(Problem::schema(format!(
                "query parameter 'agent_name' must have at most {NAME_LIMIT} characters"
            )));
        }
        Ok(Self(name))
    }
}

/// Registers an agent by its name only.
pub(crate) async fn insert_quick(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(QuickParams(name)): Params<QuickParams>,
    _: NoBody,
) -> Result<ApiResponse<Object<AgentKey>>, Problem> {
    let checked = agent_name(&name).map(|name| EnrollAgent::new(name, fresh_key()));
    register(&app, writer, checked, KeyOrigin::Random).await
}

/// Registers an agent and returns its id and key. If the request is invalid, returns the problem, but only to callers
/// with the permission.
async fn register(
    app: &App,
    mut writer: WriteContext,
    checked: Result<EnrollAgent, Problem>,
    origin: KeyOrigin,
) -> Result<ApiResponse<Object<AgentKey>>, Problem> {
    let enroll = match checked {
        Ok(enroll) => enroll,
        Err(problem) => return Err(writer.denied_or(app, Action::AgentCreate, problem).await),
    };
    let may_be_repeated = writer.key().is_some();
    if may_be_repeated {
        // The state stores the hash of this text, so a retry after an upgrade needs the same one.
        let given = enroll.id.map(|id| match origin {
            KeyOrigin::Request => format!("{id} {}", enroll.key),
            KeyOrigin::Random => id.to_string(),
        });
        writer = writer.identified_by(format!("{} {} {given:?} {:?}", enroll.name, enroll.address, enroll.force));
    }
    let (name, address, mut key) = (enroll.name.clone(), enroll.address.clone(), enroll.key.clone());
    let Proposed { index, outcome } = app.propose(writer, Change::EnrollAgent(enroll)).await?;
    let Outcome::Enrolled(enrolled) = outcome else { return Err(unexpected(outcome, index)) };
    if may_be_repeated {
        // An earlier request may have registered the agent, with another key. The caller may not read a later key.
        let view = app.view_after(index).await?;
        let forgotten = || Problem::from_refusal(Refusal::OutcomeEvicted, view.index);
        let agent = view.control.agents().get(enrolled.agent);
        let agent = agent.filter(|agent| agent.key == key || enrolled.gave_key_of(agent, index));
        key = agent.ok_or_else(forgotten)?.key.clone();
    }
    let line = STANDARD.encode(format!("{} {name} {address} {key}", enrolled.agent));
    ApiResponse::new(index, &Object::new(AgentKey { id: enrolled.agent.to_string(), key: line }))
}

/// Parses the name of an agent.
///
/// # Errors
/// If no agent can have this name.
pub(super) fn agent_name(text: &str) -> Result<AgentName, Problem> {
    if text.chars().count() > NAME_LIMIT {
        return Err(Problem::refused(ErrorCode::NameTooLong));
    }
    text.parse().map_err(|error: muster_control::InvalidText| Problem::schema(format!("name: {error}")))
}

/// Parses an id that an agent can have.
fn parse_id(text: &str) -> Result<AgentId, Problem> {
    let id = text.parse().ok().filter(|id| (format::AGENT_ID.accepts)(text) && *id != AgentId::MANAGER);
    id.filter(|id| *id <= AgentId::LAST).ok_or_else(|| Problem::schema("body: id: not a valid agent id"))
}

fn parse_key(text: &str) -> Result<ClientKey, Problem> {
    let is_key = text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let key = text.parse().ok().filter(|_| is_key);
    key.ok_or_else(|| Problem::schema("body: key: must be 64 letters and digits"))
}

fn registered_address(text: Option<&str>) -> Result<RegisteredAddress, Problem> {
    match text {
        None => Ok(RegisteredAddress::any()),
        Some(text) if text.is_empty() || !(format::SYMBOLS.accepts)(text) => {
            Err(Problem::schema("body: ip: not a valid address"))
        }
        Some(text) => registered_address::registered(text).ok_or_else(|| Problem::refused(ErrorCode::Address)),
    }
}

/// Returns 32 random bytes as 64 lower-case hex digits.
fn fresh_key() -> ClientKey {
    let (mut bytes, mut digits) = ([0_u8; 32], [0; 64]);
    rand::fill(&mut bytes); // `rand::random` would take a whole word for each byte
    hex::encode_to_slice(bytes, &mut digits).expect("32 bytes are 64 digits");
    str::from_utf8(&digits).ok().and_then(|digits| digits.parse().ok()).expect("hex digits are valid in a key")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn force(json: serde_json::Value) -> Result<Force, serde_json::Error> {
        serde_json::from_value::<ForceBody>(json).map(Force::from)
    }

    #[test]
    fn a_partial_force_is_completed_with_the_defaults() {
        let hour = Millis::from_secs(3600);
        let default = Force { enabled: true, disconnected_for: Some(hour), registered_for: hour, key_mismatch: false };
        assert_eq!(force(serde_json::json!({})).unwrap(), default);
        let json = serde_json::json!({"disconnected_time": {"value": "2d"}, "after_registration_time": 0});
        let spans =
            Force { disconnected_for: Some(Millis::from_secs(172_800)), registered_for: Millis::new(0), ..default };
        assert_eq!(force(json).unwrap(), spans);
        let json = serde_json::json!({"enabled": false, "disconnected_time": {"enabled": false}});
        assert_eq!(force(json).unwrap(), Force { enabled: false, disconnected_for: None, ..spans_of(hour) });
    }

    fn spans_of(registered_for: Millis) -> Force {
        Force { enabled: true, disconnected_for: None, registered_for, key_mismatch: false }
    }

    #[test]
    fn invalid_force_options_are_refused() {
        for json in [
            serde_json::json!({"nope": 1}),
            serde_json::json!({"enabled": "yes"}),
            serde_json::json!({"after_registration_time": "1w"}),
            serde_json::json!({"after_registration_time": -1}),
            serde_json::json!({"disconnected_time": {"value": "1h", "x": 1}}),
        ] {
            assert!(force(json.clone()).is_err(), "{json}");
        }
    }

    #[test]
    fn keys_are_64_hex_digits_and_differ() {
        let (one, other) = (fresh_key(), fresh_key());
        assert_eq!(one.to_string().len(), 64);
        assert_ne!(one, other);
    }
}
