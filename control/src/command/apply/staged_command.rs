//! The command that rolls out a staged version, as a whole. `configuration.rs` judges each of its deliveries.

use std::sync::Arc;

use crate::base::{AgentId, CommandId, Selector, Shared, UserName};
use crate::command::apply::rollout::waits_for;
use crate::command::{
    Command, CommandHead, CommandKind, Configuration, Deliveries, Delivery, Offline, Reason, Rollout, RolloutPlan,
    RolloutState, Stage, StopCause,
};
use crate::control::{ApplyContext, Control};

impl Control {
    /// Issues the command for a staged version. The caller has checked the limits. The ids must ascend.
    pub(crate) fn issue_configuration(
        &mut self,
        configuration: Configuration,
        targets: &[AgentId],
        plan: RolloutPlan,
        issuer: Option<UserName>,
        context: &mut ApplyContext,
    ) -> CommandId {
        let id = CommandId::new(context.index.get());
        let head = CommandHead {
            id,
            kind: CommandKind::Configuration,
            selector: Shared::new(Selector::Group(configuration.group.clone())),
            issuer,
            issued_at: context.now,
            send_before: plan.deadline,
            revision: context.index,
            active_response: None,
            rollout: Some(Rollout::new(plan)),
            state: RolloutState::default(),
            listed: 0,
            upgrade: None,
            first_task: None,
            triggered: None,
            configuration: Some(Shared::new(configuration)),
        };
        self.commands.free_capacity(targets.len(), self.has_shares());
        let deliveries = Deliveries::all(targets, Delivery::held(context.now, context.index));
        self.commands.insert(Command::new(head, deliveries), context.now);
        self.cancel_never_open(id, context);
        context.concerned.insert(id);
        id
    }

    /// Ends the held deliveries if they are the last open ones, and all their agents are offline. Returns whether it
    /// did. While no agent has confirmed the version, the command waits for them instead.
    pub(super) fn pass_over_offline(&mut self, id: CommandId, context: &mut ApplyContext) -> bool {
        let is_proven = |command: &&Arc<Command>| command.in_flight() == 0 && command.count(Stage::Confirmed) > 0;
        let is_done = self.commands.get(id).filter(is_proven).is_some_and(|command| !self.has_waiting_agent(command));
        if is_done {
            self.cancel_deliveries(id, |stage| stage == Stage::Held, &Reason::NotConnected, context);
        }
        is_done
    }

    /// Ends the held deliveries at the deadline. If the version became current now, their agents would get it at once.
    /// So it is rolled back, unless they are all offline or never open.
    pub(super) fn expire_configuration(&mut self, id: CommandId, context: &mut ApplyContext) {
        if self.commands.get(id).is_some_and(|command| command.head.state == RolloutState::Running) {
            self.cancel_never_open(id, context);
        }
        let Some(command) = self.commands.get(id) else { return };
        if command.head.state == RolloutState::Paused || self.has_waiting_agent(command) {
            self.stop(id, StopCause::Deadline, context);
        } else {
            self.cancel_deliveries(id, |stage| stage == Stage::Held, &Reason::NotConnected, context);
        }
    }

    /// Checks whether a held delivery waits for more than the return of an agent that is offline.
    fn has_waiting_agent(&self, command: &Command) -> bool {
        let windows = command.head.rollout.and_then(|rollout| rollout.plan.windows);
        let held = command.deliveries.iter().filter(|(_, delivery)| delivery.stage == Stage::Held);
        held.filter_map(|(agent, _)| self.agents.get(*agent)).any(|agent| {
            agent.is_connected()
                || waits_for(agent, Offline::Fail)
                || self.commands.open_configuration(agent.id).is_some()
                || self.windows.hold_back(windows, &agent.groups)
        })
    }

    /// Handles the deadline or the stop of a command. A stop also ends the deliveries in flight, because their agents
    /// get the current files again.
    pub(super) fn stop_configuration(&mut self, id: CommandId, context: &mut ApplyContext) {
        if let Some(RolloutState::Stopped(cause)) = self.commands.get(id).map(|command| command.head.state) {
            self.cancel_deliveries(id, |stage| !stage.is_final(), &Reason::Stopped(cause), context);
        }
        context.concerned.insert(id);
    }

    fn cancel_deliveries(
        &mut self,
        id: CommandId,
        is_selected: fn(Stage) -> bool,
        reason: &Reason,
        context: &mut ApplyContext,
    ) {
        let Some(command) = self.commands.get(id) else { return };
        let selected = command.deliveries.iter().filter(|(_, delivery)| is_selected(delivery.stage));
        for agent in selected.map(|(agent, _)| *agent).collect::<Vec<_>>() {
            self.commands.stop_waiting_for(agent, id);
            self.end_configuration(agent, id, Stage::Cancelled, reason, context);
        }
    }
}
