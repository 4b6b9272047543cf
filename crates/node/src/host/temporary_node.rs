//! A node that runs only during a command, with the identity and the data directory of the real one.
//!
//! It leaves the manager alone, and listens for agents and clients only on random ports of the loopback address. So it
//! can run beside Wazuh, and no agent can enroll before the import is complete.

use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use muster_manager::setup::{Attributes, safe_fs};
use tokio::net::TcpSocket;
use toml::Table;

use super::draft::merge;
use super::journal::Journal;
use super::machine::{self, CONFIG, Machine, START_TIMEOUT, STOP_TIMEOUT, wait_for};
use super::state::Stage;
use crate::config::Config;
use crate::failure::{Exit, without_prefix};

const FILE: &str = "temporary.toml";

/// Sections that it takes from the real configuration.
const SECTIONS: [&str; 6] = ["node", "cluster", "peers", "raft", "agents", "users"];

/// The process. It also stops if the command is killed, because its input closes.
pub(super) struct TemporaryNode<'a> {
    machine: &'a Machine,
    child: Child,
    /// Keeps Linux from giving the port of the API to another socket. It does not listen, so the node can bind it too.
    _reserved_port: TcpSocket,
    pub(super) config: Config,
}

impl<'a> TemporaryNode<'a> {
    /// Starts the node as the owner of the data directory.
    pub(super) fn start(machine: &'a Machine, journal: &mut Journal) -> anyhow::Result<Self> {
        let mut table: Table = machine.read(CONFIG)?.parse()?;
        table.retain(|name, _| SECTIONS.contains(&name));
        let reserved_port = TcpSocket::new_v4()?;
        reserved_port.set_reuseaddr(true)?;
        reserved_port.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let api = reserved_port.local_addr()?;
        // A Wazuh master has the port for peers, and the first node needs none yet. A joining node must get no vote
        // yet, because it stops again for the setup of the manager. It keeps a vote that it already has.
        let by_role = match journal.token {
            _ if journal.state.stage >= Stage::Leaving => "",
            None => "peers.listen = '127.0.0.1:0'",
            Some(_) => "node.voter = false",
        };
        let token_lifetime = machine.config()?.api.token_lifetime.as_secs(); // a stored login is valid only with it
        let private = format!(
            "api = {{ listen = ['{api}'], requests_per_minute = 0, token_lifetime = '{token_lifetime}s' }}
            enrollment = {{ listen = '127.0.0.1:0', password = '{:032x}' }}
            channel = {{ listen = '127.0.0.1:0', protocol = ['tcp'] }}
            events.allow_no_receiver = true
            backup.enabled = false
            node.witness = false
            {by_role}",
            rand::random::<u128>(),
        );
        merge(&mut table, private.parse()?);
        journal.write(machine, FILE, &table.to_string())?;
        let config = Config::load(&machine.file(FILE))?;
        let owner = Attributes::read(&config.node.data_dir)?;
        std::os::unix::fs::fchown(safe_fs::open(&machine.file(FILE))?, None, Some(owner.group))?;
        machine.log.set_len(0)?;
        let mut command = machine::muster()?;
        command.args(["serve", "--stop-with-stdin", "--config"]).arg(machine.file(FILE)).env_clear().current_dir("/");
        command.process_group(0); // Ctrl-C must not end it in the middle of a step
        command.stdin(Stdio::piped()).stdout(machine.log.try_clone()?).stderr(machine.log.try_clone()?);
        let child = command.uid(owner.user).gid(owner.group).spawn().context("cannot start a temporary node")?;
        Ok(Self { machine, child, _reserved_port: reserved_port, config })
    }

    /// Fails with the last message of the node if it has ended.
    fn check_running(&mut self) -> anyhow::Result<()> {
        let Some(status) = self.child.try_wait()? else { return Ok(()) };
        let log = crate::manager::safe_input::text(&self.machine.path("run/muster-host.log"))?;
        let message = without_prefix(log.lines().last().unwrap_or_default());
        bail!("the temporary node ended with {status}: {message}")
    }

    /// Returns whether the node has ended because its cluster removed it.
    fn was_removed(&mut self) -> anyhow::Result<bool> {
        Ok(self.child.try_wait()?.is_some_and(|status| status.code() == Some(Exit::Removed as i32)))
    }

    /// Waits until the cluster has removed the node.
    pub(super) async fn removed(&mut self) -> anyhow::Result<()> {
        let is_removed = async || self.was_removed()?.then_some(()).context("the node is still a member");
        wait_for("the removal", START_TIMEOUT, is_removed).await
    }

    /// Waits until the node has ended or the time is up, and returns whether its cluster has removed it.
    pub(super) async fn is_removed_within(&mut self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        while matches!(self.child.try_wait(), Ok(None)) && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        self.was_removed().unwrap_or(false)
    }

    /// Waits until the leader can connect to the node.
    pub(super) async fn listening(&mut self) -> anyhow::Result<()> {
        self.wait(START_TIMEOUT, async |config: &Config| Ok(TcpStream::connect(config.peers.listen).map(drop)?)).await
    }

    /// Waits until the node has caught up with its cluster.
    pub(super) async fn ready(&mut self) -> anyhow::Result<()> {
        self.ready_within(START_TIMEOUT).await
    }

    pub(super) async fn ready_within(&mut self, timeout: Duration) -> anyhow::Result<()> {
        self.wait(timeout, async |config: &Config| machine::check_ready(config).await.map(drop)).await
    }

    async fn wait(
        &mut self,
        timeout: Duration,
        check: impl AsyncFn(&Config) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let passes_or_ends = async || if self.check_running().is_ok() { check(&self.config).await } else { Ok(()) };
        let waited = wait_for("the temporary node", timeout, passes_or_ends).await;
        waited.context("the temporary node did not become ready (its log is /run/muster-host.log)")?;
        self.check_running()
    }

    pub(super) async fn stop(mut self) -> anyhow::Result<()> {
        self.child.stdin = None;
        let ended = async || self.child.try_wait()?.context("the temporary node does not stop");
        let status = wait_for("the temporary node", STOP_TIMEOUT, ended).await?;
        ensure!(status.success(), "the temporary node ended with {status}; its log is /run/muster-host.log");
        Ok(())
    }
}

impl Drop for TemporaryNode<'_> {
    fn drop(&mut self) {
        // The command reports the error that led here. The journal lists the file, in case it stays.
        let _ = self.child.kill().and_then(|()| self.child.wait());
        let _ = safe_fs::remove(&self.machine.file(FILE));
    }
}
