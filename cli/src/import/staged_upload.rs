//! Uploads an import in parts. The cluster stores the parts, and applies them together.

use std::collections::BTreeSet;

use anyhow::Context;
use muster_api::import::{AgentImportResult, ImportCommitResult, SecurityImport, SecurityImportResult};
use muster_api::ruleset::RulesetEdits;
use muster_control::AgentId;
use reqwest::Method;
use serde_json::Value;

use super::group_files::SharedFile;
use super::plan::ImportPlan;
use super::progress::Progress;
use super::{PATH, RIGHTS_PATH};
use crate::client::{Client, encoded_file};

/// Import that has no effect before [`Transfer::commit`].
pub(super) struct Transfer<'a> {
    client: &'a mut Client,
    /// Name of the import in the cluster.
    name: String,
    /// Number of parts so far.
    parts: u32,
}

impl<'a> Transfer<'a> {
    /// Creates an import without parts.
    pub(super) fn begin(client: &'a mut Client) -> Self {
        Self { client, name: format!("{:032x}", rand::random::<u128>()), parts: 0 }
    }

    /// Returns the number of parts so far.
    pub(super) fn parts(&self) -> u32 {
        self.parts
    }

    /// Returns the query parameters for the next part.
    fn place(&self) -> String {
        format!("import={}&part={}", self.name, self.parts)
    }

    /// Adds all agents except the given ones, and the groups and ids of removed agents.
    ///
    /// # Errors
    /// Fails if the cluster does not store them.
    pub(super) async fn add_agents(&mut self, plan: &ImportPlan, without: &BTreeSet<AgentId>) -> anyhow::Result<()> {
        let mut progress = Progress::new("sent", "agents", plan.agents.len().saturating_sub(without.len()));
        for batch in plan.batches(without, false) {
            let _: AgentImportResult = self.client.post(&format!("{PATH}?{}", self.place()), &batch).await?;
            self.parts += 1;
            progress.add(batch.agents.len());
        }
        progress.show();
        Ok(())
    }

    /// Adds a group file.
    ///
    /// # Errors
    /// Fails if the cluster does not store the file. A permanent error contains a [`Refusal`](crate::client::Refusal).
    pub(super) async fn add_file(&mut self, file: &SharedFile) -> anyhow::Result<()> {
        // With `keep=true`, a file that was created meanwhile is not replaced. The report lists the mistakes in an
        // `agent.conf`, so the node must not refuse it.
        let path =
            format!("/v1/groups/{}/files{}?keep=true&{}", file.group, encoded_file(file.path.as_str()), self.place());
        self.client.put(&path, ("muster-configuration-check", "warn"), &file.content).await?;
        self.parts += 1;
        Ok(())
    }

    /// Adds edits of rules, decoders and lists.
    ///
    /// # Errors
    /// Fails if the cluster does not store them.
    pub(super) async fn add_ruleset(&mut self, edits: &RulesetEdits) -> anyhow::Result<()> {
        let _: Value = self.client.post(&format!("/v1/ruleset/parts?{}", self.place()), edits).await?;
        self.parts += 1;
        Ok(())
    }

    /// Adds users, roles, policies and rules.
    ///
    /// # Errors
    /// Fails if the cluster does not store them.
    pub(super) async fn add_rights(&mut self, import: &SecurityImport) -> anyhow::Result<()> {
        let _: SecurityImportResult = self.client.post(&format!("{RIGHTS_PATH}?{}", self.place()), import).await?;
        self.parts += 1;
        Ok(())
    }

    /// Applies all parts, or none if one of them now conflicts with the cluster.
    ///
    /// # Errors
    /// Fails if it is unknown whether the cluster applied the import.
    pub(super) async fn commit(self) -> anyhow::Result<ImportCommitResult> {
        let path = format!("/v1/imports/{}?parts={}", self.name, self.parts);
        let unknown =
            "the cluster applied the whole import or nothing; run the command again, existing data does not change";
        self.client.post_once(&path, &self.name).await.context(unknown)
    }

    /// Discards all parts.
    pub(super) async fn discard(self) {
        let forgotten = self.client.ask_for::<Value>(Method::DELETE, &format!("/v1/imports/{}", self.name)).await;
        if let Err(error) = forgotten {
            eprintln!("cannot discard the sent data, the cluster deletes it after ten minutes: {error:#}");
        }
    }
}
