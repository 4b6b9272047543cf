//! Certificates that are replaced while the nodes run.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use muster_node::{Authority, Pair};
use muster_simulator::{AgentConfig, Count, Enroller, Fleet};
use muster_tests::{
    Cluster, NodeLayout, QUICK, Settings, enroll, enroll_with, fleet_config, https_fleet_config, until, until_counted,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// Agents of each protocol.
const AGENTS: usize = 6;

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).expect("the file is readable")
}

fn der(pem: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(pem.as_bytes()).expect("the certificate is valid")
}

fn roots(pem: &str) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add(der(pem)).expect("the certificate is valid");
    roots
}

fn self_signed() -> Pair {
    Pair::self_signed(&["127.0.0.1".to_owned()]).expect("the certificate is valid")
}

fn peer_certificate(layout: &NodeLayout) -> String {
    read(layout.dir.join("peer.pem"))
}

/// Waits until a new connection to `address` gets this certificate, which `authority` has signed.
async fn until_presented(address: SocketAddr, certificate: &str, authority: &str) {
    let config = ClientConfig::builder_with_provider(muster_net::crypto_provider())
        .with_safe_default_protocol_versions()
        .expect("the provider supports them")
        .with_root_certificates(roots(authority))
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    until(&format!("{address} presents the certificate"), DEADLINE, async || {
        let tcp = TcpStream::connect(address).await.map_err(|error| error.to_string())?;
        let tls = connector.connect(address.ip().into(), tcp).await.map_err(|error| error.to_string())?;
        let is_expected =
            tls.get_ref().1.peer_certificates().expect("the peer has a certificate")[0] == der(certificate);
        if is_expected { Ok(()) } else { Err("it presents another one".to_owned()) }
    })
    .await;
}

/// Waits until each node lists exactly these problems with certificates: a part of the text of each, in order.
async fn until_refused(cluster: &Cluster, expected: &[&str]) {
    for node in 0..cluster.size() {
        until("the node lists the refused certificates", DEADLINE, async || {
            let response = cluster.api(node).get("/v1/problems").await.map_err(|error| format!("{error:?}"))?;
            let problems = response.body["problems"].as_array().ok_or_else(|| format!("{response:?}"))?;
            let refused = problems.iter().filter(|problem| problem["kind"] == "refused_certificate");
            let details: Vec<&str> = refused.filter_map(|problem| problem["detail"].as_str()).collect();
            let are_named = details.iter().zip(expected).all(|(detail, words)| detail.contains(words));
            if are_named && details.len() == expected.len() { Ok(()) } else { Err(format!("{details:#?}")) }
        })
        .await;
    }
}

/// Runs `muster certs renew` for the certificates of all nodes.
fn renew(cluster: &Cluster, authority: &Path, options: &[&str]) {
    let mut command = Command::new(PROGRAM);
    command.args(["certs", "renew", "--dir"]).arg(authority).args(options);
    let output =
        command.args(cluster.layouts().map(|layout| layout.dir.join("peer.pem"))).output().expect("the program runs");
    assert!(output.status.success(), "{output:?}");
}

/// Writes `server.pem` and `server.key` as the kubelet updates a Secret: a new directory, and one new symbolic link.
fn mount(secret: &Path, version: &str, pair: &Pair) {
    pair.save(&secret.join(version), "server").expect("the directory is writable");
    symlink(version, secret.join("..data_tmp")).expect("the directory is writable");
    fs::rename(secret.join("..data_tmp"), secret.join("..data")).expect("the directory is writable");
    for file in ["server.pem", "server.key"].into_iter().filter(|file| !secret.join(file).exists()) {
        symlink(Path::new("..data").join(file), secret.join(file)).expect("the directory is writable");
    }
}

/// Returns an enrollment token of the first node, as soon as it can create one.
async fn token(cluster: &Cluster) -> String {
    let address = cluster.node(0).layout().https_agents.expect("the node serves these agents").to_string();
    until("a token can be created", DEADLINE, async || {
        let response = cluster.api(0).post("/agents/enrollment-tokens", json!({ "address": address })).await;
        let response = response.map_err(|error| format!("{error:?}"))?;
        response.body["data"]["token"].as_str().map(str::to_owned).ok_or_else(|| format!("{response:?}"))
    })
    .await
}

/// Starts agents of 4.x, and agents of 5.x that check the certificate of a node for each request.
async fn fleets(cluster: &Cluster) -> [Fleet; 2] {
    let config = https_fleet_config(cluster, QUICK);
    let enroller = Enroller::over_https(
        config.https.clone().expect("the nodes serve these agents"),
        Some(token(cluster).await.parse().expect("the token is valid")),
    );
    let fleets = [
        Fleet::launch(fleet_config(cluster, QUICK), enroll(cluster, "four", AGENTS).await),
        Fleet::launch(Arc::new(AgentConfig::clone(&config)), enroll_with(&enroller, "five", AGENTS).await),
    ];
    until_active(cluster).await;
    fleets
}

async fn until_active(cluster: &Cluster) {
    until("all agents are active", DEADLINE, async || {
        let active = cluster.any().all("/agents?q=id!=000&status=active&select=id").await.len();
        if active == 2 * AGENTS { Ok(()) } else { Err(format!("{active} are active")) }
    })
    .await;
}

/// Returns the counts that grow when an agent loses its connection, or cannot open one.
fn interruptions(fleets: &[Fleet; 2]) -> [[u64; 4]; 2] {
    let counts = [Count::ConnectFailures, Count::HandshakeFailures, Count::Ended, Count::ClosedByManager];
    fleets.each_ref().map(|fleet| counts.map(|count| fleet.stats().get(count)))
}

/// Waits until the agents have sent two more keepalives each.
async fn until_heard(fleets: &[Fleet; 2]) {
    let targets = fleets.each_ref().map(|fleet| fleet.stats().get(Count::Keepalives) + 2 * AGENTS as u64);
    for (fleet, target) in fleets.iter().zip(targets) {
        until_counted(fleet.stats(), Count::Keepalives, target).await;
    }
}

/// Writes through all nodes in turn until `is_done`. Each write must succeed. Returns their number.
async fn write_until(cluster: &Cluster, is_done: &AtomicBool) -> usize {
    let mut count = 0;
    while !is_done.load(Ordering::Relaxed) {
        let group = json!({ "group_id": format!("load-{count}") });
        cluster.api(count % cluster.size()).post("/groups", group).await.expect("the node responds").success();
        count += 1;
        sleep(Duration::from_millis(50)).await;
    }
    count
}

/// Listens in place of a stopped node, until the leader connects with the certificate in its files.
async fn until_leader_presents_its_certificate(cluster: &Cluster, stopped: &NodeLayout) {
    let verifier = WebPkiClientVerifier::builder_with_provider(
        Arc::new(roots(cluster.authority_pem())),
        muster_net::crypto_provider(),
    )
    .build()
    .expect("the certificate is valid");
    let key = PrivateKeyDer::from_pem_file(stopped.dir.join("peer.key")).expect("the key is valid");
    let config = ServerConfig::builder_with_provider(muster_net::crypto_provider())
        .with_safe_default_protocol_versions()
        .expect("the provider supports them")
        .with_client_cert_verifier(verifier);
    let acceptor = TlsAcceptor::from(Arc::new(
        config.with_single_cert(vec![der(&peer_certificate(stopped))], key).expect("the certificate is valid"),
    ));
    let expected = der(&peer_certificate(cluster.node(cluster.leader().await.0).layout()));
    let listener = TcpListener::bind(stopped.peers).await.expect("the port is free");
    let presented = async {
        loop {
            let Ok(tls) = acceptor.accept(listener.accept().await.expect("the port is open").0).await else { continue };
            if tls.get_ref().1.peer_certificates().expect("the peer has a certificate")[0] == expected {
                return;
            }
        }
    };
    timeout(DEADLINE, presented).await.expect("the leader connects with its new certificate");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn no_agent_disconnects_while_certificates_are_replaced() {
    let settings = Settings::new().with_https_agents();
    let settings = settings.with("enrollment.certificate", "../secret/server.pem");
    let mut cluster = Cluster::prepare(PROGRAM, settings.with("enrollment.key", "../secret/server.key"));
    let root = cluster.server_certificate().parent().unwrap().to_owned();
    let (api, enrollment) = (self_signed(), self_signed());
    mount(&root.join("secret"), "..1", &self_signed());
    cluster.trust(&api.certificate);
    (0..cluster.size()).for_each(|node| cluster.node_mut(node).start());
    cluster.ready().await;
    let fleets = fleets(&cluster).await;
    let before = (interruptions(&fleets), cluster.leader().await);
    let old: Vec<String> = cluster.layouts().map(peer_certificate).collect();
    let mut watch = cluster.api(0).watch("", None).await.unwrap();

    let is_done = AtomicBool::new(false);
    let replace = async {
        // The key of the API does not match its certificate until the nodes have reloaded the other files.
        fs::write(root.join("server.key"), &api.key).unwrap();
        mount(&root.join("secret"), "..2", &enrollment);
        renew(&cluster, &root, &[]);
        for (layout, old) in cluster.layouts().zip(&old) {
            let new = peer_certificate(layout);
            assert_ne!(&new, old);
            until_presented(layout.enrollment, &enrollment.certificate, &enrollment.certificate).await;
            until_presented(layout.peers, &new, cluster.authority_pem()).await;
            until_presented(layout.https_agents.unwrap(), &new, cluster.authority_pem()).await;
        }
        fs::write(root.join("server.pem"), &api.certificate).unwrap();
        for layout in cluster.layouts() {
            until_presented(layout.api, &api.certificate, &api.certificate).await;
        }
        until_heard(&fleets).await;
        is_done.store(true, Ordering::Relaxed);
    };
    let (writes, ()) = tokio::join!(write_until(&cluster, &is_done), replace);
    assert!(writes >= cluster.size(), "{writes} writes");
    assert_eq!((interruptions(&fleets), cluster.leader().await), before);
    until_active(&cluster).await;
    until_refused(&cluster, &[]).await;

    cluster.any().post("/groups", json!({ "group_id": "after-the-reload" })).await.unwrap().success();
    let is_watched = async {
        while !watch.next().await.expect("the connection stays open").data.to_string().contains("after-the-reload") {}
    };
    timeout(DEADLINE, is_watched).await.expect("the connection from before the reload gets the change");

    let follower = (before.1.0 + 1) % cluster.size();
    cluster.node_mut(follower).kill().await;
    until_leader_presents_its_certificate(&cluster, cluster.node(follower).layout()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_files_keep_the_certificate_and_raise_a_problem() {
    let cluster = Cluster::start(PROGRAM, Settings::new().with_https_agents()).await;
    let layouts: Vec<&NodeLayout> = cluster.layouts().collect();
    let own_key = layouts[0].data_dir.join("tls/enrollment.key");
    let files = ["peer.pem", "peer.key", "ca.pem"];
    let paths = layouts.iter().flat_map(|layout| files.map(|file| layout.dir.join(file))).chain([own_key.clone()]);
    let originals: Vec<_> = paths.map(|path| (read(&path), path)).collect();
    let old: Vec<String> = cluster.layouts().map(peer_certificate).collect();

    fs::write(&own_key, self_signed().key).unwrap();
    fs::remove_file(layouts[0].dir.join("peer.key")).unwrap();
    Pair::load(&layouts[2].dir, "peer").unwrap().unwrap().save(&layouts[1].dir, "peer").unwrap();
    // These files fit each other. Only the other nodes know that they are wrong.
    layouts[2].certify(&Authority::create("tests".parse().unwrap()).unwrap());
    let faults =
        ["the key belongs to another certificate", "cannot read the file", "raft://tests/2", "would refuse each other"];
    until_refused(&cluster, &faults).await;
    let own = read(own_key.with_extension("pem"));
    until_presented(layouts[0].enrollment, &own, &own).await;
    let metrics = async |node| String::from_utf8(cluster.api(node).probe("/metrics").await.unwrap().bytes).unwrap();
    for (layout, old) in layouts.iter().zip(&old) {
        until_presented(layout.peers, old, cluster.authority_pem()).await;
        until_presented(layout.https_agents.unwrap(), old, cluster.authority_pem()).await;
        assert!(metrics(layout.number).await.contains("muster_certificate_refused{certificate=\"peers\"} 1"));
    }

    originals.iter().for_each(|(text, path)| fs::write(path, text).unwrap());
    until_refused(&cluster, &[]).await;
    assert!(metrics(0).await.contains("muster_certificate_refused{certificate=\"peers\"} 0"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn nodes_change_their_authority_and_v5_agents_keep_theirs() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with_https_agents()).await;
    let fleets = fleets(&cluster).await;
    let before = interruptions(&fleets);
    let directory = tempfile::tempdir().unwrap();
    let next = Authority::keep(directory.path(), "tests".parse().unwrap()).unwrap().certificate().to_owned();
    let trust = |pem: &str| cluster.layouts().for_each(|layout| fs::write(layout.dir.join("ca.pem"), pem).unwrap());
    let until_reloaded = async |times: usize| {
        until("all nodes have reloaded", DEADLINE, async || {
            let is_reload = |line: &&str| line.contains("certificate reloaded") && line.contains("peers");
            let count = |node| cluster.node(node).log().lines().filter(is_reload).count();
            let counts: Vec<usize> = (0..cluster.size()).map(count).collect();
            if counts.iter().all(|count| *count == times) { Ok(()) } else { Err(format!("{counts:?}")) }
        })
        .await;
    };

    trust(&format!("{}{next}", cluster.authority_pem()));
    until_reloaded(1).await;
    renew(&cluster, directory.path(), &["--new-authority"]);
    until_reloaded(2).await;
    trust(&next);
    until_reloaded(3).await;
    until_refused(&cluster, &["trust only the previous authority"; 3]).await;
    until_heard(&fleets).await;
    assert_eq!(interruptions(&fleets), before);

    // This node has never known the previous authority, so all connections from and to it use the new one.
    drop(fleets);
    let follower = (cluster.leader().await.0 + 1) % cluster.size();
    cluster.node_mut(follower).kill().await;
    cluster.node_mut(follower).start();
    cluster.node_ready(follower).await;
    cluster.api(follower).post("/groups", json!({ "group_id": "web" })).await.unwrap().success();
}

#[tokio::test(flavor = "multi_thread")]
async fn enrollment_tokens_pin_the_reloaded_authority() {
    let settings = Settings::new().single().with_https_agents().with("https_agents.ca", "agents-ca.pem");
    let settings = settings.with("https_agents.certificate", "agents.pem").with("https_agents.key", "agents.key");
    let mut cluster = Cluster::prepare(PROGRAM, settings);
    let layout = cluster.node(0).layout().clone();
    self_signed().save(&layout.dir, "agents").unwrap();
    fs::write(layout.dir.join("agents-ca.pem"), cluster.authority_pem()).unwrap();
    cluster.node_mut(0).start();
    cluster.ready().await;
    let request = json!({ "address": layout.https_agents.unwrap().to_string() });
    assert_eq!(cluster.api(0).post("/agents/enrollment-tokens", request).await.unwrap().status, 409);

    let authority = Authority::create("agents".parse().unwrap()).unwrap();
    authority.issue(layout.id(), &["127.0.0.1".to_owned()]).unwrap().save(&layout.dir, "agents").unwrap();
    fs::write(layout.dir.join("agents-ca.pem"), authority.certificate()).unwrap();
    // The agent downloads the authority, compares it with the token, and checks the listener with it.
    let nodes = https_fleet_config(&cluster, QUICK).https.clone().unwrap();
    let enroller = Enroller::over_https(nodes, Some(token(&cluster).await.parse().unwrap()));
    assert_eq!(enroll_with(&enroller, "newcomer", 1).await.len(), 1);
}
