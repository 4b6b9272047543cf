//! The key that a node generates if its configuration says nothing about backups.

use std::fs;
use std::path::Path;

use anyhow::Context;
use muster_cli::private_files::write_private;

use crate::config::host_files::{BACKUP_KEY, BACKUP_PUBLIC_KEY};
use crate::snapshot_file::{Recipients, generate_key, public_key_in};

/// The public part of a generated key.
pub(crate) struct PublicKey {
    pub(crate) text: String,
    pub(crate) recipients: Recipients,
}

/// Returns whether the node has generated a key.
pub(super) fn exists(data_dir: &Path) -> bool {
    data_dir.join(BACKUP_PUBLIC_KEY).exists()
}

/// Returns whether the operator still has to move the private key away.
pub(super) fn has_private_key(data_dir: &Path) -> bool {
    data_dir.join(BACKUP_KEY).exists()
}

/// Returns the public key in the data directory. The first call generates the key.
///
/// # Errors
/// If a file cannot be read or written, or has no key.
pub(super) fn recipients(data_dir: &Path) -> anyhow::Result<Recipients> {
    let (private, public) = (data_dir.join(BACKUP_KEY), data_dir.join(BACKUP_PUBLIC_KEY));
    let write = |path: &Path, text: String| {
        write_private(path, text.as_bytes()).with_context(|| format!("cannot write {}", path.display()))
    };
    if !public.try_exists()? {
        // The private key is durable first, so no backup is encrypted to a key that a crash has lost.
        if !private.try_exists()? {
            write(&private, generate_key().0)?;
        }
        write(&public, public_key_in(&read(&private)?)? + "\n")?;
    }
    if private.exists() {
        tracing::warn!(file = %private.display(), "move the key of the backups to a safe place, nothing else opens them");
    }
    Ok(read_public(&public)?.recipients)
}

/// Returns the public key, if the node has generated one. A manual snapshot uses it if no recipients are configured.
///
/// # Errors
/// If the file cannot be read, or has no key.
pub(crate) fn public_key(data_dir: &Path) -> anyhow::Result<Option<PublicKey>> {
    exists(data_dir).then(|| read_public(&data_dir.join(BACKUP_PUBLIC_KEY))).transpose()
}

fn read_public(path: &Path) -> anyhow::Result<PublicKey> {
    let text = read(path)?.trim().to_owned();
    let recipients = Recipients::parse(std::slice::from_ref(&text)).ok().flatten();
    Ok(PublicKey { text, recipients: recipients.with_context(|| format!("{} has no public key", path.display()))? })
}

fn read(path: &Path) -> anyhow::Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}
