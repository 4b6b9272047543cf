//! Agents that know a single address survive the loss of a host, with real keepalived and with real HAProxy.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::time::Duration;

use muster_tests::{Cluster, Keepalived, Settings, SingleAddress, TestNetwork, until};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::PROGRAM;

const AGENTS: usize = SingleAddress::AGENTS;
const DEADLINE: Duration = SingleAddress::DEADLINE;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root and keepalived"]
async fn address_follows_silent_draining_and_returning_hosts() {
    // A startup over UDP is lost if the address moves at that moment. Tuned agents repeat it after 10 s instead of 60 s.
    // With this keepalive interval, they still wait 60 s for a silent server, so only a takeover can move them in time.
    let options = [SingleAddress::BUSY, "--transport=tcp,udp", "--tuned", "--notify=20s", "--no-renewal"];
    let mut site = SingleAddress::floating(PROGRAM, Settings::new(), &options).await;
    let first = site.settled(0, None).await;

    // The silent host keeps the address too, so this is also a partition with two holders.
    site.network.set_connected(first, false);
    site.settled((first + 1) % 3, Some(first)).await;
    site.network.set_connected(first, true);
    site.cluster.ready().await;
    let (second, cluster) = (site.settled(first, None).await, &site.cluster);

    let drain = format!("/v1/cluster/members/{}/draining", second + 1);
    cluster.api(second).put(&drain).await.expect("the node responds").success();
    let third = site.settled(second, Some(second)).await;
    assert!(cluster.node(second).log().contains("was_planned=true"), "{}", cluster.node(second).log());

    let command =
        cluster.api(third).put("/agents/restart").await.expect("the node responds").command.expect("a command");
    until("all restarts are confirmed", DEADLINE, async || {
        let deliveries = cluster.api(third).deliveries(command).await;
        let confirmed = deliveries.iter().filter(|delivery| delivery.stage == "confirmed").count();
        if confirmed == AGENTS { Ok(()) } else { Err(format!("{deliveries:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root and keepalived"]
async fn idle_agents_reconnect_before_their_next_write() {
    let site = SingleAddress::floating(PROGRAM, Settings::new(), &["--notify=10m"]).await;
    // These agents have sent no keepalive, so the test counts their connections.
    let holder_seen_by = async |asked: usize, other_than: Option<usize>| {
        until("one node has the address and all connections", DEADLINE, async || {
            let status = site.cluster.raft(asked).await?;
            let has_all = |node: &usize| {
                let member = &status["members"][node];
                member["health"]["floating_addresses"][0]["held"] == true && member["connected_agents"] == AGENTS
            };
            (0..3).filter(|node| Some(*node) != other_than).find(has_all).ok_or_else(|| status.to_string())
        })
        .await
    };
    let (first, ..) = tokio::join!(holder_seen_by(0, None), holder_seen_by(1, None), holder_seen_by(2, None));
    site.network.set_connected(first, false);
    holder_seen_by((first + 1) % 3, Some(first)).await;
}

/// Waits until a node sees two standbys.
async fn until_two_standbys(cluster: &Cluster, asked: usize) {
    until("two nodes can take the address", DEADLINE, async || {
        let status = cluster.raft(asked).await?;
        let is_standby = |node: &usize| status["members"][node]["health"]["floating_addresses"][0]["standby"] == true;
        if (0..3).filter(is_standby).count() == 2 { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}

async fn until_fault(cluster: &Cluster, node: usize, words: &str) {
    until(&format!("a fault with the words {words}"), DEADLINE, async || {
        let faults = cluster.raft(node).await?["members"][node]["health"]["faults"].to_string();
        if faults.contains(words) { Ok(()) } else { Err(faults) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root and keepalived"]
async fn both_keepalived_versions_leave_a_frozen_holder() {
    let [installed, other] = Keepalived::versions();
    let site =
        SingleAddress::with_keepalived(PROGRAM, Settings::new(), &[SingleAddress::BUSY], [&installed, &other, &other])
            .await;
    let (cluster, mut holder) = (&site.cluster, site.settled(0, None).await);
    let mut has_frozen = [false; 2];
    while has_frozen != [true; 2] {
        until_two_standbys(cluster, holder).await;
        // A drained node offers nothing, so the address goes to the other version.
        let drain = "/v1/cluster/members/3/draining";
        if holder != 2 {
            cluster.api(holder).put(drain).await.expect("the node responds").success();
        }
        cluster.node(holder).pause().await;
        let next = site.settled((holder + 1) % 3, Some(holder)).await;
        cluster.node(holder).resume().await;
        cluster.api(next).delete(drain).await.expect("the node responds").success();
        (has_frozen[holder.min(1)], holder) = (true, next);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root and keepalived"]
async fn standbys_follow_a_bridge_and_report_a_neighbour() {
    let site = SingleAddress::floating(PROGRAM, Settings::new(), &[SingleAddress::BUSY]).await;
    let (cluster, hosts, first) = (&site.cluster, site.network.hosts(), site.settled(0, None).await);
    for node in (0..3).filter(|node| *node != first) {
        let address = hosts[node].address;
        hosts[node].ip(&format!(
            "link add br0 type bridge\nlink set eth0 master br0\nlink set br0 up\naddress delete {address}/24 dev eth0\n\
             address add {address}/24 dev br0"
        ));
        let config = cluster.node(node).layout().dir.join("floating/keepalived/keepalived.conf");
        until("keepalived uses the bridge", DEADLINE, async || {
            let text = fs::read_to_string(&config).unwrap_or_default();
            if text.contains("interface br0") { Ok(()) } else { Err(text) }
        })
        .await;
    }
    until_two_standbys(cluster, first).await;
    site.network.set_connected(first, false);
    let second = site.settled((first + 1) % 3, Some(first)).await;

    let _neighbour = Keepalived::neighbour(hosts[3], &cluster.node(0).layout().dir, "198.18.0.80", 100);
    until_fault(cluster, second, "shares the VRRP router id 100 of 198.18.0.100 with 198.18.0.4").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root and keepalived"]
async fn standby_drops_a_returned_address_and_reports_a_blocked_one() {
    let site = SingleAddress::floating(PROGRAM, Settings::new(), &[SingleAddress::BUSY]).await;
    let (hosts, holder) = (site.network.hosts(), site.settled(0, None).await);
    until_two_standbys(&site.cluster, holder).await;
    let standby = (holder + 1) % 3;
    let (host, own) = (hosts[standby], format!("{}/24", hosts[standby].address));
    // systemd-networkd adds the former address beside the new one, and NetworkManager in its place.
    for before in ["", "address flush dev eth0\n"] {
        host.ip(&format!("{before}address add 198.18.0.100/24 dev eth0\nroute replace default via 198.18.0.254"));
        until("only the host's own address", DEADLINE, async || {
            let shown = host.ip("address show dev eth0\nroute show");
            let is_right = shown.contains(&own) && !shown.contains("198.18.0.100") && shown.contains("default via");
            if is_right { Ok(()) } else { Err(shown) }
        })
        .await;
    }

    until_two_standbys(&site.cluster, holder).await;
    for node in [(holder + 2) % 3, holder] {
        let drain = format!("/v1/cluster/members/{}/draining", node + 1);
        site.cluster.api(holder).put(&drain).await.expect("the node responds").success();
    }
    assert_eq!(site.settled(standby, Some(holder)).await, standby);

    let rules = "table ip f { chain output { type filter hook output priority 0; ip saddr 198.18.0.100 drop; }; }";
    assert!(host.command("nft").arg(rules).status().unwrap().success());
    until_fault(&site.cluster, holder, "but not at the floating address 198.18.0.100").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root and keepalived"]
async fn error_of_keepalived_reaches_the_status() {
    let network = TestNetwork::create(1);
    let settings = Settings::new().with_nodes(1).on(&network);
    let mut cluster = Cluster::prepare(PROGRAM, Keepalived::settings(settings, &["198.18.0.100".to_owned()]));
    let broken = cluster.node(0).layout().dir.join("broken-keepalived");
    fs::write(&broken, "#!/bin/sh\nexec keepalived \"$@\" --use-file=/missing.conf\n").unwrap();
    fs::set_permissions(&broken, fs::Permissions::from_mode(0o755)).unwrap();
    let _daemon = Keepalived::start_version(PROGRAM, cluster.node(0).layout(), broken.to_str().unwrap());
    cluster.node_mut(0).start();
    cluster.ready().await;
    until_fault(&cluster, 0, "/missing.conf").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root and haproxy"]
async fn load_balancer_leaves_a_silent_host_but_not_the_last_one() {
    let network = TestNetwork::create(4);
    let mut cluster = Cluster::prepare(PROGRAM, Keepalived::settings(Settings::new().on(&network), &[]));
    let mut config = include_str!("../../../../deploy/haproxy.cfg").to_owned();
    for node in 0..3 {
        // The API port of haproxy.cfg is in the range of outgoing ports, so a connection to a peer could take it first.
        let reserve = ["-c", "echo 55000 >/proc/sys/net/ipv4/ip_local_reserved_ports"];
        assert!(network.hosts()[node].command("sh").args(reserve).status().unwrap().success());
        let listen = vec![cluster.node(node).layout().api.to_string(), "0.0.0.0:55000".to_owned()];
        cluster.configure(node, None, |settings| settings.with("api.listen", listen));
        cluster.node_mut(node).start();
        config = config.replace(&format!("node-{}:", node + 1), &format!("{}:", network.hosts()[node].address));
    }
    cluster.ready().await;
    let path = cluster.node(0).layout().dir.join("haproxy.cfg");
    fs::write(&path, config).unwrap();
    let mut haproxy = Command::from(network.hosts()[3].command("timeout"));
    haproxy.args(["600", "setpriv", "--pdeathsig", "KILL", "haproxy", "-db", "-n", "100", "-f"]).arg(path);
    let _haproxy = haproxy.kill_on_drop(true).spawn().unwrap();
    let site = SingleAddress::balanced(PROGRAM, cluster, network);
    let SingleAddress { cluster, network, .. } = &site;
    until("active agents", DEADLINE, async || site.check_agents(0, "id>0").await).await;

    let owner =
        cluster.api(0).get("/agents?agents_list=001").await.unwrap().body["data"]["affected_items"][0]["node_name"]
            .take();
    let silent = cluster.layouts().position(|node| owner == node.name()).unwrap();
    let (last, query) = ((silent + 1) % 3, format!("node_name!={}", owner.as_str().unwrap()));
    network.set_connected(silent, false);
    until("all agents on the other nodes", DEADLINE, async || site.check_agents(last, &query).await).await;

    network.set_connected((silent + 2) % 3, false);
    until("all agents on the node without a quorum", DEADLINE, async || {
        let [ready, takes_agents, metrics] =
            ["/readyz", "/readyz/agents", "/metrics"].map(|path| cluster.api(last).probe(path));
        let (ready, takes_agents, metrics) =
            tokio::try_join!(ready, takes_agents, metrics).map_err(|it| format!("{it:?}"))?;
        let has_all = String::from_utf8_lossy(&metrics.bytes).contains(&format!("muster_agent_connections {AGENTS}"));
        let seen = (ready.status, takes_agents.status, has_all);
        if seen == (503, 200, true) { Ok(()) } else { Err(format!("{seen:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and haproxy"]
async fn load_balancer_reaches_wazuh_after_the_last_host_has_left() {
    // One host has the ports of a Wazuh master, and none of them passes a health check of muster.
    const MASTER: &str = "
import select, socket, sys
ports = [socket.create_server(('127.0.0.2', port)) for port in (1514, 1515, 55000)]
while sys.stdin not in (ready := select.select([sys.stdin, *ports], [], [])[0]):
    with ready[0].accept()[0] as client:
        try:
            client.sendall(client.recv(100))
        except OSError:
            pass";
    let (network, directory) = (TestNetwork::create(1), tempfile::tempdir().unwrap());
    let (host, path) = (network.hosts()[0], directory.path().join("haproxy.cfg"));
    let mut config = include_str!("../../../../deploy/haproxy.cfg").replace("bind :", "bind 127.0.0.9:");
    for node in 1..=3 {
        config = config.replace(&format!("node-{node}:"), &format!("127.0.0.{node}:"));
    }
    fs::write(&path, config).unwrap();
    let _master = Command::from(host.command("python3")).args(["-c", MASTER]).stdin(Stdio::piped()).spawn().unwrap();
    let mut haproxy = Command::from(host.command("timeout"));
    haproxy.args(["600", "setpriv", "--pdeathsig", "KILL", "haproxy", "-db", "-n", "100", "-f"]).arg(path);
    let mut haproxy = haproxy.stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    // Until their first check, all servers count as up.
    let (mut log, mut empty) = (BufReader::new(haproxy.stderr.take().unwrap()).lines(), 0);
    while empty < 3 {
        let line = timeout(DEADLINE, log.next_line()).await.unwrap().unwrap().unwrap();
        empty += usize::from(line.contains("no server available") && !line.contains("anybody"));
    }
    for port in [1514, 1515, 55000] {
        let script = format!("exec 3<>/dev/tcp/127.0.0.9/{port}; echo hello >&3; cat <&3");
        until(&format!("an unchanged echo on port {port}"), DEADLINE, async || {
            let reply = host.command("bash").args(["-c", &script]).output().unwrap().stdout;
            if reply == b"hello\n" { Ok(()) } else { Err(format!("{reply:?}")) }
        })
        .await;
        for header in ["PROXY TCP4 192.0.2.7", r"\r\n\r\n\0\r\nQUIT"] {
            let script = format!("exec 3<>/dev/tcp/127.0.0.9/{port}; printf '{header}' >&3; cat <&3");
            let reply = host.command("bash").args(["-c", &script]).output().unwrap().stdout;
            assert!(reply.is_empty(), "a client's own PROXY header passes port {port}");
        }
    }
}
