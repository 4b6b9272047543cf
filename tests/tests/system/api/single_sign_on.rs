//! Single sign-on through the API, with a provider that someone else wrote.

mod providers;

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_tests::identity_provider::{IdentityProvider, map_group};
use muster_tests::{Api, ApiResponse, Cluster, PASSWORD, Settings, Tinyproxy, until};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

/// Address for the provider's redirect. The tests do not follow it.
const REDIRECT: &str = "http://127.0.0.1:40000/callback";

const DISCOVERY: &str = "/.well-known/openid-configuration";

const ADMINISTRATOR: u64 = 1;
const READONLY: u64 = 2;

fn new_verifier() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

async fn start(api: &Api, verifier: &str) -> ApiResponse {
    let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, verifier.as_bytes()));
    let body = json!({"redirect_uri": REDIRECT, "code_challenge": challenge});
    api.post_without_token("/v1/login/sso/start", body).await.expect("the node responds")
}

async fn finish(api: &Api, code: &str, verifier: &str) -> ApiResponse {
    let body = json!({"redirect_uri": REDIRECT, "code": code, "code_verifier": verifier});
    api.post_without_token("/v1/login/sso/finish", body).await.expect("the node responds")
}

/// Starts a login, and logs the person in at the provider. Returns the code and the verifier.
async fn authorize(api: &Api, provider: &IdentityProvider, subject: &str) -> (String, String) {
    let verifier = new_verifier();
    let started = start(api, &verifier).await.success();
    let redirect = provider.authorize(started["authorization_url"].as_str().expect("a text"), subject).await;
    let parameter =
        |name: &str| redirect.query_pairs().find(|(key, _)| key == name).map(|(_, value)| value.into_owned());
    assert_eq!(parameter("state").as_deref(), started["state"].as_str());
    (parameter("code").unwrap_or_else(|| panic!("{redirect}")), verifier)
}

async fn log_in(api: &Api, provider: &IdentityProvider, subject: &str) -> ApiResponse {
    let (code, verifier) = authorize(api, provider, subject).await;
    finish(api, &code, &verifier).await
}

/// Returns a client with the token of a response.
fn client(api: &Api, response: ApiResponse) -> Api {
    api.with_token(response.success()["token"].as_str().expect("the token is a text"))
}

async fn status(api: &Api) -> u16 {
    api.get("/agents").await.expect("the node responds").status
}

async fn audit(api: &Api, query: &str) -> Vec<Value> {
    let mut body = api.get(&format!("/v1/audit?{query}")).await.expect("the node responds").success();
    serde_json::from_value(body["deeds"].take()).expect("the records are a list")
}

#[track_caller]
fn assert_refused(response: &ApiResponse, status: u16, reason: &str) {
    let detail = response.body["detail"].as_str().unwrap_or_default();
    assert!(response.status == status && detail.contains(reason), "{reason}: {} {}", response.status, response.body);
}

/// Starts one node, at which the group `soc` has the administrator role. `alice` is in this group.
async fn single(provider: &IdentityProvider, settings: Settings, more: &str) -> Cluster {
    let cluster = Cluster::start(PROGRAM, provider.configure(settings.single(), more)).await;
    cluster.at_newest_level().await;
    provider.set_person("alice", &["soc"]).await;
    map_group(cluster.api(0), "soc", ADMINISTRATOR).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn login_starts_on_one_node_and_ends_on_another() {
    let provider = IdentityProvider::start_confidential().await;
    let cluster = Cluster::start(PROGRAM, provider.configure(Settings::new(), "")).await;
    cluster.at_newest_level().await;
    let [first, second, third] = [0, 1, 2].map(|number| cluster.api(number));

    // The local user `wazuh` is an administrator. The person with this name gets only what the rules give.
    provider.set_person("wazuh", &["staff", "readers"]).await;
    map_group(first, "readers", READONLY).await;
    let (code, verifier) = authorize(first, &provider, "wazuh").await;
    let login = finish(second, &code, &verifier).await;
    assert_eq!(login.body["user"], "sso/wazuh", "{}", login.body);
    assert_refused(&finish(third, &code, &verifier).await, 401, "invalid_grant");
    let person = client(third, login);
    let person = client(first, person.post("/v1/token", json!({})).await.expect("the node responds"));
    assert_eq!(status(&person).await, 200);
    assert_eq!(person.post("/groups", json!({"group_id": "web"})).await.expect("the node responds").status, 403);

    until("the records name the person", DEADLINE, async || {
        let records = audit(first, "user=sso/wazuh").await;
        let found: Vec<_> = records.iter().map(|record| json!([record["action"], record["result"]])).collect();
        let expected = [json!(["login", "done"]), json!(["create_group", "refused"])];
        if expected.iter().all(|one| found.contains(one)) { Ok(()) } else { Err(format!("{records:?}")) }
    })
    .await;
    assert_eq!(audit(first, "user=wazuh&action=create_group").await, Vec::<Value>::new());

    map_group(second, "soc", ADMINISTRATOR).await;
    assert_eq!(status(&person).await, 401, "a change of the rules revokes the token");
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn only_a_valid_id_token_gives_a_login() {
    let provider = IdentityProvider::start().await;
    let cluster = single(&provider, Settings::new(), "").await;
    let api = cluster.api(0);
    log_in(api, &provider, "alice").await.success();

    provider.rotate_key().await;
    assert_eq!(status(&client(api, log_in(api, &provider, "alice").await)).await, 200, "the node finds the new key");
    provider.rotate_key().await;
    provider.set_faults(json!({"hides_keys": true})).await;
    assert_refused(&log_in(api, &provider, "alice").await, 401, "Signature verification failed");

    for (claims, reason) in [
        (json!({"iss": "https://other.example"}), "Invalid issuer"),
        (json!({"aud": "other"}), "Invalid audiences"),
        (json!({"aud": ["muster", "other"]}), "azp"),
        (json!({"aud": ["muster", "other"], "azp": "other"}), "azp"),
        (json!({"nonce": "other"}), "Invalid nonce"),
        (json!({"exp": 1}), "Expired"),
    ] {
        provider.set_faults(json!({"claims": claims})).await;
        assert_refused(&log_in(api, &provider, "alice").await, 401, reason);
    }
    for (ignores_pkce, reason) in [(false, "Code challenge failed"), (true, "Invalid nonce")] {
        provider.set_faults(json!({"ignores_pkce": ignores_pkce})).await;
        let (code, _) = authorize(api, &provider, "alice").await;
        assert_refused(&finish(api, &code, &new_verifier()).await, 401, reason);
    }
    provider.set_faults(json!({"claims": {"aud": ["muster", "other"], "azp": "muster"}})).await;
    log_in(api, &provider, "alice").await.success();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn person_needs_a_role_and_an_own_user() {
    let provider = IdentityProvider::start().await;
    let cluster = single(&provider, Settings::new(), "login_lifetime = \"0s\"").await;
    let api = cluster.api(0);
    let alice = client(api, log_in(api, &provider, "alice").await);
    let renewal = alice.post("/v1/token", json!({})).await.expect("the node responds");
    assert_refused(&renewal, 403, "api.oidc.login_lifetime");

    // These claims match a reserved rule, which applies only to the dashboard.
    provider.set_claims("bob", json!({"preferred_username": "bob", "username": "elastic", "user_name": "admin"})).await;
    assert_refused(&log_in(api, &provider, "bob").await, 403, "no role mapping gives a role to sso/bob");
    provider.set_claims("carol", json!({"preferred_username": "alice", "groups": ["soc"]})).await;
    assert_refused(&log_in(api, &provider, "carol").await, 403, "belongs to another person");
    let users = api.texts("/security/users", "username").await;
    assert_eq!(Vec::from_iter(users), ["sso/alice", "wazuh", "wazuh-wui"]);
    let password = api.put_json("/security/users/100", json!({"password": PASSWORD})).await;
    assert_refused(&password.expect("the node responds"), 400, "has no password");

    api.put("/security/users/100/run_as?allow_run_as=false").await.expect("the node responds").success();
    assert_eq!(status(&alice).await, 401);
    provider.set_claims("alice", json!({"preferred_username": "renamed", "groups": ["soc"]})).await;
    assert_refused(&log_in(api, &provider, "alice").await, 403, "blocked");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn renewal_ends_when_the_provider_changes_a_person() {
    let provider = IdentityProvider::start_confidential().await;
    let cluster = single(&provider, Settings::new().with("api.token_lifetime", "30s"), "").await;
    let api = cluster.api(0);
    map_group(api, "readers", READONLY).await;
    let alice = client(api, log_in(api, &provider, "alice").await);
    let renew = async |api: &Api| api.post("/v1/token", json!({})).await.expect("the node responds");
    let requests = provider.requests("/oauth2/token").await;
    until("a renewal asks the provider", DEADLINE, async || {
        renew(&alice).await.success();
        if provider.requests("/oauth2/token").await > requests { Ok(()) } else { Err("no request".to_owned()) }
    })
    .await;
    provider.set_person("alice", &["readers"]).await;
    assert_refused(&renew(&alice).await, 403, "your roles have changed");
    provider.set_person("alice", &["soc"]).await;
    assert_eq!(status(&client(api, renew(&alice).await)).await, 200);
    provider.disable("alice").await;
    assert_refused(&renew(&alice).await, 403, "invalid_grant");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn emergency_users_log_in_while_the_provider_is_down() {
    let mut provider = IdentityProvider::start().await;
    let mut cluster = single(&provider, Settings::new(), "name = \"Example\"\npassword_users = [\"wazuh\"]").await;
    let api = cluster.api(0).clone();
    let alice = client(&api, log_in(&api, &provider, "alice").await);
    let (code, verifier) = authorize(&api, &provider, "alice").await;
    provider.stop().await;
    assert_refused(&finish(&api, &code, &verifier).await, 503, "identity provider cannot be used");

    cluster.node_mut(0).stop().await;
    cluster.node_mut(0).start();
    cluster.ready().await;
    assert_refused(&start(&api, &new_verifier()).await, 503, "identity provider cannot be used");
    let methods = api.probe("/v1/login").await.expect("the node responds").success();
    assert_eq!(methods, json!({"sso": {"name": "Example"}, "password_is_restricted": true}));
    assert_eq!(status(&api.of_user("wazuh")).await, 200);
    assert_eq!(status(&alice).await, 200);
    api.post("/security/users", json!({"username": "other", "password": PASSWORD}))
        .await
        .expect("a response")
        .success();
    assert_refused(&api.of_user("other").get("/").await.expect("the node responds"), 401, "Invalid credentials");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn clients_cause_few_requests_to_the_provider() {
    let provider = IdentityProvider::start().await;
    let cluster = single(&provider, Settings::new().with("api.failed_logins", 3_i64), "").await;
    let api = cluster.api(0);
    provider.set_faults(json!({"is_unavailable": true})).await;
    let began = std::time::Instant::now();
    for _ in 0..20 {
        assert_refused(&start(api, &new_verifier()).await, 503, "status 503");
    }
    let failed = provider.requests(DISCOVERY).await;
    assert!(failed <= 1 + began.elapsed().as_secs() / 5, "{failed} requests");

    provider.set_faults(json!({})).await;
    until("the node uses the provider again", DEADLINE, async || {
        let response = start(api, &new_verifier()).await;
        if response.is_success() { Ok(()) } else { Err(response.body.to_string()) }
    })
    .await;
    let discoveries = provider.requests(DISCOVERY).await;
    for attempt in 0..20 {
        start(api, &new_verifier()).await.success();
        let (status, reason) = if attempt < 3 { (401, "invalid_grant") } else { (403, "Too many failed logins") };
        assert_refused(&finish(api, "wrong", &new_verifier()).await, status, reason);
    }
    assert_eq!((provider.requests(DISCOVERY).await, provider.requests("/oauth2/token").await), (discoveries, 3));
    assert_eq!(status(&api.of_user("wazuh")).await, 200, "passwords have their own limit");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip and tinyproxy"]
async fn node_reaches_the_provider_only_through_its_proxy() {
    let provider = IdentityProvider::start_confidential().await;
    let mut proxy = Tinyproxy::start("muster", "secret").await;
    let (url, file) = (proxy.url(), proxy.password_file());
    let keys = format!("proxy = {url:?}\nproxy_user = 'muster'\nproxy_password_file = {file:?}");
    let cluster = single(&provider, Settings::new(), &keys).await;
    let api = cluster.api(0);
    assert_eq!(status(&client(api, log_in(api, &provider, "alice").await)).await, 200);

    let (code, verifier) = authorize(api, &provider, "alice").await;
    proxy.stop().await;
    assert_refused(&finish(api, &code, &verifier).await, 503, "through api.oidc.proxy");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn mapping_applies_only_to_its_source() {
    let provider = IdentityProvider::start().await;
    let cluster = single(&provider, Settings::new(), "").await;
    let api = cluster.api(0);
    let run_as = async || {
        let login = api.of_user("wazuh-wui").run_as(json!({"groups": "soc"})).await.expect("the node responds");
        api.with_token(login.success()["data"]["token"].as_str().expect("the token is a text"))
    };
    let may_manage = async |api: &Api| api.get("/security/config").await.expect("the node responds").status;
    let earlier = run_as().await;
    assert_eq!(may_manage(&earlier).await, 200, "a mapping without a source applies to both");
    let has_problem = async || {
        let problems = api.get("/v1/problems").await.expect("the node responds").success();
        problems.to_string().contains("mapping_without_source")
    };
    assert!(has_problem().await);
    for (source, expected) in [("sso", [200, 403]), ("run_as", [403, 200])] {
        let changed = api.put_json("/security/rules/100", json!({"source": source})).await;
        assert_eq!(changed.expect("the node responds").items()[0]["source"], source);
        assert_eq!(may_manage(&earlier).await, 401);
        assert!(!has_problem().await);
        assert_eq!([log_in(api, &provider, "alice").await.status, may_manage(&run_as().await).await], expected);
    }
}
