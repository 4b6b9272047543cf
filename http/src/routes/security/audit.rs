//! `GET /v1/audit` and `GET /v1/audit/chain`

mod order;
mod request;
mod row;
mod summary;

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::State;
use muster_api::PointInTime;
use muster_api::audit::{
    Audit, AuditChain, AuditChainQuery, AuditJson, AuditQuery, GetAuditChain, ListAuditRecords, RemovedRecords,
};
use muster_control::{Action, AuditObject, AuditRecord, Resource, UserName};
use muster_raft::View;

use self::summary::Summaries;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::Page;
use crate::request::declared::{QueryOf, optional};
use crate::request::format::NAMES;
use crate::request::query::check;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Cost of a request for [`App::scan`]. The audit log can have this number of records.
const COST: usize = 250_000;

/// Number of records on a page of the chain.
const CHAIN_PAGE: usize = 2_000;

/// Lists audit records of successful and refused changes, newest first.
pub(in crate::routes) async fn audit(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<ListAuditRecords>,
) -> Result<ApiResponse<Audit>, Problem> {
    let AuditQuery { user, since, until, object, action: actions, result: results, selector, address, page } = query;
    let (user, object) = (optional::<UserName>("user", user)?, optional::<AuditObject>("object", object)?);
    let (since, until) = (optional::<PointInTime>("since", since)?, optional::<PointInTime>("until", until)?);
    let address = optional::<IpAddr>("address", address)?.map(|ip| ip.to_canonical().to_string());
    actions.iter().try_for_each(|action| check("action", action, NAMES))?;
    caller.authorize(Action::SecurityReadConfig, Resource::Nothing)?;
    let respond = move |view: &View| {
        let control = &view.control;
        let [since, until] = [since, until].map(|time| time.map(|time| time.seen_at(control.clock())));
        let object = object.map(|object| object.resolved_in(control));
        let mut records = control.audit_log();
        records.retain(|record| {
            user.as_ref().is_none_or(|user| record.user == *user)
                && since.is_none_or(|since| record.at >= since)
                && until.is_none_or(|until| record.at < until)
                && (actions.is_empty() || actions.iter().any(|action| action == record.action()))
                && (results.is_empty() || results.iter().any(|result| result.as_str() == record.result().as_str()))
                && (selector.is_none()
                    || selector == record.facts().and_then(|facts| Some(facts.selector.as_ref()?.kind.as_str().into())))
                && (address.is_none()
                    || address.as_deref() == record.facts().and_then(|facts| Some(facts.address.as_ref()?.as_str())))
                && object.as_ref().is_none_or(|object| object.is_in(record))
        });
        let total = records.len();
        let shown: Vec<_> = Page::from(page).of(records.into_iter()).collect();
        let summaries = Summaries::since(control, shown.last().map_or(view.index, |oldest| oldest.index));
        let summaries = shown.iter().map(|record| summaries.of(record)).collect();
        let records = to_json(shown.into_iter())?;
        ApiResponse::new(view.index, &Audit { records, summaries, total, index: view.index.get() })
    };
    app.scan(caller.view, COST, respond).await
}

/// Lists the next records of the hash chain, and the numbers among them that the cluster has removed.
pub(in crate::routes) async fn chain(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    QueryOf(AuditChainQuery { after }): QueryOf<GetAuditChain>,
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
