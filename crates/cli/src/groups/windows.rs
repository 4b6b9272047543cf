//! `muster groups windows`: the times at which rollouts may reach the agents of a group.

use anyhow::Context;
use clap::{Args, Subcommand};
use muster_api::groups::windows::{
    GroupWindows, ListMaintenanceWindows, NewWindows, RemoveMaintenanceWindows, SetMaintenanceWindows,
};
use muster_api::received_field;
use muster_control::WeeklyWindow;

use crate::client::{CommonArgs, names};
use crate::input::UsageError;
use crate::output::{Column, ListOutput, agents, cell};
use crate::terminal::DryRunArgs;

const COLUMNS: [Column<GroupWindows>; 6] = [
    ("GROUP", |group| cell(&group.group)),
    ("TIME ZONE", |group| cell(&group.time_zone)),
    ("NOW", |group| if group.open { "open" } else { "closed" }.to_owned()),
    ("OPENS", |group| cell(&group.opens_at)),
    ("CLOSES", |group| cell(&group.closes_at)),
    ("WINDOWS", |group| cell(&group.windows.join("; "))),
];

/// Shows and changes the maintenance windows of groups.
#[derive(Debug, Subcommand)]
pub enum WindowsCommand {
    /// Lists the groups that have maintenance windows, and when the windows open and close.
    List(ListArgs),
    /// Sets or replaces a group's maintenance windows.
    ///
    /// Rollouts reach an agent only while the maintenance windows of all its groups are open, unless you pass
    /// --override-windows. Start and end times are in local time for the given time zone, including daylight saving
    /// time.
    Set(SetArgs),
    /// Removes a group's maintenance windows. Rollouts that were waiting for those windows continue immediately.
    Remove(RemoveArgs),
}

/// Arguments of `muster groups windows list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Only this group.
    #[arg(value_name = "GROUP")]
    group: Option<String>,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

/// Arguments of `muster groups windows set`.
#[derive(Debug, Args)]
pub struct SetArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP")]
    group: String,
    /// Days and times, for example 'Mon-Fri 22:00-02:00' or 'Sat,Sun 00:00-24:00'. A window belongs to the day on which
    /// it starts.
    #[arg(value_name = "WINDOW", required = true)]
    windows: Vec<String>,
    /// Time zone of the windows, for example Europe/Berlin or UTC.
    #[arg(long, alias = "timezone", value_name = "ZONE")]
    time_zone: String,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `muster groups windows remove`.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP")]
    group: String,
    #[command(flatten)]
    dry_run: DryRunArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Runs `muster groups windows`.
///
/// # Errors
/// Fails if a window is invalid, or if the cluster is unreachable or refuses the request.
pub(super) async fn run(command: &WindowsCommand) -> anyhow::Result<()> {
    match command {
        WindowsCommand::List(args) => list(args).await,
        WindowsCommand::Set(args) => set(args).await,
        WindowsCommand::Remove(args) => remove(args).await,
    }
}

async fn list(args: &ListArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    names::check_groups(&mut client, args.group.as_slice()).await?;
    let response = client.send(ListMaintenanceWindows::request().keep_json()).await?;
    let mut groups = received_field!(response, groups).into_items();
    groups.retain(|group| args.group.as_ref().is_none_or(|name| *name == group.value.group));
    groups.iter().for_each(|group| warn_of_conflicts(&group.value));
    args.common.output.print(groups, &COLUMNS, |group| cell(&group.group))
}

async fn set(args: &SetArgs) -> anyhow::Result<()> {
    let body = NewWindows { time_zone: args.time_zone.clone(), windows: windows(&args.windows)? };
    let mut client = args.common.cluster.log_in_for_group(&args.group).await?;
    let done = client.send_once(SetMaintenanceWindows::request(&args.group, &body)).await?;
    args.common.output.print(&done, &format!("{}\n", done.message))?;
    done.warnings.iter().for_each(|warning| eprintln!("warning: {}", cell(warning)));
    // The windows are set, so a failure of this request must not fail the command.
    if let Ok(all) = client.send(ListMaintenanceWindows::request()).await {
        all.groups.iter().filter(|group| group.group == args.group).for_each(warn_of_conflicts);
    }
    Ok(())
}

async fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in_for_group(&args.group).await?;
    if args.dry_run.is_set {
        let all = client.send(ListMaintenanceWindows::request()).await?.groups;
        let own = all.iter().find(|it| it.group == args.group).context("the group has no maintenance windows")?;
        let effect = format!("remove the maintenance windows of {} ({})", args.group, own.windows.join("; "));
        return args.common.output.print_dry_run(&effect);
    }
    let done = client.send_once(RemoveMaintenanceWindows::request(&args.group)).await?;
    args.common.output.print(&done, &format!("{}\n", done.message))
}

/// Parses the arguments as windows. Words belong together up to the end of their times: without quotes,
/// `Mon-Fri 22:00-02:00` must not become five whole days and a daily window.
fn windows(arguments: &[String]) -> Result<Vec<String>, UsageError> {
    let has_time = |text: &String| text.contains(|letter: char| letter.is_ascii_digit());
    let is_whole = |text: &String| text.trim().contains(' ');
    let together = arguments.chunk_by(|word, next| !has_time(word) && !is_whole(word) && !is_whole(next));
    let parsed = together.map(|words| {
        let text = words.join(" ");
        let window = text.parse::<WeeklyWindow>().map_err(|error| UsageError(format!("window '{text}': {error}")));
        window.map(|window| window.to_string())
    });
    parsed.collect()
}

fn warn_of_conflicts(group: &GroupWindows) {
    if group.conflicting_agents > 0 {
        eprintln!(
            "warning: for {} in {}, the windows never overlap with those of another group; rollouts skip them \
             without --override-windows",
            agents(group.conflicting_agents),
            cell(&group.group)
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(arguments: &[&str]) -> Result<Vec<String>, String> {
        windows(&arguments.iter().map(ToString::to_string).collect::<Vec<_>>()).map_err(|error| error.to_string())
    }

    #[test]
    fn windows_need_no_quotes() {
        for arguments in [
            &["Mon-Fri 22:00-02:00", "sat,sun"][..],
            &["Mon-Fri", "22:00-02:00", "sat,sun"],
            &["mon", "to", "fri", "22-2", "Sat", "Sun", "0-24"],
        ] {
            assert_eq!(parsed(arguments).unwrap(), ["Mon-Fri 22:00-02:00", "Sat,Sun 00:00-24:00"], "{arguments:?}");
        }
        assert_eq!(parsed(&["Sun", "Mon 1-2"]).unwrap(), ["Sun 00:00-24:00", "Mon 01:00-02:00"]);
        assert!(parsed(&["Mon", "22:00"]).unwrap_err().starts_with("window 'Mon 22:00': "));
    }
}
