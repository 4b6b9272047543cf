//! Keeps exports from writing files in which the cluster has masked the credentials.

use std::collections::BTreeMap;

use anyhow::ensure;
use muster_api::wazuh::groups::ListGroupFiles;
use muster_control::secrets::{MASK, masked_line};
use muster_control::{FilePath, GroupName};
use sha2::{Digest as _, Sha256};

use super::{Client, items};

/// The masked files of an export.
#[derive(Default)]
pub(crate) struct MaskedFiles {
    /// Each file as `GROUP/PATH`.
    masked: Vec<String>,
    /// Names and checksums of the files in the groups that were listed.
    checksums: BTreeMap<GroupName, BTreeMap<Option<String>, Option<String>>>,
}

impl MaskedFiles {
    /// Records a downloaded file if it is masked.
    ///
    /// # Errors
    /// Fails if the cluster refuses to list the files of the group.
    pub(crate) async fn check(
        &mut self,
        client: &mut Client,
        group: &GroupName,
        path: &FilePath,
        content: &[u8],
    ) -> anyhow::Result<()> {
        if masked_line(content).is_none() {
            return Ok(());
        }
        // A file that an earlier release stored may contain the mask itself. The list has the real checksums.
        if !self.checksums.contains_key(group) {
            let listed =
                items::read_list(client, ListGroupFiles::request(group).with_parameter("hash", "sha256")).await?;
            self.checksums
                .insert(group.clone(), listed.into_iter().map(|file| (file.value.filename, file.value.hash)).collect());
        }
        if self.checksums[group].get(&Some(path.to_string())) != Some(&Some(hex::encode(Sha256::digest(content)))) {
            self.masked.push(format!("{group}/{path}"));
        }
        Ok(())
    }

    /// Checks that no file is masked.
    ///
    /// # Errors
    /// Names each masked file.
    pub(crate) fn require_none(&self) -> anyhow::Result<()> {
        ensure!(
            self.masked.is_empty(),
            "no group files were written, because you get {MASK} in place of the credentials in {}: export as a user \
             with group:update_config for these groups",
            self.masked.join(", ")
        );
        Ok(())
    }
}
