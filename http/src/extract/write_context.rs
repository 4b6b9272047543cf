//! Extractor for authenticated requests that change something.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName};
use muster_control::{
    Action, AuditKind, AuditReport, Author, Change, IdempotencyKey, RequestOrigin, Resource, ShortText, UserName,
};
use muster_raft::View;

use crate::app::App;
use crate::auth::api_key::ApiKeyToken;
use crate::auth::header::bearer;
use crate::auth::token::{Claims, may_have_later_key};
use crate::extract::audit;
use crate::extract::read_context::ReadContext;
use crate::extract::submission::Submission;
use crate::openapi::{AuthRequirement, DescribeOperation, Operation, schema};
use crate::request::agent_argument::AgentArgument;
use crate::request::consistency::{Consistency, consistency};
use crate::request::params::AgentList;
use crate::response::problem::{Problem, ProblemKind};
use crate::server::open_request::OpenRequest;

/// Header with the idempotency key of a request.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Longest idempotency key, in bytes.
const MAX_KEY: usize = 255;

/// Authenticated caller of an operation that changes something.
///
/// It has no state view. The local state may be old, and a linearizable read costs as much as the change. Therefore the
/// state machine checks the token and all other conditions when it applies the change. Conditions that it cannot check
/// need a read: see [`WriteContext::read`].
///
/// A proposal consumes the context, because its errors say that nothing was changed. So it must not implement `Clone`.
pub(crate) struct WriteContext {
    author: Author,
    claims: Arc<Claims>,
    key: Option<IdempotencyKey>,
    /// Method, path and query. It is empty without an idempotency key, and under `/v1`, where the change alone
    /// identifies a request.
    line: String,
    /// See [`WriteContext::identified_by`].
    identity: Option<Vec<u8>>,
    origin: RequestOrigin,
    pub(super) submission: Submission,
}

impl WriteContext {
    /// Returns the user name.
    pub(crate) fn user(&self) -> &UserName {
        &self.author.user
    }

    /// Returns the claims of the token.
    pub(crate) fn claims(&self) -> &Claims {
        &self.claims
    }

    /// Returns the idempotency key.
    pub(crate) fn key(&self) -> Option<IdempotencyKey> {
        self.key
    }

    /// Rejects an idempotency key, for an operation that is not a change of the state. Only the log knows which requests
    /// were handled.
    ///
    /// # Errors
    /// If the request has one.
    pub(crate) fn refuse_key(&self) -> Result<(), Problem> {
        if self.key.is_some() { Err(unsupported_key()) } else { Ok(()) }
    }

    /// Ignores the idempotency key, for a change that has the same effect if it is repeated.
    pub(crate) fn without_key(self) -> Self {
        Self { key: None, ..self }
    }

    /// Sets what identifies the request in addition to its line. Without it, this is the change. Operations use it for a
    /// change with random values, or one that depends on the current state: it differs if the client repeats the request.
    pub(crate) fn identified_by(self, content: impl Into<Vec<u8>>) -> Self {
        Self { identity: Some(content.into()), ..self }
    }

    /// Returns the bytes that identify the request. Another request with the same idempotency key has other bytes.
    /// Without a key, there are none.
    pub(crate) fn identity(&self, change: &Change) -> Vec<u8> {
        if self.key.is_none() {
            return Vec::new();
        }
        let content = self.identity.clone().unwrap_or_else(|| change.to_bytes());
        if self.line.is_empty() { content } else { [self.line.as_bytes(), b"\n", &content].concat() }
    }

    /// Returns the author of the change: the user and its roles.
    pub(crate) fn author(&self) -> Author {
        self.author.clone()
    }

    /// Returns whether the caller has no permission, and has been denied before.
    pub(super) fn is_denied_repeatedly(&self, view: &View) -> bool {
        view.control.is_denied_repeatedly(&self.author)
    }

    /// Sets the query that has selected the agents, for the audit record.
    pub(crate) fn selected_by(self, query: &str) -> Self {
        Self { origin: RequestOrigin { query: Some(ShortText::truncated(query)), ..self.origin }, ..self }
    }

    /// Returns the address of the client and the query of the request, for the audit record.
    pub(crate) fn origin(&self) -> &RequestOrigin {
        &self.origin
    }

    /// Returns the audit report of a change of this caller that the state machine does not apply.
    pub(crate) fn report(&self, action: &str, target: &str) -> AuditReport {
        audit::report((&self.author, self.origin.address.as_ref()), AuditKind::Change, action, target)
    }

    /// Ends the checks of an operation that makes several changes, or one that is not a change of the state.
    pub(crate) fn submit(self) -> Submission {
        self.submission
    }

    /// Reads the current state, with the permissions of the caller. Operations need it for checks that the state
    /// machine cannot make, and for responses without a change. Check the permission before you return data.
    ///
    /// # Errors
    /// If no quorum confirms the read in time, or if the token is revoked.
    pub(crate) async fn read(&self, app: &App) -> Result<ReadContext, Problem> {
        let view = newest_view(app).await?;
        ReadContext::new(app, &self.claims, view, Consistency::Linearizable)
    }

    /// Like [`ReadContext::resolve_all`]. It reads the state only if there is a name. Names can change, so the ids must
    /// not be part of what identifies such a request.
    ///
    /// An unknown name fails the whole request: as a failed item, it would not be in the outcome that a repeated request
    /// gets. A repeated request never fails for its names, because the log returns that outcome. It still needs the
    /// agents that exist, because the outcome lacks those that the checks before an upgrade have left out.
    ///
    /// # Errors
    /// If a name is unknown, if the caller may read no agent, or if the state cannot be read.
    pub(crate) async fn resolve_all(&self, app: &App, arguments: Vec<AgentArgument>) -> Result<AgentList, Problem> {
        if let Some(ids) = arguments.iter().map(AgentArgument::id).collect::<Option<Vec<_>>>() {
            return Ok(AgentList::new(ids));
        }
        let caller = self.read(app).await?;
        let is_known = |key| caller.view.control.knows_key(key, caller.permissions(), self.author.run_as.as_deref());
        if self.key.is_some_and(is_known) {
            return Ok(AgentList { beyond: Vec::new(), ..caller.resolve_all(arguments).unwrap_or_default() });
        }
        let list = caller.resolve_all(arguments)?;
        match list.beyond.first() {
            Some(unknown) => Err(Problem::unknown_agent(unknown).at(caller.view.index)),
            None => Ok(list),
        }
    }

    /// Returns `problem`, or a permission error if the caller may not perform the action at all. Use it for errors that
    /// are found before a change is proposed.
    pub(crate) async fn denied_or(&self, app: &App, action: Action, problem: Problem) -> Problem {
        self.unless_denied_of(app, action, Resource::Nothing, problem).await
    }

    /// Like [`WriteContext::denied_or`], for an action on one resource.
    pub(crate) async fn unless_denied_of(
        &self,
        app: &App,
        action: Action,
        resource: Resource<'_>,
        problem: Problem,
    ) -> Problem {
        self.authorize(app, action, resource).await.err().unwrap_or(problem)
    }

    /// Checks the permission before expensive work. The state machine checks it again when it applies the change.
    ///
    /// # Errors
    /// If the caller does not have the permission, or if the state cannot be read.
    pub(crate) async fn authorize(&self, app: &App, action: Action, resource: Resource<'_>) -> Result<(), Problem> {
        self.read(app).await?.authorize(action, resource)
    }

    async fn admit(parts: &Parts, app: &App) -> Result<Self, Problem> {
        let token = bearer(&parts.headers)?;
        consistency(&parts.headers, &parts.method)?;
        let request_key = request_key(&parts.headers)?;
        let (claims, view) = match ApiKeyToken::parse(token) {
            Some(api_key) => app.authenticate_key(&api_key).await.map_err(Problem::before_change)?,
            None => verify_token(app, token).await?,
        };
        let path = parts.uri.path();
        let line = match parts.uri.query() {
            _ if request_key.is_none() || path.starts_with("/v1/") => String::new(),
            query => format!("{} {path}?{}", parts.method, query.unwrap_or_default()),
        };
        let origin = audit::origin(parts);
        let submission = Submission(parts.extensions.get().cloned());
        let writer =
            Self { author: claims.author()?, claims, key: request_key, line, identity: None, origin, submission };
        if writer.author.api_key.is_some() {
            OpenRequest::admit(&parts.extensions, &writer.author, app.tokens.admit(&writer.claims, &view.control)?)?;
            return Ok(writer);
        }
        let security = view.control.security();
        if !app.tokens.is_of_now(&writer.claims, security) {
            // The validity of the token may have changed, and this node may not know it yet.
            writer.read(app).await?;
        }
        // A token that is revoked here is revoked on all nodes. A token that is valid here may have been revoked since,
        // and users and roles may be newer than this state. The state machine checks both when it applies the change.
        let Author { user, token_issued_at, run_as, .. } = &writer.author;
        let revoked = security.user(user).and_then(|user| security.last_revocation(user, run_as.as_deref()));
        if revoked.is_some_and(|revoked| token_issued_at.as_secs() <= revoked.as_secs()) {
            return Err(Problem::invalid_token().at(view.index));
        }
        // Either the token is not valid any more, or this node does not know the user or its roles yet.
        let permissions = match security.permissions_of(&writer.author) {
            Ok(permissions) if !view.control.has_ended(user, writer.claims.login()) => permissions,
            _ => writer.read(app).await?.permissions().clone(),
        };
        OpenRequest::admit(&parts.extensions, &writer.author, permissions)?;
        Ok(writer)
    }
}

/// Returns the claims of a signed token, and the state that has verified it.
async fn verify_token(app: &App, token: &str) -> Result<(Arc<Claims>, View), Problem> {
    let mut view = app.replica().view();
    let verify = |view: &View| app.tokens.verify(&view.control, token, app.replica().now().as_secs());
    let mut claims = verify(&view);
    if claims.is_err() && may_have_later_key(token, &view.control) {
        // This node may not have the key yet, because the cluster was initialized or the key was replaced.
        view = newest_view(app).await?;
        claims = verify(&view);
    }
    Ok((claims.map_err(|problem| problem.before_change().at(view.index))?, view))
}

/// Reads the current state before a change. Few writes need it, so the box keeps its future out of all others.
pub(super) async fn newest_view(app: &App) -> Result<View, Problem> {
    Box::pin(app.read(Consistency::Linearizable)).await.map_err(Problem::before_change)
}

/// Returns the idempotency key of a request.
fn request_key(headers: &HeaderMap) -> Result<Option<IdempotencyKey>, Problem> {
    let mut keys = headers.get_all(IDEMPOTENCY_KEY).iter();
    let (Some(key), more) = (keys.next(), keys.next()) else { return Ok(None) };
    let text = key.to_str().ok().filter(|text| {
        more.is_none() && (1..=MAX_KEY).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
    });
    let wrong = || Problem::schema("header 'idempotency-key' must be one value of 1 to 255 visible ASCII characters");
    text.map(|text| Some(IdempotencyKey::of(text))).ok_or_else(wrong)
}

/// Rejects a request with an idempotency key. See [`WriteContext::refuse_key`].
///
/// # Errors
/// If the request has one.
pub(crate) fn refuse_key(headers: &HeaderMap) -> Result<(), Problem> {
    if headers.contains_key(IDEMPOTENCY_KEY) { Err(unsupported_key()) } else { Ok(()) }
}

fn unsupported_key() -> Problem {
    Problem::schema("this operation does not support the header 'idempotency-key': a repeated request is handled again")
}

impl FromRequestParts<Arc<App>> for WriteContext {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, Problem> {
        Self::admit(parts, app).await
    }
}

impl DescribeOperation for WriteContext {
    fn document(operation: &mut Operation) {
        operation.is_for(AuthRequirement::Token);
        operation.may_fail(&[
            ProblemKind::Schema,
            ProblemKind::Unauthorized,
            ProblemKind::Denied,
            ProblemKind::NotFound,
        ]);
        operation.may_fail(&[ProblemKind::NotApplied, ProblemKind::OutcomeUnknown, ProblemKind::Conflict]);
        operation.takes_header("Idempotency-Key", schema::like("^[!-~]{1,255}$", "restart-of-monday"));
        operation.takes_header("Muster-Selection", serde_json::json!({"type": "string"}));
    }
}
