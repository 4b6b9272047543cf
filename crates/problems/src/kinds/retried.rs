//! Stopped commands whose failures a later command has made good.

use std::collections::BTreeSet;

use muster_control::{AgentId, Command, CommandKind, Control, Delivery, Stage};

/// Checks whether each registered agent that failed has confirmed a later command with the same effect. The state does
/// not link a retry to its command, so a command that was typed again counts too.
pub(super) fn is_retried(command: &Command, control: &Control) -> bool {
    let head = &command.head;
    if !matches!(head.kind(), CommandKind::Restart | CommandKind::Reconnect | CommandKind::Upgrade) {
        return false;
    }
    let newer = control.commands().rev().take_while(|later| later.head.id > head.id);
    let mut retries =
        newer.filter(|later| later.head.kind() == head.kind() && later.head.upgrade() == head.upgrade()).peekable();
    if retries.peek().is_none() {
        return false;
    }
    let failed = command.deliveries.iter().filter(|(_, delivery)| delivery.stage.is_failure());
    let mut open: BTreeSet<AgentId> =
        failed.map(|(agent, _)| *agent).filter(|agent| control.agents().get(*agent).is_some()).collect();
    let is_confirmed = |delivery: &Delivery| delivery.stage == Stage::Confirmed;
    !open.is_empty()
        && retries.any(|retry| {
            // The smaller side limits the cost.
            if retry.deliveries.len() < open.len() {
                for (agent, _) in retry.deliveries.iter().filter(|(_, delivery)| is_confirmed(delivery)) {
                    open.remove(agent);
                }
            } else {
                open.retain(|agent| !retry.deliveries.get(agent).is_some_and(is_confirmed));
            }
            open.is_empty()
        })
}
