//! Active responses that rules trigger: the analysis daemon of one node writes them, and agents on other nodes get them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_simulator::{Agent, AgentConfig, ReceivedResponse};
use muster_tests::{Cluster, QUICK, Settings, enroll, fleet_config, report_duration, until};
use tokio::net::UnixDatagram;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::PROGRAM;
use crate::agents::agent_queries::owner_of;

const DEADLINE: Duration = Duration::from_secs(60);

/// Number of agents. They are on the nodes that have no analysis daemon in these tests.
const AGENTS: usize = 20;

/// Responses per second.
const RATE: usize = 1_000;

/// Responses that are written together at this rate.
const AT_ONCE: usize = 10;

/// A cluster with agents on its second and third node, and the analysis daemon of the first one.
struct Stage {
    cluster: Cluster,
    agents: Vec<Agent>,
    daemon: UnixDatagram,
    received: UnboundedReceiver<ReceivedResponse>,
    /// Number of responses so far.
    count: usize,
    /// Agent and time of each response that has not arrived yet, by the text for the agent.
    written: HashMap<Vec<u8>, (String, Duration)>,
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is later than 1970")
}

impl Stage {
    async fn start(settings: Settings) -> Self {
        let cluster = Cluster::start(PROGRAM, settings.with_group_files().with("events.answers", "ar")).await;
        cluster.at_newest_level().await;
        let (responses, received) = tokio::sync::mpsc::unbounded_channel();
        let config = AgentConfig { responses: Some(responses), ..(*fleet_config(&cluster, QUICK)).clone() };
        let config = Arc::new(config);
        let names: Vec<String> = cluster.layouts().map(|layout| layout.name()).collect();
        let mut agents = Vec::new();
        for (number, identity) in enroll(&cluster, "agent", AGENTS).await.into_iter().enumerate() {
            let node = 1 + number % 2;
            let agent = Agent::start(config.clone(), identity, node, None);
            owner_of(cluster.api(0), &agent, &names[node..=node]).await;
            agents.push(agent);
        }
        let daemon = UnixDatagram::unbound().expect("a socket");
        let socket = cluster.layouts().next().expect("the first node").dir.join("ar");
        daemon.connect(socket).expect("the node has created the socket");
        let mut stage = Self { cluster, agents, daemon, received, count: 0, written: HashMap::new() };
        // Responses wait while an agent applies new group files. Afterwards, each agent has got one.
        until("all agents have their group files", DEADLINE, async || {
            let synced = stage.cluster.api(0).texts("/agents?group_config_status=synced&select=id", "id").await;
            let count = synced.iter().filter(|id| *id != "000").count();
            if count == AGENTS { Ok(()) } else { Err(format!("{count} agents have their files")) }
        })
        .await;
        for _ in 0..AGENTS {
            stage.write().await;
        }
        stage.all_arrive().await;
        stage
    }

    /// Writes a response for one of the agents, as the analysis daemon does.
    async fn write(&mut self) {
        let number = self.count;
        self.count += 1;
        let agent = self.agents[number % AGENTS].identity().id.clone();
        let text = format!(
            r#"{{"version":1,"origin":{{"name":"node-1","module":"wazuh-analysisd"}},"command":"firewall-drop600","parameters":{{"extra_args":[],"alert":{{"id":"{number}","data":{{"srcip":"10.0.0.9"}}}}}}}}"#
        );
        let datagram = format!("(local_source) [] NRN {agent} {text}");
        self.written.insert(text.into_bytes(), (agent, now()));
        self.daemon.send(datagram.as_bytes()).await.expect("the node reads the socket");
    }

    /// Waits until all responses have arrived, each once, at its agent and unchanged. Returns the sorted latencies.
    async fn all_arrive(&mut self) -> Vec<Duration> {
        let mut latencies = Vec::new();
        while !self.written.is_empty() {
            let next = timeout(DEADLINE, self.received.recv()).await;
            let next = next.unwrap_or_else(|_| panic!("{} responses did not arrive", self.written.len()));
            let ReceivedResponse { agent, at, command } = next.expect("the agents run");
            let (expected, written) = self.written.remove(&command).unwrap_or_else(|| {
                panic!("agent {agent} received this twice, or nobody wrote it: {}", String::from_utf8_lossy(&command))
            });
            assert_eq!(agent, expected);
            latencies.push(at.saturating_sub(written));
        }
        latencies.sort_unstable();
        latencies
    }

    /// Writes responses at a constant rate and checks that all arrive.
    async fn at_full_rate(&mut self, seconds: usize) -> Vec<Duration> {
        let mut pace = interval(Duration::from_secs(1) * AT_ONCE as u32 / RATE as u32);
        pace.set_missed_tick_behavior(MissedTickBehavior::Burst);
        for _ in 0..seconds * RATE / AT_ONCE {
            pace.tick().await;
            for _ in 0..AT_ONCE {
                self.write().await;
            }
        }
        self.all_arrive().await
    }

    /// Checks that the commands of the responses are listed, in a limited number, and hide none of a user.
    async fn check_lists(&self) {
        let api = self.cluster.api(2);
        let total = async |path: &str| api.get(path).await.expect("the node responds").success()["total"].clone();
        let triggered = total("/v1/commands?triggered=true").await.as_u64().expect("a number");
        assert!((1..=5_000).contains(&triggered), "{triggered}");
        assert_eq!(total("/v1/commands?triggered=false").await, 1);
        let records = total("/v1/audit?user=analysis%40node-1").await.as_u64().expect("a number");
        assert!((1..=5_000).contains(&records), "{records}");
    }

    async fn restart_one(&self) {
        let path = format!("/agents/{}/restart", self.agents[0].identity().id);
        self.cluster.api(1).put(&path).await.expect("the node responds").success();
    }
}

fn report(what: &str, latencies: &[Duration]) -> Duration {
    let at = |percent: usize| latencies[(latencies.len() - 1) * percent / 100];
    report_duration(&format!("{what}: median latency"), at(50));
    report_duration(&format!("{what}: 99th percentile"), at(99));
    report_duration(&format!("{what}: maximum"), at(100));
    at(50)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn triggered_responses_arrive_once_and_hide_no_user_command() {
    let mut stage = Stage::start(Settings::new()).await;
    let latencies = stage.at_full_rate(5).await;
    report("1,000 triggered responses per second, for 5 s", &latencies);
    stage.restart_one().await;
    stage.check_lists().await;
}

mod measure {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "performance measurement: run it with make bench"]
    async fn triggered_response_reaches_another_node_within_20_ms() {
        let mut stage = Stage::start(Settings::new().with_production_timings()).await;
        let mut latencies = Vec::new();
        for _ in 0..100 {
            stage.write().await;
            latencies.extend(stage.all_arrive().await);
        }
        latencies.sort_unstable();
        let median = report("one triggered response at a time", &latencies);
        assert!(median < Duration::from_millis(20), "{latencies:?}");
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "performance measurement: run it with make bench"]
    async fn sixty_thousand_triggered_responses_arrive_once() {
        let mut stage = Stage::start(Settings::new().with_production_timings()).await;
        let latencies = stage.at_full_rate(60).await;
        assert_eq!(latencies.len(), 60 * RATE);
        let median = report("1,000 triggered responses per second, for a minute", &latencies);
        stage.restart_one().await;
        stage.check_lists().await;
        assert!(median < Duration::from_millis(20), "{median:?}");
    }
}
