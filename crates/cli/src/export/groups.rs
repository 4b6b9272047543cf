//! Writes the files of all groups to a directory.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::Path;

use anyhow::{Context, ensure};
use muster_api::import::ExportGroupFiles;
use muster_control::{FilePath, GroupName};

use crate::client::masked_files::MaskedFiles;
use crate::client::{Client, UNEXPECTED_RESPONSE};
use crate::private_files::{create_dir, write_private};

/// Writes the groups, and returns the numbers of groups and files.
///
/// # Errors
/// Fails if the cluster refuses a request or masks a credential, or if a file cannot be written.
pub(super) async fn write(client: &mut Client, root: &Path) -> anyhow::Result<(usize, usize)> {
    let files = unpack(&client.bytes(ExportGroupFiles::request()).await?).context(UNEXPECTED_RESPONSE)?;
    ensure!(!files.is_empty(), "you may read no group: export as a user with group:read");
    let mut masked = MaskedFiles::default();
    for (group, path, content) in &files {
        masked.check(client, group, path, content).await?;
        let path = root.join(group.as_str()).join(path.to_string());
        let written = create_dir(path.parent().unwrap_or(root)).and_then(|()| write_private(&path, content));
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    masked.require_none()?;
    // Each group has an `agent.conf`.
    let groups: BTreeSet<&GroupName> = files.iter().map(|(group, ..)| group).collect();
    Ok((groups.len(), files.len()))
}

/// Returns the files of an archive. No path leaves its directory.
fn unpack(archive: &[u8]) -> anyhow::Result<Vec<(GroupName, FilePath, Vec<u8>)>> {
    let (mut archive, mut files) = (tar::Archive::new(archive), Vec::new());
    for entry in archive.entries()? {
        let (mut entry, mut content) = (entry?, Vec::new());
        let name = String::from_utf8(entry.path_bytes().into_owned())?;
        let (group, path) = name.split_once('/').with_context(|| format!("{name} is in no group"))?;
        entry.read_to_end(&mut content)?;
        files.push((group.parse()?, path.parse()?, content));
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_outside_a_group_is_refused() {
        for (path, is_valid) in [("web/a/b", true), ("web/../a", false), ("../a", false), ("/a", false), ("a", false)] {
            let mut header = tar::Header::new_old();
            header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
            header.set_size(0);
            header.set_cksum();
            assert_eq!(unpack(header.as_bytes()).is_ok(), is_valid, "{path}");
        }
    }
}
