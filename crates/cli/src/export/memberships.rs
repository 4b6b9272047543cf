//! Writes the groups of each agent as a manager's `queue/agent-groups`. At its start, a master moves them to `global.db`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Context;
use muster_api::import::WAITING_COMMENT;
use muster_api::wazuh::agents::ListAgents;
use muster_control::GroupName;
use muster_wazuh::v4::KeyFile;

use crate::client::{Client, MAX_LIMIT, items};
use crate::private_files::{create_dir, write_private};

/// Writes a file for each agent in `keys`. `text` is that file as the cluster sent it, with its comments.
///
/// # Errors
/// Fails if the cluster does not show one of these agents, or if a file cannot be written.
pub(super) async fn write(client: &mut Client, keys: &KeyFile, text: &str, directory: &Path) -> anyhow::Result<()> {
    let mut groups = read(client).await?;
    let waiting: BTreeSet<&str> = text.lines().filter_map(|line| line.strip_prefix(WAITING_COMMENT)).collect();
    create_dir(directory).with_context(|| format!("cannot create {}", directory.display()))?;
    for id in keys.agents.iter().map(|line| line.id.clone()) {
        let names =
            groups.remove(&id).with_context(|| format!("agent {id} was just removed, or you may not read it"))?;
        // The manager would keep its old groups for an empty file. It gives `default` to an agent without any.
        let fallback = if waiting.contains(id.as_str()) { GroupName::waiting_group } else { GroupName::default_group };
        let line = if names.is_empty() { fallback().to_string() } else { names.join(",") };
        let path = directory.join(id);
        write_private(&path, format!("{line}\n").as_bytes())
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// Returns the groups of all agents, by id.
async fn read(client: &mut Client) -> anyhow::Result<BTreeMap<String, Vec<String>>> {
    let (mut groups, mut last) = (BTreeMap::new(), "0".to_owned());
    loop {
        let request = ListAgents::request().with_parameter("q", format!("id>{last}")).with_parameter("sort", "id");
        let request = request.with_parameter("select", "group").with_parameter("limit", MAX_LIMIT);
        let page = items::affected(client.send(request).await?)?;
        let Some(id) = page.last().and_then(|agent| agent.id.clone()) else { return Ok(groups) };
        last = id;
        groups.extend(page.into_iter().filter_map(|agent| Some((agent.id?, agent.group.unwrap_or_default()))));
    }
}
