//! The part of `init` and `join` during which the host serves no agents: stop the manager, set it up, and start both.

use std::process::Command;

use anyhow::{Context, anyhow, ensure};
use muster_manager::Home;

use super::journal::{Journal, Stage};
use super::machine::{self, CONFIG, MANAGER, Machine, NODE, START_TIMEOUT, STOP_TIMEOUT, retry, systemctl};
use crate::manager::steps;
use crate::serve::port_check;

/// Steps of the plan.
pub(super) const STOP_STEP: &str = "Stop the Wazuh manager. Its agents wait, or switch to their next server.";
pub(super) const START_STEP: &str = "Set up the manager for muster, then enable and start both services.";

pub(super) fn stop_manager(home: &Home) -> anyhow::Result<()> {
    eprintln!("Stopping the Wazuh manager");
    let was_unknown_to_systemd = machine::is_stopped(MANAGER)?;
    systemctl(&["stop", MANAGER])?;
    if was_unknown_to_systemd {
        machine::output(Command::new(home.join("bin/wazuh-control")).arg("stop"))?;
    }
    Ok(())
}

/// Stops the manager, runs `meanwhile`, and sets the manager up. If this fails while `ossec.conf` is still unchanged,
/// Wazuh starts again.
pub(super) async fn configure(
    machine: &Machine,
    journal: &mut Journal,
    meanwhile: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let Some(home) = journal.home() else {
        meanwhile.await?;
        return journal.advance(machine, Stage::Configured);
    };
    let result = async {
        stop_manager(&home)?;
        meanwhile.await?;
        eprintln!("Setting up the manager");
        let setup = steps::PlannedSetup::new(&machine.file(CONFIG), &home)?;
        let are_free = async || port_check::check(setup.config()).map_err(|failure| anyhow!("{failure}"));
        retry(STOP_TIMEOUT, are_free).await?;
        setup.write()
    };
    if let Err(error) = result.await {
        if matches!(journal.is_manager_set_up(), Ok(false)) {
            eprintln!("That failed, so the Wazuh manager starts again");
            let _ = systemctl(&["start", MANAGER]); // the message of the command has the state of the service
        }
        return Err(error);
    }
    journal.advance(machine, Stage::Configured)
}

/// Starts the node and then the manager, and waits until all checks pass.
pub(super) async fn start(machine: &Machine, journal: &Journal) -> anyhow::Result<()> {
    let config = machine.config()?;
    let log = "`journalctl -u muster` shows why the node is not ready";
    // After the setup, a stopped service is the operator's decision.
    let timeout = if journal.stage == Stage::Complete { STOP_TIMEOUT } else { START_TIMEOUT };
    if journal.stage < Stage::Complete {
        let ports: Vec<u16> = [config.api.listen[0].port()].into_iter().chain(steps::upstream_port(&config)).collect();
        if let Err(error) = machine.reserve_ports(&ports) {
            eprintln!("warning: cannot add the ports {ports:?} to net.ipv4.ip_local_reserved_ports: {error}");
        }
        eprintln!("Starting muster");
        systemctl(&["daemon-reload"])?;
        systemctl(&["enable", "--quiet", "--now", NODE])?;
        if journal.home.is_some() {
            eprintln!("Starting the Wazuh manager");
            systemctl(&["enable", "--quiet", "--now", MANAGER])?;
        }
    }
    ensure!(!machine::is_stopped(NODE)?, "the node is not running; see `systemctl status muster`");
    retry(timeout, async || machine::check_ready(&config).await).await.context(log)?;
    if let Some(home) = journal.home() {
        eprintln!("Waiting for `muster manager check` to pass");
        retry(timeout, async || steps::check(&machine.file(CONFIG), &home, "").await).await?;
    }
    Ok(())
}
