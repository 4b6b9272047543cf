//! Managers and agents in one network, with remoted or muster between them.

use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use muster_tests::{Host, TestNetwork};
use serde_json::Value;
use tempfile::TempDir;

use crate::agent::Agent;
use crate::inputs;
use crate::manager::{GROUP, Manager, Role};
use crate::migration;
use crate::node::Node;
use crate::rule::Rule;
use crate::wait::{for_all, until};

/// The program that serves the agents.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Server {
    /// remoted and authd.
    Remoted,
    Muster,
}

/// Everything that a test runs. All processes end when it is dropped.
pub(crate) struct Site {
    pub(crate) server: Server,
    /// The first one has the id 001.
    pub(crate) agents: Vec<Agent>,
    /// Also those that were killed. The first one was the master.
    pub(crate) managers: Vec<Manager>,
    /// A rule that only the master had before the move to muster.
    pub(crate) imported_rule: Rule,
    /// One network for each manager, one for each of their agents, and one for further agents.
    network: TestNetwork,
    root: TempDir,
}

impl Site {
    /// Copies and configures the managers. Nothing runs yet.
    pub(crate) fn install(server: Server, hosts: u8) -> Result<Self> {
        let network = TestNetwork::create(2 * hosts + 1);
        let mut root = tempfile::Builder::new();
        let root = root.prefix("real-wazuh-").permissions(Permissions::from_mode(0o755)).tempdir()?;
        // The user wazuh may have no access to the build directory.
        let program = inputs::program();
        fs::copy(&program, root.path().join("muster")).with_context(|| format!("cannot copy {program:?}"))?;
        let managers = for_all(0..usize::from(hosts), |number| {
            let role = match number {
                // With muster, the set-up has to enable the cluster.
                0 if hosts == 1 && server == Server::Muster => Role::Alone,
                0 => Role::Master,
                _ => Role::Worker(network.hosts()[0].address),
            };
            Manager::install(root.path(), &format!("manager-{}", number + 1), network.hosts()[number], role)
        })?;
        Ok(Self { server, agents: Vec::new(), managers, imported_rule: Rule::new("probe"), network, root })
    }

    /// Starts the managers, and enrolls an agent with each. Afterwards no agent runs.
    ///
    /// Several hosts first run as a Wazuh cluster. Its agents stay connected during the move to muster, but do not
    /// scan, so that their first scans pass through muster. The last agent enrolls with muster.
    pub(crate) fn start(&mut self) -> Result<()> {
        if self.server == Server::Remoted || self.managers.len() > 1 {
            for_all(&self.managers, |manager| manager.control("start"))?;
        }
        if self.managers.len() > 1 {
            migration::until_workers_have_joined(&self.managers)?;
        }
        while self.agents.len() < self.managers.len() - 1 {
            self.add_agent()?;
        }
        for_all(&self.agents, |agent| {
            agent.start_without_modules()?;
            self.managers[0].until_status(agent, "active")
        })?;
        if self.server == Server::Muster {
            if self.managers.len() > 1 {
                self.managers[0].until_api_listens()?;
            }
            migration::to_muster(&self.managers, || self.imported_rule.write_to(&self.managers[0]))?;
        }
        for_all(&self.agents, |agent| agent.until_connected().and_then(|()| agent.host.control("stop")))?;
        self.add_agent()
    }

    fn add_agent(&mut self) -> Result<()> {
        let number = self.agents.len();
        let mut servers = self.addresses();
        servers.rotate_left(number);
        let (name, network) = (format!("agent-{}", number + 1), self.network.hosts()[self.managers.len() + number]);
        let group = if number == 0 { GROUP } else { "default" };
        self.agents.push(Agent::enroll(self.root.path(), &name, network, &servers, group)?);
        Ok(())
    }

    /// Enrolls an agent that only one check uses.
    pub(crate) fn enroll(&self, name: &str) -> Result<Agent> {
        Agent::enroll(self.root.path(), name, self.further_network(), &self.addresses(), "default")
    }

    /// Returns a second machine with the key and the message numbers of an agent.
    pub(crate) fn clone_agent(&self, agent: &Agent) -> Result<Agent> {
        agent.clone_to(self.root.path(), self.further_network())
    }

    fn further_network(&self) -> Host {
        *self.network.hosts().last().expect("there are networks")
    }

    fn addresses(&self) -> Vec<Ipv4Addr> {
        self.running().map(|manager| manager.host.address()).collect()
    }

    /// Returns the managers whose hosts run.
    pub(crate) fn running(&self) -> impl DoubleEndedIterator<Item = &Manager> {
        self.managers.iter().filter(|manager| manager.host.is_running())
    }

    /// Returns the node of the last host that runs. With several hosts, it is not the previous master.
    pub(crate) fn node(&self) -> Node<'_> {
        Node(&self.running().next_back().expect("a host runs").host)
    }

    /// Returns the manager to whose host the agent is connected.
    pub(crate) fn manager_of(&self, agent: &Agent) -> Result<&Manager> {
        until(&format!("a connection of {}", agent.name), || {
            let server = agent.server()?;
            self.running().find(|manager| manager.host.address() == server).context("its host was killed")
        })
    }

    /// Returns the alerts of all managers that match.
    pub(crate) fn alerts(&self, matches: impl Fn(&Value) -> bool) -> Vec<Value> {
        self.managers.iter().flat_map(Manager::alerts).filter(matches).collect()
    }

    /// Writes a log line on the agent, and returns its alert. There must be exactly one.
    pub(crate) fn alert(&self, agent: &Agent, kind: &str) -> Result<Value> {
        let line = agent.log(kind)?;
        let mut alerts = until(&format!("an alert about `{line}` of {}", agent.name), || {
            Some(self.alerts(|alert| alert["full_log"] == *line))
                .filter(|all| !all.is_empty())
                .context("no host has one")
        })?;
        ensure!(alerts.len() == 1, "one line has several alerts: {alerts:?}");
        Ok(alerts.remove(0))
    }

    pub(crate) fn root(&self) -> &Path {
        self.root.path()
    }

    /// Keeps the files after the test, and returns the ends of all logs.
    pub(crate) fn keep_evidence(&mut self) -> String {
        self.root.disable_cleanup(true);
        let managers = self.managers.iter().map(|manager| &manager.host);
        let logs: String =
            managers.chain(self.agents.iter().map(|agent| &agent.host)).map(|host| host.logs()).collect();
        format!("{logs}--- all files stay in {}", self.root().display())
    }
}
