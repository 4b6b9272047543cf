//! `muster ruleset status`: the files, and what each host has loaded.

use std::time::{Duration, Instant};

use muster_api::ruleset::{GetRuleset, LoadState, RulesetFileInfo, RulesetHostInfo, RulesetStatus};
use muster_control::FileKind;
use tokio::time::sleep;

use crate::client::{Client, CommonArgs, POLL_INTERVAL};
use crate::output::{Column, Format, OutputArgs, cell, print, structured, table};

/// Time for which a command waits until the running hosts have reported on a change.
const HOSTS_TIMEOUT: Duration = Duration::from_secs(60);

const FILES: [Column<RulesetFileInfo>; 3] =
    [("FILE", |file| cell(&file.path)), ("BYTES", |file| cell(&file.size)), ("REVISION", |file| cell(&file.revision))];
const HOSTS: [Column<RulesetHostInfo>; 3] =
    [("HOST", |host| cell(&host.node)), ("STATE", |host| cell(&host.state)), ("REVISION", |host| cell(&host.revision))];

/// Prints the files and the hosts.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub(super) async fn run(args: &CommonArgs<OutputArgs>) -> anyhow::Result<()> {
    let status = read(&mut args.cluster.log_in().await?).await?;
    let text = match args.output.format {
        Format::Table => overview(&status),
        Format::Name => status.files.iter().map(|file| format!("{}\n", file.path)).collect(),
        format @ (Format::Json | Format::Yaml) => structured(&status, format)?,
    };
    Ok(print(&text)?)
}

pub(crate) async fn read(client: &mut Client) -> anyhow::Result<RulesetStatus> {
    client.send(GetRuleset::request()).await
}

/// Returns the hosts as soon as each running one has reported on the current revision, or after a timeout.
pub(crate) async fn wait_for_hosts(client: &mut Client) -> anyhow::Result<Vec<RulesetHostInfo>> {
    let deadline = Instant::now() + HOSTS_TIMEOUT;
    loop {
        let hosts = read(client).await?.hosts;
        if hosts.iter().all(|host| host.state != LoadState::Loading) || Instant::now() >= deadline {
            return Ok(hosts);
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn overview(status: &RulesetStatus) -> String {
    let mut text = format!("{}\nrevision: {}\n", table(&status.files, &FILES), status.revision);
    text.extend(status.on_trial.map(|change| format!("a host is validating change {change}\n")));
    let open = FileKind::ALL
        .map(FileKind::folder)
        .into_iter()
        .filter(|folder| !status.taken_over.iter().any(|it| it == folder));
    if let open @ [_, ..] = &open.collect::<Vec<_>>()[..] {
        text += &format!("not taken over: {}. Hosts do not report drift there\n", open.join(", "));
    }
    if status.hosts.is_empty() {
        return text + "no node runs on a Wazuh manager host, or you lack the permission to see the nodes\n";
    }
    format!("{text}\n{}", hosts_table(&status.hosts, &[]))
}

/// Returns the states of the hosts, and their messages except those that the user has seen.
pub(crate) fn hosts_table(hosts: &[RulesetHostInfo], seen: &[String]) -> String {
    let mut text = if hosts.is_empty() { String::new() } else { table(hosts, &HOSTS) };
    for RulesetHostInfo { node, messages, .. } in hosts {
        text.extend(
            messages.iter().filter(|line| !seen.contains(line)).map(|line| format!("{node}: {}\n", cell(line))),
        );
    }
    text
}
