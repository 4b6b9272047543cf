//! A Linux or Windows agent, and what its own log and processes show about its restarts.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

use crate::agent::Agent;
use crate::installation::Installation;
use crate::machine::Machine;
use crate::windows::WindowsAgent;

/// Parts of lines in `ossec.log`. Each process writes the first one once. The last two need `agent.debug=2`.
const START: &str = "INFO: Using notify time: ";
const CONNECTED: &str = "(4102): Connected to the server";
const PUSH: &str = "Received message: '#!-up file ";
const STATE_REQUEST: &str = " agent getstate'";

/// Names of the processes that hold the connection, and of those that carry out a restart.
const DAEMONS: [&str; 2] = ["wazuh-agentd", "wazuh-agent.exe"];
const RESTART_PROGRAMS: [&str; 4] = ["wazuh-control", "restart.sh", "restart-wazuh", "restart-wazuh.e"];

/// Time since the boot of the kernel, in ticks of 10 ms. All machines of a test share it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Uptime(u64);

impl Uptime {
    pub(super) fn now() -> Result<Self> {
        let text = fs::read_to_string("/proc/uptime")?;
        Ok(Self(text.split(' ').next().unwrap_or_default().replace('.', "").parse()?))
    }
}

pub(super) enum Endpoint {
    Linux(Agent),
    Windows(WindowsAgent),
}

impl Endpoint {
    pub(super) fn id(&self) -> String {
        let keys = match self {
            Self::Linux(_) => "etc/client.keys",
            Self::Windows(_) => "client.keys",
        };
        self.read(keys).split(' ').next().unwrap_or_default().to_owned()
    }

    pub(super) fn switch_on(&self) -> Result<()> {
        match self {
            Self::Linux(agent) => agent.host.control("start"),
            Self::Windows(agent) => agent.boot(),
        }
    }

    pub(super) fn restart_by_hand(&mut self) -> Result<()> {
        self.installation()?.control("restart")
    }

    /// Kills all processes with SIGKILL, and starts the agent again.
    pub(super) fn reboot(&mut self) -> Result<()> {
        let host = &mut self.linux()?.host;
        host.kill();
        host.boot()?;
        host.control("start")
    }

    /// Replaces `wazuh-control`, which stops and starts the daemons.
    pub(super) fn replace_control_script(&self, script: &str) -> Result<()> {
        self.installation()?.write("bin/wazuh-control", "root", "750", script)
    }

    /// Makes a daemon hang, so that only SIGKILL ends it.
    pub(super) fn freeze(&self, daemon: &str) -> Result<()> {
        self.machine()?.signal(&self.installation()?.pid(daemon)?, "STOP")
    }

    /// Returns the agent's own port of its connection.
    pub(super) fn tcp_port(&self) -> Result<u16> {
        let socket = self.machine()?.run("ss", &["-Htn", "state", "established", "dport", "=", ":1514"])?;
        let (_, port) = socket.split_whitespace().find_map(|word| word.rsplit_once(':')).context("no connection")?;
        Ok(port.parse()?)
    }

    /// Replaces a text in `ossec.conf`.
    pub(super) fn edit_config(&self, from: &str, to: &str) -> Result<()> {
        let file = match self {
            Self::Linux(_) => "etc/ossec.conf",
            Self::Windows(_) => "ossec.conf",
        };
        let config = self.read(file);
        ensure!(config.contains(from), "{file} does not contain {from}");
        Ok(fs::write(self.home().join(file), config.replace(from, to))?)
    }

    /// Returns the text of a file. It is empty if the file is missing.
    pub(super) fn read(&self, file: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.home().join(file)).unwrap_or_default()).into_owned()
    }

    /// Returns how many bytes of its group files a Linux agent has received.
    pub(super) fn bundle_size(&self) -> Result<u64> {
        Ok(fs::metadata(self.home().join("etc/shared/merged.mg"))?.len())
    }

    /// Returns one line of the log for each process that the agent has had.
    pub(super) fn starts(&self) -> Vec<String> {
        self.log().lines().filter(|line| line.contains(START)).map(str::to_owned).collect()
    }

    /// Returns how often a running process has replaced its connection.
    pub(super) fn reconnects(&self) -> usize {
        self.log().split(START).map(|process| process.matches(CONNECTED).count().saturating_sub(1)).sum()
    }

    /// Returns how many downloads of group files have begun.
    pub(super) fn downloads(&self) -> usize {
        self.log().matches(PUSH).count()
    }

    /// Returns how many requests for its state the agent has read.
    pub(super) fn state_requests(&self) -> usize {
        self.log().matches(STATE_REQUEST).count()
    }

    /// Returns the start of the process that holds the connection. Younger ones with its name only test `ossec.conf`.
    pub(super) fn process_start(&self) -> Result<Uptime> {
        self.processes(&DAEMONS)?.into_iter().min().context("the agent does not run")
    }

    /// Returns whether a restart runs, or waits for an earlier one.
    pub(super) fn is_restarting(&self) -> Result<bool> {
        Ok(!self.processes(&RESTART_PROGRAMS)?.is_empty())
    }

    /// Returns the start of each living process with one of these names.
    fn processes(&self, names: &[&str]) -> Result<Vec<Uptime>> {
        let mut starts = Vec::new();
        for entry in fs::read_dir(format!("{}/proc", self.machine()?.root()))? {
            // The entry is not a process, or the process has just ended.
            let Ok(stat) = fs::read_to_string(entry?.path().join("stat")) else { continue };
            let Some((name, rest)) = stat.split_once(" (").and_then(|(_, rest)| rest.rsplit_once(") ")) else {
                continue;
            };
            // The state is field 3 in proc_pid_stat(5), and the start is field 22.
            if names.contains(&name) && !rest.starts_with('Z') {
                starts.push(Uptime(rest.split(' ').nth(19).context("no start time")?.parse()?));
            }
        }
        Ok(starts)
    }

    fn log(&self) -> String {
        self.read(match self {
            Self::Linux(_) => "logs/ossec.log",
            Self::Windows(_) => "ossec.log",
        })
    }

    fn home(&self) -> &Path {
        match self {
            Self::Linux(agent) => &agent.host.home,
            Self::Windows(agent) => &agent.home,
        }
    }

    fn machine(&self) -> Result<&Machine> {
        match self {
            Self::Linux(agent) => agent.host.machine(),
            Self::Windows(agent) => Ok(&agent.machine),
        }
    }

    fn installation(&self) -> Result<&Installation> {
        match self {
            Self::Linux(agent) => Ok(&agent.host),
            Self::Windows(_) => bail!("this step needs a Linux agent"),
        }
    }

    fn linux(&mut self) -> Result<&mut Agent> {
        match self {
            Self::Linux(agent) => Ok(agent),
            Self::Windows(_) => bail!("this step needs a Linux agent"),
        }
    }
}
