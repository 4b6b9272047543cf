//! Handles a request of a client: checks the permissions, and sends it to the right node.
//!
//! muster handles only operations in the permission catalog. Paths may contain only plain segments, so that muster and an
//! upstream manager read them in the same way.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::{Method, header};
use axum::response::{IntoResponse as _, Response};
use muster_control::{Action, FileKind, LogIndex, Node, Resource};
use muster_raft::View;
use tokio::time::Instant;

use super::listings::{Listing, parameters_except};
use super::local::handle_at;
use super::permissions::{Place, authorize};
use super::reply_memory::ReplyMemory;
use super::routes::ENGINE;
use super::scan_results::Results;
use super::{manager_change, scan_results, secrets};
use crate::app::App;
use crate::extract::body::Raw;
use crate::extract::read_context::ReadContext;
use crate::extract::upload::Upload;
use crate::extract::write_context::refuse_key;
use crate::request::format;
use crate::request::query::Query;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents::runtime_info::check_pair;
use crate::routes::relay::node_request::NodeRequest;
use crate::routes::relay::{audit, is_up, manager_node};
use crate::routes::secrets::{SecretAccess, check_keeps_secrets, check_unmasked};
use crate::routes::security::permission_catalog::Operation;
use crate::upstream::Unmodified;

/// Methods that the catalog contains.
const METHODS: [&str; 4] = ["GET", "POST", "PUT", "DELETE"];

/// Returns the response to a request.
///
/// # Errors
/// If the caller lacks a permission, or if no node can respond.
pub(super) async fn handle(app: &Arc<App>, caller: &ReadContext, request: Request) -> Result<Response, Problem> {
    let uri = request.uri().clone();
    let (path, query) = (uri.path(), uri.query().map(str::to_owned));
    let segments = plain_segments(path)?;
    let method = request.method().clone();
    let as_known = if method == Method::HEAD { "GET" } else { method.as_str() };
    let Some(operation) = Operation::find(as_known, &segments) else {
        let is_path = METHODS.iter().any(|method| Operation::find(method, &segments).is_some());
        return Err(if is_path { Problem::method() } else { Problem::no_route() });
    };
    if let ["manager", "configuration", component, section] | ["cluster", _, "configuration", component, section] =
        segments[..]
    {
        check_pair(component, section)?;
    }
    caller.require_linearizable()?;
    let place = authorize(app, caller, &operation)?;
    // An upload that can overwrite a file requires the permission to remove it.
    if method == Method::PUT
        && overwrites(query.as_deref())?
        && let Some(removal) = Operation::find("DELETE", &segments)
    {
        authorize(app, caller, &removal)?;
    }
    if !method.is_safe() {
        refuse_key(request.headers())?;
    }
    let is_of_node = ["manager", "cluster"].contains(&segments[0]);
    let has_manager = manager_node(app, &caller.view.control).is_some();
    if !is_of_node && !method.is_safe() && !has_manager {
        return Err(Problem::absent(ENGINE).at(caller.view.index));
    }
    // The manager does not know the name of its node in the cluster.
    let path = match segments[..] {
        ["cluster", _, ..] => format!("/manager/{}", segments[2..].join("/")),
        _ => path.to_owned(),
    };
    let target = if let Place::There(node) = &place { &node.name } else { &app.config().node_name };
    let media_type = request.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let mut node_request = NodeRequest {
        request_id: None,
        method: method.to_string(),
        path,
        query,
        media_type: media_type.map(str::to_owned),
        user: caller.author().user.to_string(),
        sees_secrets: caller.authorize(Action::ClusterUpdateConfig, Resource::Node(target)).is_ok(),
        ..NodeRequest::default()
    };
    let upload = Upload::new(request);
    // A read needs no large body.
    let Raw(body) =
        if method.is_safe() { upload.read_unchecked(app).await? } else { upload.read_permitted(app).await? };
    node_request.body = body;
    let (control, index) = (&caller.view.control, caller.view.index);
    let node = match place {
        // Wazuh reports an unknown agent as a failed item, except in these reads.
        Place::Nowhere(_) if method.is_safe() && ["syscheck", "rootcheck"].contains(&segments[0]) => {
            return Err(Problem::not_found(ErrorCode::UnknownAgent).at(index));
        }
        Place::Nowhere(response) => return Ok(response.into_response()),
        // Without an upstream manager, all nodes give the same response about the analysis.
        Place::There(node) if is_of_node || has_manager => node,
        Place::Here | Place::There(_) => {
            control.node(app.replica().node_id()).ok_or_else(|| Problem::unavailable("the node is starting"))?
        }
    };
    let results = Results::of(&segments).filter(|_| has_manager);
    if method.is_safe() {
        audit::record_password_read(app, caller, node, &node_request.path).await?;
        return match results {
            Some(results) => scan_results::read(app, &caller.view, (results, node), node_request).await,
            None => read(app, caller, node, &segments, node_request).await,
        };
    }
    if method == Method::PUT && FileKind::in_folder(segments[0]).is_some() {
        check_overwrite(app, &caller.view, node, &node_request).await.map_err(Problem::before_change)?;
    }
    // A test of rules changes nothing.
    if segments[0] == "logtest" {
        return test_rules(app, &caller.view, node, node_request).await;
    }
    // Results that are cleared on one host would come back from another one.
    let mut nodes = match results {
        Some(results) => scan_results::other_holders(app, control, (results, node)).await,
        None => Vec::new(),
    };
    nodes.push(node.clone());
    let report = audit::report(&node_request, |action, target| caller.report(action, target));
    manager_change::forward(app, nodes, node_request, report, index).await
}

/// Returns the response to a read. The ruleset is masked for a caller who may not change it.
async fn read(
    app: &Arc<App>,
    caller: &ReadContext,
    node: &Node,
    segments: &[&str],
    mut request: NodeRequest,
) -> Result<Response, Problem> {
    let (view, listing, user) = (&caller.view, Listing::of(segments), request.user.clone());
    let is_masked = FileKind::in_folder(segments[0]).is_some_and(|kind| {
        !SecretAccess::of(caller).includes_ruleset(kind) && !listing.is_some_and(|it| it.is_own(&view.control))
    });
    let search = match listing {
        Some(listing) if is_masked => listing.take_search(&mut request)?,
        _ => None,
    };
    let response = match listing {
        Some(listing) => listing.read(app, caller, node, request).await?,
        None => handle_at(app, node, request, view.index).await?,
    };
    if is_masked { secrets::masked_ruleset(app, view, &user, response, search).await } else { Ok(response) }
}

/// Refuses an upload that would replace a secret in a manager's ruleset with the mask.
async fn check_overwrite(app: &Arc<App>, view: &View, node: &Node, upload: &NodeRequest) -> Result<(), Problem> {
    let (query, body, cost) = (upload.query.as_deref(), upload.body.clone(), App::bytes_cost(upload.body.len()));
    let has_mask = move |_: &View| Ok(check_unmasked(&body).is_err());
    if !overwrites(query)? || !app.scan(view.clone(), cost, has_mask).await? {
        return Ok(());
    }
    let target = format!("{}?raw=true{}", upload.path, parameters_except(query, &["overwrite"]));
    let stored = handle_at(app, node, NodeRequest::new("GET", &target, &upload.user), view.index).await?;
    // The manager reports a missing file as a failed item, with the status 200.
    if stored.extensions().get::<Unmodified>().is_none() || !stored.status().is_success() {
        return Err(Problem::unavailable(
            "the upload has a masked value, and the manager did not return the current file",
        ));
    }
    let (stored, _memory) = ReplyMemory::of(app).read(&upload.user, stored.into_body()).await?;
    let (body, cost) = (upload.body.clone(), cost + App::bytes_cost(stored.len()));
    let check = move |_: &View| check_keeps_secrets(&stored, &body).map_err(|error| Problem::schema(error.to_string()));
    app.scan(view.clone(), cost, check).await
}

/// Sends a rule test to the first host whose manager responds. A session exists only in one manager, so all nodes have to
/// select the same one. `otherwise` gets the request if none responds.
///
/// Hosts whose managers hang are asked last. They get a copy of the request in the background, which shows when they are back.
async fn test_rules(app: &Arc<App>, view: &View, otherwise: &Node, request: NodeRequest) -> Result<Response, Problem> {
    let mut hosts: Vec<&Node> =
        view.control.nodes().filter(|node| is_up(node) && !view.control.is_witness(node.id)).collect();
    hosts.sort_by_cached_key(|node| app.hung_managers.contains(node.id));
    let (mut own, index) = (None, view.index);
    for (position, node) in hosts.iter().enumerate() {
        let result = test_at(app, node, request.clone(), index).await;
        if is_of_manager(&result) {
            for skipped in &hosts[position + 1..] {
                if skipped.id < node.id && app.hung_managers.start_retry(skipped.id) {
                    retry(Arc::clone(app), Node::clone(skipped), request.clone(), index);
                }
            }
            return result;
        }
        if node.id == otherwise.id {
            own = Some(result);
        }
    }
    match own {
        Some(failure) => failure,
        None => handle_at(app, otherwise, request, index).await,
    }
}

/// Sends a rule test to one host, and records whether its manager hangs.
async fn test_at(app: &Arc<App>, node: &Node, request: NodeRequest, index: LogIndex) -> Result<Response, Problem> {
    let start = Instant::now();
    let result = handle_at(app, node, request, index).await;
    app.hung_managers.record(node.id, is_of_manager(&result), start.elapsed());
    result
}

fn retry(app: Arc<App>, node: Node, request: NodeRequest, index: LogIndex) {
    let stopping = app.stopping.clone();
    tokio::spawn(stopping.run_until_cancelled_owned(async move {
        drop(test_at(&app, &node, request, index).await);
    }));
}

fn is_of_manager(result: &Result<Response, Problem>) -> bool {
    result.as_ref().is_ok_and(|response| {
        response.extensions().get::<Unmodified>().is_some() && !response.status().is_server_error()
    })
}

/// Returns the segments of a path. Rejects characters that another parser could read differently.
fn plain_segments(path: &str) -> Result<Vec<&str>, Problem> {
    let is_plain = |segment: &&str| {
        ![".", ".."].contains(segment)
            && !segment.is_empty()
            && segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
    };
    let segments: Vec<_> = path.trim_start_matches('/').split('/').collect();
    let is_whole = path.starts_with('/') && !path.starts_with("//") && segments.iter().all(is_plain);
    let wrong =
        || Problem::schema("paths for the upstream manager may contain only letters, digits and the characters . _ -");
    if is_whole { Ok(segments) } else { Err(wrong()) }
}

fn overwrites(query: Option<&str>) -> Result<bool, Problem> {
    let is_set = |text: &str| Ok(format::boolean(text) != Some(false));
    Ok(Query::parse(query)?.parsed_maybe_empty("overwrite", is_set)?.unwrap_or(false))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ambiguous_path_is_not_forwarded() {
        assert_eq!(plain_segments("/rules/files/a-b_1.xml").unwrap(), ["rules", "files", "a-b_1.xml"]);
        for path in [
            "/rules/..",
            "/rules/./files",
            "/rules//files",
            "//rules",
            "/rules/",
            "/rules/%2e%2e/security",
            "/rules/%2F",
            "/rules/files/a%00.xml",
            "/rules\\files",
            "/rules;x/files",
            "/rules/é",
            "rules",
            "",
        ] {
            assert!(plain_segments(path).is_err(), "{path}");
        }
    }

    #[test]
    fn overwrite_counts_as_set_unless_it_is_false() {
        for (query, expected) in [
            (None, false),
            (Some("pretty=true"), false),
            (Some("overwrite=false"), false),
            (Some("overwrite=false&overwrite=False"), false),
            (Some("overwrite=true"), true),
            (Some("overwrite=True"), true),
            (Some("%6fverwrite=%74rue"), true),
            (Some("overwrite"), true),
        ] {
            assert_eq!(overwrites(query).unwrap(), expected, "{query:?}");
        }
        assert!(overwrites(Some("overwrite=false&overwrite=true")).is_err());
    }
}
