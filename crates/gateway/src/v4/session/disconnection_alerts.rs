//! Reports disconnected agents to the analysis daemon, in the words of a manager. Each event of the log names one node
//! that does this, so the cluster raises one alert.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{AgentId, Control, EndCause, Epoch, Event, NodeId, Status};
use muster_wazuh::v4;
use tokio::time::Instant;

use crate::events::EventForwarder;

/// The alerts that this node has to raise.
pub(super) struct DisconnectionAlerts {
    node: NodeId,
    events: Arc<EventForwarder>,
    /// Time for which an agent must stay disconnected.
    delay: Duration,
    /// Agents with the time of their disconnection and the epoch of their last session, oldest first.
    waiting: VecDeque<(Instant, AgentId, Epoch)>,
}

impl DisconnectionAlerts {
    pub(super) fn new(node: NodeId, events: Arc<EventForwarder>, delay: Duration) -> Self {
        Self { node, events, delay, waiting: VecDeque::new() }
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
            } else if self.delay.is_zero() {
                self.events.report(agent, v4::Event::disconnected_text);
            } else {
                self.waiting.push_back((Instant::now(), agent.id, agent.epoch));
            }
        }
    }

    /// Raises the alerts whose delay has passed.
    pub(super) fn raise_due(&mut self, control: &Control) {
        let due = self.waiting.partition_point(|(since, ..)| since.elapsed() >= self.delay);
        self.raise(due, control);
    }

    /// Raises all waiting alerts, because no other process knows them.
    pub(super) fn raise_all(&mut self, control: &Control) {
        self.raise(self.waiting.len(), control);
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
