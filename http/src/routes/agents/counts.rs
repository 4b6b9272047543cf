//! Numbers of agents by status, node, version, system and group. Agent 000 is not counted.

use std::collections::BTreeMap;

use muster_control::{Agent, Control, OperatingSystem, Status};

use super::row::reported;

/// Numbers of agents, and the agent that was registered last.
pub(crate) struct AgentCounts<'a> {
    statuses: [u32; Status::ALL.len()],
    /// By the name of the node that owned the agents last. `None`: unknown.
    pub(crate) nodes: BTreeMap<Option<&'a str>, u32>,
    /// By the version that the agents reported.
    pub(crate) versions: BTreeMap<Option<&'a str>, u32>,
    /// By the operating system that the agents reported.
    pub(crate) systems: BTreeMap<System<'a>, u32>,
    /// Number of members of each group that has members.
    pub(crate) groups: BTreeMap<&'a str, u32>,
    /// The agent that was registered last.
    pub(crate) newest: Option<&'a Agent>,
}

/// Fields that distinguish operating systems in an overview.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct System<'a> {
    /// Such as `debian`.
    pub(crate) platform: Option<&'a str>,
    /// Such as `Debian GNU/Linux`.
    pub(crate) name: Option<&'a str>,
    /// Such as `12`.
    pub(crate) version: Option<&'a str>,
}

impl<'a> System<'a> {
    fn of(system: &'a OperatingSystem) -> Self {
        Self {
            platform: reported(system.platform.as_ref()),
            name: reported(system.name.as_ref()),
            version: reported(system.version.as_ref()),
        }
    }
}

impl<'a> AgentCounts<'a> {
    fn empty() -> Self {
        Self {
            statuses: [0; Status::ALL.len()],
            nodes: BTreeMap::new(),
            versions: BTreeMap::new(),
            systems: BTreeMap::new(),
            groups: BTreeMap::new(),
            newest: None,
        }
    }

    /// Returns the counts of all registered agents. The state already contains them.
    pub(crate) fn of_all(control: &'a Control) -> Self {
        let (agents, mut counts) = (control.agents(), Self::empty());
        let counters = agents.counters();
        Status::ALL.into_iter().for_each(|status| counts.statuses[status as usize] = counters.status(status));
        for (owner, count) in counters.owners() {
            add(&mut counts.nodes, owner.and_then(|owner| control.node(owner)).map(|node| node.name.as_str()), count);
        }
        counters.versions().for_each(|(version, count)| add(&mut counts.versions, reported(version), count));
        counters.systems().for_each(|(system, count)| add(&mut counts.systems, System::of(system), count));
        for (group, count) in agents.group_lens() {
            add(&mut counts.groups, group.as_str(), u32::try_from(count).unwrap_or(u32::MAX));
        }
        counts.newest = agents.newest().map(|agent| &**agent);
        counts
    }

    /// Counts the given agents.
    pub(crate) fn of(control: &'a Control, agents: impl Iterator<Item = &'a Agent>) -> Self {
        let mut counts = Self::empty();
        for agent in agents {
            counts.statuses[agent.shown_status() as usize] += 1;
            add(&mut counts.nodes, agent.owner.and_then(|owner| control.node(owner)).map(|node| node.name.as_str()), 1);
            add(&mut counts.versions, reported(agent.info.version.as_ref()), 1);
            add(&mut counts.systems, System::of(&agent.info.os), 1);
            agent.groups.iter().for_each(|group| add(&mut counts.groups, group.as_str(), 1));
            let is_newer = |newest: &&Agent| newest.registration_order() > agent.registration_order();
            counts.newest = counts.newest.filter(is_newer).or(Some(agent));
        }
        counts
    }

    /// Returns the number of agents with this status.
    pub(crate) fn status(&self, status: Status) -> u32 {
        self.statuses[status as usize]
    }

    /// Returns the number of agents.
    pub(crate) fn total(&self) -> u32 {
        self.statuses.iter().sum()
    }

    /// Returns the number of agents by platform. Agents that reported none are left out.
    pub(crate) fn platforms(&self) -> BTreeMap<&'a str, u32> {
        let mut platforms = BTreeMap::new();
        let reported = self.systems.iter().filter_map(|(system, count)| system.platform.map(|name| (name, *count)));
        reported.for_each(|(platform, count)| add(&mut platforms, platform, count));
        platforms
    }
}

fn add<K: Ord>(counts: &mut BTreeMap<K, u32>, key: K, count: u32) {
    *counts.entry(key).or_default() += count;
}
