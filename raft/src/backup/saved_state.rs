//! The format of backup files.
//!
//! ```text
//! saved-header envelope | snapshot without members
//! ```
//!
//! A checksum protects each envelope, and the hash at the end protects all records together.

use std::io;
use std::io::{Read, Write};
use std::sync::Arc;

use muster_control::LogIndex;

use crate::config::ClusterId;
use crate::encoding::envelope;
use crate::encoding::envelope::EnvelopeKind;
use crate::proto;
use crate::state_machine::view::View;
use crate::state_machine::{Restored, read_envelope, read_state, read_state_after, write_records};
use crate::types::{StoredMembership, index_of, log_id};

/// A state for use outside of its cluster.
#[derive(Clone, Debug)]
pub struct SavedState {
    /// Id of the cluster that it came from. A snapshot from a data directory does not name it.
    pub cluster: Option<String>,
    /// Version of muster that wrote it. A snapshot from a data directory does not name it.
    pub version: Option<String>,
    /// The state.
    pub view: View,
}

impl SavedState {
    /// Creates a backup of a state. It does not contain the key that signs tokens, because a reader of the file could
    /// sign a token of an administrator.
    pub fn of(cluster: &ClusterId, view: View) -> Self {
        Self::outside(cluster.to_string(), view)
    }

    /// Like [`SavedState::of`], for a cluster id from a disk.
    pub(super) fn outside(cluster: String, view: View) -> Self {
        let control = Arc::new(view.control.as_ref().clone().without_signing_key());
        Self::with_key(cluster, View { control, ..view })
    }

    /// Creates a copy with the signing key. Only for the data directory of a node whose cluster uses this key.
    pub(super) fn with_key(cluster: String, view: View) -> Self {
        Self { cluster: Some(cluster), version: Some(env!("CARGO_PKG_VERSION").to_owned()), view }
    }

    /// Writes the state, with the keepalives that the log lacks. Records are encoded one by one, which uses little memory.
    ///
    /// # Errors
    /// If writing fails.
    pub fn write(&self, mut into: impl Write) -> io::Result<()> {
        if let Some((cluster, version)) = self.cluster.clone().zip(self.version.clone()) {
            into.write_all(&envelope::seal_message(
                EnvelopeKind::SavedHeader,
                &proto::SavedHeader { cluster, version },
            ))?;
        }
        let last = log_id(0, self.view.index.get());
        let records = self.view.control.records_with_keepalives();
        write_records(into, records, Some(&last), &StoredMembership::default())?.flush()
    }

    /// Reads and checks a file of [`SavedState::write`], or a snapshot from the data directory of a node.
    ///
    /// # Errors
    /// `InvalidData` or `UnexpectedEof` if the file is incomplete, damaged or no backup. Otherwise the read error.
    pub fn read(mut from: impl Read) -> io::Result<Self> {
        let (kind, payload) = read_envelope(&mut from)?;
        if kind == EnvelopeKind::SnapshotHeader {
            let Restored { last, control, .. } = read_state_after(payload, &mut from)?;
            let view = View { index: index_of(last.as_ref()), control: Arc::new(control.without_signing_key()) };
            return Ok(Self { cluster: None, version: None, view });
        }
        if kind != EnvelopeKind::SavedHeader {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("not a backup, it starts with {kind:?}")));
        }
        let header: proto::SavedHeader = envelope::decode(kind, payload)?;
        let Restored { last, control, .. } = read_state(&mut from)?;
        let index: LogIndex = index_of(last.as_ref());
        let view = View { index, control: Arc::new(control) };
        Ok(Self { cluster: Some(header.cluster), version: Some(header.version), view })
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{Change, ChangeId, Control, Entry, FeatureLevel, InitializeCluster, SigningKey, Timestamp};

    use super::*;

    fn saved() -> SavedState {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        for index in 1..4 {
            let change = Change::CreateGroup(format!("group{index}").parse().expect("a name"));
            let change_id = ChangeId::new(u128::from(index).to_le_bytes());
            let (index, timestamp) = (LogIndex::new(index), Timestamp::from_millis(index));
            control.apply(&Entry { index, timestamp, change_id, fingerprint: 0, change });
        }
        SavedState::of(&"prod".parse().expect("an id"), View { index: LogIndex::new(3), control: Arc::new(control) })
    }

    #[test]
    fn a_saved_state_does_not_contain_the_signing_key() {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        let secret = b"the private key of this cluster".to_vec();
        let change = Change::InitializeCluster(InitializeCluster {
            users: vec![],
            signing_key: SigningKey { pkcs8: secret.clone() },
        });
        let (index, change_id) = (LogIndex::new(1), ChangeId::new([1; 16]));
        control.apply(&Entry { index, timestamp: Timestamp::from_millis(1), change_id, fingerprint: 0, change });
        let has_secret = |saved: &SavedState| {
            let mut file = Vec::new();
            saved.write(&mut file).expect("written");
            file.windows(secret.len()).any(|part| part == secret)
        };
        let view = View { index, control: Arc::new(control) };
        assert!(has_secret(&SavedState::with_key("prod".to_owned(), view.clone())), "the test detects the key");
        assert!(!has_secret(&SavedState::of(&"prod".parse().expect("an id"), view)));
    }

    #[test]
    fn saved_state_round_trips() {
        let saved = saved();
        let mut file = Vec::new();
        saved.write(&mut file).expect("written");
        let read = SavedState::read(&file[..]).expect("valid");
        assert_eq!((read.cluster, read.version), (saved.cluster, saved.version));
        assert_eq!((read.view.index, read.view.state_hash()), (saved.view.index, saved.view.state_hash()));
    }

    #[test]
    #[ignore = "slow"]
    fn truncated_or_altered_saved_state_is_refused() {
        let mut file = Vec::new();
        saved().write(&mut file).expect("written");
        for length in 0..file.len() {
            assert!(SavedState::read(&file[..length]).is_err(), "{length} of {} bytes", file.len());
        }
        for byte in 0..file.len() {
            file[byte] ^= 0x10;
            assert!(SavedState::read(&file[..]).is_err(), "byte {byte} of {}", file.len());
            file[byte] ^= 0x10;
        }
        file.push(0);
        assert!(SavedState::read(&file[..]).is_err(), "data after the end");
    }
}
