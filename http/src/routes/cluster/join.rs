//! `POST /v1/cluster/join` and `GET /v1/cluster/authority`: the requests of a host that has a join token.
//!
//! The token decides the node id, so its holder cannot get a certificate for another node. A refused request proposes
//! nothing: the audit reporter counts it like a failed login.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{FromRequest, FromRequestParts, Request, State};
use axum::http::request::Parts;
use muster_api::cluster::join::{AuthorityProof, JoinProgress, JoinRequest, JoinStep};
use muster_control::{
    AuditKind, AuditReport, AuditResult, AuditSubject, AuditValue, Change, Control, JoinTokenChange, Millis, NodeId,
    NodeName, Outcome, ShortText, SubjectKind, UserName, peer_host,
};
use muster_net::host::host_and_port;
use muster_raft::{Group, MembersChange, View};
use tokio::time::Instant;

use super::join_tokens::{hash, signer};
use super::raft_status::member_info;
use crate::app::App;
use crate::extract::audit;
use crate::extract::body::{Json, read_json};
use crate::extract::propose::unexpected;
use crate::openapi::{DescribeOperation, Operation};
use crate::request::consistency::Consistency;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::{Problem, ProblemKind};

/// Largest request body, in bytes.
const BODY_LIMIT: usize = 4 << 10;

/// Size of an uncompressed point on the curve P-256, in bytes.
const PUBLIC_KEY_BYTES: usize = 65;

/// A client without a login, known only by its address.
#[derive(Clone)]
pub(in crate::routes) struct Applicant(Option<ShortText>);

impl FromRequestParts<Arc<App>> for Applicant {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<App>) -> Result<Self, Problem> {
        Ok(Self(audit::address(&parts.extensions)))
    }
}

impl DescribeOperation for Applicant {
    fn document(operation: &mut Operation) {
        operation.may_fail(&[ProblemKind::Denied, ProblemKind::Conflict, ProblemKind::Unavailable]);
    }
}

impl Applicant {
    /// Returns the audit report of something that the cluster does for this client.
    fn report(&self, action: &str, node: NodeId, detail: &str) -> AuditReport {
        let cluster = "audit@cluster".parse().expect("the name is valid");
        let target = format!("node {node}{detail}");
        let mut report = AuditReport::new(AuditKind::Change, cluster, action, &target);
        report.facts.address.clone_from(&self.0);
        report.with_object(AuditSubject::with_id(SubjectKind::Node, node, None))
    }

    /// Records that the token of this client was refused, and returns the response.
    async fn refuse(&self, app: &App, reason: String) -> Problem {
        let mut report = AuditReport::new(AuditKind::FailedLogin, UserName::of_unknown_user(), "redeem_join_token", "");
        report.facts.address.clone_from(&self.0);
        app.audit.record(report.with_result(AuditResult::Refused, &reason)).await;
        Problem::forbidden(reason)
    }
}

/// A valid request body.
pub(in crate::routes) struct Application {
    step: JoinStep,
    secret_hash: [u8; 32],
    /// Hash of everything that identifies the host. A used token accepts only the same claim.
    claim: [u8; 32],
    public_key: Vec<u8>,
    name: NodeName,
    peer_address: String,
}

impl FromRequest<Arc<App>> for Application {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &Arc<App>) -> Result<Self, Problem> {
        let JoinRequest { step, secret, host_secret, public_key, name, peer_address } =
            read_json(request, BODY_LIMIT, Problem::too_large).await?;
        let point = hex::decode(&public_key).ok().filter(|point| point.len() == PUBLIC_KEY_BYTES);
        Ok(Self {
            step,
            secret_hash: hash(&secret),
            claim: hash(&format!("{public_key}\n{name}\n{peer_address}\n{host_secret}")),
            public_key: point.ok_or_else(|| Problem::schema("body: public_key: expected 130 hexadecimal digits"))?,
            name: name.parse::<NodeName>().map_err(|error| Problem::schema(format!("body: name: {error}")))?,
            peer_address: host_and_port(&peer_address)
                .map_err(|error| Problem::schema(format!("body: peer_address: {error}")))?,
        })
    }
}

impl DescribeOperation for Application {
    fn document(operation: &mut Operation) {
        Json::<JoinRequest>::document(operation);
    }
}

impl Application {
    /// Checks that the new node takes neither the id, the name nor the host of another one.
    fn check_identity(&self, node: NodeId, is_redeemed: bool, control: &Control, group: &Group) -> Result<(), Problem> {
        let plain = |host: &str| match host.parse::<std::net::IpAddr>() {
            Ok(address) => address.to_canonical().to_string(),
            Err(_) => host.trim_end_matches('.').to_ascii_lowercase(),
        };
        let (host, name) = (plain(peer_host(&self.peer_address)), &self.name);
        for member in group.members.iter().filter(|member| !is_redeemed || member.node_id != node) {
            let (id, registered) = (member.node_id, control.node(member.node_id));
            let mut hosts = registered.map(super::host).into_iter().chain([peer_host(&member.address)]);
            let conflict = if id == node {
                "the id of this join token; create a new token".to_owned()
            } else if hosts.any(|other| plain(other) == host) {
                format!("the address {host}; use another address, or remove that node first")
            } else if registered.is_some_and(|other| other.name == *name) {
                format!("the name {name}; use another name, or remove that node first")
            } else {
                continue;
            };
            return Err(Problem::conflict(format!("node {id} already has {conflict}")));
        }
        Ok(())
    }

    /// Binds the token to this host.
    async fn redeem(&self, app: &App, applicant: &Applicant, node: NodeId) -> Result<(), Problem> {
        let change = JoinTokenChange::Redeem { secret_hash: self.secret_hash, claim: self.claim };
        let detail = format!(" at {}", self.peer_address);
        let report = applicant
            .report("redeem_join_token", node, &detail)
            .with_parameter("peer_address", AuditValue::text(&self.peer_address));
        let result = match app.replica().propose(Change::JoinToken(change)).await {
            Ok(proposed) => match proposed.outcome {
                Outcome::Done => Ok(()),
                Outcome::Refused(refusal) => return Err(applicant.refuse(app, refusal.to_string()).await),
                other => Err(unexpected(other, proposed.index)),
            },
            Err(error) => Err(error.into()),
        };
        app.audited(report, result).await
    }
}

/// Returns the authority, and its signature of the API's certificate.
pub(in crate::routes) async fn authority(
    State(app): State<Arc<App>>,
    _: Applicant,
    _: Params<NoParams>,
) -> Result<ApiResponse<AuthorityProof>, Problem> {
    let proof = signer(&app)?.proof().map_err(|error| {
        // The caller is anonymous, and the error names files.
        tracing::debug!(error, "cannot use the certificate authority");
        Problem::conflict("the node cannot use its certificate authority; `muster host token` there shows why")
    })?;
    ApiResponse::stateless(&proof)
}

/// Performs one step of a join.
pub(in crate::routes) async fn join(
    State(app): State<Arc<App>>,
    applicant: Applicant,
    _: Params<NoParams>,
    application: Application,
) -> Result<ApiResponse<JoinProgress>, Problem> {
    signer(&app)?;
    let view = app.read(Consistency::Linearizable).await?;
    let token = view.control.check_join_token(&application.secret_hash, &application.claim, app.replica().now());
    let (node, is_redeemed) = match token {
        Ok(token) => (token.node, token.claim.is_some()),
        Err(refusal) => return Err(applicant.refuse(&app, refusal.to_string()).await),
    };
    // A task of its own, so that a client that disconnects leaves no change without its record.
    let task = tokio::spawn(async move {
        let progress = perform(&app, &applicant, &application, &view, (node, is_redeemed)).await;
        progress.map(|progress| (view.index, progress))
    });
    let (index, progress) = task.await.unwrap_or_else(|error| Err(Problem::internal(&error).after_effect()))?;
    ApiResponse::new(index, &progress)
}

async fn perform(
    app: &App,
    applicant: &Applicant,
    application: &Application,
    view: &View,
    (node, is_redeemed): (NodeId, bool),
) -> Result<JoinProgress, Problem> {
    let (signer, control, address) = (signer(app)?, &view.control, &application.peer_address);
    let deadline = Instant::now() + app.settings().request_timeout;
    let mut group = app.replica().group(deadline).await?;
    application.check_identity(node, is_redeemed, control, &group)?;
    let (mut files, mut shared_settings) = (BTreeMap::new(), None);
    match application.step {
        JoinStep::Check => {}
        JoinStep::Copy => {
            let own = super::shared_settings::own(app).await.map_err(Problem::conflict);
            // A token is known by the node id that it reserves, as in the record of its creation.
            let token = format!(", with the join token of node {node}");
            let report = applicant.report(super::shared_settings::ACTION, app.replica().node_id(), &token);
            let report = report.with_object(AuditSubject::with_id(SubjectKind::Node, node, None));
            shared_settings = Some(app.audited(AuditReport { kind: AuditKind::Read, ..report }, own).await?);
        }
        JoinStep::Redeem => {
            // Signs first, so that an unreadable file does not use up the token.
            files = signer.files(node, peer_host(address), &application.public_key).map_err(Problem::conflict)?;
            if !is_redeemed {
                application.redeem(app, applicant, node).await?;
            }
        }
        _ if !is_redeemed => return Err(Problem::conflict("the join token has not been redeemed yet")),
        JoinStep::Add => {
            if group.members.iter().all(|member| member.node_id != node) {
                let change = MembersChange::Add { node, address: address.clone() };
                let result = app.replica().change_members(change, None, deadline).await.map_err(Problem::from);
                let report = applicant.report("add_node", node, &format!(" at {address}"));
                group = app.audited(report.with_parameter("peer_address", AuditValue::text(address)), result).await?;
            }
        }
        // The host has just passed its checks, so it need not wait for the task of the leader.
        JoinStep::Promote => group = crate::promotion::promote(app, Millis::new(0)).await?,
    }
    let (settings, unshared_sections) = signer.settings();
    let members = group.members.iter().map(|member| member_info(control, member, Some(group.leader))).collect();
    Ok(JoinProgress {
        node_id: node.get(),
        agents: control.agents().len(),
        members,
        settings,
        unshared_sections,
        ruleset: (application.step == JoinStep::Check).then(|| control.ruleset().files().paths_by_folder()),
        files,
        shared_settings,
    })
}
