//! The load of the long run. Many limits of a node are fixed, so the rates fill them in the first half hour.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use futures_util::future::join_all;
use muster_simulator::{AgentConfig, AgentTimings, Enroller, Fleet, Member, Transport};
use muster_tests::{Api, ApiResponse, Cluster, Nodes, RequestError, fleet_config, https_fleet_config};
use muster_wazuh::v4::ClientKeyLine;
use rand::distr::{Alphanumeric, SampleString};
use serde_json::{Value, json};
use tokio::net::UnixDatagram;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::NODES;
use super::progress::Progress;
use crate::fleet::{Order, Parts};

/// Kinds of work whose latency is judged.
pub(super) const WRITE: &str = "write";
pub(super) const READ: &str = "read";
pub(super) const SEARCH: &str = "search";

/// Groups, and their members among the permanent agents.
const GROUPS: [(&str, usize); 5] =
    [("cancelled", 1_000), ("restarted", 300), ("staged", 200), ("visitors", 0), ("files", 0)];

/// Agents that the groups need.
pub(super) const MIN_AGENTS: usize = GROUPS[0].1 + GROUPS[1].1 + GROUPS[2].1;

/// Agents that enroll, connect and leave in one step.
const VISITORS: usize = 12;

/// Size of the file that fills the log. RocksDB may keep 256 MiB of write-ahead files before it deletes one.
const FILE_BYTES: usize = 128 << 10;

const WATCHES: [&str; 3] = ["kinds=agent,session", "kinds=command,group,node,security", "groups=restarted,staged"];

/// What the console and other clients read in turn.
const PAGES: [&str; 8] = [
    "/agents?limit=500&sort=-lastKeepAlive",
    "/agents/summary/status",
    "/groups",
    "/v1/audit?limit=100",
    "/v1/commands?limit=100",
    "/v1/group-changes",
    "/v1/history",
    "/v1/problems",
];

const SECOND: Duration = Duration::from_secs(1);

/// Clients, agents that come and go, and a substitute for the analysis daemon.
pub(super) struct Work {
    clients: Vec<Api>,
    ids: Vec<String>,
    enroller: Enroller,
    /// Agents with TCP, with UDP, and of Wazuh 5.x.
    visitors: [Arc<AgentConfig>; 3],
    events: Mutex<UnixDatagram>,
}

impl Work {
    /// Creates the groups, and shortens the retention times that are part of the state.
    pub(super) async fn prepare(
        cluster: &Cluster,
        agents: &[ClientKeyLine],
        events: UnixDatagram,
    ) -> anyhow::Result<Self> {
        let (api, ids) = (cluster.api(0), agents.iter().map(|agent| agent.id.clone()).collect::<Vec<_>>());
        success(api.put_json("/security/config", json!({ "auth_token_exp_timeout": 120 })).await)?;
        let mut free = ids.iter().map(String::as_str);
        for (group, size) in GROUPS {
            success(api.post("/groups", json!({ "group_id": group })).await)?;
            if size > 0 {
                let members = free.by_ref().take(size).collect::<Vec<_>>().join(",");
                success(api.put(&format!("/agents/group?group_id={group}&agents_list={members}")).await)?;
            }
        }
        let policy = json!({ "disconnected_for": "1m", "never_connected_for": "2m", "max_percent": 100 });
        success(api.put_json("/v1/agents/retention/visitors", policy).await)?;
        success(api.put_json("/v1/audit/retention", json!({ "days": 1, "size_mib": 8 })).await)?;

        let servers = cluster.layouts().map(|layout| layout.enrollment.to_string()).collect();
        let tcp = fleet_config(cluster, AgentTimings::tuned());
        let udp = Arc::new(AgentConfig { transport: Transport::Udp, ..(*tcp).clone() });
        Ok(Self {
            clients: cluster.clients().to_vec(),
            ids,
            enroller: Enroller::new(servers).with_groups(Some("visitors".to_owned())),
            visitors: [tcp, udp, https_fleet_config(cluster, AgentTimings::tuned())],
            events: Mutex::new(events),
        })
    }

    /// Runs all kinds of work without end.
    pub(super) async fn run(&self, mut parts: Parts, progress: &Progress) {
        let watch = |query| progress.repeat("watch", SECOND * 10, async move |step| self.watch(step, query).await);
        let expiry = |kind, path, pointer| {
            progress.repeat(kind, SECOND * 60, async move |_| self.until_changed(path, pointer).await)
        };
        tokio::join!(
            progress.repeat("1,000 events", SECOND / 100, async |_| self.receive_events(1_000).await),
            progress.repeat("1,000 moves", SECOND, async |step| parts.order(Order::Moves, 1_000 * (step + 1)).await),
            progress.repeat("enrollments", SECOND * 10, async |step| self.visit(step).await),
            progress.repeat(WRITE, SECOND / 15, async |step| self.register(step).await),
            progress.repeat("removals", SECOND * 5, async |step| self.remove(step).await),
            progress.repeat(READ, SECOND / 5, async |step| {
                self.get(step, &format!("/agents?agents_list={}", self.ids[step % self.ids.len()])).await
            }),
            progress.repeat(SEARCH, SECOND, async |step| {
                self.get(step, &format!("/agents?limit=50&search=station-{:05}", step % 100)).await
            }),
            progress.repeat("page", SECOND, async |step| self.get(step, PAGES[step % PAGES.len()]).await),
            progress.repeat("login and logout", SECOND * 10, async |step| {
                success(self.api(step).of_user("wazuh").delete("/v1/token").await)
            }),
            progress.repeat("group file", SECOND / 3, async |step| self.write_file(step).await),
            progress.repeat("rollout", SECOND * 60, async |step| self.roll_out(step).await),
            progress.repeat("cancelled rollout", SECOND, async |step| self.cancel_rollout(step).await),
            progress.repeat("staged change", SECOND * 60, async |step| self.stage(step).await),
            join_all(WATCHES.map(watch)),
            expiry("expiry of agents", "/agents?group=visitors&limit=1", "/data/affected_items/0/id"),
            expiry("expiry of audit records", "/v1/audit/chain", "/removed"),
            expiry("expiry of log entries", "/v1/cluster", "/local/purged_index"),
            progress.repeat("expiry of commands", SECOND * 60, async |_| self.until_command_expired().await),
        );
    }

    /// Reads no events for this time, so the nodes have to spool them.
    pub(super) async fn block_events(&self, time: Duration) {
        let _socket = self.events.lock().await;
        sleep(time).await;
    }

    /// Returns the client for a step. The steps use all nodes in turn, also one that is down.
    fn api(&self, step: usize) -> &Api {
        &self.clients[step % NODES]
    }

    async fn get(&self, step: usize, path: &str) -> anyhow::Result<Value> {
        success(self.api(step).get(path).await)
    }

    async fn receive_events(&self, count: usize) -> anyhow::Result<()> {
        let socket = self.events.lock().await;
        for _ in 0..count {
            socket.recv(&mut [0; 512]).await?;
        }
        Ok(())
    }

    /// Enrolls agents, and runs them for a while. The retention policy removes them later.
    async fn visit(&self, step: usize) -> anyhow::Result<()> {
        let mut members = Vec::new();
        for (number, config) in self.visitors.iter().cycle().take(VISITORS).enumerate() {
            let identity = self.enroller.enroll(&format!("visitor-{step}-{number}"), number).await?;
            members.push(Member::new(config.clone(), identity, step % NODES));
        }
        let fleet = Fleet::of(members);
        timeout(SECOND * 30, fleet.all_online()).await.context("new agents did not connect")?;
        sleep(SECOND * 8).await;
        // In every other step, the agents vanish without a shutdown message.
        if step.is_multiple_of(2) {
            fleet.stop(SECOND).await;
        }
        // The policy pauses when it has removed as many agents within a day as the cluster has.
        if !self.get(0, "/v1/agents/retention").await?["policies"][0]["paused_since"].is_null() {
            success(self.api(0).post("/v1/agents/retention/visitors/confirm", json!({})).await)?;
        }
        Ok(())
    }

    /// Adds an agent, and with it an audit record, an outcome and an idempotency key.
    async fn register(&self, step: usize) -> anyhow::Result<Value> {
        let name = format!("spare-{step}");
        success(self.api(step).post_idempotent(&name, "/agents", json!({ "name": name })).await)
    }

    async fn remove(&self, step: usize) -> anyhow::Result<()> {
        let spare = self.get(step, "/agents?q=name~spare&select=id").await?;
        let spare = spare["data"]["affected_items"].as_array().into_iter().flatten();
        let ids = spare.filter_map(|agent| agent["id"].as_str()).collect::<Vec<_>>().join(",");
        ensure!(!ids.is_empty(), "no agent was registered since the last removal");
        success(self.api(step).delete(&format!("/agents?agents_list={ids}&status=all&older_than=0s")).await).map(drop)
    }

    async fn write_file(&self, step: usize) -> anyhow::Result<Value> {
        let text = Alphanumeric.sample_string(&mut rand::rng(), FILE_BYTES);
        success(self.api(step).put_text("/v1/groups/files/files/list.txt", "application/octet-stream", &text).await)
    }

    async fn roll_out(&self, step: usize) -> anyhow::Result<()> {
        let body =
            json!({ "kind": "restart", "selector": { "groups": ["restarted"] }, "canary": 2, "max_in_flight": 100 });
        self.until_confirmed(success(self.api(step).post("/v1/commands", body).await)?).await
    }

    /// Schedules a rollout and cancels it. This fills the limit of stored deliveries, and costs the agents nothing.
    async fn cancel_rollout(&self, step: usize) -> anyhow::Result<Value> {
        let start = format!("{:.0}", jiff::Timestamp::now() + SECOND * 60);
        let body = json!({ "kind": "restart", "selector": { "groups": ["cancelled"] }, "not_before": start, "offline": "wait" });
        let issued = success(self.api(step).post("/v1/commands", body).await)?;
        success(self.api(step).post(&format!("/v1/commands/{}/cancel", issued["command"]), json!({})).await)
    }

    async fn stage(&self, step: usize) -> anyhow::Result<()> {
        let body = json!({
            "files": [{ "path": "agent.conf", "text": format!("<agent_config>\n  <!-- {step} -->\n</agent_config>\n") }],
            "rollout": { "canary": 1, "max_in_flight": 200, "soak_seconds": 15 },
        });
        self.until_confirmed(success(self.api(step).post("/v1/groups/staged/versions", body).await)?).await
    }

    /// Waits for the end of a command. Nine in ten agents must have confirmed it.
    async fn until_confirmed(&self, issued: Value) -> anyhow::Result<()> {
        let path = format!("/v1/commands/{}?limit=1", issued["command"]);
        let ended =
            self.poll(&path, |response| response.status == 404 || response.body["command"]["finished"] == true).await;
        let command = &ended["command"];
        let counts = command["stages"]["confirmed"].as_u64().zip(command["deliveries"].as_u64());
        ensure!(counts.is_some_and(|(confirmed, all)| confirmed * 10 >= all * 9), "too few agents confirmed: {ended}");
        Ok(())
    }

    /// Follows a watch for a minute, and then drops its connection.
    async fn watch(&self, step: usize, query: &str) -> anyhow::Result<()> {
        self.get(step, "/").await?; // renews an expired token
        let mut watch = self.api(step).watch(query, None).await.map_err(|error| anyhow!("{error:?}"))?;
        let mut changes = 0;
        let follow = async {
            while let Some(event) = watch.next().await {
                changes += usize::from(!["start", "gap", "end"].contains(&&*event.name));
            }
        };
        _ = timeout(SECOND * 60, follow).await; // the stream also ends with its token or its node
        ensure!(changes > 0, "{query} reported no change");
        Ok(())
    }

    /// Waits until the value at a JSON pointer in a response has changed.
    async fn until_changed(&self, path: &str, pointer: &str) -> anyhow::Result<()> {
        let before = self.get(0, path).await?;
        self.poll(path, |response| response.is_success() && response.body.pointer(pointer) != before.pointer(pointer))
            .await;
        Ok(())
    }

    /// Waits until the oldest command is no longer stored.
    async fn until_command_expired(&self) -> anyhow::Result<()> {
        let total = self.get(0, "/v1/commands?limit=1").await?["total"].as_u64().unwrap_or(0);
        let oldest = self.get(0, &format!("/v1/commands?limit=1&offset={}", total.saturating_sub(1))).await?;
        let id = oldest["commands"][0]["id"].as_u64().context("no command is stored")?;
        self.poll(&format!("/v1/commands/{id}?limit=1"), |response| response.status == 404).await;
        Ok(())
    }

    /// Returns the body of the first response that meets a condition. If none does, its kind of work makes no progress.
    async fn poll(&self, path: &str, is_met: impl Fn(&ApiResponse) -> bool) -> Value {
        loop {
            sleep(SECOND * 10).await;
            if let Some(response) = self.api(0).get(path).await.ok().filter(&is_met) {
                return response.body;
            }
        }
    }
}

fn success(response: Result<ApiResponse, RequestError>) -> anyhow::Result<Value> {
    let response = response.map_err(|error| anyhow!("{error:?}"))?;
    ensure!(response.is_success(), "status {}: {}", response.status, response.body);
    Ok(response.body)
}
