//! The steps that stop, set up, start and check the two services.

use std::process::Command;

use anyhow::{Context, anyhow};
use muster_manager::Interface;

use super::Runner;
use crate::host::copied_files::CopiedFiles;
use crate::host::floating;
use crate::host::machine::{self, CONFIG, MANAGER, NODE, START_TIMEOUT, STOP_TIMEOUT, systemctl, wait_for};
use crate::host::state::{Origin, Stage};
use crate::manager::steps;
use crate::serve::port_check;

pub(super) fn stop_node() -> anyhow::Result<()> {
    progress!("Stopping muster");
    systemctl(&["disable", "--quiet", "--now", NODE]).map(drop)
}

impl Runner<'_> {
    pub(super) fn start_node(&self) -> anyhow::Result<()> {
        if self.journal.state.stage == Stage::Configured {
            let config = self.machine.config()?;
            let ports = Vec::from_iter([config.api.listen[0].port()].into_iter().chain(steps::upstream_port(&config)));
            if let Err(error) = self.machine.reserve_ports(&ports) {
                progress!("warning: cannot add the ports {ports:?} to net.ipv4.ip_local_reserved_ports: {error:#}");
            }
        }
        progress!("Starting muster");
        systemctl(&["daemon-reload"])?;
        systemctl(&["enable", "--quiet", NODE])?;
        machine::start(NODE)
    }

    pub(super) fn start_manager(&self) -> anyhow::Result<()> {
        progress!("Starting the Wazuh manager");
        machine::start(MANAGER).or_else(|error| self.start_with_own_settings(error))
    }

    pub(super) async fn stop_manager(&self) -> anyhow::Result<()> {
        progress!("Stopping the Wazuh manager");
        // systemd stops the daemons only if it has started all of them.
        let is_known_to_systemd = machine::await_settled_manager().await.is_ok() && !machine::is_stopped(MANAGER)?;
        systemctl(&["stop", MANAGER])?;
        if !is_known_to_systemd {
            machine::output(Command::new(self.home()?.join("bin/wazuh-control")).arg("stop"))?;
        }
        Ok(())
    }

    pub(super) async fn set_up_manager(&self) -> anyhow::Result<()> {
        progress!("Setting up the manager");
        let setup = steps::PlannedSetup::new(&self.machine.file(CONFIG), &self.home()?)?;
        let are_free = async || port_check::check(setup.config()).map_err(|failure| anyhow!("{failure}"));
        wait_for("free ports", STOP_TIMEOUT, are_free).await?;
        setup.write()
    }

    pub(super) async fn await_node(&self) -> anyhow::Result<()> {
        let config = self.machine.config()?;
        let ready = self.await_service(NODE, async || machine::check_ready(&config).await.map(drop));
        ready.await.context("the node is not ready (`journalctl -u muster` has its log)")?;
        // A host that stays after a failed `leave` need not be better than it was.
        if self.journal.state.is_unfinished() { floating::await_keepalived(&config).await } else { Ok(()) }
    }

    /// Waits for `muster manager check`. Rule files that only this host has do not keep it from serving agents. After a
    /// restore, neither do the agents that only this host knows.
    pub(super) async fn await_checks(&self) -> anyhow::Result<()> {
        progress!("Waiting for `muster manager check` to pass");
        let (state, home) = (self.journal.state, self.home()?);
        let is_restored = state.replaces_node || self.journal.origin() == Origin::Restore;
        let tolerated =
            Vec::from_iter(is_restored.then_some(Interface::Keys).into_iter().chain([Interface::RulesetDrift]));
        let check = async || {
            let faults = steps::faults(&self.machine.file(CONFIG), &home).await?;
            let (warnings, errors): (Vec<_>, Vec<_>) = faults.into_iter().partition(|fault| fault.is_in(&tolerated));
            errors.into_iter().next().map_or(Ok(warnings), |fault| Err(fault.into()))
        };
        for warning in self.await_service(MANAGER, check).await? {
            progress!("warning: {warning}");
        }
        if state.stage == Stage::Configured { CopiedFiles::finish(self.machine) } else { Ok(()) }
    }

    /// Repeats a check until it passes, or until the service that it needs has stopped.
    async fn await_service<T>(&self, service: &str, check: impl AsyncFn() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let attempt = async || match check().await {
            Err(error) if machine::is_stopped(service)? => Ok(Err(error.context(format!("{service} is not running")))),
            result => result.map(Ok),
        };
        let timeout = if self.journal.state.stage == Stage::Complete { STOP_TIMEOUT } else { START_TIMEOUT };
        wait_for(service, timeout, attempt).await?
    }
}
