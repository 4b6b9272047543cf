//! Tests with a real Wazuh manager and real agents: `make real-wazuh MANAGER=DIR AGENT=DIR`.
//!
//! The tests copy both installations, and give each copy its own configuration, network and processes. The same checks
//! run with remoted and with muster, so a check that passes with remoted expects only what Wazuh does.

mod agent;
mod balancer;
mod checks;
mod client;
mod events;
mod flood;
mod full_disk;
mod inputs;
mod installation;
#[path = "../../../http/tests/api/support/layout.rs"]
mod layout;
mod load;
mod machine;
mod manager;
mod migration;
mod node;
mod operations;
mod platforms;
mod report;
mod restarts;
mod role_mappings;
mod router;
mod rule;
mod site;
mod staging;
mod wait;
mod windows;

use anyhow::{Result, ensure};

use crate::agent::Agent;
use crate::checks::{
    AFTER_RETURN, COMMON, OF_ALL_NODES, OF_CLONES, OF_DAEMONS, OF_MUSTER, OF_ONE_NODE, WITHOUT_QUORUM,
};
use crate::operations::variants;
use crate::report::{Check, Report};
use crate::site::{Server, Site};

const START: &str = "the manager starts, and agents enroll and connect";

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn one_host_with_remoted() -> Result<()> {
    one_host("remoted", Server::Remoted, COMMON)
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn one_host_with_muster() -> Result<()> {
    one_host("muster", Server::Muster, &[COMMON, OF_MUSTER, OF_ONE_NODE].concat())
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn three_hosts_work_before_and_after_a_kill() -> Result<()> {
    let (mut report, checks) = (Report::default(), [COMMON, OF_MUSTER].concat());
    if is_any_selected(&checks) || is_any_selected(AFTER_RETURN) {
        let Some(mut site) = start(&mut report, "3 hosts", Server::Muster, 3, Agent::start)? else {
            return report.finish();
        };
        report.run("3 hosts", &mut site, &checks);
        if report.step("1 killed", "the agent of the killed host moves", &mut site, checks::kill_first_host).is_some() {
            report.run("1 killed", &mut site, &checks);
            if is_any_selected(AFTER_RETURN)
                && report.step("3 hosts", "the killed host starts again", &mut site, checks::start_first_host).is_some()
            {
                report.run("3 hosts", &mut site, AFTER_RETURN);
            }
        }
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn three_hosts_restart_and_move_agents() -> Result<()> {
    let mut report = Report::default();
    if is_any_selected(OF_ALL_NODES)
        && let Some(mut site) = start(&mut report, "3 hosts", Server::Muster, 3, Agent::start)?
    {
        report.run("3 hosts", &mut site, OF_ALL_NODES);
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn three_hosts_lose_their_quorum() -> Result<()> {
    let mut report = Report::default();
    if is_any_selected(WITHOUT_QUORUM)
        && let Some(mut site) = start(&mut report, "3 hosts", Server::Muster, 3, Agent::start)?
    {
        report.run("3 hosts", &mut site, WITHOUT_QUORUM);
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn stopped_daemons_of_agents_are_noticed() -> Result<()> {
    let mut report = Report::default();
    if is_any_selected(OF_DAEMONS)
        && let Some(mut site) = start(&mut report, "3 hosts", Server::Muster, 3, Agent::reload_for_new_files)?
        && report.step("3 hosts", "agents load the files of a group", &mut site, checks::start_in_one_group).is_some()
    {
        report.run("3 hosts", &mut site, OF_DAEMONS);
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn clones_settle_behind_haproxy() -> Result<()> {
    let mut report = Report::default();
    if is_any_selected(OF_CLONES)
        && let Some(mut site) = start(&mut report, "3 hosts", Server::Muster, 3, |_| Ok(()))?
        && report.step("3 hosts", "HAProxy starts", &mut site, checks::start_balancer).is_some()
    {
        report.run("3 hosts", &mut site, OF_CLONES);
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn operations_have_the_results_of_wazuh() -> Result<()> {
    const SEND: &str = "each operation of the API gets a response";
    const COMPARE: &str = "all differences from Wazuh are documented";
    let (mut report, mut of_wazuh) = (Report::default(), None);
    if !inputs::is_selected(COMPARE) {
        return report.finish();
    }
    for (column, server) in [("remoted", Server::Remoted), ("muster", Server::Muster)] {
        let Some(mut site) = start(&mut report, column, server, 1, Agent::start)? else { break };
        let Some(results) = report.step(column, SEND, &mut site, operations::send_all) else { break };
        if let Some(of_wazuh) = of_wazuh.replace(results.clone()) {
            report.step(column, COMPARE, &mut site, |_| operations::compare(&of_wazuh, &results));
        }
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn operations_match_for_all_values_and_callers() -> Result<()> {
    const SEND: &str = "each value and caller gets a response";
    const COMPARE: &str = "all differences in values and callers are documented";
    let mut report = Report::default();
    if !inputs::is_selected(COMPARE) {
        return report.finish();
    }
    let mut results =
        wait::for_all([("remoted", Server::Remoted, 1), ("3 hosts", Server::Muster, 3)], |(column, server, hosts)| {
            let (mut report, mut site) = (Report::default(), Site::install(server, hosts)?);
            let shapes = report.step(column, SEND, &mut site, |site| {
                variants::raise_rate_limit(site)?;
                site.start()?;
                site.agents[0].start()?;
                variants::send_all(site)
            });
            report.finish().map(|()| (site, shapes.unwrap_or_default()))
        })?;
    if let [(_, of_wazuh), (site, of_muster)] = &mut results[..] {
        report.step("3 hosts", COMPARE, site, |_| variants::compare(of_wazuh, of_muster));
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn operations_accept_unusual_bodies() -> Result<()> {
    let checks: [Check; 1] = [("the API accepts unusual bodies", operations::send_unusual_bodies)];
    one_host("remoted", Server::Remoted, &checks)?;
    one_host("muster", Server::Muster, &checks)
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn role_mappings_give_the_roles_of_wazuh() -> Result<()> {
    let mut report = Report::default();
    let checks: [Check; 1] = [("role mappings differ only as the import says", role_mappings::compare)];
    if is_any_selected(&checks) {
        report.run("remoted", &mut Site::install(Server::Remoted, 1)?, &checks);
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn events_survive_a_restart_of_analysisd() -> Result<()> {
    const RESTART: &str = "a restart of analysisd loses only the events inside it";
    const HANG: &str = "a restart after a hang loses no more than with remoted";
    let (mut report, mut lost_with_remoted) = (Report::default(), None);
    if !inputs::is_selected(RESTART) && !inputs::is_selected(HANG) {
        return report.finish();
    }
    for (column, server) in [("remoted", Server::Remoted), ("muster", Server::Muster)] {
        let Some(mut site) = start(&mut report, column, server, 1, Agent::start_without_modules)? else { continue };
        if inputs::is_selected(RESTART) {
            report.step(column, RESTART, &mut site, |site| events::restart(site, column));
        }
        if inputs::is_selected(HANG) {
            report.step(column, HANG, &mut site, |site| {
                let lost = events::restart_after_hang(site, column)?;
                if server == Server::Remoted {
                    lost_with_remoted = Some(lost);
                }
                ensure!(Some(lost) <= lost_with_remoted, "{lost} events are lost, with remoted {lost_with_remoted:?}");
                Ok(())
            });
        }
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn events_survive_an_outage_and_a_kill() -> Result<()> {
    let mut report = Report::default();
    let checks: [Check; 1] = [("an outage and kill -9 of the node lose no waiting event", events::outage)];
    if is_any_selected(&checks)
        && let Some(mut site) = start(&mut report, "muster", Server::Muster, 1, Agent::start_without_modules)?
    {
        report.run("muster", &mut site, &checks);
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn flood_does_not_delay_a_quiet_agent() -> Result<()> {
    let mut report = Report::default();
    let checks: [Check; 1] = [("alerts of a quiet agent pass a flood", flood::beside_a_quiet_agent)];
    if is_any_selected(&checks)
        && let Some(mut site) = start(&mut report, "muster", Server::Muster, 1, Agent::start_without_modules)?
    {
        report.run("muster", &mut site, &checks);
    }
    report.finish()
}

#[test]
#[ignore = "needs Wazuh: make real-wazuh"]
fn full_disk_and_stopped_node_lose_little() -> Result<()> {
    let mut report = Report::default();
    let checks: [Check; 2] = [
        ("a full disk loses at most 10 s of alerts", full_disk::fill_and_free),
        ("a stop or crash of the node loses no later response", checks::first_response_after_stop),
    ];
    if is_any_selected(&checks) {
        let mut site = Site::install(Server::Muster, 3)?;
        let started = report.step("3 hosts", START, &mut site, |site| {
            full_disk::mount_small_disk(site)?;
            site.start()?;
            site.agents[0].start()
        });
        if started.is_some() {
            report.run("3 hosts", &mut site, &checks);
        }
    }
    report.finish()
}

fn one_host(column: &str, server: Server, checks: &[Check]) -> Result<()> {
    let mut report = Report::default();
    if (is_any_selected(checks) || inputs::is_selected(START))
        && let Some(mut site) = start(&mut report, column, server, 1, Agent::start)?
    {
        report.run(column, &mut site, checks);
    }
    report.finish()
}

/// Returns a site whose managers run, after `start_agent` for each agent, or `None` after a failure that the report has.
fn start(
    report: &mut Report,
    column: &str,
    server: Server,
    hosts: u8,
    start_agent: fn(&Agent) -> Result<()>,
) -> Result<Option<Site>> {
    let mut site = Site::install(server, hosts)?;
    let started = report.step(column, START, &mut site, |site| {
        site.start()?;
        wait::for_all(&site.agents, start_agent)
    });
    Ok(started.map(|_| site))
}

fn is_any_selected(checks: &[Check]) -> bool {
    checks.iter().any(|(name, _)| inputs::is_selected(name))
}
