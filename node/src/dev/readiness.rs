//! Waits until a development cluster is ready.

use std::time::Duration;

use muster_api::probes::CheckReadiness;

use super::layout::Layout;

/// Interval between two readiness checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns after every node has reported that it is ready. There is no timeout.
pub(super) async fn all(layout: &Layout) {
    let Some(client) = client(layout) else {
        eprintln!("cannot check whether the nodes are ready: no valid certificate in server.pem");
        return std::future::pending().await;
    };
    for node in layout.nodes() {
        let url = format!("https://{}{}", node.api, CheckReadiness::request().target());
        while !client.get(&url).send().await.is_ok_and(|response| response.status().is_success()) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns a client that trusts only the certificate of this cluster.
fn client(layout: &Layout) -> Option<reqwest::Client> {
    let pem = std::fs::read(layout.server_certificate()).ok()?;
    let certificate = reqwest::Certificate::from_pem(&pem).ok()?;
    reqwest::Client::builder().tls_certs_only([certificate]).no_proxy().timeout(Duration::from_secs(5)).build().ok()
}
