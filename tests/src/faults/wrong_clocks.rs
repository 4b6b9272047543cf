//! A cluster whose wall clocks can be moved, with things that a wrong cluster clock would destroy.

use std::path::Path;
use std::time::Duration;

use serde_json::json;

use crate::{Api, Cluster, Settings, until};

const DEADLINE: Duration = Duration::from_secs(60);

/// Largest difference between two times that count as equal, in seconds.
const TOLERANCE: i64 = 10;

/// A cluster whose wall clocks can be moved.
pub struct WrongClocks {
    /// The cluster.
    pub cluster: Cluster,
    /// Client with an API key from before the first jump.
    key: Api,
}

impl WrongClocks {
    /// A year in seconds.
    pub const YEAR: i64 = 365 * 86_400;

    /// Starts a cluster with correct clocks, an API key and the audit record of that key.
    pub async fn start(program: impl AsRef<Path>, settings: Settings) -> Self {
        let mut cluster = Cluster::prepare(program, settings);
        for node in 0..cluster.size() {
            cluster.node(node).set_date_off(0);
            cluster.node_mut(node).start();
        }
        cluster.ready().await;
        let token = until("the cluster creates an API key", DEADLINE, async || {
            let body = json!({"name": "before-the-jump", "permissions": [{"actions": ["group:*"]}]});
            let response = cluster.any().post("/v1/api-keys", body).await.map_err(|error| format!("{error:?}"))?;
            response.body["token"].as_str().map(str::to_owned).ok_or(format!("{response:?}"))
        })
        .await;
        Self { key: cluster.any().with_token(&token), cluster }
    }

    /// Moves the clock of a running node, and waits until the node has the new time.
    pub async fn set(&self, node: usize, seconds: i64) {
        self.cluster.node(node).set_date_off(seconds);
        until("the node has the new time", DEADLINE, async || {
            let off = self.cluster_ahead(node).await? + self.node_ahead(node).await?;
            if (off - seconds).abs() <= TOLERANCE { Ok(()) } else { Err(format!("its offset is {off} s")) }
        })
        .await;
    }

    /// Kills all nodes, and starts the leader again with a wrong clock, then the others. Returns this node.
    pub async fn cold_start(&mut self, seconds: i64) -> usize {
        let (leader, _) = self.cluster.leader().await;
        let nodes: Vec<_> = (0..self.cluster.size()).map(|offset| (leader + offset) % self.cluster.size()).collect();
        for node in nodes.iter().rev() {
            self.cluster.node_mut(*node).kill().await;
        }
        self.cluster.node(leader).set_date_off(seconds);
        nodes.into_iter().for_each(|node| self.cluster.node_mut(node).start());
        self.cluster.ready().await;
        leader
    }

    /// Waits for entries that are some seconds apart, and then checks the cluster clock, the key and the audit log.
    ///
    /// # Errors
    /// The damage that a wrong clock has done.
    pub async fn check(&self) -> Result<(), String> {
        let clock = async || self.cluster_clock(0).await;
        let first = until("the node reports the cluster clock", DEADLINE, clock).await;
        let later =
            async || clock().await.and_then(|now| if now >= first + 3 { Ok(now) } else { Err(now.to_string()) });
        let ahead = until("the cluster clock advances", DEADLINE, later).await - true_time();
        if ahead.abs() > TOLERANCE {
            return Err(format!("the cluster clock is {ahead} s ahead"));
        }
        if get(&self.key, "/groups").await.status != 200 {
            return Err("the API key is refused".to_owned());
        }
        if self.has_first_record().await { Ok(()) } else { Err("the audit record is gone".to_owned()) }
    }

    /// Returns whether the audit log still has the creation of the key.
    pub async fn has_first_record(&self) -> bool {
        get(self.cluster.any(), "/v1/audit").await.success().to_string().contains("create_api_key")
    }

    /// Returns the seconds by which the newest entry on a node is ahead of the true time.
    ///
    /// # Errors
    /// If the node does not report it.
    pub async fn cluster_ahead(&self, node: usize) -> Result<i64, String> {
        Ok(self.cluster_clock(node).await? - true_time())
    }

    async fn cluster_clock(&self, node: usize) -> Result<i64, String> {
        let status = self.cluster.raft(node).await?;
        let clock = status["clock"].as_str().and_then(|clock| clock.parse::<jiff::Timestamp>().ok());
        clock.map(|clock| clock.as_second()).ok_or(status.to_string())
    }

    /// Returns the seconds by which the wall clock of a node is ahead of the cluster clock.
    async fn node_ahead(&self, node: usize) -> Result<i64, String> {
        let metrics = self.cluster.api(node).probe("/metrics").await.map_err(|error| format!("{error:?}"))?;
        let text = String::from_utf8_lossy(&metrics.bytes);
        let ahead = text.lines().find_map(|line| line.strip_prefix("muster_clock_ahead_seconds ")?.parse::<f64>().ok());
        ahead.map(|ahead| ahead as i64).ok_or("the node has not heard from the cluster".to_owned())
    }
}

/// Repeats a request until the cluster is available.
async fn get(api: &Api, path: &str) -> crate::ApiResponse {
    until("the cluster responds", DEADLINE, async || match api.get(path).await {
        Ok(response) if response.status < 500 => Ok(response),
        other => Err(format!("{other:?}")),
    })
    .await
}

fn true_time() -> i64 {
    jiff::Timestamp::now().as_second()
}
