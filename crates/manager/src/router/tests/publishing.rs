//! Publishing to a substitute for the router.

use std::path::PathBuf;
use std::time::Duration;

use muster_control::{AgentId, AgentVersion};
use muster_spool::DiskConfig;
use prometheus_client::registry::Registry;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{Instant, sleep, timeout};

use super::{agent, bytes, datagram, recordings};
use crate::router::{Backlog, InventoryLeftovers, Lookup, Router, Timings, Topic, decode};
use crate::{Health, Home, Interface, sized};

const DEADLINE: Duration = Duration::from_secs(60);
const CAPACITY: usize = 64 << 20;
const KNOWN: AgentVersion = AgentVersion::new(4, 14, 7);
const QUICK: Timings = Timings { fault_after: Duration::from_millis(300), subscribers_within: Duration::ZERO };

/// A node on the host of a manager.
struct Host {
    home: TempDir,
    health: Health,
    registry: Registry,
}

/// A running router with its provider. Like the real one, it leaves its socket files when it ends.
struct Modulesd {
    deltas: UnixStream,
    sync: UnixStream,
}

impl Host {
    fn start(version: AgentVersion, capacity: usize, timings: Timings) -> (Self, Router) {
        Self::with_spool(version, capacity, None, timings)
    }

    fn with_spool(
        version: AgentVersion,
        capacity: usize,
        spool: Option<DiskConfig>,
        timings: Timings,
    ) -> (Self, Router) {
        let (home, health, mut registry) = (tempfile::tempdir().unwrap(), Health::default(), Registry::default());
        std::fs::create_dir_all(home.path().join("queue/router")).unwrap();
        let lookup = |id| if id == AgentId::new(1) { Lookup::Found(agent()) } else { Lookup::Removed };
        let backlog = Backlog::open(capacity, spool, &mut registry).unwrap();
        let router = Router::spawn(&Home::new(home.path().into()), version, lookup, health.clone(), backlog, timings);
        (Self { home, health, registry }, router)
    }

    fn bind(&self, name: &str) -> UnixListener {
        let path: PathBuf = self.home.path().join("queue/router").join(name);
        _ = std::fs::remove_file(&path);
        UnixListener::bind(path).unwrap()
    }

    /// Starts the router, and replays the recorded registrations. The socket of a topic exists only after them.
    async fn modulesd(&self) -> Modulesd {
        let subscription = self.bind("subscription.sock");
        let register = async |id: &str, topic: Topic| {
            let recording = recordings().into_iter().find(|one| one["id"] == id).unwrap();
            let (mut stream, _) = subscription.accept().await.unwrap();
            assert_eq!(sized::frame(&sized::read(&mut stream).await.unwrap()), bytes(&recording["messages"][0]));
            let listener = self.bind(topic.as_str());
            stream.write_all(&bytes(&recording["messages"][1])).await.unwrap();
            listener.accept().await.unwrap().0
        };
        let both = async {
            let deltas = register("router-register-deltas", Topic::Deltas).await;
            Modulesd { deltas, sync: register("router-register-rsync", Topic::Sync).await }
        };
        timeout(DEADLINE, both).await.expect("the provider registers")
    }

    /// Waits until the fault contains these words, or with `None` until there is no fault.
    async fn until_fault(&self, words: Option<&str>) {
        let is_reached = || match (self.health.fault(Interface::Router), words) {
            (Some(fault), Some(words)) => fault.contains(words),
            (fault, words) => fault.is_none() && words.is_none(),
        };
        let reached = timeout(DEADLINE, async {
            while !is_reached() {
                sleep(Duration::from_millis(10)).await;
            }
        });
        reached.await.unwrap_or_else(|_| panic!("expected {words:?}: {:?}", self.health.fault(Interface::Router)));
    }

    fn assert_metrics(&self, lines: &[&str]) {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &self.registry).unwrap();
        for line in lines {
            assert!(text.contains(&format!("muster_manager_inventory_{line}\n")), "{line}: {text}");
        }
    }
}

impl Modulesd {
    async fn next(&mut self, topic: Topic) -> serde_json::Value {
        let stream = if topic == Topic::Deltas { &mut self.deltas } else { &mut self.sync };
        let frame = timeout(DEADLINE, sized::read(stream)).await.expect("a message arrives").unwrap();
        decode(topic, frame.strip_prefix(b"\x01\0\0\0P").expect("the header of a provider")).unwrap()
    }

    async fn assert_hotfix(&mut self, number: usize) {
        assert_eq!(self.next(Topic::Deltas).await["data"]["hotfix"], format!("KB{number}"));
    }
}

fn hotfix(number: usize) -> Vec<u8> {
    let data = format!(r#"{{"hotfix":"KB{number}"}}"#);
    datagram(&format!(r#"d:syscollector:{{"type":"dbsync_hotfixes","operation":"INSERTED","data":{data}}}"#))
}

#[tokio::test]
async fn events_reach_their_topics_and_are_counted() {
    let (host, router) = Host::start(KNOWN, CAPACITY, QUICK);
    let (mut modulesd, publisher) = (host.modulesd().await, router.publisher());
    publisher.offer(&datagram("1:/var/log/auth.log:a line"));
    publisher.offer(&datagram("d:syscollector:{"));
    publisher.offer(&datagram(r#"d:syscollector:{"type":"scan_end"}"#));
    publisher.offer(String::from_utf8(hotfix(0)).unwrap().replace("[001]", "[002]").as_bytes());
    for recording in recordings().iter().filter(|one| one["event"].is_string()) {
        publisher.offer(&datagram(recording["event"].as_str().unwrap()));
        let topic = if recording["socket"] == "queue/router/rsync" { Topic::Sync } else { Topic::Deltas };
        assert_eq!(modulesd.next(topic).await, recording["messages"][0]["decoded"]);
    }
    router.stop(DEADLINE).await;
    publisher.offer(&hotfix(0));
    host.assert_metrics(&[
        r#"published_total{topic="deltas-syscollector"} 3"#,
        r#"published_total{topic="rsync"} 3"#,
        r#"dropped_total{cause="invalid"} 1"#,
        r#"dropped_total{cause="agent_removed"} 1"#,
        r#"dropped_total{cause="stopped"} 1"#,
        "backlog_bytes 0",
    ]);
}

#[tokio::test]
async fn events_wait_in_order_while_the_router_restarts() {
    let (host, router) = Host::start(KNOWN, CAPACITY, Timings { fault_after: DEADLINE, ..QUICK });
    let faults = host.health.subscribe();
    for start in [0, 10, 20] {
        // From the second round on, the provider has not yet noticed that the router has ended.
        (start..start + 10).for_each(|number| router.publisher().offer(&hotfix(number)));
        let mut modulesd = host.modulesd().await;
        for number in start..start + 10 {
            modulesd.assert_hotfix(number).await;
        }
    }
    assert!(!faults.has_changed().unwrap(), "a restart is no fault");
}

#[tokio::test]
async fn a_new_router_gets_time_for_its_subscribers() {
    let subscribers_within = Duration::from_millis(500);
    let (host, router) = Host::start(KNOWN, CAPACITY, Timings { subscribers_within, ..QUICK });
    router.publisher().offer(&hotfix(1));
    let start = Instant::now();
    host.modulesd().await.assert_hotfix(1).await;
    // The clock of the file system is some milliseconds behind.
    assert!(start.elapsed() > subscribers_within - Duration::from_millis(50), "{:?}", start.elapsed());
}

#[tokio::test]
async fn a_missing_router_is_a_fault_without_any_event() {
    let (host, _router) = Host::start(KNOWN, CAPACITY, QUICK);
    for _ in 0..2 {
        host.until_fault(Some("does not listen")).await;
        let _modulesd = host.modulesd().await;
        host.until_fault(None).await;
    }
}

#[tokio::test]
async fn a_refused_registration_is_a_fault() {
    let (host, _router) = Host::start(KNOWN, CAPACITY, Timings { fault_after: Duration::ZERO, ..QUICK });
    let subscription = host.bind("subscription.sock");
    let (mut stream, _) = timeout(DEADLINE, subscription.accept()).await.unwrap().unwrap();
    stream.write_all(&sized::frame(b"\0\0\0\0{\"Result\":\"Failed to bind\"}")).await.unwrap();
    host.until_fault(Some("refuses the topic deltas-syscollector: \"Failed to bind\"")).await;
}

#[tokio::test]
async fn stalled_router_loses_no_event() {
    let (host, router) = Host::start(KNOWN, CAPACITY, QUICK);
    let mut modulesd = host.modulesd().await;
    (0..5_000).for_each(|number| router.publisher().offer(&hotfix(number)));
    host.until_fault(Some("does not read")).await;
    for number in 0..5_000 {
        modulesd.assert_hotfix(number).await;
    }
    host.until_fault(None).await;
}

#[tokio::test]
async fn a_full_backlog_keeps_the_oldest_events() {
    let (host, router) = Host::start(KNOWN, 500, QUICK);
    (0..10).for_each(|number| router.publisher().offer(&hotfix(number)));
    host.assert_metrics(&[r#"dropped_total{cause="backlog_full"} 7"#]);
    let mut modulesd = host.modulesd().await;
    for number in 0..3 {
        modulesd.assert_hotfix(number).await;
    }
    host.until_fault(Some("dropped or refused")).await;
    assert!(router.publisher().losses().unwrap().starts_with("Lost 7 inventory events (agent 001)"));
    router.publisher().offer(&hotfix(10));
    modulesd.assert_hotfix(10).await;
}

#[tokio::test]
async fn inventory_waits_in_the_spool_across_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let spool = Some(DiskConfig { directory: directory.path().into(), size: None, disk_reserve: 0 });
    let (_, router) = Host::with_spool(KNOWN, CAPACITY, spool.clone(), QUICK);
    (0..100).for_each(|number| router.publisher().offer(&hotfix(number)));
    router.stop(DEADLINE).await;
    let (host, _router) = Host::with_spool(KNOWN, CAPACITY, spool, QUICK);
    let mut modulesd = host.modulesd().await;
    for number in 0..100 {
        modulesd.assert_hotfix(number).await;
    }
}

#[tokio::test]
async fn stop_without_a_spool_publishes_or_counts_the_backlog() {
    let (host, router) = Host::start(KNOWN, CAPACITY, QUICK);
    let mut modulesd = host.modulesd().await;
    router.publisher().offer(&hotfix(1));
    router.stop(DEADLINE).await;
    modulesd.assert_hotfix(1).await;
    assert!(modulesd.deltas.read_u8().await.is_err(), "the connection is closed");

    let (host, router) = Host::start(KNOWN, CAPACITY, QUICK);
    router.publisher().offer(&hotfix(1));
    router.stop(Duration::from_millis(10)).await;
    host.assert_metrics(&[r#"dropped_total{cause="stopped"} 1"#, "backlog_bytes 0"]);
}

#[tokio::test]
async fn unknown_manager_version_gets_no_inventory() {
    for version in [AgentVersion::new(4, 13, 1), AgentVersion::new(4, 15, 0)] {
        let (host, router) = Host::start(version, CAPACITY, QUICK);
        router.publisher().offer(&hotfix(1));
        host.until_fault(Some(&format!("agents.manager_version is {version}"))).await;
        host.assert_metrics(&[r#"dropped_total{cause="unknown_manager_version"} 1"#, "backlog_bytes 0"]);
        assert!(router.tasks.is_empty());
    }
}

#[tokio::test]
async fn leftovers_are_counted_until_they_are_published() {
    let directory = tempfile::tempdir().unwrap();
    let spool = Some(DiskConfig { directory: directory.path().into(), size: None, disk_reserve: 0 });
    let (host, router) = Host::with_spool(KNOWN, CAPACITY, spool.clone(), QUICK);
    router.publisher().offer(&hotfix(0));
    router.stop(Duration::ZERO).await;
    let start = || {
        let backlog = Backlog::open(CAPACITY, spool.clone(), &mut Registry::default()).unwrap();
        InventoryLeftovers::start(&Home::new(host.home.path().into()), KNOWN, backlog, QUICK).unwrap()
    };
    let without_router = start();
    without_router.publisher().offer(&hotfix(1));
    assert_eq!(without_router.stop(), 2);

    let leftovers = start();
    let mut modulesd = host.modulesd().await;
    timeout(DEADLINE, modulesd.deltas.read_u8()).await.unwrap().unwrap();
    let published = async {
        while leftovers.waiting() > 0 {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(DEADLINE, published).await.unwrap();
    assert_eq!(leftovers.stop(), 0);
}
