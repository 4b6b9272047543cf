//! A real node for the tests: a replica with a temporary data directory, and the API on a loopback address.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

use argon2::password_hash::PasswordHasher;
use argon2::password_hash::phc::PasswordHash;
use argon2::{Argon2, Params};
use muster_control::{
    AgentId, AgentInfo, Change, CloseCause, CloseSession, CloseSessions, EnrollAgent, EnrollAgents, EnrollmentOutcome,
    Epoch, FeatureLevel, Generation, InitializeCluster, LivenessUpdate, Millis, NewUser, NodeId, NodeSystem,
    OpenSession, OpenSessions, OperatingSystem, Outcome, RecordLiveness, RenewLease, SecurityChange, SessionOutcome,
    Shared, ShortText, Timestamp,
};
use muster_http::{
    AgentQueryClient, AgentQueryError, AgentReplyFuture, Api, ApiConfig, ApiSettings, ComponentQuery, TlsIdentity,
    generate_signing_key,
};
use muster_raft::{Replica, View};
use muster_test_support::timings::{DEADLINE, poll_interval};
use prometheus_client::registry::Registry;
use reqwest::{Client, Method, RequestBuilder, StatusCode};
use serde_json::Value;
use tempfile::TempDir;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;

use crate::support::openapi_conformance;
use crate::support::replicas::Replicas;

/// Name and password of the user in most tests.
pub(crate) const USER: (&str, &str) = ("wazuh", "Secret.Password.1");

/// Timeout for every wait in a test. While other tests use the processor, short operations can take seconds.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Password hash of both users. It has the lowest cost, because each test process computes it and logs in.
static HASH: LazyLock<ShortText> = LazyLock::new(|| {
    let cheap = Argon2::from(Params::new(Params::MIN_M_COST, 1, 1, None).unwrap());
    let hash: PasswordHash = cheap.hash_password(USER.1.as_bytes()).unwrap();
    ShortText::truncated(&hash.to_string())
});

/// One node of a cluster, either leader or follower, and a client with a token.
pub(crate) struct Server {
    pub(crate) api: Option<Api>,
    replicas: Replicas,
    /// Replies of the agents.
    pub(crate) agents: Arc<ScriptedAgents>,
    pub(crate) client: Client,
    pub(crate) address: SocketAddr,
    pub(crate) token: String,
    certificate_pem: String,
    dir: TempDir,
}

/// Response to a request.
#[derive(Debug)]
pub(crate) struct ApiResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) text: String,
}

impl ApiResponse {
    /// Sends a request and returns the response. Fails if the response does not match the OpenAPI document.
    pub(crate) async fn of(request: RequestBuilder) -> Self {
        let (client, request) = request.build_split();
        let request = request.unwrap();
        let copy = request.try_clone();
        let response = client.execute(request).await.unwrap();
        let status = response.status();
        let text = |value: &reqwest::header::HeaderValue| value.to_str().unwrap().to_owned();
        let headers = response.headers().iter().map(|(name, value)| (name.to_string(), text(value))).collect();
        let response = Self { status, headers, text: response.text().await.unwrap() };
        let Some(copy) = copy else { return response };
        // Runs outside the thread that the node uses.
        let checked = tokio::task::spawn_blocking(move || {
            openapi_conformance::check(&copy, &response);
            response
        });
        checked.await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }

    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }

    /// Returns the items of the response, such as ids of agents.
    #[track_caller]
    pub(crate) fn items(&self) -> Vec<Value> {
        self.json()["data"]["affected_items"].as_array().unwrap_or_else(|| panic!("{self:?}")).clone()
    }

    /// Returns the error codes and ids of the failed items.
    #[track_caller]
    pub(crate) fn failed(&self) -> Vec<(u64, Vec<String>)> {
        let json = self.json();
        let group = |group: &Value| {
            let ids = group["id"].as_array().unwrap().iter().map(|id| id.as_str().unwrap().to_owned()).collect();
            (group["error"]["code"].as_u64().unwrap(), ids)
        };
        json["data"]["failed_items"].as_array().unwrap_or_else(|| panic!("{self:?}")).iter().map(group).collect()
    }

    #[track_caller]
    pub(crate) fn error(&self) -> u64 {
        self.json()["error"].as_u64().unwrap_or_else(|| panic!("{self:?}"))
    }
}

/// Agents with a scripted reply. Stores the agent requests.
#[derive(Default)]
pub(crate) struct ScriptedAgents {
    /// Replies in order. The last one stays.
    replies: Mutex<Vec<Result<Vec<u8>, AgentQueryError>>>,
    queries: Mutex<Vec<(AgentId, ComponentQuery)>>,
}

impl ScriptedAgents {
    /// Sets the reply to all further requests.
    pub(crate) fn set_reply(&self, reply: Result<&str, AgentQueryError>) {
        *self.replies.lock().unwrap() = vec![reply.map(|text| text.as_bytes().to_vec())];
    }

    /// Sets the replies to the next requests.
    pub(crate) fn set_replies(&self, replies: &[&str]) {
        *self.replies.lock().unwrap() = replies.iter().map(|text| Ok(text.as_bytes().to_vec())).collect();
    }

    /// Returns the requests since the last call.
    pub(crate) fn queries(&self) -> Vec<(AgentId, ComponentQuery)> {
        std::mem::take(&mut *self.queries.lock().unwrap())
    }
}

impl AgentQueryClient for ScriptedAgents {
    fn query(&self, agent: AgentId, component_query: ComponentQuery, _: tokio::time::Instant) -> AgentReplyFuture<'_> {
        self.queries.lock().unwrap().push((agent, component_query));
        let mut replies = self.replies.lock().unwrap();
        let reply = if replies.len() > 1 { Some(replies.remove(0)) } else { replies.first().cloned() };
        Box::pin(async { reply.unwrap_or(Err(AgentQueryError::NotInTime)) })
    }

    fn message_counts(&self, _: AgentId, _: tokio::time::Instant) -> AgentReplyFuture<'_, muster_http::MessageCounts> {
        let by_kind = [("event", 7), ("started", 1), ("keepalive", 3), ("startup", 1), ("ack", 4)];
        let by_kind = by_kind.into_iter().map(|(kind, count)| (kind.to_owned(), count)).collect();
        Box::pin(async { Ok(muster_http::MessageCounts { by_kind, ..Default::default() }) })
    }
}

/// Returns a client that accepts the generated certificate.
pub(crate) fn client() -> Client {
    client_of(None)
}

/// Returns a client that connects from another loopback address.
pub(crate) fn client_at(address: Ipv4Addr) -> Client {
    client_of(Some(address.into()))
}

fn client_of(address: Option<IpAddr>) -> Client {
    muster_net::install_crypto_provider();
    let builder = Client::builder().danger_accept_invalid_certs(true).no_proxy();
    builder.local_address(address).build().unwrap()
}

/// Returns a configuration with limits that no test reaches.
pub(crate) fn config() -> ApiConfig {
    let listen = vec!["127.0.0.1:0".parse().unwrap()];
    ApiConfig {
        settings: ApiSettings {
            listen,
            request_timeout: DEADLINE,
            requests_per_minute: 0,
            failed_logins: 0,
            ..ApiSettings::default()
        },
        node_name: "node01".parse().unwrap(),
        cluster_name: "wazuh".to_owned(),
        manager_version: "4.14.7".parse().unwrap(),
        problem_limits: Default::default(),
        oidc: None,
        upstream: None,
        manager: Default::default(),
        log: Default::default(),
        restart_handler: Arc::new(tokio_util::sync::CancellationToken::new()),
        enrollment_lines: Default::default(),
        packages: None,
        scans: None,
        join_signer: None,
        host: None,
        audit_file: None,
    }
}

/// Returns [`config`] with other settings.
pub(crate) fn config_with(change: impl FnOnce(&mut ApiSettings)) -> ApiConfig {
    let mut config = config();
    change(&mut config.settings);
    config
}

impl Server {
    /// Starts `node01`, one of the two nodes of an initialized cluster. The other one is `node02`.
    pub(crate) async fn start() -> Self {
        Self::start_with(config()).await
    }

    pub(crate) async fn start_with(config: ApiConfig) -> Self {
        Self::quiet(config).await
    }

    /// Starts a node, and waits until the cluster makes no more changes on its own. Then each group has an
    /// `agent.conf`.
    pub(crate) async fn quiet(config: ApiConfig) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let replicas = Replicas::start(dir.path()).await;
        Self::of(config, replicas, dir).await.initialized().await
    }

    /// Starts a node with the permissions of Wazuh instead of the strict ones.
    pub(crate) async fn with_permissions_of_wazuh() -> Self {
        let server = Self::quiet(config()).await;
        let off = Change::Security(SecurityChange::SetStrictPermissions(false));
        assert_eq!(server.propose(off).await, Outcome::Done);
        server
    }

    /// Starts the only member of a cluster, for requests to the leader that are not in the log. In other tests, the
    /// second node does not reply to them.
    pub(crate) async fn alone(config: ApiConfig) -> Self {
        Self::uninitialized(config, 1).await.initialized().await
    }

    /// Initializes the cluster, waits until it has the newest feature level, and logs in.
    async fn initialized(self) -> Self {
        self.initialized_with(&[1, 2]).await
    }

    /// Like [`Server::initialized`], with leases for only these nodes.
    pub(crate) async fn initialized_with(mut self, nodes: &[u64]) -> Self {
        let user = |name: &str| NewUser { name: name.parse().unwrap(), password_hash: HASH.clone() };
        let found = InitializeCluster {
            users: vec![user(USER.0), user("other")],
            signing_key: generate_signing_key().unwrap(),
        };
        assert_eq!(self.propose(Change::InitializeCluster(found)).await, Outcome::Done);
        for node in nodes {
            self.lease(*node).await;
        }
        let is_raised = async || self.view().await.control.feature_level() == FeatureLevel::NEWEST;
        eventually("all members are known to run this version", is_raised).await;
        self.token = self.log_in(USER.0).await;
        self
    }

    /// Starts a node of an uninitialized cluster with this number of members. The other members do not run.
    pub(crate) async fn uninitialized(config: ApiConfig, members: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let replicas = Replicas::one_of(members, dir.path()).await;
        Self::of(config, replicas, dir).await
    }

    async fn of(config: ApiConfig, replicas: Replicas, dir: TempDir) -> Self {
        let identity = TlsIdentity::self_signed(vec!["localhost".into()]).unwrap();
        let agents = Arc::<ScriptedAgents>::default();
        let replica = replicas.local.clone();
        let api = Api::start(config, replica, agents.clone(), &identity.load().unwrap(), Registry::default()).unwrap();
        let address = api.addresses().next().unwrap();
        Self {
            api: Some(api),
            replicas,
            agents,
            client: client(),
            address,
            token: String::new(),
            certificate_pem: identity.certificate_pem,
            dir,
        }
    }

    /// Starts the API of `node02`.
    pub(crate) async fn start_other(&self, config: ApiConfig) -> Api {
        let config = ApiConfig { node_name: "node02".parse().unwrap(), ..config };
        let identity = TlsIdentity::self_signed(vec!["localhost".into()]).unwrap();
        let replica = self.replicas.other.clone().expect("the cluster has two nodes");
        Api::start(config, replica, self.agents.clone(), &identity.load().unwrap(), Registry::default()).unwrap()
    }

    /// Returns the replica of this node.
    pub(crate) fn replica(&self) -> &Replica {
        &self.replicas.local
    }

    /// Checks whether this node is the leader.
    pub(crate) fn leads(&self) -> bool {
        self.replicas.local_leads()
    }

    /// Returns a linearizable view of the state. The applied state of this node can be older.
    pub(crate) async fn view(&self) -> View {
        self.replica().read().await.unwrap()
    }

    pub(crate) async fn propose(&self, change: Change) -> Outcome {
        self.replica().propose(change).await.unwrap().outcome
    }

    async fn lease(&self, node: u64) {
        let AgentInfo { os, uname, .. } = agent_info("");
        let renew = RenewLease {
            node: NodeId::new(node),
            name: format!("node0{node}").parse().unwrap(),
            generation: Generation::new(1),
            lease: Millis::from_secs(3600),
            address: "127.0.0.1".parse().unwrap(),
            version: "0.1.0".parse().unwrap(),
            system: Some(Shared::new(NodeSystem { os: (*os).clone(), uname })),
            responses: None,
            events: None,
        };
        assert_eq!(self.propose(Change::RenewLease(renew)).await, Outcome::Done);
    }

    /// Stops the server. The process must not exit while RocksDB works in the background, so the replica is dropped. An
    /// orderly stop would first transfer the leadership.
    pub(crate) async fn stop(mut self) {
        if let Some(api) = self.api.take() {
            api.stop(Duration::from_millis(500)).await;
        }
    }

    /// Returns a temporary directory that is removed with the server.
    pub(crate) fn directory(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the certificate of the API.
    pub(crate) fn certificate(&self) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(self.certificate_pem.as_bytes()).unwrap()
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("https://{}{path}", self.address)
    }

    /// Returns a request without a token.
    pub(crate) fn bare(&self, method: &str, path: &str) -> RequestBuilder {
        self.client.request(Method::from_bytes(method.as_bytes()).unwrap(), self.url(path))
    }

    /// Returns a request with the token.
    pub(crate) fn request(&self, method: &str, path: &str) -> RequestBuilder {
        self.bare(method, path).bearer_auth(&self.token)
    }

    /// Sends a request with the token. `line` contains the method and the path.
    pub(crate) async fn send(&self, line: &str) -> ApiResponse {
        let (method, path) = line.split_once(' ').unwrap();
        ApiResponse::of(self.request(method, path)).await
    }

    pub(crate) async fn send_json(&self, line: &str, body: Value) -> ApiResponse {
        let (method, path) = line.split_once(' ').unwrap();
        ApiResponse::of(self.request(method, path).json(&body)).await
    }

    pub(crate) async fn log_in(&self, user: &str) -> String {
        let request = self.bare("POST", "/security/user/authenticate?raw=true").basic_auth(user, Some(USER.1));
        let response = ApiResponse::of(request).await;
        assert_eq!(response.status, 200, "{response:?}");
        response.text
    }

    /// Registers an agent that has never connected.
    pub(crate) async fn never_connected(&self, name: &str) -> AgentId {
        let response = self.send_json("POST /agents", serde_json::json!({"name": name})).await;
        assert_eq!(response.status, 200, "{response:?}");
        response.json()["data"]["id"].as_str().unwrap().parse().unwrap()
    }

    /// Opens a session. If `spoke` is true, the agent has sent a message after the ack and is active.
    pub(crate) async fn open(&self, agent: AgentId, node: u64, spoke: bool) -> Epoch {
        let peer = "127.0.0.9:40000".parse().unwrap();
        let session =
            OpenSession { agent, peer, version: None, was_heard: spoke, resume: None, startup_at: None, counter: None };
        let open = OpenSessions { node: NodeId::new(node), generation: Generation::new(1), sessions: vec![session] };
        match self.propose(Change::OpenSessions(open)).await {
            Outcome::Sessions(replies) => match replies[..] {
                [SessionOutcome::Opened(epoch)] => epoch,
                _ => panic!("{replies:?}"),
            },
            other => panic!("{other:?}"),
        }
    }

    /// Registers an agent that is active on a node and has reported no version.
    pub(crate) async fn silent(&self, name: &str, node: u64) -> AgentId {
        let agent = self.never_connected(name).await;
        let epoch = self.open(agent, node, true).await;
        let uname = Some(ShortText::truncated("Linux"));
        self.send_agent_info(agent, epoch, AgentInfo { uname, ..AgentInfo::default() }).await;
        agent
    }

    /// Lets a connected agent report the checksum of its current files.
    pub(crate) async fn sync(&self, agent: AgentId) {
        let control = self.view().await.control;
        let record = control.agents().get(agent).unwrap();
        let Some(bundle) = control.bundle(&record.groups) else { return };
        let merged_sum = Some(ShortText::truncated(bundle.checksum().as_str()));
        self.send_agent_info(agent, record.epoch, AgentInfo { merged_sum, ..record.info.to_info() }).await;
    }

    /// Registers an agent that is active on a node and has reported its agent info and the current files.
    pub(crate) async fn active(&self, name: &str, node: u64, version: &str) -> AgentId {
        let agent = self.never_connected(name).await;
        let epoch = self.open(agent, node, true).await;
        self.send_agent_info(agent, epoch, agent_info(version)).await;
        self.sync(agent).await;
        agent
    }

    pub(crate) async fn send_agent_info(&self, agent: AgentId, epoch: Epoch, info: AgentInfo) {
        // Earlier than each session, whatever the date is. A time in the future would count as the current time.
        let keepalive_at = Some(Timestamp::from_secs(1_700_000_000));
        let liveness = LivenessUpdate { agent, epoch, keepalive_at, info: Some(info), withholds: None };
        let outcome =
            self.propose(Change::RecordLiveness(RecordLiveness { updates: vec![liveness], refused: None })).await;
        assert!(matches!(&outcome, Outcome::Agents(result) if result.refused.is_empty()), "{outcome:?}");
    }

    /// Registers `count` active agents on node 1, in two changes. Returns their number.
    pub(crate) async fn many(&self, count: u32, version: &str) -> usize {
        let key: muster_control::ClientKey = "0f".repeat(32).parse().unwrap();
        let enroll = |number: u32| EnrollAgent::new(format!("many-{number}").parse().unwrap(), key.clone());
        let enrollments = (0..count).map(enroll).collect();
        let outcome = self.propose(Change::EnrollAgents(EnrollAgents { enrollments })).await;
        let Outcome::Enrollments(replies) = outcome else { panic!("{outcome:?}") };
        let open = |result: EnrollmentOutcome| {
            let EnrollmentOutcome::Enrolled(enrolled) = result else { panic!("{result:?}") };
            OpenSession {
                agent: enrolled.agent,
                peer: "127.0.0.9:40000".parse().unwrap(),
                version: Some(ShortText::truncated(version)),
                was_heard: true,
                resume: None,
                startup_at: None,
                counter: None,
            }
        };
        let sessions: Vec<OpenSession> = replies.into_iter().map(open).collect();
        let opened = sessions.len();
        let (node, generation) = (NodeId::new(1), Generation::new(1));
        self.propose(Change::OpenSessions(OpenSessions { node, generation, sessions })).await;
        opened
    }

    /// Registers a disconnected agent.
    pub(crate) async fn disconnected(&self, name: &str, node: u64) -> AgentId {
        let agent = self.never_connected(name).await;
        let epoch = self.open(agent, node, true).await;
        self.send_agent_info(agent, epoch, agent_info("Wazuh v4.14.7")).await;
        self.sync(agent).await;
        let close = CloseSession { agent, epoch, cause: CloseCause::Shutdown, keepalive_at: None };
        self.propose(Change::CloseSessions(CloseSessions { closes: vec![close] })).await;
        agent
    }

    pub(crate) async fn group(&self, name: &str) {
        let response = self.send_json("POST /groups", serde_json::json!({"group_id": name})).await;
        assert_eq!(response.status, 200, "{response:?}");
    }

    pub(crate) async fn assign(&self, agent: AgentId, group: &str) {
        let response = self.send(&format!("PUT /agents/{agent}/group/{group}")).await;
        assert_eq!(response.error(), 0, "{response:?}");
    }
}

/// Returns the agent info of a test agent.
pub(crate) fn agent_info(version: &str) -> AgentInfo {
    let label = |text: &str| Some(ShortText::truncated(text));
    AgentInfo {
        version: label(version),
        os: Shared::new(OperatingSystem {
            name: label("Debian GNU/Linux"),
            version: label("12"),
            major: label("12"),
            minor: None,
            codename: label("bookworm"),
            build: None,
            platform: label("debian"),
            arch: label("x86_64"),
        }),
        config_sum: label("ab73af41699f13fdd81903b5f23d8d00"),
        merged_sum: label("10fcdb12884b974f6e432794b6a7383f"),
        address: label("127.0.0.1"),
        labels: None,
        uname: label("Linux |host |6.1"),
        refused_files: None,
        profile: None,
    }
}

/// Waits until a condition is true. Fails after [`WAIT_TIMEOUT`].
pub(crate) async fn eventually(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let began = Instant::now();
    while !condition().await {
        assert!(began.elapsed() < WAIT_TIMEOUT, "not within {WAIT_TIMEOUT:?}: {what}");
        tokio::time::sleep(poll_interval(began.elapsed())).await;
    }
}
