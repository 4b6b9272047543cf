//! Reports disconnected agents to the analysis daemon, in the words of a manager. Each event of the log names one node
//! that does this, so the cluster raises one alert. A file passes the delayed alerts to the next process of this node.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use muster_control::{AgentId, Control, EndCause, Epoch, Event, Millis, NodeId, Status, Timestamp};
use muster_net::StateFile;
use muster_wazuh::v4;

use crate::events::EventForwarder;
use crate::v4::config::GatewayConfig;

/// Agents with the time of their disconnection and the epoch of their last session, oldest first.
type Waiting = VecDeque<(Timestamp, AgentId, Epoch)>;

/// The alerts that this node has to raise.
pub(super) struct DisconnectionAlerts {
    node: NodeId,
    events: Arc<EventForwarder>,
    /// Time for which an agent must stay disconnected.
    delay: Millis,
    waiting: Arc<Mutex<Waiting>>,
}

impl DisconnectionAlerts {
    /// Starts with the alerts that the previous process has left. Also returns the file that follows the waiting alerts.
    pub(super) fn start(node: NodeId, events: Arc<EventForwarder>, config: &GatewayConfig) -> (Self, StateFile) {
        let path = config.state_file("delayed-alerts");
        let earlier: Waiting = minicbor::decode(&StateFile::read(path.as_deref())).unwrap_or_default();
        let waiting = Arc::new(Mutex::new(earlier));
        let stored = Arc::clone(&waiting);
        let file = StateFile::start(path, move || {
            let waiting = lock(&stored);
            if waiting.is_empty() {
                Vec::new()
            } else {
                minicbor::to_vec(&*waiting).expect("writing to a vector cannot fail")
            }
        });
        (Self { node, events, delay: config.agents.disconnection_alert_time.into(), waiting }, file)
    }

    /// Raises the alerts for these events of the log, or lets them wait.
    pub(super) fn applied(&self, events: &[Event], control: &Control, now: Timestamp) {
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
            } else {
                lock(&self.waiting).push_back((now, agent.id, agent.epoch));
            }
        }
    }

    /// Raises the alerts whose delay has passed.
    pub(super) fn raise_due(&self, control: &Control, now: Timestamp) {
        let due = lock(&self.waiting).partition_point(|(since, ..)| now.since(*since) >= self.delay);
        self.raise(due, control);
    }

    /// Raises all waiting alerts, because this node may never start again.
    pub(super) fn raise_all(&self, control: &Control) {
        let all = lock(&self.waiting).len();
        self.raise(all, control);
    }

    /// Raises the oldest alerts, except for agents that have connected since.
    fn raise(&self, count: usize, control: &Control) {
        for (_, agent, epoch) in lock(&self.waiting).drain(..count) {
            let agent = control.agents().get(agent);
            if let Some(agent) = agent.filter(|agent| agent.epoch == epoch && agent.status == Status::Disconnected) {
                self.events.report(agent, v4::Event::disconnected_text);
            }
        }
    }
}

fn lock(waiting: &Mutex<Waiting>) -> MutexGuard<'_, Waiting> {
    waiting.lock().unwrap_or_else(PoisonError::into_inner)
}
