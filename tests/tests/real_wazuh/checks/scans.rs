//! Results of scans, on the host to which the agent is connected.
//!
//! Files and policy results do not change after the first scan. So the agent sends them only if the requests of
//! analysisd reach it.

use std::thread;

use anyhow::{Context, Result, ensure};

use crate::agent::{Agent, WATCHED_FILES, unique_number};
use crate::router::{DELTAS, SYNCHRONIZATION, Table};
use crate::site::Site;
use crate::wait::{for_all, until};

/// Numbers in the unions of the router's messages.
const STATE: u8 = 1;
const ADDRESS_STATE: u8 = 3;
const INTERFACE_DELTA: u8 = 1;
const OPERATING_SYSTEM_DELTA: u8 = 4;

pub(super) fn file_integrity(site: &mut Site) -> Result<()> {
    until_files(site)
}

fn until_files(site: &Site) -> Result<()> {
    until_rows(site, "full_path", "fim_entry", |agent| WATCHED_FILES.map(|file| agent.host.path(file)).into())
}

pub(super) fn configuration_assessment(site: &mut Site) -> Result<()> {
    until_rows(site, "id || ' ' || result", "sca_check", |_| vec!["90001 passed".into(), "90002 failed".into()])
}

pub(super) fn inventory_rows(site: &mut Site) -> Result<()> {
    until_rows(site, "hostname", "sys_osinfo", |agent| vec![agent.host.name.clone()])?;
    until_rows(site, "address", "sys_netaddr WHERE proto = 'ipv4'", |agent| vec![agent.host.address().to_string()])
}

/// Reads the results through the API while one agent moves, and then while all nodes restart.
pub(super) fn results_after_moves(site: &mut Site) -> Result<()> {
    let site = &*site;
    let paths = |agent: &Agent| {
        ["syscheck/{}", "sca/{}", "syscollector/{}/os", "syscollector/{}/netaddr"]
            .map(|path| format!("/{}", path.replace("{}", &agent.id)))
    };
    // Returns the number of results, and whether they come with a notice.
    let read = |path: &String| -> Result<(u64, bool)> {
        let body = site.node().try_request("GET", path, &[])?;
        let count = body["data"]["total_affected_items"].as_u64().with_context(|| body.to_string())?;
        Ok((count, body["error"] != 0 || body["warnings"].is_array()))
    };
    let paths: Vec<_> = site.agents.iter().flat_map(paths).collect();
    let complete = |path| {
        until(&format!("results in {path}"), || {
            let (count, has_notice) = read(path)?;
            ensure!(count > 0 && !has_notice, "it has {count}, or a notice");
            Ok(count)
        })
    };
    until_files(site)?;
    let before: Vec<u64> = paths.iter().map(complete).collect::<Result<_>>()?;
    let first = site.manager_of(&site.agents[0])?.host.name.as_str();
    let mut notices = 0;
    for commands in [
        &[&["cluster", "drain", "--node", first][..], &["cluster", "drain", "--node", first, "--undo"]][..],
        &[&["cluster", "restart"]],
    ] {
        thread::scope(|scope| {
            let moves = scope.spawn(|| commands.iter().try_for_each(|command| site.node().command(command).map(drop)));
            let mut is_last_round = false;
            while !std::mem::replace(&mut is_last_round, moves.is_finished()) {
                for (path, before) in paths.iter().zip(&before) {
                    // An error, such as that of a node that restarts, misleads nobody.
                    let Ok((count, has_notice)) = read(path) else { continue };
                    ensure!(count >= *before || has_notice, "{path} has {count} of {before} results, without a notice");
                    notices += usize::from(has_notice);
                }
            }
            moves.join().expect("the commands do not panic")
        })?;
    }
    ensure!(notices > 0, "no response had a notice, so the run proves nothing");
    paths.iter().try_for_each(|path| complete(path).map(drop))
}

fn until_rows(site: &Site, expression: &str, from: &str, expected: impl Fn(&Agent) -> Vec<String>) -> Result<()> {
    for agent in &site.agents {
        let manager = site.manager_of(agent)?;
        until(&format!("the rows of {} in {from} on {}", agent.name, manager.host.name), || {
            let rows = manager.select(&agent.database(), expression, from)?;
            ensure!(rows == expected(agent), "it has {rows:?}");
            Ok(())
        })?;
    }
    Ok(())
}

/// The address never changes, so it arrives only by the synchronization. A new network interface is a delta. So is the
/// operating system in each scan, and a new host may never get it by the synchronization.
pub(super) fn router(site: &mut Site) -> Result<()> {
    let check = |agent: &Agent| {
        until_published(site, agent, SYNCHRONIZATION, |message| {
            let state = message.table(2).filter(|_| message.byte(1) == Some(STATE))?;
            Some(state.byte(0)? == ADDRESS_STATE && state.table(1)?.text(0)? == agent.host.address().to_string())
        })?;
        let name = format!("probe{}", unique_number());
        agent.host.machine()?.run("ip", &["link", "add", &name, "type", "bridge"])?;
        until_published(site, agent, DELTAS, |message| {
            let interface = message.table(2).filter(|_| message.byte(1) == Some(INTERFACE_DELTA))?;
            Some(interface.text(1)? == name && message.text(3)? == "INSERTED")
        })?;
        until_published(site, agent, DELTAS, |message| {
            let system = message.table(2).filter(|_| message.byte(1) == Some(OPERATING_SYSTEM_DELTA))?;
            Some(system.text(1)? == agent.host.name)
        })
    };
    for_all(&site.agents, check).map(drop)
}

fn until_published(site: &Site, agent: &Agent, topic: &str, matches: impl Fn(Table) -> Option<bool>) -> Result<()> {
    let manager = site.manager_of(agent)?;
    let [id, address, name, version] = until(&format!("{topic} of {} on {}", agent.name, manager.host.name), || {
        let messages = manager.router.messages(topic);
        let mut tables = messages.iter().filter_map(|bytes| Table::root(bytes));
        let found = tables.rfind(|message| matches(*message) == Some(true));
        let about = found.with_context(|| format!("none of {} messages matches", messages.len()))?.table(0);
        Ok([0, 1, 2, 3].map(|slot| about.and_then(|about| about.text(slot)).unwrap_or_default().to_owned()))
    })?;
    let expected = agent.host.run("wazuh-control", &["info", "-v"])?;
    ensure!(
        id == agent.id
            && address == agent.host.address().to_string()
            && name == agent.name
            && version == expected.trim(),
        "the message in {topic} describes {} as {id}, {address}, {name}, {version}",
        agent.name
    );
    Ok(())
}
