//! An agent on the command line: its id, its name, or digits that can be both.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use anyhow::{bail, ensure};
use muster_control::AgentId;

use super::listing::{Target, first_of};
use crate::input::text_file::trim_word;

/// Argument that names one agent: `web-01`, `1001`, `id:1001` or `name:1001`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AgentReference {
    typed: String,
    id: Option<AgentId>,
    name: Option<String>,
}

impl FromStr for AgentReference {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let typed = trim_word(text);
        let id = |text: &str| text.parse::<AgentId>().ok();
        // These characters have no meaning in queries.
        let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.%".contains(&byte);
        let name = |text: &str| (!text.is_empty() && text.bytes().all(is_name_byte)).then(|| text.to_owned());
        let (id, name) = match typed.split_once(':') {
            Some(("id", text)) => (id(text), None),
            Some(("name", text)) => (None, name(text)),
            _ if ["all", "null"].contains(&typed) => {
                return Err("use --all to select all agents, or name:all or name:null for an agent with that name");
            }
            _ => (id(typed), name(typed)),
        };
        if id.is_none() && name.is_none() {
            return Err("expected an id, a name of letters, digits and - _ . %, id:ID or name:NAME");
        }
        Ok(Self { typed: typed.to_owned(), id, name })
    }
}

impl fmt::Display for AgentReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.typed)
    }
}

impl AgentReference {
    /// Returns the name, unless the argument can also be an id.
    pub(super) fn only_name(&self) -> Option<&str> {
        self.name.as_deref().filter(|_| self.id.is_none())
    }

    /// Returns the text for a search, unless the argument can be an id or begins with `name:`.
    pub(super) fn search_text(&self) -> Option<String> {
        self.only_name().filter(|name| *name == self.typed).map(str::to_owned)
    }

    /// Returns conditions of the query language. Each agent that the argument can mean meets one of them.
    pub(super) fn clauses(&self) -> impl Iterator<Item = String> {
        let name = self.name.as_deref().map(|name| match name {
            // Queries give these values another meaning. A part of the name finds the agent too.
            "all" | "null" => format!("name~{}", &name[1..]),
            _ => format!("name={name}"),
        });
        self.id.map(|id| format!("id={id}")).into_iter().chain(name)
    }
}

/// Returns the agent of each argument, in their order. `found` are the agents that meet their clauses.
///
/// A name in another case counts only if no agent has exactly this name. An id never selects an agent by its name: otherwise
/// a repeated removal of the id 1001 would remove the agent named 1001.
///
/// # Errors
/// Fails if an argument means no agent, or several.
pub(super) fn resolve<'a>(references: &[AgentReference], found: &'a [Target]) -> anyhow::Result<Vec<&'a Target>> {
    let by_id: BTreeMap<AgentId, &Target> = found.iter().map(|agent| (agent.id, agent)).collect();
    let mut by_name: BTreeMap<String, Vec<&Target>> = BTreeMap::new();
    for agent in found {
        by_name.entry(agent.name.to_ascii_lowercase()).or_default().push(agent);
    }
    let named = |name: &String| {
        let alike = by_name.get(&name.to_ascii_lowercase()).map(Vec::as_slice).unwrap_or_default();
        alike.iter().find(|agent| agent.name == *name).map_or_else(|| alike.to_vec(), |exact| vec![*exact])
    };
    let (mut agents, mut missing, mut ambiguous) = (Vec::new(), Vec::new(), Vec::new());
    for reference in references {
        let with_id = reference.id.and_then(|id| by_id.get(&id).copied());
        let matches: BTreeSet<&Target> = with_id.into_iter().chain(reference.name.iter().flat_map(named)).collect();
        match matches.len() {
            0 => missing.push(reference),
            1 if reference.id.is_some() && with_id.is_none() => ambiguous
                .push(format!("no agent has the id {reference}: write name:{reference} for the agent with this name")),
            1 => agents.extend(matches),
            _ => ambiguous.push(ambiguity(reference, &matches)),
        }
    }
    if !ambiguous.is_empty() {
        bail!(first_of(&ambiguous, "; "));
    }
    ensure!(missing.is_empty(), "no such agent: {}", first_of(&missing, ", "));
    Ok(agents)
}

/// Returns the agents that an argument can mean, and how to select each.
fn ambiguity(reference: &AgentReference, matches: &BTreeSet<&Target>) -> String {
    let choice = |Target { id, name }: &&Target| format!("id:{id} for the agent named {name}");
    format!("{reference} is ambiguous: write {}", matches.iter().map(choice).collect::<Vec<_>>().join(", or "))
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    fn ids(words: &[&str]) -> Result<Vec<u32>, String> {
        let fleet =
            [(1, "web"), (2, "WEB"), (7, "007"), (8, "all"), (1001, "db-main"), (1002, "1001"), (1003, "33333")];
        let found = fleet.map(|(id, name)| Target { id: AgentId::new(id), name: name.to_owned() });
        let references: Vec<AgentReference> = words.iter().map(|word| word.parse().unwrap()).collect();
        let agents = resolve(&references, &found).map_err(|error| error.to_string())?;
        Ok(agents.iter().map(|agent| agent.id.get()).collect())
    }

    #[test]
    fn an_argument_selects_one_agent() {
        assert_eq!(ids(&["1", "WEB", "DB-Main", "name:33333", "007"]), Ok(vec![1, 2, 1001, 1003, 7]));
        assert_eq!(ids(&["id:1001", "name:1001", "name:all"]), Ok(vec![1001, 1002, 8]));
        assert_eq!(ids(&["\u{feff}web\r", "2\r"]), Ok(vec![1, 2]));
        assert_eq!(ids(&["web", "id:33333", "name:1003"]).unwrap_err(), "no such agent: id:33333, name:1003");
    }

    #[test]
    fn an_ambiguous_argument_names_each_agent() {
        let both = "1001 is ambiguous: write id:1001 for the agent named db-main, \
                    or id:1002 for the agent named 1001";
        assert_eq!(ids(&["web", "1001"]).unwrap_err(), both);
        assert!(ids(&["Web"]).unwrap_err().starts_with("Web is ambiguous: write id:001 for"));
    }

    #[test]
    fn unused_id_does_not_select_an_agent_by_name() {
        let advice = "no agent has the id 33333: write name:33333 for the agent with this name";
        assert_eq!(ids(&["33333"]).unwrap_err(), advice);
    }

    #[test]
    fn an_argument_cannot_change_the_query() {
        for text in ["", " ", "\r", "a=b", "a,b", "all", "null", "id:", "id:web", "name:", "name:a;b", "ip:1"] {
            assert!(text.parse::<AgentReference>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn resolving_50000_agents_takes_less_than_a_minute() {
        let references: Vec<AgentReference> = (1..=50_000).map(|id| id.to_string().parse().unwrap()).collect();
        let found: Vec<Target> =
            (1..=50_000).map(|id| Target { id: AgentId::new(id), name: format!("web-{id}") }).collect();
        let start = Instant::now();
        assert_eq!(resolve(&references, &found).unwrap().len(), 50_000);
        assert!(start.elapsed() < Duration::from_secs(60), "{:?}", start.elapsed());
    }
}
