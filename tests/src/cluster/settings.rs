//! Changes to the configuration of test nodes.

use std::collections::BTreeMap;
use std::path::PathBuf;

use toml::{Table, Value};

use crate::faults::test_network::{Host, TestNetwork};

/// Changes to the configuration that [`Cluster`](crate::Cluster) writes for its nodes.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    values: Vec<(String, Value)>,
    pub(crate) data_root: Option<PathBuf>,
    pub(crate) data_of: BTreeMap<usize, PathBuf>,
    pub(crate) nodes: Option<usize>,
    pub(crate) voters: Option<usize>,
    pub(crate) hosts: Vec<Host>,
    pub(crate) has_https_agents: bool,
}

impl Settings {
    /// Returns the default settings, with three nodes. They send no group files, because agents restart or reload after
    /// them.
    ///
    /// Followers wait longer for a silent leader than in production, so that a busy machine causes no election. If the
    /// process of the leader ends, they still replace it at once.
    pub fn new() -> Self {
        Self::default()
            .with("agents.pushes_at_once", 0_i64)
            .with("raft.election_min", "1s")
            .with("raft.election_max", "2s")
    }

    /// Lets the nodes send group files to agents.
    #[must_use]
    pub fn with_group_files(self) -> Self {
        self.with("agents.pushes_at_once", 64_i64)
    }

    /// Lets the nodes serve agents of Wazuh 5.x.
    #[must_use]
    pub fn with_https_agents(self) -> Self {
        Self { has_https_agents: true, ..self }
    }

    /// Selects the election timeouts of production, for tests and measurements of elections.
    #[must_use]
    pub fn with_quick_elections(mut self) -> Self {
        self.values.retain(|(key, _)| !key.starts_with("raft.election_"));
        self
    }

    /// Selects a cluster of one node.
    #[must_use]
    pub fn single(self) -> Self {
        self.with_nodes(1)
    }

    /// Sets the number of nodes. Default: 3.
    #[must_use]
    pub fn with_nodes(self, nodes: usize) -> Self {
        Self { nodes: Some(nodes), ..self }
    }

    /// Lets only this number of nodes vote. All later ones have `node.voter = false`, also those that join.
    #[must_use]
    pub fn with_voters(self, voters: usize) -> Self {
        Self { voters: Some(voters), ..self }
    }

    /// Sets a configuration key, written `section.key`.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.values.push((key.to_owned(), value.into()));
        self
    }

    /// Sets the parent directory of all data directories.
    #[must_use]
    pub fn with_data_in(self, directory: impl Into<PathBuf>) -> Self {
        Self { data_root: Some(directory.into()), ..self }
    }

    /// Sets the parent directory for the data of one node. The first one has the number 0.
    #[must_use]
    pub fn with_data_of(mut self, number: usize, directory: impl Into<PathBuf>) -> Self {
        self.data_of.insert(number, directory.into());
        self
    }

    /// Gives each node its own network, also nodes that join later. Only the other nodes and the test can reach it.
    #[must_use]
    pub fn on(self, network: &TestNetwork) -> Self {
        Self { hosts: network.hosts().to_vec(), ..self }
    }

    /// Applies the changes to a configuration.
    pub(crate) fn apply(&self, config: &mut Table) {
        for (key, value) in &self.values {
            let (section, key) = key.split_once('.').expect("the key has the form `section.key`");
            let section = config.entry(section).or_insert_with(|| Value::Table(Table::new()));
            section.as_table_mut().expect("the section is a table").insert(key.to_owned(), value.clone());
        }
    }
}
