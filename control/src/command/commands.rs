//! All commands, with their delivery queues and timers.
//!
//! Only this module changes them, so they are always consistent:
//!
//! - A delivery queue contains the deliveries of its agent that are queued or sent. It has a timer if its head is due
//!   later.
//! - An agent is awaited if a rollout skipped its held delivery. The delivery gets its turn when the agent connects.
//! - Each [`CommandStats`] matches the stored commands of its kind.
//! - An open delivery of a triggered response is in `responses`, and not in a queue.
//! - A delivery of a staged version that is in flight is in `configurations`, and has a timer.
//!
//! The `apply` modules decide what happens to a delivery, because this depends on the agent.

mod awaited;
mod configurations;
mod triggered_responses;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use crate::base::{AgentId, AppliedAt, CommandId, IdMap, LogIndex, Refusal, Timer, Timers, Timestamp, UserName};
use crate::command::{
    Added, Attempt, Canaries, Command, CommandHead, CommandKind, CommandStats, Delivery, DeliveryQueue,
    DeliveryQueueItem, EffectWindow, HeadLoss, Rollout, RolloutPlan, RolloutState, Stage, TakenOut,
};
use crate::maintenance_window::WindowMode;

/// Number of deliveries above which the oldest finished commands are removed.
pub(crate) const REMEMBERED_DELIVERIES: usize = 500_000;

/// Largest number of commands, however few deliveries they have. The oldest finished commands are removed first.
const REMEMBERED_COMMANDS: usize = 10_000;

/// Largest number of deliveries of unfinished commands. A command that would exceed it is refused.
pub(crate) const DELIVERIES_LIMIT: usize = 2_000_000;

/// Largest number of unfinished rollouts. They may wait for weeks; other commands end in minutes.
pub(crate) const ROLLOUTS_LIMIT: usize = 1_000;

/// Largest number of unfinished rollouts of one issuer.
pub(crate) const ROLLOUTS_OF_ONE: usize = 100;

/// All commands that are stored, by id, and the open deliveries by agent.
#[derive(Clone, Debug, Default)]
pub(crate) struct Commands {
    by_id: OrdMap<CommandId, Arc<Command>>,
    /// Delivery queues by agent. Idle queues are removed. Agents share the queue that a command has started.
    queues: IdMap<Arc<DeliveryQueue>>,
    /// Highest task number that was used.
    last_task: u64,
    /// Derived from the commands without a triggered response.
    stats: CommandStats,
    /// Derived from the triggered responses.
    response_stats: CommandStats,
    /// Open deliveries of triggered responses that do not wait in queues. Derived from the commands.
    responses: OrdSet<(AgentId, CommandId)>,
    /// Deliveries of staged versions that are in flight, with their timeouts. Derived from the commands.
    configurations: OrdMap<AgentId, (CommandId, Timestamp)>,
    /// Derived from the commands and queues.
    timers: Timers,
    /// Agents that were offline at their turn in a rollout. Derived, like the position of the rollout in its command.
    awaited: OrdSet<(AgentId, CommandId)>,
}

/// Commands.
impl Commands {
    /// Returns an empty state in which all task numbers up to `last_task` are used.
    pub(crate) fn after_task(last_task: u64) -> Self {
        Self { last_task, ..Self::default() }
    }

    pub(crate) fn get(&self, id: CommandId) -> Option<&Arc<Command>> {
        self.by_id.get(&id)
    }

    /// Returns all commands, in order of their ids.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<Command>> {
        self.by_id.values()
    }

    pub(crate) fn by_id(&self) -> &OrdMap<CommandId, Arc<Command>> {
        &self.by_id
    }

    /// Checks whether the limits allow another command. Only unfinished commands count, because finished ones can be
    /// removed.
    pub(crate) fn check_capacity(
        &self,
        issuer: Option<&UserName>,
        plan: Option<&RolloutPlan>,
        deliveries: usize,
    ) -> Result<(), Refusal> {
        if self.stats.unsettled() + deliveries > DELIVERIES_LIMIT {
            return Err(Refusal::TooManyDeliveries);
        }
        let (all, own) = self.stats.rollouts(issuer);
        match plan {
            Some(_) if all >= ROLLOUTS_LIMIT || own >= ROLLOUTS_OF_ONE => Err(Refusal::TooManyRollouts),
            _ => Ok(()),
        }
    }

    /// Returns the number of deliveries of the unfinished commands of an issuer.
    pub(crate) fn unsettled_of(&self, issuer: Option<&UserName>) -> usize {
        self.stats.unsettled_of(issuer)
    }

    /// Returns the size of the active responses that users have sent and that are unfinished: all, and those of an issuer.
    pub(crate) fn response_bytes(&self, issuer: Option<&UserName>) -> (usize, usize) {
        self.stats.response_bytes(issuer)
    }

    /// Returns the unfinished rollouts, in order of their ids. There are at most [`ROLLOUTS_LIMIT`].
    pub(crate) fn rollouts(&self) -> impl Iterator<Item = &Arc<Command>> {
        self.stats.rollout_ids().filter_map(|id| self.by_id.get(&id))
    }

    /// Checks whether any unfinished rollout might have more than `deliveries` deliveries.
    pub(crate) fn may_have_rollout_above(&self, deliveries: usize) -> bool {
        self.stats.unsettled() > deliveries && self.stats.all_rollouts() > 0
    }

    /// Returns the average number of unfinished rollouts per agent, in a fleet of `agents` agents.
    pub(crate) fn rollouts_of_each(&self, agents: usize) -> usize {
        self.stats.all_rollouts().min(self.stats.unsettled().div_ceil(agents.max(1)))
    }

    /// Removes the oldest finished commands until a new command with `coming` deliveries fits into the limits. With `has_shares`,
    /// the removed commands belong to the issuer that has the most, so a busy user displaces only their own history.
    pub(crate) fn free_capacity(&mut self, coming: usize, has_shares: bool) {
        while self.stats.deliveries() + coming > REMEMBERED_DELIVERIES || self.stats.commands() >= REMEMBERED_COMMANDS {
            let oldest = if !has_shares {
                self.stats.oldest_finished()
            } else if self.stats.commands() >= REMEMBERED_COMMANDS {
                self.stats.oldest_of_most_commands()
            } else {
                self.stats.oldest_of_most_deliveries()
            };
            if !self.remove_finished(oldest) {
                break;
            }
        }
    }

    /// Removes a finished command. Returns `false` if there is none.
    fn remove_finished(&mut self, id: Option<CommandId>) -> bool {
        let Some(command) = id.and_then(|id| self.by_id.remove(&id)) else { return false };
        self.stats_of(&command.head).remove(&command);
        self.timers.clear(command.head.send_before, Timer::SendBefore(command.head.id));
        if let Some(begin) = command.head.rollout.and_then(|rollout| rollout.plan.not_before) {
            self.timers.clear(begin, Timer::Begin(command.head.id));
        }
        true
    }

    fn stats_of(&mut self, head: &CommandHead) -> &mut CommandStats {
        if head.triggered().is_some() { &mut self.response_stats } else { &mut self.stats }
    }

    /// Reserves `count` task numbers, and returns the first one.
    pub(crate) fn reserve_tasks(&mut self, count: usize) -> u64 {
        let first = self.last_task + 1;
        self.last_task += count as u64;
        first
    }

    /// Returns the highest task number that was used.
    pub(crate) fn last_task(&self) -> u64 {
        self.last_task
    }

    /// Adds a command, and sets its timers unless their time has passed.
    pub(crate) fn insert(&mut self, command: Command, now: Timestamp) {
        let head = &command.head;
        if head.send_before >= now {
            self.timers.set(head.send_before, Timer::SendBefore(head.id));
        }
        if let Some(begin) = head.rollout.and_then(|rollout| rollout.plan.not_before).filter(|begin| *begin > now) {
            self.timers.set(begin, Timer::Begin(head.id));
        }
        if head.is_sent_directly() {
            let open = command.deliveries.iter().filter(|(_, delivery)| !delivery.stage.is_final());
            self.responses.extend(open.map(|(agent, _)| (*agent, head.id)));
        }
        let (id, mut configuring) = (head.id, Vec::new());
        if head.configuration().is_some() && command.in_flight() > 0 {
            let open = command.deliveries.iter().filter(|(_, delivery)| delivery.stage.is_in_flight());
            configuring.extend(open.map(|(agent, _)| *agent));
        }
        self.stats_of(&command.head).add(&command);
        self.by_id.insert(id, Arc::new(command));
        configuring.into_iter().for_each(|agent| self.track_configuration(agent, id));
    }

    /// Changes one delivery. Returns `None` if it does not exist.
    pub(crate) fn update<R>(
        &mut self,
        agent: AgentId,
        command: CommandId,
        at: AppliedAt,
        change: impl FnOnce(&mut Delivery) -> R,
    ) -> Option<R> {
        let command = self.by_id.get_mut(&command)?;
        let (result, stage) = Arc::make_mut(command).update(agent, at.index, |delivery| {
            let before = delivery.stage;
            let result = change(delivery);
            if delivery.stage != before {
                delivery.since = at.now;
            }
            (result, delivery.stage)
        })?;
        if command.head.triggered().is_some() {
            self.response_stats.update(command);
            if stage.is_final() {
                self.responses.remove(&(agent, command.head.id));
            }
        } else {
            self.stats.update(command);
        }
        if command.head.configuration().is_some() {
            let id = command.head.id;
            self.track_configuration(agent, id);
        }
        Some(result)
    }

    pub(crate) fn set_state(&mut self, id: CommandId, state: RolloutState, revision: LogIndex) {
        if let Some(command) = self.by_id.get_mut(&id).filter(|command| command.head.state != state) {
            let head = &mut Arc::make_mut(command).head;
            head.state = state;
            head.revision = revision;
        }
    }

    /// Notes the user that cancels a command, unless the command has stopped before.
    pub(crate) fn set_cancelled_by(&mut self, id: CommandId, user: Option<&UserName>) {
        if let Some(command) = self.by_id.get_mut(&id).filter(|it| !matches!(it.head.state, RolloutState::Stopped(_))) {
            Arc::make_mut(command).head.cancelled_by = user.cloned();
        }
    }

    /// Lets a rollout ignore maintenance windows.
    pub(crate) fn override_windows(&mut self, id: CommandId, revision: LogIndex) {
        if let Some(command) = self.by_id.get_mut(&id) {
            let head = &mut Arc::make_mut(command).head;
            head.rollout.iter_mut().for_each(|rollout| rollout.plan.windows = Some(WindowMode::Override));
            head.revision = revision;
        }
    }

    /// Changes the canaries of a command, if each kind of agent has its own.
    pub(crate) fn change_canaries(&mut self, id: CommandId, change: impl FnOnce(&mut Canaries)) {
        if let Some(canaries) = self.by_id.get_mut(&id).and_then(|it| Arc::make_mut(it).head.payload.canaries_mut()) {
            change(canaries);
        }
    }

    /// Changes the progress of a command, if it is a rollout.
    pub(crate) fn progress(&mut self, id: CommandId, change: impl FnOnce(&mut Rollout)) {
        if let Some(command) = self.by_id.get_mut(&id) {
            Arc::make_mut(command).head.rollout.as_mut().map(change);
        }
    }
}

/// Delivery queues.
impl Commands {
    pub(crate) fn queue(&self, agent: AgentId) -> Option<&DeliveryQueue> {
        self.queues.get(&agent).map(Arc::as_ref)
    }

    fn queue_mut(&mut self, agent: AgentId) -> Option<&mut DeliveryQueue> {
        self.queues.get_mut(&agent).map(Arc::make_mut)
    }

    /// Returns all queues, in order of their agents.
    pub(crate) fn queues(&self) -> impl Iterator<Item = (AgentId, &DeliveryQueue)> {
        self.queues.iter().map(|(agent, queue)| (agent, queue.as_ref()))
    }

    /// Returns the first item of the agent's queue. Only this item is sent.
    pub(crate) fn head(&self, agent: AgentId) -> Option<&DeliveryQueueItem> {
        self.queue(agent).and_then(DeliveryQueue::head)
    }

    /// Adds a queue from a snapshot.
    pub(crate) fn restore_queue(&mut self, agent: AgentId, queue: DeliveryQueue, now: Timestamp) {
        if let Some(due) = queue.head().map(DeliveryQueueItem::due).filter(|due| *due > now) {
            self.timers.set(due, Timer::DeliveryQueue(agent));
        }
        self.queues.insert(agent, Arc::new(queue));
    }

    /// Gives `queue` to each of `agents` that has no queue yet, and returns the other agents. The head of `queue` must be due.
    pub(crate) fn start_queues(&mut self, agents: &[AgentId], queue: DeliveryQueue) -> Vec<AgentId> {
        self.queues.fill(agents, &Arc::new(queue))
    }

    /// Adds a command to the queue of an agent. See [`DeliveryQueue::add`] for `coalesces`.
    pub(crate) fn enqueue(
        &mut self,
        agent: AgentId,
        command: CommandId,
        kind: CommandKind,
        coalesces: bool,
        now: Timestamp,
    ) -> Added {
        let earlier = self.by_id.get(&command).and_then(|command| command.deliveries.get(&agent));
        let attempts = earlier.map_or(0, |delivery| delivery.attempts); // above 0 after a lost turn
        let add = |queue: &mut DeliveryQueue| queue.add(command, kind, attempts, coalesces, now);
        let added = self.queue_mut(agent).map(add).unwrap_or_else(|| {
            let mut queue = DeliveryQueue::default();
            let added = add(&mut queue);
            self.queues.insert(agent, Arc::new(queue));
            added
        });
        if let Some(due) = added.displaced {
            self.timers.clear(due, Timer::DeliveryQueue(agent));
        }
        added
    }

    /// Changes the head of a queue, and updates its timer. Returns `None` if the queue has no head.
    pub(crate) fn change_head<R>(
        &mut self,
        agent: AgentId,
        now: Timestamp,
        change: impl FnOnce(&mut DeliveryQueueItem) -> R,
    ) -> Option<R> {
        let head = self.queue_mut(agent).and_then(DeliveryQueue::head_mut)?;
        let before = head.due();
        let result = change(head);
        let due = head.due();
        if due != before {
            self.timers.clear(before, Timer::DeliveryQueue(agent));
            if due > now {
                self.timers.set(due, Timer::DeliveryQueue(agent));
            }
        }
        Some(result)
    }

    /// Changes the deliveries of all commands that share the head of a queue.
    pub(crate) fn update_head(&mut self, agent: AgentId, at: AppliedAt, change: impl Fn(&mut Delivery)) {
        let Some(head) = self.head(agent) else { return };
        let commands: Vec<_> = head.commands().collect();
        for command in commands {
            self.update(agent, command, at, &change);
        }
    }

    /// Removes the head of a queue, which ends in `stage`. The caller ends its deliveries.
    ///
    /// With `blocks_from`, the next restart waits while the head may still restart the agent: see [`DeliveryQueue::unresolved`].
    pub(crate) fn remove_head(
        &mut self,
        agent: AgentId,
        stage: Stage,
        blocks_from: Option<Timestamp>,
    ) -> Option<DeliveryQueueItem> {
        let may_have_restarted = matches!(stage, Stage::Written | Stage::Unproven) && self.restarts_by_itself(agent);
        let queue = self.queue_mut(agent)?;
        let head = queue.remove_head()?;
        if let Some(now) = blocks_from.filter(|_| may_have_restarted) {
            queue.unresolved = Some(EffectWindow::since(now));
        } else if blocks_from.is_some() && stage == Stage::Unproven {
            let watch = head.sent().and_then(Attempt::window).filter(|watch| !watch.is_over());
            queue.unresolved = watch.cloned().or(queue.unresolved.take());
        }
        self.remove_if_idle(agent);
        self.timers.clear(head.due(), Timer::DeliveryQueue(agent));
        Some(head)
    }

    /// Checks whether the head of the queue is not a restart but may restart the agent anyway, as an upgrade does. No message
    /// shows when such a restart happens.
    fn restarts_by_itself(&self, agent: AgentId) -> bool {
        let Some(head) = self.head(agent) else { return false };
        match head.kind {
            CommandKind::Restart | CommandKind::Reconnect | CommandKind::Configuration => return false,
            CommandKind::Upgrade => return true,
            CommandKind::ActiveResponse => {}
        }
        let mut responses = head.commands().filter_map(|id| self.get(id)?.head.active_response());
        responses.any(|response| response.may_restart_agent())
    }

    /// Removes `commands` from an agent's queue. The result names the commands that were in the queue, and says how the head
    /// changed.
    pub(crate) fn take_out(&mut self, agent: AgentId, commands: &[CommandId], at: AppliedAt) -> (Vec<CommandId>, bool) {
        let Some(queue) = self.queue_mut(agent) else { return (Vec::new(), false) };
        let TakenOut { commands, carriers, of_head } = queue.take_out(commands);
        let has_new_head = of_head.is_some() && queue.head().is_some();
        if let Some(HeadLoss::All(due)) = of_head {
            self.timers.clear(due, Timer::DeliveryQueue(agent));
        }
        self.remove_if_idle(agent);
        for (command, carrier) in carriers {
            self.update(agent, command, at, |delivery| delivery.coalesced_into = carrier);
        }
        (commands, has_new_head)
    }

    /// Removes the queue of an agent. The caller ends its deliveries.
    pub(crate) fn remove_queue(&mut self, agent: AgentId) -> Option<Arc<DeliveryQueue>> {
        let queue = self.queues.remove(&agent)?;
        if let Some(head) = queue.head() {
            self.timers.clear(head.due(), Timer::DeliveryQueue(agent));
        }
        Some(queue)
    }

    /// Records a keepalive of the agent. Returns whether the next restart no longer has to wait for an earlier command.
    pub(crate) fn note_keepalive(&mut self, agent: AgentId, at: Timestamp) -> bool {
        if self.queue(agent).is_none() {
            return false; // avoids `queue_mut`, which copies parts of a shared map
        }
        let Some(queue) = self.queue_mut(agent) else { return false };
        if let Some(watch) = queue.watch_mut() {
            watch.keepalive(at);
        }
        let is_resolved = queue.unresolved.as_ref().is_some_and(EffectWindow::is_over);
        if is_resolved {
            queue.unresolved = None;
            self.remove_if_idle(agent);
        }
        is_resolved
    }

    fn remove_if_idle(&mut self, agent: AgentId) {
        if self.queue(agent).is_some_and(DeliveryQueue::is_idle) {
            self.queues.remove(&agent);
        }
    }
}

/// Timers.
impl Commands {
    /// Returns the next timer, and when it is due.
    pub(crate) fn first_timer(&self) -> Option<(Timestamp, Timer)> {
        self.timers.first()
    }

    /// Removes the next timer if it is due at `now`, and returns it.
    pub(crate) fn take_due(&mut self, now: Timestamp) -> Option<Timer> {
        self.timers.take_due(now)
    }
}

#[cfg(test)]
impl Commands {
    pub(crate) fn stats(&self) -> &CommandStats {
        &self.stats
    }

    /// Adds `deliveries` to the counts without storing them, so that a test can reach the limits.
    pub(crate) fn pretend(&mut self, deliveries: usize) {
        self.stats.pretend(deliveries);
    }

    pub(crate) fn has_awaited(&self) -> bool {
        !self.awaited.is_empty()
    }
}
