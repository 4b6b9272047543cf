//! Where the real agents are after a drill. The drill does not move them back, because it sends them no command.

use std::fmt;

use serde::Serialize;

use super::api::Api;
use super::discovery::wazuh_agents_on;
use super::target::{Product, Target};

/// The connected agents of each node, without those of the drill.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct RealAgents {
    nodes: Vec<Share>,
    advice: Option<&'static str>,
}

#[derive(Clone, Debug, Serialize)]
struct Share {
    node: String,
    before: u64,
    after: u64,
}

impl RealAgents {
    /// Counts the agents. The drill's own agents must have been removed.
    pub(super) async fn count(api: &Api, target: &Target) -> anyhow::Result<Self> {
        let members = if target.product == Product::Muster { api.members().await?.members } else { Vec::new() };
        let mut nodes = Vec::new();
        for node in target.agent_nodes() {
            let after = match target.product {
                Product::Muster => {
                    let member = members.iter().find(|member| member.node_id == node.id);
                    member.and_then(|member| member.connected_agents).unwrap_or_default() as u64
                }
                Product::Wazuh => wazuh_agents_on(api, &node.name).await?,
            };
            nodes.push(Share { node: node.name.clone(), before: node.agents, after });
        }
        Ok(Self::new(nodes, target.product))
    }

    fn new(nodes: Vec<Share>, product: Product) -> Self {
        let has_lost_most = nodes.iter().any(|share| share.after * 2 < share.before);
        let advice = "`muster cluster rebalance` spreads the agents that have several servers and move quickly.";
        Self { nodes, advice: (has_lost_most && product == Product::Muster).then_some(advice) }
    }
}

impl fmt::Display for RealAgents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.nodes.iter().all(|share| share.before == share.after) {
            return Ok(());
        }
        writeln!(f, "Connected real agents:")?;
        for Share { node, before, after } in &self.nodes {
            writeln!(f, "  - {node}: {after} now, {before} before the drill")?;
        }
        self.advice.iter().try_for_each(|advice| writeln!(f, "  {advice}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agents_left_on_one_node_are_reported_with_advice() {
        let text = |after: [u64; 2]| {
            let share = |(node, after): (&str, u64)| Share { node: node.to_owned(), before: 10, after };
            RealAgents::new(["a", "b"].into_iter().zip(after).map(share).collect(), Product::Muster).to_string()
        };
        let crowded = text([0, 20]);
        assert!(crowded.contains("b: 20 now, 10 before") && crowded.contains("muster cluster rebalance"), "{crowded}");
        assert!(!text([9, 11]).contains("rebalance"));
        assert_eq!(text([10, 10]), "");
    }
}
