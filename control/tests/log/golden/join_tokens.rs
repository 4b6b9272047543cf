//! Tokens with which hosts join the cluster.

use muster_control::{Change, JoinTokenChange, Millis, NodeId};

pub(super) const GOLDEN: &str = include_str!("join_tokens.txt");

pub(super) fn changes() -> Vec<Change> {
    let (secret_hash, lowest_node, valid_for) = ([1; 32], NodeId::new(4), Millis::from_secs(3_600));
    vec![
        Change::JoinToken(JoinTokenChange::Create { secret_hash, lowest_node, valid_for }),
        Change::JoinToken(JoinTokenChange::Redeem { secret_hash, claim: [2; 32] }),
    ]
}
