//! Selects a percentage of agents, in the same way as `console/src/lib/sample.ts`.

use std::collections::BTreeSet;

use muster_control::AgentId;

use super::listing::Target;
use super::selection::SelectionArgs;
use crate::client::Client;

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
    let active = SelectionArgs::active().read_fields(client, Some("id")).await?;
    let active: BTreeSet<AgentId> = active.iter().filter_map(|agent| agent.value.id.as_ref()?.parse().ok()).collect();
    agents.retain(|agent| active.contains(&agent.id));
    anyhow::ensure!(
        !agents.is_empty(),
        "--percent includes only active agents, and none of the selected ones is active"
    );
    Ok(sample(&agents, percent))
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
