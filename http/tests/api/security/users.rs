//! Creating, changing and removing users.

use serde_json::{Value, json};

use super::{assert_fails, assert_refused, failed, ids};
use crate::support::server::{ApiResponse, Server, USER};

const PASSWORD: &str = "Other.Password.2";

async fn log_in_with(server: &Server, user: &str, password: &str) -> u16 {
    let request = server.bare("POST", "/security/user/authenticate").basic_auth(user, Some(password));
    ApiResponse::of(request).await.status.as_u16()
}

async fn user(server: &Server, name: &str) -> u64 {
    server.create("/security/users", json!({"username": name, "password": USER.1})).await
}

#[tokio::test]
async fn a_user_is_created_logs_in_gets_another_password_and_is_removed() {
    let server = Server::start().await;
    let body = json!({"username": "operator", "password": USER.1});
    let created = server.send_json("POST /security/users", body).await;
    let expected = json!({"id": 100, "username": "operator", "allow_run_as": false, "roles": []});
    assert_eq!((created.items(), created.error()), (vec![expected.clone()], 0), "{created:?}");
    let token = server.log_in("operator").await;
    assert_eq!(server.send_as(&token, "GET /agents").await.status, 200);
    let changed = server.send_json("PUT /security/users/100", json!({"password": PASSWORD})).await;
    assert_eq!((changed.items(), changed.error()), (vec![expected.clone()], 0), "{changed:?}");
    assert_eq!(server.send_as(&token, "GET /agents").await.status, 401, "its tokens are revoked");
    assert_eq!(log_in_with(&server, "operator", USER.1).await, 401);
    assert_eq!(log_in_with(&server, "operator", PASSWORD).await, 200);
    let hash = server.view().await.control.user(&"operator".parse().unwrap()).unwrap().password_hash.to_string();
    assert!(hash.starts_with("$argon2id$"), "{hash}");
    let removed = server.done("DELETE /security/users?user_ids=100").await;
    assert_eq!(removed.items(), [expected], "in its state before the removal");
    assert_eq!(log_in_with(&server, "operator", PASSWORD).await, 401);
    assert_eq!(user(&server, "operator").await, 101, "ids are not reused");
    server.stop().await;
}

#[tokio::test]
async fn invalid_user_is_not_created() {
    let server = Server::start().await;
    let create = async |body: Value| server.send_json("POST /security/users", body).await;
    let duplicate = create(json!({"username": USER.0, "password": PASSWORD})).await;
    assert_fails(&duplicate, 5000, USER.0, "its name");
    for (password, code) in
        [("Short.1", 5009), (&*format!("aA1.{}", "x".repeat(61)), 5009), ("lower.case.1", 5007), ("Nosymbols1", 5007)]
    {
        let response = create(json!({"username": "operator", "password": password})).await;
        assert_refused(&response, 400, Some(code), password);
    }
    for body in [
        json!({}),
        json!({"username": "operator"}),
        json!({"password": PASSWORD}),
        json!({"username": "ops", "password": PASSWORD}),
        json!({"username": "x".repeat(65), "password": PASSWORD}),
        json!({"username": "an operator", "password": PASSWORD}),
        json!({"username": "opérateur", "password": PASSWORD}),
        json!({"username": 1234, "password": PASSWORD}),
        json!({"username": "operator", "password": null}),
        json!({"username": "operator", "password": PASSWORD, "allow_run_as": true}),
        json!([]),
    ] {
        assert_refused(&create(body.clone()).await, 400, None, &body.to_string());
    }
    assert_eq!(server.view().await.control.users().count(), 2);
    server.stop().await;
}

#[tokio::test]
async fn refused_user_changes_are_failed_items() {
    let server = Server::start().await;
    let change = async |line: &str, body: Value| server.send_json(line, body).await;
    let new = json!({"password": PASSWORD});
    assert_fails(&change("PUT /security/users/777", new.clone()).await, 5001, 777, "unknown");
    assert_refused(&change("PUT /security/users/1", json!({})).await, 400, Some(4001), "nothing to change");
    assert_refused(&change("PUT /security/users/1", json!({"password": "simple"})).await, 400, Some(5009), "length");
    for body in [json!({"password": null}), json!({"username": "operator"}), json!({"password": 1})] {
        assert_refused(&change("PUT /security/users/1", body.clone()).await, 400, None, &body.to_string());
    }
    for path in ["x", "-1", "1.0", "99999999999999999999"] {
        assert_refused(&change(&format!("PUT /security/users/{path}"), new.clone()).await, 400, None, path);
    }
    let admin = user(&server, "admin").await;
    server.done(&format!("POST /security/users/{admin}/roles?role_ids=1")).await;
    let token = server.log_in("admin").await;
    let response = server.send_json_as(&token, "PUT /security/users/1", new.clone()).await;
    assert_refused(&response, 400, Some(5011), "only initial users can change initial users");
    let of_other = server.send_json("PUT /security/users/2", new).await;
    assert_eq!(of_other.error(), 0, "an initial user can change another one: {of_other:?}");
    server.stop().await;
}

#[tokio::test]
async fn removal_skips_protected_users() {
    let server = Server::start().await;
    let (first, second) = (user(&server, "first").await, user(&server, "second").await);
    server.done(&format!("POST /security/users/{first}/roles?role_ids=1")).await;
    let token = server.log_in("first").await;
    let line = format!("DELETE /security/users?user_ids=777,2,1,{second},{first}");
    let response = server.send_as(&token, &line).await;
    assert_eq!((response.error(), ids(&response)), (2, vec![second]), "{response:?}");
    let expected = [(5001, vec![json!(777)]), (5004, vec![json!(1), json!(2)]), (5008, vec![json!(first)])];
    assert_eq!(failed(&response), expected);
    user(&server, "third").await;
    let all = server.send_as(&token, "DELETE /security/users?user_ids=all").await;
    assert_eq!((all.error(), ids(&all), failed(&all)), (0, vec![102], vec![]), "{all:?}");
    for line in ["DELETE /security/users", "DELETE /security/users?user_ids=x", "DELETE /security/users?user_ids="] {
        assert_refused(&server.send(line).await, 400, None, line);
    }
    let with_body = server.send_json("DELETE /security/users?user_ids=all", json!({"user_ids": [1]})).await;
    assert_refused(&with_body, 400, None, "the list must be in the query");
    assert_eq!(server.view().await.control.users().count(), 3);
    server.stop().await;
}

#[tokio::test]
async fn run_as_is_enabled_by_a_flag() {
    let server = Server::start().await;
    let id = user(&server, "front").await;
    let response = server.done(&format!("PUT /security/users/{id}/run_as?allow_run_as=true")).await;
    let expected = json!({"id": id, "username": "front", "allow_run_as": true, "roles": []});
    assert_eq!(response.items(), [expected]);
    assert_eq!(server.done(&format!("PUT /security/users/{id}/run_as")).await.items()[0]["allow_run_as"], false);
    assert_eq!(server.done("PUT /security/users/2/run_as?allow_run_as=false").await.items()[0]["id"], 2);
    assert_fails(&server.send("PUT /security/users/777/run_as").await, 5001, 777, "unknown");
    assert_refused(&server.send("PUT /security/users/2/run_as?allow_run_as=1").await, 400, None, "no boolean");
    server.stop().await;
}

#[tokio::test]
async fn reader_changes_its_password_with_the_current_one() {
    let server = Server::start().await;
    let token = server.user_with("reader", &[("allow", &["agent:read"], &["agent:id:*"])]).await;
    for (current, status) in [("Wrong.Password.3", 403), (USER.1, 200), (PASSWORD, 401)] {
        let body = json!({"current_password": current, "new_password": PASSWORD});
        let response = server.send_json_as(&token, "PUT /v1/password", body).await;
        assert_eq!(response.status, status, "{response:?}");
    }
    assert_eq!(
        [log_in_with(&server, "reader", USER.1).await, log_in_with(&server, "reader", PASSWORD).await],
        [401, 200]
    );
    server.stop().await;
}

#[tokio::test]
async fn own_new_password_needs_a_choice_about_api_keys() {
    for (keeps, status) in [(true, 200), (false, 401)] {
        let server = Server::start().await;
        let (_, key) = server.api_key("deploy", "1d", json!({"actions": ["*:*"]})).await;
        let mut body = json!({"current_password": USER.1, "new_password": PASSWORD});
        let response = server.send_json("PUT /v1/password", body.clone()).await;
        assert!(response.status == 409 && response.text.contains("deploy"), "{response:?}");
        body["keep_api_keys"] = json!(keeps);
        assert_eq!(server.send_json_as(&key, "PUT /v1/password", body.clone()).await.status, 403);
        assert_eq!(server.send_json("PUT /v1/password", body).await.status, 200);
        assert_eq!(server.send_as(&key, "GET /agents").await.status, status);
        server.stop().await;
    }
}

#[tokio::test]
async fn own_new_password_through_the_wazuh_api_keeps_api_keys() {
    let server = Server::start().await;
    let (_, key) = server.api_key("deploy", "1d", json!({"actions": ["*:*"]})).await;
    assert_eq!(server.send_json("PUT /security/users/1", json!({"password": PASSWORD})).await.status, 200);
    assert_eq!(server.send_as(&key, "GET /agents").await.status, 200);
    server.stop().await;
}
