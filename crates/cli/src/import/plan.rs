//! Import plan: the combined content of the manager's files.

use std::collections::BTreeSet;

use muster_api::import::{ImportAgent, ImportBatch, ImportReport};
use muster_control::{AgentId, GroupName};
use muster_wazuh::v4::{ClientKeyLine, KeyFile};

use super::global_db::{GlobalDb, Known};

/// An agent to import. It needs much less memory than its [`ImportAgent`].
#[derive(Debug)]
pub(super) struct PlannedAgent {
    id: AgentId,
    line: ClientKeyLine,
    known: Known,
}

impl PlannedAgent {
    fn body(&self) -> ImportAgent {
        let Self { line, known, .. } = self;
        ImportAgent {
            id: line.id.clone(),
            name: line.name.to_string(),
            address: line.address.to_string(),
            key: line.key.to_string(),
            groups: known.groups.clone(),
            registered_at: known.registered_at,
            past: known.past.clone(),
            report: ImportReport { ip: known.ip.clone(), os_uname: known.uname.clone(), ..(*known.report).clone() },
        }
    }
}

/// Data to import, and a list of skipped data.
#[derive(Debug)]
pub(super) struct ImportPlan {
    /// Agents in order of their ids.
    pub(super) agents: Vec<PlannedAgent>,
    /// All groups, including those of the agents.
    pub(super) groups: BTreeSet<String>,
    /// Ids of removed agents, which are never used again.
    pub(super) removed: Vec<AgentId>,
    /// Highest id in the file.
    pub(super) through: AgentId,
    /// Skipped data with the reasons, one per line.
    pub(super) left_out: Vec<String>,
    /// Possible problems with the files, one per line.
    pub(super) notes: Vec<String>,
    /// Groups that agents have on the manager but lose in the import, by agent id.
    pub(super) lost_groups: Vec<(String, String)>,
}

impl ImportPlan {
    /// Creates the plan. Identities and keys come from the key file, because agents connect with them. The database
    /// adds further data.
    pub(super) fn new(keys: KeyFile, db: Option<GlobalDb>, directories: BTreeSet<String>) -> Self {
        let removed: Vec<AgentId> = keys.removed.iter().copied().collect();
        let mut plan = Self {
            agents: Vec::with_capacity(keys.agents.len()),
            groups: BTreeSet::new(),
            through: removed.last().copied().unwrap_or(AgentId::MANAGER),
            removed,
            left_out: Vec::new(),
            notes: Vec::new(),
            lost_groups: Vec::new(),
        };
        for line in &keys.indented {
            plan.left_out.push(format!("line {line} of client.keys begins with a blank, so managers ignore it"));
        }
        let GlobalDb { agents: mut known, groups, lacks_log } = db.unwrap_or_default();
        if lacks_log {
            plan.notes.push(
                "there is no global.db-wal next to global.db: its newest data is missing if the manager was running \
                 when you copied it"
                    .to_owned(),
            );
        }
        let has_db = !known.is_empty();
        for group in groups.into_iter().chain(directories) {
            plan.add_group(group, "it");
        }
        let with_id = |line: ClientKeyLine| (line.id.parse().expect("the key file was checked"), line);
        let mut identities: Vec<(AgentId, ClientKeyLine)> = keys.agents.into_iter().map(with_id).collect();
        identities.sort_unstable_by_key(|(id, _)| *id);
        let unknown = Known::default();
        for (id, line) in identities {
            let known = known.remove(&i64::from(id.get()));
            if known.is_none() && has_db {
                plan.left_out.push(format!("agent {id} is not in global.db: imported as never connected"));
            }
            let agent = plan.agent(id, line, known.unwrap_or_else(|| unknown.clone()));
            plan.agents.push(agent);
        }
        for (id, known) in known {
            let name = known.name.unwrap_or_default();
            plan.left_out.push(format!("agent {id:03} ({name}) has no key in client.keys: it cannot connect"));
        }
        let waiting = GroupName::waiting_group();
        if plan.groups.contains(waiting.as_str()) {
            plan.notes.push(format!(
                "the group {waiting} is from an earlier muster cluster, which withheld the secrets of default from its \
                 members. It becomes an ordinary group: if you delete it, these agents get default with its secrets"
            ));
        }
        plan.through = plan.agents.last().map_or(plan.through, |last| plan.through.max(last.id));
        plan
    }

    fn agent(&mut self, id: AgentId, line: ClientKeyLine, known: Known) -> PlannedAgent {
        let mut known = match &known.name {
            Some(name) if name != line.name.as_str() && known.key != Some(line.key.to_string()) => {
                let why = "its data in global.db is ignored";
                self.left_out
                    .push(format!("agent {id} is {} in client.keys and {name} in global.db: {why}", line.name));
                self.lost_groups.extend(known.groups.into_iter().map(|group| (id.to_string(), group)));
                Known::default()
            }
            _ => known,
        };
        for group in std::mem::take(&mut known.groups) {
            if !self.groups.contains(&group) && !self.add_group(group.clone(), &format!("agent {id}")) {
                self.lost_groups.push((id.to_string(), group));
            } else if !known.groups.contains(&group) {
                known.groups.push(group);
            }
        }
        PlannedAgent { id, line, known }
    }

    /// Adds a group. Returns whether its name is valid.
    fn add_group(&mut self, group: String, of: &str) -> bool {
        let valid = group.parse::<GroupName>();
        if let Err(error) = &valid {
            self.left_out.push(format!("{of} has the group '{}': {error}", group.escape_debug()));
        } else {
            self.groups.insert(group);
        }
        valid.is_ok()
    }

    /// Returns the name of an agent of the plan.
    pub(super) fn name_of(&self, id: AgentId) -> Option<&str> {
        let position = self.agents.binary_search_by_key(&id, |agent| agent.id).ok()?;
        Some(self.agents[position].line.name.as_str())
    }

    /// Returns all batches without the given agents, in the order in which they must be written. Each list of a batch has
    /// at most `size` items. An empty import has one batch.
    pub(super) fn batches(&self, size: usize, without: &BTreeSet<AgentId>) -> impl Iterator<Item = ImportBatch> {
        let empty = || ImportBatch { through: self.through.to_string(), ..ImportBatch::default() };
        let of_agents = self.agents.chunks(size).map(move |agents| {
            let agents = agents.iter().filter(|agent| !without.contains(&agent.id));
            let groups: BTreeSet<&String> = agents.clone().flat_map(|agent| &agent.known.groups).collect();
            let groups = groups.into_iter().cloned().collect();
            ImportBatch { agents: agents.map(PlannedAgent::body).collect(), groups, ..empty() }
        });
        let (groups, mut others): (Vec<_>, Vec<_>) = (self.groups.iter().cloned().collect(), Vec::new());
        others.extend(groups.chunks(size).map(|groups| ImportBatch { groups: groups.to_vec(), ..empty() }));
        let removed = self.removed.chunks(size).map(|removed| removed.iter().map(AgentId::to_string).collect());
        others.extend(removed.map(|removed| ImportBatch { removed, ..empty() }));
        if self.agents.is_empty() && others.is_empty() {
            others.push(empty());
        }
        of_agents.chain(others)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const BATCH: usize = 10;

    fn keys(text: &str) -> KeyFile {
        KeyFile::parse(text.as_bytes()).unwrap()
    }

    fn known(name: &str, groups: &[&str]) -> Known {
        let groups = groups.iter().map(|group| (*group).to_owned()).collect();
        Known { name: Some(name.to_owned()), groups, registered_at: Some(7), ..Known::default() }
    }

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn renamed_agent_keeps_its_groups_in_a_second_move() {
        let agents = BTreeMap::from([(1, Known { key: Some("k1".to_owned()), ..known("shop", &["web"]) })]);
        let plan =
            ImportPlan::new(keys("001 web-01 any k1\n"), Some(GlobalDb { agents, ..GlobalDb::default() }), set(&[]));
        assert_eq!(plan.agents[0].body().groups, ["web"]);
    }

    #[test]
    fn agents_come_from_the_key_file_and_info_from_the_database() {
        let db = GlobalDb {
            agents: BTreeMap::from([
                (1, known("web-01", &["web", "a b", "db", "web"])),
                (2, known("other", &["db"])),
                (9, known("gone", &[])),
            ]),
            groups: set(&["spare", "all"]),
            lacks_log: true,
        };
        let keys =
            keys("1000 last any k4\n001 web-01 10.0.0.1 k1\n002 web-02 any k2\n003 !old any k3\n 004 db any k4\n");
        let plan = ImportPlan::new(keys, Some(db), set(&["dir"]));
        let bodies: Vec<_> = plan.agents.iter().map(PlannedAgent::body).collect();
        let agents: Vec<_> = bodies.iter().map(|agent| (&*agent.id, &*agent.address, agent.registered_at)).collect();
        assert_eq!(agents, [("001", "10.0.0.1", Some(7)), ("002", "any", None), ("1000", "any", None)]);
        assert_eq!(bodies[0].groups, ["web", "db"]);
        let lost = [("001", "a b"), ("002", "db")].map(|(id, group)| (id.to_owned(), group.to_owned()));
        assert_eq!(plan.lost_groups, lost);
        assert_eq!(plan.groups, set(&["db", "dir", "spare", "web"]));
        assert_eq!((plan.through.get(), plan.removed.len()), (1000, 1));
        let words = [
            "'all'",
            "'a b'",
            "other in global.db",
            "agent 1000 is not in global.db",
            "agent 009 (gone) has no key",
            "line 5 of client.keys begins with a blank",
        ];
        assert!(plan.notes.len() == 1 && plan.notes[0].contains("no global.db-wal"), "{:?}", plan.notes);
        for word in words {
            assert!(plan.left_out.iter().any(|line| line.contains(word)), "{word}: {:?}", plan.left_out);
        }
        assert_eq!(plan.left_out.len(), words.len(), "{:?}", plan.left_out);
    }

    #[test]
    fn waiting_group_is_explained() {
        let agents = BTreeMap::from([(1, known("web-01", &["muster-waiting"]))]);
        let plan =
            ImportPlan::new(keys("001 web-01 any k1\n"), Some(GlobalDb { agents, ..GlobalDb::default() }), set(&[]));
        assert_eq!(plan.agents[0].body().groups, ["muster-waiting"]);
        assert!(matches!(&plan.notes[..], [note] if note.contains("these agents get default")), "{:?}", plan.notes);
    }

    #[test]
    fn batches_are_bounded_and_include_their_groups() {
        let text: String = (1..=BATCH + 1).map(|id| format!("{id:03} web-{id} any k{id}\n")).collect();
        let last = BATCH as i64 + 1;
        let db = GlobalDb {
            agents: BTreeMap::from([(last, known(&format!("web-{last}"), &["late"]))]),
            groups: set(&["spare"]),
            lacks_log: false,
        };
        let plan = ImportPlan::new(keys(&(text + "5000 !old any k\n")), Some(db), BTreeSet::new());
        let batches: Vec<_> = plan.batches(BATCH, &BTreeSet::new()).collect();
        let sizes: Vec<_> =
            batches.iter().map(|batch| (batch.agents.len(), batch.groups.len(), batch.removed.len())).collect();
        assert_eq!(sizes, [(BATCH, 0, 0), (1, 1, 0), (0, 2, 0), (0, 0, 1)]);
        assert!(batches.iter().all(|batch| batch.through == "5000" && !batch.skip_conflicts && !batch.dry_run));
        let others: Vec<_> = plan.batches(BATCH, &[1, 2].map(AgentId::new).into()).collect();
        assert_eq!((others[0].agents.len(), &*others[0].agents[0].id), (BATCH - 2, "003"));
        assert_eq!(
            ImportPlan::new(KeyFile::default(), None, BTreeSet::new()).batches(BATCH, &BTreeSet::new()).count(),
            1
        );
    }
}
