//! A real agent.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result, ensure};
use muster_tests::Host;

use crate::inputs;
use crate::installation::Installation;
use crate::manager::ENROLLMENT_PASSWORD;
use crate::wait::until;

/// Files in the folder that the agent watches. They exist before its first scan.
pub(crate) const WATCHED_FILES: [&str; 3] = ["probe/watched/a", "probe/watched/b", "probe/watched/c"];

/// Settings of a server with which the agent tries the next one after a second.
pub(crate) const FAST_RETRIES: &str = "<max_retries>1</max_retries><retry_interval>1</retry_interval>";

/// Returns a number that no other check uses.
pub(crate) fn unique_number() -> u32 {
    static NEXT: AtomicU32 = AtomicU32::new(1000);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Returns a new log line for the decoder of `files/decoders.xml`. `kind` selects the rule.
pub(crate) fn probe_line(kind: &str) -> String {
    format!("Jan  1 00:00:00 machine probe: {kind} {} from 192.0.2.7", unique_number())
}

/// A copy of the agent, with a key.
pub(crate) struct Agent {
    pub(crate) host: Installation,
    pub(crate) id: String,
    /// Name in the cluster. It differs from the host name after a rename.
    pub(crate) name: String,
}

impl Agent {
    /// Copies and configures an agent, and enrolls it with the first of its servers.
    pub(crate) fn enroll(root: &Path, name: &str, network: Host, servers: &[Ipv4Addr], group: &str) -> Result<Self> {
        let host = Installation::copy(inputs::agent()?, root, name, network)?;
        let blocks =
            servers.iter().map(|server| format!("    <server><address>{server}</address>{FAST_RETRIES}</server>"));
        let config = include_str!("files/agent.xml").replace("{servers}", &blocks.collect::<Vec<_>>().join("\n"));
        host.write("etc/ossec.conf", "root", "660", &config.replace("{name}", name))?;
        // The staged changes of the checks do not wait a minute for the first statistics of a collector.
        let options = "logcollector.loop_timeout=1\nlogcollector.state_interval=5\n";
        host.write("etc/local_internal_options.conf", "root", "640", options)?;
        host.create_folder("probe/watched", "root", "750")?;
        for file in WATCHED_FILES.into_iter().chain(["probe/lines.log", "probe/blocked.log"]) {
            host.write(file, "root", "640", "")?;
        }
        host.write("probe/policy.yml", "root", "640", include_str!("files/policy.yml"))?;
        let server = servers[0].to_string();
        until(&format!("the enrollment of {name}"), || {
            host.run("agent-auth", &["-m", &server, "-A", name, "-G", group, "-P", ENROLLMENT_PASSWORD])
        })?;
        let id = host.read("etc/client.keys").split(' ').next().unwrap_or_default().to_owned();
        ensure!(!id.is_empty(), "{name} has no key");
        Ok(Self { host, id, name: name.to_owned() })
    }

    /// Copies the whole folder of this agent, which must not run, to a new machine.
    pub(crate) fn clone_to(&self, root: &Path, network: Host) -> Result<Self> {
        let host = Installation::copy(inputs::agent()?, root, &format!("clone-of-{}", self.name), network)?;
        host.machine()?.run("cp", &["-aT", &self.host.path(""), &host.path("")])?;
        Ok(Self { host, id: self.id.clone(), name: self.name.clone() })
    }

    /// From its next start, the agent reloads for new files, as by default, and logs each message that it receives.
    pub(crate) fn reload_for_new_files(&self) -> Result<()> {
        let config = self.host.read("etc/ossec.conf").replace("<auto_restart>no<", "<auto_restart>yes<");
        self.host.write("etc/ossec.conf", "root", "660", &config)?;
        self.log_messages()
    }

    /// From its next start, the agent logs each message that it receives.
    pub(crate) fn log_messages(&self) -> Result<()> {
        self.host.append("etc/local_internal_options.conf", "agent.debug=2")
    }

    /// From its next start, the agent scans nothing. `client` has its servers and the settings of its connection.
    pub(crate) fn make_idle(&self, client: &str) -> Result<()> {
        let config = include_str!("files/idle-agent.xml").replace("{client}", client);
        self.host.write("etc/ossec.conf", "root", "660", &config)
    }

    /// Starts all daemons.
    pub(crate) fn start(&self) -> Result<()> {
        self.host.control("start")?;
        self.until_connected()
    }

    /// Starts only the daemon with the connection, so that the agent creates no events but that of its start.
    pub(crate) fn start_without_modules(&self) -> Result<()> {
        self.host.run("wazuh-agentd", &[])?;
        self.until_connected()
    }

    pub(crate) fn until_connected(&self) -> Result<()> {
        until(&format!("a connection of {}", self.name), || self.server().map(drop))
    }

    /// Returns the address of the server that has acknowledged the agent.
    pub(crate) fn server(&self) -> Result<Ipv4Addr> {
        let sockets = self.host.machine()?.run("ss", &["-Htnp", "state", "established", "dport", "=", ":1514"])?;
        // Only processes of this machine have a name.
        let socket = sockets.lines().find(|line| line.contains("wazuh-agentd")).context("it has no connection")?;
        let peer = socket.split_whitespace().find_map(|word| word.strip_suffix(":1514")).context("no address")?;
        let log = self.host.read("logs/ossec.log");
        let newest = log.lines().rfind(|line| line.contains("onnect") && line.contains(":1514")).unwrap_or_default();
        ensure!(newest.contains("(4102)") && newest.contains(peer), "{peer} has not acknowledged it: {newest}");
        Ok(peer.parse()?)
    }

    /// Writes a new line to the log that the agent reads, and returns it.
    pub(crate) fn log(&self, kind: &str) -> Result<String> {
        let line = probe_line(kind);
        self.host.append("probe/lines.log", &line)?;
        Ok(line)
    }

    /// Returns how often the agent has executed the response to this log line.
    pub(crate) fn blocks(&self, line: &str) -> usize {
        self.host.read("probe/blocked.log").lines().filter(|response| response.contains(line)).count()
    }

    /// Returns the name of its database in requests to wazuh-db.
    pub(crate) fn database(&self) -> String {
        format!("agent {}", self.id)
    }
}
