//! `GET /v1/audit` and `GET /v1/audit/chain`

mod order;
mod request;
mod row;
mod summary;

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::State;
use muster_api::PointInTime;
use muster_api::audit::{Audit, AuditChain, AuditJson, RemovedRecords};
use muster_control::{Action, AuditObject, AuditRecord, AuditResult, Resource, SelectorKind, UserName};
use muster_raft::View;

use self::summary::Summaries;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::{Overflow, Page};
use crate::openapi::schema::like;
use crate::request::format::{Format, NAMES};
use crate::request::params::{FromQuery, Params, take_number};
use crate::request::point_in_time;
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Cost of a request for [`App::scan`]. The audit log can have this number of records.
const COST: usize = 250_000;

/// Number of records on a page of the chain.
const CHAIN_PAGE: usize = 2_000;

const OBJECT: Format = Format {
    name: "object, such as 'agent 001', 'group web', 'user ops', 'role readonly', 'command 17' or 'node 2'",
    accepts: |text| text.parse::<AuditObject>().is_ok(),
    schema: || like(r"^(agent|group|user|command|node|role|policy|rule|file|token) +[^ ]+$", "agent 001"),
};

const ADDRESS: Format = Format {
    name: "IP address",
    accepts: |text| text.parse::<IpAddr>().is_ok(),
    schema: || like(r"^[0-9A-Fa-f.:]{2,45}$", "192.0.2.7"),
};

pub(in crate::routes) struct AuditParams {
    /// Author of the changes.
    user: Option<UserName>,
    since: Option<PointInTime>,
    until: Option<PointInTime>,
    /// Object that the changes name.
    object: Option<AuditObject>,
    actions: Option<Vec<String>>,
    results: Option<Vec<AuditResult>>,
    selector: Option<SelectorKind>,
    /// Address of the client, in the form that records have.
    address: Option<String>,
    page: Page,
}

impl FromQuery for AuditParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let user = query.maybe_empty("user")?.map(|name| name.parse()).transpose();
        let user = user.map_err(|error: muster_control::InvalidText| Problem::schema(error.to_string()))?;
        Ok(Self {
            user,
            since: point_in_time::take(query, "since")?,
            until: point_in_time::take(query, "until")?,
            object: query.parsed("object", OBJECT, |text| Ok(text.parse::<AuditObject>().ok()))?.flatten(),
            actions: query.list("action", NAMES)?,
            results: query.words("result", AuditResult::WORDS)?,
            selector: query.word("selector", SelectorKind::WORDS)?,
            address: query
                .parsed("address", ADDRESS, |text| Ok(text.parse::<IpAddr>().ok().map(|ip| ip.to_canonical())))?
                .flatten()
                .map(|ip| ip.to_string()),
            page: Page::take(query, Overflow::Empty)?,
        })
    }
}

/// Lists audit records of successful and refused changes, newest first.
pub(in crate::routes) async fn audit(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(params): Params<AuditParams>,
) -> Result<ApiResponse<Audit>, Problem> {
    caller.authorize(Action::SecurityReadConfig, Resource::Nothing)?;
    let AuditParams { user, since, until, object, actions, results, selector, address, page } = params;
    let respond = move |view: &View| {
        let control = &view.control;
        let [since, until] = [since, until].map(|time| time.map(|time| time.seen_at(control.clock())));
        let object = object.map(|object| object.resolved_in(control));
        let mut records = control.audit_log();
        records.retain(|record| {
            user.as_ref().is_none_or(|user| record.user == *user)
                && since.is_none_or(|since| record.at >= since)
                && until.is_none_or(|until| record.at < until)
                && actions.as_ref().is_none_or(|actions| actions.iter().any(|action| action == record.action()))
                && results.as_ref().is_none_or(|results| results.contains(&record.result()))
                && (selector.is_none()
                    || selector == record.facts().and_then(|facts| Some(facts.selector.as_ref()?.kind)))
                && (address.is_none()
                    || address.as_deref() == record.facts().and_then(|facts| Some(facts.address.as_ref()?.as_str())))
                && object.as_ref().is_none_or(|object| object.is_in(record))
        });
        let total = records.len();
        let shown: Vec<_> = page.of(records.into_iter()).collect();
        let summaries = Summaries::since(control, shown.last().map_or(view.index, |oldest| oldest.index));
        let summaries = shown.iter().map(|record| summaries.of(record)).collect();
        let records = to_json(shown.into_iter())?;
        ApiResponse::new(view.index, &Audit { records, summaries, total, index: view.index.get() })
    };
    app.scan(caller.view, COST, respond).await
}

pub(in crate::routes) struct ChainParams {
    /// Number of the last record that the client has.
    after: u64,
}

impl FromQuery for ChainParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { after: take_number(query, "after")?.unwrap_or(0) })
    }
}

/// Lists the next records of the hash chain, and the numbers among them that the cluster has removed.
pub(in crate::routes) async fn chain(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(ChainParams { after }): Params<ChainParams>,
) -> Result<ApiResponse<AuditChain>, Problem> {
    caller.authorize(Action::SecurityReadConfig, Resource::Nothing)?;
    let respond = move |view: &View| {
        let chain = view.control.audit_chain();
        let mut stored = chain.after(after);
        let records: Vec<_> = stored.by_ref().take(CHAIN_PAGE).collect();
        let next = stored.next().and(records.last()).and_then(|last| Some(last.details.as_ref()?.sequence));
        let removed = chain.removed_after(after).take_while(|(from, _)| next.is_none_or(|next| *from < next));
        let removed = removed.map(|(from, to)| RemovedRecords { from, to }).collect();
        let records = to_json(records.into_iter())?;
        let (last_sequence, last_hash) = (chain.head().sequence, chain.head().hash.to_string());
        ApiResponse::new(
            view.index,
            &AuditChain { records, removed, next, last_sequence, last_hash, index: view.index.get() },
        )
    };
    app.scan(caller.view, COST, respond).await
}

fn to_json<'a>(records: impl Iterator<Item = &'a AuditRecord>) -> Result<Vec<AuditJson>, Problem> {
    records.map(AuditJson::new).collect::<Result<_, _>>().map_err(|error| Problem::internal(&error))
}

#[cfg(test)]
mod tests;
