//! Members of a cluster: the response of the API, and the table that is printed.

use std::fmt;

use serde::Deserialize;

use crate::output::aligned;

/// Number of log entries that a learner may lack before a promotion. The leader makes the final decision.
const NEARLY_ALL: u64 = 100;

/// Time without contact to the leader after which a member is shown as silent.
const SILENCE_MS: u64 = 2_000;

/// Response of `/v1/cluster/members`.
#[derive(Debug, Deserialize)]
pub(super) struct Members {
    /// Log index of the entry that set the members.
    pub(super) set_at: u64,
    pub(super) leader: u64,
    /// Missing in the response of earlier versions.
    #[serde(default)]
    pub(super) feature_level: u32,
    /// Number of agents whose node ended, and that are not connected again. Missing in the response of earlier versions.
    #[serde(default)]
    pub(super) returning_agents: u32,
    changing: bool,
    members: Vec<Member>,
}

/// One member of the cluster.
#[derive(Debug, Deserialize)]
pub(super) struct Member {
    pub(super) node_id: u64,
    pub(super) peer_address: String,
    voter: bool,
    lag: Option<u64>,
    /// Only a leader has contact with the other members.
    pub(super) last_contact_ms: Option<u64>,
    #[serde(default)]
    outdated: bool,
    name: Option<String>,
    version: Option<String>,
    generation: Option<u64>,
    lease_until: Option<String>,
    active_agents: Option<u32>,
    /// Includes agents that are pending. Missing in the response of earlier versions.
    connected_agents: Option<u32>,
    #[serde(default)]
    surplus_agents: u32,
    #[serde(default)]
    restarting: bool,
    #[serde(default)]
    rebalancing: bool,
    draining_since: Option<String>,
}

impl Members {
    /// Returns the member with this id.
    pub(super) fn get(&self, node: u64) -> Option<&Member> {
        self.members.iter().find(|member| member.node_id == node)
    }

    /// Returns the number of connected agents on all nodes.
    pub(super) fn connected_agents(&self) -> u32 {
        self.members.iter().map(Member::agents).sum()
    }

    /// Returns what is missing until all nodes run with their agents, except `stopped` ones. `None` if nothing is.
    pub(super) fn missing(&self, stopped: &[u64]) -> Option<String> {
        let mut members = self.members.iter().filter(|member| !stopped.contains(&member.node_id));
        let missing = members.find_map(|member| Some(format!("node {}: {}", member.node_id, member.missing()?)));
        let returning = self.returning_agents;
        missing.or_else(|| (returning > 0).then(|| format!("{returning} agents are not connected again yet")))
    }

    /// Returns the nodes that do not run.
    pub(super) fn stopped(&self) -> Vec<u64> {
        self.members.iter().filter(|member| member.lease_until.is_none()).map(|member| member.node_id).collect()
    }

    /// Returns the nodes that ran in `before`, and still have the same process.
    pub(super) fn with_same_process(&self, before: &Self) -> Vec<String> {
        let ran = before.members.iter().filter(|former| former.lease_until.is_some());
        let is_same = |former: &&Member| {
            self.get(former.node_id).is_some_and(|now| now.generation.is_some() && now.generation == former.generation)
        };
        ran.filter(is_same).map(|member| member.node_id.to_string()).collect()
    }

    /// Returns whether a node has to restart, or restarts now.
    pub(super) fn are_restarting(&self) -> bool {
        self.members.iter().any(|member| member.restarting)
    }

    /// Returns the number of agents above the share of their nodes.
    pub(super) fn surplus_agents(&self) -> u32 {
        self.members.iter().map(|member| member.surplus_agents).sum()
    }

    /// Describes the nodes that have too many agents.
    pub(super) fn surplus(&self) -> impl Iterator<Item = String> {
        let above = self.members.iter().filter(|member| member.surplus_agents > 0);
        above.map(|member| {
            let (node, surplus, agents) = (member.node_id, member.surplus_agents, member.agents());
            format!("node {node}: {surplus} of {agents} agents can move to other nodes")
        })
    }

    /// Returns whether a node still moves agents to other nodes.
    pub(super) fn are_rebalancing(&self) -> bool {
        self.members.iter().any(|member| member.rebalancing)
    }
}

impl Member {
    /// Returns whether the member is in contact with the leader and lacks at most [`NEARLY_ALL`] entries.
    pub(super) fn has_caught_up(&self) -> bool {
        !self.is_silent() && self.lag.is_some_and(|lag| lag <= NEARLY_ALL)
    }

    /// Returns the number of connected agents on this node.
    pub(super) fn agents(&self) -> u32 {
        self.connected_agents.or(self.active_agents).unwrap_or_default()
    }

    /// Returns what is missing until the node runs. `None` if nothing is.
    fn missing(&self) -> Option<String> {
        match self.lease_until {
            _ if !self.has_caught_up() => Some(self.progress()),
            None => Some("starting".to_owned()),
            Some(_) => self.restarting.then(|| "restart ordered".to_owned()),
        }
    }

    /// Describes how far the member has caught up.
    pub(super) fn progress(&self) -> String {
        match self.lag {
            _ if self.is_silent() => "no contact with the leader".to_owned(),
            Some(lag) => format!("{lag} log entries missing"),
            None => "waiting for the first contact with the leader".to_owned(),
        }
    }

    fn is_silent(&self) -> bool {
        self.last_contact_ms.is_none_or(|ago| ago > SILENCE_MS)
    }

    /// Returns the cells of the table: id, name, peer address, role, missing log entries, agents, version and state.
    pub(super) fn row(&self, leader: Option<u64>) -> [String; 8] {
        let text = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
        let number = |number: Option<u64>| text(&number.map(|number| number.to_string()));
        let role = match self.voter {
            _ if Some(self.node_id) == leader => "leader",
            true => "voter",
            false => "learner",
        };
        [
            self.node_id.to_string(),
            text(&self.name),
            self.peer_address.clone(),
            role.to_owned(),
            number(self.lag),
            number(self.connected_agents.or(self.active_agents).map(u64::from)),
            text(&self.version),
            match &self.draining_since {
                _ if self.is_silent() => "silent".to_owned(),
                Some(_) => "draining".to_owned(),
                None if self.restarting => "restarting".to_owned(),
                None if self.rebalancing => "rebalancing".to_owned(),
                None if self.outdated => "to be upgraded".to_owned(),
                None => String::new(),
            },
        ]
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let head = ["id", "name", "peer address", "role", "entries behind", "agents", "version", ""].map(str::to_owned);
        let rows = self.members.iter().map(|member| member.row(Some(self.leader)));
        let rows: Vec<_> = std::iter::once(head).chain(rows).collect();
        f.write_str(&aligned(&rows))?;
        if self.members.iter().any(|member| member.outdated) {
            let level = self.feature_level;
            writeln!(f, "the feature level stays {level} until all nodes are reachable and upgraded")?;
        }
        if self.changing {
            writeln!(f, "a membership change is in progress")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_told_in_a_table() {
        let text = r#"{"set_at": 7, "leader": 1, "feature_level": 3, "changing": false, "members": [
            {"node_id": 1, "peer_address": "192.0.2.1:1516", "voter": true, "leader": true, "lag": 0,
             "last_contact_ms": 0, "name": "node01", "active_agents": 12, "version": "0.1.0"},
            {"node_id": 14, "peer_address": "192.0.2.14:1516", "voter": false, "leader": false, "lag": 2500,
             "last_contact_ms": 40, "outdated": true},
            {"node_id": 2, "peer_address": "192.0.2.2:1516", "voter": true, "leader": false, "lag": null,
             "last_contact_ms": null, "outdated": true, "name": "node02", "active_agents": 0, "version": "0.1.0"}]}"#;
        let members: Members = serde_json::from_str(text).unwrap();
        let expected = "\
id  name    peer address     role     entries behind  agents  version
1   node01  192.0.2.1:1516   leader   0               12      0.1.0
14  -       192.0.2.14:1516  learner  2500            -       -        to be upgraded
2   node02  192.0.2.2:1516   voter    -               0       0.1.0    silent
the feature level stays 3 until all nodes are reachable and upgraded
";
        assert_eq!(members.to_string(), expected);
        assert_eq!(members.missing(&[]).as_deref(), Some("node 1: starting"));
        assert_eq!(members.missing(&members.stopped()), None);
        assert!(members.get(1).unwrap().has_caught_up() && !members.get(14).unwrap().has_caught_up());
        assert_eq!(members.get(14).unwrap().progress(), "2500 log entries missing");
    }
    fn members(returning: u32, third: &str) -> Members {
        let common = r#""peer_address": "192.0.2.1:1516", "voter": true, "lag": 0, "last_contact_ms": 40,
            "lease_until": "2026-01-01T00:00:00Z""#;
        let text = format!(
            r#"{{"set_at": 7, "leader": 1, "changing": false, "returning_agents": {returning}, "members": [
            {{"node_id": 1, {common}, "generation": 4, "active_agents": 58, "connected_agents": 60, "surplus_agents": 40}},
            {{"node_id": 2, {common}, "generation": 2, "active_agents": 0, "connected_agents": 0, "surplus_agents": 0}},
            {{"node_id": 3, {common}, {third}}}]}}"#
        );
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn the_next_node_waits_for_all_nodes_and_agents() {
        let missing = |returning, third| members(returning, third).missing(&[]);
        assert_eq!(missing(0, r#""generation": 1"#), None);
        assert_eq!(missing(3, r#""generation": 1"#).as_deref(), Some("3 agents are not connected again yet"));
        assert_eq!(missing(3, r#""restarting": true"#).as_deref(), Some("node 3: restart ordered"));
        let (before, after) = (members(0, r#""generation": 1"#), members(0, r#""generation": 2"#));
        assert_eq!(after.with_same_process(&before), ["1", "2"]);
        assert!(!after.are_restarting() && members(0, r#""restarting": true"#).are_restarting());
    }

    #[test]
    fn pending_agents_are_connected_agents() {
        let members = members(0, r#""active_agents": 2"#);
        assert_eq!((members.get(1).unwrap().agents(), members.connected_agents()), (60, 62));
        let surplus: Vec<_> = members.surplus().collect();
        assert_eq!(surplus, ["node 1: 40 of 60 agents can move to other nodes"]);
    }
}
