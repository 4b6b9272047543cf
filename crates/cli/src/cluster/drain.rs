//! `muster cluster drain`: moves the agents of a node to the others, and says whether its host can be stopped.

use muster_api::cluster::hosts::{GetFailureImpact, HostImpact};
use muster_api::cluster::{DrainNode, EndDraining};

use super::args::DrainArgs;
use super::node_wait::NodeWait;
use super::{impact, member, member_id, members, read_members};
use crate::client::names;
use crate::output::agents;

pub(super) async fn run(DrainArgs { node, undo, wait, common }: &DrainArgs) -> anyhow::Result<()> {
    let mut client = common.cluster.log_in().await?;
    let node = member_id(&mut client, node).await?;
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
        // The drain has succeeded, even if the user may not read the impact.
        let hosts = client.send(GetFailureImpact::request()).await.map(|impact| impact.items).unwrap_or_default();
        let impact = hosts.iter().find(|host| host.node_id == node);
        eprint!("{}", verdict(&names::label_in(&members.members, node), impact));
        if let Some(waiting) = members.returning_agents.filter(|waiting| *waiting > 0) {
            eprintln!("  not connected to another node yet: {}", agents(waiting));
        }
    }
    Ok(())
}

/// Says whether the host of a drained node is safe to stop.
fn verdict(name: &str, impact: Option<&HostImpact>) -> String {
    let Some(host) = impact else {
        return format!("{name} is drained. Before you stop its host, run `muster cluster impact --node {name}`.\n");
    };
    let result = match impact::is_critical(host) {
        true => "but stopping its host would cause an outage",
        false if !host.hosts_compared => "but not everything could be checked, so stopping its host may not be safe",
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
}
