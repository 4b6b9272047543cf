//! Tests of tokens in all states of a cluster.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_control::{
    Change, ChangeId, Configure, Control, Entry, FeatureLevel, InitializeCluster, Millis, Mode, NewUser,
    ReplaceSigningKey, ReplacementCause, RoleId, SecurityChange, ShortText, Timestamp, UserId,
};
use serde_json::Map;

use super::keys::REMEMBERED;
use super::*;

/// Returns an initialized cluster whose clock is at this second.
struct State(Control, u64);

impl State {
    fn new() -> Self {
        Self::with_key(generate_signing_key().unwrap())
    }

    fn with_key(signing_key: SigningKey) -> Self {
        let mut state = Self(Control::at_level(FeatureLevel::NEWEST, Timestamp::default()), 0);
        let user = NewUser { name: "wazuh".parse().unwrap(), password_hash: ShortText::truncated("") };
        state.apply(Change::InitializeCluster(InitializeCluster { users: vec![user], signing_key }));
        state
    }

    fn apply(&mut self, change: Change) {
        let index = self.0.index().next();
        let mut id = [0; 16];
        id[..8].copy_from_slice(&index.get().to_be_bytes());
        let timestamp = Timestamp::from_millis(self.1 * 1000 + 500);
        self.0.apply(&Entry { index, timestamp, change_id: ChangeId::new(id), fingerprint: 0, change });
    }

    fn revoke(&mut self, second: u64) {
        self.1 = second;
        self.apply(Change::RevokeTokens(self.user().name.clone()));
    }

    fn user(&self) -> &User {
        self.0.users().next().unwrap()
    }

    fn issue(&self, tokens: &Tokens, now: u64) -> String {
        tokens.issue(&self.0, self.user(), None, now).unwrap()
    }

    fn admits(&self, tokens: &Tokens, claims: &Claims) -> bool {
        tokens.admit(claims, &self.0).is_ok()
    }
}

fn tokens() -> (Tokens, State) {
    (Tokens::new(Duration::from_secs(900)), State::new())
}

#[test]
fn a_token_has_the_claims_of_wazuh_and_a_login_id() {
    let (tokens, state) = tokens();
    let token = state.issue(&tokens, 1000);
    let payload = |token: &str| -> serde_json::Value {
        let json = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap();
        let mut claims: Map<String, serde_json::Value> = serde_json::from_slice(&json).unwrap();
        assert!(claims.remove("login_id").is_some_and(|id| id.is_u64()));
        claims.into()
    };
    let mut expected = serde_json::json!({
        "iss": "wazuh", "aud": "Wazuh API REST", "nbf": 1000, "exp": 1900, "sub": "wazuh", "run_as": false,
        "rbac_roles": [1], "rbac_mode": "white",
    });
    assert_eq!(payload(&token), expected);
    let context = Map::from_iter([("user".to_owned(), "ann".into())]);
    let run_as = RunAs::new(vec![RoleId::new(7), RoleId::new(2)], context);
    let token = tokens.issue(&state.0, state.user(), Some(run_as), 1000).unwrap();
    expected["run_as"] = true.into();
    expected["rbac_roles"] = serde_json::json!([7, 2]);
    // Hash of `{"user":"ann"}` by Python's `hashlib.blake2b`.
    expected["hash_auth_context"] = "59beb00b41863c551d55ef96e62033ac".into();
    assert_eq!(payload(&token), expected);
}

/// Key and token of a release with jsonwebtoken 9.3. Clients keep their tokens during an upgrade.
#[test]
fn a_token_of_an_earlier_version_is_valid() {
    const KEY: &str = "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgW55qeswsofzv+YIUKak29sFOBIPa9s1pbdrkCC/YuSmhRANCAA\
                       ShAqnxc2+q7zASJa8l806q/1eVtXhHOb7I36kepr/HlSVhBLe5qnifWXY5/oJvjMmbYAAR4EMkbZGbw0hVj5/y";
    const TOKEN: &str = "eyJ0eXAiOiJKV1QiLCJhbGciOiJFUzI1NiJ9.\
                         eyJpc3MiOiJ3YXp1aCIsImF1ZCI6IldhenVoIEFQSSBSRVNUIiwibmJmIjoxMDAwLCJleHAiOjE5MDAsInN1YiI6IndhenV\
                         oIiwicnVuX2FzIjpmYWxzZSwicmJhY19yb2xlcyI6WzFdLCJyYmFjX21vZGUiOiJ3aGl0ZSJ9.\
                         5mtVYaxSZNTX9fBXrUBYGZrrR7eWACg5963x88BpJoecYNfxfJXjJ1iz8afn8ptjvNdjBgM36GSYrG6ce_LkOA";
    let key = SigningKey { pkcs8: base64::engine::general_purpose::STANDARD.decode(KEY).unwrap() };
    let (tokens, state) = (Tokens::new(Duration::from_secs(900)), State::with_key(key));
    let claims = tokens.verify(&state.0, TOKEN, 1000).unwrap();
    assert!(state.admits(&tokens, &claims));
    let new = tokens.verify(&state.0, &state.issue(&tokens, 1000), 1000).unwrap();
    assert_eq!(*claims, Claims { login_id: None, ..Claims::clone(&new) });
    let header = |token: &str| token.split('.').next().unwrap().to_owned();
    assert_eq!(header(&state.issue(&tokens, 1000)), header(TOKEN), "earlier versions accept the new tokens too");
    let altered = TOKEN.replace(".5mtV", ".6mtV");
    assert!(tokens.verify(&state.0, &altered, 1000).is_err());
}

#[test]
fn cached_token_expires_after_its_last_second() {
    let (tokens, state) = tokens();
    let token = state.issue(&tokens, 1000);
    assert!(tokens.verify(&state.0, &token, 1899).is_ok());
    assert!(tokens.verify(&state.0, &token, 1900).is_err());
}

#[test]
fn tokens_of_another_key_or_without_signature_are_refused() {
    let (tokens, state) = tokens();
    let token = State::new().issue(&tokens, 1000);
    assert!(tokens.verify(&state.0, &token, 1000).is_err());
    let payload = token.split('.').nth(1).unwrap();
    let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"none","typ":"JWT"}"#);
    let hmac = URL_SAFE_NO_PAD.encode(r#"{"alg":"HS256","typ":"JWT"}"#);
    for forged in [format!("{header}.{payload}."), format!("{hmac}.{payload}.AAAA"), "x".into(), String::new()] {
        assert!(tokens.verify(&state.0, &forged, 1000).is_err(), "{forged}");
    }
}

#[test]
fn token_of_a_replaced_signing_key_is_refused() {
    let (tokens, mut state) = tokens();
    // An owner of the key can issue a token with any start time.
    let (before, later) = (state.issue(&tokens, 1000), state.issue(&tokens, 1_000_000));
    let claims = tokens.verify(&state.0, &later, 1000).unwrap();
    assert!(state.admits(&tokens, &claims) && !may_have_later_key(&later, &state.0));
    let previous = state.0.clone();
    let cause = ReplacementCause::Request;
    let replace = ReplaceSigningKey { signing_key: generate_signing_key().unwrap(), cause };
    state.apply(Change::ReplaceSigningKey(replace));
    for token in [&before, &later] {
        assert!(tokens.verify(&state.0, token, 1000).is_err());
        assert!(!may_have_later_key(token, &state.0), "no newer state helps");
        assert!(tokens.user(token, &state.0, 1000).is_none());
    }
    // A node with an old state has verified the token.
    assert!(!state.admits(&tokens, &claims));

    let fresh = state.issue(&tokens, 1000);
    let claims = tokens.verify(&state.0, &fresh, 1000).unwrap();
    assert!(state.admits(&tokens, &claims));
    assert_eq!(claims.author().unwrap().key_set_at, Some(state.0.index()));
    assert!(tokens.verify(&previous, &fresh, 1000).is_err());
    assert!(may_have_later_key(&fresh, &previous), "a node that is behind reads the newest state");
    assert!(!may_have_later_key("x", &previous) && !may_have_later_key("", &previous));
}

#[test]
fn revocation_covers_tokens_of_the_same_second() {
    let (tokens, mut state) = tokens();
    state.revoke(1000);
    for (nbf, good) in [(999, false), (1000, false), (1001, true)] {
        let claims = tokens.verify(&state.0, &state.issue(&tokens, nbf), 1001).unwrap();
        assert_eq!(state.admits(&tokens, &claims), good, "{nbf}");
    }
    let first = state.0.security().first_second(state.user(), None, Timestamp::from_millis(1_000_900));
    assert_eq!(first, 1001);
}

#[test]
fn token_is_refused_after_user_or_settings_change() {
    let (tokens, mut state) = tokens();
    let token = state.issue(&tokens, 1000);
    let claims = Claims::clone(&tokens.verify(&state.0, &token, 1000).unwrap());
    assert!(state.admits(&tokens, &claims));
    assert!(!state.admits(&tokens, &Claims { sub: "nobody".to_owned(), ..claims.clone() }));
    assert!(!state.admits(&tokens, &Claims { rbac_roles: vec![], ..claims.clone() }));
    assert!(!state.admits(&Tokens::new(Duration::from_secs(60)), &claims));
    let configure = Configure { mode: Mode::Black, token_lifetime: Some(Millis::from_secs(60)) };
    state.apply(Change::Security(SecurityChange::Configure(configure)));
    assert!(!state.admits(&tokens, &claims));
    let claims = tokens.verify(&state.0, &state.issue(&tokens, 1000), 1000).unwrap();
    assert_eq!((&claims.rbac_mode[..], claims.exp), ("black", 1060));
    assert!(state.admits(&tokens, &claims));
}

#[test]
fn a_token_carries_the_roles_of_its_user_in_order() {
    let (tokens, mut state) = tokens();
    let create = SecurityChange::CreateUser("ops".parse().unwrap(), ShortText::truncated(""));
    state.apply(Change::Security(create));
    let roles = vec![RoleId::new(6), RoleId::new(4)];
    state.apply(Change::Security(SecurityChange::LinkRoles(UserId::new(100), roles, None)));
    let user = state.0.user(&"ops".parse().unwrap()).unwrap();
    let token = tokens.issue(&state.0, user, None, 1000).unwrap();
    let claims = tokens.verify(&state.0, &token, 1000).unwrap();
    assert_eq!(claims.rbac_roles, [6, 4]);
    assert!(state.admits(&tokens, &claims));
    let swapped = Claims { rbac_roles: vec![4, 6], ..Claims::clone(&claims) };
    assert!(!state.admits(&tokens, &swapped));
}

#[test]
fn token_cache_is_bounded() {
    let (tokens, state) = tokens();
    let keys = tokens.keys(&state.0).unwrap();
    let claims = tokens.verify(&state.0, &state.issue(&tokens, 1000), 1000).unwrap();
    for number in 0..REMEMBERED {
        keys.verified.lock().unwrap().insert(number.to_string().into(), claims.clone());
    }
    tokens.verify(&state.0, &state.issue(&tokens, 1001), 1001).unwrap();
    assert!(keys.verified.lock().unwrap().len() <= REMEMBERED);
}
