//! Two replicas that must agree: one applies all entries, and the other one starts from a snapshot.

use std::env;

use muster_control::{
    Change, ChangeId, Control, Entry, NodeId, Outcome, Record, RecordDecoder, RemovedNode, Restore, Timestamp,
};

pub(super) struct Replicas {
    first: Control,
    late: Option<Control>,
    is_traced: bool,
}

impl Replicas {
    /// Starts a cluster with the snapshot of a state.
    pub(super) fn new(seed: &Control) -> Self {
        Self { first: by_snapshot(seed), late: None, is_traced: env::var_os("MUSTER_FUZZ_TRACE").is_some() }
    }

    pub(super) fn control(&self) -> &Control {
        &self.first
    }

    /// Applies a change with the calls that a node makes. A repeated one has the change id of the previous entry.
    pub(super) fn apply(&mut self, change: Change, timestamp: Timestamp, is_repeated: bool) -> Outcome {
        let index = self.first.index().next();
        let change_id = ChangeId::new(u128::from(index.get() - u64::from(is_repeated)).to_le_bytes());
        let entry = Entry { index, timestamp, change_id, fingerprint: 0, change };
        if self.is_traced {
            eprintln!("{entry:?}");
        }
        self.first.is_quick(&entry);
        let (applied, _) = self.first.apply_with_diff(&entry);
        if self.is_traced {
            eprintln!("  {:?}", applied.outcome);
        }
        if let Some(late) = &mut self.late {
            assert_eq!(late.apply(&entry), applied, "the replicas differ at {entry:?}");
        }
        applied.outcome
    }

    /// Applies an entry that removes a member.
    pub(super) fn retire(&mut self, id: NodeId) {
        for control in self.late.iter_mut().chain([&mut self.first]) {
            control.retire_nodes(control.index().next(), vec![RemovedNode { id, disk: None }]);
        }
    }

    /// Compares the replicas, and starts the late one again from a new snapshot.
    pub(super) fn take_snapshot(&mut self) {
        let restored = by_snapshot(&self.first);
        for other in self.late.iter().chain([&restored]) {
            let mut records = other.records();
            for record in self.first.records() {
                let found = records.next();
                assert!(found.as_ref().map(Record::to_bytes) == Some(record.to_bytes()), "{record:?} became {found:?}");
            }
            assert!(records.next().is_none(), "a replica from a snapshot has more records");
        }
        self.late = Some(restored);
    }
}

fn by_snapshot(control: &Control) -> Control {
    let (mut decoder, mut restore) = (RecordDecoder::default(), Restore::new());
    for record in control.records() {
        let read = decoder.decode(&record.to_bytes()).unwrap_or_else(|error| panic!("{error} in {record:?}"));
        restore.push(read).expect("the records are in order");
    }
    decoder.finish(restore).expect("the snapshot is complete")
}
