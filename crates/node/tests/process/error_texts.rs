//! Errors and warnings that name what an operator typed. The API is a mock.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use crate::mock_api::{MockApi, items_response};

#[test]
fn the_error_names_the_group_that_exists() {
    let requests = AtomicUsize::new(0);
    let api = MockApi::start(move |_| match requests.fetch_add(1, Ordering::Relaxed) {
        0 => (200, json!({ "message": "created", "error": 0 }).to_string()),
        _ => (400, json!({ "detail": "The group already exists" }).to_string()),
    });
    let output = api.run("groups create new web");
    let error = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!((output.status.code(), &*output.stdout), (Some(1), &b"created: new\n"[..]), "{error}");
    assert_eq!(error, "muster: cannot create web: The group already exists\n");
}

#[test]
fn query_error_refers_to_the_typed_text() {
    let api = MockApi::start(|request| {
        let found = if request.contains("%3Bid%3E0") { "found ';'" } else { "found the end of the query" };
        (400, json!({ "detail": format!("at character 7 of q: expected a value, {found}") }).to_string())
    });
    let output = api.run("agents list -q name~~");
    let error = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!(output.status.code(), Some(1), "{error}");
    assert!(error.ends_with("expected a value, found the end of the query\n"), "{error}");
}

#[test]
fn an_unknown_group_is_refused_with_the_known_ones() {
    let api = MockApi::start(|request| {
        let unknown = json!([{ "error": { "code": 1710, "message": "The group does not exist" }, "id": ["nosuch"] }]);
        let (items, failed) = match request {
            _ if request.starts_with("GET /groups?groups_list=web%2Cempty%2Cnosuch") => {
                (json!([{ "name": "empty" }]), unknown)
            }
            _ if request.starts_with("GET /groups?limit") => {
                (json!([{ "name": "empty" }, { "name": "web" }]), json!([]))
            }
            _ => return (404, json!({ "detail": request }).to_string()),
        };
        (200, items_response(&items, &failed))
    });
    let output = api.run("agents list --group web,empty,nosuch -o name");
    let messages = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!((output.status.code(), &*output.stdout), (Some(1), &b""[..]), "{messages}");
    assert_eq!(messages, "muster: no such group: nosuch; known: empty, web\n");
}
