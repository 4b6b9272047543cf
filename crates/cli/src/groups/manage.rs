//! Commands that read and change the groups of a cluster.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::Args;
use muster_api::groups::{PutFileQuery, PutGroupFile};
use muster_api::wazuh::groups::{CreateGroup, ListGroups, NewGroup, RemoveGroups};
use muster_wazuh::agent_conf::{AgentConf, MAX_SIZE};
use serde_json::json;

use super::change::{ChangeArgs, NewFiles};
use super::{NO_BLOCK, text_for_agents};
use crate::client::{Client, CommonArgs, MAX_LIMIT, items, names};
use crate::input::limited_file;
use crate::input::text_file::trim_word;
use crate::output::agents;
use crate::terminal::{ConfirmArgs, confirm_unless};

/// Arguments of `muster groups create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Names of the groups.
    #[arg(value_name = "GROUP", required = true, value_parser = group)]
    groups: Vec<String>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster groups remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// Names of the groups.
    #[arg(value_name = "GROUP", required = true, value_parser = group)]
    groups: Vec<String>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    common: CommonArgs,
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
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Parses the name of a group. `all` would select every group.
pub(super) fn group(text: &str) -> Result<String, String> {
    let text = trim_word(text);
    let is_name = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    let is_group = is_name && !["", ".", "..", "all"].contains(&text);
    if is_group {
        Ok(text.to_owned())
    } else {
        Err("expected letters, digits and . _ -; the name all is reserved".to_owned())
    }
}

pub(super) async fn create(args: &CreateArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    for group in &args.groups {
        let created = client.send_once(CreateGroup::request(&NewGroup { group_id: group.clone() })).await;
        created.with_context(|| format!("cannot create {group}"))?;
        args.common.output.note(&format!("created: {group}\n"))?;
    }
    args.common.output.print(&json!({ "created": args.groups }), "")
}

pub(super) async fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let (groups, has_default) = (args.groups.join(","), args.groups.iter().any(|group| group == "default"));
    ensure!(!(args.confirm.dry_run && has_default), "the group default cannot be removed");
    let count = count_agents(&mut client, &args.groups).await?;
    if !args.confirm.proceeds(&format!("remove {groups} and unassign {}", agents(count)), args.common.output)? {
        return Ok(());
    }
    items::affected(client.send_once(RemoveGroups::request().with_parameter("groups_list", &groups)).await?)?;
    args.common.output.print(&json!({ "removed": args.groups }), &format!("removed: {groups}\n"))
}

pub(super) async fn configure(args: &ConfigureArgs) -> anyhow::Result<()> {
    let file =
        limited_file::read(&args.file, MAX_SIZE).with_context(|| format!("cannot read {}", args.file.display()))?;
    let text = text_for_agents(file).with_context(|| format!("{} is not valid", args.file.display()))?;
    // The cluster reports the errors of a file that cannot be parsed.
    ensure!(
        AgentConf::parse(&text).ok().is_none_or(|conf| conf.has_elements()),
        "{}: {NO_BLOCK}, nothing was changed; to remove all settings of the group, write <agent_config></agent_config>",
        args.file.display(),
    );
    let mut client = args.common.cluster.log_in().await?;
    let count = count_agents(&mut client, std::slice::from_ref(&args.group)).await?;
    if !args.change.is_plain(&mut client, &args.group).await? {
        let files = NewFiles::Write("agent.conf".to_owned(), text);
        return args.change.run(&mut client, &args.group, files, args.common.output).await;
    }
    if count > 1 {
        confirm_unless(
            args.change.confirm.yes,
            &format!("replace {}/agent.conf, which affects {}", args.group, agents(count)),
        )?;
    }
    let request = PutGroupFile::request(&args.group, "agent.conf", &PutFileQuery::default());
    let request = request.with_header("muster-configuration-check", "enforce");
    client.send_once(request.with_body("application/octet-stream", text)).await?;
    let result = json!({ "group": args.group, "path": "agent.conf", "agents": count });
    args.common.output.print(&result, &format!("configured: {}\n", args.group))
}

/// Returns the number of agents in groups.
///
/// # Errors
/// Fails if a group does not exist.
pub(super) async fn count_agents(client: &mut Client, groups: &[String]) -> anyhow::Result<usize> {
    names::check_groups(client, groups).await?;
    let request =
        ListGroups::request().with_parameter("groups_list", groups.join(",")).with_parameter("limit", MAX_LIMIT);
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
