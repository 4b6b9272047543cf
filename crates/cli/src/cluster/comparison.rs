//! `muster cluster compare`: checks that the nodes have the same state.

use anyhow::{bail, ensure};
use muster_api::cluster::{GetStateHash, StateHash};
use serde_json::json;

use crate::client::{CommonArgs, POLL_INTERVAL};
use crate::output::{Column, cell, table};

/// Number of attempts to find all nodes at the same log index. Only then their hashes can be compared.
const ATTEMPTS: usize = 10;

const COLUMNS: [Column<StateHash>; 3] = [
    ("NODE", |state| cell(&state.node_id)),
    ("INDEX", |state| cell(&state.index)),
    ("SHA256", |state| cell(&state.sha256)),
];

pub(super) async fn compare(args: &CommonArgs) -> anyhow::Result<()> {
    let token = args.cluster.log_in().await?.token().to_owned();
    for _ in 0..ATTEMPTS {
        let mut states = args.cluster.read_from_each(&token, GetStateHash::request()).await?;
        states.sort_by_key(|state| state.node_id);
        states.dedup_by_key(|state| state.node_id);
        let count = states.len();
        ensure!(count > 1, "a comparison needs two nodes, and {count} responded: name all nodes in `muster login`");
        if let Some(is_equal) = are_equal(&states) {
            args.output.print(&json!({ "equal": is_equal, "nodes": states }), &table(&states, &COLUMNS))?;
            ensure!(is_equal, "the states differ: save a snapshot, and keep the logs of the nodes");
            eprintln!("{count} nodes have the same state");
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    bail!("the nodes were never at the same log index: try again when the cluster is less busy")
}

/// Returns `None` if the states are of different log indexes.
fn are_equal(states: &[StateHash]) -> Option<bool> {
    let is_comparable = states.windows(2).all(|pair| pair[0].index == pair[1].index);
    is_comparable.then(|| states.windows(2).all(|pair| pair[0].sha256 == pair[1].sha256))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_states_of_one_index_are_compared() {
        let state = |(index, hash): (u64, &str)| StateHash { node_id: 1, index, sha256: hash.to_owned() };
        assert_eq!(are_equal(&[(7, "a"), (7, "a"), (7, "a")].map(state)), Some(true));
        assert_eq!(are_equal(&[(7, "a"), (7, "a"), (7, "b")].map(state)), Some(false));
        assert_eq!(are_equal(&[(7, "a"), (7, "a"), (8, "b")].map(state)), None);
    }
}
