//! `muster cluster drain`: moves the agents of a node to the others, and says whether its host can be stopped.

use anyhow::ensure;
use muster_api::cluster::hosts::{GetFailureImpact, HostImpact};
use muster_api::cluster::{DrainNode, EndDraining};
use muster_wazuh::v4::ServerList;

use super::args::DrainArgs;
use super::node_wait::NodeWait;
use super::{impact, member, members, read_members};
use crate::client::{Client, names};
use crate::failure::Found;
use crate::output::{agents, escaped};

pub(super) async fn run(DrainArgs { node, undo, dry_run, wait, common }: &DrainArgs) -> anyhow::Result<()> {
    let mut client = common.cluster.log_in().await?;
    let before = read_members(&mut client).await?;
    let member = names::member(&before.members, node)?;
    let (node, name) = (member.node_id, names::label(member));
    if !undo {
        eprint!("{}", plan(&name, member::agents(member), read_impact(&mut client, node).await.as_ref()));
    }
    if *dry_run {
        return common.output.print_dry_run(&format!("drain {name}"));
    }
    client.execute(if *undo { EndDraining::request(node) } else { DrainNode::request(node) }).await?;
    let mut wait = NodeWait::new(wait.timeout);
    let members = loop {
        let members = read_members(&mut client).await?;
        match members::find(&members, node).filter(|member| !undo && member::agents(member) > 0) {
            Some(member) => wait.next_poll(member, format!("{} agents remaining", member::agents(member))).await?,
            None => break members,
        }
    };
    common.output.print(&members, &members::table(&members))?;
    if !undo {
        let impact = read_impact(&mut client, node).await;
        eprint!("{}", verdict(&name, impact.as_ref()));
        if let Some(waiting) = members.returning_agents.filter(|waiting| *waiting > 0) {
            eprintln!("  not connected to another node yet: {}", agents(waiting));
        }
        ensure!(!impact.as_ref().is_some_and(impact::is_critical), Found(format!("do not stop the host of {name}")));
    }
    Ok(())
}

/// Returns the impact of a node. A user who may drain the node may be unable to read it.
async fn read_impact(client: &mut Client, node: u64) -> Option<HostImpact> {
    client.send(GetFailureImpact::request()).await.ok()?.items.into_iter().find(|host| host.node_id == node)
}

/// Says how many agents a drain takes offline, and for how long.
fn plan(name: &str, connected: usize, impact: Option<&HostImpact>) -> String {
    let effects = impact.iter().flat_map(|host| &host.effects);
    let effects = effects.filter(|effect| matches!(effect.kind.as_str(), "agents" | "slow_agents"));
    let mut costs: Vec<_> = effects.map(|effect| escaped(&effect.detail).to_string()).collect();
    if costs.is_empty() && connected > 0 {
        let [quick, default] = [ServerList::QUICK_MOVE_TIME, ServerList::DEFAULT_MOVE_TIME].map(|time| time.as_secs());
        costs.push(match impact {
            Some(_) => format!("The agents that were checked go offline for at most {quick} s."),
            None => {
                format!("Retry settings not checked. With default settings, each agent goes offline for {default} s.")
            }
        });
    }
    let lines: String = costs.iter().flat_map(|cost| ["  ", cost, "\n"]).collect();
    format!("Draining {name} moves {}.\n{lines}", agents(connected))
}

/// Says whether the host of a drained node is safe to stop.
fn verdict(name: &str, impact: Option<&HostImpact>) -> String {
    let Some(host) = impact else {
        return format!("{name} is drained. Before you stop its host, run `muster cluster impact --node {name}`.\n");
    };
    let result = match impact::is_critical(host) {
        true => "but stopping its host would cause an outage",
        false if !host.hosts_compared || host.enrollment_uncertain => {
            "but not everything could be checked, so stopping its host may not be safe"
        }
        false if !host.not_checked.is_empty() => {
            "and no check has found a reason to keep its host running, but some were incomplete"
        }
        false => "and its host is safe to stop while the other nodes keep running",
    };
    format!("{name} is drained, {result}.\n{}", impact::findings(host))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn host_is_safe_only_if_a_check_has_found_no_effect() {
        let impact = |effects, hosts_compared: bool| {
            let host = json!({ "node_id": 2, "name": "node-2", "effects": effects, "not_checked": [], "hosts_compared": hosts_compared });
            verdict("node-2", Some(&serde_json::from_value(host).unwrap()))
        };
        assert!(impact(json!([]), true).starts_with("node-2 is drained, and its host is safe to stop"));
        let quorum = impact(json!([{ "kind": "quorum", "severity": "critical", "detail": "No quorum." }]), true);
        assert!(!quorum.contains("safe") && quorum.ends_with("critical: No quorum.\n"), "{quorum}");
        assert!(impact(json!([]), false).contains("may not be safe"));
        assert!(!verdict("node-2", None).contains("safe"));
    }

    #[test]
    fn host_that_may_get_all_enrollments_is_not_called_safe() {
        let host = json!({
            "node_id": 1, "name": "node-1", "effects": [], "not_checked": [], "hosts_compared": true, "enrollment_uncertain": true,
        });
        assert!(verdict("node-1", Some(&serde_json::from_value(host).unwrap())).contains("may not be safe"));
    }

    #[test]
    fn host_with_an_incomplete_check_is_not_called_safe() {
        let host = json!({ "node_id": 1, "name": "node-1", "effects": [], "not_checked": ["Agents."], "hosts_compared": true });
        let text = verdict("node-1", Some(&serde_json::from_value(host).unwrap()));
        assert!(!text.contains("safe") && text.ends_with("incomplete: Agents.\n"), "{text}");
    }
}
