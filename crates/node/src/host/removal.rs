//! The last work of a node that leaves: the export of the group files, and its removal from the cluster.
//!
//! A removal is final, so it comes only after Wazuh has started. A temporary node holds the membership until then.

use std::path::Path;

use anyhow::Context;
use muster_api::client::{MayBeApplied, has_status};
use muster_api::cluster::{GetMembers, RemoveMember};
use muster_manager::Home;
use reqwest::StatusCode;

use super::group_files;
use super::journal::Journal;
use super::login::{Login, LoginArgs};
use super::machine::{self, Machine, STOP_TIMEOUT, retry};
use super::temporary_node::TemporaryNode;

pub(super) struct Removal<'a> {
    node: TemporaryNode<'a>,
    login: Login,
}

impl<'a> Removal<'a> {
    /// Starts the temporary node, and logs in there. Returns `None` if the cluster has already removed the node.
    pub(super) async fn begin(
        machine: &'a Machine,
        journal: &mut Journal,
        earlier: Option<Login>,
        args: &LoginArgs,
    ) -> anyhow::Result<Option<Self>> {
        let mut node = TemporaryNode::start(machine, journal)?;
        if let Err(error) = node.ready().await {
            return if node.was_removed()? { Ok(None) } else { Err(error) };
        }
        let login = match earlier {
            Some(login) => login.repeat_at(&node.config).await?,
            None => args.log_in(&node.config).await?,
        };
        Ok(Some(Self { node, login }))
    }

    /// Returns whether the cluster has other members.
    pub(super) async fn is_needed(&mut self) -> anyhow::Result<bool> {
        let members = self.login.client.send(GetMembers::request()).await?.members;
        Ok(members.iter().any(|member| member.node_id != self.node.config.node.id.get()))
    }

    /// Writes the group files to a directory, either all or none.
    pub(super) fn export_groups(&mut self, home: &Home, export: &Path) -> anyhow::Result<()> {
        progress!("Exporting the group files");
        let fresh = export.with_added_extension("new");
        machine::remove(&fresh)?;
        machine::output(self.login.command("export")?.arg("--groups").arg(&fresh))?;
        group_files::check_complete(&fresh, home)?;
        machine::remove(export)?;
        Ok(std::fs::rename(fresh, export)?)
    }

    /// Removes the node from the cluster.
    pub(super) async fn finish(mut self) -> anyhow::Result<()> {
        progress!("Removing the node from the cluster");
        let id = self.node.config.node.id.get();
        // If this node has led, its successor refuses until it has heard from the others.
        let attempt = async || match self.login.client.execute(RemoveMember::request(id)).await {
            Err(error) if is_refusal(&error, StatusCode::CONFLICT) => Err(error),
            result => Ok(result),
        };
        // The node may end before it responds.
        let result = tokio::select! {
            result = retry(STOP_TIMEOUT, attempt) => result.flatten(),
            result = self.node.removed() => result,
        };
        result.context("cannot remove the node from the cluster")
    }

    /// Stops the last node of a cluster.
    pub(super) async fn skip(self) -> anyhow::Result<()> {
        self.node.stop().await
    }
}

/// Returns whether an error of [`Removal::finish`] shows that the node is still a member.
pub(super) fn was_refused(error: &anyhow::Error) -> bool {
    is_refusal(error, StatusCode::FORBIDDEN) || is_refusal(error, StatusCode::CONFLICT)
}

fn is_refusal(error: &anyhow::Error, status: StatusCode) -> bool {
    has_status(error, status) && !error.is::<MayBeApplied>()
}
