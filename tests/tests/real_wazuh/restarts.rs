//! Restarts on slow and broken networks. The agents' own logs and processes show what happened, and the deliveries have
//! to agree with them. The tests need no manager.

mod endpoint;
mod fleet;
mod race;
mod repeats;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use self::endpoint::Endpoint;
use self::fleet::{DEADLINE, Fleet, Route};
use crate::report::note;
use crate::wait::{throughout, until_within};

/// Size of a file that occupies the slow line for longer than an agent has to prove a restart.
const LARGE_FILE: usize = 1_500_000;

/// Received bytes after which a node without a limit has handed the whole file to the kernel and the balancer.
const DOWNLOAD_RUNS: u64 = 50_000;

/// Time for which the network stays cut after the command. The owner needs much less to write a message.
const CUT_AFTER_COMMAND: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wazuh: make real-wazuh"]
async fn restarts_behind_a_download_run_once() -> Result<()> {
    let mut fleet = Fleet::start(1, &[Route::SlowLine]).await?;
    let result = restart_during_download(&fleet).await;
    fleet.finish(result)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wazuh: make real-wazuh"]
async fn restarts_by_hand_confirm_no_later_command() -> Result<()> {
    let mut fleet = Fleet::start(1, &[Route::Direct]).await?;
    let result = order_while_cut_off(&mut fleet, "a restart by hand", Endpoint::restart_by_hand).await;
    fleet.finish(result)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wazuh: make real-wazuh"]
async fn restarts_of_the_machine_confirm_no_later_command() -> Result<()> {
    let mut fleet = Fleet::start(1, &[Route::Direct]).await?;
    let result = order_while_cut_off(&mut fleet, "a reboot", Endpoint::reboot).await;
    fleet.finish(result)
}

async fn restart_during_download(fleet: &Fleet) -> Result<()> {
    let agent = &fleet.agents[0];
    let text = fleet.store_file(LARGE_FILE).await;
    until_within("the download runs", DEADLINE, || {
        let bytes = agent.bundle_size()?;
        ensure!(bytes >= DOWNLOAD_RUNS, "the agent has {bytes} bytes");
        Ok(())
    })?;
    let began = Instant::now();
    let order = fleet.order_restart(fleet.cluster.any()).await?;
    let delivery = fleet.until_final(&order).await?.remove(0);
    let ended_after = began.elapsed();
    until_within("the file on the agent", DEADLINE, || {
        ensure!(agent.read(&format!("etc/shared/{}", fleet::FILE)) == text, "it has {:?} bytes", agent.bundle_size());
        Ok(())
    })?;
    let received_after = began.elapsed();
    fleet.check_no_late_restart(&order).await?;
    ensure!(delivery.stage == "confirmed", "{delivery:?}");
    note(&format!(
        "behind 1.5 MB on 56 kbit/s: one restart is confirmed after {ended_after:.0?}, and the file is there after \
         {received_after:.0?}"
    ));
    Ok(())
}

/// Cuts the agent's network, and replaces its process before the command. Only the command can load the changed setting.
async fn order_while_cut_off(fleet: &mut Fleet, case: &str, replace: fn(&mut Endpoint) -> Result<()>) -> Result<()> {
    fleet.set_agent_connected(0, false);
    replace(&mut fleet.agents[0])?;
    let agent = &fleet.agents[0];
    until_within("the start of the second process", DEADLINE, || {
        ensure!(agent.starts().len() == 2, "{:?}", agent.starts());
        Ok(())
    })?;
    agent.edit_config("<notify_time>5<", "<notify_time>7<")?;
    let order = fleet.order_restart(fleet.cluster.any()).await?;
    throughout(CUT_AFTER_COMMAND, || {
        ensure!(agent.starts().len() == 2, "the agent has restarted without a network: {:?}", agent.starts());
        Ok(())
    })?;
    fleet.set_agent_connected(0, true);
    let began = Instant::now();

    let delivery = fleet.until_final(&order).await?.remove(0);
    let ended_after = began.elapsed();
    ensure!(delivery.stage == "confirmed", "{delivery:?}");
    let starts = agent.starts();
    ensure!(starts.last().is_some_and(|line| line.contains("notify time: 7 ")), "the old setting runs: {starts:?}");
    fleet.check_no_late_restart(&order).await?;
    note(&format!(
        "after {case} without a network: a new process with the changed setting confirms the restart {ended_after:.0?} \
         after the network is back"
    ));
    Ok(())
}
