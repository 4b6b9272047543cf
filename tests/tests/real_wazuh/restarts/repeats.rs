//! When muster sends a restart again: it must repeat one that the network has lost, and never one that the agent is still
//! carrying out.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use muster_tests::until;

use super::fleet::{DEADLINE, Fleet, Order, Route};
use crate::inputs;
use crate::report::note;
use crate::wait::until_within;

/// Daemons that the older script stops before `wazuh-agentd`. It waits at least 30 s for each.
const STOPPED_FIRST: [&str; 3] = ["wazuh-modulesd", "wazuh-logcollector", "wazuh-syscheckd"];

/// Shortest time in which the slow proof shows that a restart was lost.
const SLOW_PROOF: Duration = Duration::from_secs(70);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wazuh: make real-wazuh"]
async fn restarts_with_hung_daemons_run_once() -> Result<()> {
    let mut fleet = Fleet::start(1, &[Route::Direct]).await?;
    let result = restart_with_hung_daemons(&fleet).await;
    fleet.finish(result)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wazuh: make real-wazuh"]
async fn restarts_lost_over_tcp_run_once() -> Result<()> {
    let mut fleet = Fleet::start(1, &[Route::Direct]).await?;
    let result = lose_restart_over_tcp(&fleet).await;
    fleet.finish(result)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wazuh: make real-wazuh"]
async fn restarts_lost_over_udp_run_once() -> Result<()> {
    let mut fleet = Fleet::start(1, &[Route::Udp]).await?;
    let result = lose_restart_over_udp(&fleet).await;
    fleet.finish(result)
}

async fn restart_with_hung_daemons(fleet: &Fleet) -> Result<()> {
    let agent = &fleet.agents[0];
    agent.replace_control_script(&inputs::older_control_script()?)?;
    STOPPED_FIRST.into_iter().try_for_each(|daemon| agent.freeze(daemon))?;
    let began = Instant::now();
    let order = fleet.order_restart(fleet.cluster.any()).await?;
    let took = check_one_restart(fleet, &order, 1).await? - began;
    ensure!(took > SLOW_PROOF, "the agent restarted after {took:.0?}, so its script is not an older one");
    note(&format!("with three hung daemons and an older stop script: one restart, confirmed after {took:.0?}"));
    Ok(())
}

/// The agent's next write gets a reset, as from a NAT router that has forgotten the connection, so the restart never arrives.
async fn lose_restart_over_tcp(fleet: &Fleet) -> Result<()> {
    let port = fleet.agents[0].tcp_port()?;
    let order = lose_restart(fleet).await?;
    let incoming = format!("tcp dport {port} tcp flags & rst == 0 drop");
    fleet.filter_agent(0, &incoming, &format!("tcp sport {port} reject with tcp reset"))?;
    let began = Instant::now();
    let took = check_one_restart(fleet, &order, 2).await? - began;
    ensure!(took < SLOW_PROOF, "the message numbers did not prove the loss: it took {took:.0?}");
    note(&format!("a restart that TCP has lost: one restart, confirmed {took:.0?} after the connection broke"));
    Ok(())
}

async fn lose_restart_over_udp(fleet: &Fleet) -> Result<()> {
    let order = lose_restart(fleet).await?;
    // The node writes just after the commit. A later request of the same node shows that it has done so.
    let reply = fleet.cluster.any().get(&format!("/agents/{}/stats/agent", fleet.agents[0].id())).await;
    ensure!(!reply.is_ok_and(|reply| reply.is_success()), "the line still carries requests");
    fleet.filter_agent(0, "", "")?;
    let began = Instant::now();
    let took = check_one_restart(fleet, &order, 2).await? - began;
    note(&format!("a restart that UDP has lost: one restart, confirmed after {took:.0?}"));
    Ok(())
}

/// Orders a restart whose probe succeeds, and returns when the node may write the restart to a line that drops it.
async fn lose_restart(fleet: &Fleet) -> Result<Order> {
    let agent = &fleet.agents[0];
    let earlier_requests = agent.state_requests();
    // The reply to the probe waits in the agent, which sends it again, until the line drops the other direction.
    fleet.filter_agent(0, "", "th dport 1514 drop")?;
    let order = fleet.order_restart(fleet.cluster.any()).await?;
    until_within("the probe reaches the agent", DEADLINE, || {
        ensure!(agent.state_requests() > earlier_requests, "it has read no new request");
        Ok(())
    })?;
    // Empty TCP segments pass, so that the agent gets the acknowledgements for its own messages.
    fleet.filter_agent(0, "th sport 1514 meta length > 80 drop", "")?;
    until("the send permit of the restart", DEADLINE, async || {
        let delivery = fleet.cluster.any().deliveries(order.command).await.remove(0);
        if delivery.stage == "sent" { Ok(()) } else { Err(format!("{delivery:?}")) }
    })
    .await;
    Ok(order)
}

/// Checks the agent's log for exactly one restart, and returns the time of the confirmation.
async fn check_one_restart(fleet: &Fleet, order: &Order, attempts: u32) -> Result<Instant> {
    let delivery = fleet.until_final(order).await?.remove(0);
    let confirmed = Instant::now();
    fleet.check_no_late_restart(order).await?;
    ensure!(delivery.stage == "confirmed" && delivery.attempts == attempts, "{delivery:?}");
    ensure!(fleet.restarts_since(order)? == [1], "the agent's log shows no restart");
    Ok(confirmed)
}
