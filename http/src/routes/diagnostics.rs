//! `GET /v1/cluster/diagnostics`, and the same response on a local socket. Neither needs a quorum.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use futures_util::future::join_all;
use muster_api::ApiTimestamp;
use muster_api::cluster::diagnostics::{Diagnostics, LOG_FILE, NodeDiagnostics, PROBLEMS_FILE, local_socket};
use muster_control::{Action, NodeId, Resource};
use muster_problems::Reader;
use serde::Serialize;
use tokio::io::AsyncWriteExt;
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{Instant, sleep, timeout};

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::metrics::render;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::cluster::raft_status;
use crate::routes::problems;
use crate::routes::relay::node_request::NodeRequest;

/// Path of the request between nodes.
pub(super) const PATH: &str = "/v1/cluster/diagnostics";

/// Time for the reply of another node.
const NODE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for the checks of the host, whose disk may hang.
const HOST_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) async fn diagnostics(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Diagnostics>, Problem> {
    // The files name all kinds of objects, so they need the permission to read the whole state.
    caller.authorize(Action::ClusterSnapshot, Resource::Nothing)?;
    ApiResponse::new(caller.view.index, &collect(&app).await)
}

/// Serves the local socket until it is cancelled.
pub(crate) async fn serve_locally(app: Arc<App>) {
    let Some(host) = &app.config().host else { return };
    let listener = match local_socket(host.config_file()).and_then(UnixListener::bind) {
        Ok(listener) => listener,
        Err(error) => return tracing::warn!(%error, "cannot open the local socket, so muster debug needs a login"),
    };
    loop {
        match listener.accept().await {
            // The client reports a missing response.
            Ok((stream, _)) => _ = timeout(2 * NODE_TIMEOUT, respond(&app, stream)).await,
            Err(_) => sleep(Duration::from_secs(1)).await, // for example, too many open files
        }
    }
}

async fn respond(app: &App, mut stream: UnixStream) -> io::Result<()> {
    // These users can also read the node's data directory.
    if [0, rustix::process::geteuid().as_raw()].contains(&stream.peer_cred()?.uid()) {
        stream.write_all(&serde_json::to_vec(&collect(app).await)?).await?;
    }
    Ok(())
}

async fn collect(app: &App) -> Diagnostics {
    let status = app.replica().status();
    let others = status.members.iter().map(|member| member.node_id).filter(|node| *node != status.node_id);
    let nodes: Vec<NodeId> = [status.node_id].into_iter().chain(others).collect();
    let nodes = join_all(nodes.into_iter().map(|node| of_node(app, node))).await;
    Diagnostics { has_quorum: status.leader.is_some(), nodes }
}

async fn of_node(app: &App, node: NodeId) -> NodeDiagnostics {
    let name = app.replica().view().control.node(node).map_or_else(|| node.to_string(), |node| node.name.to_string());
    let files = if node == app.replica().node_id() {
        Ok(own_files(app).await)
    } else {
        match NodeRequest::new("GET", PATH, "").send(app, node, Instant::now() + NODE_TIMEOUT).await {
            Ok(reply) => {
                let files = serde_json::from_slice(&reply.body).ok().filter(|_| reply.is_success());
                files.ok_or_else(|| "the node is busy".to_owned())
            }
            Err(error) => Err(error.to_string()),
        }
    };
    NodeDiagnostics {
        node_id: node.get(),
        name,
        error: files.as_ref().err().cloned(),
        files: files.unwrap_or_default(),
    }
}

/// Returns the files of this node. If a part fails, its file contains the error.
pub(super) async fn own_files(app: &App) -> BTreeMap<String, String> {
    let view = app.replica().view();
    let status = raft_status::describe(app, &view, |_| true);
    let problems = problems::find(app, view, true, Reader::default(), None).await;
    let mut files = vec![
        ("status.json", pretty(&status)),
        (PROBLEMS_FILE, problems.map_or_else(|error| error.detail().to_owned(), |problems| pretty(&problems))),
        ("metrics.txt", render(&app.registry).unwrap_or_else(|error| error.to_string())),
        (LOG_FILE, log(app)),
    ];
    if let Some(host) = app.config().host.clone() {
        match timeout(HOST_TIMEOUT, tokio::task::spawn_blocking(move || host.diagnostics())).await {
            Ok(Ok(of_host)) => files.extend(of_host),
            _ => files.push(("host.txt", "The checks of the host did not finish. A disk may be hanging.\n".to_owned())),
        }
    }
    files.into_iter().map(|(name, text)| (name.to_owned(), text)).collect()
}

fn log(app: &App) -> String {
    let lines = app.config().log.lines().into_iter().map(|line| {
        let line = muster_api::wazuh::manager::LogLine {
            timestamp: Some(ApiTimestamp::millis(line.at())),
            level: serde_json::json!(line.level).as_str().map(str::to_owned),
            tag: Some(line.tag),
            description: Some(line.text),
        };
        serde_json::to_string(&line).expect("all keys are strings") + "\n"
    });
    lines.collect()
}

fn pretty(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).expect("all keys are strings") + "\n"
}
