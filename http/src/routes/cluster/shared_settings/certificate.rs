//! `POST /v1/cluster/node-certificate`

use std::sync::Arc;

use axum::extract::State;
use muster_api::cluster::hosts::NodeCertificate;
use muster_control::{AuditKind, AuditReport, Node};

use crate::app::App;
use crate::extract::body::Json;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::relay::is_up;
use crate::routes::relay::node_request::NodeRequest;

/// Path of the request with which a node asks another one. Clients have no such route.
pub(in crate::routes) const PATH: &str = "/node-certificate";

/// Passes a certificate to the node that can sign it.
pub(in crate::routes) async fn extend(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(body): Json<NodeCertificate>,
) -> Result<ApiResponse<NodeCertificate>, Problem> {
    let control = &caller.view.control;
    let signed = async {
        super::authorize(&caller)?;
        let host = |node: &Node| control.notifications().node(node.id)?.host.as_deref();
        let node = control.nodes().find(|node| is_up(node) && host(node).is_some_and(|host| host.has_authority_key));
        let node = node.ok_or_else(|| Problem::conflict("no running node has the key of the certificate authority"))?;
        let request = NodeRequest { body: body.certificate.into(), ..NodeRequest::new("POST", PATH, "") };
        let deadline = request.deadline(app.config());
        let reply = request.send(&app, node.id, deadline).await.ok();
        let result = reply.and_then(|reply| serde_json::from_slice::<Result<String, String>>(&reply.body).ok());
        let result = result.ok_or_else(|| Problem::unavailable(format!("{} does not reply", node.name)))?;
        let certificate = result.map_err(|reason| Problem::conflict(format!("{} cannot sign: {reason}", node.name)))?;
        Ok(NodeCertificate { certificate })
    };
    // A certificate is no secret, so the response does not depend on the commit of its record.
    let report = AuditReport { kind: AuditKind::Change, ..caller.report("renew_node_certificate", "") };
    ApiResponse::new(caller.view.index, &app.audited(report, signed.await).await?)
}

/// Signs a member's certificate on this node. The error is for the operator.
pub(in crate::routes) fn own(app: &App, present: &[u8]) -> Result<String, String> {
    let signer = app.config().join_signer.as_ref().ok_or("it has no peers.ca_key")?;
    let (node, certificate) = signer.extend(&String::from_utf8_lossy(present))?;
    app.replica().view().control.node(node).map(|_| certificate).ok_or_else(|| format!("node {node} is not a member"))
}
