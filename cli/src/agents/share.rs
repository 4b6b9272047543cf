//! Selects a percentage of agents, in the same way as `console/src/lib/sample.ts`.

use std::collections::BTreeSet;

use muster_api::wazuh::agents::ListAgents;
use muster_control::AgentId;

use super::listing::Target;
use crate::client::{Client, MAX_LIMIT, items};

/// Parses a percentage such as `10` or `2.5%`.
pub(super) fn percentage(text: &str) -> Result<f64, String> {
    let number = text.trim().trim_end_matches('%').trim_end().parse::<f64>().ok();
    let percent = number.filter(|percent| *percent > 0.0 && *percent <= 100.0);
    percent.ok_or_else(|| "expected a percentage above 0 and up to 100".to_owned())
}

/// Returns this percentage of the agents. Below 100, it takes only active ones: others would make the part smaller.
///
/// # Errors
/// Fails if the cluster is unreachable, or if none of the agents is active.
pub(super) async fn of(client: &mut Client, mut agents: Vec<Target>, percent: f64) -> anyhow::Result<Vec<Target>> {
    if percent >= 100.0 {
        return Ok(agents);
    }
    let active = active_agents(client).await?;
    agents.retain(|agent| active.contains(&agent.id));
    anyhow::ensure!(!agents.is_empty(), "--percent takes only active agents, and no such agent matches");
    Ok(sample(&agents, percent))
}

async fn active_agents(client: &mut Client) -> anyhow::Result<BTreeSet<AgentId>> {
    let mut active: BTreeSet<AgentId> = BTreeSet::new();
    loop {
        let query = format!("status=active;id>{}", active.last().map_or(0, |id| id.get()));
        let request = ListAgents::request().with_parameter("q", query).with_parameter("select", "id");
        let page = items::affected(client.send(request.with_parameter("limit", MAX_LIMIT)).await?)?;
        for agent in &page {
            active.insert(Target::of(agent)?.id);
        }
        if page.len() < MAX_LIMIT as usize {
            return Ok(active);
        }
    }
}

/// Returns this percentage of the items, at least one, evenly spread over the list.
fn sample<T: Clone>(items: &[T], percent: f64) -> Vec<T> {
    let size = ((items.len() as f64 * percent / 100.0).round() as usize).max(1).min(items.len());
    (0..size).map(|index| items[index * items.len() / size].clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_is_spread_evenly_and_not_empty() {
        let items: Vec<u32> = (0..10).collect();
        assert_eq!(sample(&items, 25.0), [0, 3, 6]);
        assert_eq!(sample(&items, 0.1), [0]);
        assert_eq!(sample(&items, 99.0), items);
        assert!(sample(&items[..0], 50.0).is_empty());
    }

    #[test]
    fn a_percentage_is_above_0_and_at_most_100() {
        assert_eq!(["10", "2.5%", " 100 % "].map(percentage), [Ok(10.0), Ok(2.5), Ok(100.0)]);
        for text in ["", "0", "101", "-5", "NaN", "ten"] {
            assert!(percentage(text).is_err(), "{text}");
        }
    }
}
