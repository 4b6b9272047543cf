//! The body of a response with an upgrade package. `control/src/command/apply/package_download.rs` explains why its end
//! waits for the log.

use hyper::body::Bytes;
use muster_control::{Change, Evidence, Outcome, PerAgent, Receipt, Receipts, TaskOffer};
use muster_raft::{Proposed, Replica};

use crate::v5::pieces::Pieces;

/// Returns a body that ends only if the log records the download. The node proposes this when the connection has taken
/// all other bytes.
pub(super) fn recorded(replica: Replica, offer: &TaskOffer, mut content: Bytes) -> Pieces {
    let TaskOffer { agent, epoch, command, attempt, .. } = *offer;
    let evidence = Evidence::Downloaded;
    let receipt = Receipt { agent, epoch, command: Some(command), evidence, attempt: Some(attempt) };
    let last = content.split_off(content.len().saturating_sub(1));
    Pieces::from_iter([content]).ending_if(last, async move {
        match replica.propose(Change::Receipts(Receipts { receipts: vec![receipt] })).await {
            Ok(Proposed { outcome: Outcome::Agents(PerAgent { refused, .. }), .. }) => refused.is_empty(),
            _ => false,
        }
    })
}
