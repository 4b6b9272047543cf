//! `GET` and `DELETE` of `/security/users`, `/security/roles`, `/security/policies` and `/security/rules`.

use std::marker::PhantomData;
use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_control::{Action, ObjectId};
use muster_raft::View;
use serde_json::Value;

use super::propose;
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::list::json_objects::ObjectList;
use crate::request::params::{FromQuery, Params, take_numbers, take_numbers_or_all};
use crate::request::permission_filter::permitted;
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::FailedItems;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::security::object_json::{ObjectType, number};
use crate::routes::security::object_kind::ObjectOperation;

pub(in crate::routes) struct ListParams<K> {
    ids: Option<Vec<u64>>,
    list: ObjectList,
    kind: PhantomData<K>,
}

impl<K: ObjectType> FromQuery for ListParams<K> {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let ids = take_numbers(query, K::KIND.parameter())?;
        Ok(Self { ids, list: ObjectList::take(query, K::KIND.sortable())?, kind: PhantomData })
    }
}

/// Lists objects.
pub(in crate::routes) async fn list<K: ObjectType>(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(ListParams { ids, list, .. }): Params<ListParams<K>>,
) -> Result<ApiResponse<Items<K>>, Problem> {
    let kind = K::KIND;
    let scope = caller.scope(Action::SecurityRead);
    let security = caller.view.control.security();
    // For each object, all objects that can be linked to it are searched.
    let cost = ids.as_ref().map_or_else(|| kind.all(security).len(), Vec::len).saturating_mul(security.roles().count());
    let read = move |view: &View| {
        let security = view.control.security();
        let mut failures = FailedItems::default();
        let may = |id: ObjectId| scope.allows(id.into());
        let mut selected: Vec<ObjectId> = match ids {
            None => kind.all(security).into_iter().filter(|id| may(*id)).collect(),
            Some(ids) => {
                let listed = permitted(ids, scope.action(), |id| may(kind.id(*id)), &mut failures)?;
                listed.into_iter().map(|number| kind.id(number)).collect()
            }
        };
        selected.sort_unstable();
        selected.dedup();
        let known = kind.all(security);
        selected.retain(|id| {
            let is_known = known.binary_search(id).is_ok();
            if !is_known {
                failures.add_item(kind.unknown(), number(*id));
            }
            is_known
        });
        failures.as_texts(ErrorCode::UnknownRule);
        let made = |ids: Vec<ObjectId>| -> Result<Vec<Value>, Problem> {
            let objects = ids.into_iter().filter_map(|id| security.object(id));
            let written = objects.filter_map(|object| K::from_object(&object)).map(serde_json::to_value);
            written.collect::<Result<_, _>>().map_err(|error| Problem::internal(&error))
        };
        let (items, total) = match list.cut(selected) {
            Ok((page, total)) => (made(page)?, total),
            Err(all) => {
                let listed = list.list(made(all)?.into_iter()).map_err(|problem| problem.at(view.index))?;
                (listed.items, listed.total)
            }
        };
        ApiResponse::rows(view.index, items, total, &failures, kind.messages(ObjectOperation::List))
    };
    app.scan(caller.view.clone(), cost, read).await
}

pub(in crate::routes) struct RemoveParams<K> {
    ids: Option<Vec<u64>>,
    kind: PhantomData<K>,
}

impl<K: ObjectType> FromQuery for RemoveParams<K> {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { ids: take_numbers_or_all(query, K::KIND.parameter())?, kind: PhantomData })
    }
}

/// Removes objects and their links.
pub(in crate::routes) async fn remove<K: ObjectType>(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(RemoveParams { ids, .. }): Params<RemoveParams<K>>,
    _: NoBody,
) -> Result<ApiResponse<Items<K>>, Problem> {
    let is_implicit = ids.is_none();
    // Only a missing permission refuses the whole change.
    let mut done = propose(&app, writer, K::removal(ids), 0, |_| true).await?;
    if is_implicit {
        done.failures.suppress(K::KIND.suppressed());
    }
    done.respond(K::KIND.messages(ObjectOperation::Remove))
}
