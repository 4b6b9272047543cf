//! Extractor for authenticated read requests: the caller, its permissions and the state view.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use muster_control::{
    Action, Agent, AuditKind, AuditReport, Author, GroupName, Permissions, Resource, Scope, ShortText,
};
use muster_raft::View;

use crate::app::App;
use crate::auth::api_key::ApiKeyToken;
use crate::auth::header::bearer;
use crate::auth::token::{Claims, may_have_later_key};
use crate::extract::audit;
use crate::openapi::{AuthRequirement, DescribeOperation, Operation};
use crate::request::agent_argument::AgentArgument;
use crate::request::consistency;
use crate::request::consistency::{Consistency, consistency};
use crate::request::params::{AgentList, AgentRef};
use crate::response::envelope::FailedItems;
use crate::response::error_code::ErrorCode;
use crate::response::problem::{Problem, ProblemKind};
use crate::server::open_request::OpenRequest;

/// Authenticated caller of an operation that changes nothing. For changes, see
/// [`WriteContext`](crate::extract::write_context::WriteContext).
///
/// The extractor checks the signature of the token first, because this needs no read. Then it reads the state and
/// checks the token against it. Therefore every node rejects a revoked token as soon as the revocation is acknowledged.
/// A stale read uses the local state, for tokens too. Operations that return secrets therefore call
/// [`ReadContext::require_linearizable`]. A read with an API key is never stale.
pub(crate) struct ReadContext {
    /// State view that the request reads.
    pub(crate) view: View,
    consistency: Consistency,
    claims: Arc<Claims>,
    author: Author,
    permissions: Permissions,
    /// Address of the client.
    address: Option<ShortText>,
}

impl ReadContext {
    /// Creates the context from a verified token and a state view.
    ///
    /// # Errors
    /// If the token is revoked.
    pub(crate) fn new(app: &App, claims: &Arc<Claims>, view: View, consistency: Consistency) -> Result<Self, Problem> {
        let admitted = app.tokens.admit(claims, &view.control);
        let permissions = admitted.map_err(|problem| problem.at(view.index))?;
        Ok(Self { view, consistency, claims: Arc::clone(claims), author: claims.author()?, permissions, address: None })
    }

    /// Returns the caller and the roles of its token.
    pub(crate) fn author(&self) -> &Author {
        &self.author
    }

    /// Returns the audit report of a read of secrets by this caller.
    pub(crate) fn report(&self, action: &str, target: &str) -> AuditReport {
        audit::report((&self.author, self.address.as_ref()), AuditKind::Read, action, target)
    }

    /// Returns the claims of the token.
    pub(crate) fn claims(&self) -> &Arc<Claims> {
        &self.claims
    }

    /// Returns the permissions of the caller.
    pub(crate) fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    /// Returns the resources on which the caller may perform an action.
    pub(crate) fn scope(&self, action: Action) -> Scope {
        self.permissions.scope(action)
    }

    /// Checks the permission for an action on one resource, or on none.
    ///
    /// # Errors
    /// If the caller does not have the permission.
    pub(crate) fn authorize(&self, action: Action, resource: Resource<'_>) -> Result<(), Problem> {
        self.permissions.authorize(action, resource).map_err(|refusal| Problem::from_refusal(refusal, self.view.index))
    }

    /// Like [`ReadContext::authorize`], for one agent of the request. The agent need not exist.
    ///
    /// # Errors
    /// If the caller does not have the permission.
    pub(crate) fn need_agent(&self, action: Action, agent: &AgentRef) -> Result<(), Problem> {
        let scope = self.scope(action);
        let listed = AgentList::new([agent.clone()]);
        let allowed = listed.permitted(&self.view.control, &scope, &mut FailedItems::default());
        allowed.map(|_| ()).map_err(|problem| problem.at(self.view.index))
    }

    /// Looks up the names among the arguments. An agent that the caller may not read counts as unknown, so that a name
    /// reveals nothing about it.
    ///
    /// # Errors
    /// If there is a name, and the caller may read no agent.
    pub(crate) fn resolve_all(&self, arguments: Vec<AgentArgument>) -> Result<AgentList, Problem> {
        let readable = self.scope(Action::AgentRead);
        let agents = arguments.into_iter().map(|argument| self.resolve_in(&readable, argument));
        agents.collect::<Result<Vec<_>, _>>().map(AgentList::new)
    }

    /// Like [`ReadContext::resolve_all`], for one agent.
    ///
    /// # Errors
    /// If it is a name, and the caller may read no agent.
    pub(crate) fn resolve(&self, argument: AgentArgument) -> Result<AgentRef, Problem> {
        self.resolve_in(&self.scope(Action::AgentRead), argument)
    }

    fn resolve_in(&self, readable: &Scope, argument: AgentArgument) -> Result<AgentRef, Problem> {
        match argument {
            AgentArgument::Id(id) => Ok(id),
            AgentArgument::Name(_) if readable.has_no_agent() => {
                Err(Problem::denied(Action::AgentRead).at(self.view.index))
            }
            AgentArgument::Name(name) => {
                let agent =
                    self.view.control.agents().named(&name).filter(|agent| readable.allows(agent.as_resource()));
                Ok(agent.map_or_else(|| AgentRef::Beyond(name.to_string()), |agent| AgentRef::Id(agent.id)))
            }
        }
    }

    /// Checks that a group exists. Call [`ReadContext::authorize`] first, because the result reveals whether the group
    /// exists.
    ///
    /// # Errors
    /// If the group does not exist.
    pub(crate) fn require_group(&self, group: &GroupName) -> Result<(), Problem> {
        match self.view.control.group(group) {
            Some(_) => Ok(()),
            None => Err(Problem::not_found(ErrorCode::UnknownGroup).at(self.view.index)),
        }
    }

    /// Returns the record of an agent. Agent 000 and unknown agents have none.
    pub(crate) fn agent(&self, agent: &AgentRef) -> Option<&Agent> {
        agent.record(&self.view.control)
    }

    /// Rejects stale reads and reads of a pinned view. A node with a stale state may accept a revoked token, so it must
    /// not return secrets. A pinned view may contain old secrets.
    ///
    /// # Errors
    /// If the request is such a read.
    pub(crate) fn require_linearizable(&self) -> Result<(), Problem> {
        match self.consistency {
            Consistency::Linearizable | Consistency::Pin => Ok(()),
            Consistency::Stale | Consistency::Pinned(_) => {
                Err(Problem::schema("this operation requires a linearizable read of the current state")
                    .because(["needs_linearizable_read"]))
            }
        }
    }

    async fn admit(parts: &Parts, app: &App) -> Result<Self, Problem> {
        let token = bearer(&parts.headers)?;
        let (known, api_key) = (app.replica().view(), ApiKeyToken::parse(token));
        let verify = |view: &View| app.tokens.verify(&view.control, token, app.replica().now().as_secs());
        let claims = match api_key.is_none().then(|| verify(&known)) {
            // This node may not have the key yet, because the cluster was initialized or the key was replaced.
            Some(Err(_)) if may_have_later_key(token, &known.control) => None,
            verified => verified.transpose()?,
        };
        let consistency = consistency(&parts.headers, &parts.method)?;
        if matches!(consistency, Consistency::Pin | Consistency::Pinned(_))
            && parts.uri.path().starts_with("/security/")
        {
            return Err(Problem::schema("header 'muster-revision' is not supported for paths below /security"));
        }
        let (claims, view) = if let Some(api_key) = api_key {
            app.authenticate_key(&api_key).await?
        } else {
            // The state of this node cannot verify the token, so it cannot serve a stale read either.
            let needs_newest = claims.is_none() && known.control.signing_key().is_some();
            let view = app.read(if needs_newest { Consistency::Linearizable } else { consistency }).await?;
            (claims.map_or_else(|| verify(&view), Ok).map_err(|problem| problem.at(view.index))?, view)
        };
        let caller = Self::new(app, &claims, view, consistency)?;
        match consistency {
            Consistency::Linearizable | Consistency::Stale => Ok(caller),
            // Its lists are empty, so it needs no further pages.
            Consistency::Pin if caller.permissions.allows_nothing() => Ok(caller),
            Consistency::Pin if app.pinned_views.keep(&caller.author.user, &caller.view, Instant::now()) => Ok(caller),
            Consistency::Pin => Err(Problem::share_used("all pinned views on this node are in use by other users")),
            // Permissions come from the current state, the data comes from the pinned view.
            Consistency::Pinned(index) => match app.pinned_views.find(&caller.author.user, index, Instant::now()) {
                Some(view) => Ok(Self { view, ..caller }),
                None => Err(Problem::revision_gone(index).at(caller.view.index)),
            },
        }
    }
}

impl FromRequestParts<Arc<App>> for ReadContext {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, Problem> {
        let caller = Self::admit(parts, app).await?;
        OpenRequest::admit(&parts.extensions, &caller.author, caller.permissions.clone())?;
        Ok(Self { address: audit::address(&parts.extensions), ..caller })
    }
}

impl DescribeOperation for ReadContext {
    fn document(operation: &mut Operation) {
        operation.is_for(AuthRequirement::Token);
        operation.may_fail(&[
            ProblemKind::Schema,
            ProblemKind::Unauthorized,
            ProblemKind::Denied,
            ProblemKind::RevisionGone,
        ]);
        consistency::document(operation);
    }
}
