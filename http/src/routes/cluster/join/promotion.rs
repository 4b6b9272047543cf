//! Gives votes to nodes that have joined, so that the number of voters stays odd.
//!
//! With two voters, the failure of either one stops the cluster. So the second host remains a learner until the third
//! has joined, and the fourth until the fifth has.

use muster_control::{AuditReport, Control, NodeId};
use muster_raft::{Group, MembersChange, MembersError};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::app::App;
use crate::response::problem::Problem;

/// Further nodes remain learners, because more voters only make writes slower.
const MAX_VOTERS: usize = 5;

/// Number of log entries that the node may lack. It is below the limit of the leader.
const MAX_LAG: u64 = 500;

/// Hosts that join at the same time take turns, because each one counts the voters.
static TURN: Mutex<()> = Mutex::const_new(());

/// Promotes `node`, if necessary together with another learner that has used a join token. Without such a partner, it
/// changes nothing. `report` returns the audit report for a new voter.
///
/// # Errors
/// If the leader refuses to promote `node`, or the outcome is unknown. A repeated call finishes the work.
pub(super) async fn promote(
    app: &App,
    control: &Control,
    node: NodeId,
    report: &(dyn Fn(NodeId) -> AuditReport + Sync),
) -> Result<Group, Problem> {
    let _turn = TURN.lock().await;
    let deadline = Instant::now() + app.settings().request_timeout;
    let group = app.replica().group(deadline).await?;
    let learners: Vec<NodeId> = group.members.iter().filter(|one| !one.is_voter).map(|one| one.node_id).collect();
    let mut voters = group.members.len() - learners.len();
    if voters >= MAX_VOTERS || !learners.contains(&node) {
        return Ok(group);
    }
    let runs = |id: NodeId| control.node(id).is_some_and(|node| node.lease_until.is_some());
    // Checked before the partner gets its vote, which cannot be taken back.
    let lag = group.members.iter().find(|member| member.node_id == node).and_then(|member| member.lag);
    if !runs(node) || lag.is_none_or(|lag| lag > MAX_LAG) {
        return Err(Problem::conflict(format!("node {node} has not caught up yet")));
    }
    for partner in learners {
        let has_joined = control.join_tokens().any(|token| token.node == partner && token.claim.is_some());
        if voters.is_multiple_of(2) || partner == node || !has_joined || !runs(partner) {
            continue;
        }
        let result = app.replica().change_members(MembersChange::Promote(partner), None, deadline).await;
        // The leader refuses a learner that is behind, or that has `node.voter = false`.
        if !matches!(result, Err(MembersError::Refused(_))) {
            app.audited(report(partner), result.map_err(Problem::from)).await?;
            voters += 1;
        }
    }
    if !voters.is_multiple_of(2) {
        return Ok(group);
    }
    let deadline = Instant::now() + app.settings().request_timeout;
    let result = app.replica().change_members(MembersChange::Promote(node), None, deadline).await;
    app.audited(report(node), result.map_err(Problem::from)).await
}
