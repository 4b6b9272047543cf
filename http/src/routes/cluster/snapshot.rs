//! `GET /v1/cluster/snapshot`

use std::io;
use std::io::{BufWriter, Write};
use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use bytes::Bytes;
use futures_util::stream;
use muster_api::Raw;
use muster_control::{Action, Resource};
use muster_raft::SavedState;
use tokio::sync::mpsc;
use tokio::sync::mpsc::Sender;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::consistency::Consistency;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Size of the parts of the response, and number of parts that can wait for the connection.
const PART_BYTES: usize = 256 << 10;
const PARTS_WAITING: usize = 4;

/// Returns a snapshot of the whole state at one log index, including agent keys and password hashes. It can be the seed
/// state of a new cluster. The node writes the file while it sends it. A complete file ends with a trailer.
pub(in crate::routes) async fn snapshot(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Raw>, Problem> {
    let permit = caller.authorize(Action::ClusterSnapshot, Resource::Nothing).and_then(|()| {
        caller.require_linearizable()?;
        // Each snapshot uses a thread until the client has received it.
        let permit = Arc::clone(&app.saves).try_acquire_owned();
        permit.map_err(|_| Problem::unavailable("this node is already sending another snapshot"))
    });
    let permit = app.audited(caller.report("save_snapshot", ""), permit).await?;
    // Reads again, so that the snapshot is the current state and contains its own audit record.
    let view = app.read(Consistency::Linearizable).await?;
    // The token or the permission may have ended meanwhile.
    ReadContext::new(&app, caller.claims(), view.clone(), Consistency::Linearizable)?
        .authorize(Action::ClusterSnapshot, Resource::Nothing)?;
    let index = view.index;
    let saved = SavedState::of(app.replica().cluster_id(), view);
    tracing::info!(user = %caller.author().user, log_index = index.get(), "sending a snapshot");
    let (parts, waiting) = mpsc::channel(PARTS_WAITING);
    tokio::task::spawn_blocking(move || {
        let _permit = permit;
        let mut into = BufWriter::with_capacity(PART_BYTES, Parts(parts.clone()));
        if let Err(error) = saved.write(&mut into) {
            tracing::debug!(%error, "snapshot transfer ended early");
            parts.blocking_send(Err(error)).ok(); // fails if the client has disconnected
        }
    });
    let parts = stream::unfold(waiting, |mut waiting| async { Some((waiting.recv().await?, waiting)) });
    Ok(ApiResponse::saved(index, Body::from_stream(parts)).described_as())
}

/// Writer that sends its bytes to the connection.
struct Parts(Sender<io::Result<Bytes>>);

impl Write for Parts {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
