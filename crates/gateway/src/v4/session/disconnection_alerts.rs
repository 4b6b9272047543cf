//! Reports disconnected agents to the analysis daemon, in the words of a manager. Each event of the log names one node
//! that does this, so the cluster raises one alert.
//!
//! A node misses these events if it is killed or far behind. So a file has the [`Period`] whose alerts may be missing, and the
//! node finds them again in the histories of the agents. An alert may then appear twice.

use std::collections::VecDeque;
use std::sync::Arc;

use muster_control::{Agent, AgentId, Control, EndCause, Epoch, Event, Millis, NodeId, Status, StatusCode, Timestamp};
use muster_net::StateFile;
use muster_wazuh::v4;
use tokio::sync::watch;

use crate::events::EventForwarder;
use crate::v4::config::GatewayConfig;

/// Time after which the spool has written a raised alert to the disk.
const DURABLE_AFTER: Millis = Millis::from_secs(1);

/// Time for which the log may still select a node that has failed, because its lease has not ended.
const SELECTED_FOR: Millis = Millis::from_secs(60);

/// Time of the oldest disconnection whose alert may be missing, and of the last entry that the node has applied.
type Period = (Timestamp, Timestamp);

/// The alerts that this node has to raise.
pub(super) struct DisconnectionAlerts {
    node: NodeId,
    events: Arc<EventForwarder>,
    /// Time for which an agent must stay disconnected.
    delay: Millis,
    /// Agents with the time of their disconnection and the epoch of their last session, oldest first.
    waiting: VecDeque<(Timestamp, AgentId, Epoch)>,
    /// Content of the file.
    stored: watch::Sender<Option<Period>>,
    /// The next content of the file, and the time at which it was noted.
    next: Option<(Timestamp, Period)>,
}

impl DisconnectionAlerts {
    /// Starts with the period that the previous process has left. Also returns the file that follows the period.
    pub(super) fn start(node: NodeId, events: Arc<EventForwarder>, config: &GatewayConfig) -> (Self, StateFile) {
        let path = config.state_file("pending-alerts");
        let (stored, period) = watch::channel(minicbor::decode::<Period>(&StateFile::read(path.as_deref())).ok());
        let encode = |period: Period| minicbor::to_vec(period).expect("writing to a vector cannot fail");
        let file = StateFile::start(path, move || period.borrow().map(encode).unwrap_or_default());
        let delay = config.agents.disconnection_alert_time.into();
        (Self { node, events, delay, waiting: VecDeque::new(), stored, next: None }, file)
    }

    /// Finds the alerts of the events that this node may have missed, and lets them wait.
    pub(super) fn catch_up(&mut self, control: &Control) {
        let stored = *self.stored.borrow();
        let Some(period) = stored else {
            self.stored.send_replace(Some((control.clock(), control.clock())));
            return;
        };
        let missed = |agent: &Arc<Agent>| Some((missed_at(agent, self.node, period)?, agent.id, agent.epoch));
        let mut all: Vec<_> = control.agents().iter().filter_map(missed).collect();
        all.extend(self.waiting.drain(..));
        all.sort_unstable();
        all.dedup();
        self.waiting = all.into();
    }

    /// Raises the alerts for these events of the log, or lets them wait.
    pub(super) fn applied(&mut self, events: &[Event], control: &Control) {
        for event in events {
            let (agent, reporter, has_stopped) = match *event {
                Event::SessionEnded { agent, node, cause: EndCause::Silent | EndCause::ConnectionLost, .. } => {
                    (agent, node, false)
                }
                Event::AgentGone { agent, reporter, has_stopped } => (agent, reporter, has_stopped),
                _ => continue,
            };
            let Some(agent) = control.agents().get(agent).filter(|_| reporter == self.node) else { continue };
            if has_stopped {
                self.events.report(agent, v4::Event::stopped_text);
            } else if self.delay.get() == 0 {
                self.events.report(agent, v4::Event::disconnected_text);
            } else if let Some(since) = agent.disconnected_at() {
                self.waiting.push_back((since, agent.id, agent.epoch));
            }
        }
    }

    /// Raises the alerts whose delay has passed, and advances the period in the file.
    pub(super) fn raise_due(&mut self, control: &Control, now: Timestamp) {
        let due = self.waiting.partition_point(|(since, ..)| now.since(*since) >= self.delay);
        self.raise(due, control);
        if let Some((_, period)) = self.next.take_if(|(noted_at, _)| now.since(*noted_at) >= DURABLE_AFTER) {
            self.stored.send_replace(Some(period));
        }
        let oldest = self.waiting.front().map_or(control.clock(), |(since, ..)| *since);
        self.next.get_or_insert((now, (oldest, control.clock())));
    }

    /// Raises all waiting alerts, because this node stops and may never start again.
    pub(super) fn raise_all(&mut self, control: &Control) {
        self.raise(self.waiting.len(), control);
        self.stored.send_replace(None);
    }

    /// Raises the oldest alerts, except for agents that have connected since.
    fn raise(&mut self, count: usize, control: &Control) {
        for (_, agent, epoch) in self.waiting.drain(..count) {
            let agent = control.agents().get(agent);
            if let Some(agent) = agent.filter(|agent| agent.epoch == epoch && agent.status == Status::Disconnected) {
                self.events.report(agent, v4::Event::disconnected_text);
            }
        }
    }
}

/// Returns the time of an agent's disconnection, if this node may have missed its alert.
///
/// The owner of a session reports its end. The state does not say which node has to report an agent without a session, so
/// each node that the log may have selected does.
fn missed_at(agent: &Agent, node: NodeId, (oldest, applied): Period) -> Option<Timestamp> {
    let at = agent.disconnected_at().filter(|at| *at >= oldest)?;
    let mut history = agent.history.newest_first();
    history.next()?.reason.filter(|reason| *reason != StatusCode::Shutdown)?;
    let had_lost_its_node = history.next().is_some_and(|earlier| earlier.reason.is_some());
    let owner = agent.owner.filter(|_| !had_lost_its_node);
    owner.map_or(at <= applied.plus(SELECTED_FOR), |owner| owner == node).then_some(at)
}
