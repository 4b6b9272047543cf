//! State that all request handlers of a node share: configuration, replica, tokens, limits and pinned views.

use std::any::Any;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use muster_control::{AgentId, ShortText, UserName};
use muster_raft::{ReadError, Replica, View};
use prometheus_client::registry::Registry;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::agent_index::IndexCache;
use crate::agent_query::{AgentQueryClient, AgentQueryError, ComponentQuery, MessageCounts};
use crate::audit_reporter::AuditReporter;
use crate::auth::api_key::KeyUses;
use crate::auth::password::{HashError, PasswordClient, Passwords};
use crate::auth::sso::Provider;
use crate::auth::token::Tokens;
use crate::config::{ApiConfig, ApiSettings};
use crate::fair_queue::{FairQueue, Turn};
use crate::limits::current_user;
use crate::limits::login_throttle::{LoginLimits, LoginThrottle};
use crate::limits::provider_pace::ProviderPace;
use crate::limits::rate_limit::RateLimit;
use crate::limits::shares::Shares;
use crate::metrics::Metrics;
use crate::node_origin::NodeOrigin;
use crate::pinned_views::PinnedViews;
use crate::request::consistency::Consistency;
use crate::response::problem::Problem;
use crate::tls::TlsError;
use crate::upstream::{HungManagers, Upstream, UpstreamError};

/// Scans of up to 2,000 agents run on the thread of the connection. Larger scans run on the blocking thread pool.
const MAX_INLINE_SCAN: usize = 2_000;

/// Bytes of files that are hashed in the time that a scan needs for one agent.
const BYTES_LIKE_AN_AGENT: usize = 512;

/// Smallest number of larger scans that may run at the same time: see [`scans_at_once`].
const MIN_CONCURRENT_SCANS: usize = 2;

/// Number of snapshots that clients may download from this node at the same time.
const MAX_CONCURRENT_SNAPSHOTS: usize = 1;

/// Number of users whose watches can fill a node.
const WATCH_SHARES: usize = 4;

/// Number of requests to agents and to other nodes that one user has in progress. A node can send four times as many to
/// other nodes. Further ones wait.
const REMOTE_REQUESTS_OF_USER: usize = 64;

/// Memory for all long replies that a node buffers, in bytes. One user may have half of it.
const REPLY_MEMORY: usize = 64 << 20;

/// Result of any scan.
type ScanResult = Result<Box<dyn Any + Send>, Problem>;

/// Reason why the API did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The certificate cannot be used.
    #[error("certificate of the API")]
    Tls(#[source] TlsError),
    /// An address cannot be bound.
    #[error("cannot listen for API clients on {address}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Passwords cannot be hashed.
    #[error("cannot hash passwords")]
    Passwords(#[source] HashError),
    /// The configuration of the upstream manager is invalid.
    #[error("invalid upstream configuration")]
    Upstream(#[source] UpstreamError),
    /// The configuration of single sign-on is invalid.
    #[error("invalid section [api.oidc]: {0}")]
    Oidc(String),
}

/// State that all request handlers of a node share.
pub(crate) struct App {
    config: ApiConfig,
    replica: Replica,
    agents: Arc<dyn AgentQueryClient>,
    pub(crate) audit: Arc<AuditReporter>,
    pub(crate) tokens: Tokens,
    pub(crate) key_uses: KeyUses,
    pub(crate) passwords: Passwords,
    pub(crate) throttle: LoginThrottle,
    /// Identity provider for single sign-on.
    pub(crate) sso: Option<Provider>,
    pub(crate) provider_pace: ProviderPace,
    pub(crate) rate: RateLimit,
    pub(crate) pinned_views: PinnedViews,
    pub(crate) agent_index: Arc<IndexCache>,
    pub(crate) metrics: Metrics,
    pub(crate) registry: Registry,
    scans: FairQueue<Option<UserName>>,
    /// Requests to agents and to other nodes.
    remote_requests: FairQueue<Option<UserName>>,
    /// Clients that watch changes.
    pub(crate) watchers: Shares,
    /// Memory for long replies, in bytes.
    pub(crate) replies: Shares,
    /// Permits for further snapshot downloads.
    pub(crate) saves: Arc<Semaphore>,
    /// Ends responses that have no end, such as watches.
    pub(crate) stopping: CancellationToken,
    /// Manager that handles requests that muster does not support.
    pub(crate) upstream: Option<Upstream>,
    pub(crate) hung_managers: HungManagers,
}

impl App {
    pub(crate) fn new(
        config: ApiConfig,
        replica: Replica,
        agents: Arc<dyn AgentQueryClient>,
        mut registry: Registry,
    ) -> Result<Self, StartError> {
        let upstream = config.upstream.as_ref().map(Upstream::new).transpose().map_err(StartError::Upstream)?;
        let metrics = Metrics::register(&mut registry, replica.clone());
        Ok(Self {
            audit: Arc::new(AuditReporter::new(replica.clone(), config.audit_file.clone())),
            tokens: Tokens::new(config.settings.token_lifetime),
            key_uses: KeyUses::default(),
            passwords: Passwords::new(config.settings.logins_at_once, config.settings.request_timeout)
                .map_err(StartError::Passwords)?,
            throttle: LoginThrottle::new(LoginLimits {
                per_user: config.settings.failed_logins,
                per_address: config.settings.failed_logins_per_address,
                block: config.settings.login_block,
            }),
            sso: config.oidc.as_ref().map(Provider::new).transpose().map_err(StartError::Oidc)?,
            provider_pace: ProviderPace::default(),
            rate: RateLimit::new(config.settings.requests_per_minute),
            pinned_views: PinnedViews::default(),
            agent_index: Arc::default(),
            watchers: Shares::new(config.settings.max_watchers, config.settings.max_watchers.div_ceil(WATCH_SHARES)),
            replies: Shares::new(REPLY_MEMORY, REPLY_MEMORY / 2),
            saves: Arc::new(Semaphore::new(MAX_CONCURRENT_SNAPSHOTS)),
            stopping: CancellationToken::new(),
            upstream,
            hung_managers: HungManagers::default(),
            config,
            replica,
            agents,
            metrics,
            registry,
            scans: FairQueue::new(scans_at_once(), scans_at_once()),
            remote_requests: FairQueue::new(usize::MAX, REMOTE_REQUESTS_OF_USER),
        })
    }

    pub(crate) fn config(&self) -> &ApiConfig {
        &self.config
    }

    /// Returns the version of the manager on this host. A patch release needs no change of `agents.manager_version`.
    pub(crate) fn manager_version(&self) -> muster_control::AgentVersion {
        let configured = self.config.manager_version;
        let installed = self.config.host.as_ref().and_then(|host| host.manager_version());
        // The gateway would refuse the agents of a newer line.
        installed.filter(|installed| !installed.is_newer_line_than(configured)).unwrap_or(configured)
    }

    pub(crate) fn settings(&self) -> &ApiSettings {
        &self.config.settings
    }

    pub(crate) fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Returns the addresses of the nodes for browsers: those of the configuration, or those that the nodes have
    /// registered.
    pub(crate) fn console_origins(&self) -> Vec<NodeOrigin> {
        if !self.config.settings.console_nodes.is_empty() {
            return self.config.settings.console_nodes.clone();
        }
        let port = self.config.settings.listen.first().map_or(55000, SocketAddr::port);
        let view = self.replica.view();
        view.control.nodes().filter_map(|node| NodeOrigin::of(node.address.as_str(), port)).collect()
    }

    /// Returns a state view with the requested consistency.
    ///
    /// # Errors
    /// If no quorum confirms the read within the request timeout.
    pub(crate) async fn read(&self, consistency: Consistency) -> Result<View, Problem> {
        match consistency {
            Consistency::Stale => Ok(self.replica.view()),
            Consistency::Linearizable | Consistency::Pin | Consistency::Pinned(_) => {
                Ok(self.within(self.replica.read()).await.unwrap_or(Err(ReadError::NoQuorum))?)
            }
        }
    }

    /// Returns the hash of a new password.
    ///
    /// # Errors
    /// If too many other passwords are waiting, so that the hash cannot start within the request timeout.
    pub(crate) async fn hash(&self, password: String) -> Result<ShortText, Problem> {
        self.passwords.hash(PasswordClient::User(current_user::get()), password).await.map_err(Problem::before_change)
    }

    /// Sends a query to an agent and returns its reply.
    ///
    /// # Errors
    /// If the query fails, or if there is no reply within the request timeout.
    pub(crate) async fn query_agent(&self, agent: AgentId, query: ComponentQuery) -> Result<Vec<u8>, AgentQueryError> {
        let deadline = Instant::now() + self.config.settings.request_timeout;
        let _turn = self.remote_turn(deadline).await.ok_or(AgentQueryError::Busy)?;
        self.agents.query(agent, query, deadline).await
    }

    /// Returns the message counts of an agent's connection.
    ///
    /// # Errors
    /// The same as for [`App::query_agent`].
    pub(crate) async fn message_counts(&self, agent: AgentId) -> Result<MessageCounts, AgentQueryError> {
        let deadline = Instant::now() + self.config.settings.request_timeout;
        let _turn = self.remote_turn(deadline).await.ok_or(AgentQueryError::Busy)?;
        self.agents.message_counts(agent, deadline).await
    }

    /// Waits until the user of the request may send another request to an agent or to a node. Returns `None` at the
    /// deadline.
    pub(crate) async fn remote_turn(&self, deadline: Instant) -> Option<Turn> {
        tokio::time::timeout_at(deadline, self.remote_requests.turn(current_user::get())).await.ok()
    }

    /// Runs a function that reads the state of `agents` agents. A large scan does not delay the other connections of
    /// this thread.
    ///
    /// # Errors
    /// Those of `read`, or if the scan cannot start within the request timeout.
    pub(crate) async fn scan<T: Send + 'static>(
        &self,
        view: View,
        agents: usize,
        read: impl FnOnce(&View) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        if agents <= MAX_INLINE_SCAN {
            return read(&view);
        }
        let found = self.scan_in_background(Box::new(move || Ok(Box::new(read(&view)?)))).await?;
        Ok(*found.downcast().expect("the scan has returned this type"))
    }

    /// Runs a scan on a thread that may block. It is not generic, so that the task is compiled once for all scans.
    async fn scan_in_background(&self, read: Box<dyn FnOnce() -> ScanResult + Send>) -> ScanResult {
        let Some(turn) = self.within(self.scans.turn(current_user::get())).await else {
            return Err(Problem::unavailable("too many large reads in progress"));
        };
        let found = tokio::task::spawn_blocking(move || {
            let _turn = turn; // Held until the scan ends, even if the client disconnects.
            read()
        });
        found.await.unwrap_or_else(|error| Err(Problem::internal(&error)))
    }

    /// Returns the index for an [`App::scan`] of `agents` agents, if this scan runs on a thread that may block.
    pub(crate) fn index_for_scan(&self, agents: usize) -> Option<Arc<IndexCache>> {
        (agents > MAX_INLINE_SCAN).then(|| Arc::clone(&self.agent_index))
    }

    /// Returns the cost of hashing files, as a number of agents for [`App::scan`].
    pub(crate) fn bytes_cost(bytes: usize) -> usize {
        bytes / BYTES_LIKE_AN_AGENT
    }

    async fn within<T>(&self, wait: impl Future<Output = T>) -> Option<T> {
        tokio::time::timeout(self.config.settings.request_timeout, wait).await.ok()
    }
}

/// Returns the number of larger scans that may run at the same time: one per core, and at least
/// [`MIN_CONCURRENT_SCANS`].
fn scans_at_once() -> usize {
    std::thread::available_parallelism().map_or(MIN_CONCURRENT_SCANS, |cores| cores.get().max(MIN_CONCURRENT_SCANS))
}
