//! Enrollment of an agent (`docs/internals/agent-protocol.md`, section 1). Agents of version 5.0 or later use another protocol:
//! see [`HttpsEnroller`].

mod https;

use std::fmt;
use std::io;
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use muster_wazuh::v4::enrollment::{EnrollmentResponse, RequestLine};
use muster_wazuh::v4::{ClientKeyLine, InvalidKeyLine};
use muster_wazuh::v5::EnrollmentToken;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::https::HttpsNodes;
use crate::release::Release;
use crate::unverified_tls;
use https::{Applicant, HttpsEnroller};

/// Largest response that agents read, in bytes.
const MAX_ANSWER: usize = 2_048;

/// Error of an enrollment.
#[derive(Debug, thiserror::Error)]
pub enum EnrollError {
    /// TCP or TLS failed, or the attempt took too long.
    #[error("connection to {server} failed")]
    Connection {
        /// Address of the enrollment server.
        server: String,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// The manager closed the connection without a response.
    #[error("{server} closed the connection without a response")]
    NoResponse {
        /// Address of the enrollment server.
        server: String,
    },
    /// The manager returned an error.
    #[error("enrollment refused: {reason}")]
    Refused {
        /// Text of the error, without `ERROR: `.
        reason: String,
    },
    /// The manager refused an agent of version 5.0 or later for good. The agent makes no further attempt until its next
    /// start.
    #[error("enrollment refused permanently: {reason}")]
    Stopped {
        /// Reason.
        reason: String,
    },
    /// An agent of version 5.0 or later needs the listeners of [`Enroller::with_https`], and an earlier one those of
    /// [`Enroller::new`].
    #[error("no server enrolls agents of this version")]
    NoServer,
    /// The manager returned a key that an agent cannot use.
    #[error("the manager returned an invalid key")]
    Unusable(#[from] InvalidKeyLine),
}

impl EnrollError {
    /// Returns whether further attempts are useless.
    pub(crate) fn is_final(&self) -> bool {
        matches!(self, Self::Stopped { .. } | Self::NoServer)
    }
}

/// Enrolls agents at one of several servers. Clones are cheap.
#[derive(Clone)]
pub struct Enroller {
    /// `host:port` of each enrollment server for agents before version 5.0. They are used in turn.
    servers: Vec<String>,
    /// Client for later agents.
    https: Option<HttpsEnroller>,
    password: Option<String>,
    /// Versions of the agents, assigned in turn.
    releases: Vec<Release>,
    groups: Option<String>,
    /// Address to register. With `None`, the server decides.
    address: Option<&'static str>,
    /// Timeout for one attempt.
    attempt_timeout: Duration,
    /// Delay after the first failed attempt. It grows by the same time after each further one.
    retry: Duration,
    attempts: usize,
    tls: TlsConnector,
}

impl fmt::Debug for Enroller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Enroller").field("servers", &self.servers).finish_non_exhaustive()
    }
}

impl Enroller {
    /// Creates a client for these servers, without a password. It makes up to six attempts, with delays of 1 s, 2 s and
    /// so on.
    ///
    /// # Panics
    /// Panics if there are no servers.
    pub fn new(servers: Vec<String>) -> Self {
        assert!(!servers.is_empty(), "an agent needs a server to enroll at");
        Self::of(servers)
    }

    /// Creates a client for agents of version 5.0 or later only, like [`Enroller::with_https`].
    pub fn over_https(nodes: HttpsNodes, token: Option<EnrollmentToken>) -> Self {
        Self::of(Vec::new()).with_https(nodes, token).with_releases(vec![Release::FIRST_HTTPS])
    }

    fn of(servers: Vec<String>) -> Self {
        Self {
            servers,
            https: None,
            password: None,
            releases: vec![Release::LATEST],
            groups: None,
            address: None,
            attempt_timeout: Duration::from_secs(60),
            retry: Duration::from_secs(1),
            attempts: 6,
            tls: TlsConnector::from(unverified_tls::unverified()),
        }
    }

    /// Sets the listeners for agents of version 5.0 or later. They enroll with the token, or else with the password. There
    /// are at least nine attempts in 36 s, because a cluster continues a registration whose response was lost after 30 s.
    #[must_use]
    pub fn with_https(mut self, nodes: HttpsNodes, token: Option<EnrollmentToken>) -> Self {
        self.https = Some(HttpsEnroller::new(nodes, token));
        self.attempts = self.attempts.max(9);
        self
    }

    /// Sets the password. An empty text means no password, as in an empty environment variable.
    #[must_use]
    pub fn with_password(mut self, password: Option<String>) -> Self {
        self.password = password.filter(|password| !password.is_empty());
        self
    }

    /// Sets the versions of the agents, which are assigned in turn.
    ///
    /// # Panics
    /// Panics if there are no versions.
    #[must_use]
    pub fn with_releases(mut self, releases: Vec<Release>) -> Self {
        assert!(!releases.is_empty(), "an agent has a version");
        self.releases = releases;
        self
    }

    /// Requests these groups, comma separated.
    #[must_use]
    pub fn with_groups(mut self, groups: Option<String>) -> Self {
        self.groups = groups;
        self
    }

    /// Registers agents before version 5.0 for any address, also if the server has `use_source_ip`.
    #[must_use]
    pub(crate) fn with_any_address(mut self) -> Self {
        self.address = Some("any");
        self
    }

    /// Sets the number of attempts, and the delay after the first one.
    #[must_use]
    pub fn with_attempts(mut self, attempts: usize, retry: Duration) -> Self {
        self.attempts = attempts.max(1);
        self.retry = retry;
        self
    }

    /// Enrolls the agent with this index. The first attempt uses the server with this index, further attempts the next
    /// ones.
    ///
    /// # Errors
    /// Returns the error of the last attempt.
    pub async fn enroll(&self, name: &str, index: usize) -> Result<ClientKeyLine, EnrollError> {
        let release = self.releases[index % self.releases.len()];
        let mut attempt = 0;
        loop {
            let result = self.enroll_once(name, None, release, index + attempt).await;
            attempt += 1;
            match result {
                Err(error) if attempt < self.attempts && !error.is_final() => {
                    tracing::debug!(name, %error, attempt, "enrollment failed");
                    tokio::time::sleep(self.retry * attempt as u32).await;
                }
                done => return done,
            }
        }
    }

    /// Requests a new key for an enrolled agent from the server with this index, in a single attempt.
    ///
    /// # Errors
    /// Returns the error of the attempt.
    pub async fn renew(
        &self,
        identity: &ClientKeyLine,
        release: Release,
        server: usize,
    ) -> Result<ClientKeyLine, EnrollError> {
        self.enroll_once(identity.name.as_str(), Some(identity), release, server).await
    }

    /// Enrolls many agents at all servers, `parallel` at a time. Results arrive in the order of completion.
    pub fn enroll_all(
        &self,
        names: impl IntoIterator<Item = String>,
        parallel: usize,
    ) -> impl Stream<Item = Result<ClientKeyLine, EnrollError>> {
        let tasks = names.into_iter().enumerate().map(move |(index, name)| {
            let enroller = self.clone();
            // Each agent has its own task, so that the TLS handshakes use all cores.
            tokio::spawn(async move { enroller.enroll(&name, index).await })
        });
        stream::iter(tasks)
            .buffer_unordered(parallel.max(1))
            .map(|ended| ended.expect("enrolling neither panics nor is aborted"))
    }

    /// Makes one attempt at the server with this index. `identity` is the current one of the agent.
    async fn enroll_once(
        &self,
        name: &str,
        identity: Option<&ClientKeyLine>,
        release: Release,
        server: usize,
    ) -> Result<ClientKeyLine, EnrollError> {
        let (version, hash) = (release.enrollment_version(), identity.map(ClientKeyLine::hash));
        let (password, groups) = (self.password.as_deref(), self.groups.as_deref());
        if release.uses_https() {
            let https = self.https.as_ref().ok_or(EnrollError::NoServer)?;
            let version = version.as_deref().unwrap_or_default();
            return https.enroll(Applicant { name, version, groups, password, identity }, server).await;
        }
        let server = self.servers.get(server % self.servers.len().max(1)).ok_or(EnrollError::NoServer)?;
        let line = RequestLine {
            password,
            name,
            version: version.as_deref(),
            groups,
            address: self.address,
            key_hash: hash.as_deref().filter(|_| release.sends_key_hash()),
        };
        let failed = |source| EnrollError::Connection { server: server.clone(), source };
        let response = tokio::time::timeout(self.attempt_timeout, self.send_request(&line, server));
        match response.await.map_err(|elapsed| failed(elapsed.into()))?.map_err(failed)? {
            Some(response) => match response? {
                EnrollmentResponse::Enrolled(identity) => Ok(identity),
                EnrollmentResponse::Refused(reason) => Err(EnrollError::Refused { reason }),
            },
            None => Err(EnrollError::NoResponse { server: server.clone() }),
        }
    }

    async fn send_request(
        &self,
        line: &RequestLine<'_>,
        server: &str,
    ) -> io::Result<Option<Result<EnrollmentResponse, InvalidKeyLine>>> {
        let socket = TcpStream::connect(server).await?;
        // Without TCP_NODELAY, the request would wait up to 40 ms for the ack of the handshake.
        socket.set_nodelay(true)?;
        // TLS requires a server name. It is neither sent nor checked.
        let unsent = ServerName::try_from("manager").expect("a word is a valid name");
        let mut tls = self.tls.connect(unsent, socket).await?;
        tls.write_all(line.to_string().as_bytes()).await?;
        tls.flush().await?;
        let mut record = [0; MAX_ANSWER];
        loop {
            let length = match tls.read(&mut record).await {
                // Managers may close the connection without close_notify.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => 0,
                other => other?,
            };
            if length == 0 {
                return Ok(None);
            }
            // Like real agents, parse the result of each read, and skip anything that is not a response.
            if let Some(response) = EnrollmentResponse::parse(&record[..length]).transpose() {
                return Ok(Some(response));
            }
        }
    }
}
