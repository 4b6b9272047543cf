//! The row of one agent in `global.db`, and the requests that make it equal to the agent in the cluster.

use muster_control::{
    Agent, AgentId, AgentInfo, Control, GroupName, LabelLines, Node, OperatingSystem, ShortText, Status, Timestamp,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::client_keys::is_same_agent;
use super::labels;

/// Query for [`Row`], without its condition.
pub(super) const SELECT: &str = "SELECT id, name, register_ip, internal_key, date_add, last_keepalive, \
    connection_status, status_code, disconnection_time, `group`, \
    (SELECT count(*) FROM belongs WHERE id_agent = agent.id) AS memberships, \
    (SELECT group_concat(key || ':' || value, char(10)) FROM labels WHERE labels.id = agent.id) AS labels, \
    version, config_sum, merged_sum, manager_host, node_name, ip AS agent_ip, group_config_status, os_name, os_version, \
    os_major, os_minor, os_codename, os_platform, os_build, os_uname, os_arch FROM agent";

/// What `global.db` has of one agent. wazuh-db leaves out columns without a value.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Row {
    pub(super) id: u32,
    name: String,
    register_ip: String,
    internal_key: String,
    date_add: u64,
    last_keepalive: u64,
    connection_status: String,
    status_code: u8,
    disconnection_time: u64,
    /// Names of the groups, with commas.
    group: String,
    /// Number of groups in the table of members. An insert sets only `group`.
    memberships: usize,
    labels: String,
    #[serde(flatten)]
    data: AgentData,
}

/// The columns that `update-agent-data` sets. A missing value clears its column.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct AgentData {
    pub(super) version: Option<String>,
    pub(super) config_sum: Option<String>,
    pub(super) merged_sum: Option<String>,
    pub(super) manager_host: Option<String>,
    pub(super) node_name: Option<String>,
    pub(super) agent_ip: Option<String>,
    pub(super) group_config_status: Option<String>,
    pub(super) os_name: Option<String>,
    pub(super) os_version: Option<String>,
    pub(super) os_major: Option<String>,
    pub(super) os_minor: Option<String>,
    pub(super) os_codename: Option<String>,
    pub(super) os_platform: Option<String>,
    pub(super) os_build: Option<String>,
    pub(super) os_uname: Option<String>,
    pub(super) os_arch: Option<String>,
}

impl Row {
    /// Returns whether the row is that of this agent, and not of another one with the same id.
    pub(super) fn is_of(&self, agent: &Agent) -> bool {
        is_same_agent(agent, &self.name, &self.internal_key)
    }

    /// Returns the groups of the row, if it has any and they are not those of the agent.
    pub(super) fn other_groups(&self, agent: &Agent) -> Option<Vec<GroupName>> {
        let groups: Vec<GroupName> = self.group.split(',').filter_map(|name| name.parse().ok()).collect();
        let is_same = groups.len() == agent.groups.len() && groups.iter().all(|group| agent.groups.contains(group));
        (!groups.is_empty() && !agent.groups.is_empty() && !is_same).then_some(groups)
    }
}

/// Returns the requests that delete an agent with its database.
pub(super) fn removal(id: AgentId) -> Vec<String> {
    vec![format!("global delete-agent {}", id.get()), format!("wazuhdb remove {id}")]
}

/// Returns the requests that make the row equal to the agent. The row of a connected agent gets a keepalive if its last
/// one is older than `refresh_before`, in Unix time. An agent with `uncommitted` info is active, whatever the state says.
pub(super) fn repair(
    control: &Control,
    agent: &Agent,
    uncommitted: Option<&AgentInfo>,
    row: Option<Row>,
    refresh_before: u64,
) -> Vec<String> {
    let (id, mut requests) = (agent.id.get(), Vec::new());
    let row = row.unwrap_or_else(|| insert(agent, &mut requests));
    let mut columns = identity_columns(agent, &row);

    let waiting = control.group_rules().withholds_default(agent).then(GroupName::waiting_group);
    let groups: Vec<&str> = agent.groups.iter().chain(&waiting).map(GroupName::as_str).collect();
    // An agent that waits for a group has none on purpose. Any other row keeps its groups, which an import may have left out.
    let knows_groups = !agent.groups.is_empty() || !agent.awaited_groups().is_empty() || row.group.is_empty();
    if knows_groups && (row.group != groups.join(",") || row.memberships != groups.len()) {
        let data = [json!({ "id": id, "groups": groups })];
        requests
            .push(request("set-agent-groups", json!({ "mode": "override", "sync_status": "synced", "data": data })));
    }

    let current = if uncommitted.is_some() { Status::Active } else { agent.status };
    let (status, code) = (current.as_str(), agent.status_code.number());
    let of_status = json!({ "id": id, "connection_status": status, "sync_status": "synced" });
    let info = uncommitted.filter(|info| **info != AgentInfo::default()).cloned();
    let data = changed_data(control, agent, &info.unwrap_or_else(|| agent.info.to_info()), &row);
    // This request also sets the status, and counts as a keepalive.
    let has_data = data.is_some();
    requests.extend(data.map(|data| request("update-agent-data", joined(&of_status, data))));
    let has_other_status = row.connection_status != status;
    if matches!(current, Status::Active | Status::Pending) {
        let is_outdated = !has_data && (has_other_status || row.last_keepalive < refresh_before);
        if is_outdated || row.status_code != 0 || row.disconnection_time != 0 {
            requests.push(request("update-keepalive", of_status));
        }
    } else if has_data {
        let seconds = |time: Option<Timestamp>| time.map_or(0, Timestamp::as_secs);
        let (last, since) = (seconds(control.latest_keepalive(agent)), seconds(agent.disconnected_at()));
        columns.push(format!("last_keepalive = {last}, disconnection_time = {since}, status_code = {code}"));
    } else if has_other_status || row.status_code != code {
        requests.push(request("update-connection-status", joined(&of_status, json!({ "status_code": code }))));
    }

    if !columns.is_empty() {
        requests.push(format!("global sql UPDATE agent SET {} WHERE id = {id}", columns.join(", ")));
    }
    requests
}

/// Adds the request for a new row, and returns the row that it creates.
fn insert(agent: &Agent, requests: &mut Vec<String>) -> Row {
    let (name, register_ip, internal_key) = (agent.name.to_string(), agent.address.to_string(), agent.key.to_string());
    let (id, date_add) = (agent.id.get(), agent.registered_at.as_secs());
    let identity = json!({ "id": id, "name": name, "register_ip": register_ip, "internal_key": internal_key, "date_add": date_add });
    requests.push(request("insert-agent", identity));
    let connection_status = Status::NeverConnected.as_str().to_owned();
    Row { id, name, register_ip, internal_key, date_add, connection_status, ..Row::default() }
}

/// Returns assignments in SQL for what no command of wazuh-db changes. The types of these values exclude quotes.
fn identity_columns(agent: &Agent, row: &Row) -> Vec<String> {
    let key = agent.key.to_string();
    let texts = [
        ("name", &row.name, agent.name.as_str()),
        ("register_ip", &row.register_ip, agent.address.as_str()),
        ("internal_key", &row.internal_key, &key),
    ];
    let texts = texts.into_iter().filter(|(_, stored, value)| stored != value);
    // modulesd inserts an agent of `client.keys` without a date.
    let date = (row.date_add == 0).then(|| format!("date_add = {}", agent.registered_at.as_secs()));
    texts.map(|(column, _, value)| format!("{column} = '{value}'")).chain(date).collect()
}

/// Returns the values for `update-agent-data` if they differ from the row. What the cluster does not know stays, for
/// example the labels of an imported agent.
fn changed_data(control: &Control, agent: &Agent, info: &AgentInfo, row: &Row) -> Option<Value> {
    if *info == AgentInfo::default() {
        return None;
    }
    let text = |value: &Option<ShortText>| value.as_ref().map(|value| labels::plain(value.as_str()));
    let mut data = row.data.clone();
    for (column, value) in [
        (&mut data.version, &info.version),
        (&mut data.config_sum, &info.config_sum),
        (&mut data.merged_sum, &info.merged_sum),
        (&mut data.agent_ip, &info.address),
        (&mut data.os_uname, &info.uname),
    ] {
        *column = text(value).or(column.take());
    }
    if *info.os != OperatingSystem::default() {
        let OperatingSystem { name, version, major, minor, codename, build, platform, arch } = &*info.os;
        [data.os_name, data.os_version, data.os_major, data.os_minor] = [name, version, major, minor].map(text);
        [data.os_codename, data.os_build, data.os_platform, data.os_arch] = [codename, build, platform, arch].map(text);
    }
    if let Some(owner) = agent.owner.and_then(|owner| control.node(owner)) {
        (data.node_name, data.manager_host) = (Some(owner.name.to_string()), Some(labels::plain(host_name(owner))));
    }
    data.group_config_status = Some(if control.is_synced(agent) { "synced" } else { "not synced" }.to_owned());
    let labels = labels::with_system(info.labels.as_ref().map_or(&row.labels, LabelLines::as_str), &data);
    (data != row.data || !labels::are_equal(&labels, &row.labels))
        .then(|| joined(&json!({ "labels": labels }), json!(data)))
}

/// Returns the host name in the `uname` of a node: `Linux |NAME |...`.
fn host_name(node: &Node) -> &str {
    let uname = node.system.as_ref().and_then(|system| system.uname.as_ref());
    uname.and_then(|uname| uname.as_str().split(" |").nth(1)).unwrap_or(node.name.as_str())
}

/// Returns one object with the members of both that have a value.
fn joined(first: &Value, mut second: Value) -> Value {
    if let (Some(first), Some(second)) = (first.as_object(), second.as_object_mut()) {
        second.extend(first.clone());
        second.retain(|_, value| !value.is_null());
    }
    second
}

fn request(command: &str, argument: Value) -> String {
    format!("global {command} {argument}")
}

#[cfg(test)]
mod tests;
