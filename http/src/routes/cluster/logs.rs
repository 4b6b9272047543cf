//! Process logs of the nodes, together with `ossec.log` of their upstream managers (`docs/internals/wazuh-api.md`,
//! section 2.18).

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::manager::{self as api, LevelCounts, LogCounts};
use muster_api::{ApiTimestamp, Items};
use muster_control::{Action, Node};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::select_nodes;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::json_objects::ObjectList;
use crate::openapi::schema;
use crate::process_log::{LogLine, lines_of};
use crate::request::format;
use crate::request::params::{FromQuery, NoParams, NodeRef, Params, PathParams};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::manager_name;
use crate::routes::relay::manager_request::{ManagerError, ask_manager};
use crate::routes::relay::node_request::NodeRequest;

/// Maximum number of lines in a response.
const MAX_LIMIT: usize = 500;

/// Number of lines of its log that a manager reads.
const MANAGER_LINES: usize = 2_000;

const MESSAGES: ResultMessages = ResultMessages {
    all: "The log was read",
    some: "Some of the log could not be read",
    none: "There is no such line in the log, or it could not be read",
};

/// Names of the levels. muster has no level above `error`.
const LEVELS: [&str; 6] = ["critical", "debug", "debug2", "error", "info", "warning"];

/// Line of a node or of a manager, with the fields of the API.
#[derive(Deserialize, Serialize)]
struct Line {
    timestamp: ApiTimestamp,
    tag: String,
    level: String,
    description: String,
}

impl From<LogLine> for Line {
    fn from(line: LogLine) -> Self {
        let level = json!(line.level).as_str().unwrap_or_default().to_owned();
        Self { timestamp: ApiTimestamp::seconds(line.at()), tag: line.tag, level, description: line.text }
    }
}

/// Filter for log lines.
pub(in crate::routes) struct LogParams {
    level: Option<&'static str>,
    tag: Option<String>,
    list: ObjectList,
}

impl FromQuery for LogParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let level = query.word("level", &LEVELS.map(|level| (level, level)))?;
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
    fn wants(&self, line: &Line) -> bool {
        self.level.is_none_or(|level| level == line.level)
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
    list(&caller, &app, manager_name(&app, &caller.view.control).to_string(), &params).await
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
    summarize(&caller, &app, manager_name(&app, &caller.view.control).to_string()).await
}

async fn list(
    caller: &ReadContext,
    app: &App,
    name: String,
    params: &LogParams,
) -> Result<ApiResponse<Items<api::LogLine>>, Problem> {
    let mut failures = FailedItems::default();
    let lines = lines(caller, app, name, &mut failures).await?;
    let objects = lines.iter().filter(|line| params.wants(line)).map(serde_json::to_value);
    let objects: Vec<Value> = objects.collect::<Result<_, _>>().map_err(|error| Problem::internal(&error))?;
    let listed = params.list.list(objects.into_iter())?;
    ApiResponse::rows(caller.view.index, listed.items, listed.total, &failures, MESSAGES)
}

async fn summarize(caller: &ReadContext, app: &App, name: String) -> Result<ApiResponse<Items<LogCounts>>, Problem> {
    let mut failures = FailedItems::default();
    let lines = lines(caller, app, name, &mut failures).await?;
    let mut by_tag: BTreeMap<&str, LevelCounts> = BTreeMap::new();
    for line in &lines {
        let counts = by_tag.entry(&line.tag).or_default();
        counts.all += 1;
        *match line.level.as_str() {
            "critical" => &mut counts.critical,
            "error" => &mut counts.error,
            "warning" => &mut counts.warning,
            "info" => &mut counts.info,
            _ => &mut counts.debug,
        } += 1;
    }
    let items: Vec<_> =
        by_tag.into_iter().map(|(tag, counts)| LogCounts(BTreeMap::from([(tag.to_owned(), counts)]))).collect();
    ApiResponse::items(caller.view.index, items, &failures, MESSAGES)
}

/// Returns the lines of the node and of its manager, newest first.
async fn lines(
    caller: &ReadContext,
    app: &App,
    name: String,
    failures: &mut FailedItems,
) -> Result<Vec<Line>, Problem> {
    let nodes = select_nodes(caller, app, Action::ClusterRead, Some(vec![name]), failures)?;
    let Some((node, _)) = nodes.first() else { return Ok(Vec::new()) };
    let Some(mut lines) = own_lines(app, node).await? else {
        failures.add(ErrorCode::NodeUnreachable, &node.name);
        return Ok(Vec::new());
    };
    match manager_lines(app, node, caller.author().user.as_str()).await {
        Ok(of_manager) => lines.extend(of_manager),
        Err(error) if error.code == ErrorCode::NoUpstream => {}
        Err(error) => failures.add_because(error.code, &format!("ossec.log is missing: {}", error.text()), &node.name),
    }
    lines.sort_by_key(|line| Reverse(line.timestamp.timestamp()));
    Ok(lines)
}

/// Returns `None` if the node is unreachable.
async fn own_lines(app: &App, node: &Node) -> Result<Option<Vec<Line>>, Problem> {
    let deadline = Instant::now() + app.settings().request_timeout;
    let busy = || Problem::unavailable("too many requests to other nodes in progress");
    let _turn = app.remote_turn(deadline).await.ok_or_else(busy)?;
    let node_rpc = app.replica().node_rpc().with_topic(muster_raft::NodeRpcTopic::Log);
    let lines = lines_of(&node_rpc, node.id, deadline).await;
    let lines = lines.inspect_err(|why| tracing::debug!(peer = %node.id, %why, "reading the log of a node failed"));
    Ok(lines.ok().map(|lines| lines.into_iter().map(Line::from).collect()))
}

/// Returns the lines of `ossec.log`, newest first. If the log grows between two pages, a line may be repeated, but none
/// is left out.
async fn manager_lines(app: &App, node: &Node, user: &str) -> Result<Vec<Line>, ManagerError> {
    let mut lines = Vec::new();
    for offset in (0..MANAGER_LINES).step_by(MAX_LIMIT) {
        let target = format!("/manager/logs?sort=-timestamp&limit={MAX_LIMIT}&offset={offset}");
        let page = ask_manager(app, node, NodeRequest::new("GET", &target, user)).await?;
        for item in page.items {
            let unreadable = |error| ManagerError::new(ErrorCode::ManagerFailed, format!("unreadable line: {error}"));
            lines.push(serde_json::from_value(item).map_err(unreadable)?);
        }
        if offset + MAX_LIMIT >= page.total {
            break;
        }
    }
    Ok(lines)
}
