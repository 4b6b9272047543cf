//! Commands that read and change the groups of a cluster.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::Args;
use muster_api::groups::PutGroupFile;
use muster_api::wazuh::groups::{
    CreateGroup, GetGroupFile, Group, GroupFile, ListGroupFiles, ListGroups, NewGroup, RemoveGroups,
};
use muster_wazuh::agent_conf::AgentConf;

use super::{NO_BLOCK, read, text_for_agents};
use crate::client::{Client, ClusterArgs, MAX_LIMIT, items};
use crate::input::text_file::trim_word;
use crate::output::{Column, OutputArgs, agents, cell, print, print_file, print_list};
use crate::terminal::confirm_unless;

const GROUPS: [Column<Group>; 3] = [
    ("NAME", |group| cell(&group.name)),
    ("AGENTS", |group| cell(&group.count)),
    ("AGENT.CONF", |group| cell(&group.config_sum)),
];
const FILES: [Column<GroupFile>; 2] = [("FILE", |file| cell(&file.filename)), ("HASH", |file| cell(&file.hash))];

/// Arguments of `muster groups list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster groups show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    /// File to print, for example agent.conf. Default: list the files.
    #[arg(value_name = "FILE")]
    file: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster groups create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Names of the groups.
    #[arg(value_name = "GROUP", required = true, value_parser = group)]
    groups: Vec<String>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster groups remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// Names of the groups.
    #[arg(value_name = "GROUP", required = true, value_parser = group)]
    groups: Vec<String>,
    /// Do not ask for a confirmation.
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Arguments of `muster groups configure`.
#[derive(Debug, Args)]
pub struct ConfigureArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    /// New agent.conf. `-` reads standard input.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Do not ask for a confirmation if the group has several agents.
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Parses the name of a group. `all` would select every group.
fn group(text: &str) -> Result<String, String> {
    let text = trim_word(text);
    let is_name = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    let is_group = is_name && !["", ".", "..", "all"].contains(&text);
    if is_group { Ok(text.to_owned()) } else { Err("expected letters, digits and . _ -, but not all".to_owned()) }
}

pub(super) async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let response = client.send(ListGroups::request().with_parameter("limit", MAX_LIMIT).keep_json()).await?;
    print_list(&items::affected_with_json(response)?, args.output.format, &GROUPS, |group| cell(&group.name))
}

pub(super) async fn show(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    if let Some(file) = &args.file {
        let content = client.bytes(GetGroupFile::request(&args.group, file).with_parameter("raw", true)).await?;
        return Ok(print_file(&content)?);
    }
    let request = ListGroupFiles::request(&args.group).with_parameter("limit", MAX_LIMIT);
    let files = items::affected_with_json(client.send(request.keep_json()).await?)?;
    print_list(&files, args.output.format, &FILES, |file| cell(&file.filename))
}

pub(super) async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    for group in &args.groups {
        let created = client.send_once(CreateGroup::request(&NewGroup { group_id: group.clone() })).await;
        created.with_context(|| format!("cannot create {group}"))?;
        print(&format!("created: {group}\n"))?;
    }
    Ok(())
}

pub(super) async fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let groups = args.groups.join(",");
    let count = count_agents(&mut client, &groups).await?;
    confirm_unless(args.yes, &format!("remove {groups} with {}", agents(count)))?;
    items::affected(client.send_once(RemoveGroups::request().with_parameter("groups_list", &groups)).await?)?;
    Ok(print(&format!("removed: {groups}\n"))?)
}

pub(super) async fn configure(args: &ConfigureArgs) -> anyhow::Result<()> {
    let file = read(&args.file).with_context(|| format!("cannot read {}", args.file.display()))?;
    let text = text_for_agents(file).with_context(|| format!("{} is not valid", args.file.display()))?;
    // The cluster reports the errors of a file that cannot be parsed.
    ensure!(
        AgentConf::parse(&text).ok().is_none_or(|conf| conf.has_elements()),
        "{}: {NO_BLOCK}, nothing was changed; to remove all settings of the group, write <agent_config></agent_config>",
        args.file.display(),
    );
    let mut client = args.cluster.log_in().await?;
    let count = count_agents(&mut client, &args.group).await?;
    if count > 1 {
        confirm_unless(args.yes, &format!("configure {} with {}", args.group, agents(count)))?;
    }
    let request = PutGroupFile::request(&args.group, "agent.conf").with_header("muster-configuration-check", "enforce");
    client.execute(request.with_body("application/octet-stream", text)).await?;
    Ok(print(&format!("configured: {}\n", args.group))?)
}

/// Returns the number of agents in groups.
///
/// # Errors
/// Fails if a group does not exist.
async fn count_agents(client: &mut Client, groups: &str) -> anyhow::Result<usize> {
    let request = ListGroups::request().with_parameter("groups_list", groups).with_parameter("limit", MAX_LIMIT);
    Ok(items::affected(client.send(request).await?)?.iter().filter_map(|group| group.count).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_selects_one_group() {
        assert_eq!(group("web-01.a_b").as_deref(), Ok("web-01.a_b"));
        for text in ["", ".", "..", "all", "a/b", "a,b", "a b"] {
            assert!(group(text).is_err(), "{text:?}");
        }
    }
}
