//! Lists that clients read page by page while they change.

use crate::support::server::{ApiResponse, Server};

async fn page(server: &Server, path: &str, revision: &str) -> ApiResponse {
    ApiResponse::of(server.request("GET", path).header("muster-revision", revision)).await
}

fn ids(response: &ApiResponse) -> Vec<String> {
    response.items().iter().map(|item| item["id"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn pinned_scan_is_stable_under_concurrent_changes() {
    let server = Server::start().await;
    for number in 1..=5 {
        server.never_connected(&format!("agent-{number}")).await;
    }
    let first = page(&server, "/agents?select=id&limit=2", "keep").await;
    assert_eq!(ids(&first), ["000", "001"]);
    let revision = first.header("muster-index").unwrap();

    let removed = server.send("DELETE /agents?agents_list=001&status=all&older_than=0s").await;
    assert_eq!(removed.items(), ["001"]);
    server.never_connected("later").await;
    let second = page(&server, "/agents?select=id&limit=2&offset=2", revision).await;
    let third = page(&server, "/agents?select=id&limit=2&offset=4", revision).await;
    assert_eq!((ids(&second), ids(&third)), (vec!["002".into(), "003".into()], vec!["004".into(), "005".into()]));
    assert_eq!(second.header("muster-index"), Some(revision));
    let now = server.send("GET /agents?select=id&limit=2&offset=2").await;
    assert_eq!(ids(&now), ["003", "004"], "without a pinned view, 002 is skipped");
    server.stop().await;
}

#[tokio::test]
async fn pinned_view_uses_current_permissions_and_no_secrets() {
    let server = Server::start().await;
    server.never_connected("agent").await;
    let pinned = page(&server, "/agents", "keep").await;
    let revision = pinned.header("muster-index").unwrap();
    for path in ["/agents/001/key", "/security/users/me"] {
        assert_eq!(page(&server, path, revision).await.status, 400, "{path}");
    }
    let other = server.log_in("other").await;
    let of_another = server.bare("GET", "/agents").bearer_auth(other).header("muster-revision", revision);
    assert_eq!(ApiResponse::of(of_another).await.status, 410);
    let change = server.request("PUT", "/agents/reconnect").header("muster-revision", revision);
    assert_eq!(ApiResponse::of(change).await.status, 400);
    let gone = page(&server, "/agents", "1").await;
    assert_eq!((gone.status.as_u16(), &gone.json()["type"]), (410, &"/problems/revision-gone".into()));
    assert_eq!(server.send("DELETE /security/user/authenticate").await.status, 200);
    assert_eq!(
        page(&server, "/agents", revision).await.status,
        401,
        "the token is revoked, although it was valid in the pinned view"
    );
    server.stop().await;
}
