//! The steps that turn ordinary addresses of the host into floating addresses, and back.

use super::Runner;
use crate::host::floating::{KEEPALIVED, own_addresses};
use crate::host::machine::systemctl;

impl Runner<'_> {
    pub(super) fn release_addresses(&self) -> anyhow::Result<()> {
        own_addresses::release(self.machine, &self.machine.config()?.floating.addresses)
    }

    pub(super) fn keep_addresses(&mut self) -> anyhow::Result<()> {
        // An earlier attempt may have archived the configuration already.
        let Ok(config) = self.machine.config() else { return Ok(()) };
        // It stops after the node, and then removes its addresses.
        systemctl(&["stop", KEEPALIVED])?;
        let kept = self.journal.taken.kept(self.journal.state, &config);
        self.address_notes = own_addresses::keep(self.machine, &kept)?;
        Ok(())
    }
}
