//! The manager's `etc/ossec.conf`: what it means for muster, and how it has to change.

mod corrections;
mod outputs;
mod shared;
#[cfg(test)]
mod tests;
mod translation;
mod upgrades;

use std::path::{Path, PathBuf};

use muster_wazuh::agent_conf::Element;

use super::error::read_optional;
use super::xml_file::{XmlFile, option, value};
use super::{Attributes, Plan, Ports, Settings, SetupError};
use crate::home::Home;
pub use corrections::Correction;
use corrections::Corrector;
pub use outputs::Indexer;
pub use shared::SharedSection;

/// The values that `<cluster>` needs.
#[derive(Clone, Copy, Debug)]
pub struct Identity<'a> {
    /// `cluster.name` of muster.
    pub cluster: &'a str,
    /// `node.name` of muster.
    pub node: &'a str,
    /// Random bits for the key of clusterd, if the file has no valid one.
    pub random: u128,
}

/// The content of `ossec.conf`.
#[derive(Clone, Debug)]
pub struct OssecConf {
    home: Home,
    path: PathBuf,
    file: XmlFile,
}

impl OssecConf {
    /// Reads the file of a manager.
    ///
    /// # Errors
    /// If the file is unreadable, or the manager would refuse it.
    pub fn read(home: &Home) -> Result<Self, SetupError> {
        let path = home.join("etc/ossec.conf");
        Self::parse(home, read_optional(&path)?.ok_or_else(|| SetupError::content(&path, "the file is missing"))?)
    }

    /// Parses the content of the file.
    ///
    /// # Errors
    /// If the manager would refuse it.
    pub fn parse(home: &Home, bytes: Vec<u8>) -> Result<Self, SetupError> {
        let path = home.join("etc/ossec.conf");
        let file = XmlFile::parse(bytes).map_err(|error| SetupError::content(&path, error))?;
        if file.last_root().is_none() {
            return Err(SetupError::content(&path, "there is no <ossec_config> block"));
        }
        Ok(Self { home: home.clone(), path, file })
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the content of the file.
    pub fn bytes(&self) -> &[u8] {
        self.file.bytes()
    }

    /// Returns whether remoted serves agents. If not, muster has taken over before.
    pub fn serves_agents(&self) -> bool {
        !self.file.sections("remote").iter().all(is_syslog)
    }

    /// Returns the UDP port on 127.0.0.1 of a remoted that has only the setup's block, and so receives nothing.
    pub fn unused_remoted_port(&self) -> Option<u16> {
        let [block] = &self.file.sections("remote")[..] else { return None };
        let allowed = block.children.iter().filter(|option| option.name == "allowed-ips");
        let is_unused = is_syslog(block) && allowed.map(|option| option.text.trim()).eq([corrections::NO_SENDER]);
        value(block, "port").filter(|_| is_unused)?.parse().ok()
    }

    /// Adds the settings of muster that do the same as remoted and authd did.
    ///
    /// # Errors
    /// If a value is invalid.
    pub fn translate(&self, settings: &mut Settings) -> Result<(), SetupError> {
        translation::translate(&self.file, &self.home, settings).map_err(|reason| self.error(reason))
    }

    /// Returns the seconds of silence after which monitord marks an agent as disconnected.
    ///
    /// # Errors
    /// If the value is invalid.
    pub fn disconnection_time(&self) -> Result<u64, SetupError> {
        translation::disconnection_time(&self.file).map_err(|reason| self.error(reason))
    }

    /// Returns the name of the Wazuh cluster. `None` if it is disabled.
    pub fn cluster_name(&self) -> Option<String> {
        let is_enabled = self.file.sections("cluster").pop().is_some_and(|c| value(&c, "disabled") != Some("yes"));
        is_enabled.then(|| self.written_cluster_name())
    }

    /// Returns the name that the Wazuh cluster has, or would have if it were enabled.
    pub fn written_cluster_name(&self) -> String {
        let cluster = self.file.sections("cluster").pop();
        cluster.as_ref().and_then(|block| value(block, "name")).unwrap_or("wazuh").to_owned()
    }

    /// Returns an option of the Wazuh cluster, such as `node_type`. `None` if it is missing, or the cluster is disabled.
    pub fn cluster_option(&self, name: &str) -> Option<String> {
        let cluster = self.file.sections("cluster").pop().filter(|block| value(block, "disabled") != Some("yes"))?;
        value(&cluster, name).map(str::to_owned)
    }

    /// Returns whether the manager is a worker of a Wazuh cluster. Any other manager assigns agent ids.
    pub fn is_worker(&self) -> bool {
        self.cluster_option("node_type").as_deref() == Some("worker")
    }

    /// Returns the address of the master of the Wazuh cluster. `None` if it is missing, or the cluster is disabled.
    pub fn master_address(&self) -> Option<String> {
        self.cluster_name()?;
        let cluster = self.file.sections("cluster").pop()?;
        Some(option(&cluster, "nodes")?.children.first()?.text.trim().to_owned())
    }

    /// Returns the content that the file needs beside muster, and what was wrong. There are no corrections if the file
    /// is right already.
    ///
    /// # Errors
    /// If the user has to change the file or a name first.
    pub fn correct(&self, identity: Identity<'_>, ports: Ports) -> Result<(Vec<u8>, Vec<Correction>), SetupError> {
        Corrector::new(self.file.clone(), ports).run(identity).map_err(|reason| self.error(reason))
    }

    /// Checks that the file keeps the setup. The error names each block that undoes it, and shows no secret.
    ///
    /// # Errors
    /// If the manager would take the ports or the work of the node at its next start.
    pub fn check_setup(&self, identity: Identity<'_>, ports: Ports) -> Result<(), String> {
        let (_, corrections) = Corrector::new(self.file.clone(), ports).run(identity).map_err(|why| why.to_string())?;
        let faults: Vec<_> = corrections.iter().map(|one| format!("in <{}>, {}", one.section, one.fault)).collect();
        if faults.is_empty() { Ok(()) } else { Err(faults.join("; ")) }
    }

    /// Writes the address of the master into the file of a worker. With `is_this_host`, the manager becomes that master.
    /// With `rebind`, it also listens at that address.
    ///
    /// # Errors
    /// If the file has no `<cluster>` block, or cannot be written.
    pub fn set_master(mut self, address: &str, is_this_host: bool, rebind: bool) -> Result<(), SetupError> {
        let node_type = if is_this_host { "master" } else { "worker" };
        let options = [("node_type", node_type.to_owned()), ("nodes", format!("\n  <node>{address}</node>\n"))];
        for (name, content) in options.into_iter().chain(rebind.then(|| ("bind_addr", address.to_owned()))) {
            let cluster =
                self.file.sections("cluster").pop().ok_or_else(|| self.error("there is no <cluster> block"))?;
            let element = format!("<{name}>{content}</{name}>");
            let edited = match option(&cluster, name) {
                Some(present) => self.file.replace(present, &element),
                None => self.file.append(&cluster, &element),
            };
            edited.map_err(|reason| self.error(reason))?;
        }
        let attributes = Attributes::read(&self.path).map_err(SetupError::file("read", &self.path))?;
        let mut plan = Plan::default();
        plan.write(&self.path, self.file.bytes().to_vec(), attributes)?;
        plan.apply(Vec::new())
    }

    fn error(&self, reason: impl ToString) -> SetupError {
        SetupError::content(&self.path, reason)
    }
}

/// Returns whether a `<remote>` block is for syslog, and not for agents.
fn is_syslog(remote: &Element) -> bool {
    value(remote, "connection") == Some("syslog")
}
