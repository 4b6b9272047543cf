use std::fs;
use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::stream;
use muster_control::{
    Change, ChangeId, Control, FeatureLevel, GroupName, JoinTokenChange, LogIndex, NodeId, Timestamp, WindowChange,
};
use openraft::storage::RaftStateMachine;
use openraft::{Membership, RaftSnapshotBuilder};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use super::change_feed::{ChangeFeedReader, FeedItem};
use super::notices::Notice;
use super::state_hash::state_hash;
use super::{AppliedState, FeedLimits, Restored, Snapshot, SnapshotDir, StateMachine};
use crate::encoding::convert::seal_change;
use crate::encoding::envelope;
use crate::encoding::envelope::EnvelopeKind;
use crate::error::{Fatal, StartError};
use crate::fatal::FatalSignal;
use crate::proto;
use crate::store::disk_space::DiskSpace;
use crate::types::{ChangeBody, Entry, MemberNode, Payload, StoreId, log_id};

fn open(directory: &Path) -> Result<(SnapshotDir, Option<Restored>), StartError> {
    SnapshotDir::open(directory.to_owned(), DiskSpace::new(directory.to_owned(), 0).expect("a file system"))
}

fn machine(directory: &Path) -> (StateMachine, Arc<AppliedState>, FatalSignal) {
    let (snapshots, newest) = open(directory).expect("the snapshots are valid");
    let applied_state =
        Arc::new(AppliedState::new(FeedLimits { notices: 16, changed_objects: 16 }, u64::MAX, Arc::default()));
    let fatal = FatalSignal::new();
    (StateMachine::open(snapshots, newest, Arc::clone(&applied_state), fatal.clone()), applied_state, fatal)
}

fn change(index: u64) -> Entry {
    let name = format!("group{index}").parse::<GroupName>().expect("a name");
    let id = ChangeId::new(u128::from(index).to_le_bytes());
    let body = seal_change(Timestamp::from_millis(1000 * index), id, Change::CreateGroup(name).to_bytes().into());
    Entry { log_id: log_id(1, index), payload: Payload::Normal(body) }
}

fn membership(index: u64) -> Entry {
    let peer = |address: &str| MemberNode { address: address.to_owned(), store: StoreId::random() };
    let members = std::collections::BTreeMap::from([(1, peer("one:1")), (2, peer("two:2"))]);
    let membership = Membership::new(vec![[1, 2].into()], members).expect("valid");
    Entry { log_id: log_id(1, index), payload: Payload::Membership(membership) }
}

async fn apply(machine: &mut StateMachine, entries: impl IntoIterator<Item = Entry>) -> std::io::Result<()> {
    let entries: Vec<_> = entries.into_iter().map(|entry| Ok((entry, None))).collect();
    machine.apply(stream::iter(entries)).await
}

async fn build(machine: &mut StateMachine) -> Snapshot {
    machine.get_snapshot_builder().await.build_snapshot().await.expect("a snapshot")
}

#[tokio::test]
async fn promotion_is_recorded_with_its_first_membership_entry() {
    for (level, expected) in [(FeatureLevel::V0_5, vec![]), (FeatureLevel::NEWEST, vec![(5, "node 2")])] {
        let directory = tempfile::tempdir().expect("a directory");
        let (mut machine, applied_state, _) = machine(directory.path());
        let (secret_hash, valid_for) = ([7; 32], muster_control::Millis::from_secs(60));
        let changes = [
            Change::RaiseLevel(level),
            Change::JoinToken(JoinTokenChange::Create { secret_hash, lowest_node: NodeId::new(2), valid_for }),
            Change::JoinToken(JoinTokenChange::Redeem { secret_hash, claim: [1; 32] }),
        ];
        let sealed = changes.into_iter().zip(1..).map(|(change, id)| {
            Payload::Normal(seal_change(Timestamp::default(), ChangeId::new([id; 16]), change.to_bytes().into()))
        });
        // An operator has added node 3, and the request for its promotion has a record of its own.
        let member = |id| (id, MemberNode { address: format!("node:{id}"), store: StoreId::random() });
        let members = std::collections::BTreeMap::from([1, 2, 3].map(member));
        let voters = [vec![[1].into()], vec![[1].into(), [1, 2, 3].into()], vec![[1, 2, 3].into()]];
        let memberships = voters.map(|voters| Payload::Membership(Membership::new(voters, members.clone()).unwrap()));
        let entries =
            sealed.chain(memberships).zip(1..).map(|(payload, index)| Entry { log_id: log_id(1, index), payload });
        apply(&mut machine, entries).await.expect("valid entries");
        let control = applied_state.view().control;
        let records = control.audit_log().into_iter().filter(|record| record.change.as_str() == "promote_node");
        assert_eq!(records.map(|record| (record.index.get(), record.target.as_str())).collect::<Vec<_>>(), expected);
    }
}

fn hash(applied_state: &AppliedState) -> [u8; 32] {
    state_hash(&applied_state.view().control)
}

fn snapshots_in(directory: &TempDir) -> Vec<PathBuf> {
    let files = fs::read_dir(directory.path()).expect("a directory").map(|entry| entry.expect("an entry").path());
    let mut files: Vec<_> = files.filter(|path| path.extension().is_some_and(|found| found == "snapshot")).collect();
    files.sort();
    files
}

fn flip_a_byte(path: &Path) {
    let file = OpenOptions::new().read(true).write(true).open(path).expect("a file");
    let middle = file.metadata().expect("a length").len() / 2;
    let mut byte = [0];
    file.read_exact_at(&mut byte, middle).expect("in the file");
    file.write_all_at(&[byte[0] ^ 1], middle).expect("in the file");
}

#[tokio::test]
async fn state_restored_from_a_snapshot_is_byte_identical() {
    let directory = tempfile::tempdir().expect("a directory");
    let (mut one, applied_state, _) = machine(directory.path());
    apply(&mut one, [membership(0)].into_iter().chain((1..300).map(change))).await.expect("applied");
    let snapshot = build(&mut one).await;
    assert_eq!(snapshot.meta.last_log_id, Some(log_id(1, 299)));

    let (mut restored, again, _) = machine(directory.path());
    assert_eq!(hash(&applied_state), hash(&again));
    assert_eq!(again.view().index, applied_state.view().index);
    let states = (one.applied_state().await.expect("a state"), restored.applied_state().await.expect("a state"));
    assert_eq!(states.0, states.1);

    apply(&mut one, (300..310).map(change)).await.expect("applied");
    apply(&mut restored, (300..310).map(change)).await.expect("applied");
    assert_eq!(hash(&applied_state), hash(&again));
}

#[tokio::test]
async fn batch_has_the_same_changes_as_single_entries() {
    let mut feeds = Vec::new();
    for batch in [1, 8] {
        let directory = tempfile::tempdir().expect("a directory");
        let (mut one, applied_state, _) = machine(directory.path());
        for first in (1..=8).step_by(batch) {
            apply(&mut one, (first..).take(batch).map(change)).await.expect("applied");
        }
        let mut reader =
            ChangeFeedReader::new(applied_state.change_feed(), CancellationToken::new(), LogIndex::default());
        let mut items = Vec::new();
        for index in 1..=8 {
            let item = reader.next().await;
            assert!(matches!(&item, Some(FeedItem::Changed(entry)) if entry.index.get() == index), "{item:?}");
            items.push(format!("{item:?}"));
        }
        feeds.push((items, hash(&applied_state)));
    }
    assert_eq!(feeds[0], feeds[1]);
}

#[test]
fn snapshot_with_a_misplaced_record_is_damaged() {
    let head =
        Control::at_level(FeatureLevel::NEWEST, Timestamp::default()).records().next().expect("a head").to_bytes();
    let section = [&u32::try_from(head.len()).expect("small").to_le_bytes()[..], &head].concat();
    // More sections than can wait between the two threads.
    let mut envelopes = vec![envelope::seal(EnvelopeKind::SnapshotSection, &section); 100];
    envelopes[0] = envelope::seal_message(EnvelopeKind::SnapshotHeader, &proto::SnapshotHeader::default());
    let error = super::read_state(&mut &envelopes.concat()[..]).err().expect("refused");
    assert!(error.to_string().contains("exactly one header record"), "{error}");
}

#[tokio::test]
async fn snapshot_contains_no_entry_after_its_log_id() {
    let directory = tempfile::tempdir().expect("a directory");
    let (mut one, applied_state, _) = machine(directory.path());
    apply(&mut one, (0..10).map(change)).await.expect("applied");
    let before = hash(&applied_state);
    let mut builder = one.get_snapshot_builder().await;
    apply(&mut one, (10..20).map(change)).await.expect("applied");
    builder.build_snapshot().await.expect("a snapshot");

    let (_, restored, _) = machine(directory.path());
    assert_eq!((restored.view().index.get(), hash(&restored)), (9, before));
}

#[tokio::test]
async fn installed_snapshot_replaces_the_state_with_a_notice() {
    let (here, there) = (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
    let (mut leader, led, _) = machine(there.path());
    apply(&mut leader, (0..50).map(change)).await.expect("applied");
    let Snapshot { meta, snapshot } = build(&mut leader).await;

    let (mut follower, applied_state, _) = machine(here.path());
    let mut notices = applied_state.notices(|_| true);
    let received = here.path().join("0.unfinished");
    fs::copy(snapshot.path(), &received).expect("a copy");
    let received = super::SnapshotFile::open(received).expect("a file");
    follower.install_snapshot(&meta, received).await.expect("installed");
    assert_eq!(hash(&applied_state), hash(&led));
    assert!(matches!(notices.next().await, Some(Notice::Lagged)));
    let reader_after = |index: u64| {
        let index = LogIndex::new(index);
        ChangeFeedReader::new(applied_state.change_feed(), CancellationToken::new(), index)
    };
    for missed in [0, 48] {
        let item = reader_after(missed).next().await;
        assert!(matches!(item, Some(FeedItem::Gap(index)) if index.get() == 49), "{missed}: {item:?}");
    }
    let mut after = reader_after(49);
    apply(&mut follower, [change(50)]).await.expect("applied");
    let item = after.next().await;
    assert!(matches!(&item, Some(FeedItem::Changed(entry)) if entry.index.get() == 50), "{item:?}");
    assert_eq!(snapshots_in(&here).len(), 1);
    let current = follower.get_current_snapshot().await.expect("a directory").expect("a snapshot");
    assert_eq!(current.meta, meta);
}

#[tokio::test]
async fn unfinished_snapshot_is_ignored() {
    let directory = tempfile::tempdir().expect("a directory");
    fs::write(directory.path().join("7.unfinished"), b"half").expect("written");
    let (_, applied_state, _) = machine(directory.path());
    assert_eq!(applied_state.view().index.get(), 0);
    assert_eq!(fs::read_dir(directory.path()).expect("a directory").count(), 0);
}

#[tokio::test]
async fn damaged_snapshot_falls_back_to_an_older_one() {
    let directory = tempfile::tempdir().expect("a directory");
    let (mut one, _, _) = machine(directory.path());
    for first in [0, 100, 200] {
        apply(&mut one, (first..first + 100).map(change)).await.expect("applied");
        build(&mut one).await;
    }
    let files = snapshots_in(&directory);
    assert_eq!(files.len(), 2, "the newest snapshot and one more are stored");
    flip_a_byte(&files[1]);
    let (mut restored, applied_state, _) = machine(directory.path());
    assert_eq!(applied_state.view().index.get(), 199);
    let current = restored.get_current_snapshot().await.expect("a directory").expect("a snapshot");
    assert_eq!(current.meta.last_log_id, Some(log_id(1, 199)), "the damaged snapshot must not be sent to a follower");
}

#[tokio::test]
async fn a_node_without_any_valid_snapshot_does_not_start() {
    let directory = tempfile::tempdir().expect("a directory");
    let (mut one, _, _) = machine(directory.path());
    apply(&mut one, (0..100).map(change)).await.expect("applied");
    build(&mut one).await;
    flip_a_byte(&snapshots_in(&directory)[0]);
    let refused = open(directory.path()).err();
    assert!(matches!(refused, Some(StartError::Damaged(_))), "{refused:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn any_truncation_of_a_snapshot_is_detected() {
    let directory = tempfile::tempdir().expect("a directory");
    let (mut one, _, _) = machine(directory.path());
    apply(&mut one, (0..20).map(change)).await.expect("applied");
    let whole = fs::read(build(&mut one).await.snapshot.path()).expect("a file");
    let cut = tempfile::tempdir().expect("a directory");
    for length in 0..whole.len() {
        let path = cut.path().join("cut");
        fs::write(&path, &whole[..length]).expect("written");
        let file = super::SnapshotFile::open(path).expect("a file");
        assert!(super::snapshot_read::read_snapshot(&file).is_err(), "{length} of {} bytes", whole.len());
    }
}

#[tokio::test]
async fn an_unknown_change_stops_the_node_and_is_never_skipped() {
    let directory = tempfile::tempdir().expect("a directory");
    let (mut one, applied_state, fatal) = machine(directory.path());
    // An encoded change with a variant that this version does not know.
    let future: &'static [u8] = &[0x82, 0x19, 0x7f, 0xff, 0x80];
    let ChangeBody(bytes) = seal_change(Timestamp::default(), ChangeId::new([9; 16]), future.into());
    let unknown = Entry { log_id: log_id(1, 1), payload: Payload::Normal(ChangeBody(bytes)) };
    assert!(apply(&mut one, [change(0), unknown, change(2)]).await.is_err());
    assert!(matches!(fatal.get(), Some(Fatal::Data(_))), "{:?}", fatal.get());
    assert_eq!(one.applied_state().await.expect("a state").0, Some(log_id(1, 0)));
    assert_eq!(applied_state.view().index.get(), 0);
}

#[tokio::test]
async fn half_applied_entry_is_never_published_or_saved() {
    // Fail points concern all tests of this process. No other one applies this kind of change.
    let _fault = fail::FailGuard::new("apply::change", "return(maintenance_windows)").expect("a fault");
    let directory = tempfile::tempdir().expect("a directory");
    let (mut one, applied_state, fatal) = machine(directory.path());
    apply(&mut one, (0..3).map(change)).await.expect("applied");
    let before = hash(&applied_state);
    let bad = Change::MaintenanceWindows(WindowChange::Remove("secret".parse().expect("a name")));
    let body = seal_change(Timestamp::from_millis(9_000), ChangeId::new([9; 16]), bad.to_bytes().into());
    assert!(
        apply(&mut one, [change(3), Entry { log_id: log_id(1, 4), payload: Payload::Normal(body) }]).await.is_err()
    );
    let Some(Fatal::Software(words)) = fatal.get() else { panic!("{:?}", fatal.get()) };
    assert!(words.starts_with("log entry 4 (maintenance_windows)") && !words.contains("secret"), "{words}");

    assert!(apply(&mut one, [change(5)]).await.is_err());
    assert!(one.get_snapshot_builder().await.build_snapshot().await.is_err());
    assert_eq!((hash(&applied_state), snapshots_in(&directory)), (before, Vec::new()));
}

/// Replaces the newest level at the end of encoded data with a later one.
fn of_a_later_version(mut bytes: Vec<u8>) -> Vec<u8> {
    *bytes.last_mut().expect("not empty") = 23;
    bytes
}

fn says_what_to_do(fatal: Option<Fatal>) {
    let Some(Fatal::Data(words)) = &fatal else { panic!("{fatal:?}") };
    let expected = ["feature level 23", "use the version that the other nodes run"];
    assert!(expected.iter().all(|expected| words.contains(expected)), "{words}");
}

#[tokio::test]
async fn unsupported_feature_level_stops_the_node_with_advice() {
    let directory = tempfile::tempdir().expect("a directory");
    let (mut one, applied_state, fatal) = machine(directory.path());
    let raise = |level: Vec<u8>| seal_change(Timestamp::default(), ChangeId::new([9; 16]), level.into());
    let newest = Change::RaiseLevel(FeatureLevel::NEWEST).to_bytes();
    let entry = |index, body| Entry { log_id: log_id(1, index), payload: Payload::Normal(body) };
    apply(&mut one, [entry(0, raise(newest.clone()))]).await.expect("this version supports the level");
    assert_eq!(applied_state.view().control.feature_level(), FeatureLevel::NEWEST);
    assert!(apply(&mut one, [entry(1, raise(of_a_later_version(newest)))]).await.is_err());
    says_what_to_do(fatal.get());
}

#[test]
fn snapshot_of_a_newer_version_is_not_reported_as_damaged() {
    let directory = tempfile::tempdir().expect("a directory");
    let control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
    let mut records = control.records().map(|record| record.to_bytes());
    let (head, level) = (records.next().expect("a head"), records.next().expect("a level"));
    let mut section = Vec::new();
    for record in [head, of_a_later_version(level)] {
        section.extend(u32::try_from(record.len()).expect("small").to_le_bytes());
        section.extend(record);
    }
    let header = envelope::seal_message(EnvelopeKind::SnapshotHeader, &proto::SnapshotHeader::default());
    let newest = directory.path().join("2.snapshot");
    fs::write(&newest, [header, envelope::seal(EnvelopeKind::SnapshotSection, &section)].concat()).expect("written");
    let Some(StartError::Failed(fatal)) = open(directory.path()).err() else { panic!("the snapshot was read") };
    says_what_to_do(Some(fatal));
    assert!(newest.exists(), "a later version must be able to read the file");
}
