//! Restarts of managers, and the loss and return of a host.

use std::fs;

use anyhow::{Result, ensure};

use super::{alerts, responses};
use crate::agent::unique_number;
use crate::manager::GROUP;
use crate::migration;
use crate::node::Node;
use crate::rule::Rule;
use crate::site::{Server, Site};
use crate::wait::{for_all, until};

/// A database without an agent. modulesd deletes it after it has compared `global.db` with `client.keys`.
const ORPHAN: &str = "queue/db/999.db";

/// An agent would fill a new database again, so each database gets a row that only the test knows.
pub(super) fn restart_keeps_data(site: &mut Site) -> Result<()> {
    let key = format!("probe-{}", unique_number());
    for_all(site.running(), |manager| {
        for agent in &site.agents {
            manager.until_status(agent, "active")?;
            manager.host.query(&format!("{} sql INSERT INTO metadata VALUES ('{key}', 'kept')", agent.database()))?;
            manager.host.query(&format!("{} commit", agent.database()))?;
        }
        manager.host.write(ORPHAN, "wazuh", "640", "")?;
        manager.control("restart")?;
        until("the comparison by modulesd", || {
            ensure!(!fs::exists(manager.host.path(ORPHAN))?, "{ORPHAN} still exists");
            Ok(())
        })?;
        for agent in &site.agents {
            let rows = manager.select(&agent.database(), "value", &format!("metadata WHERE key = '{key}'"))?;
            ensure!(rows == ["kept"], "{} has lost the database of {}", manager.host.name, agent.name);
        }
        let groups = manager.select("global", "name", "`group` JOIN belongs ON id = id_group WHERE id_agent = 1")?;
        ensure!(groups == [GROUP], "the groups of the first agent on {} are {groups:?}", manager.host.name);
        Ok(())
    })?;
    alerts::labels_and_address(site)
}

pub(super) fn manager_check(site: &mut Site) -> Result<()> {
    site.running().try_for_each(|manager| Node(&manager.host).check_manager().map(drop))
}

/// Somebody adds a block for agents to `ossec.conf` again, and later removes it.
pub(super) fn remoted_takes_the_sockets(site: &mut Site) -> Result<()> {
    let (manager, node) = (&site.managers[0], Node(&site.managers[0].host));
    let (path, config) = (manager.host.path("etc/ossec.conf"), manager.host.read("etc/ossec.conf"));
    let block = "<ossec_config><remote><connection>secure</connection><port>2514</port></remote></ossec_config>\n";
    fs::write(&path, format!("{config}{block}"))?;
    manager.control("restart")?;
    until("a problem about remoted", || {
        let problems = node.request("GET", "/v1/problems", &[])?.to_string();
        ensure!(problems.contains("queue/alerts/ar") && problems.contains("remoted"), "{problems}");
        Ok(())
    })?;
    ensure!(node.check_manager().is_err(), "`muster manager check` passes");

    fs::write(&path, config)?;
    manager.control("restart")?;
    node.until_manager_check_passes()?;
    responses::local(site)
}

/// Kills all processes of the previous master, and waits until its agent has moved.
pub(crate) fn kill_first_host(site: &mut Site) -> Result<()> {
    let agent = &site.agents[0];
    ensure!(site.manager_of(agent)?.host.name == site.managers[0].host.name, "the first host has no agent");
    for manager in &site.managers[1..] {
        manager.until_status(agent, "active")?;
        let rows = manager.select(&agent.database(), "full_path", "fim_entry")?;
        ensure!(
            rows.is_empty(),
            "{} has rows of the agent already, so its move would prove nothing",
            manager.host.name
        );
    }
    site.managers[0].host.kill();
    site.manager_of(agent)?;
    site.running().try_for_each(|manager| Node(&manager.host).until_ready())
}

/// Starts the host that was killed, in the order of the service manager: muster, then the manager.
pub(crate) fn start_first_host(site: &mut Site) -> Result<()> {
    site.managers[0].host.boot()?;
    let manager = &site.managers[0];
    Node(&manager.host).start()?;
    manager.control("start")?;
    Node(&manager.host).until_ready()
}

/// A rule is added, and an agent enrolls, while the first host is down.
pub(super) fn catch_up(site: &mut Site) -> Result<()> {
    site.managers[0].host.kill();
    site.node().until_ready()?;
    let rule = Rule::upload(site)?;
    let agent = site.enroll(&format!("new-{}", unique_number()))?;
    start_first_host(site)?;
    rule.until_it_fires(site)?;
    site.managers[0].until_status(&agent, "never_connected")
}

/// Wazuh has to know what was added with muster: the last agent, its id, and a rule.
pub(super) fn way_back(site: &mut Site) -> Result<()> {
    let rule = Rule::upload(site)?;
    rule.until_it_fires(site)?;
    let last = site.enroll(&format!("last-{}", unique_number()))?;
    site.node().command(&["agents", "remove", &last.name, "--yes"])?;
    migration::to_wazuh(&site.managers)?;
    site.server = Server::Remoted;
    // Wazuh knows a renamed agent under the name with which it has enrolled.
    for agent in &mut site.agents {
        agent.name.clone_from(&agent.host.name);
    }
    for agent in &site.agents {
        site.managers[0].until_status(agent, "active")?;
    }
    rule.until_it_fires(site)?;
    responses::local(site)?;
    let next = site.enroll(&format!("next-{}", unique_number()))?;
    ensure!(next.id > last.id, "authd has assigned the id {} after {}", next.id, last.id);
    Ok(())
}
