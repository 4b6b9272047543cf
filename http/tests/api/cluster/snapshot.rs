//! `GET /v1/cluster/snapshot`.

use muster_raft::SavedState;

use crate::support::server::{Server, eventually};

#[tokio::test]
async fn snapshot_does_not_allow_privilege_escalation() {
    let server = Server::start().await;
    let key = server.view().await.control.signing_key().unwrap().pkcs8.clone();
    let keeper = server.user_with("keeper", &[("allow", &["cluster:snapshot"], &["*:*:*"])]).await;
    let response = server.bare("GET", "/v1/cluster/snapshot").bearer_auth(&keeper).send().await.unwrap();
    assert_eq!(response.status(), 200);
    let file = response.bytes().await.unwrap();
    let saved = SavedState::read(&file[..]).unwrap().view.control;
    assert!(saved.users().any(|user| user.name.as_str() == "keeper") && saved.signing_key().is_none());
    // The private key, independent of its encoding: for P-256 in PKCS #8, it starts at byte 36.
    let secret = &key[36..68];
    assert!(!file.windows(secret.len()).any(|part| part == secret));
    server.stop().await;
}

#[tokio::test]
async fn snapshot_download_is_complete_and_needs_permission() {
    let server = Server::start().await;
    server.never_connected("agent1").await;
    let may_all_but_that: &[_] = &[("allow", &["agent:export", "security:read", "cluster:read"][..], &["*:*:*"][..])];
    let token = server.user_with("exporter", may_all_but_that).await;
    let refused = server.send_as(&token, "GET /v1/cluster/snapshot").await;
    assert_eq!((refused.status.as_u16(), refused.error()), (403, 4000), "{refused:?}");

    let keeper = server.user_with("keeper", &[("allow", &["cluster:snapshot"], &["*:*:*"])]).await;
    let administrator = server.log_in("wazuh").await;
    for token in [keeper, administrator] {
        eventually("the snapshot contains the current state", async || {
            let response = server.bare("GET", "/v1/cluster/snapshot").bearer_auth(&token).send().await.unwrap();
            assert_eq!(
                (response.status().as_u16(), response.headers()["content-type"].to_str().unwrap()),
                (200, "application/octet-stream")
            );
            let index: u64 = response.headers()["muster-index"].to_str().unwrap().parse().unwrap();
            let saved = SavedState::read(&response.bytes().await.unwrap()[..]).unwrap().view;
            assert_eq!((saved.index.get(), saved.control.agents().len()), (index, 1));
            let now = server.view().await;
            // Nodes renew their leases in the meantime.
            let is_now = saved.index == now.index;
            assert!(
                !is_now || saved.state_hash() == SavedState::of(server.replica().cluster_id(), now).view.state_hash()
            );
            is_now
        })
        .await;
    }
    server.stop().await;
}
