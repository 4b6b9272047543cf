//! The default deadline of a rollout that has too many agents for the usual time.
//!
//! Deliveries that have not been sent at the deadline expire, so a fixed time would leave out most of a large fleet.

use muster_control::{CommandKind, Millis, RollOut};
use muster_raft::View;

use super::request::MAX_DURATION;
use crate::app::App;
use crate::extract::write_context::WriteContext;
use crate::response::problem::Problem;

/// Number of agents to which one node sends a package at the same time, by default.
const UPGRADES_AT_ONCE: u32 = 16;

/// Time for one agent to receive a package, to install it and to return.
const UPGRADE_TIME: Millis = Millis::from_secs(300);

/// Time for one agent to restart or to reconnect.
const RESTART_TIME: Millis = Millis::from_secs(120);

/// Postpones the deadline if the agents that get a delivery would not all have their turn before it.
///
/// # Errors
/// If the state cannot be read.
pub(super) async fn fit_to_targets(app: &App, writer: &WriteContext, roll_out: &mut RollOut) -> Result<(), Problem> {
    if roll_out.issue.kind != CommandKind::Upgrade && roll_out.plan.max_in_flight.is_none() {
        return Ok(()); // all agents have their turn at once
    }
    let caller = writer.read(app).await?;
    let (permissions, planned, cost) =
        (caller.permissions().clone(), roll_out.clone(), caller.view.control.agents().len());
    // The log reports a refusal.
    let count = move |view: &View| {
        Ok(view.control.preview_targets(&planned, &permissions).map_or(0, |(targets, _)| targets.len()))
    };
    let targets = app.scan(caller.view, cost, count).await.map_err(Problem::before_change)?;
    let (plan, now) = (&mut roll_out.plan, app.replica().now());
    let end = plan.not_before.unwrap_or(now).max(now).plus(time_for(roll_out.issue.kind, targets, plan.max_in_flight));
    plan.deadline = plan.deadline.max(end.min(now.plus(MAX_DURATION)));
    Ok(())
}

fn time_for(kind: CommandKind, agents: usize, max_in_flight: Option<u32>) -> Millis {
    let limit = max_in_flight.unwrap_or(u32::MAX);
    let (at_once, each) =
        if kind == CommandKind::Upgrade { (limit.min(UPGRADES_AT_ONCE), UPGRADE_TIME) } else { (limit, RESTART_TIME) };
    Millis::new((agents as u64).div_ceil(u64::from(at_once)).saturating_mul(each.get()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_grows_with_the_number_of_turns() {
        let minutes = |kind, agents, max_in_flight| time_for(kind, agents, max_in_flight).get() / 60_000;
        assert_eq!(minutes(CommandKind::Restart, 50_000, None), 2);
        assert_eq!(minutes(CommandKind::Restart, 50_000, Some(100)), 1_000);
        assert_eq!(minutes(CommandKind::Upgrade, 17, None), 10);
        assert_eq!(minutes(CommandKind::Upgrade, 50_000, Some(1_000)), 15_625);
        assert_eq!(minutes(CommandKind::Upgrade, 100, Some(1)), 500);
    }
}
