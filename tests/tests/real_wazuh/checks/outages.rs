//! What the last host does while two of three are off.

use anyhow::{Context, Result, ensure};

use super::{hosts, responses};
use crate::node::Node;
use crate::site::Site;
use crate::wait::until;

/// The first agent is stopped before the outage, so the cluster has it as disconnected. It starts after the reboot of the
/// last host.
pub(super) fn blocks_without_a_quorum(site: &mut Site) -> Result<()> {
    responses::local(site)?;
    let commands = |site: &Site| {
        let total = site.node().request("GET", "/v1/commands?triggered=true&limit=1", &[])?["total"].as_u64();
        total.context("the list has no total")
    };
    let recorded = commands(site)?;
    site.agents[0].host.control("stop")?;
    site.managers[2].until_status(&site.agents[0], "disconnected")?;
    site.managers[..2].iter_mut().for_each(|manager| manager.host.kill());
    let stopped = site.agents.remove(0);
    let result = block_on_all_agents(site);
    site.agents.insert(0, stopped);
    result.context("before the reboot")?;

    site.managers[2].host.kill();
    site.managers[2].host.boot()?;
    Node(&site.managers[2].host).start()?;
    // The service manager starts the manager when the node has opened its ports.
    site.agents[0].start()?;
    site.managers[2].control("start")?;
    block_on_all_agents(site).context("after the reboot")?;

    let blocks = |site: &Site| site.agents.iter().map(|agent| agent.blocks("block-")).collect::<Vec<_>>();
    let before = blocks(site);
    hosts::start_first_host(site)?;
    until("the records of the responses", || {
        // The reboot has lost the earlier records.
        ensure!(commands(site)? >= recorded + 2, "they are missing");
        Ok(())
    })?;
    ensure!(blocks(site) == before, "a response has run again: {:?}, before: {before:?}", blocks(site));
    Ok(())
}

/// Each agent causes one response for itself, and one for all agents.
fn block_on_all_agents(site: &mut Site) -> Result<()> {
    for agent in &site.agents {
        site.manager_of(agent)?.until_status(agent, "active")?;
    }
    responses::local(site)?;
    responses::all_agents(site)
}
