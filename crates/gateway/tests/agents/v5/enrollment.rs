//! Tests of agents that request an identity.

use muster_control::{
    AgentId, Change, EnrollmentTokenChange, EnrollmentTokenId, EnrollmentTokenSecret, Millis, NewEnrollmentToken,
    Outcome, Status,
};
use muster_gateway::limits::EnrollmentLimits;
use muster_gateway::v5::EnrollmentRules;
use muster_wazuh::v5::{Credential, EnrollmentBearer, EnrollmentKey};
use serde_json::{Value, json};

use crate::support::until;
use crate::support::v5::{Identity, Reply, Request, Site};

const PASSWORD: &str = "open sesame";

/// Starts a cluster that demands a password.
async fn start() -> Site {
    let password = Some(EnrollmentKey::of_password(PASSWORD));
    let rules = EnrollmentRules { password, ..EnrollmentRules::default() };
    Site::start_with(1, |config| config.enrollment = rules.clone()).await
}

/// Requests an identity with a token that `key` signs.
async fn enroll(site: &Site, name: &str, credential: Credential, key: &EnrollmentKey) -> Reply {
    let token = EnrollmentBearer::create(credential, key, site.replica().now().as_secs(), [3; 16]);
    let body = json!({ "name": name, "version": "v5.0.0" }).to_string();
    site.send(&Request::post("/wazuh-manager/enroll", &token, body.as_bytes())).await
}

async fn enroll_with_password(site: &Site, name: &str) -> Reply {
    enroll(site, name, Credential::Password, &EnrollmentKey::of_password(PASSWORD)).await
}

/// Returns the identity and the secret in a response.
fn identity(reply: &Reply) -> (Identity, EnrollmentKey) {
    assert_eq!(reply.status, 200, "{}", reply.json());
    let body = reply.json();
    let text = |member: &str| body[member].as_str().unwrap().to_owned();
    let secret: [u8; 32] = hex::FromHex::from_hex(text("reenroll_secret")).unwrap();
    let identity = Identity { id: text("id").parse().unwrap(), key: text("key").parse().unwrap() };
    (identity, EnrollmentKey::of_reenrollment(&secret))
}

async fn renew(site: &Site, agent: AgentId, secret: &EnrollmentKey) -> Reply {
    enroll(site, "web-01", Credential::ReEnrollment(agent), secret).await
}

async fn notify(site: &Site, agent: &Identity) -> u16 {
    site.post(agent, "control", r#"{"type":"notify"}"#).await.status
}

/// Sends a request with the key of an agent, and waits until the log knows that the key is in use.
async fn use_key(site: &Site, agent: &Identity) {
    assert_eq!(notify(site, agent).await, 200);
    let is_used = || async {
        let control = site.replica().view().control;
        let record = control.agents().get(agent.id)?;
        (record.status == Status::Active && !record.awaits_new_key()).then_some(())
    };
    until("the key is in use", is_used).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_with_the_password_gets_an_identity_that_works_at_once() {
    let site = start().await;
    let reply = enroll_with_password(&site, "web-01").await;
    assert_eq!((&reply.json()["name"], &reply.json()["ip"]), (&json!("web-01"), &json!("any")));
    let (agent, _) = identity(&reply);
    assert_eq!(notify(&site, &agent).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn enrollment_with_a_name_in_use_has_to_wait() {
    let site = start().await;
    let (agent, _) = identity(&enroll_with_password(&site, "web-01").await);
    for is_used in [false, true] {
        if is_used {
            use_key(&site, &agent).await;
        }
        let taken = enroll_with_password(&site, "web-01").await;
        assert_eq!((taken.status, &taken.json()["error"]["code"]), (409, &json!(9008)), "used: {is_used}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_20_reenrollment_survives_a_lost_response() {
    let site = start().await;
    let (agent, secret) = identity(&enroll_with_password(&site, "web-01").await);
    use_key(&site, &agent).await;
    let (lost, secret_of_lost) = identity(&renew(&site, agent.id, &secret).await);
    let (renewed, newest) = identity(&renew(&site, agent.id, &secret).await);
    assert_eq!((renewed.id, lost.id), (agent.id, agent.id));
    assert_eq!(notify(&site, &agent).await, 401);
    use_key(&site, &renewed).await;
    assert_eq!(identity(&renew(&site, agent.id, &newest).await).0.id, agent.id);
    let refused = renew(&site, agent.id, &secret_of_lost).await;
    assert_eq!((refused.status, &refused.json()["error"]["code"]), (401, &json!("invalid_signature")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_replaces_the_password_until_it_is_used_up_or_revoked() {
    let site = start().await;
    let (id, secret) = (EnrollmentTokenId::new([1; 16]), EnrollmentTokenSecret::new([2; 16]));
    let new = NewEnrollmentToken { id, secret, valid_for: Millis::from_secs(60), max_uses: Some(1) };
    let change = |change| site.propose(Change::EnrollmentToken(change));
    assert_eq!(change(EnrollmentTokenChange::Create(new)).await, Outcome::Done);

    let key = EnrollmentKey::of_token(secret.as_bytes());
    let (agent, _) = identity(&enroll(&site, "web-01", Credential::Token(id), &key).await);
    // If the response was lost, the agent may not stop because the token is used up.
    assert_eq!(enroll(&site, "web-01", Credential::Token(id), &key).await.status, 409);
    use_key(&site, &agent).await;

    let refusal = async |id, key: &EnrollmentKey| {
        let reply = enroll(&site, "web-02", Credential::Token(id), key).await;
        (reply.status, reply.json()["error"]["code"].clone())
    };
    assert_eq!(refusal(id, &key).await, (403, json!(9024)));
    assert_eq!(refusal(id, &EnrollmentKey::of_token(&[3; 16])).await, (401, json!("invalid_signature")));
    assert_eq!(refusal(EnrollmentTokenId::new([4; 16]), &key).await, (401, json!("token_unknown")));
    assert_eq!(change(EnrollmentTokenChange::Revoke(id)).await, Outcome::Done);
    assert_eq!(refusal(id, &key).await, (401, json!("token_revoked")));
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_enrollment_has_the_reason_that_agents_read() {
    let site = start().await;
    let registered = site.register("web-02").await;
    let removed = site.register("web-03").await;
    site.remove(&removed).await;
    let wrong = EnrollmentKey::of_password("open Sesame");
    let class = |reply: &Reply| -> (u16, Value) { (reply.status, reply.json()["error"]["code"].clone()) };
    for (credential, expected) in [
        (Credential::Password, "invalid_signature"),
        (Credential::ReEnrollment(removed.id), "unknown_agent"),
        (Credential::ReEnrollment(registered.id), "unknown_agent"),
    ] {
        let reply = enroll(&site, "web-01", credential, &wrong).await;
        assert_eq!(class(&reply), (401, json!(expected)));
        assert!(reply.header("www-authenticate").is_some_and(|challenge| challenge.contains(expected)));
    }
    let body = br#"{"name":"web-01","version":"v5.0.0"}"#;
    let nothing = Request::post("/wazuh-manager/enroll", "", body).with("authorization", "");
    assert_eq!(class(&site.send(&nothing).await), (401, json!("invalid_request")));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_that_guesses_passwords_is_refused_for_some_time() {
    let minute = std::time::Duration::from_secs(60);
    let rules = EnrollmentRules {
        password: Some(EnrollmentKey::of_password(PASSWORD)),
        limits: EnrollmentLimits::new((2, minute), (0, minute)).into(),
        ..EnrollmentRules::default()
    };
    let site = Site::start_with(1, |config| config.enrollment = rules.clone()).await;
    let wrong = EnrollmentKey::of_password("guess");
    for status in [401, 401, 429] {
        assert_eq!(enroll(&site, "web-01", Credential::Password, &wrong).await.status, status);
    }
    let blocked = enroll_with_password(&site, "web-01").await;
    assert_eq!((blocked.status, blocked.header("retry-after")), (429, Some("60")));
}

#[tokio::test(flavor = "multi_thread")]
async fn enrollment_is_open_without_a_password() {
    let site = Site::start().await;
    let body = br#"{"name":"web-01","version":"v5.0.0","groups":"default"}"#;
    let request = Request::post("/wazuh-manager/enroll", "", body).with("authorization", "");
    identity(&site.send(&request).await);
    let unknown = Request::post("/wazuh-manager/enroll", "", br#"{"name":"web-02","version":"v5.0.0","groups":"no"}"#);
    assert_eq!(site.send(&unknown.with("authorization", "")).await.status, 400);
    let any = enroll(&site, "web-03", Credential::Password, &EnrollmentKey::of_password("anything")).await;
    assert_eq!(any.status, 200);
}
