//! Sends and receives snapshots as streams, with limited memory.

use std::io;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt};
use openraft::RPCTypes;
use openraft::errors::{NetworkError, StreamingError};
use openraft::raft::SnapshotResponse;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::append_stream::{RpcRoute, rpc_error};
use super::client::Client;
use crate::error::{Fatal, is_of_later_version};
use crate::fatal::FatalSignal;
use crate::proto;
use crate::state_machine::{Snapshot, SnapshotDir, SnapshotFile, is_disk_full};
use crate::types::{SnapshotMeta, TypeConfig, Vote};

const PART_BYTES: usize = 512 << 10;
/// Parts that are read before the connection needs them.
const PARTS_AHEAD: usize = 4;
/// Timeout for the next part.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for the recipient to check and install the snapshot.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(300);

/// Sends a snapshot and waits until the peer has installed it.
pub(super) async fn send_snapshot(
    mut client: Client,
    route: RpcRoute,
    vote: Vote,
    snapshot: SnapshotFile,
) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
    let (parts, stream) = mpsc::channel(PARTS_AHEAD);
    let moved = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&moved);
    // A separate thread reads the file, because the call returns only after the last part.
    let feeding = tokio::task::spawn_blocking(move || feed(&snapshot, vote, &parts, &counter));
    let call = client.install_snapshot(ReceiverStream::new(stream));
    tokio::pin!(call);
    let mut before = 0;
    let response = loop {
        let limit = if feeding.is_finished() { INSTALL_TIMEOUT } else { IDLE_TIMEOUT };
        match tokio::time::timeout(limit, &mut call).await {
            Ok(Ok(response)) => break response.into_inner(),
            Ok(Err(status)) => return Err(rpc_error(&status).into()),
            Err(_) => {
                let now = moved.load(Ordering::Relaxed);
                if now == before {
                    return Err(route.timeout(RPCTypes::InstallSnapshot, limit).into());
                }
                before = now;
            }
        }
    };
    match feeding.await {
        Ok(Ok(())) => Ok(SnapshotResponse::new(response.vote.unwrap_or_default().into())),
        Ok(Err(error)) => Err(NetworkError::new(&error).into()),
        Err(error) => Err(NetworkError::new(&error).into()),
    }
}

/// Reads the file in parts, as fast as the connection sends them.
fn feed(
    snapshot: &SnapshotFile,
    vote: Vote,
    parts: &mpsc::Sender<proto::SnapshotPart>,
    moved: &AtomicU64,
) -> io::Result<()> {
    let mut vote = Some((&vote).into());
    let mut total_bytes = snapshot.bytes()?;
    let mut offset = 0;
    loop {
        let mut buffer = BytesMut::zeroed(PART_BYTES);
        let read = snapshot.file().read_at(&mut buffer, offset)?;
        if read == 0 {
            return Ok(());
        }
        buffer.truncate(read);
        offset += read as u64;
        let total_bytes = std::mem::take(&mut total_bytes);
        let part = proto::SnapshotPart { vote: vote.take(), data: buffer.freeze(), total_bytes };
        if parts.blocking_send(part).is_err() {
            return Ok(()); // the call ended and returns its own error
        }
        moved.fetch_add(1, Ordering::Relaxed);
    }
}

/// Receives a snapshot into a new file, then syncs and checks it. The file is deleted unless the snapshot is installed.
/// If the snapshot is from a later version, this node stops.
pub(crate) async fn receive_snapshot(
    snapshots: &SnapshotDir,
    fatal: &FatalSignal,
    mut parts: impl Stream<Item = Result<proto::SnapshotPart, Status>> + Unpin,
) -> Result<(Vote, Snapshot), Status> {
    let (data, mut written) = mpsc::channel::<Bytes>(PARTS_AHEAD);
    let directory = snapshots.clone();
    let writing = tokio::task::spawn_blocking(move || {
        let mut draft = directory.draft()?;
        while let Some(data) = written.blocking_recv() {
            draft.write_all(&data)?;
        }
        draft.finish()
    });
    let mut vote: Option<Vote> = None;
    loop {
        let part = tokio::time::timeout(IDLE_TIMEOUT, parts.next()).await;
        let part = part.map_err(|_| Status::deadline_exceeded("timeout while waiting for the next part"))?;
        let Some(part) = part.transpose()? else { break };
        if let Some(sent_vote) = part.vote {
            vote = Some(sent_vote.into());
        }
        if !snapshots.has_space_for(part.total_bytes) {
            return Err(Status::unavailable("not enough disk space for the snapshot"));
        }
        if data.send(part.data).await.is_err() {
            break; // writing failed; the result below has the error
        }
    }
    drop(data);
    let file =
        writing.await.map_err(|error| Status::internal(error.to_string()))?.map_err(|error| {
            match is_disk_full(&error) {
                true => Status::unavailable(error.to_string()),
                false => Status::internal(error.to_string()),
            }
        })?;
    let vote = vote.ok_or_else(|| Status::invalid_argument("the first part has no vote"))?;
    let (snapshot, restored) = file.checked().await.map_err(|error| {
        if is_of_later_version(&error) {
            fatal.raise(Fatal::Data(error.to_string()));
        }
        Status::failed_precondition(error.to_string())
    })?;
    let meta = SnapshotMeta { last_log_id: restored.last, last_membership: restored.membership.clone() };
    Ok((vote, Snapshot { meta, snapshot }))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use futures_util::stream;
    use muster_control::{Control, FeatureLevel, Timestamp};

    use super::*;
    use crate::state_machine::write_snapshot;
    use crate::store::disk_space::DiskSpace;

    /// An empty snapshot in small parts, as a leader sends it.
    fn parts() -> Vec<Result<proto::SnapshotPart, Status>> {
        let bytes = write_snapshot(
            Vec::new(),
            &Control::at_level(FeatureLevel::NEWEST, Timestamp::default()),
            None,
            &Default::default(),
        )
        .expect("written");
        let part = |data: &[u8]| proto::SnapshotPart { data: data.to_vec().into(), ..Default::default() };
        let parts = bytes.chunks(10).map(part);
        let vote = proto::SnapshotPart { vote: Some((&Vote::new_committed(1, 1)).into()), ..Default::default() };
        std::iter::once(vote).chain(parts).map(Ok).collect()
    }

    fn snapshots(directory: &Path, reserve_bytes: u64) -> SnapshotDir {
        let space = DiskSpace::new(directory.to_owned(), reserve_bytes).expect("a file system");
        SnapshotDir::open(directory.to_owned(), space).expect("an empty directory").0
    }

    fn files(directory: &Path) -> usize {
        std::fs::read_dir(directory).expect("a directory").count()
    }

    #[tokio::test]
    async fn a_received_snapshot_stays_only_if_it_is_installed() {
        let directory = tempfile::tempdir().expect("a directory");
        let snapshots = snapshots(directory.path(), 0);
        let (_, declined) =
            receive_snapshot(&snapshots, &FatalSignal::new(), stream::iter(parts())).await.expect("whole");
        assert_eq!(files(directory.path()), 1);
        drop(declined);
        assert_eq!(files(directory.path()), 0, "the snapshot was not installed, but its file still exists");

        let (_, received) =
            receive_snapshot(&snapshots, &FatalSignal::new(), stream::iter(parts())).await.expect("whole");
        let kept = snapshots.keep(received.snapshot, received.meta.last_log_id).await.expect("kept");
        assert!(kept.path().exists());
        drop(kept);
        assert!(snapshots.newest().await.expect("a directory").is_some(), "the installed snapshot was deleted");
    }

    #[tokio::test]
    async fn interrupted_snapshot_transfer_leaves_no_file() {
        let directory = tempfile::tempdir().expect("a directory");
        let snapshots = snapshots(directory.path(), 0);
        // Fail after the first part was written.
        let broken = stream::once(async {
            until_there_are(1, directory.path()).await;
            Err(Status::cancelled("gone"))
        });
        let half = Box::pin(stream::iter(parts().into_iter().take(3)).chain(broken));
        assert!(receive_snapshot(&snapshots, &FatalSignal::new(), half).await.is_err());
        until_there_are(0, directory.path()).await; // the writer thread ends by itself
    }

    async fn until_there_are(count: usize, directory: &Path) {
        let deadline = std::time::Instant::now() + Duration::from_secs(20);
        while files(directory) != count {
            assert!(std::time::Instant::now() < deadline, "{} files", files(directory));
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    #[tokio::test]
    async fn oversized_snapshot_is_refused_at_its_first_part() {
        let directory = tempfile::tempdir().expect("a directory");
        let snapshots = snapshots(directory.path(), 0);
        let first = proto::SnapshotPart { total_bytes: 8 << 40, ..Default::default() }; // larger than any disk
        let endless = stream::iter([Ok(first)]).chain(stream::pending());
        let refused =
            receive_snapshot(&snapshots, &FatalSignal::new(), Box::pin(endless)).await.err().expect("no disk space");
        assert_eq!(refused.code(), tonic::Code::Unavailable, "{refused}");
        until_there_are(0, directory.path()).await;
    }

    #[tokio::test]
    async fn snapshot_transfer_stops_when_disk_space_runs_out() {
        let directory = tempfile::tempdir().expect("a directory");
        let snapshots = snapshots(directory.path(), u64::MAX);
        let refused = receive_snapshot(&snapshots, &FatalSignal::new(), stream::iter(parts()))
            .await
            .err()
            .expect("no disk space");
        assert_eq!(refused.code(), tonic::Code::Unavailable, "{refused}");
        until_there_are(0, directory.path()).await; // the writer thread ends by itself
    }
}
