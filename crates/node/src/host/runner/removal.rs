//! The last work of a node that leaves: the export of the group files, and its removal from the cluster.

use anyhow::Context;
use muster_api::client::{MayBeApplied, has_status};
use muster_api::cluster::{GetMembers, RemoveMember};
use muster_manager::setup::safe_fs;
use reqwest::StatusCode;

use super::Runner;
use crate::host::group_files;
use crate::host::machine::{self, STOP_TIMEOUT, wait_for};
use crate::host::state::Membership;
use crate::host::temporary_node::TemporaryNode;

impl Runner<'_> {
    /// Starts the temporary node, logs in there, and finds out whether it is a member.
    pub(super) async fn contact_cluster(&mut self) -> anyhow::Result<()> {
        let mut node = TemporaryNode::start(self.machine, self.journal)?;
        match node.ready().await {
            Err(_) if node.was_removed()? => {
                self.membership = Membership::Removed;
                return Ok(());
            }
            result => result?,
        }
        let mut login = match self.login.take() {
            Some(login) => login.repeat_at(&node.config).await?,
            None => self.options.login.context("there is no login")?.log_in(&node.config).await?,
        };
        let members = login.client.send(GetMembers::request()).await?.members;
        let has_others = members.iter().any(|member| member.node_id != node.config.node.id.get());
        self.membership = if has_others { Membership::WithOthers } else { Membership::Last };
        (self.node, self.login) = (Some(node), Some(login));
        Ok(())
    }

    /// Writes the group files to the archive, either all or none.
    pub(super) fn export_groups(&mut self) -> anyhow::Result<()> {
        progress!("Exporting the group files");
        let export = self.archive()?.join("groups");
        let fresh = export.with_added_extension("new");
        safe_fs::remove(&fresh)?;
        machine::output(self.session()?.1.command("export")?.arg("--groups").arg(&fresh))?;
        group_files::check_complete(&fresh, &self.home()?)?;
        safe_fs::remove(&export)?;
        Ok(safe_fs::rename(&fresh, &export)?)
    }

    pub(super) async fn remove_member(&mut self) -> anyhow::Result<()> {
        progress!("Removing the node from the cluster");
        let (node, login) = self.session()?;
        let id = node.config.node.id.get();
        // If this node has led, its successor refuses until it has heard from the others.
        let attempt = async || match login.client.execute(RemoveMember::request(id)).await {
            Err(error) if is_refusal(&error, StatusCode::CONFLICT) => Err(error),
            result => Ok(result),
        };
        // The node may end before it responds.
        let result = tokio::select! {
            result = wait_for("the leader", STOP_TIMEOUT, attempt) => result.flatten(),
            result = node.removed() => result,
        };
        self.node = None;
        self.membership = match &result {
            Ok(()) => Membership::Removed,
            Err(error) if is_refusal(error, StatusCode::FORBIDDEN) || is_refusal(error, StatusCode::CONFLICT) => {
                self.membership
            }
            Err(_) => Membership::Unknown,
        };
        result.context("cannot remove the node from the cluster")
    }
}

fn is_refusal(error: &anyhow::Error, status: StatusCode) -> bool {
    has_status(error, status) && !error.is::<MayBeApplied>()
}
