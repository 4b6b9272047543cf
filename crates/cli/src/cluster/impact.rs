//! `muster cluster impact`: what stops working if a host fails.

use anyhow::ensure;
use clap::Args;
use muster_api::cluster::hosts::{FailureImpact, GetFailureImpact, HostImpact};
use muster_api::problems::Severity;

use super::args::node;
use super::member_id;
use crate::client::CommonArgs;
use crate::failure::Found;
use crate::output::escaped;

const SINGLE_HOST: &str = "This is expected: a single host has no fault tolerance.\n";

const KINDS_OF_FAILURE: &str = "\
If only the node's process is killed, TCP agents notice at once, and keep their new events until they reconnect.
If the whole host fails, its agents lose events until they notice. That takes seconds with a floating address or a
load balancer, and minutes without one. Events in the host's spool wait until the host returns.
";

/// Arguments of `muster cluster impact`.
#[derive(Debug, Args)]
pub struct ImpactArgs {
    /// Show only this node, by id or name.
    #[arg(long, value_name = "NODE", value_parser = node)]
    node: Option<String>,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) async fn run(args: &ImpactArgs) -> anyhow::Result<()> {
    let FailureImpact { items: hosts, single_host } = show(args).await?;
    let critical: Vec<_> = hosts.iter().filter(|host| is_critical(host)).map(|host| host.name.as_str()).collect();
    ensure!(
        single_host || critical.is_empty(),
        Found(format!("losing {} would cause an outage", critical.join(" or ")))
    );
    Ok(())
}

async fn show(args: &ImpactArgs) -> anyhow::Result<FailureImpact> {
    let mut client = args.common.cluster.log_in().await?;
    let mut impact = client.send(GetFailureImpact::request()).await?;
    if let Some(node) = &args.node {
        let id = member_id(&mut client, node).await?;
        impact.items.retain(|host| host.node_id == id);
    }
    let mut parts: Vec<_> = impact.items.iter().map(describe).collect();
    parts.push(if impact.single_host { SINGLE_HOST } else { KINDS_OF_FAILURE }.to_owned());
    args.common.output.print(&impact, &parts.join("\n"))?;
    Ok(impact)
}

pub(super) fn is_critical(host: &HostImpact) -> bool {
    host.effects.iter().any(|effect| effect.severity == Severity::Critical)
}

fn describe(host: &HostImpact) -> String {
    let none = if host.effects.is_empty() { "  No impact found.\n" } else { "" };
    format!("If {} fails:\n{none}{}", host.name, findings(host))
}

/// Returns an indented line for each effect, and for each limit of the check.
pub(super) fn findings(host: &HostImpact) -> String {
    let effects = host.effects.iter().map(|effect| format!("{}: {}", effect.severity, effect.detail));
    let limits = host.not_checked.iter().map(|text| format!("incomplete: {text}"));
    effects.chain(limits).flat_map(|line| ["  ".to_owned(), escaped(&line), "\n".to_owned()]).collect()
}
