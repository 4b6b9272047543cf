//! Gives votes to the hosts that have joined with a token, whenever that leads to three or five voters.
//!
//! A node that an operator has added by hand keeps its role until the operator promotes it.

use std::sync::Arc;
use std::time::Duration;

use muster_control::{Control, Duty, Millis, Node, NodeHealth, NodeId, Timestamp};
use muster_raft::{Group, Member, MembersChange, MembersError};
use tokio::time::Instant;

use crate::app::App;

/// Interval at which the leader looks for learners.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Time for which a learner must have served before the leader promotes it, because a vote cannot be taken back.
const STABLE_FOR: Millis = Millis::from_secs(10);

/// Time to wait instead if the verdict is unknown or has a manager fault. `muster host join` may still give up, and stop the node.
const FAULTY_FOR: Millis = Millis::from_secs(15 * 60);

/// Promotes stable learners whenever this node leads. Runs until it is cancelled.
pub(crate) async fn keep_voters(app: Arc<App>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if app.replica().leads()
            && let Err(error) = promote(&app, STABLE_FOR).await
        {
            tracing::warn!(%error, "learners not promoted, trying again");
        }
    }
}

/// Lets the leader choose new voters among the learners that have served for this time.
///
/// # Errors
/// If there is no leader, or the outcome is unknown. The next call finishes the work.
pub(crate) async fn promote(app: &App, stable_for: Millis) -> Result<Group, MembersError> {
    let (replica, deadline) = (app.replica(), Instant::now() + app.settings().request_timeout);
    let before = replica.group(deadline).await?;
    let candidates = candidates(&before.members, &replica.view().control, replica.now(), stable_for);
    if candidates.is_empty() {
        return Ok(before);
    }
    replica.change_members(MembersChange::AddVoters(candidates), None, deadline).await
}

fn candidates(members: &[Member], control: &Control, now: Timestamp, stable_for: Millis) -> Vec<NodeId> {
    let is_stable = |node: &Node, health: &NodeHealth| {
        let since = node.lease_changed_at.unwrap_or_default().max(node.started_at);
        let stays = node.draining_since.is_none() || control.is_witness(node.id);
        let has_fault = !health.is_known() || health.faults.iter().any(|fault| fault.duty == Duty::Alerts);
        // The verdict lacks all interfaces beside a Wazuh 5.0 manager.
        let reported = control.notifications().node(node.id).filter(|_| !health.checked.contains(&Duty::Alerts));
        let has_fault =
            has_fault || reported.is_some_and(|facts| facts.faults.iter().flatten().any(|fault| !fault.is_account()));
        // A host that has passed its checks asks without a delay, and keeps the quorum if one other node stops.
        let wait = if has_fault && stable_for == STABLE_FOR { FAULTY_FOR } else { stable_for };
        node.lease_until.is_some() && stays && now.since(since) >= wait
    };
    let learners = members.iter().filter(|member| !member.is_voter && control.has_joined_with_token(member.node_id));
    let stable =
        learners.filter(|member| control.node(member.node_id).is_some_and(|node| is_stable(node, &member.health)));
    stable.map(|member| member.node_id).collect()
}
