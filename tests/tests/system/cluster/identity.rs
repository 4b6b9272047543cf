//! Identity of nodes: certificate, name and data directory.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use muster_node::Authority;
use muster_tests::{Cluster, Settings};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

/// Exit code for a data directory that does not belong to the node.
const DATA: i32 = 65;

/// Exit code for an invalid configuration.
const USAGE: i32 = 64;

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_node_is_refused_under_its_old_identity() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let (leader, _) = cluster.leader().await;
    let wiped = (leader + 1) % 3;
    cluster.node_mut(wiped).kill().await;
    cluster.node(wiped).wipe();

    cluster.node_mut(wiped).start();
    let status = cluster.node_mut(wiped).ended(DEADLINE).await;
    assert_eq!(status.code(), Some(DATA), "{status}");
    let log = cluster.node(wiped).log();
    assert!(log.contains("has an empty disk, but the cluster knows it with another disk"), "{log}");

    // The other nodes still have a quorum.
    let response = cluster.api(leader).post("/groups", json!({ "group_id": "still-here" })).await;
    response.expect("the leader responds").success();
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_the_name_of_another_exits_with_64() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let (leader, _) = cluster.leader().await;
    let double = (leader + 1) % 3;
    let taken = cluster.node(leader).layout().name();
    cluster.node_mut(double).stop().await;
    cluster.configure(double, None, |settings| settings.with("node.name", taken.clone()));

    cluster.node_mut(double).start();
    let status = cluster.node_mut(double).ended(DEADLINE).await;
    let log = cluster.node(double).log();
    let message = log.lines().last().expect("the log is not empty");
    assert_eq!(status.code(), Some(USAGE), "{message}");
    assert_eq!(
        message,
        format!("muster: node.name = {taken}: another node of the cluster uses this name, choose another one")
    );
    let response = cluster.api(leader).post("/groups", json!({ "group_id": "still-here" })).await;
    response.expect("the leader responds").success();
}

/// Connects to the port for nodes with this client certificate. Returns the first bytes that the node sends.
async fn connect_to(cluster: &Cluster, node: usize, certificate: Option<(&str, &str)>) -> io::Result<Vec<u8>> {
    let mut roots = RootCertStore::empty();
    let authority =
        CertificateDer::from_pem_slice(cluster.authority_pem().as_bytes()).expect("the certificate is valid");
    roots.add(authority).expect("the authority is valid");
    let config = ClientConfig::builder_with_provider(muster_net::crypto_provider())
        .with_safe_default_protocol_versions()
        .expect("the provider supports them")
        .with_root_certificates(roots);
    let mut config = match certificate {
        None => config.with_no_client_auth(),
        Some((certificate, key)) => {
            let chain = CertificateDer::pem_slice_iter(certificate.as_bytes()).collect::<Result<_, _>>();
            let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("the key is valid");
            config
                .with_client_auth_cert(chain.expect("the certificate chain is valid"), key)
                .expect("the pair is complete")
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    let socket = TcpStream::connect(cluster.node(node).layout().peers).await?;
    let name = ServerName::try_from("127.0.0.1").expect("the address is valid");
    let mut tls = TlsConnector::from(Arc::new(config)).connect(name, socket).await?;
    // The HTTP/2 preface with empty settings. A server responds with its own settings.
    tls.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await?;
    let mut received = vec![0; 64];
    let length = tls.read(&mut received).await?;
    received.truncate(length);
    Ok(received)
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_refuse_a_certificate_of_another_ca() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let other_authority =
        Authority::create("tests".parse().expect("the cluster id is valid")).expect("the authority is valid");
    let forged = other_authority
        .issue(cluster.node(1).layout().id(), &["127.0.0.1".to_owned()])
        .expect("the certificate is valid");
    let dir = &cluster.node(1).layout().dir;
    let own =
        ["peer.pem", "peer.key"].map(|file| std::fs::read_to_string(dir.join(file)).expect("the file is accessible"));

    let attempts = [
        ("of a member", Some((&*own[0], &*own[1])), true),
        ("forged for that member", Some((&*forged.certificate, &*forged.key)), false),
        ("none", None, false),
    ];
    for (what, certificate, is_welcome) in attempts {
        let received = timeout(DEADLINE, connect_to(&cluster, 0, certificate))
            .await
            .expect("the node responds or closes the connection");
        let is_served = received.as_ref().is_ok_and(|received| !received.is_empty());
        assert_eq!(is_served, is_welcome, "certificate: {what}: {received:?}");
    }
}
