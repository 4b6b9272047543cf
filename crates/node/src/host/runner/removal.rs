//! The last work of a node that leaves: the export of the group files, and its removal from the cluster.

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt as _;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use muster_api::client::{MayBeApplied, WrongPassword, has_status};
use muster_api::cluster::{GetMembers, RemovalQuery, RemoveMember};
use muster_cli::input::UsageError;
use muster_manager::setup::{Attributes, safe_fs};
use muster_raft::SavedState;
use reqwest::StatusCode;
use tokio::net::TcpStream;

use super::Runner;
use crate::certs::with_port;
use crate::failure::without_prefix;
use crate::host::address::CONNECT_TIMEOUT;
use crate::host::group_files;
use crate::host::machine::{self, CONFIG, STOP_TIMEOUT, wait_for};
use crate::host::state::Membership;
use crate::host::temporary_node::TemporaryNode;

/// Time to wait for a node to detect its removal. The node asks its peers after it loses the leader.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(10);

impl Runner<'_> {
    /// Starts the temporary node, logs in there, and finds out whether it is a member.
    pub(super) async fn contact_cluster(&mut self) -> anyhow::Result<()> {
        let mut node = TemporaryNode::start(self.machine, self.journal)?;
        match self.read_membership(&mut node).await {
            Ok(membership) => (self.membership, self.node) = (membership, Some(node)),
            Err(error) if is_caused_by_removal(&error, &mut node).await => self.membership = Membership::Removed,
            Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn read_membership(&mut self, node: &mut TemporaryNode<'_>) -> anyhow::Result<Membership> {
        node.ready().await?;
        let mut login = match self.login.take() {
            Some(login) => login.repeat_at(&node.config).await?,
            None => self.options.login.context("there is no login")?.log_in(&node.config).await?,
        };
        let members = login.client.send(GetMembers::request()).await?.members;
        let has_others = members.iter().any(|member| member.node_id != node.config.node.id.get());
        self.login = Some(login);
        Ok(if has_others { Membership::WithOthers } else { Membership::Last })
    }

    /// Checks that no other node runs beside a manager that will assign agent ids. A node without a quorum counts too,
    /// because it may get one back. A Wazuh worker does not listen on the port for peers, so a host that has left passes.
    pub(super) async fn check_other_nodes(&mut self) -> anyhow::Result<()> {
        // A manager with an unknown role counts as a master. The undo reports the error.
        if !self.journal.becomes_master(self.machine, self.options.force).unwrap_or(true) {
            return Ok(());
        }
        for address in self.other_peer_addresses()? {
            let connected = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address.as_str())).await;
            ensure!(
                !matches!(connected, Ok(Ok(_))),
                "another node or a Wazuh master responds at {address}, and this manager would assign the same agent ids; \
                 run `muster host leave --local` on the other hosts first, or add --no-start to retire only this host"
            );
        }
        Ok(())
    }

    /// Returns where other nodes may listen for peers. The configuration lacks the nodes that have joined later. The
    /// state has their hosts but not their ports, so they get the port of this node.
    fn other_peer_addresses(&self) -> anyhow::Result<BTreeSet<String>> {
        let config = self.machine.config()?;
        let at_own_port = |host: &str| with_port(host, config.peers.listen.port());
        let configured = config.cluster.members.iter().filter(|member| member.node_id != config.node.id);
        let mut addresses: BTreeSet<String> = configured.map(|member| member.address.clone()).collect();
        // The export of the group files reports an unreadable state.
        if let Ok(saved) = self.stored_state() {
            let registered = saved.view.control.nodes().filter(|node| node.id != config.node.id);
            addresses.extend(registered.map(|node| at_own_port(node.address.as_str())));
        }
        addresses.remove(&at_own_port(config.node.address.as_str()));
        Ok(addresses)
    }

    /// Writes the group files to the archive, either all or none.
    pub(super) async fn export_groups(&mut self) -> anyhow::Result<()> {
        let export = self.archive()?.join("groups");
        // An earlier attempt has stopped the node, and may have given a part of its export to the manager.
        if self.node.is_none() && export.exists() {
            return Ok(());
        }
        progress!("Exporting the group files");
        let fresh = export.with_added_extension("new");
        safe_fs::remove(&fresh)?;
        if self.node.is_some() {
            // The export cannot store a token. With a new one, it does not use up the refresh token of a stored login.
            let login = self.session()?.1;
            login.client.log_in(Instant::now()).await?;
            machine::output(login.command("export")?.arg("--groups").arg(&fresh))?;
            group_files::check_complete(&fresh, &self.home()?)?;
        } else {
            match self.stored_state() {
                Ok(saved) => group_files::export(&saved.view.control, &fresh)?,
                Err(error) if self.options.force || !self.journal.state.starts_manager() => {
                    progress!("warning: the manager keeps its group files from before muster: {error:#}");
                    return Ok(());
                }
                Err(error) => {
                    let advice = "to give the agents the group files from before muster, add --force";
                    return Err(error.context(format!("cannot read the current group files ({advice})")));
                }
            }
        }
        safe_fs::remove(&export)?;
        Ok(safe_fs::rename(&fresh, &export)?)
    }

    /// Reads the state on the disk of the stopped node. This writes to its log, so the node's user does it.
    pub(super) fn stored_state(&self) -> anyhow::Result<SavedState> {
        let owner = Attributes::read(&self.machine.config()?.node.data_dir)?;
        let mut command = machine::muster()?;
        command.args(["snapshot", "salvage", "-", "--unencrypted", "--config"]).arg(self.machine.file(CONFIG));
        // The process inherits the lock, so that the repeat of a killed command waits until the log is free.
        command.stdin(self.machine.log.try_clone()?);
        let output = command.env_clear().current_dir("/").uid(owner.user).gid(owner.group).output()?;
        ensure!(output.status.success(), "{}", without_prefix(String::from_utf8_lossy(&output.stderr).trim()));
        let saved = SavedState::read(&output.stdout[..])?;
        ensure!(saved.view.control.users().next().is_some(), "the node has not received the state of its cluster");
        Ok(saved)
    }

    pub(super) async fn remove_member(&mut self) -> anyhow::Result<()> {
        progress!("Removing the node from the cluster");
        let (node, login) = self.session()?;
        let id = node.config.node.id.get();
        // If this node has led, its successor refuses until it has heard from the others.
        // A later step sends the spool to the manager, or archives it.
        let request = || RemoveMember::request(id, &RemovalQuery { set_at: None, discard_events: true });
        let attempt = async || match login.client.execute(request()).await {
            Err(error) if is_refusal(&error, StatusCode::CONFLICT) => Err(error),
            result => Ok(result),
        };
        // The node may end before it responds.
        let result = tokio::select! {
            result = wait_for("the leader", STOP_TIMEOUT, attempt) => result.flatten(),
            result = node.removed() => result,
        };
        let result = match result {
            Err(error) if is_caused_by_removal(&error, node).await => Ok(()),
            result => result,
        };
        self.node = None;
        self.membership = match &result {
            Ok(()) => Membership::Removed,
            Err(error) if is_final_refusal(error) => self.membership,
            Err(_) => Membership::Unknown,
        };
        result.context("cannot remove the node from the cluster")
    }
}

/// Returns whether a step has failed because the cluster has removed the node. The request of an interrupted command can
/// take effect at any time, and the node then reports a lost quorum until it learns of its removal.
async fn is_caused_by_removal(error: &anyhow::Error, node: &mut TemporaryNode<'_>) -> bool {
    let has_other_cause = error.is::<WrongPassword>() || error.is::<UsageError>() || is_final_refusal(error);
    node.is_removed_within(if has_other_cause { Duration::ZERO } else { NOTICE_TIMEOUT }).await
}

fn is_final_refusal(error: &anyhow::Error) -> bool {
    is_refusal(error, StatusCode::FORBIDDEN) || is_refusal(error, StatusCode::CONFLICT)
}

fn is_refusal(error: &anyhow::Error, status: StatusCode) -> bool {
    has_status(error, status) && !error.is::<MayBeApplied>()
}
