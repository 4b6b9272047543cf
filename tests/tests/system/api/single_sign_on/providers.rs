//! What ordinary providers send and expect.

use muster_tests::Settings;
use muster_tests::identity_provider::IdentityProvider;
use serde_json::{Map, Value, json};

use super::{assert_refused, log_in, single};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn unusual_response_gives_a_login_or_names_the_cause() {
    let provider = IdentityProvider::start().await;
    let cluster = single(&provider, Settings::new(), "").await;
    let mut cases: Map<String, Value> = serde_json::from_str(include_str!("providers.json")).expect("the file is JSON");
    for (case, name) in [("space", "Ann Lee"), ("invisible", "alice\u{200b}")] {
        cases.insert(case.to_owned(), json!({"claims": {"groups": ["soc"], "preferred_username": name}}));
    }
    let mut wrong = Vec::new();
    for (case, faults) in cases {
        let subject = case.replace(' ', "-");
        provider.set_claims(&subject, json!({"preferred_username": subject})).await;
        provider.set_faults(faults).await;
        let (status, expected) = match case.as_str() {
            "too many groups" => (403, "more than 200 groups. Map roles of the application"),
            "group as path" => (403, r#"The claim 'groups' is ["/soc"]"#),
            "long name" => (200, "sso/firstname.lastname_partner.example.com#EXT#@tenant-"),
            "space" => (200, "sso/Ann_Lee-"),
            "invisible" => (200, "sso/alice_-"),
            _ => (200, subject.as_str()),
        };
        let response = log_in(cluster.api(0), &provider, &subject).await;
        let text = response.body["user"].as_str().or(response.body["detail"].as_str()).unwrap_or_default();
        if response.status != status || !text.contains(expected) {
            wrong.push(format!("{case}: {} {text}", response.status));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn node_finds_out_how_the_provider_takes_the_secret() {
    let provider = IdentityProvider::start_confidential().await;
    let cluster = single(&provider, Settings::new(), "").await;
    for place in ["body", "plain header", "header"] {
        provider.set_faults(json!({"secret_in": place})).await;
        log_in(cluster.api(0), &provider, "alice").await.success();
        let requests = provider.requests("/oauth2/token").await;
        log_in(cluster.api(0), &provider, "alice").await.success();
        assert_eq!(provider.requests("/oauth2/token").await, requests + 1, "{place}");
    }
    provider.set_faults(json!({"secret_in": "no place"})).await;
    assert_refused(&log_in(cluster.api(0), &provider, "alice").await, 401, "invalid_client (check api.oidc.client_id");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn unverified_address_can_be_allowed_as_the_name() {
    let provider = IdentityProvider::start().await;
    let cluster = single(&provider, Settings::new(), "user_claim = 'email'\nallow_unverified_email = true").await;
    provider.set_faults(json!({"claims": {"email": ["a@x.example", "b@x.example"], "email_verified": false}})).await;
    assert_eq!(log_in(cluster.api(0), &provider, "alice").await.success()["user"], "sso/a@x.example");
}
