//! The part of `init` and `join` during which the host serves no agents: stop the manager, set it up, and start both.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, anyhow};
use muster_manager::Home;

use super::journal::{Journal, Stage};
use super::machine::{self, CONFIG, MANAGER, Machine, NODE, START_TIMEOUT, STOP_TIMEOUT, retry, systemctl};
use crate::manager::steps;
use crate::serve::port_check;

/// Steps of the plan.
pub(super) const STOP_STEP: &str = "Stop the Wazuh manager. Its agents wait, or switch to their next server.";
pub(super) const START_STEP: &str = "Set up the manager for muster, then enable and start both services.";

pub(super) fn stop_manager(home: &Home) -> anyhow::Result<()> {
    progress!("Stopping the Wazuh manager");
    let was_unknown_to_systemd = machine::is_stopped(MANAGER)?;
    systemctl(&["stop", MANAGER])?;
    if was_unknown_to_systemd {
        machine::output(Command::new(home.join("bin/wazuh-control")).arg("stop"))?;
    }
    Ok(())
}

/// Stops the manager, runs `meanwhile`, and sets the manager up.
pub(super) async fn configure(
    machine: &Machine,
    journal: &mut Journal,
    meanwhile: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let home = journal.home();
    home.iter().try_for_each(stop_manager)?;
    meanwhile.await?;
    if let Some(home) = &home {
        progress!("Setting up the manager");
        let setup = steps::PlannedSetup::new(&machine.file(CONFIG), home)?;
        let are_free = async || port_check::check(setup.config()).map_err(|failure| anyhow!("{failure}"));
        retry(STOP_TIMEOUT, are_free).await?;
        setup.write()?;
    }
    journal.advance(machine, Stage::Configured)
}

/// Starts the node and then the manager, now and at each boot.
pub(super) fn start_services(journal: &Journal) -> anyhow::Result<()> {
    progress!("Starting muster");
    systemctl(&["daemon-reload"])?;
    systemctl(&["enable", "--quiet", NODE])?;
    machine::start(NODE)?;
    if journal.home.is_some() {
        progress!("Starting the Wazuh manager");
        systemctl(&["enable", "--quiet", MANAGER])?;
        machine::start(MANAGER)?;
    }
    Ok(())
}

/// Starts both services, and waits until all checks pass.
pub(super) async fn start(machine: &Machine, journal: &Journal) -> anyhow::Result<()> {
    let config = machine.config()?;
    // After the setup, a stopped service is the operator's decision.
    let timeout = if journal.stage == Stage::Complete { STOP_TIMEOUT } else { START_TIMEOUT };
    if journal.stage < Stage::Complete {
        let ports: Vec<u16> = [config.api.listen[0].port()].into_iter().chain(steps::upstream_port(&config)).collect();
        if let Err(error) = machine.reserve_ports(&ports) {
            progress!("warning: cannot add the ports {ports:?} to net.ipv4.ip_local_reserved_ports: {error}");
        }
        start_services(journal)?;
    }
    let is_ready = async || machine::check_ready(&config).await.map(drop);
    wait(NODE, timeout, is_ready).await.context("the node is not ready (`journalctl -u muster` has its log)")?;
    if let Some(home) = journal.home() {
        progress!("Waiting for `muster manager check` to pass");
        wait(MANAGER, timeout, async || steps::check(&machine.file(CONFIG), &home, &[""]).await).await?;
    }
    Ok(())
}

/// Repeats a check until it passes, or until the service that it needs has stopped.
async fn wait(service: &str, timeout: Duration, check: impl AsyncFn() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let attempt = async || match check().await {
        Err(error) if machine::is_stopped(service)? => Ok(Err(error.context(format!("{service} is not running")))),
        result => result.map(Ok),
    };
    retry(timeout, attempt).await?
}
