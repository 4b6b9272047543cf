//! Handle for one simulated agent.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_wazuh::v4::ClientKeyLine;
use tokio::sync::mpsc;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinHandle;

use crate::clock::Clock;
use crate::config::AgentConfig;
use crate::faults::InjectedFaults;
use crate::operator_action::OperatorAction;
use crate::stats::AgentStats;
use crate::v4::behaviour::Behaviour;
use crate::v4::driver::{Driver, Migration};
use crate::v5::{HttpsBehaviour, HttpsDriver};

/// Running agent. If it is dropped, its connection closes without a shutdown message.
#[derive(Debug)]
pub struct Agent {
    identity: ClientKeyLine,
    stats: Arc<AgentStats>,
    operator_actions: UnboundedSender<OperatorAction>,
    task: JoinHandle<()>,
}

/// Settings for a new agent.
#[derive(Clone, Debug)]
pub struct Member {
    /// Configuration that agents of the same kind share.
    pub config: Arc<AgentConfig>,
    /// Id, name and key of the agent.
    pub identity: ClientKeyLine,
    /// Index of the server to which the agent connects first after each start.
    pub first_server: usize,
    /// Faults of the agent.
    pub faults: InjectedFaults,
    /// Source address of its connections. `None`: the system selects it.
    pub from: Option<IpAddr>,
    /// Delay before the first connection.
    pub delay: Duration,
    /// Seed for all random decisions.
    pub seed: u64,
}

impl Member {
    /// Creates an agent without faults.
    pub fn new(config: Arc<AgentConfig>, identity: ClientKeyLine, first_server: usize) -> Self {
        let (faults, delay) = (InjectedFaults::default(), Duration::ZERO);
        Self { config, identity, first_server, faults, from: None, delay, seed: first_server as u64 }
    }
}

impl Agent {
    /// Starts an agent with this `identity` on the current runtime.
    ///
    /// `first_server` is the index of the server to which the agent connects first after each start. `fleet` collects
    /// the counters of several agents.
    ///
    /// # Panics
    /// Panics if `config` has no servers.
    pub fn start(
        config: Arc<AgentConfig>,
        identity: ClientKeyLine,
        first_server: usize,
        fleet: Option<Arc<AgentStats>>,
    ) -> Self {
        Self::of(Member::new(config, identity, first_server), fleet)
    }

    /// Starts an agent on the current runtime. `fleet` collects the counters of several agents.
    ///
    /// # Panics
    /// Panics if the configuration has no servers for its version.
    pub fn of(member: Member, fleet: Option<Arc<AgentStats>>) -> Self {
        let Member { config, identity, first_server, faults, from, delay, seed } = member;
        let (stats, clock) = (AgentStats::new(fleet), Clock::start());
        let begins = clock.now() + delay;
        let (operator_actions, received) = mpsc::unbounded_channel();
        let task = if config.release.uses_https() {
            let nodes = config.https.clone().expect("an agent of version 5.0 or later needs HTTPS servers");
            let owner = Arc::new(identity.clone());
            let behaviour = HttpsBehaviour::new(config, owner, first_server, seed, (begins, None), stats.clone());
            tokio::spawn(HttpsDriver { behaviour, nodes, clock, from }.run(received))
        } else {
            assert!(!config.servers.is_empty(), "an agent needs a server to connect to");
            let behaviour = Behaviour::new(config.clone(), identity.clone(), first_server, seed, begins, stats.clone());
            let (stats, migration) = (stats.clone(), Migration::default());
            tokio::spawn(Driver { config, behaviour, clock, from, stats, migration }.run(received))
        };
        let agent = Self { identity, stats, operator_actions, task };
        agent.set_faults(faults);
        agent
    }

    /// Returns the identity at the start. It does not change if the agent enrolls again.
    pub fn identity(&self) -> &ClientKeyLine {
        &self.identity
    }

    /// Returns the counters of the agent.
    pub fn stats(&self) -> &Arc<AgentStats> {
        &self.stats
    }

    /// Changes the faults. Actions that have already started do not change.
    pub fn set_faults(&self, faults: InjectedFaults) {
        self.perform(OperatorAction::SetFaults(faults));
    }

    /// Closes the connection and connects to another server, as after a network change. From version 5.0 on, the next
    /// request goes to that server.
    ///
    /// Has no effect while the process of the agent does not run.
    pub fn move_to(&self, server: usize) {
        self.perform(OperatorAction::MoveTo(server));
    }

    /// Sends an event with the payload `Q:location:message`.
    pub fn send_event(&self, payload: impl Into<Vec<u8>>) {
        self.perform(OperatorAction::Event(payload.into()));
    }

    /// Adds no more lines to the log. After this call, [`Count::LogLines`](crate::Count::LogLines) is final. The agent
    /// still sends the lines in its buffer.
    pub async fn pause_log(&self) {
        let (sender, mut dropped) = mpsc::unbounded_channel();
        self.perform(OperatorAction::PauseLog(sender));
        dropped.recv().await;
    }

    /// Ends the pause of the log.
    pub fn resume_log(&self) {
        self.perform(OperatorAction::ResumeLog);
    }

    /// Restarts the agent like a local operator.
    pub fn restart(&self) {
        self.perform(OperatorAction::Restart);
    }

    /// Restarts a connected agent without a pause, at another server. Its shutdown message and its startup then race, as
    /// they do for a real agent whose previous node is slow. From version 5.0 on, this is a usual restart.
    pub fn restart_at(&self, server: usize) {
        self.perform(OperatorAction::RestartAt(server));
    }

    /// Sends the shutdown message and ends the agent. Returns after its end.
    ///
    /// # Cancel safety
    /// If the call is cancelled, the agent is killed.
    pub async fn stop(mut self) {
        self.perform(OperatorAction::Stop);
        // An error means that the task was aborted or panicked. It has ended in both cases.
        let _ = (&mut self.task).await;
    }

    /// Returns whether the agent has ended permanently.
    pub fn has_ended(&self) -> bool {
        self.task.is_finished()
    }

    fn perform(&self, action: OperatorAction) {
        // An agent that has ended ignores actions.
        let _ = self.operator_actions.send(action);
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.task.abort();
    }
}
