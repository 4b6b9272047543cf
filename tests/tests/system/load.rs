//! Clients that make changes in a loop and record the outcomes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use muster_tests::{Api, Cluster, WriteOutcome, WriteOutcomes};
use serde_json::json;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// One writer for each node. In each round it creates a group, registers an agent, and assigns the agent to the group.
pub(crate) struct Writers {
    stop: CancellationToken,
    tasks: JoinSet<Writer>,
    acknowledged: Arc<AtomicUsize>,
}

/// Outcomes of all changes.
#[derive(Debug, Default)]
pub(crate) struct AllOutcomes {
    groups: WriteOutcomes,
    agents: WriteOutcomes,
    /// Names have the form `<id>/<group>`.
    assignments: WriteOutcomes,
    /// Names of the acknowledged agents, by id.
    names: BTreeMap<String, String>,
}

#[derive(Default)]
struct Writer {
    outcomes: AllOutcomes,
    acknowledged: Arc<AtomicUsize>,
}

impl Writers {
    /// Starts the writers. `prefix` makes their names unique.
    pub(crate) fn start(cluster: &Cluster, prefix: &str) -> Self {
        Self::start_at(cluster, 0..cluster.size(), prefix)
    }

    /// Starts writers for some nodes only.
    pub(crate) fn start_at(cluster: &Cluster, nodes: impl IntoIterator<Item = usize>, prefix: &str) -> Self {
        Self::start_with(nodes.into_iter().map(|number| (number, cluster.api(number))), prefix)
    }

    /// Starts a writer for each of these clients, which have the numbers of their nodes.
    pub(crate) fn start_with<'a>(clients: impl IntoIterator<Item = (usize, &'a Api)>, prefix: &str) -> Self {
        let (stop, acknowledged) = (CancellationToken::new(), Arc::new(AtomicUsize::new(0)));
        let mut tasks = JoinSet::new();
        for (number, api) in clients {
            let (api, stop) = (api.without_repeats(), stop.clone());
            let mut writer = Writer { acknowledged: Arc::clone(&acknowledged), ..Writer::default() };
            let prefix = format!("{prefix}-{number}");
            tasks.spawn(async move {
                for round in 0.. {
                    // The writer ends between two rounds, so every request gets its outcome.
                    if stop.is_cancelled() {
                        break;
                    }
                    writer.round(&api, &format!("{prefix}-{round}")).await;
                }
                writer
            });
        }
        Self { stop, tasks, acknowledged }
    }

    /// Returns the number of acknowledged changes.
    pub(crate) fn acknowledged(&self) -> usize {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Stops the writers and returns the outcomes.
    pub(crate) async fn stop(self) -> AllOutcomes {
        self.stop.cancel();
        let mut all = AllOutcomes::default();
        for writer in self.tasks.join_all().await {
            all.merge(writer.outcomes);
        }
        all
    }
}

impl Writer {
    async fn round(&mut self, api: &Api, name: &str) {
        let group = WriteOutcome::by(&api.post("/groups", json!({ "group_id": name })).await);
        self.count(group);
        self.outcomes.groups.note(name, group);
        let response = api.post("/agents", json!({ "name": name })).await;
        let agent = WriteOutcome::by(&response);
        self.count(agent);
        self.outcomes.agents.note(name, agent);
        let (Ok(response), WriteOutcome::Acknowledged, WriteOutcome::Acknowledged) = (response, group, agent) else {
            return;
        };
        let id = response.body["data"]["id"].as_str().expect("the id is a string").to_owned();
        let assigned = WriteOutcome::by(&api.put(&format!("/agents/{id}/group/{name}")).await);
        self.count(assigned);
        self.outcomes.assignments.note(format!("{id}/{name}"), assigned);
        self.outcomes.names.insert(id, name.to_owned());
    }

    fn count(&self, outcome: WriteOutcome) {
        if outcome == WriteOutcome::Acknowledged {
            self.acknowledged.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl AllOutcomes {
    /// Adds the outcomes of other clients.
    pub(crate) fn merge(&mut self, other: Self) {
        let Self { groups, agents, assignments, names } = other;
        for (mine, theirs) in
            [(&mut self.groups, groups), (&mut self.agents, agents), (&mut self.assignments, assignments)]
        {
            mine.acknowledged.extend(theirs.acknowledged);
            mine.not_applied.extend(theirs.not_applied);
            mine.unknown.extend(theirs.unknown);
        }
        self.names.extend(names);
    }

    /// Adds agents that other clients registered successfully.
    pub(crate) fn with_agents(mut self, names: impl IntoIterator<Item = String>) -> Self {
        self.agents.acknowledged.extend(names);
        self
    }

    /// Returns the number of acknowledged changes.
    pub(crate) fn acknowledged(&self) -> usize {
        self.groups.acknowledged.len() + self.agents.acknowledged.len() + self.assignments.acknowledged.len()
    }

    /// Compares the outcomes with the state of a node.
    pub(crate) async fn check(&self, api: &Api) {
        self.check_besides(api, &[]).await;
    }

    /// Compares the outcomes with the state of a node, except for groups that other clients created.
    pub(crate) async fn check_besides(&self, api: &Api, others: &[&str]) {
        let groups = api.texts("/groups", "name").await;
        let is_ours = |name: &String| name != "default" && !others.contains(&&**name);
        self.groups.check("groups", &groups.into_iter().filter(is_ours).collect());

        let agents = api.all("/agents?select=id,name,group&sort=id").await;
        let agents: Vec<_> = agents.iter().filter(|agent| agent["id"] != "000").collect();
        let text = |value: &serde_json::Value| value.as_str().expect("text").to_owned();
        self.agents.check("agents", &agents.iter().map(|agent| text(&agent["name"])).collect());
        for agent in &agents {
            let known = self.names.get(agent["id"].as_str().expect("the id is a string"));
            assert!(
                known.is_none_or(|name| agent["name"] == **name),
                "{agent} differs from the acknowledged name {known:?}"
            );
        }

        let member_of = |agent: &&serde_json::Value| -> Vec<String> {
            let groups = agent["group"].as_array().into_iter().flatten().map(text);
            groups.filter(|group| group != "default").map(|group| format!("{}/{group}", text(&agent["id"]))).collect()
        };
        let assignments: BTreeSet<String> = agents.iter().flat_map(member_of).collect();
        self.assignments.check("assignments", &assignments);
    }
}

/// Number of responses of each kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally(Arc<Mutex<BTreeMap<String, u64>>>);

impl Tally {
    /// Counts a response.
    pub(crate) fn count(&self, kind: impl ToString) {
        *self.0.lock().expect("no thread panicked with the lock").entry(kind.to_string()).or_default() += 1;
    }

    /// Returns the number of responses of one kind.
    pub(crate) fn of(&self, kind: &str) -> u64 {
        self.0.lock().expect("no thread panicked with the lock").get(kind).copied().unwrap_or_default()
    }

    /// Returns the number of responses whose kind has several words and starts with this word.
    pub(crate) fn total(&self, word: &str) -> u64 {
        let tally = self.0.lock().expect("no thread panicked with the lock");
        tally
            .iter()
            .filter(|(kind, _)| kind.split_once(' ').is_some_and(|(first, _)| first == word))
            .map(|(_, n)| n)
            .sum()
    }
}
