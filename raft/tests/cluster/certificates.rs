//! Checks of new certificates against the other nodes.

use std::time::Duration;

use muster_raft::{PeerTls, Replica};
use muster_test_support::Authority;
use tokio::time::{Instant, sleep};

use crate::support::{Cluster, TIMEOUT};

/// Waits for a result of the check: `None` for success, or a part of the error. On a busy machine, a handshake can time
/// out.
async fn until_checked(node: &Replica, tls: &PeerTls, expected: Option<&str>) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let error = node.check_certificates(tls).await.err().map(|error| error.to_string());
        if error.as_ref().zip(expected).map_or(error.as_deref() == expected, |(error, part)| error.contains(part)) {
            return;
        }
        assert!(Instant::now() < deadline, "expected {expected:?}, found {error:?}");
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_certificates_stay_refused_while_no_peer_responds() {
    let mut cluster = Cluster::start(3).await;
    let id = cluster.config(1).cluster_id;
    let (renewed, foreign) = (cluster.authority().certificate(&id, 1), Authority::generate().certificate(&id, 1));
    cluster.stop(3).await;
    until_checked(cluster.node(1), &renewed, None).await;
    until_checked(cluster.node(1), &foreign, Some("would refuse each other")).await;

    cluster.stop(2).await;
    until_checked(cluster.node(1), &foreign, Some("no other node responds")).await;

    // A node that its peers refuse already can take any certificates. So all nodes can replace an expired authority.
    cluster.node(1).set_certificates(&foreign).expect("they are usable");
    cluster.restart(2).await;
    until_checked(cluster.node(1), &Authority::generate().certificate(&id, 1), None).await;
}
