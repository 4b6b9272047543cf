//! Groups and nodes that the user names. An error for an unknown name has the known ones.

use anyhow::{anyhow, bail};
use muster_api::client::has_status;
use muster_api::cluster::{ClusterMember, GetCluster};
use muster_api::wazuh::agents::ListAgents;
use muster_api::wazuh::groups::ListGroups;
use reqwest::StatusCode;

use super::{Client, MAX_LIMIT, items};
use crate::input::suggestion;

/// Checks that groups exist. Accepts the groups that the user may not read.
///
/// # Errors
/// Fails if a group does not exist.
pub(crate) async fn check_groups(client: &mut Client, groups: &[String]) -> anyhow::Result<()> {
    if groups.is_empty() {
        return Ok(());
    }
    let response = client.send(ListGroups::request().with_parameter("groups_list", groups.join(","))).await;
    let failures = unless_refused(response)?.map(|response| response.data.failed_items).unwrap_or_default();
    let Some(unknown) = items::failed_with(&failures, items::UNKNOWN_GROUP).next() else { return Ok(()) };
    let all = client.send(ListGroups::request().with_parameter("limit", MAX_LIMIT)).await?;
    let known: Vec<String> = all.data.affected_items.into_iter().filter_map(|group| group.name).collect();
    bail!(suggestion::unknown("group", &unknown.to_string(), &known))
}

/// Returns the names of nodes, for their names or ids. Digits that are both mean the name.
///
/// A removed node counts while it is the last node of an agent. Users that may read no node get their own words back.
///
/// # Errors
/// Fails if a node is unknown.
pub(crate) async fn node_names(client: &mut Client, nodes: &[String]) -> anyhow::Result<Vec<String>> {
    if nodes.is_empty() {
        return Ok(Vec::new());
    }
    let cluster = unless_refused(client.send(GetCluster::request()).await)?;
    let members = cluster.map(|cluster| cluster.members).unwrap_or_default();
    let mut names = Vec::new();
    for typed in nodes {
        names.push(match with_name(&members, typed).or_else(|| with_id(&members, typed)) {
            Some(member) => name(member).ok_or_else(|| anyhow!("node {typed} has not started yet"))?.to_owned(),
            None if members.is_empty() || has_agents(client, typed).await? => typed.clone(),
            None => return Err(unknown_node(&members, typed)),
        });
    }
    Ok(names)
}

/// Returns the member with this id or name. Digits always mean an id: otherwise a repeated removal would remove the node
/// that has them as its name.
///
/// # Errors
/// Fails if there is none.
pub(crate) fn member<'a>(members: &'a [ClusterMember], typed: &str) -> anyhow::Result<&'a ClusterMember> {
    let found = if typed.parse::<u64>().is_ok() { with_id(members, typed) } else { with_name(members, typed) };
    found.ok_or_else(|| unknown_node(members, typed))
}

/// Returns what messages call a member: its name, or `node 4` until it has started.
pub(crate) fn label(member: &ClusterMember) -> String {
    name(member).map_or_else(|| format!("node {}", member.node_id), str::to_owned)
}

/// The same for the member with this id.
pub(crate) fn label_in(members: &[ClusterMember], node: u64) -> String {
    members.iter().find(|member| member.node_id == node).map_or_else(|| format!("node {node}"), label)
}

/// Returns the id of a member with its name, such as `2 (node-2)`.
pub(crate) fn id_and_name(member: &ClusterMember) -> String {
    let id = member.node_id;
    name(member).map_or_else(|| id.to_string(), |name| format!("{id} ({name})"))
}

fn name(member: &ClusterMember) -> Option<&str> {
    member.registered.as_ref().map(|node| node.name.as_str())
}

fn with_id<'a>(members: &'a [ClusterMember], typed: &str) -> Option<&'a ClusterMember> {
    members.iter().find(|member| typed.parse() == Ok(member.node_id))
}

/// Another case counts only if no member has exactly this name.
fn with_name<'a>(members: &'a [ClusterMember], typed: &str) -> Option<&'a ClusterMember> {
    let exact = members.iter().find(|member| name(member) == Some(typed));
    exact.or_else(|| members.iter().find(|member| name(member).is_some_and(|name| name.eq_ignore_ascii_case(typed))))
}

fn unknown_node(members: &[ClusterMember], typed: &str) -> anyhow::Error {
    let hint = suggestion::hint(typed, &members.iter().filter_map(name).collect::<Vec<_>>());
    let known: Vec<String> = members.iter().map(id_and_name).collect();
    anyhow!("node {typed} is not a member of the cluster{hint}; members: {}", known.join(", "))
}

async fn has_agents(client: &mut Client, node: &str) -> anyhow::Result<bool> {
    let request = ListAgents::request().with_parameter("q", format!("node_name={node}")).with_parameter("limit", 1);
    Ok(unless_refused(client.send(request).await)?.is_some_and(|found| found.data.total_affected_items > 0))
}

/// Returns `None` if the user lacks the permission for a request.
pub(crate) fn unless_refused<T>(response: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
    match response {
        Err(error) if has_status(&error, StatusCode::FORBIDDEN) => Ok(None),
        response => response.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_member_is_found_by_id_or_name() {
        let node = |id: u64, name: &str| {
            json!({ "node_id": id, "peer_address": "a:1", "voter": true, "leader": false, "name": name,
                    "address": "a", "version": "0.3.0", "generation": 1, "started_at": "2026-01-01T00:00:00Z" })
        };
        let members: Vec<ClusterMember> = serde_json::from_value(json!([node(1, "3"), node(2, "berlin")])).unwrap();
        let id = |typed| member(&members, typed).map(|member| member.node_id).map_err(|error| error.to_string());
        assert_eq!([id("1"), id("2"), id("Berlin")], [Ok(1), Ok(2), Ok(2)]);
        assert!(id("3").is_err(), "digits are no name");
        let expected = "node berlni is not a member of the cluster (did you mean berlin?); members: 1 (3), 2 (berlin)";
        assert_eq!(id("berlni").unwrap_err(), expected);
    }
}
