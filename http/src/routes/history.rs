//! `GET /v1/history`: active agents, events and restarts over time.

use muster_api::ApiTimestamp;
use muster_api::history::{
    self as api, FleetHistory, GetHistory, HistoryBucket, HistoryCounts, HistoryMark, HistoryMarkKind,
};
use muster_control::{
    Action, Bucket, CommandKind, Control, HistoryRange, Mark, MarkKind, NodeName, Refusal, Resource, Scope, Stage,
};

use crate::extract::read_context::ReadContext;
use crate::request::declared::QueryOf;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Returns the history. It counts all agents, so the caller needs the permission to read all of them.
pub(super) async fn history(
    caller: ReadContext,
    QueryOf(query): QueryOf<GetHistory>,
) -> Result<ApiResponse<FleetHistory>, Problem> {
    let range = match query.range {
        Some(api::HistoryRange::Hour) => HistoryRange::Hour,
        Some(api::HistoryRange::Month) => HistoryRange::Month,
        _ => HistoryRange::Day,
    };
    let (control, index) = (&*caller.view.control, caller.view.index);
    if !caller.scope(Action::AgentRead).has_all_agents() {
        return Err(Problem::from_refusal(Refusal::Denied(Action::AgentRead), index));
    }
    let (history, now, nodes) = (control.fleet_history(), control.clock(), caller.scope(Action::ClusterRead));
    let first = range.first_start(now);
    let bucket =
        |start| HistoryBucket { at: ApiTimestamp::millis(start), counts: history.bucket(range, start).map(counts) };
    let mut marks: Vec<&Mark> = history.marks().filter(|mark| mark.end() >= first && mark.at <= now).collect();
    marks.sort_by_key(|mark| mark.at);
    let body = FleetHistory {
        step_seconds: range.step().get() / 1_000,
        now: ApiTimestamp::millis(now),
        buckets: range.starts(first, now).map(bucket).collect(),
        marks: marks.into_iter().filter_map(|mark| to_api(mark, control, &nodes)).collect(),
        index: index.get(),
    };
    ApiResponse::new(index, &body)
}

fn counts(bucket: &Bucket) -> HistoryCounts {
    let Bucket { start: _, active, min_active, registered, events, restarts, failed_restarts } = *bucket;
    HistoryCounts { active, min_active, registered, events, restarts, failed_restarts }
}

/// Converts a mark. Returns `None` for a node that the caller may not read, and for a rollout that never started.
fn to_api(mark: &Mark, control: &Control, nodes: &Scope) -> Option<HistoryMark> {
    let at = ApiTimestamp::millis(mark.at);
    let plain = |kind, detail| HistoryMark { kind, at, until: None, command: None, node: None, detail };
    let of_node = |kind, name: &NodeName, verb: &str| {
        let mark = HistoryMark { node: Some(name.to_string()), ..plain(kind, format!("{name} {verb}")) };
        nodes.allows(Resource::Node(name)).then_some(mark)
    };
    match &mark.kind {
        MarkKind::Rollout { command, kind, agents } => {
            let stored = control.command(*command);
            let name = match kind {
                CommandKind::Restart => "Restart of",
                CommandKind::Reconnect => "Reconnect of",
                CommandKind::ActiveResponse => "Active response on",
                CommandKind::Upgrade => "Upgrade of",
                CommandKind::Configuration => "Staged configuration for",
            };
            let mark = plain(HistoryMarkKind::Rollout, format!("{name} {agents} agents"));
            let has_started = stored.is_none_or(|stored| stored.count(Stage::Cancelled) < *agents);
            has_started.then_some(HistoryMark { command: stored.map(|_| command.get()), ..mark })
        }
        MarkKind::Failover(name) => of_node(HistoryMarkKind::Failover, name, "failed"),
        MarkKind::NodeStop(name) => of_node(HistoryMarkKind::NodeStop, name, "was stopped"),
        MarkKind::Outage { until } => {
            let mark = plain(HistoryMarkKind::Outage, "The cluster had no leader".to_owned());
            Some(HistoryMark { until: Some(ApiTimestamp::millis(*until)), ..mark })
        }
    }
}
