//! Functions for all kinds of nodes, processes and containers: faults and checks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;

use crate::clients::api::Api;
use crate::clients::response::ApiResponse;
use crate::faults::test_network::Host;
use crate::until;

/// Timeout until a leader is elected.
const ELECTION: Duration = Duration::from_secs(30);

/// Timeout until all nodes reach the same log index.
const CATCH_UP: Duration = Duration::from_secs(60);

/// Number of log lines that a failed test prints for each node.
const SHOWN: usize = 60;

/// Nodes that support faults. The first one has the number 0.
pub trait Nodes {
    /// Returns a client for each node.
    fn clients(&self) -> &[Api];

    /// Returns the directory that remains after a failure.
    fn directory(&self) -> &Path;

    /// Returns the network of each node; none if they share one.
    fn hosts(&self) -> Vec<Host>;

    /// Returns the process id of a running node.
    fn pid(&self, node: usize) -> u32;

    /// Pauses a node.
    fn pause(&self, node: usize) -> impl Future<Output = ()>;

    /// Resumes a paused node.
    fn resume(&self, node: usize) -> impl Future<Output = ()>;

    /// Kills a node with SIGKILL.
    fn kill(&mut self, node: usize) -> impl Future<Output = ()>;

    /// Starts a killed node again.
    fn start_again(&mut self, node: usize) -> impl Future<Output = ()>;
}

/// Returns the Raft status that a node reports, without a request to other nodes.
pub(crate) async fn raft(client: &Api) -> Result<Value, String> {
    let response = client.without_repeats().stale().get("/v1/cluster").await.map_err(|error| format!("{error:?}"))?;
    if response.status == 200 { Ok(response.body) } else { Err(format!("{response:?}")) }
}

/// Returns the leader and its term, as one of these nodes reports them. The leader has to be one of them. The reports
/// of other nodes do not matter.
///
/// # Panics
/// If there is no leader within 30 s.
pub(crate) async fn leader_among(clients: &[Api], nodes: &[usize]) -> (usize, u64) {
    until("there is a leader", ELECTION, async || {
        let mut seen = Vec::new();
        for number in nodes {
            match raft(&clients[*number]).await {
                Ok(raft) => match (raft["leader"].as_u64(), raft["term"].as_u64()) {
                    (Some(leader), Some(term)) if nodes.contains(&(leader as usize - 1)) => {
                        return Ok((leader as usize - 1, term));
                    }
                    other => seen.push(format!("node {number}: {other:?}")),
                },
                Err(why) => seen.push(format!("node {number}: {why}")),
            }
        }
        Err(seen.join("; "))
    })
    .await
}

/// Waits until these nodes have reported the same state hash for the same log index.
///
/// The log grows while agents are connected, and the hash of a large state takes longer than the next entry. Therefore
/// the requests go to all nodes at the same time, and the responses of earlier polls count too.
///
/// # Panics
/// If two hashes differ at one index, or the nodes do not reach the same index within 60 s.
pub(crate) async fn agree<'a>(clients: impl IntoIterator<Item = &'a Api>) {
    let clients: Vec<Api> = clients.into_iter().map(Api::stale).collect();
    let mut reported: BTreeMap<u64, (String, BTreeSet<usize>)> = BTreeMap::new();
    until("all nodes have the same log index", CATCH_UP, async || {
        let responses = join_all(clients.iter().map(|client| client.get("/v1/cluster/state"))).await;
        let mut indexes = Vec::new();
        for (node, response) in responses.into_iter().enumerate() {
            let response: ApiResponse = response.map_err(|error| format!("{error:?}"))?;
            let state = (response.body["index"].as_u64(), response.body["sha256"].as_str());
            let (Some(index), Some(hash)) = state else { return Err(format!("{response:?}")) };
            let (known, nodes) = reported.entry(index).or_insert_with(|| (hash.to_owned(), BTreeSet::new()));
            assert_eq!(known, hash, "replicas differ at index {index}: node {node} and nodes {nodes:?}");
            nodes.insert(node);
            indexes.push(index);
        }
        let is_common = reported.values().any(|(_, nodes)| nodes.len() == clients.len());
        if is_common { Ok(()) } else { Err(format!("indexes {indexes:?}")) }
    })
    .await;
}

/// Prints the last lines of a node's log.
pub(crate) fn show(name: &str, log: &str) {
    let lines: Vec<&str> = log.lines().collect();
    eprintln!("--- {name}, the last of {} lines:", lines.len());
    lines.iter().skip(lines.len().saturating_sub(SHOWN)).for_each(|line| eprintln!("{line}"));
}
