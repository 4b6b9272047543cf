//! What the API of muster says about the managers, and what it does to them.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::agent::unique_number;
use crate::manager::Manager;
use crate::node::Node;
use crate::site::Site;
use crate::wait::until;

const OSSEC_CONF: &str = "etc/ossec.conf";
const BROKEN: &str = "<ossec_config><global><no_such_element>1</no_such_element></global></ossec_config>\n";

/// The user saves a file for each host and restarts the cluster, as the dashboard does.
pub(super) fn new_configuration(site: &mut Site) -> Result<()> {
    let (node, size) = (site.node(), 8_192 + unique_number());
    let block = format!("<ossec_config><global><memory_size>{size}</memory_size></global></ossec_config>\n");
    for manager in site.running() {
        let response = upload(node, manager, &block)?;
        ensure!(response["error"] == 0, "{response}");
    }
    let before = analysis_processes(site)?;
    node.request("PUT", "/cluster/restart", &[])?;
    // The agents keep their connections, and their events wait.
    let lines: Vec<_> = site.agents.iter().map(|agent| agent.log("alert")).collect::<Result<_>>()?;
    until("the end of the restarts", || node.command(&["cluster", "wait"]))?;
    let validation = node.request("GET", "/cluster/configuration/validation", &[]);
    validation.context("a node that has just restarted does not answer")?;
    let after = analysis_processes(site)?;
    ensure!(before.iter().zip(&after).all(|(before, after)| before != after), "{before:?} became {after:?}");
    let members = node.request("GET", "/v1/cluster/members", &[])?.to_string();
    ensure!(members.matches(r#""state":"restarted""#).count() == after.len(), "{members}");
    for manager in site.running() {
        // analysisd answers this from its memory.
        let path = format!("/cluster/{}/configuration/analysis/global", manager.host.name);
        let settings = node.request("GET", &path, &[])?;
        ensure!(settings["data"]["affected_items"][0]["global"]["memory_size"] == size, "{path}: {settings}");
    }
    until("the alerts of the lines that were written during the restarts", || {
        let missing = lines.iter().find(|line| site.alerts(|alert| alert["full_log"] == **line).is_empty());
        missing.map_or(Ok(()), |line| anyhow::bail!("no host has an alert about `{line}`"))
    })
}

/// The manager refuses the upload. If somebody writes the file on the host, no restart begins.
pub(super) fn broken_configuration(site: &mut Site) -> Result<()> {
    const ELEMENT: &str = "no_such_element";
    const QUORUM: &str = "the other nodes are needed for quorum";
    let (node, manager) = (site.node(), site.running().next().context("no host runs")?);
    let (before, config) = (analysis_processes(site)?, manager.host.read(OSSEC_CONF));
    let refused = upload(node, manager, BROKEN)?;
    ensure!(refused["error"] != 0 && manager.host.read(OSSEC_CONF) == config, "{refused}");

    fs::write(manager.host.path(OSSEC_CONF), format!("{config}{BROKEN}"))?;
    let validation = node.try_request("GET", "/cluster/configuration/validation", &[]);
    let restart = node.try_request("PUT", "/cluster/restart", &[]);
    let commands = [node.command(&["cluster", "check-config"]), node.command(&["cluster", "restart", "--managers"])];
    fs::write(manager.host.path(OSSEC_CONF), config)?;

    let (validation, restart) = (validation?, restart?);
    let names_the_element = |verdict: &Value| {
        let failure = &verdict["data"]["failed_items"][0];
        failure["error"]["code"] == 1908
            && failure["id"][0] == *manager.host.name
            && failure.to_string().contains(ELEMENT)
    };
    ensure!(names_the_element(&validation), "{validation}");
    // While a host is down, a restart is refused before any manager is asked.
    let restart_cause = if site.running().count() < site.managers.len() {
        ensure!(restart["detail"].to_string().contains(QUORUM), "{restart}");
        QUORUM
    } else {
        ensure!(names_the_element(&restart), "{restart}");
        ELEMENT
    };
    for (command, cause) in commands.iter().zip([ELEMENT, restart_cause]) {
        ensure!(command.as_ref().is_err_and(|error| error.to_string().contains(cause)), "{command:?}");
    }
    let members = node.request("GET", "/v1/cluster/members", &[])?.to_string();
    ensure!(!members.contains("restarting") && analysis_processes(site)? == before, "{members}");
    Ok(())
}

pub(super) fn status_and_log(site: &mut Site) -> Result<()> {
    let (node, manager) = (site.node(), site.running().next().context("no host runs")?);
    let read = |what: &str| node.request("GET", &format!("/cluster/{}/{what}", manager.host.name), &[]);
    for tag in ["wazuh-analysisd", "muster-raft"] {
        let lines = read(&format!("logs?tag={tag}"))?;
        ensure!(lines["data"]["total_affected_items"] != 0, "the log has no line of {tag}: {lines}");
    }
    let until_analysis_is = |expected: &str| {
        until(&format!("the state {expected}"), || {
            let states = read("status")?;
            ensure!(states["data"]["affected_items"][0]["wazuh-analysisd"] == expected, "{states}");
            Ok(())
        })
    };
    until_analysis_is("running")?;
    manager.host.machine()?.end(&manager.host.pid("wazuh-analysisd")?, "KILL")?;
    until_analysis_is("failed")?;
    manager.control("restart")?;
    until_analysis_is("running")
}

pub(super) fn scan_on_request(site: &mut Site) -> Result<()> {
    let scans = || {
        let logs = site.agents.iter().map(|agent| agent.host.read("logs/ossec.log"));
        logs.map(|log| log.matches("(6009)").count()).collect::<Vec<_>>()
    };
    for path in ["/syscheck", "/rootcheck"] {
        let before = until("the end of the first scans", || {
            Some(scans()).filter(|counts| !counts.contains(&0)).context("an agent has not scanned")
        })?;
        site.node().request("PUT", path, &[])?;
        until(&format!("a scan of each agent after PUT {path}"), || {
            let now = scans();
            ensure!(now.iter().zip(&before).all(|(now, before)| now > before), "{now:?} scans, before {before:?}");
            Ok(())
        })?;
    }
    let host = &site.running().next_back().context("no host runs")?.host;
    let scans = || host.read("logs/ossec.log").matches("(6009)").count();
    let before = scans();
    site.node().request("PUT", "/syscheck?agents_list=000", &[])?;
    until("a scan of the manager", || (scans() > before).then_some(()).context("its log has no new scan"))
}

/// Uploads the present `ossec.conf` of a manager with one more block.
fn upload(node: Node<'_>, manager: &Manager, block: &str) -> Result<Value> {
    let path = format!("/cluster/{}/configuration", manager.host.name);
    let body = format!("{}{block}", manager.host.read(OSSEC_CONF));
    node.try_request("PUT", &path, &["-H", "Content-Type: application/octet-stream", "--data-binary", &body])
}

fn analysis_processes(site: &Site) -> Result<Vec<String>> {
    site.running().map(|manager| manager.host.pid("wazuh-analysisd")).collect()
}
