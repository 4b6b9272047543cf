//! The real state machine. It reports the state before and after each entry to the checker.

use std::io;
use std::sync::Arc;

use futures_util::{Stream, StreamExt, stream};
use muster_control::{Change, Control};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftStateMachine};

use super::checker::{Checker, HASHED};
use super::injected_bug::InjectedBug;
use crate::encoding::convert::{open_change, seal_change};
use crate::state_machine::{AppliedState, Snapshot, SnapshotFile, StateMachine};
use crate::types::{Entry, LogId, Payload, SnapshotMeta, StoredMembership, TypeConfig};

/// With [`InjectedBug::SkipsAChange`], a node skips each entry whose log index is a multiple of this number. The checker compares
/// the states at these entries. Later, it could report another violation first.
const SKIPPED: u64 = 3 * HASHED;

pub(super) struct CheckedStateMachine {
    node: u64,
    machine: StateMachine,
    applied_state: Arc<AppliedState>,
    bug: Option<InjectedBug>,
    checker: Arc<Checker>,
}

impl CheckedStateMachine {
    pub(super) fn new(
        node: u64,
        machine: StateMachine,
        applied_state: Arc<AppliedState>,
        bug: Option<InjectedBug>,
        checker: Arc<Checker>,
    ) -> Self {
        checker.node_starts_from(node, &applied_state.view());
        Self { node, machine, applied_state, bug, checker }
    }

    /// Returns the entry that the state machine receives. It differs only if a bug is injected.
    fn planted(&self, entry: &Entry, before: &Control) -> Entry {
        match (self.bug, &entry.payload) {
            (Some(InjectedBug::SkipsAChange), Payload::Normal(_))
                if self.node == 2 && entry.log_id.index.is_multiple_of(SKIPPED) =>
            {
                Entry { payload: Payload::Blank, ..entry.clone() }
            }
            (Some(InjectedBug::IgnoresEpochs), Payload::Normal(body)) => {
                let (timestamp, id, bytes) = open_change(body).expect("the change was sealed by this test");
                let Ok(Change::CloseSessions(mut ends)) = Change::from_bytes(&bytes) else { return entry.clone() };
                for close in &mut ends.closes {
                    close.epoch = before.agents().get(close.agent).map_or(close.epoch, |agent| agent.epoch);
                }
                let bytes = Change::CloseSessions(ends).to_bytes();
                Entry { payload: Payload::Normal(seal_change(timestamp, id, bytes.into())), ..entry.clone() }
            }
            _ => entry.clone(),
        }
    }
}

impl RaftStateMachine<TypeConfig> for CheckedStateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = <StateMachine as RaftStateMachine<TypeConfig>>::SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        self.machine.applied_state().await
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let before = self.applied_state.view().control;
            let planted = self.planted(&entry, &before);
            self.machine.apply(stream::iter([Ok((planted, responder))])).await?;
            self.checker.node_applied(self.node, &entry, &before, &self.applied_state.view());
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        self.machine.get_snapshot_builder().await
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        self.machine.install_snapshot(meta, snapshot).await?;
        self.checker.node_installed(self.node, &self.applied_state.view());
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.machine.get_current_snapshot().await
    }
}
