//! A real manager: its configuration, its alerts and its databases.

use std::net::Ipv4Addr;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use muster_tests::Host;
use serde_json::Value;

use crate::agent::Agent;
use crate::inputs;
use crate::installation::Installation;
use crate::router::Subscriber;
use crate::wait::until;

/// `agents_disconnection_time` of all managers.
pub(crate) const DISCONNECTION_TIME: Duration = Duration::from_secs(30);

/// Password for enrollment.
pub(crate) const ENROLLMENT_PASSWORD: &str = "probe-enrollment";

/// Group of the first agent.
pub(crate) const GROUP: &str = "web";

const EMPTY_AGENT_CONF: &str = "<agent_config>\n</agent_config>\n";

/// The part of a manager in a Wazuh cluster, before muster.
#[derive(Clone, Copy)]
pub(crate) enum Role {
    /// The cluster is disabled, as in a new installation.
    Alone,
    Master,
    /// A worker of the master with this address.
    Worker(Ipv4Addr),
}

/// A copy of the manager.
pub(crate) struct Manager {
    pub(crate) host: Installation,
    pub(crate) router: Subscriber,
}

impl Manager {
    /// Copies and configures a manager. A worker gets no custom rules and no group: they have to be replicated.
    pub(crate) fn install(root: &Path, name: &str, network: Host, role: Role) -> Result<Self> {
        let host = Installation::copy(inputs::manager()?, root, name, network)?;
        let (node_type, master, alone) = match role {
            Role::Alone => ("master", network.address, "yes"),
            Role::Master => ("master", network.address, "no"),
            Role::Worker(master) => ("worker", master, "no"),
        };
        let lists = ["-type", "f", "!", "-name", "*.*", "-printf", "    <list>etc/lists/%P</list>\\n"];
        let lists = host.machine()?.run("find", &[&[host.path("etc/lists").as_str()], &lists[..]].concat())?;
        let config = include_str!("files/manager.xml")
            .replace("{name}", name)
            .replace("{type}", node_type)
            .replace("{master}", &master.to_string())
            .replace("{alone}", alone)
            .replace("{disconnection}", &DISCONNECTION_TIME.as_secs().to_string())
            .replace("{lists}", lists.trim_end());
        host.write("etc/ossec.conf", "root", "660", &config)?;
        // The defaults are above the hard limit of many containers.
        let limits = ["analysisd", "remoted", "wazuh_db"].map(|daemon| format!("{daemon}.rlimit_nofile=4096\n"));
        host.write("etc/local_internal_options.conf", "root", "640", &limits.concat())?;
        host.write("etc/authd.pass", "root", "640", &format!("{ENROLLMENT_PASSWORD}\n"))?;
        host.write("api/configuration/api.yaml", "root", "660", "# The defaults apply.\n")?;
        host.write("queue/agents-timestamp", "root", "600", "")?;
        host.write("etc/shared/agent-template.conf", "wazuh", "660", EMPTY_AGENT_CONF)?;
        let manager = Self { router: Subscriber::start(&host.home), host };
        manager.create_group("default")?;
        if !matches!(role, Role::Worker(_)) {
            manager.create_group(GROUP)?;
            manager.host.write("etc/rules/probe.xml", "wazuh", "660", include_str!("files/rules.xml"))?;
            manager.host.write("etc/decoders/probe.xml", "wazuh", "660", include_str!("files/decoders.xml"))?;
        }
        Ok(manager)
    }

    fn create_group(&self, name: &str) -> Result<()> {
        self.host.create_folder(&format!("etc/shared/{name}"), "wazuh", "770")?;
        self.host.write(&format!("etc/shared/{name}/agent.conf"), "wazuh", "660", EMPTY_AGENT_CONF)
    }

    /// Runs `wazuh-control` with `start` or `restart`, and waits until the manager analyses events.
    pub(crate) fn control(&self, action: &str) -> Result<()> {
        let starts = || self.alerts().iter().filter(|alert| alert["rule"]["id"] == "502").count();
        let before = starts();
        self.host.control(action)?;
        until(&format!("the alert that {} has started", self.host.name), || {
            (starts() > before).then_some(()).context("there is no new alert of rule 502")
        })?;
        until("the subscription to the router", || self.router.check_subscribed())
    }

    /// Waits until Wazuh's API has opened port 55000. `wazuh-control stop` can miss an API that is still starting.
    pub(crate) fn until_api_listens(&self) -> Result<()> {
        until(&format!("the API of {}", self.host.name), || {
            let sockets = self.host.machine()?.run("ss", &["-Hltn", "sport", "=", ":55000"])?;
            ensure!(!sockets.is_empty(), "its port is closed");
            Ok(())
        })
    }

    /// Returns all alerts of this manager, oldest first.
    pub(crate) fn alerts(&self) -> Vec<Value> {
        // The file `alerts.json` has only the alerts of today.
        let folder = self.host.path_from_outside("logs/alerts");
        let files = [&folder, "-name", "ossec-alerts-*.json", "-printf", "logs/alerts/%P\\n"];
        let files = std::process::Command::new("find").args(files).output().expect("find starts").stdout;
        let mut files: Vec<_> = String::from_utf8_lossy(&files).lines().map(str::to_owned).collect();
        files.sort();
        let text: String = files.iter().map(|file| self.host.read(file)).collect();
        // The last line may be incomplete.
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Hands a log line to analysisd, as the daemons of the manager do.
    pub(crate) fn log(&self, line: &str) -> Result<()> {
        UnixDatagram::unbound()?
            .send_to(format!("1:probe:{line}").as_bytes(), self.host.path("queue/sockets/queue"))?;
        Ok(())
    }

    /// Waits until `global.db` has the agent with this status.
    pub(crate) fn until_status(&self, agent: &Agent, status: &str) -> Result<()> {
        until(&format!("{} is {status} in global.db of {}", agent.name, self.host.name), || {
            let found = self.select("global", "connection_status", &format!("agent WHERE id = {}", agent.id))?;
            ensure!(found == [status], "its status is {found:?}");
            Ok(())
        })
    }

    /// Returns the sorted texts of an SQL expression. `database` is `global`, or for example `agent 001`.
    pub(crate) fn select(&self, database: &str, expression: &str, from: &str) -> Result<Vec<String>> {
        let reply = self.host.query(&format!("{database} sql SELECT {expression} AS text FROM {from} ORDER BY 1"))?;
        let rows: Vec<Value> = serde_json::from_str(&reply)?;
        Ok(rows.iter().map(|row| row["text"].as_str().unwrap_or_default().to_owned()).collect())
    }
}
