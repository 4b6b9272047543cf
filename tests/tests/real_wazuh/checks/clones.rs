//! Two idle machines with one key. Behind HAProxy without the PROXY protocol, they also have one address.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use crate::agent::{Agent, FAST_RETRIES};
use crate::balancer;
use crate::report::note;
use crate::site::Site;
use crate::wait::{for_all, throughout, until};

/// Time after the start from which no machine gets the key any more.
const SETTLE_WITHIN: Duration = Duration::from_secs(60);

/// Time for which the clones run. It is longer than all windows and delays of a contest together.
const WATCH_FOR: Duration = Duration::from_secs(180);

/// Starts HAProxy on the machine of the last agent, which itself does not run.
pub(crate) fn start_balancer(site: &mut Site) -> Result<()> {
    let host = &site.agents[2].host;
    let config = balancer::config(site.managers.iter().map(|manager| manager.host.address()));
    balancer::start(host.machine()?, &host.path("../haproxy.cfg"), &config)
}

pub(super) fn with_default_retries(site: &mut Site) -> Result<()> {
    settle(site, &site.agents[0], "", "default retries")
}

pub(super) fn with_fast_retries(site: &mut Site) -> Result<()> {
    settle(site, &site.agents[1], FAST_RETRIES, "fast retries")
}

/// Copies an agent that has run before, starts both at once, and checks that one of them keeps the key.
fn settle(site: &Site, original: &Agent, retries: &str, case: &str) -> Result<()> {
    let server = format!("<server><address>{}</address>{retries}</server>", site.agents[2].host.address());
    let clone = site.clone_agent(original)?;
    let both = [original, &clone];
    for agent in both {
        agent.make_idle(&server)?;
        agent.host.write("logs/ossec.log", "wazuh", "660", "")?;
    }
    let count = |text: &str| both.iter().map(|agent| agent.host.read("logs/ossec.log").matches(text).count()).sum();

    let (began, mut acks, mut last_ack) = (Instant::now(), 0_usize, Duration::ZERO);
    for_all(both, |agent| agent.host.control("start"))?;
    throughout(WATCH_FOR, || {
        let now = count("(4102)");
        if now != acks {
            (acks, last_ack) = (now, began.elapsed());
        }
        Ok(())
    })?;
    let connections: usize = count("Trying to connect to server");
    note(&format!(
        "clones with {case}: {connections} connections in {:.0?}; {acks} got an ack, the last within {last_ack:.0?}",
        began.elapsed()
    ));
    ensure!(last_ack <= SETTLE_WITHIN, "the key still changes hands after {last_ack:.0?}");

    let owners: Vec<_> = both.into_iter().filter(|agent| agent.server().is_ok()).collect();
    ensure!(owners.len() == 1, "{} machines are connected", owners.len());
    site.alert(owners[0], "plain")?;
    until("the problem about the key", || {
        let problems = site.node().command(&["problems"])?;
        ensure!(
            problems.lines().any(|line| line.contains("key_conflict") && line.contains(&original.name)),
            "{problems}"
        );
        Ok(())
    })?;
    original.host.control("stop")
}
