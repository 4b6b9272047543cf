//! The requests that both muster and Wazuh get.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use crate::figures::Samples;
use crate::wire::{ApiResponse, Wire};

/// The requests, and the targets for their speed relative to Wazuh.
pub(super) const REQUESTS: [(&str, f64); 3] =
    [("GET /agents, first page", 50.0), ("GET /agents, all agents", 50.0), ("PUT /agents/restart", 10.0)];

/// Time from each of these requests to the last byte of its response.
pub(super) type ResponseTimes = [Duration; REQUESTS.len()];

/// Paths of the lists, their most items, and how often each one is timed. Without `wait_for_complete`, Wazuh gives up after 10 s.
const LISTS: [(&str, usize, usize); 2] =
    [("/agents", 500, 21), ("/agents?limit=100000&wait_for_complete=true", 100_000, 3)];

/// Returns the median time of each list. The first request is not timed.
pub(super) async fn time_lists(wire: &mut Wire, agents: usize) -> anyhow::Result<[Duration; 2]> {
    wire.get("/agents").await?.success()?;
    let mut medians = [Duration::ZERO; 2];
    for (median, (path, limit, count)) in medians.iter_mut().zip(LISTS) {
        let (mut times, mut last) = (Samples::default(), None);
        for _ in 0..count {
            let began = Instant::now();
            last = Some(wire.get(path).await?.success().context(path)?);
            times.add(began.elapsed());
        }
        // Wazuh and muster also list the manager itself.
        check_items(&last.context("a list is timed at least once")?, limit.min(agents + 1)).context(path)?;
        *median = times.percentile(50.0);
    }
    Ok(medians)
}

/// Restarts all agents. Returns the time of the response, and the command id of muster.
pub(super) async fn time_restart(wire: &mut Wire, agents: usize) -> anyhow::Result<(Duration, Option<u64>)> {
    let began = Instant::now();
    let response = wire.put("/agents/restart?wait_for_complete=true").await?.success()?;
    let time = began.elapsed();
    check_items(&response, agents).context("PUT /agents/restart")?;
    Ok((time, response.command))
}

fn check_items(response: &ApiResponse, expected: usize) -> anyhow::Result<()> {
    let items = response.json()?["data"]["affected_items"].as_array().context("the items are missing")?.len();
    ensure!(items == expected, "the response has {items} of {expected} agents");
    Ok(())
}
