//! `muster drill` against clusters that work, and against clusters with a flaw.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use muster_simulator::{Enroller, Fleet};
use muster_tests::{
    Cluster, Keepalived, PASSWORD, QUICK, Settings, TestNetwork, enroll, enroll_with, fleet_config, until,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader, Lines, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, ChildStderr, Command};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::PROGRAM;
use crate::cluster::health::site::start_through;

/// Timeout for the next line of a drill. It covers the wait for a lost restart.
const DEADLINE: Duration = Duration::from_secs(240);

/// A running drill.
pub(crate) struct Drill {
    child: Child,
    lines: Lines<BufReader<ChildStderr>>,
}

/// The end of a drill.
#[derive(Debug)]
pub(crate) struct Ended {
    code: Option<i32>,
    report: Value,
    /// The lines on standard error that the test has not awaited.
    messages: String,
}

impl Drill {
    /// Starts a drill. `command` is the program, in the right directory and network.
    pub(crate) fn of(mut command: Command, arguments: &[&str]) -> Self {
        command.args(["drill", "--yes", "-o", "json", "--agents", "12"]).args(arguments);
        if !arguments.iter().any(|argument| argument.starts_with("--restart-timeout")) {
            command.arg("--restart-timeout=200s"); // for a loaded machine
        }
        command.env("MUSTER_PASSWORD", PASSWORD).env_remove("MUSTER_TOKEN").env_remove("MUSTER_ENROLLMENT_PASSWORD");
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().expect("the drill starts");
        Self { lines: BufReader::new(child.stderr.take().expect("the stream is piped")).lines(), child }
    }

    fn start(cluster: &Cluster, arguments: &[&str]) -> Self {
        let urls: Vec<String> = cluster.layouts().map(|layout| layout.api.to_string()).collect();
        let ca = cluster.server_certificate();
        let login = ["--api", &urls[0], "--node-api", &urls.join(","), "--ca", ca.to_str().expect("the path is UTF-8")];
        Self::of(Command::new(PROGRAM), &[&login, arguments].concat())
    }

    async fn next_line(&mut self) -> Option<String> {
        let line = timeout(DEADLINE, self.lines.next_line())
            .await
            .expect("the drill goes on")
            .expect("the output is readable");
        line.inspect(|line| eprintln!("{line}"))
    }

    async fn until_printed(&mut self, text: &str) {
        while !self.next_line().await.unwrap_or_else(|| panic!("the drill ended without {text:?}")).contains(text) {}
    }

    fn signal(&self, signal: Signal) {
        kill_process(
            Pid::from_raw(self.child.id().expect("the drill runs") as i32).expect("its id is positive"),
            signal,
        )
        .expect("the signal is sent");
    }

    pub(crate) async fn end(mut self) -> Ended {
        let mut messages = String::new();
        while let Some(line) = self.next_line().await {
            messages += &(line + "\n");
        }
        let output = self.child.wait_with_output().await.expect("the drill ends");
        Ended {
            code: output.status.code(),
            report: serde_json::from_slice(&output.stdout).unwrap_or_default(),
            messages,
        }
    }
}

impl Ended {
    /// Checks that the drill has passed with this number of faults, and that most agents restarted during each fault.
    pub(crate) fn assert_passed(&self, faults: usize) {
        assert_eq!((self.code, &self.report["verdict"]), (Some(0), &json!("PASS")), "{:#}", self.report);
        let has_restarts = |fault: &&Value| fault["restarted_agents"].as_u64() > Some(6);
        assert_eq!(
            self.report["faults"].as_array().expect("the report lists the faults").iter().filter(has_restarts).count(),
            faults,
            "{self:?}"
        );
    }

    fn assert_failed(&self, cause: &str) {
        assert_eq!((self.code, &self.report["verdict"]), (Some(2), &json!("FAIL")), "{self:?}");
        assert!(self.report["checks"].to_string().contains(cause), "{cause}: {:#}", self.report);
    }
}

/// Returns the names of all agents and groups, and of the nodes that are draining.
async fn objects(cluster: &Cluster) -> [BTreeSet<String>; 3] {
    let members = cluster.api(0).get("/v1/cluster/members").await.expect("the node responds").success();
    let draining = members["members"]
        .as_array()
        .expect("the members are a list")
        .iter()
        .filter(|it| it["draining_since"].is_string());
    let draining = draining.map(|member| member["name"].as_str().expect("a member has a name").to_owned()).collect();
    [cluster.api(0).texts("/agents?q=id!=000", "name").await, cluster.api(0).texts("/groups", "name").await, draining]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drill_passes_when_the_operator_kills_the_leader() {
    // Both the rate limit and the group files have their defaults here.
    let settings = Settings::new().with_group_files().with("api.requests_per_minute", 300_i64);
    let mut cluster = Cluster::start(PROGRAM, settings.with_analysis_daemons()).await;
    let (before, (leader, _)) = (objects(&cluster).await, cluster.leader().await);
    let mut drill = Drill::start(&cluster, &["--manual", "--node", &cluster.node(leader).layout().name()]);
    drill.until_printed("SWITCH OFF").await;
    cluster.node_mut(leader).kill().await;
    drill.until_printed("SWITCH ON").await;
    cluster.node_mut(leader).start();
    let ended = drill.end().await;
    ended.assert_passed(1);
    assert!(!ended.report["checks"].to_string().contains("with 429"), "{ended:?}");
    // The killed node had counted most of its share, and the drill had read that count.
    let [sent, lost] = ["sent", "lost"].map(|field| ended.report["events"][1][field].as_u64().unwrap());
    assert!(lost < sent / 10 && !ended.report["not_tested"].to_string().contains("manager"), "{ended:?}");
    assert_eq!(objects(&cluster).await, before);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drill_fails_if_one_event_in_a_thousand_is_dropped() {
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new().with_analysis_daemons());
    let drops = ["999*off->1*return"; 20].join("->");
    start_through(&mut cluster, &format!(r#"FAILPOINTS='events::drop={drops}' exec "$@""#));
    cluster.ready().await;
    let mut drill = Drill::start(&cluster, &[]);
    drill.until_printed("without a fault:").await;
    drill.signal(Signal::INT);
    let ended = drill.end().await;
    let [sent, lost] = ["sent", "lost"].map(|field| ended.report["events"][0][field].as_u64().unwrap());
    assert!((1..=sent / 1_000 + 1).contains(&lost), "{ended:?}");
    ended.assert_failed(&format!("without a fault: {lost} of {sent} events lost"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drill_removes_what_a_killed_drill_left_and_no_more() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    enroll(&cluster, "muster-drill-0123456789ab", 1).await;
    cluster.api(0).post("/groups", json!({ "group_id": "muster-drill-web" })).await.unwrap().success();
    let before = objects(&cluster).await;
    let mut killed = Drill::start(&cluster, &["--node", "node-2"]);
    killed.until_printed("node-2 is draining").await;
    killed.signal(Signal::KILL);
    killed.end().await;
    let [_, groups, draining] = objects(&cluster).await;
    assert_eq!(draining, ["node-2".to_owned()].into());
    // A drill that is killed a moment earlier has not marked its drain yet.
    let marker = groups.iter().find(|group| group.contains("-drain-2-")).unwrap();
    cluster.api(0).delete(&format!("/groups?groups_list={marker}")).await.unwrap().success();

    let ended = Drill::start(&cluster, &[]).end().await;
    ended.assert_passed(1);
    assert!(ended.report["not_tested"].to_string().contains("the way of events to a manager"), "{ended:?}");
    assert_eq!(objects(&cluster).await, before);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn interrupted_drill_recovers_the_node_and_cleans_up() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let (before, pid) = (objects(&cluster).await, cluster.node(1).pid());
    let [fail, recover] = ["STOP", "CONT"].map(|signal| format!("kill -{signal} {pid}"));
    let mut drill = Drill::start(&cluster, &["--node", "node-2", "--fail", &fail, "--recover", &recover]);
    drill.until_printed("node-2 is down").await;
    drill.signal(Signal::INT);
    let ended = drill.end().await;
    assert_eq!((ended.code, &ended.report["verdict"]), (Some(1), &json!("INCONCLUSIVE")), "{ended:?}");
    assert_eq!(objects(&cluster).await, before);
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drill_fails_if_a_shared_address_stays_with_its_node() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let (before, address) = (objects(&cluster).await, cluster.node(0).layout().channel.to_string());
    let arguments = ["--node", "node-1", "--shared-address", &address, "--max-outage", "8s", "--restart-timeout=5s"];
    Drill::start(&cluster, &arguments).end().await.assert_failed(&format!("{address} did not move away from node-1"));
    assert_eq!(objects(&cluster).await, before);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root and keepalived"]
async fn drill_passes_only_if_the_floating_address_can_move() {
    let network = TestNetwork::create(4);
    let settings = Keepalived::settings(Settings::new().on(&network), &["198.18.0.100".to_owned()]);
    let mut cluster = Cluster::prepare(PROGRAM, settings);
    let mut daemons = Vec::new();
    for node in 0..3 {
        // This port is below those of outgoing connections.
        let listen = vec![cluster.node(node).layout().api.to_string(), "0.0.0.0:5500".to_owned()];
        let address = network.hosts()[node].address.to_string();
        cluster.configure(node, None, |settings| settings.with("api.listen", listen).with("node.address", address));
        daemons.extend((node == 0).then(|| Keepalived::start(PROGRAM, cluster.node(node).layout())));
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    let until_claim = async |node: usize, claim: &str| {
        until(claim, DEADLINE, async || {
            let status = cluster.api(0).get("/v1/cluster/members").await.map_err(|error| format!("{error:?}"))?.body;
            let is_set = status["members"][node]["health"]["floating_addresses"][0][claim] == true;
            if is_set { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    };
    let ca = cluster.server_certificate();
    let login = ["--api", "198.18.0.100:5500", "--ca", ca.to_str().unwrap(), "--pin-certificate"];
    let drill = || Drill::of(network.hosts()[3].command(PROGRAM).into(), &login).end();
    until_claim(0, "held").await;
    drill().await.assert_failed("the floating address 198.18.0.100 cannot move");

    daemons.push(Keepalived::start(PROGRAM, cluster.node(1).layout()));
    until_claim(1, "standby").await;
    let ended = drill().await;
    ended.assert_passed(1);
    assert!(ended.report["faults"].to_string().contains("the floating address 198.18.0.100:1514"), "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn drill_names_each_obstacle_before_it_changes_anything() {
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new().with("enrollment.password", "for-agents"));
    // Nothing listens at the address that this node announces.
    let blocked = cluster.node(1).layout().channel;
    cluster.configure(1, None, |settings| settings.with("channel.listen", format!("127.0.0.2:{}", blocked.port())));
    (0..3).for_each(|node| cluster.node_mut(node).start());
    cluster.ready().await;
    let user = json!({ "username": "guest", "password": PASSWORD });
    cluster.api(0).post("/security/users", user).await.unwrap().success();
    let [right, wrong] = ["for-agents", "other"].map(|password| {
        let file = cluster.node(0).layout().dir.join(password);
        std::fs::write(&file, password).unwrap();
        format!("--enrollment-password-file={}", file.display())
    });
    let before = objects(&cluster).await;
    let refused = async |argument: &str, code, reason: &str| {
        let ended = Drill::start(&cluster, &[argument]).end().await;
        assert!(ended.code == Some(code) && ended.messages.contains(reason), "{reason}: {ended:?}");
    };
    refused("--user=guest", 1, "agent:restart, agent:delete").await;
    refused("--each", 64, "needs an enrollment password").await;
    refused(&wrong, 64, "refuses the enrollment password").await;
    Drill::start(&cluster, &[&right]).end().await.assert_failed(&format!("cannot reach node-2 at {blocked}"));
    assert_eq!(objects(&cluster).await, before);

    cluster.api(0).put("/v1/cluster/members/3/draining").await.unwrap().success();
    refused(&right, 1, "not ready for a drill: node-3: drained").await;
    assert_eq!(objects(&cluster).await[2], ["node-3".to_owned()].into());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drill_replaces_no_agent_and_takes_the_clusters_version() {
    let force = toml::toml! { disconnected_time_enabled = false after_registration_time = "0s" };
    let settings = Settings::new().with("enrollment.use_source_ip", true).with("enrollment.force", force);
    let cluster = Cluster::start(PROGRAM, settings.with("agents.manager_version", "v4.12.0")).await;
    let enroller = Enroller::new(vec![cluster.node(0).layout().enrollment.to_string()]);
    enroll_with(&enroller.with_releases(vec!["4.12".parse().unwrap()]), "on-the-same-machine", 1).await;
    let before = objects(&cluster).await;
    let mut drill = Drill::start(&cluster, &[]);
    drill.until_printed("agents are enrolled and connected").await;
    drill.signal(Signal::INT);
    drill.end().await;
    assert_eq!(objects(&cluster).await, before);
}

/// A port that forwards each connection to the next target that accepts it.
struct Forwarder {
    address: SocketAddr,
    task: AbortOnDropHandle<()>,
}

impl Forwarder {
    async fn to(mut targets: Vec<SocketAddr>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let address = listener.local_addr().expect("the listener has an address");
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((mut client, _)) = listener.accept().await {
                targets.rotate_left(1);
                let targets = targets.clone();
                connections.spawn(async move {
                    copy_bidirectional(&mut client, &mut TcpStream::connect(&targets[..]).await?).await
                });
            }
        });
        Self { address, task: AbortOnDropHandle::new(task) }
    }

    /// Closes the port and all its connections.
    fn close(&self) {
        self.task.abort();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drill_tests_each_zone_and_counts_the_real_agents() {
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new());
    let mut zones = Vec::new();
    for _ in 0..3 {
        let channel = Forwarder::to(cluster.layouts().map(|node| node.channel).collect()).await;
        zones.push((channel, Forwarder::to(cluster.layouts().map(|node| node.enrollment).collect()).await));
    }
    let addresses =
        zones.iter().map(|(channel, enrollment)| format!("{}:{}", channel.address, enrollment.address.port()));
    let addresses = Vec::from_iter(addresses);
    for node in 0..3 {
        cluster.configure(node, None, |settings| settings.with("api.agent_addresses", addresses.clone()));
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    let _fleet = Fleet::launch(fleet_config(&cluster, QUICK), enroll(&cluster, "real", 6).await);
    until("node-1 has real agents", DEADLINE, async || {
        let active = cluster.api(0).all("/agents?status=active&q=id!=000").await;
        let is_spread = active.len() == 6 && active.iter().any(|agent| agent["node_name"] == "node-1");
        is_spread.then_some(()).ok_or(format!("{active:?}"))
    })
    .await;

    let ended = Drill::start(&cluster, &["--node=node-1"]).end().await;
    ended.assert_passed(1);
    let outages = ended.report["faults"][0]["outages"].as_array().unwrap();
    for (channel, _) in &zones {
        let at_zone = outages.iter().filter(|outage| outage["address"] == format!("the address {}", channel.address));
        assert_eq!(Vec::from_iter(at_zone.map(|outage| &outage["service"])), ["enrollment", "agents"], "{ended:?}");
    }
    let not_tested = ended.report["not_tested"].to_string();
    assert!(!not_tested.contains("none was found") && !not_tested.contains("the agent ports"), "{not_tested}");
    let real = &ended.report["real_agents"];
    assert!(real["nodes"][0]["after"] == 0 && real["advice"].to_string().contains("rebalance"), "{real}");
    assert_eq!(real["nodes"].as_array().unwrap().iter().filter_map(|node| node["after"].as_u64()).sum::<u64>(), 6);
}

/// Closes one port of a node in each drill, while the next node is drained. The drill must name the services of that port
/// and that node, and no others.
async fn each_broken_service_is_named(broken: usize) {
    const SERVICES: [&[&str]; 3] = [&["writes", "logins"], &["agents"], &["enrollment"]];
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let [name, drained] = [broken, (broken + 1) % 3].map(|node| cluster.node(node).layout().name());
    for (port, services) in SERVICES.into_iter().enumerate() {
        let mut ports = Vec::from_iter(cluster.layouts().map(|node| [node.api, node.channel, node.enrollment]));
        let forwarder = Forwarder::to(vec![ports[broken][port]]).await;
        ports[broken][port] = forwarder.address;
        let apis = Vec::from_iter(ports.iter().map(|[api, ..]| api.to_string()));
        let agents = ports
            .iter()
            .zip(1..)
            .map(|([_, channel, enrollment], id)| format!("node-{id}={channel}:{}", enrollment.port()));
        let arguments = [
            format!("--api={}", apis[0]),
            format!("--node-api={}", apis.join(",")),
            format!("--agent-address={}", Vec::from_iter(agents).join(",")),
            format!("--ca={}", cluster.server_certificate().display()),
            format!("--node={drained}"),
            "--max-outage=10s".to_owned(),
        ];
        let mut drill = Drill::of(Command::new(PROGRAM), &arguments.each_ref().map(String::as_str));
        drill.until_printed("the leadership moved").await;
        forwarder.close();
        drill.until_printed("ended the drain").await;
        drill.signal(Signal::INT);
        let ended = drill.end().await;
        for service in services {
            ended.assert_failed(&format!("without {drained}, {service} at {name} did not resume"));
        }
        let outages = ended.report["faults"][0]["outages"].as_array().expect("the report lists the outages");
        assert_eq!(outages.iter().filter(|outage| outage["node"].is_string()).count(), services.len(), "{ended:?}");
        until("the drained node accepts agents again", DEADLINE, async || {
            let node = cluster.node((broken + 1) % 3).layout();
            tokio::try_join!(TcpStream::connect(node.channel), TcpStream::connect(node.enrollment))
                .map_err(|error| error.to_string())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drill_names_each_broken_service_of_node_1() {
    each_broken_service_is_named(0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drill_names_each_broken_service_of_node_2() {
    each_broken_service_is_named(1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn drill_names_each_broken_service_of_node_3() {
    each_broken_service_is_named(2).await;
}
