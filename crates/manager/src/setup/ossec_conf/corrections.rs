//! Turns off what muster replaces, and makes the host a master without workers.

use muster_wazuh::agent_conf::{Element, ReadError};

use super::{Identity, is_syslog};
use crate::setup::Ports;
use crate::setup::xml_file::{XmlFile, option, value};

const LOOPBACK: &str = "127.0.0.1";

/// An address from which no datagram on loopback comes.
pub(super) const NO_SENDER: &str = "192.0.2.255";

/// Something that was wrong in a section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Correction {
    /// `remote`, `auth` or `cluster`.
    pub section: &'static str,
    /// What was wrong. It contains no secret.
    pub fault: String,
}

/// Reason why the user has to change something first.
#[derive(Debug, thiserror::Error)]
pub(super) enum CorrectionError {
    #[error("the file would be invalid after the change: {0}")]
    Invalid(#[from] ReadError),
    #[error("no port on {LOOPBACK} is free")]
    NoPort,
    #[error("the manager cannot use cluster.name = {0:?} of muster; use only letters, digits and . _ -")]
    ClusterName(String),
    #[error("wazuh-control would not start clusterd; write <cluster> and </cluster> on lines of their own")]
    ClusterLines,
    #[error("line {0}: syslog uses port {1}, which muster needs; change one of them")]
    SyslogPort(usize, u16),
}

/// Corrects a file step by step.
pub(super) struct Corrector {
    file: XmlFile,
    ports: Ports,
    corrections: Vec<Correction>,
}

impl Corrector {
    pub(super) fn new(file: XmlFile, ports: Ports) -> Self {
        Self { file, ports, corrections: Vec::new() }
    }

    pub(super) fn run(mut self, identity: Identity<'_>) -> Result<(Vec<u8>, Vec<Correction>), CorrectionError> {
        for block in self.file.sections("remote").iter().filter(|block| is_syslog(block)) {
            let port = value(block, "port").and_then(|port| port.parse().ok()).unwrap_or(514);
            let is_udp = value(block, "protocol").is_some_and(|protocol| protocol.eq_ignore_ascii_case("udp"));
            if self.ports.is_listener(port, is_udp) {
                return Err(CorrectionError::SyslogPort(block.line, port));
            }
            self.ports.take(port);
        }
        self.cluster(identity)?;
        self.remote()?;
        self.auth()?;
        self.hide_from_start_script()?;
        Ok((self.file.bytes().to_vec(), self.corrections))
    }

    /// The manager starts only with a `<remote>` block, and its API works only while remoted runs. remoted ends at once
    /// if no block allows an address.
    fn remote(&mut self) -> Result<(), CorrectionError> {
        let keeps_remoted = |block: &Element| is_syslog(block) && value(block, "allowed-ips").is_some();
        loop {
            let blocks = self.file.sections("remote");
            let secure = blocks.iter().find(|block| !is_syslog(block));
            match (secure, blocks.iter().any(keeps_remoted)) {
                (None, true) => return Ok(()),
                (Some(secure), true) => self.file.remove(secure)?,
                (_, false) => {
                    let port = self.ports.choose().ok_or(CorrectionError::NoPort)?;
                    match secure {
                        Some(secure) => self.file.replace(secure, &idle_remote(port))?,
                        None => self.add_section(&idle_remote(port))?,
                    }
                }
            }
            let fault = match secure {
                Some(_) => "a <remote> block accepts agents, so remoted takes the port and the sockets of muster",
                None => "no <remote> block for syslog has <allowed-ips>, so remoted does not run",
            };
            self.note("remote", fault);
        }
    }

    fn auth(&mut self) -> Result<(), CorrectionError> {
        if self.only_block("auth")?.is_some() {
            self.set("auth", "disabled", "yes")?;
        }
        Ok(())
    }

    fn cluster(&mut self, identity: Identity<'_>) -> Result<(), CorrectionError> {
        let is_new = self.only_block("cluster")?.is_none();
        if is_new {
            self.add_section("<cluster>\n</cluster>")?;
        }
        let block = self.block("cluster");
        let is_plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        if !is_plain(identity.cluster) && value(&block, "name") != Some(identity.cluster) {
            return Err(CorrectionError::ClusterName(identity.cluster.to_owned()));
        }
        let earlier = self.corrections.len();
        self.set("cluster", "name", identity.cluster)?;
        self.set("cluster", "node_name", identity.node)?;
        self.set("cluster", "node_type", "master")?;
        if !option(&block, "key").is_some_and(|key| key.text.len() == 32 && is_plain(&key.text)) {
            self.put("cluster", "key", &format!("{:032x}", identity.random))?;
            self.note("cluster", "<key> does not have 32 letters and digits");
        }
        let is_local = value(&block, "bind_addr") == Some(LOOPBACK);
        let port = value(&block, "port").and_then(|port| port.parse().ok());
        let port = port.filter(|port| is_local && !self.ports.is_taken(*port)).or_else(|| self.ports.choose());
        let port = port.ok_or(CorrectionError::NoPort)?;
        self.ports.take(port);
        self.set("cluster", "port", &port.to_string())?;
        self.set("cluster", "bind_addr", LOOPBACK)?;
        if !option(&block, "nodes").is_some_and(|nodes| nodes.children.iter().map(|node| &node.text).eq([LOOPBACK])) {
            self.put("cluster", "nodes", &format!("\n  <node>{LOOPBACK}</node>\n"))?;
            self.note("cluster", format!("<nodes> names a master other than {LOOPBACK}"));
        }
        self.set("cluster", "hidden", "no")?;
        self.set("cluster", "disabled", "no")?;
        if is_new {
            self.corrections.truncate(earlier);
            self.note("cluster", "there is no <cluster> block, so the dashboard hides the alerts of this host");
        }
        self.haproxy_helper()
    }

    /// The helper of a master without workers would remove all other hosts from the load balancer.
    fn haproxy_helper(&mut self) -> Result<(), CorrectionError> {
        let block = self.block("cluster");
        let Some(helper) = option(&block, "haproxy_helper") else { return Ok(()) };
        let disabled = "<haproxy_disabled>yes</haproxy_disabled>";
        match option(helper, "haproxy_disabled") {
            Some(option) if option.text == "yes" => return Ok(()),
            Some(option) => self.file.replace(option, disabled)?,
            None => self.file.append(helper, disabled)?,
        }
        self.note("cluster", "<haproxy_helper> would remove the other hosts from the load balancer");
        Ok(())
    }

    /// `wazuh-control` decides with a text search whether it starts authd and clusterd, and also finds tags in comments.
    /// It would then wait for the disabled authd and start nothing else. A space hides these tags.
    fn hide_from_start_script(&mut self) -> Result<(), CorrectionError> {
        for name in ["auth", "cluster"] {
            for tag in [format!("<{name}>"), format!("</{name}>")] {
                let span = self.file.sections(name).pop().map(|block| block.span);
                let is_real = |at: &usize| span.as_ref().is_some_and(|s| *at == s.start || at + tag.len() == s.end);
                let others: Vec<_> = self.file.find(&tag).into_iter().filter(|at| !is_real(at)).collect();
                self.insert_spaces(name, &tag, tag.len() - 1, &others)?;
            }
        }
        let (disabled, span) = ("<disabled>yes", self.block("cluster").span);
        let lines = self.file.lines(&span);
        let found: Vec<_> = self.file.find(disabled).into_iter().filter(|at| lines.contains(at)).collect();
        if self.file.find("<cluster>").is_empty() || found.iter().any(|at| !span.contains(at)) {
            return Err(CorrectionError::ClusterLines);
        }
        self.insert_spaces("cluster", disabled, "<disabled>".len(), &found)
    }

    fn insert_spaces(
        &mut self,
        name: &'static str,
        text: &str,
        offset: usize,
        at: &[usize],
    ) -> Result<(), CorrectionError> {
        for position in at.iter().rev() {
            self.file.splice(position + offset..position + offset, " ")?;
        }
        if !at.is_empty() {
            self.note(name, format!("a comment contains {text}, which misleads wazuh-control"));
        }
        Ok(())
    }

    /// Removes all blocks of a section but the last one, which is the one that counts.
    fn only_block(&mut self, name: &'static str) -> Result<Option<Element>, CorrectionError> {
        while let [first, _, ..] = &self.file.sections(name)[..] {
            self.file.remove(first)?;
            self.note(name, format!("there are several <{name}> blocks, which misleads wazuh-control"));
        }
        Ok(self.file.sections(name).pop())
    }

    fn block(&self, name: &str) -> Element {
        self.file.sections(name).pop().expect("the caller has found or added the block")
    }

    fn add_section(&mut self, text: &str) -> Result<(), ReadError> {
        self.file.append(&self.file.last_root().expect("`OssecConf` has checked that there is a root"), text)
    }

    /// Gives an option its value, unless it has it.
    fn set(&mut self, section: &'static str, name: &str, expected: &str) -> Result<(), ReadError> {
        let block = self.block(section);
        let fault = match block.children.iter().find(|option| option.name == name && option.text != expected) {
            Some(option) => format!("<{name}> is {:?}, expected {expected:?}", option.text),
            None if block.last(name).is_none() => format!("<{name}> is missing, expected {expected:?}"),
            None => return Ok(()),
        };
        self.note(section, fault);
        self.put(section, name, expected)
    }

    /// Replaces the content of all options of this name, or adds one.
    fn put(&mut self, section: &str, name: &str, content: &str) -> Result<(), ReadError> {
        let (block, text) = (self.block(section), format!("<{name}>{content}</{name}>"));
        if block.last(name).is_none() {
            return self.file.append(&block, &text);
        }
        // From the end, so that the other positions stay valid.
        let mut options = block.children.iter().rev().filter(|option| option.name == name);
        options.try_for_each(|option| self.file.replace(option, &text))
    }

    fn note(&mut self, section: &'static str, fault: impl Into<String>) {
        let correction = Correction { section, fault: fault.into() };
        if !self.corrections.contains(&correction) {
            self.corrections.push(correction);
        }
    }
}

/// Returns a block that accepts nothing.
fn idle_remote(port: u16) -> String {
    format!(
        "<remote>
  <!-- muster serves the agents. This block accepts nothing, but the manager needs a running remoted. -->
  <connection>syslog</connection>
  <port>{port}</port>
  <protocol>udp</protocol>
  <local_ip>{LOOPBACK}</local_ip>
  <allowed-ips>{NO_SENDER}</allowed-ips>
</remote>"
    )
}
