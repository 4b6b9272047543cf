//! Writes the files of all groups to a directory.

use std::path::Path;

use anyhow::Context;
use muster_api::wazuh::groups::{GetGroupFile, ListGroups};
use muster_control::{FilePath, GroupName};

use crate::client::masked_files::MaskedFiles;
use crate::client::{Client, MAX_LIMIT, items};
use crate::private_files::{create_dir, write_private};

/// Writes the groups, and returns the numbers of groups and files.
///
/// # Errors
/// Fails if the cluster refuses a request or masks a credential, or if a file cannot be written.
pub(super) async fn write(client: &mut Client, root: &Path) -> anyhow::Result<(usize, usize)> {
    let groups = items::affected(client.send(ListGroups::request().with_parameter("limit", MAX_LIMIT)).await?)?;
    let (mut count, mut masked) = (0, MaskedFiles::default());
    for group in &groups {
        let name: GroupName = group.name.as_deref().unwrap_or_default().parse().context("invalid group name")?;
        // One request has all files of a group from the same state.
        let bundle = client.bytes(GetGroupFile::request(&name, "merged.mg").with_parameter("raw", true)).await?;
        for (path, content) in files(&bundle).with_context(|| format!("the files of the group {name} are damaged"))? {
            masked.check(client, &name, &path, content).await?;
            let path = root.join(name.as_str()).join(path.to_string());
            let written = create_dir(path.parent().unwrap_or(root)).and_then(|()| write_private(&path, content));
            written.with_context(|| format!("cannot write {}", path.display()))?;
            count += 1;
        }
    }
    masked.require_none()?;
    Ok((groups.len(), count))
}

/// Returns the files of a bundle, without `ar.conf`, which a manager creates. No path leaves its directory.
fn files(bundle: &[u8]) -> Option<Vec<(FilePath, &[u8])>> {
    fn line(bytes: &[u8]) -> Option<(&str, &[u8])> {
        let end = bytes.iter().position(|byte| *byte == b'\n')?;
        Some((str::from_utf8(&bytes[..end]).ok()?, &bytes[end + 1..]))
    }
    let (mut rest, mut files) = (line(bundle)?.1, Vec::new());
    while !rest.is_empty() {
        let (header, body) = line(rest)?;
        let (size, path) = header.strip_prefix('!')?.split_once(' ')?;
        let (content, next) = body.split_at_checked(size.parse().ok()?)?;
        if path != "ar.conf" {
            files.push((path.parse().ok()?, content));
        }
        rest = next;
    }
    Some(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_bundle_is_refused() {
        let found = files(b"#web\n!2 ar.conf\nx\n!3 a/b\n!\n\xfc!0 empty\n").unwrap();
        assert_eq!(found, [("a/b".parse().unwrap(), &b"!\n\xfc"[..]), ("empty".parse().unwrap(), b"")]);
        for bundle in ["", "#web\n!9 a\nshort", "#web\n!1 ../a\nx", "#web\n!1 /a\nx"] {
            assert_eq!(files(bundle.as_bytes()), None, "{bundle}");
        }
    }
}
