//! Selects agents by id, name, group, node, status, label or query.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use muster_api::Received;
use muster_api::client::{Refusal, has_status};
use muster_api::wazuh::agents::{Agent, ListAgents};
use muster_api::wazuh::groups::ListGroups;
use muster_control::AgentId;
use reqwest::StatusCode;

use super::label;
use super::listing::{Target, first_of};
use super::reference::{AgentReference, resolve};
use crate::client::{Client, ClusterArgs, MAX_LIMIT, items, names};
use crate::input::text_file::trim_word;
use crate::input::{UsageError, suggestion};
use crate::terminal::ConfirmArgs;

/// Number of agents per request.
const PAGE: usize = 10_000;
/// Number of named agents per request. A query can have at most 1,000 conditions and 16 KiB.
const NAMED: usize = 100;

/// Agents of the API, by id.
type Found = BTreeMap<AgentId, Received<Agent>>;

/// Agents that a command means. Conditions of different kinds must all be met.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct SelectionArgs {
    /// Ids or names of agents. If a name has only digits, write name:1001 for the name, and id:1001 for the id.
    #[arg(value_name = "AGENT")]
    agents: Vec<AgentReference>,
    /// Only members of any of these groups, comma separated.
    #[arg(long, value_name = "GROUP", value_delimiter = ',', value_parser = word)]
    group: Vec<String>,
    /// Only agents on any of these nodes, by name or id, comma separated.
    #[arg(long, value_name = "NODE", value_delimiter = ',', value_parser = word)]
    node: Vec<String>,
    /// Only agents with this connection status.
    #[arg(long, value_name = "STATUS", value_delimiter = ',', value_parser = STATUSES)]
    status: Vec<String>,
    /// Only agents with this label, given as KEY=VALUE (env=prod) or just KEY. Repeat the option to require several
    /// labels.
    #[arg(short = 'l', long, value_name = "KEY[=VALUE]", value_parser = label::condition)]
    label: Vec<String>,
    /// Only agents that match this query, for example "os.name~ubuntu;version<4.12". For the query syntax, see
    /// docs/reference/query-language.md.
    #[arg(short = 'q', long, value_name = "QUERY", value_parser = query)]
    query: Option<String>,
    /// Texts of which the name or the address must contain one.
    #[arg(skip)]
    pub(super) search: Vec<String>,
    /// Further conditions in the query language.
    #[arg(skip)]
    pub(super) further: Vec<String>,
    /// Number of agents after which no further page is read.
    #[arg(skip)]
    pub(super) enough: Option<usize>,
}

const STATUSES: [&str; 4] = ["active", "pending", "never_connected", "disconnected"];

/// Agents that an operation changes, with its confirmation.
#[derive(Clone, Debug, Args)]
pub(super) struct TargetArgs {
    #[command(flatten)]
    selection: SelectionArgs,
    /// Select all agents. Required if you do not specify any agents or filters.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    pub(super) confirm: ConfirmArgs,
}

/// Parses the name of a group or a node. In queries, the value `all` matches every agent, and `null` those without a value.
pub(super) fn word(text: &str) -> Result<String, String> {
    let text = trim_word(text);
    let is_word = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let is_name = is_word && !["", "all", "null"].contains(&text);
    if is_name {
        Ok(text.to_owned())
    } else {
        Err("expected letters, digits and - _ .; the names all and null are reserved".to_owned())
    }
}

/// Checks that a query is not empty. An unset variable of a script must not select more agents than the user meant.
fn query(text: &str) -> Result<String, String> {
    if text.trim().is_empty() { Err("the query is empty".to_owned()) } else { Ok(text.to_owned()) }
}

impl SelectionArgs {
    /// Returns whether there is no condition.
    pub(super) fn is_empty(&self) -> bool {
        self.agents.is_empty() && self.conditions().is_empty()
    }

    /// Returns whether `--status` names a status in which an agent can be offline.
    pub(super) fn asks_for_offline(&self) -> bool {
        self.status.iter().any(|status| status != "active")
    }

    /// Selects all active agents.
    pub(super) fn active() -> Self {
        Self { status: vec!["active".to_owned()], ..Self::default() }
    }

    /// Returns a search for the named agents, if all arguments are plain words, and no agent has one as its name.
    pub(super) async fn as_search(&self, client: &mut Client) -> anyhow::Result<Option<Self>> {
        let words: Option<Vec<String>> = self.agents.iter().map(AgentReference::search_text).collect();
        let Some(search) = words.filter(|words| (1..=NAMED / 2).contains(&words.len())) else { return Ok(None) };
        let is_unknown = read_candidates(client, &self.agents, Some("id")).await?.is_empty();
        Ok(is_unknown.then(|| Self { agents: Vec::new(), search, ..self.clone() }))
    }

    /// Returns the conditions in the query language of the API, without the named agents.
    fn conditions(&self) -> Vec<String> {
        let each = |field: &str, values: &[String]| any(values.iter().map(|value| format!("{field}={value}")));
        // The query comes first, so that positions in error messages are those of the user.
        let enclosed = |query: &String| if query.contains(',') { format!("({query})") } else { query.clone() };
        let all = [
            self.query.as_ref().map(enclosed),
            each("group", &self.group),
            each("node_name", &self.node),
            each("status", &self.status),
            any(self.search.iter().map(|text| format!("name~`{0}`,ip~`{0}`", text.replace('`', "``")))),
        ];
        all.into_iter().flatten().chain(self.label.iter().chain(&self.further).cloned()).collect()
    }

    /// Returns the selection with the names of its nodes.
    ///
    /// # Errors
    /// Fails if a group or a node is unknown. A typo must not look like an empty list.
    pub(super) async fn resolved(&self, client: &mut Client) -> anyhow::Result<Self> {
        names::check_groups(client, &self.group).await?;
        Ok(Self { node: names::node_names(client, &self.node).await?, ..self.clone() })
    }

    /// Reads the selected agents in order of their ids. The fields must include `id`, `name` and `group`.
    pub(super) async fn read_fields(
        &self,
        client: &mut Client,
        fields: Option<&str>,
    ) -> anyhow::Result<Vec<Received<Agent>>> {
        if self.agents.is_empty() {
            return Ok(self.read_matching(client, &[self.conditions()], fields).await?.into_values().collect());
        }
        // The other conditions have no say in which agent an argument means. They could exclude the one that the user means.
        let (ids, mut named) = read_named(client, &self.agents, fields).await?;
        let conditions = self.conditions();
        if !conditions.is_empty() {
            let with_ids = |some: &[AgentId]| {
                conditions.iter().cloned().chain(any(some.iter().map(|id| format!("id={id}")))).collect()
            };
            let queries: Vec<Vec<String>> = ids.chunks(NAMED).map(with_ids).collect();
            named = self.read_matching(client, &queries, fields).await?;
            let is_excluded = |(_, id): &(&AgentReference, &AgentId)| !named.contains_key(id);
            let excluded: Vec<_> = self.agents.iter().zip(&ids).filter(is_excluded).map(|(agent, _)| agent).collect();
            ensure!(excluded.is_empty(), "these agents do not match the filters: {}", first_of(&excluded, ", "));
        }
        Ok(named.into_values().collect())
    }

    /// Reads the agents that meet all conditions of one of the queries.
    async fn read_matching(
        &self,
        client: &mut Client,
        queries: &[Vec<String>],
        fields: Option<&str>,
    ) -> anyhow::Result<Found> {
        let mut found = Found::new();
        let limit = self.enough.map_or(PAGE, |enough| enough.clamp(2 * NAMED, PAGE));
        for conditions in queries {
            let mut last = 0;
            loop {
                // The next page begins after the last id, so agents that enroll or leave meanwhile shift nothing.
                let query = [&conditions[..], &[format!("id>{last}")]].concat().join(";");
                let request = ListAgents::request().with_parameter("q", query).with_parameter("limit", limit);
                let request = request.with_optional_parameter("strict", self.query.is_some().then_some(true));
                let response = client.send(request.with_optional_parameter("select", fields).keep_json()).await;
                if response.as_ref().is_err_and(|error| has_status(error, StatusCode::BAD_REQUEST)) {
                    self.check_query(client).await?;
                }
                let page = items::affected_with_json(response?)?;
                let is_last = page.len() < limit;
                for agent in page {
                    let id = Target::of(&agent.value)?.id;
                    last = id.get();
                    found.extend(self.is_in_group(&agent.value).then_some((id, agent)));
                }
                if is_last || self.enough.is_some_and(|enough| found.len() >= enough) {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Sends only the query of the user. An error about the combined query could name characters that the user did not type.
    ///
    /// # Errors
    /// Fails if the cluster refuses the query.
    async fn check_query(&self, client: &mut Client) -> anyhow::Result<()> {
        if let Some(query) = &self.query {
            let request = ListAgents::request().with_parameter("q", query).with_parameter("strict", true);
            client.execute(request.with_parameter("limit", 1)).await.map_err(suggest_field)?;
        }
        Ok(())
    }

    /// Returns whether an agent is in a group that the user named. Queries ignore case, but `web` and `Web` are two groups.
    fn is_in_group(&self, agent: &Agent) -> bool {
        self.group.is_empty() || agent.group.iter().flatten().any(|group| self.group.contains(group))
    }
}

/// Arguments of a command for one agent. `O` has the options of its output.
#[derive(Debug, Args)]
pub struct AgentArgs<O: Args> {
    /// Id or name of the agent. If a name has only digits, write name:1001 for the name, and id:1001 for the id.
    #[arg(value_name = "AGENT")]
    agent: AgentReference,
    #[command(flatten)]
    pub(super) output: O,
    #[command(flatten)]
    cluster: ClusterArgs,
}

impl<O: Args> AgentArgs<O> {
    /// Logs in, and reads the agent.
    pub(super) async fn log_in(&self) -> anyhow::Result<(Client, AgentId, Received<Agent>)> {
        let mut client = self.cluster.log_in().await?;
        let (_, mut found) = read_named(&mut client, std::slice::from_ref(&self.agent), None).await?;
        let (id, agent) = found.pop_first().with_context(|| format!("no such agent: {}", self.agent))?;
        Ok((client, id, agent))
    }
}

/// Adds the nearest field to the error about an unknown one.
fn suggest_field(mut error: anyhow::Error) -> anyhow::Error {
    const FIELDS: &str = "id name ip registerIP status status_code version group group_config_status node_name manager dateAdd \
        lastKeepAlive lastEvent disconnection_time configSum mergedSum os.name os.platform os.version os.major os.minor os.arch \
        os.build os.codename os.uname offlineReason offlineSince";
    if let Some(Refusal { detail, .. }) = error.downcast_mut()
        && let Some(typed) = detail.split_once("unknown field").and_then(|(_, rest)| rest.split('\'').nth(1))
    {
        let fields = Vec::from_iter(FIELDS.split(' '));
        let in_os = format!("os.{typed}");
        let hint = suggestion::hint(if fields.contains(&in_os.as_str()) { &in_os } else { typed }, &fields);
        detail.push_str(&hint);
    }
    error
}

/// Reads the agents that the arguments can mean.
async fn read_candidates(client: &mut Client, named: &[AgentReference], fields: Option<&str>) -> anyhow::Result<Found> {
    let query = |some: &[AgentReference]| Vec::from_iter(any(some.iter().flat_map(AgentReference::clauses)));
    let queries: Vec<_> = named.chunks(NAMED).map(query).collect();
    SelectionArgs::default().read_matching(client, &queries, fields).await
}

/// Returns the id that each argument means, and these agents.
async fn read_named(
    client: &mut Client,
    references: &[AgentReference],
    fields: Option<&str>,
) -> anyhow::Result<(Vec<AgentId>, Found)> {
    let mut found = read_candidates(client, references, fields).await?;
    let candidates: Vec<Target> = found.values().map(|agent| Target::of(&agent.value)).collect::<Result<_, _>>()?;
    let ids: Vec<AgentId> = match resolve(references, &candidates) {
        Ok(agents) => agents.iter().map(|agent| agent.id).collect(),
        Err(error) => return Err(anyhow!("{error}{}", hint(client, references, &candidates).await)),
    };
    let named = ids.iter().filter_map(|id| found.remove_entry(id)).collect();
    Ok((ids, named))
}

/// Suggests a group or an agent for the first name that no agent has. The text is empty if there is none, or if the request fails.
async fn hint(client: &mut Client, references: &[AgentReference], found: &[Target]) -> String {
    let known: BTreeSet<String> = found.iter().map(|agent| agent.name.to_ascii_lowercase()).collect();
    let mut typed = references.iter().filter_map(AgentReference::only_name);
    let Some(typed) = typed.find(|name| !known.contains(&name.to_ascii_lowercase())) else { return String::new() };
    let groups = client.send(ListGroups::request().with_parameter("groups_list", typed)).await;
    if groups.is_ok_and(|groups| !groups.data.affected_items.is_empty()) {
        return format!("; {typed} is a group: select its agents with --group {typed}");
    }
    let request = ListAgents::request().with_parameter("select", "name").with_parameter("limit", MAX_LIMIT);
    let agents = client.send(request).await.map(|response| response.data.affected_items).unwrap_or_default();
    suggestion::hint(typed, &agents.into_iter().filter_map(|agent| agent.name).collect::<Vec<_>>())
}

/// Returns the condition that one of the clauses holds. `None` if there is no clause.
fn any(clauses: impl Iterator<Item = String>) -> Option<String> {
    let clauses: Vec<String> = clauses.collect();
    (!clauses.is_empty()).then(|| format!("({})", clauses.join(",")))
}

impl TargetArgs {
    /// Reads the ids and names of the selected agents.
    ///
    /// # Errors
    /// Fails if the user has selected nothing, or if no agent matches.
    pub(super) async fn read(&self, client: &mut Client) -> anyhow::Result<Vec<Target>> {
        let selection = self.selection.resolved(client).await?;
        client.set_selection(&selection.conditions().join(";"));
        // Whole records of 50,000 agents are 30 MB.
        let agents = selection.read_fields(client, Some("id,name,group")).await?;
        ensure!(!agents.is_empty(), "no agent matches");
        agents.iter().map(|agent| Target::of(&agent.value)).collect()
    }

    /// Checks that the user has selected agents. A command without conditions must not change all of them by mistake.
    ///
    /// # Errors
    /// Fails without a condition and without `--all`, or with both.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let mistake = match (self.all, self.selection.is_empty()) {
            (false, true) => "no agents selected: name agents, or set --group, --node, --status, --label, -q or --all",
            (true, false) => "--all cannot be combined with agent names or filters",
            _ => return Ok(()),
        };
        Err(UsageError(mistake.to_owned()).into())
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};
    use serde_json::json;

    use super::*;

    fn conditions(line: &[&str]) -> Option<String> {
        let command = SelectionArgs::augment_args(Command::new("list").no_binary_name(true));
        let matches = command.try_get_matches_from(line).ok()?;
        let selection = SelectionArgs::from_arg_matches(&matches).unwrap();
        Some(selection.conditions().join(";"))
    }

    #[test]
    fn all_conditions_become_one_query() {
        for (line, query) in [
            (&[][..], ""),
            (&["--group", "web,db", "--node", "node-1"], "(group=web,group=db);(node_name=node-1)"),
            (&["--status", "never_connected", "-q", "id>5,name~x"], "(id>5,name~x);(status=never_connected)"),
            (&["-l", "env=prod", "--label", "site"], "labels=`env=prod`;labels=`site`"),
            (&["7", "-q", "id>5;name~x"], "id>5;name~x"),
        ] {
            assert_eq!(conditions(line).as_deref(), Some(query), "{line:?}");
        }
    }

    #[test]
    fn a_name_cannot_change_the_query() {
        for line in [["--group", "a)b"], ["--node", "a;b"], ["--status", "gone"], ["a=b", "c"], ["", "c"]] {
            assert_eq!(conditions(&line), None, "{line:?}");
        }
        for line in [["--group", "all"], ["--node", "null"], ["all", "c"]] {
            assert_eq!(conditions(&line), None, "{line:?}");
        }
    }

    #[test]
    fn groups_with_another_case_are_other_groups() {
        let agent = |agent| serde_json::from_value::<Agent>(agent).unwrap();
        let selection = SelectionArgs { group: vec!["web".to_owned()], ..SelectionArgs::default() };
        assert!(selection.is_in_group(&agent(json!({ "group": ["default", "web"] }))));
        assert!(!selection.is_in_group(&agent(json!({ "group": ["Web"] }))));
        assert!(SelectionArgs::default().is_in_group(&agent(json!({}))));
    }

    #[test]
    fn an_empty_value_selects_nothing() {
        // Scripts pass empty values if a variable is not set.
        for line in [
            &[""][..],
            &[" "],
            &["--group", ""],
            &["--group="],
            &["--group", "web,"],
            &["--node", ""],
            &["--node", ","],
            &["--status", ""],
            &["--status", "active,"],
            &["--label", ""],
            &["--label", "env="],
            &["-q", ""],
            &["-q", " \t\n"],
            &["--query="],
        ] {
            assert_eq!(conditions(line), None, "{line:?}");
            assert_eq!(conditions(&[line, &["7"]].concat()), None, "{line:?} and an agent");
            assert_eq!(conditions(&[&["--group", "web"][..], line].concat()), None, "a group and {line:?}");
        }
    }

    #[test]
    fn selecting_all_agents_needs_the_all_flag() {
        let targets = |agent: Option<&str>, all| {
            let agents = agent.iter().map(|agent| agent.parse().unwrap()).collect();
            let selection = SelectionArgs { agents, ..SelectionArgs::default() };
            TargetArgs { selection, all, confirm: ConfirmArgs::default() }.check()
        };
        assert!(targets(None, true).is_ok() && targets(Some("007"), false).is_ok());
        for mistake in [targets(None, false), targets(Some("007"), true)] {
            assert!(mistake.unwrap_err().is::<UsageError>());
        }
    }
}
