//! Process logs of the nodes (`docs/reference/wazuh-api.md`, section 2.18).

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::manager::{self as api, LevelCounts, LogCounts};
use muster_api::{ApiTimestamp, Items};
use muster_control::Action;
use serde_json::json;
use tokio::time::Instant;

use super::select_nodes;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::json_objects::ObjectList;
use crate::openapi::schema;
use crate::process_log::{LogLevel, LogLine, lines_of};
use crate::request::format;
use crate::request::params::{FromQuery, NoParams, NodeRef, Params, PathParams};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Maximum number of lines in a response.
const MAX_LIMIT: usize = 500;

const MESSAGES: ResultMessages = ResultMessages {
    all: "The log was read",
    some: "Some of the log could not be read",
    none: "There is no such line in the log, or it could not be read",
};

/// API names of the levels. muster has no level above `error`.
const LEVELS: [(&str, Option<LogLevel>); 6] = [
    ("critical", None),
    ("debug", Some(LogLevel::Debug)),
    ("debug2", Some(LogLevel::Debug2)),
    ("error", Some(LogLevel::Error)),
    ("info", Some(LogLevel::Info)),
    ("warning", Some(LogLevel::Warning)),
];

/// Filter for log lines.
pub(in crate::routes) struct LogParams {
    /// `Some(None)` is a level that no line has.
    level: Option<Option<LogLevel>>,
    tag: Option<String>,
    list: ObjectList,
}

impl FromQuery for LogParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let level = query.word("level", &LEVELS)?;
        let tag = query.lower_case("tag", format::ALPHANUMERIC)?;
        query.note("limit", || schema::number(1..=MAX_LIMIT as u64), false);
        let list = ObjectList::take(query, &["timestamp", "tag", "level", "description"])?;
        if list.limit() > MAX_LIMIT {
            return Err(Problem::schema(format!("query parameter 'limit' must be 1 to {MAX_LIMIT}")));
        }
        Ok(Self { level, tag, list })
    }
}

impl LogParams {
    fn wants(&self, line: &LogLine) -> bool {
        self.level.is_none_or(|level| level == Some(line.level))
            && self.tag.as_ref().is_none_or(|tag| tag.eq_ignore_ascii_case(&line.tag))
    }
}

/// Lists the log lines of a node, newest first.
pub(in crate::routes) async fn node_logs(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(NodeRef(name)): PathParams<NodeRef>,
    Params(params): Params<LogParams>,
) -> Result<ApiResponse<Items<api::LogLine>>, Problem> {
    list(&caller, &app, name, &params).await
}

/// Lists the log lines of this node, newest first.
pub(in crate::routes) async fn local_node_logs(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(params): Params<LogParams>,
) -> Result<ApiResponse<Items<api::LogLine>>, Problem> {
    list(&caller, &app, app.config().node_name.to_string(), &params).await
}

/// Counts the log lines of a node by tag and level.
pub(in crate::routes) async fn node_logs_summary(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(NodeRef(name)): PathParams<NodeRef>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<LogCounts>>, Problem> {
    summarize(&caller, &app, name).await
}

/// Counts the log lines of this node by tag and level.
pub(in crate::routes) async fn local_node_logs_summary(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<LogCounts>>, Problem> {
    summarize(&caller, &app, app.config().node_name.to_string()).await
}

async fn list(
    caller: &ReadContext,
    app: &App,
    name: String,
    params: &LogParams,
) -> Result<ApiResponse<Items<api::LogLine>>, Problem> {
    let mut failures = FailedItems::default();
    let lines = lines(caller, app, name, &mut failures).await?;
    let objects = lines.iter().filter(|line| params.wants(line)).map(|line| {
        json!({
            "timestamp": ApiTimestamp::seconds(line.at()),
            "tag": line.tag,
            "level": line.level,
            "description": line.text,
        })
    });
    let listed = params.list.list(objects)?;
    ApiResponse::rows(caller.view.index, listed.items, listed.total, &failures, MESSAGES)
}

async fn summarize(caller: &ReadContext, app: &App, name: String) -> Result<ApiResponse<Items<LogCounts>>, Problem> {
    let mut failures = FailedItems::default();
    let lines = lines(caller, app, name, &mut failures).await?;
    let mut by_tag: BTreeMap<&str, LevelCounts> = BTreeMap::new();
    for line in &lines {
        let counts = by_tag.entry(&line.tag).or_default();
        counts.all += 1;
        *match line.level {
            LogLevel::Error => &mut counts.error,
            LogLevel::Warning => &mut counts.warning,
            LogLevel::Info => &mut counts.info,
            LogLevel::Debug | LogLevel::Debug2 => &mut counts.debug,
        } += 1;
    }
    let items: Vec<_> =
        by_tag.into_iter().map(|(tag, counts)| LogCounts(BTreeMap::from([(tag.to_owned(), counts)]))).collect();
    ApiResponse::items(caller.view.index, items, &failures, MESSAGES)
}

/// Requests the log lines from the node.
async fn lines(
    caller: &ReadContext,
    app: &App,
    name: String,
    failures: &mut FailedItems,
) -> Result<Vec<LogLine>, Problem> {
    let nodes = select_nodes(caller, app, Action::ClusterRead, Some(vec![name]), failures)?;
    let Some((id, name)) = nodes.first().map(|(node, _)| (node.id, &node.name)) else { return Ok(Vec::new()) };
    let deadline = Instant::now() + app.config().request_timeout;
    let busy = || Problem::unavailable("too many requests to other nodes in progress");
    let _turn = app.remote_turn(deadline).await.ok_or_else(busy)?;
    let node_rpc = app.replica().node_rpc().with_topic(muster_raft::NodeRpcTopic::Log);
    Ok(lines_of(&node_rpc, id, deadline).await.unwrap_or_else(|why| {
        tracing::debug!(peer = %id, %why, "reading the log of a node failed");
        failures.add(ErrorCode::NodeUnreachable, name);
        Vec::new()
    }))
}
