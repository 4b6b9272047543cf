//! Changes to the configuration of test nodes.

use std::collections::BTreeMap;
use std::path::PathBuf;

use muster_test_support::timings;
use toml::{Table, Value};

use crate::faults::test_network::{Host, TestNetwork};
use crate::receivers::analysis_daemon;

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
    pub(crate) has_analysis_daemons: bool,
    /// Whether the clients repeat a request that was not applied.
    pub(crate) repeats_requests: bool,
}

impl Settings {
    /// Returns the default settings: three nodes with the [`timings`] of all test clusters, and clients that repeat a
    /// request that was not applied. The nodes send no group files, because agents restart or reload after them.
    pub fn new() -> Self {
        let settings = Self { repeats_requests: true, ..Self::default() }.with("agents.pushes_at_once", 0_i64);
        timings::KEYS.iter().fold(settings, |settings, (key, time)| settings.with(key, format!("{time:?}")))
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

    /// Gives each node a stand-in for the analysis daemon, for [`Cluster::check_events`](crate::Cluster::check_events).
    #[must_use]
    pub fn with_analysis_daemons(self) -> Self {
        Self { has_analysis_daemons: true, ..self }.with("events.socket", analysis_daemon::SOCKET)
    }

    /// Selects the timings of production, for tests and measurements of elections and timeouts. These check each
    /// response, so their clients repeat no request.
    #[must_use]
    pub fn with_production_timings(mut self) -> Self {
        let is_test_timing = |key: &str| timings::KEYS.iter().any(|(timing, _)| *timing == key);
        self.values.retain(|(key, _)| !is_test_timing(key));
        Self { repeats_requests: false, ..self }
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

    /// Turns off the backups that nodes write by default, unless the test configures backups.
    pub(crate) fn without_default_backups(self) -> Self {
        let is_configured = self.values.iter().any(|(key, _)| key.starts_with("backup."));
        if is_configured { self } else { self.with("backup.enabled", false) }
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
