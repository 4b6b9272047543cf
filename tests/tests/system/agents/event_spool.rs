//! Events that wait for the analysis daemon.

use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use muster_simulator::Agent;
use muster_tests::{Cluster, QUICK, Settings, Tmpfs, enroll, fleet_config, until};
use tokio::net::UnixDatagram;
use tokio::time::timeout;

use crate::PROGRAM;
use crate::agents::agent_queries::owner_of;

const DEADLINE: Duration = Duration::from_secs(60);

const WAITING_BYTES: &str = "muster_agent_events_waiting_bytes";
const RECEIVED: &str = "muster_agent_messages_total{kind=\"event\"}";

/// A node whose analysis daemon does not run yet.
struct Stage {
    cluster: Cluster,
}

impl Stage {
    async fn start(settings: Settings) -> Self {
        Self { cluster: Cluster::start(PROGRAM, settings.single().with("events.socket", "queue")).await }
    }

    /// Returns a new agent that is connected.
    async fn agent(&self, name: &str) -> Agent {
        let identity = enroll(&self.cluster, name, 1).await.remove(0);
        let agent = Agent::start(fleet_config(&self.cluster, QUICK), identity, 0, None);
        owner_of(self.cluster.api(0), &agent, &[self.cluster.node(0).layout().name()]).await;
        agent
    }

    /// Sends numbered events of about this size, and waits until the node has them.
    async fn send(&self, agent: &Agent, numbers: Range<usize>, bytes: usize) {
        for part in Vec::from_iter(numbers).chunks(100) {
            let before = self.metric(RECEIVED).await;
            for number in part {
                agent.send_event(format!("1:test:{number} {}", "x".repeat(bytes)));
            }
            self.until_metric(RECEIVED, before + part.len() as u64).await;
        }
    }

    async fn metric(&self, name: &str) -> u64 {
        let response = self.cluster.api(0).probe("/metrics").await.expect("the node responds");
        let text = String::from_utf8_lossy(&response.bytes).into_owned();
        text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()).unwrap_or_default()
    }

    async fn until_metric(&self, name: &str, least: u64) {
        until(name, DEADLINE, async || {
            let value = self.metric(name).await;
            if value >= least { Ok(()) } else { Err(format!("{value} instead of {least}")) }
        })
        .await;
    }

    /// Waits until all events that the node has now have waited for a second.
    async fn until_they_waited_a_second(&self) {
        const AGE: &str = "muster_agent_events_oldest_seconds";
        self.until_metric(AGE, self.metric(AGE).await + 2).await;
    }

    /// Waits for a problem of this kind, and returns its description.
    async fn problem(&self, kind: &str) -> String {
        until(kind, DEADLINE, async || {
            let listed = self.cluster.api(0).get("/v1/problems").await.expect("the node responds").success();
            let problem = listed["problems"]
                .as_array()
                .expect("the response has it")
                .iter()
                .find(|problem| problem["kind"] == kind);
            problem
                .map(|problem| problem["detail"].as_str().expect("the response has it").to_owned())
                .ok_or(listed.to_string())
        })
        .await
    }

    async fn restart(&mut self) {
        self.cluster.node_mut(0).start();
        self.cluster.ready().await;
    }

    fn start_daemon(&self) -> UnixDatagram {
        UnixDatagram::bind(self.cluster.node(0).layout().dir.join("queue")).expect("the socket can be created")
    }
}

/// Returns the agent and the number of the next event of [`Stage::send`].
async fn next(daemon: &UnixDatagram) -> (String, usize) {
    let mut bytes = vec![0; 65_536];
    loop {
        let length = timeout(DEADLINE, daemon.recv(&mut bytes)).await.expect("an event arrives").expect("no error");
        let text = String::from_utf8_lossy(&bytes[..length]);
        if let Some((header, rest)) = text.split_once("->test:") {
            let number = rest.split(' ').next().and_then(|number| number.parse().ok()).expect("a number");
            return (header["1:[".len()..][..3].to_owned(), number);
        }
    }
}

/// Returns the numbers of the events up to `last`.
async fn numbers_until(daemon: &UnixDatagram, last: usize) -> Vec<usize> {
    let mut numbers = Vec::new();
    while numbers.last() != Some(&last) {
        numbers.push(next(daemon).await.1);
    }
    numbers
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_events_survive_a_kill_and_a_stop() {
    let mut stage = Stage::start(Settings::new()).await;
    let agent = stage.agent("first").await;
    stage.send(&agent, 0..1_000, 200).await;
    stage.until_they_waited_a_second().await;
    stage.cluster.node_mut(0).kill().await;
    drop(agent);

    stage.restart().await;
    let agent = stage.agent("second").await;
    stage.send(&agent, 1_000..2_000, 200).await;
    drop(agent);
    stage.cluster.node_mut(0).terminate().await;

    stage.restart().await;
    let daemon = stage.start_daemon();
    let mut numbers = Vec::new();
    while !(numbers.contains(&999) && numbers.contains(&1_999)) {
        numbers.push(next(&daemon).await.1);
        if numbers.len() == 500 {
            stage.cluster.node_mut(0).kill().await;
            stage.restart().await;
        }
    }
    assert!(numbers.len() <= 2_001, "a kill doubles at most one event, not {}", numbers.len() - 2_000);
    let (mut first, mut second): (Vec<usize>, Vec<usize>) = numbers.into_iter().partition(|number| *number < 1_000);
    first.dedup();
    second.dedup();
    assert_eq!((first, second), (Vec::from_iter(0..1_000), Vec::from_iter(1_000..2_000)));
}

#[tokio::test(flavor = "multi_thread")]
async fn events_wait_for_the_first_manager_of_the_cluster() {
    let mut stage = Stage { cluster: Cluster::start(PROGRAM, Settings::new().single()).await };
    stage.send(&stage.agent("first").await, 0..100, 100).await;
    stage.cluster.node_mut(0).terminate().await;
    stage.cluster.configure(0, None, |settings| settings.with("events.socket", "queue"));
    stage.restart().await;
    assert_eq!(numbers_until(&stage.start_daemon(), 99).await, Vec::from_iter(0..100));
}

#[tokio::test(flavor = "multi_thread")]
async fn event_flood_drops_no_event_of_a_quiet_agent() {
    let mut stage = Stage::start(Settings::new().with("events.spool_size", "1MiB")).await;
    let (loud, quiet) = (stage.agent("loud").await, stage.agent("quiet").await);
    stage.send(&loud, 0..400, 4_000).await;
    stage.until_they_waited_a_second().await;
    stage.send(&quiet, 0..300, 1_000).await;
    stage.until_they_waited_a_second().await;
    assert!(stage.metric(WAITING_BYTES).await <= 1 << 20);
    let dropped = stage.metric("muster_agent_events_dropped_total{cause=\"absent\"}").await;
    let quiet_id = quiet.identity().id.clone();
    drop((loud, quiet));
    stage.cluster.node_mut(0).kill().await;

    stage.restart().await;
    let problem = stage.problem("lost_events").await;
    assert!(problem.ends_with(&format!("Lost {dropped} events (agent 001), because the spool was full.")), "{problem}");
    let daemon = stage.start_daemon();
    let mut events = Vec::new();
    for _ in 0..700 - dropped {
        events.push(next(&daemon).await);
    }
    let of = |id: &str| Vec::from_iter(events.iter().filter(|(agent, _)| agent == id).map(|(_, number)| *number));
    assert_eq!(of("001"), Vec::from_iter(0..400 - dropped as usize));
    assert_eq!(of(&quiet_id), Vec::from_iter(0..300));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn spool_keeps_the_disk_reserve_of_the_log_free() {
    const RESERVE: u64 = 16 << 20;
    const MARGIN: u64 = 64 << 20;
    let disk = Tmpfs::mount(256);
    let settings = Settings::new().with_data_in(disk.path()).with("raft.disk_reserve", "16MiB");
    let stage = Stage::start(settings.with("events.backlog", "8MiB")).await;
    let agent = stage.agent("loud").await;
    disk.fill(RESERVE + MARGIN + (8 << 20));
    stage.send(&agent, 0..600, 30_000).await;
    stage.until_they_waited_a_second().await;
    assert!(stage.metric("muster_agent_events_dropped_total{cause=\"absent\"}").await > 0);
    assert!(stage.metric("muster_disk_free_bytes").await > RESERVE + MARGIN - (1 << 20));
    enroll(&stage.cluster, "later", 1).await;
    assert_eq!(numbers_until(&stage.start_daemon(), 199).await, Vec::from_iter(0..200));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn stop_keeps_events_although_the_disk_is_low() {
    let disk = Tmpfs::mount(256);
    let mut stage = Stage::start(Settings::new().with_data_in(disk.path()).with("raft.disk_reserve", "32MiB")).await;
    let agent = stage.agent("first").await;
    disk.fill(48 << 20);
    stage.send(&agent, 0..500, 100).await;
    drop(agent);
    stage.cluster.node_mut(0).terminate().await;
    stage.restart().await;
    assert_eq!(numbers_until(&stage.start_daemon(), 499).await, Vec::from_iter(0..500));
}

/// An ext4 file system on a loop device.
struct LoopDisk(tempfile::TempDir);

impl LoopDisk {
    /// Discards all unwritten data: `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`.
    const CUT_POWER: &str =
        r#"python3 -c 'import fcntl, os; fcntl.ioctl(os.open("disk", 0), 0x8004587D, b"\2\0\0\0")'"#;

    fn run(&self, script: &str) -> bool {
        Command::new("sh").args(["-ec", script]).current_dir(self.0.path()).status().is_ok_and(|it| it.success())
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("disk")
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        self.run("umount --lazy disk");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and python3 and mkfs.ext4"]
async fn spooled_events_survive_a_power_cut() {
    let disk = LoopDisk(tempfile::tempdir().unwrap());
    assert!(disk.run("truncate -s 2G image; mkfs.ext4 -q -J size=16 image; mkdir disk; mount -o loop image disk"));
    let mut stage = Stage::start(Settings::new().with_data_in(disk.path())).await;
    let agent = stage.agent("first").await;
    stage.send(&agent, 0..500, 200).await;
    stage.until_they_waited_a_second().await;
    stage.until_they_waited_a_second().await;
    assert!(disk.run(LoopDisk::CUT_POWER));
    stage.cluster.node_mut(0).kill_or_ended().await;
    drop(agent);

    assert!(disk.run("umount disk; mount -o loop image disk"));
    stage.restart().await;
    assert_eq!(numbers_until(&stage.start_daemon(), 499).await, Vec::from_iter(0..500));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and mkfs.ext4"]
async fn stop_keeps_events_although_another_program_has_filled_the_disk() {
    let disk = LoopDisk(tempfile::tempdir().unwrap());
    assert!(disk.run("truncate -s 1G image; mkfs.ext4 -q -J size=16 image; mkdir disk; mount -o loop image disk"));
    let mut stage = Stage::start(Settings::new().with_data_in(disk.path())).await;
    let agent = stage.agent("first").await;
    assert!(disk.run("fallocate -l $(($(df -B1 --output=avail disk | tail -1) - 48 * 1024 * 1024)) disk/filler"));
    stage.send(&agent, 0..400, 30_000).await;
    drop(agent);
    // Root also takes the blocks that ext4 keeps for root. The node may stop by itself, because its log needs space too.
    assert!(!disk.run("cat /dev/zero >>disk/filler 2>/dev/null"));
    stage.cluster.node(0).signal("TERM").await;
    stage.cluster.node_mut(0).ended(DEADLINE).await;

    assert!(disk.run("rm disk/filler; sync -f disk"));
    stage.restart().await;
    assert_eq!(numbers_until(&stage.start_daemon(), 399).await, Vec::from_iter(0..400));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_waiting_events_is_not_removed() {
    let mut stage = Stage { cluster: Cluster::start(PROGRAM, Settings::new().with("events.socket", "queue")).await };
    stage.cluster.at_newest_level().await;
    stage.send(&stage.agent("first").await, 0..100, 100).await;
    // The leader refuses an outdated `set_at`, so these requests only show whether they pass the check of the spool.
    let until_refusal = async |stage: &Stage, query: &str, words: &str| {
        until(words, DEADLINE, async || {
            let path = format!("/v1/cluster/members/1?set_at=999999{query}");
            let response = stage.cluster.api(1).delete(&path).await.expect("the node responds");
            let text = String::from_utf8_lossy(&response.bytes).into_owned();
            if text.contains(words) { Ok(()) } else { Err(text) }
        })
        .await;
    };
    until_refusal(&stage, "", "node-1 has events that no manager has received yet").await;
    until_refusal(&stage, "&discard_events=true", "the members have changed").await;
    let daemon = stage.start_daemon();
    assert_eq!(numbers_until(&daemon, 99).await, Vec::from_iter(0..100));
    until_refusal(&stage, "", "the members have changed").await;
    stage.cluster.node_mut(0).kill().await;
    // The first decision must be the refusal, although the node still has its lease.
    let decision = until("a decision", DEADLINE, async || {
        let response = stage.cluster.api(1).delete("/v1/cluster/members/1?set_at=999999").await;
        let response = response.expect("the node responds");
        if response.status == 409 { Ok(response) } else { Err(format!("{response:?}")) }
    })
    .await;
    let text = String::from_utf8_lossy(&decision.bytes);
    assert!(text.contains("so its disk may have events"), "{text}");
    until_refusal(&stage, "", "node-1 is down, so its disk may have events").await;
    until_refusal(&stage, "&discard_events=true", "the members have changed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_node_hands_its_spool_to_its_manager() {
    let mut stage = Stage { cluster: Cluster::start(PROGRAM, Settings::new().with("events.socket", "queue")).await };
    stage.cluster.at_newest_level().await;
    stage.send(&stage.agent("first").await, 0..100, 100).await;
    stage.cluster.node_mut(0).stop().await;
    until("the removal", DEADLINE, async || {
        let path = "/v1/cluster/members/1?discard_events=true";
        let response = stage.cluster.api(1).delete(path).await.expect("the node responds");
        if response.status < 300 { Ok(()) } else { Err(String::from_utf8_lossy(&response.bytes).into_owned()) }
    })
    .await;

    let daemon = stage.start_daemon();
    stage.cluster.node_mut(0).start();
    assert_eq!(numbers_until(&daemon, 99).await, Vec::from_iter(0..100));
    assert_eq!(stage.cluster.node_mut(0).ended(DEADLINE).await.code(), Some(77));
}
