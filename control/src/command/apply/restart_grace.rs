//! Keeps a released delivery of a rollout for an agent that restarts before the send, for example because it has just received
//! its group files. Its shutdown looks like that of a machine that is switched off, so the delivery waits for a limited time.

use crate::agent::StatusCode;
use crate::base::{AgentId, CommandId, FeatureLevel, Millis};
use crate::command::{Offline, SendState};
use crate::control::{ApplyContext, Control};

/// Time from a shutdown to the next startup. An agent with default settings needs 55 s if it has to try another node.
pub(crate) const RESTART_GRACE: Millis = Millis::from_secs(90);

impl Control {
    /// Checks whether the unsent deliveries of `rollouts` stay in a disconnected agent's queue, and sets the timer for the end of
    /// `RESTART_GRACE`. A rollout with `Offline::Wait` needs no grace time.
    pub(super) fn waits_for_restart(&mut self, agent: AgentId, rollouts: &[CommandId], context: &ApplyContext) -> bool {
        let record = self.agents.get(agent).filter(|it| it.status_code == StatusCode::Shutdown && it.polling.is_none());
        let until = record.and_then(|record| record.disconnected_at()).map(|at| at.plus(RESTART_GRACE));
        let would_fail = |id: &CommandId| self.plan_of(*id).is_some_and(|plan| plan.offline == Offline::Fail);
        match until {
            Some(until)
                if self.level >= FeatureLevel::V0_7 && context.now < until && rollouts.iter().any(would_fail) =>
            {
                self.commands.change_head(agent, context.now, |head| head.sending = SendState::Waiting(until));
                true
            }
            _ => false,
        }
    }

    /// Decides again about the deliveries of a disconnected agent, after the timer or a change of the queue's head.
    pub(super) fn check_restart_grace(&mut self, agent: AgentId, context: &mut ApplyContext) {
        if self.level >= FeatureLevel::V0_7 {
            self.take_back_from_absent(agent, context);
        }
    }

    /// Lets the unsent head of the queue go out at once, because the agent has connected.
    pub(super) fn end_restart_grace(&mut self, agent: AgentId, context: &ApplyContext) {
        if self.level >= FeatureLevel::V0_7 && self.commands.head(agent).is_some_and(|head| head.due() > context.now) {
            self.commands.change_head(agent, context.now, |head| head.sending = SendState::Waiting(context.now));
        }
    }
}
