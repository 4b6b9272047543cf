//! Commands that read and change the groups of a cluster.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::Args;
use muster_wazuh::agent_conf::AgentConf;
use reqwest::Method;
use serde_json::{Value, json};

use super::{NO_BLOCK, read, text_for_agents};
use crate::client::{Client, ClusterArgs, ItemResponse, encoded_path};
use crate::input::text_file::trim_word;
use crate::output::{Column, OutputArgs, agents, print, print_file, print_list};
use crate::terminal::confirm_unless;

const GROUPS: [Column; 3] = [("NAME", "/name"), ("AGENTS", "/count"), ("AGENT.CONF", "/configSum")];
const FILES: [Column; 2] = [("FILE", "/filename"), ("HASH", "/hash")];

/// Largest page of a list.
const ALL: (&str, &str) = ("limit", "100000");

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
    let mut client = Client::log_in(&args.cluster).await?;
    let response: ItemResponse = client.ask_for(Method::GET, &encoded_path("/groups", &[ALL])).await?;
    print_list(&response.into_items()?, args.output.format, &GROUPS, "name")
}

pub(super) async fn show(args: &ShowArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let path = format!("/groups/{}/files", args.group);
    if let Some(file) = &args.file {
        let file = encoded_path("", &[("", file)]).split_off("?=".len());
        let mut content = Vec::new();
        let take = |part: &[u8]| {
            content.extend_from_slice(part);
            Ok(())
        };
        client.download(&format!("{path}/{file}?raw=true"), take).await?;
        return Ok(print_file(&content)?);
    }
    let response: ItemResponse = client.ask_for(Method::GET, &encoded_path(&path, &[ALL])).await?;
    print_list(&response.into_items()?, args.output.format, &FILES, "filename")
}

pub(super) async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    for group in &args.groups {
        let created: anyhow::Result<Value> =
            client.send_once(Method::POST, "/groups", Some(&json!({ "group_id": group }))).await;
        created.with_context(|| format!("cannot create {group}"))?;
        print(&format!("created: {group}\n"))?;
    }
    Ok(())
}

pub(super) async fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    let mut client = Client::log_in(&args.cluster).await?;
    let groups = args.groups.join(",");
    let count = count_agents(&mut client, &groups).await?;
    confirm_unless(args.yes, &format!("remove {groups} with {}", agents(count)))?;
    let path = encoded_path("/groups", &[("groups_list", &groups)]);
    client.send_once::<ItemResponse>(Method::DELETE, &path, None).await?.into_items()?;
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
    let mut client = Client::log_in(&args.cluster).await?;
    let count = count_agents(&mut client, &args.group).await?;
    if count > 1 {
        confirm_unless(args.yes, &format!("configure {} with {}", args.group, agents(count)))?;
    }
    let path = format!("/v1/groups/{}/files/agent.conf", args.group);
    client.put(&path, ("muster-configuration-check", "enforce"), &text).await?;
    Ok(print(&format!("configured: {}\n", args.group))?)
}

/// Returns the number of agents in groups.
///
/// # Errors
/// Fails if a group does not exist.
async fn count_agents(client: &mut Client, groups: &str) -> anyhow::Result<usize> {
    let path = encoded_path("/groups", &[("groups_list", groups), ALL]);
    let found = client.ask_for::<ItemResponse>(Method::GET, &path).await?.into_items()?;
    Ok(found.iter().filter_map(|group| group["count"].as_u64()).sum::<u64>() as usize)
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
