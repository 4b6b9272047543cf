//! `GET /v1/agents/labels`

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use axum::extract::State;
use muster_api::agents::{LabelCount, LabelCounts, ListAgentLabels};
use muster_control::{Action, Agent};
use muster_raft::View;

use super::Labels;
use crate::agent_index::Facet;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::{Contains, Page, first_in_order};
use crate::request::declared::QueryOf;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Lists the labels of the agents that the caller may read, the most frequent one first.
pub(in crate::routes) async fn list(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<ListAgentLabels>,
) -> Result<ApiResponse<LabelCounts>, Problem> {
    let (contains, page) = (query.contains.map(Contains::new).transpose()?, Page::from(query.page));
    let (scope, cost) = (caller.scope(Action::AgentRead), caller.view.control.agents().len());
    let cache = app.index_for_scan(cost).filter(|_| scope.has_all_agents());
    let respond = move |view: &View| {
        let (labels, total) = match cache.and_then(|cache| cache.get(&view.control)) {
            Some(index) => count(index.class_sizes(Facet::Labels), contains.as_ref(), page),
            None => {
                let readable = view.control.agents().iter().filter(|agent| scope.allows(agent.as_resource()));
                count(readable.map(|agent| (&**agent, 1)), contains.as_ref(), page)
            }
        };
        ApiResponse::new(view.index, &LabelCounts { labels, total, index: view.index.get() })
    };
    app.scan(caller.view, cost, respond).await
}

/// Returns the page, and the number of labels on all pages. Each agent stands for a number of agents with its labels.
fn count<'a>(
    agents: impl Iterator<Item = (&'a Agent, u32)>,
    contains: Option<&Contains>,
    page: Page,
) -> (Vec<LabelCount>, usize) {
    let mut reports = HashMap::<&str, u32>::new();
    for (labels, number) in agents.filter_map(|(agent, number)| Some((Labels::of(agent)?, number))) {
        *reports.entry(labels.0).or_default() += number;
    }
    let mut counts = HashMap::<(&str, &str), u32>::new();
    for (lines, number) in reports {
        Labels(lines).to_map().into_iter().for_each(|label| *counts.entry(label).or_default() += number);
    }
    let is_found = |key: &str, value: &str| contains.is_none_or(|part| part.is_in(&format!("{key}={value}")));
    let found = counts.into_iter().filter(|((key, value), _)| is_found(key, value));
    let ranked = found.map(|(label, agents)| (Reverse(agents), label));
    let (first, total) = first_in_order(ranked, page.end(), |left, right| left.cmp(right));
    let page = page.of(first.into_iter());
    let labels =
        page.map(|(Reverse(agents), (key, value))| LabelCount { key: key.to_owned(), value: value.to_owned(), agents });
    (labels.collect(), total)
}
