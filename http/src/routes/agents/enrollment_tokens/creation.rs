//! `POST /agents/enrollment-tokens`, with the members of muster and those of Wazuh 5.0.

use std::net::Ipv6Addr;
use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::enrollment_tokens::{self as api, NewToken, TokenLifetime};
use muster_api::{ApiTimestamp, Object};
use muster_control::{
    Action, Change, EnrollmentTokenChange, EnrollmentTokenId, EnrollmentTokenSecret, Millis, NewEnrollmentToken,
    Refusal, ShortText, TokenDetails,
};
use muster_wazuh::v5::{Authority, EnrollmentToken as InstallerLine};

use crate::app::App;
use crate::extract::body::Json;
use crate::extract::write_context::WriteContext;
use crate::request::format;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Default time for which a token is valid, in seconds: one day.
const DEFAULT_VALIDITY: u64 = 86_400;

/// Longest time for which a token is valid, in seconds: 365 days.
const MAX_VALIDITY: u64 = 365 * 86_400;

/// Longest prefix, in bytes.
const MAX_PREFIX: usize = 128;

/// Returns whether the request has a member that only the API of Wazuh 5.0 has.
fn has_member_of_wazuh(body: &NewToken) -> bool {
    let NewToken { address: _, valid_for: _, max_uses: _, ttl, port, prefix, description, embed_ca, no_credential } =
        body;
    ttl.is_some()
        || port.is_some()
        || prefix.is_some()
        || description.is_some()
        || embed_ca.or(*no_credential).is_some()
}

fn validity(body: &NewToken) -> Result<Millis, Problem> {
    let (member, seconds) = match (&body.valid_for, &body.ttl) {
        (Some(_), Some(_)) => {
            return Err(Problem::schema("body: ttl is an alias for valid_for; set only one of them"));
        }
        (Some(text), None) => ("valid_for", format::timeframe(text)),
        (None, Some(TokenLifetime::Text(text))) => ("ttl", format::timeframe(text)),
        (None, Some(TokenLifetime::Seconds(seconds))) => ("ttl", Some(*seconds)),
        (None, None) => return Ok(Millis::from_secs(DEFAULT_VALIDITY)),
    };
    let wrong = || Problem::schema(format!("body: {member} must be a duration such as 7d, 12h or 90m, at most 365d"));
    seconds.filter(|seconds| (1..=MAX_VALIDITY).contains(seconds)).map(Millis::from_secs).ok_or_else(wrong)
}

/// Returns the token with a new id and a new secret.
fn generate(body: &NewToken) -> Result<NewEnrollmentToken, Problem> {
    let valid_for = validity(body)?;
    // For Wazuh 5.0, zero means no limit. A script for muster that counts its agents must not get such a token.
    if body.max_uses == Some(0) && !has_member_of_wazuh(body) {
        return Err(Problem::schema("body: max_uses must be at least 1, leave it out for no limit"));
    }
    let mut id: [u8; 16] = rand::random();
    id[0] &= 0x7f; // The text then begins with a letter, and no program takes it for an option.
    Ok(NewEnrollmentToken {
        id: EnrollmentTokenId::new(id),
        secret: EnrollmentTokenSecret::new(rand::random()),
        valid_for,
        max_uses: body.max_uses.filter(|max_uses| *max_uses > 0),
    })
}

/// Returns `HOST` or `HOST:PORT`.
fn address(body: &NewToken) -> Result<String, Problem> {
    let host = &body.address;
    match body.port {
        None => Ok(host.clone()),
        Some(0) => Err(Problem::schema("body: port must be 1 to 65535")),
        Some(port) if host.parse::<Ipv6Addr>().is_ok() => Ok(format!("[{host}]:{port}")),
        Some(_) if host.contains(':') && !host.ends_with(']') => {
            Err(Problem::schema("body: address must not include a port when port is set"))
        }
        Some(port) => Ok(format!("{host}:{port}")),
    }
}

/// Returns a prefix in the form of `https_agents.prefix`: empty, or with a slash only at its beginning.
fn prefix(text: &str) -> Result<String, Problem> {
    let path = text.trim_matches('/');
    if path.is_empty() {
        return Ok(String::new());
    }
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let is_segment = |segment: &str| !["", ".", ".."].contains(&segment) && segment.bytes().all(is_allowed);
    if path.len() < MAX_PREFIX && path.split('/').all(is_segment) {
        return Ok(format!("/{path}"));
    }
    Err(Problem::schema(
        "body: prefix must be a path such as /wazuh-manager, with at most 128 of A-Z a-z 0-9 - . _ ~ /",
    ))
}

/// Returns the line for the installers of agents, without its credential.
fn installer_line(body: &NewToken, app: &App) -> Result<InstallerLine, Problem> {
    let Some(lines) = app.config().enrollment_lines.get() else {
        return Err(Problem::conflict(
            "new agents cannot enroll with a token from this node: set https_agents.listen, and a certificate \
             whose authority the node knows",
        ));
    };
    let prefix = body.prefix.as_deref().map(prefix).transpose()?;
    let line = lines.write(&address(body)?, prefix.as_deref(), body.embed_ca == Some(true));
    line.map_err(|reason| Problem::schema(format!("body: address: {reason}")))
}

fn details(body: &NewToken, line: &InstallerLine) -> Result<TokenDetails, Problem> {
    let description = body.description.as_deref().filter(|text| !text.is_empty());
    if description.is_some_and(|text| text.len() > ShortText::LIMIT || text.contains(char::is_control)) {
        return Err(Problem::schema("body: description must be one line of at most 1024 bytes"));
    }
    Ok(TokenDetails {
        address: ShortText::truncated(&line.address),
        description: description.map(ShortText::truncated),
        has_credential: body.no_credential != Some(true),
    })
}

/// Returns what identifies the request for an idempotency key. Without members of Wazuh 5.0, all versions agree on it.
fn identity(body: &NewToken, new: &NewEnrollmentToken) -> String {
    let common = format!("{} {} {:?}", body.address, new.valid_for, new.max_uses);
    if !has_member_of_wazuh(body) {
        return common;
    }
    format!("{common} {:?}", (body.port, &body.prefix, &body.description, body.embed_ca, body.no_credential))
}

/// Creates a token. Its secret is only in this response.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(body): Json<NewToken>,
) -> Result<ApiResponse<Object<api::NewEnrollmentToken>>, Problem> {
    // The address is checked first, so that no token is created which agents cannot use.
    let checked = generate(&body).and_then(|new| {
        let line = installer_line(&body, &app)?;
        Ok((new, details(&body, &line)?, line))
    });
    let (new, details, mut line) = match checked {
        Ok(checked) => checked,
        Err(problem) => return Err(writer.denied_or(&app, Action::AgentCreate, problem).await),
    };
    let writer = writer.identified_by(identity(&body, &new));
    let has_credential = details.has_credential;
    let (mut id, mut secret, valid_for) = (new.id, new.secret, new.valid_for);
    let change = Change::EnrollmentToken(EnrollmentTokenChange::CreateWithDetails(new, details));
    let may_be_repeated = writer.key().is_some();
    let index = app.propose_whole(writer, change).await?;
    let view = match app.view_after(index).await {
        Err(_) if !may_be_repeated => app.replica().view(),
        view => view?,
    };
    if may_be_repeated {
        // An earlier request may have created the token.
        let created = view.control.enrollment_tokens().find(|token| token.created_in == index);
        let created = created.ok_or_else(|| Problem::from_refusal(Refusal::OutcomeEvicted, view.index))?;
        (id, secret) = (created.id, created.secret);
    }
    // The entry sets the expiry. If this node cannot read it, an estimate is better than a lost secret.
    let stored = view.control.enrollment_token(id);
    let expires = stored.map_or_else(|| app.replica().now().plus(valid_for), |token| token.expires_at);
    line.credential = has_credential.then_some((id, secret));
    let response = api::NewEnrollmentToken {
        id: id.to_string(),
        token: line.to_string(),
        expires: Some(ApiTimestamp::offset(expires)),
        pin_hex: match line.authority {
            Authority::Pin(pin) => Some(hex::encode(pin)),
            Authority::Certificate(_) => None,
        },
        address: Some(line.address),
    };
    ApiResponse::new(index, &Object::new(response))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn generate(body: Value) -> Option<NewEnrollmentToken> {
        super::generate(&serde_json::from_value(body).ok()?).ok()
    }

    #[test]
    fn a_token_is_valid_for_a_day_and_at_most_for_a_year() {
        let token = generate(json!({"address": "a"})).unwrap();
        assert_eq!((token.valid_for, token.max_uses), (Millis::from_secs(86_400), None));
        let token = generate(json!({"address": "a", "valid_for": "365d", "max_uses": 5})).unwrap();
        assert_eq!((token.valid_for, token.max_uses), (Millis::from_secs(MAX_VALIDITY), Some(5)));
        for ttl in [json!("5m"), json!("300"), json!(300)] {
            let token = generate(json!({"address": "a", "ttl": ttl, "max_uses": 0})).unwrap();
            assert_eq!((token.valid_for, token.max_uses), (Millis::from_secs(300), None));
        }
        for wrong in [
            json!({}),
            json!({"address": "a", "valid_for": "0d"}),
            json!({"address": "a", "valid_for": "366d"}),
            json!({"address": "a", "valid_for": "soon"}),
            json!({"address": "a", "ttl": "366d"}),
            json!({"address": "a", "ttl": 0}),
            json!({"address": "a", "ttl": "1d", "valid_for": "1d"}),
            json!({"address": "a", "max_uses": 0}),
        ] {
            assert!(generate(wrong.clone()).is_none(), "{wrong}");
        }
    }

    #[test]
    fn an_id_begins_with_a_letter() {
        for _ in 0..200 {
            let id = generate(json!({"address": "a"})).unwrap().id.to_string();
            assert!(id.starts_with(|first: char| first.is_ascii_alphabetic()), "{id}");
        }
    }
}
