//! Links: roles of users, and policies and rules of roles.

use serde_json::{Value, json};

use super::{assert_fails, assert_refused, failed, total};
use crate::support::server::{ApiResponse, Server};

/// Returns the links of the only object in a response.
#[track_caller]
fn linked(response: &ApiResponse, field: &str) -> (u64, Value) {
    let items = response.items();
    assert_eq!(items.len(), 1, "{response:?}");
    (total(response), items[0][field].clone())
}

#[tokio::test]
async fn link_position_orders_the_roles_of_a_user() {
    let server = Server::start().await;
    let user = server.create("/security/users", json!({"username": "operator", "password": "Secret.1"})).await;
    let link = async |query: &str| server.send(&format!("POST /security/users/{user}/roles?{query}")).await;
    let unlink = async |query: &str| server.send(&format!("DELETE /security/users/{user}/roles?{query}")).await;
    assert_eq!(linked(&link("role_ids=4,2").await, "roles"), (2, json!([4, 2])));
    assert_eq!(linked(&link("role_ids=5,6&position=1").await, "roles"), (2, json!([4, 5, 6, 2])));
    assert_eq!(linked(&link("role_ids=7&position=99999999999").await, "roles"), (1, json!([4, 5, 6, 2, 7])));
    assert_eq!(linked(&link("role_ids=7&position=0").await, "roles"), (1, json!([4, 5, 6, 2, 7])), "moves nothing");
    assert_fails(&link("role_ids=7").await, 4017, 7, "it is linked already");
    assert_fails(&link("role_ids=777").await, 4002, 777, "unknown");
    let some = link("role_ids=3,4,777").await;
    assert_eq!((some.error(), linked(&some, "roles")), (2, (1, json!([4, 5, 6, 2, 7, 3]))));
    assert_eq!(failed(&some), [(4002, vec![json!(777)]), (4017, vec![json!(4)])]);
    let some = unlink("role_ids=1,5,777,6").await;
    assert_eq!((some.error(), linked(&some, "roles")), (2, (2, json!([4, 2, 7, 3]))));
    assert_eq!(failed(&some), [(4002, vec![json!(777)]), (4016, vec![json!(1)])]);
    assert_eq!(linked(&unlink("role_ids=all").await, "roles"), (4, json!([])));
    let nothing = unlink("role_ids=all").await;
    assert_eq!((nothing.error(), nothing.items().len()), (0, 0), "{nothing:?}");
    for query in ["", "role_ids=", "role_ids=x", "role_ids=all", "role_ids=1&position=-1", "role_ids=1&position=x"] {
        assert_refused(&link(query).await, 400, None, query);
    }
    assert_refused(&unlink("").await, 400, None, "no list");
    assert_refused(&unlink("role_ids=1&position=1").await, 400, None, "position is not valid here");
    server.stop().await;
}

#[tokio::test]
async fn links_to_reserved_or_unknown_objects_fail() {
    let server = Server::start().await;
    for (line, code, id) in [
        ("POST /security/users/1/roles?role_ids=2", 4008, 1),
        ("POST /security/users/777/roles?role_ids=2", 5001, 777),
        ("DELETE /security/users/1/roles?role_ids=1", 4008, 1),
        ("POST /security/roles/1/policies?policy_ids=4", 4008, 1),
        ("POST /security/roles/777/policies?policy_ids=4", 4002, 777),
        ("DELETE /security/roles/1/policies?policy_ids=all", 4008, 1),
        ("POST /security/roles/777/rules?rule_ids=1", 4002, 777),
        ("POST /security/roles/2/rules?rule_ids=1", 4008, 1),
        ("DELETE /security/roles/1/rules?rule_ids=1", 4008, 1),
        ("POST /security/roles/2/rules?rule_ids=777", 4022, 777),
    ] {
        assert_fails(&server.send(line).await, code, id, line);
    }
    assert_fails(&server.send("DELETE /security/roles/1/rules?rule_ids=777").await, 4022, "777", "a text");
    for (line, code) in [
        ("DELETE /security/users/777/roles?role_ids=1", 5001),
        ("DELETE /security/roles/777/policies?policy_ids=1", 4002),
        ("DELETE /security/roles/777/rules?rule_ids=all", 4002),
    ] {
        assert_refused(&server.send(line).await, 404, Some(code), line);
    }
    server.stop().await;
}

#[tokio::test]
async fn policies_of_a_role_have_an_order_and_its_rules_have_none() {
    let server = Server::start().await;
    let role = server.role("ops").await;
    let policies = format!("/security/roles/{role}/policies");
    let rules = format!("/security/roles/{role}/rules");
    let send = async |line: String| server.send(&line).await;
    assert_eq!(linked(&send(format!("POST {policies}?policy_ids=9,4")).await, "policies"), (2, json!([9, 4])));
    let first = send(format!("POST {policies}?policy_ids=30,31&position=0")).await;
    assert_eq!(linked(&first, "policies"), (2, json!([30, 31, 9, 4])));
    assert_fails(&send(format!("POST {policies}?policy_ids=9")).await, 4011, 9, "it is linked already");
    assert_fails(&send(format!("POST {policies}?policy_ids=777")).await, 4007, 777, "unknown");
    assert_fails(&send(format!("DELETE {policies}?policy_ids=8")).await, 4010, 8, "it is not linked");
    assert_eq!(linked(&send(format!("DELETE {policies}?policy_ids=31")).await, "policies"), (1, json!([30, 9, 4])));
    let (one, two) = (server.rule_of("one").await, server.rule_of("two").await);
    assert_eq!(linked(&send(format!("POST {rules}?rule_ids={two},{one}")).await, "rules"), (2, json!([one, two])));
    assert_fails(&send(format!("POST {rules}?rule_ids={one}")).await, 4023, one, "it is linked already");
    assert_refused(&send(format!("POST {rules}?rule_ids={one}&position=0")).await, 400, None, "no order");
    assert_eq!(linked(&send(format!("DELETE {rules}?rule_ids={one}")).await, "rules"), (1, json!([two])));
    assert_fails(&send(format!("DELETE {rules}?rule_ids={one}")).await, 4024, one, "it is not linked");
    let own = send(format!("POST /security/roles/1/rules?rule_ids={one}")).await;
    assert_eq!(linked(&own, "rules"), (1, json!([1, 2, one])), "a custom rule can give a reserved role");
    server.stop().await;
}
