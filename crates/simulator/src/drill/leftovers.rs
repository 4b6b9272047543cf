//! Recognizes and removes what a drill has created. The cluster itself is the record, so a run on any machine can clean up.
//!
//! An agent belongs to a run only if its name contains the run's random id, and the run's group exists. Membership cannot
//! decide this, because Wazuh sometimes drops the group of a new agent. A drain belongs to a run only if a group of the run
//! names its node and its exact start, or if the run had announced it and was killed before it could create that group.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use muster_api::Request;
use muster_api::cluster::{ClusterMember, EndDraining};
use muster_api::wazuh::agents::{ListAgents, RemoveAgents};
use muster_api::wazuh::groups::{ListGroups, RemoveGroups};
use muster_cli::output::print_message;
use tokio::time::sleep;

use super::api::{Api, since_epoch, text, time};
use super::target::Product;

/// Start of the names of all agents and groups of a drill.
pub(super) const PREFIX: &str = "muster-drill-";

/// Number of hexadecimal digits after the prefix: eight for the start time, and four random ones.
const DIGITS: usize = 12;

/// Number of agents or groups in one removal, which limits the length of its URL.
const AT_ONCE: usize = 50;

/// Number of attempts to remove everything.
const ATTEMPTS: usize = 5;

/// Time after its announcement in which a drain must start to belong to the run.
const ANNOUNCED_WITHIN: Duration = Duration::from_secs(30);

/// Name of a run, and of the group of its agents. All its other names start with it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RunName(String);

impl RunName {
    pub(super) fn new(cluster_time: Duration) -> Self {
        Self(format!("{PREFIX}{:08x}{:04x}", cluster_time.as_secs() as u32, rand::random::<u16>()))
    }

    /// Returns the run to which a group belongs.
    fn of_group(group: &str) -> Option<Self> {
        let (digits, rest) = group.strip_prefix(PREFIX)?.split_at_checked(DIGITS)?;
        let is_known = match rest.split('-').collect::<Vec<_>>()[..] {
            [""] | ["", "log"] => true,
            ["", "write", number] => is_number(number),
            ["", "drain" | "announce", node, since] => is_number(node) && is_number(since),
            _ => false,
        };
        (is_known && digits.bytes().all(|digit| digit.is_ascii_hexdigit())).then(|| Self(format!("{PREFIX}{digits}")))
    }

    fn started(&self) -> Duration {
        Duration::from_secs(u64::from_str_radix(&self.0[PREFIX.len()..][..8], 16).unwrap_or_default())
    }

    pub(super) fn agent(&self, number: usize) -> String {
        format!("{self}-{number}")
    }

    pub(super) fn has_agent(&self, name: &str) -> bool {
        name.strip_prefix(&self.0).and_then(|rest| rest.strip_prefix('-')).is_some_and(is_number)
    }

    /// Returns the name of the group of the agents that send log lines.
    pub(super) fn loggers(&self) -> String {
        format!("{self}-log")
    }

    /// Returns the name of the empty group that a test write creates.
    pub(super) fn write(&self, number: usize) -> String {
        format!("{self}-write-{number}")
    }

    /// Returns the name of the empty group that marks the current drain of a member as one of this run.
    pub(super) fn drain_marker(&self, member: &ClusterMember) -> Option<String> {
        let since = since_epoch(member.registered.as_ref()?.draining_since?);
        Some(format!("{self}-drain-{}-{}", member.node_id, since.as_millis()))
    }

    /// Returns the name of the empty group which says that the run drains a node right after this cluster time.
    pub(super) fn drain_announcement(&self, node: u64, now: Duration) -> String {
        format!("{self}-announce-{node}-{}", now.as_millis())
    }

    /// Returns whether the run's groups show that it has started the drain of a node at the time `since`.
    fn has_started_drain(&self, groups: &[String], node: u64, since: Duration) -> bool {
        let times = |kind: &str| -> Vec<Duration> {
            let prefix = format!("{self}-{kind}-{node}-");
            let millis = groups.iter().filter_map(|group| group.strip_prefix(&prefix)?.parse::<u64>().ok());
            millis.map(Duration::from_millis).collect()
        };
        let (marked, announced) = (times("drain"), times("announce"));
        let is_announced = announced.iter().any(|at| (*at..=*at + ANNOUNCED_WITHIN).contains(&since));
        marked.contains(&since) || (marked.len() < announced.len() && is_announced)
    }

    /// Returns whether a group has a member that the run has not enrolled.
    pub(super) async fn has_foreign_member(&self, api: &Api, group: &str) -> anyhow::Result<bool> {
        let request = ListAgents::request().with_parameter("group", group).with_parameter("limit", 100_000);
        let members = api.ask(&request.with_parameter("select", "name")).await?;
        Ok(members.items().iter().any(|agent| !self.has_agent(&text(&agent["name"]))))
    }

    /// Returns the request for the agents whose names contain that of the run.
    pub(super) fn list_agents(&self) -> Request<impl Sized + use<>> {
        let request =
            ListAgents::request().with_parameter("q", format!("name~{self}")).with_parameter("limit", 100_000);
        request.with_compact_parameter("select", "id,name,status,node_name,lastKeepAlive")
    }
}

impl fmt::Display for RunName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|digit| digit.is_ascii_digit())
}

/// Returns the request for the groups of all runs.
pub(super) fn list_groups() -> Request<impl Sized> {
    ListGroups::request().with_parameter("search", PREFIX).with_parameter("limit", 100_000)
}

/// The objects of one run.
#[derive(Debug)]
pub(super) struct Leftovers {
    run: RunName,
    /// Ids of its agents.
    agents: Vec<String>,
    /// Its groups, except for those that contain other agents.
    groups: Vec<String>,
    /// Ids of the nodes that it still drains.
    drains: Vec<u64>,
    /// Cluster time of its last sign of life.
    active_at: Duration,
}

impl Leftovers {
    /// Returns the objects of each run that has some.
    async fn find(api: &Api, product: Product) -> anyhow::Result<Vec<Self>> {
        let mut runs: BTreeMap<RunName, Vec<(String, bool)>> = BTreeMap::new();
        for group in api.ask(&list_groups()).await?.items() {
            let name = text(&group["name"]);
            if let Some(run) = RunName::of_group(&name) {
                runs.entry(run).or_default().push((name, group["count"] == 0));
            }
        }
        let members = if product == Product::Muster { api.members().await?.members } else { Vec::new() };
        let mut found = Vec::new();
        for (run, mut groups) in runs {
            let (mut agents, mut active_at) = (Vec::new(), run.started());
            if groups.iter().any(|(name, _)| *name == run.0) {
                let listed = api.ask(&run.list_agents()).await?;
                for agent in listed.items().iter().filter(|agent| run.has_agent(&text(&agent["name"]))) {
                    agents.push(text(&agent["id"]));
                    active_at = active_at.max(time(&agent["lastKeepAlive"]).unwrap_or_default());
                }
            }
            for (name, is_removable) in groups.iter_mut().filter(|(name, _)| *name == run.0 || *name == run.loggers()) {
                *is_removable = !run.has_foreign_member(api, name).await?;
            }
            let groups: Vec<String> = groups.into_iter().filter_map(|(name, is_own)| is_own.then_some(name)).collect();
            let is_own = |member: &&ClusterMember| {
                let since = member.registered.as_ref().and_then(|node| node.draining_since);
                since.is_some_and(|since| run.has_started_drain(&groups, member.node_id, since_epoch(since)))
            };
            let drains = members.iter().filter(is_own).map(|member| member.node_id).collect();
            if !agents.is_empty() || !groups.is_empty() {
                found.push(Self { run, agents, groups, drains, active_at });
            }
        }
        Ok(found)
    }

    pub(super) fn run(&self) -> &RunName {
        &self.run
    }

    pub(super) fn has_drained(&self, member: &ClusterMember) -> bool {
        self.drains.contains(&member.node_id)
    }
}

impl fmt::Display for Leftovers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (agents: {}, groups: {})", self.run, self.agents.len(), self.groups.len())?;
        self.drains.iter().try_for_each(|node| write!(f, ", and its drain of node {node}"))
    }
}

/// Returns the objects of killed runs. A run counts as killed when its agents have been silent for some time.
///
/// # Errors
/// Fails if another drill is running, because two faults at once could break the quorum.
pub(super) async fn of_ended_runs(api: &Api, product: Product) -> anyhow::Result<Vec<Leftovers>> {
    let (began, silence) = (Instant::now(), product.lag() + Duration::from_secs(20));
    let mut has_told = false;
    loop {
        let (found, now) = (Leftovers::find(api, product).await?, api.cluster_time().await?);
        let Some(Leftovers { run, .. }) = found.iter().find(|run| run.active_at + silence > now) else {
            return Ok(found);
        };
        ensure!(began.elapsed() < silence + product.lag() * 2, "another drill is running: {run}");
        if !std::mem::replace(&mut has_told, true) {
            print_message(&format!("checking whether the drill {run} is still running\n"));
        }
        sleep(Duration::from_secs(2)).await;
    }
}

/// Checks that no other drill has started at the same time. Call it after the run has created its group, and has removed
/// the objects of ended runs.
pub(super) async fn ensure_alone(api: &Api, product: Product, run: &RunName) -> anyhow::Result<()> {
    let other = Leftovers::find(api, product).await?.into_iter().find(|found| found.run != *run);
    other.map_or(Ok(()), |other| bail!("another drill is running: {}", other.run))
}

/// Removes the objects of a run. The groups go last, because they identify the other objects.
pub(super) async fn remove(api: &Api, product: Product, run: &RunName) -> anyhow::Result<()> {
    for attempt in 0.. {
        let Some(left) = Leftovers::find(api, product).await?.into_iter().find(|left| left.run == *run) else { break };
        ensure!(attempt < ATTEMPTS, "cannot remove {left}");
        for node in &left.drains {
            api.ask(&EndDraining::request(node)).await?;
        }
        for ids in left.agents.chunks(AT_ONCE) {
            let request = RemoveAgents::request().with_compact_parameter("agents_list", ids.join(","));
            api.ask(&request.with_parameter("status", "all").with_parameter("older_than", "0s")).await?;
        }
        for names in left.groups.chunks(AT_ONCE).filter(|_| left.agents.is_empty()) {
            api.ask(&RemoveGroups::request().with_compact_parameter("groups_list", names.join(","))).await?;
        }
        sleep(product.pace() * attempt as u32).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_names_belong_to_a_run() {
        let run = RunName::new(Duration::from_secs(1_800_000_000));
        assert_eq!(run.started(), Duration::from_secs(1_800_000_000));
        for group in [run.to_string(), run.loggers(), run.write(7), format!("{run}-drain-2-1800000000123")] {
            assert_eq!(RunName::of_group(&group).as_ref(), Some(&run));
        }
        for group in ["muster-drill-", "muster-drill-productionxx", &format!("{run}-web"), &format!("{run}0")] {
            assert_eq!(RunName::of_group(group), None, "{group}");
        }
        assert!(run.has_agent(&run.agent(12)));
        assert!(!run.has_agent(&format!("{run}-web")) && !run.has_agent(&format!("{run}-")) && !run.has_agent("web-1"));
    }

    #[test]
    fn announced_drain_belongs_to_a_run_until_it_is_marked() {
        let (run, time) = (RunName::new(Duration::ZERO), Duration::from_secs);
        let mut groups = vec![run.drain_announcement(2, time(100))];
        assert_eq!(RunName::of_group(&groups[0]).as_ref(), Some(&run));
        let owns =
            |groups: &[String], node| [99, 101, 102, 131].map(|at| run.has_started_drain(groups, node, time(at)));
        assert_eq!(owns(&groups, 2), [false, true, true, false]);
        assert_eq!(owns(&groups, 3), [false; 4]);
        groups.push(format!("{run}-drain-2-101000"));
        assert_eq!(owns(&groups, 2), [false, true, false, false], "a later drain is the operator's");
    }
}
