//! Golden files of format 1. This version must write the same bytes, and all later versions must read them.
//!
//! Never change the files in `golden/`. A new format adds files, and the old ones must stay readable.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bytes::Bytes;
use muster_control::{Change, ChangeId, Control, Entry as ControlEntry, LogIndex, Timestamp};

use crate::backup::SavedState;
use crate::encoding::convert::{open_change, open_stored_entry, seal_change, stored_entry};
use crate::encoding::envelope;
use crate::encoding::envelope::EnvelopeKind;
use crate::proto;
use crate::state_machine::state_hash::state_hash;
use crate::state_machine::{Restored, SnapshotFile, read_snapshot, write_snapshot};
use crate::types::{Entry, LogId, MemberNode, Membership, Payload, StoreId, StoredMembership, Vote, log_id};

fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("golden").join(name)
}

fn golden(name: &str) -> Bytes {
    std::fs::read(path(name)).expect("a committed file").into()
}

fn membership() -> Membership {
    let peer = |address: &str, byte| MemberNode {
        address: address.to_owned(),
        store: StoreId::from_slice(&[byte; 16]).expect("16 bytes"),
    };
    let members =
        BTreeMap::from([(1, peer("one.example:7001", 1)), (2, peer("two.example:7002", 2)), (3, peer("c:3", 3))]);
    Membership::new(vec![[1, 2].into(), [1, 2, 3].into()], members).expect("valid")
}

fn entries() -> [(&'static str, Entry); 3] {
    let id = ChangeId::new(*b"0123456789abcdef");
    let body = seal_change(Timestamp::from_millis(1_790_000_000_123), id, Bytes::from_static(b"a change, opaque here"));
    [
        ("entry-blank-1.bin", Entry { log_id: log_id(3, 7), payload: Payload::Blank }),
        ("entry-membership-1.bin", Entry { log_id: log_id(1, 0), payload: Payload::Membership(membership()) }),
        ("entry-change-1.bin", Entry { log_id: log_id(258, 65_539), payload: Payload::Normal(body) }),
    ]
}

#[test]
fn entries_of_format_1_are_read_and_written() {
    for (name, entry) in entries() {
        let bytes = golden(name);
        assert_eq!(open_stored_entry(entry.log_id.index, &bytes).as_ref(), Ok(&entry), "{name}");
        assert_eq!(stored_entry(&entry), bytes, "{name}");
    }
    let [.., (_, change)] = entries();
    let Payload::Normal(body) = change.payload else { panic!("the last entry is a change") };
    let (timestamp, id, change) = open_change(&body).expect("valid");
    assert_eq!((timestamp.as_millis(), id.as_bytes()), (1_790_000_000_123, b"0123456789abcdef"));
    assert_eq!(change, Bytes::from_static(b"a change, opaque here"));
}

#[test]
fn an_entry_is_bound_to_its_index() {
    let [(name, entry), ..] = entries();
    assert!(open_stored_entry(entry.log_id.index + 1, &golden(name)).is_err());
}

#[test]
fn votes_of_format_1_are_read_and_written() {
    let vote = Vote::new_committed(258, 3);
    let bytes = golden("vote-1.bin");
    let read: Vote = envelope::open_message::<proto::Vote>(EnvelopeKind::Vote, &bytes).expect("valid").into();
    assert_eq!(read, vote);
    assert_eq!(envelope::seal_message(EnvelopeKind::Vote, &proto::Vote::from(&vote)), bytes);
}

#[test]
fn log_ids_of_format_1_are_read_and_written() {
    let id = log_id(258, 65_539);
    let bytes = golden("log-id-1.bin");
    let read: LogId = envelope::open_message::<proto::LogId>(EnvelopeKind::LogId, &bytes).expect("valid").into();
    assert_eq!(read, id);
    assert_eq!(envelope::seal_message(EnvelopeKind::LogId, &proto::LogId::from(&id)), bytes);
}

#[test]
fn identities_of_format_1_are_read_and_written() {
    let identity = proto::Identity {
        cluster: "prod-eu_1".to_owned(),
        node: 2,
        store: vec![9; 16].into(),
        format: 1,
        ..proto::Identity::default()
    };
    let bytes = golden("identity-1.bin");
    assert_eq!(envelope::open_message(EnvelopeKind::Identity, &bytes), Ok(identity.clone()));
    assert_eq!(envelope::seal_message(EnvelopeKind::Identity, &identity), bytes);
}

#[test]
fn snapshots_of_format_1_are_read() {
    let file = SnapshotFile::open(path("snapshot-1.bin")).expect("a committed file");
    let Restored { last, membership: stored, control } = read_snapshot(&file).expect("valid");
    assert_eq!(last, Some(log_id(258, 2)));
    assert_eq!(stored, StoredMembership::new(Some(log_id(1, 0)), membership()));
    assert_eq!(control.index(), LogIndex::new(2));
    assert!(control.group(&"web".parse().expect("a name")).is_some());
    assert!(control.group(&"database".parse().expect("a name")).is_some());
}

#[test]
fn saved_states_of_format_1_are_read() {
    let saved = SavedState::read(&golden("saved-1.bin")[..]).expect("valid");
    assert_eq!((saved.cluster.as_deref(), saved.version.as_deref()), (Some("prod-eu_1"), Some("0.1.0")));
    assert_eq!(saved.view.index, LogIndex::new(2));
    assert!(saved.view.control.group(&"web".parse().expect("a name")).is_some());
}

/// Returns a state with two groups.
fn control() -> Control {
    let mut control = Control::at_first_level();
    for (index, name) in [(1, "web"), (2, "database")] {
        control.apply(&ControlEntry {
            index: LogIndex::new(index),
            timestamp: Timestamp::from_millis(1_790_000_000_000 + index),
            change_id: ChangeId::new([u8::try_from(index).expect("small"); 16]),
            fingerprint: 7,
            change: Change::CreateGroup(name.parse().expect("a name")),
        });
    }
    control
}

#[test]
fn snapshot_round_trips() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("a");
    let stored = StoredMembership::new(Some(log_id(1, 0)), membership());
    let file = std::fs::File::create(&path).expect("a file");
    write_snapshot(file, &control(), Some(&log_id(258, 2)), &stored).expect("written");
    let read = read_snapshot(&SnapshotFile::open(path).expect("a file")).expect("valid");
    assert_eq!(state_hash(&read.control), state_hash(&control()));
    assert_eq!((read.last, read.membership), (Some(log_id(258, 2)), stored));
}
