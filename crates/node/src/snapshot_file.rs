//! Snapshot files outside the cluster: written atomically, verified, and optionally encrypted in the `age` format.

mod encryption;
mod unfinished;

use std::io;
use std::io::{BufReader, Cursor, Read};

use age::{DecryptError, Decryptor};
use muster_raft::SavedState;

pub(crate) use encryption::{Identities, Recipients, generate_key, public_key_in};
pub(crate) use unfinished::{UNFINISHED, Unfinished};

/// Start of an encrypted file, and of one that `age --armor` wrote.
const ENCRYPTED: &[u8] = b"age-encryption.org/";
const ARMORED: &[u8] = b"-----BEGIN AGE";

const BUFFER_BYTES: usize = 1 << 20;

/// Reason why a snapshot was not read. The message continues the name of the file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotFileError {
    #[error("is encrypted: name the file with a private key of its recipients, with --identity FILE")]
    NoIdentity,
    #[error("is encrypted to other recipients: no key of the identity file opens it")]
    OtherRecipients,
    #[error("is encrypted with a passphrase or as text: pipe it through `age --decrypt`, and use - as the file")]
    Unsupported,
    #[error("is not a complete snapshot: {0}")]
    Incomplete(String),
    #[error("cannot be read: {0}")]
    Unreadable(io::Error),
}

impl From<io::Error> for SnapshotFileError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => Self::Incomplete(error.to_string()),
            _ => Self::Unreadable(error),
        }
    }
}

impl From<DecryptError> for SnapshotFileError {
    fn from(error: DecryptError) -> Self {
        match error {
            DecryptError::Io(error) => error.into(),
            DecryptError::NoMatchingKeys => Self::OtherRecipients,
            _ => Self::Incomplete("its age header is damaged".to_owned()),
        }
    }
}

/// Reads and checks a whole snapshot. The content decides whether it is decrypted, not the name of the file.
pub(crate) fn read(mut from: impl Read, identities: Option<&Identities>) -> Result<SavedState, SnapshotFileError> {
    let mut start = Vec::new();
    from.by_ref().take(ENCRYPTED.len() as u64).read_to_end(&mut start)?;
    if start.starts_with(ARMORED) {
        return Err(SnapshotFileError::Unsupported);
    }
    let is_encrypted = start == ENCRYPTED;
    let from = BufReader::with_capacity(BUFFER_BYTES, Cursor::new(start).chain(from));
    if !is_encrypted {
        return Ok(SavedState::read(from)?);
    }
    let decryptor = Decryptor::new_buffered(from)?;
    if decryptor.is_scrypt() {
        return Err(SnapshotFileError::Unsupported);
    }
    let identities = identities.ok_or(SnapshotFileError::NoIdentity)?;
    Ok(SavedState::read(decryptor.decrypt(identities.iter())?)?)
}

#[cfg(test)]
pub(crate) mod tests;
