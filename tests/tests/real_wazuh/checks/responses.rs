//! Active responses that rules trigger, and restarts of agents.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::alerts::until_described;
use crate::agent::{Agent, probe_line};
use crate::node::Node;
use crate::site::Site;
use crate::wait::{throughout, until};

/// Time after the last expected response in which a further one would arrive.
const QUIET_TIME: Duration = Duration::from_secs(2);

pub(super) fn local(site: &mut Site) -> Result<()> {
    block(site, "block-local", |source, agent| source.id == agent.id)
}

/// With several hosts, most events come from another host than that of the named agent.
pub(super) fn named_agent(site: &mut Site) -> Result<()> {
    let target = site.manager_of(&site.agents[0])?.host.address();
    let is_elsewhere = |agent: &Agent| agent.server().is_ok_and(|server| server != target);
    ensure!(site.managers.len() == 1 || site.agents.iter().any(is_elsewhere), "all agents are on one host");
    block(site, "block-first", |_, agent| agent.id == "001")
}

pub(super) fn all_agents(site: &mut Site) -> Result<()> {
    block(site, "block-all", |_, _| true)
}

/// Stops and kills a node while its manager runs. analysisd stays connected to the socket of the first process.
///
/// The event comes from the manager itself, and the target is on another host, because a stopping node moves its agents.
pub(crate) fn first_response_after_stop(site: &mut Site) -> Result<()> {
    let agent = &site.agents[0];
    let server = site.manager_of(agent)?.host.address();
    let manager = site.running().rfind(|manager| manager.host.address() != server).context("only one host runs")?;
    let block_once = || {
        manager.until_status(agent, "active")?;
        let line = probe_line("block-first");
        manager.log(&line)?;
        let check_count = || {
            let count = agent.blocks(&line);
            ensure!(count == 1, "{} has {count} responses to `{line}` of {}", agent.name, manager.host.name);
            Ok(())
        };
        until("the response", check_count)?;
        throughout(QUIET_TIME, check_count)
    };
    until_response_is_known(agent)?;
    block_once().context("before the stop")?;
    let node = Node(&manager.host);
    for signal in ["TERM", "KILL"] {
        node.end(signal)?;
        node.start()?;
        node.until_ready()?;
        block_once().with_context(|| format!("after SIG{signal}"))?;
    }
    node.until_manager_check_passes()
}

fn until_response_is_known(agent: &Agent) -> Result<()> {
    until(&format!("the response in ar.conf of {}", agent.name), || {
        agent.host.read("etc/shared/ar.conf").contains("block.sh").then_some(()).context("it is missing")
    })
}

/// Each agent logs one line. Its targets must execute the response once, and the other agents not at all.
fn block(site: &Site, kind: &str, is_target: fn(&Agent, &Agent) -> bool) -> Result<()> {
    for agent in &site.agents {
        until_described(site, agent)?;
        until_response_is_known(agent)?;
    }
    let lines = site.agents.iter().map(|agent| agent.log(kind)).collect::<Result<Vec<_>>>()?;
    let check_counts = || {
        for (source, line) in site.agents.iter().zip(&lines) {
            for agent in &site.agents {
                let (count, expected) = (agent.blocks(line), usize::from(is_target(source, agent)));
                ensure!(count == expected, "{} has {count} responses to `{line}` of {}", agent.name, source.name);
            }
        }
        Ok(())
    };
    until("the responses", check_counts)?;
    throughout(QUIET_TIME, check_counts)
}

pub(super) fn restart(site: &mut Site) -> Result<()> {
    let starts = |agent: &Agent| agent.host.read("logs/ossec.log").matches("wazuh-agentd: INFO: Started").count();
    let before: Vec<_> = site.agents.iter().map(starts).collect();
    let ids: Vec<_> = site.agents.iter().map(|agent| agent.id.as_str()).collect();
    let node = site.node();
    node.request("PUT", &format!("/agents/restart?agents_list={}", ids.join(",")), &[])?;
    let newest = node.request("GET", "/v1/commands?triggered=false&limit=1", &[])?;
    let path = format!("/v1/commands/{}", newest["commands"][0]["id"]);
    until("the confirmation of each restart", || {
        std::thread::sleep(Duration::from_secs(1)); // each request includes a login
        let command = node.request("GET", &path, &[])?;
        let deliveries = command["deliveries"].as_array().context("no deliveries")?;
        let confirmed = deliveries.iter().filter(|delivery| delivery["stage"] == "confirmed");
        ensure!(confirmed.count() == ids.len(), "{command}");
        Ok(())
    })?;
    for (agent, before) in site.agents.iter().zip(before) {
        until(&format!("one restart of {}", agent.name), || {
            ensure!(starts(agent) == before + 1, "it has restarted {} times", starts(agent) - before);
            // This daemon starts last.
            agent.host.pid("wazuh-modulesd")
        })?;
        until_described(site, agent)?;
    }
    Ok(())
}
