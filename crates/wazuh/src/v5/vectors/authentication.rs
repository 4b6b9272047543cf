//! Vectors of tokens, keys and addresses.

use muster_control::{AddressPattern, AgentId, ClientKey, EnrollmentTokenId, key_hash};
use serde_json::Value;

use super::{NOW, items, text, unhex, vectors};
use crate::v5::digest::sha256_hex;
use crate::v5::{AgentToken, AuthError, Credential, EnrollmentBearer, EnrollmentKey, EnrollmentToken, jws};

/// Returns the random id with this number, as the generator of the vectors made it.
fn random_id(number: u32) -> [u8; 16] {
    unhex(&sha256_hex([format!("vector jti {number}").as_bytes()])[..32]).try_into().unwrap()
}

fn key(vectors: &Value) -> ClientKey {
    text(&vectors["agent"], "key").parse().unwrap()
}

/// Checks a token on a node that knows agent 001 only.
fn authenticate(token: &str, key: &ClientKey) -> Result<(), AuthError> {
    let token = AgentToken::parse(token)?;
    if token.agent() == AgentId::new(1) { token.verify(key, NOW) } else { Err(AuthError::UnknownAgent) }
}

#[test]
fn an_agent_token_is_created_and_accepted_byte_for_byte() {
    let vectors = vectors();
    let valid = &vectors["agent_bearer"]["valid"];
    let token = text(valid, "token");
    assert_eq!(AgentToken::create(AgentId::new(1), &key(&vectors), NOW, random_id(1)).as_deref(), Some(token));
    assert_eq!(authenticate(token, &key(&vectors)), Ok(()));
    let parts: Vec<_> = token.split('.').map(|part| jws::decode(part).unwrap()).collect();
    assert_eq!(parts[0], text(valid, "header_text").as_bytes());
    assert_eq!(parts[1], text(valid, "claims_text").as_bytes());
}

#[test]
fn trap_4_token_signed_with_the_key_text_is_refused() {
    let vectors = vectors();
    for vector in items(&vectors["agent_bearer"]["refused"]) {
        let result = authenticate(text(vector, "token"), &key(&vectors));
        assert_eq!(result.map_err(AuthError::class), Err(text(vector, "class")), "{vector}");
    }
    let upper_case = text(&vectors["agent"], "key").to_uppercase().parse().unwrap();
    let token = text(&vectors["agent_bearer"]["valid"], "token");
    assert_eq!(authenticate(token, &upper_case), Err(AuthError::InvalidSignature), "such a key cannot be used");
}

#[test]
fn the_clocks_may_differ_by_30_seconds() {
    let vectors = vectors();
    for vector in items(&vectors["agent_bearer"]["time_window"]) {
        let result = authenticate(text(vector, "token"), &key(&vectors));
        assert_eq!(result.is_ok(), vector["accepted"].as_bool().unwrap(), "{vector}: {result:?}");
        match vector["class"].as_str() {
            Some("stale_token") => assert_eq!(result, Err(AuthError::StaleToken), "{vector}"),
            _ => assert_ne!(result, Err(AuthError::UnknownAgent), "{vector}"),
        }
    }
}

#[test]
fn each_enrollment_credential_has_its_key_and_token() {
    let vectors = vectors();
    let vectors = &vectors["enroll_bearer"];
    let [password, token, agent] = ["password", "enrollment_token", "re_enrollment"].map(|name| &vectors[name]);
    let id: EnrollmentTokenId = text(token, "token_id").parse().unwrap();
    assert_eq!(id.to_string(), text(token, "token_id"));
    let token_secret: [u8; 16] = unhex(text(token, "token_secret_hex")).try_into().unwrap();
    let agent_secret: [u8; 32] = unhex(text(agent, "reenroll_secret")).try_into().unwrap();
    for (vector, credential, key, number) in [
        (password, Credential::Password, EnrollmentKey::of_password(text(password, "password")), 3),
        (token, Credential::Token(id), EnrollmentKey::of_token(&token_secret), 4),
        (agent, Credential::ReEnrollment(AgentId::new(1)), EnrollmentKey::of_reenrollment(&agent_secret), 5),
    ] {
        assert_eq!(key.0[..], unhex(text(vector, "derived_key")), "{vector}");
        let bearer = EnrollmentBearer::parse(text(vector, "token")).unwrap();
        assert_eq!((bearer.credential(), bearer.verify(&key, NOW)), (credential, Ok(())), "{vector}");
        assert_eq!(EnrollmentBearer::create(credential, &key, NOW, random_id(number)), text(vector, "token"));
    }
}

#[test]
fn enrollment_token_line_round_trips() {
    for vector in items(&vectors()["enrollment_token_text"]) {
        let token: EnrollmentToken = text(vector, "text").parse().unwrap();
        assert_eq!(token.to_string(), text(vector, "text"), "{vector}");
        assert_eq!(jws::decode(&token.to_string()).unwrap(), text(vector, "json_text").as_bytes(), "{vector}");
    }
}

#[test]
fn trap_18_agent_is_accepted_only_from_its_registered_address() {
    for vector in items(&vectors()["registered_address"]) {
        // A Wazuh manager ignores this character. muster does not store it.
        let column = text(vector, "column").trim_start_matches('!');
        let pattern: AddressPattern = column.parse().unwrap();
        let is_allowed = pattern.admits(text(vector, "peer").parse().unwrap());
        assert_eq!(is_allowed, vector["allowed"].as_bool().unwrap(), "{vector}");
    }
}

#[test]
fn the_hash_of_a_key_is_that_of_the_4_x_protocol() {
    let vectors = vectors();
    let agent = &vectors["agent"];
    let hash = key_hash(text(agent, "id"), text(agent, "name"), text(agent, "key"));
    assert_eq!(hash, text(agent, "key_hash"));
}

#[test]
fn trap_7_authentication_error_has_the_class_that_agents_read() {
    let vectors = vectors();
    let classes = items(&vectors["auth_errors"]);
    assert_eq!(classes.len(), AuthError::ALL.len());
    for (vector, error) in classes.iter().zip(AuthError::ALL) {
        assert_eq!((text(vector, "class"), &vector["status"]), (error.class(), &Value::from(401)));
        assert_eq!(text(vector, "www_authenticate"), error.challenge());
        assert_eq!((&vector["body"], &vector["body_on_enroll"]), (&error.body(), &error.enrollment_body()));
    }
}
