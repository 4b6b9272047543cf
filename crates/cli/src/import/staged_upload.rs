//! Uploads an import in parts. The cluster stores the parts, and applies them together.

use anyhow::Context;
use muster_api::Request;
use muster_api::groups::{PutFileQuery, PutGroupFile};
use muster_api::import::{
    CommitImport, CommitImportQuery, DiscardImport, ImportCommitResult, ImportSecurity, PartQuery, SecurityImport,
};
use muster_api::ruleset::{RulesetEdits, RulesetPartQuery, StageRulesetEdits};

use super::group_files::SharedFile;
use crate::client::Client;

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
        Self { client, name: new_name(), parts: 0 }
    }

    /// Returns the number of parts so far.
    pub(super) fn parts(&self) -> u32 {
        self.parts
    }

    /// Returns the client.
    pub(super) fn client(&mut self) -> &mut Client {
        self.client
    }

    /// Returns the query of the next part. The caller must send it.
    pub(super) fn next_part(&mut self) -> PartQuery {
        self.parts += 1;
        PartQuery { import: Some(self.name.clone()), part: Some(self.parts - 1) }
    }

    /// Sends a request as the next part.
    ///
    /// # Errors
    /// Fails if the cluster does not store it. The next part then gets its number.
    pub(super) async fn add_part<T>(&mut self, request: impl FnOnce(PartQuery) -> Request<T>) -> anyhow::Result<()> {
        let request = request(self.next_part());
        self.client.execute(request.without_effect()).await.inspect_err(|_| self.parts -= 1)
    }

    /// Adds a group file.
    ///
    /// # Errors
    /// Fails if the cluster does not store the file. A permanent error contains a [`Refusal`](muster_api::client::Refusal).
    pub(super) async fn add_file(&mut self, file: &SharedFile) -> anyhow::Result<()> {
        // With `keep=true`, a file that was created meanwhile is not replaced. The report lists the mistakes in an
        // `agent.conf`, so the node must not refuse it.
        let request = |part| {
            PutGroupFile::request(&file.group, file.path.as_str(), &PutFileQuery { keep: true, part })
                .with_header("muster-configuration-check", "warn")
                .with_body("application/octet-stream", file.content.clone())
        };
        self.add_part(request).await
    }

    /// Adds edits of rules, decoders and lists.
    ///
    /// # Errors
    /// Fails if the cluster does not store them.
    pub(super) async fn add_ruleset(&mut self, edits: &RulesetEdits) -> anyhow::Result<()> {
        let query = RulesetPartQuery { import: self.name.clone(), part: self.parts };
        self.add_part(|_| StageRulesetEdits::request(&query, edits)).await
    }

    /// Adds users, roles, policies and rules.
    ///
    /// # Errors
    /// Fails if the cluster does not store them.
    pub(super) async fn add_security(&mut self, import: &SecurityImport) -> anyhow::Result<()> {
        self.add_part(|part| ImportSecurity::request(&part, import)).await
    }

    /// Applies all parts, or none if one of them now conflicts with the cluster.
    ///
    /// # Errors
    /// Fails if it is unknown whether the cluster applied the import.
    pub(super) async fn commit(&mut self) -> anyhow::Result<ImportCommitResult> {
        let request = CommitImport::request(&self.name, &CommitImportQuery { parts: self.parts });
        let unknown =
            "the cluster applied the whole import or nothing; run the command again, existing data does not change";
        self.client.send(request.with_header("idempotency-key", &self.name)).await.context(unknown)
    }

    /// Discards all parts. Further parts belong to a new import.
    pub(super) async fn discard(&mut self) {
        let (name, parts) = (std::mem::replace(&mut self.name, new_name()), std::mem::take(&mut self.parts));
        if parts > 0
            && let Err(error) = self.client.execute(DiscardImport::request(&name)).await
        {
            eprintln!("cannot discard the sent data, the cluster deletes it after ten minutes: {error:#}");
        }
    }
}

fn new_name() -> String {
    format!("{:032x}", rand::random::<u128>())
}
