//! Responses to the requests of agents.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use httpdate::fmt_http_date;
use hyper::body::Incoming;
use hyper::header::{DATE, HeaderValue};
use hyper::{HeaderMap, Request, Response, StatusCode};
use muster_control::PollKind;
use muster_net::Reloadable;
use muster_raft::Replica;
use muster_spool::AgentShares;
use muster_wazuh::v5::{
    ControlMessage, Download, Identity, NotifyResponse, RequestError, Route, Settings, config_token, startup_response,
};
use serde_json::json;
use tokio::time::timeout;

use crate::limits::RefusalThrottle;
use crate::port;
use crate::v5::agent_info;
use crate::v5::authentication::{Authenticator, Caller, Freshness};
use crate::v5::client::Client;
use crate::v5::config::{HttpsGatewayConfig, NEWEST_AGENT};
use crate::v5::enrollment::{EnrollmentRefusal, Registrar};
use crate::v5::events::Events;
use crate::v5::group_files::{GroupFiles, groups};
use crate::v5::manager::Manager;
use crate::v5::metrics::Metrics;
use crate::v5::pieces::Pieces;
use crate::v5::poll_recorder::PollRecorder;
use crate::v5::request_body;
use crate::v5::request_body::encoding;
use crate::v5::response;
use crate::v5::tasks::Tasks;
use crate::v5::tls::{ListenerTls, PublishedAuthority};

/// Header with the version of the protocol.
const PROTOCOL_VERSION: &str = "protocol-version";

/// Handles requests. It is shared by all connections.
pub(crate) struct Service {
    config: HttpsGatewayConfig,
    replica: Replica,
    authenticator: Authenticator,
    /// Connections of each agent. The server limits their sum.
    connections: AgentShares,
    refusals: RefusalThrottle,
    registrar: Registrar,
    tls: Reloadable<ListenerTls>,
    settings: Settings,
    files: Arc<GroupFiles>,
    polls: Arc<PollRecorder>,
    tasks: Arc<Tasks>,
    events: Events,
    manager: Option<Arc<Manager>>,
    metrics: Metrics,
}

impl Service {
    /// Creates the service of a node.
    pub(crate) fn new(
        config: HttpsGatewayConfig,
        replica: Replica,
        tls: Reloadable<ListenerTls>,
        polls: Arc<PollRecorder>,
        tasks: Arc<Tasks>,
        events: Events,
        metrics: Metrics,
    ) -> Self {
        let agent_connections = config.agent_connections.min(config.max_connections.div_ceil(2));
        Self {
            connections: AgentShares::new(agent_connections, usize::MAX),
            refusals: RefusalThrottle::default(),
            authenticator: Authenticator::new(replica.clone(), config.read_within),
            registrar: Registrar::new(replica.clone(), &config),
            settings: Settings::new(&config.cluster_name),
            files: events.files(),
            config,
            replica,
            tls,
            polls,
            tasks,
            events,
            manager: None,
            metrics,
        }
    }

    /// Sets the manager that gets the state and the reports of agents.
    pub(crate) fn with_manager(self, manager: Option<Arc<Manager>>) -> Self {
        Self { manager, ..self }
    }

    /// Returns whether the cluster state marks this node as draining.
    pub(crate) fn is_draining(&self) -> bool {
        port::is_draining(&self.replica)
    }

    /// Returns the response to a request.
    pub(crate) async fn respond(&self, request: Request<Incoming>, client: &Client) -> Response<Pieces> {
        let (head, body) = request.into_parts();
        let route = Route::find(head.method.as_str(), head.uri.path(), &self.config.prefix);
        let result = timeout(self.config.respond_within, self.handle(route, &head.headers, body, client)).await;
        let result = result.unwrap_or(Err(RequestError::Unavailable));
        let error = result.as_ref().err().cloned();
        let mut response = result.unwrap_or_else(|error| response::refusal(&error));
        // Agents correct their clocks with this header. All nodes have the same time, also if their own clocks differ.
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(self.replica.now().as_millis());
        let date = HeaderValue::try_from(fmt_http_date(now)).expect("dates are ASCII");
        response.headers_mut().insert(DATE, date);
        self.metrics.response(route, response.status(), error.as_ref());
        response
    }

    async fn handle(
        &self,
        route: Option<Route>,
        headers: &HeaderMap,
        body: Incoming,
        client: &Client,
    ) -> Result<Response<Pieces>, RequestError> {
        match route {
            None => {
                request_body::discard(body).await?;
                Err(RequestError::NotFound)
            }
            Some(Route::Probe) => self.probe(),
            Some(Route::Authority) => Ok(self.authority()),
            Some(Route::Enroll) => Ok(match self.enroll(headers, body, client).await {
                Ok(identity) => response::json(StatusCode::OK, &identity.to_json()),
                Err(refusal) => response::enrollment_refusal(&refusal),
            }),
            Some(route) => {
                let caller = match self.authenticate(route, headers, client).await {
                    Ok(caller) => caller,
                    Err(error) => {
                        request_body::discard(body).await?;
                        return Err(error);
                    }
                };
                let result = match client.authenticate(caller.agent.id, &self.connections) {
                    Ok(()) => self.handle_agent(route, headers, body, &caller).await,
                    Err(error) => request_body::discard(body).await.and(Err(error)),
                };
                result.inspect_err(|error| self.log_exceeded_share(error, &caller, client))
            }
        }
    }

    fn log_exceeded_share(&self, error: &RequestError, caller: &Caller, client: &Client) {
        let (reason, agent) = ("too many requests at the same time: check the agent and its key", caller.agent.id);
        if *error == RequestError::TooMany
            && let Some(suppressed) = self.refusals.pass_agent(reason, agent)
        {
            let address = client.address;
            tracing::warn!(agent_id = %agent, %address, reason, suppressed, "HTTPS request of an agent refused");
        }
    }

    /// Returns 200 if agents can use this node. Load balancers and the upgrade to 5.x check this.
    fn probe(&self) -> Result<Response<Pieces>, RequestError> {
        if self.replica.status().is_ready() {
            Ok(response::json(StatusCode::OK, &json!({ "status": "ok", "module": "remoted" })))
        } else {
            Err(RequestError::Unavailable)
        }
    }

    fn authority(&self) -> Response<Pieces> {
        match self.tls.get().authority {
            PublishedAuthority::Missing => response::refusal(&RequestError::NoFile),
            PublishedAuthority::Mismatch => {
                response::json(StatusCode::SERVICE_UNAVAILABLE, &json!({ "error": "ca_mismatch" }))
            }
            PublishedAuthority::Certificate(pem) => {
                let mut response = response::bytes(StatusCode::OK, "application/x-pem-file", pem);
                response.headers_mut().insert("wazuh-ca-generation", HeaderValue::from_static("0"));
                response
            }
        }
    }

    /// Enrolls an agent. The connection stays unauthenticated, because it counts for the share of no agent.
    async fn enroll(
        &self,
        headers: &HeaderMap,
        body: Incoming,
        client: &Client,
    ) -> Result<Identity, EnrollmentRefusal> {
        let limit = Route::Enroll.body_limit();
        // The body is read first, because an agent that still sends it does not see a refusal.
        let body = request_body::read(body, limit).await?;
        check_version(headers)?;
        let admission = self.registrar.admit(headers, client.address, &client.certificates).await?;
        self.registrar.enroll(&admission, &encoding(headers)?.decode(body, limit)?).await
    }

    async fn authenticate(&self, route: Route, headers: &HeaderMap, client: &Client) -> Result<Caller, RequestError> {
        check_version(headers)?;
        // If two nodes described different group files to an agent, it would load them again and again.
        let needs_newest = matches!(route, Route::Control | Route::Download);
        let freshness = if needs_newest { Freshness::Newest } else { Freshness::Any };
        self.authenticator.authenticate(headers, client.address, freshness).await
    }

    async fn handle_agent(
        &self,
        route: Route,
        headers: &HeaderMap,
        body: Incoming,
        caller: &Caller,
    ) -> Result<Response<Pieces>, RequestError> {
        let agent = caller.agent.id;
        match (route, &self.manager) {
            (Route::Control, _) => self.control(&message(route, headers, body).await?, caller).await,
            (Route::Download, _) => self.download(&message(route, headers, body).await?, caller).await,
            (Route::State, Some(manager)) => manager.state.session(agent, headers, body).await,
            (Route::ConfigReport | Route::StatisticsReport, Some(manager)) => {
                manager.state.report(route, agent, headers, body).await
            }
            (Route::Scan, Some(manager)) => manager.feed.scan(agent, &message(route, headers, body).await?).await,
            (Route::Events, _) => {
                self.events.accept(headers, body, caller).await?;
                Ok(response::empty(StatusCode::ACCEPTED))
            }
            _ => {
                // This node has no manager. If it refused the data, agents would collect it and lose newer events.
                request_body::discard(body).await?;
                let is_state = route == Route::State;
                let response = if is_state { json!({ "status": "ok" }) } else { json!({}) };
                Ok(response::json(StatusCode::OK, &response))
            }
        }
    }

    async fn control(&self, body: &[u8], caller: &Caller) -> Result<Response<Pieces>, RequestError> {
        let groups = groups(caller);
        let response = match ControlMessage::parse(body)? {
            ControlMessage::Startup(version) if version.is_newer_line_than(NEWEST_AGENT) => {
                return Err(RequestError::VersionRefused);
            }
            ControlMessage::Startup(version) => {
                self.polls.add(caller, PollKind::Startup, Some(agent_info::of_startup(version)));
                startup_response(&groups, &self.settings)
            }
            ControlMessage::Notify(report) => {
                self.polls.add(caller, PollKind::Notify, Some(agent_info::of_notify(&report)));
                let hash = self.files.hash(caller).await;
                let tasks = self.tasks.for_agent(caller).await;
                let (settings, config_hash) = (&self.settings, hash.as_deref());
                let response = NotifyResponse { groups: &groups, config_hash, settings, tasks: &tasks };
                match &self.manager {
                    Some(manager) => {
                        let responses = manager.responses.for_agent(caller.agent.id).await;
                        response.to_json_with(manager.feed.offset(), responses)
                    }
                    None => response.to_json(),
                }
            }
            ControlMessage::Shutdown => {
                self.polls.add(caller, PollKind::Shutdown, None);
                json!({})
            }
        };
        Ok(response::json(StatusCode::OK, &response))
    }

    /// Returns the group files of an agent, or the package of its upgrade. It may download only its own.
    async fn download(&self, body: &[u8], caller: &Caller) -> Result<Response<Pieces>, RequestError> {
        let groups = groups(caller);
        match Download::parse(body)? {
            Download::Config(token) if token == config_token(&groups) => {
                Ok(response::files(self.files.download(caller).await?.pieces()))
            }
            Download::Config(_) => Err(RequestError::Forbidden),
            Download::Package(name) => Ok(response::binary(self.tasks.download(&name, caller).await?)),
        }
    }
}

/// Reads a body, and decompresses it.
async fn message(route: Route, headers: &HeaderMap, body: Incoming) -> Result<Vec<u8>, RequestError> {
    let body = request_body::read(body, route.body_limit()).await?;
    encoding(headers)?.decode(body, route.body_limit())
}

/// Checks the version of the protocol.
fn check_version(headers: &HeaderMap) -> Result<(), RequestError> {
    match headers.get(PROTOCOL_VERSION).map(HeaderValue::as_bytes) {
        None => Err(RequestError::MissingVersion),
        Some(b"1") => Ok(()),
        Some(_) => Err(RequestError::UnsupportedVersion),
    }
}
