//! Gives agents their identities (`docs/internals/agent-protocol-5.md`, section 2).

use std::net::IpAddr;
use std::time::Duration;

use hyper::HeaderMap;
use muster_control::{
    AddressPattern, AgentId, Change, ClientKey, EnrollAgent, EnrollHttpsAgent, EnrollmentCredential, EnrollmentOutcome,
    EnrollmentTokenRefusal, FeatureLevel, Outcome, ReenrollmentSecret, Refusal, ShortText, wire_address,
};
use muster_net::{CertificateFault, LogThrottle, is_for_address};
use muster_raft::{Replica, SharedReads, View};
use muster_wazuh::v5::{
    AuthError, Credential, EnrollmentBearer, EnrollmentError, EnrollmentKey, EnrollmentRequest, Identity, RequestError,
};
use ring::rand::{SecureRandom, SystemRandom};
use tokio::time::{Instant, timeout};
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};

use crate::limits::RefusalThrottle;
use crate::replaced_agents;
use crate::v5::authentication::bearer_token;
use crate::v5::config::{EnrollmentRules, HttpsGatewayConfig, NEWEST_AGENT};

/// Shortest interval between two log messages about refused agents.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Registers agents.
pub(crate) struct Registrar {
    replica: Replica,
    reads: SharedReads,
    read_within: Duration,
    rules: EnrollmentRules,
    refusals: LogThrottle,
    refused_certificates: RefusalThrottle,
    random: SystemRandom,
}

/// Permission to enroll one agent.
pub(crate) struct Admission {
    credential: EnrollmentCredential,
    /// State with which the credential was checked.
    view: View,
    peer: IpAddr,
}

/// Reason why an agent gets no identity.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum EnrollmentRefusal {
    /// The request cannot be read, or the node has no majority.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The agent did not prove that it may enroll.
    #[error(transparent)]
    Credential(#[from] AuthError),
    /// The agent may enroll, but not like this or not now.
    #[error(transparent)]
    Enrollment(#[from] EnrollmentError),
}

impl Registrar {
    /// Creates an instance that proposes to `replica`.
    pub(crate) fn new(replica: Replica, config: &HttpsGatewayConfig) -> Self {
        let rules = config.enrollment.clone();
        Self {
            reads: SharedReads::new(replica.clone()),
            replica,
            read_within: config.read_within,
            rules,
            refusals: LogThrottle::new(LOG_INTERVAL),
            refused_certificates: RefusalThrottle::default(),
            random: SystemRandom::new(),
        }
    }

    /// Checks what the agent at `peer` enrolls with. `certificates` is the chain that it sent in the TLS handshake.
    ///
    /// # Errors
    /// The refusal for the agent.
    pub(crate) async fn admit(
        &self,
        headers: &HeaderMap,
        peer: IpAddr,
        certificates: &[CertificateDer<'_>],
    ) -> Result<Admission, EnrollmentRefusal> {
        if self.rules.limits.guesses.are_too_many(peer, Instant::now()) {
            return Err(EnrollmentError::TooMany.into());
        }
        // Before the password, so that a machine without a certificate cannot guess it.
        if !has_own_credential(headers) {
            self.check_certificate(peer, certificates).map_err(|fault| self.refuse_certificate(peer, fault))?;
        }
        let Ok(Ok(view)) = timeout(self.read_within, self.reads.view()).await else {
            return Err(RequestError::Unavailable.into());
        };
        let credential = self.credential(headers, &view).inspect_err(|error| {
            if *error == EnrollmentRefusal::Credential(AuthError::InvalidSignature) {
                self.rules.limits.guesses.add(peer, Instant::now());
            }
            self.log(None, peer, error);
        })?;
        Ok(Admission { credential, view, peer })
    }

    fn check_certificate(&self, peer: IpAddr, chain: &[CertificateDer<'_>]) -> Result<(), CertificateFault> {
        let Some(verifier) = &self.rules.verifier else { return Ok(()) };
        verifier.get().verify(chain, UnixTime::now())?;
        let is_for_peer = || chain.first().is_some_and(|certificate| is_for_address(certificate, peer));
        if !self.rules.verify_host || is_for_peer() { Ok(()) } else { Err(CertificateFault::OtherAddress) }
    }

    /// Logs a refused certificate, and returns the error for the agent.
    fn refuse_certificate(&self, peer: IpAddr, fault: CertificateFault) -> EnrollmentError {
        if let Some(suppressed) = self.refused_certificates.pass_agent(fault.reason(), peer) {
            tracing::warn!(address = %peer, reason = fault.reason(), suppressed, "enrollment refused");
        }
        EnrollmentError::NoCertificate
    }

    /// Returns the key of the password that agents need.
    fn password(&self, view: &View) -> Result<Option<EnrollmentKey>, EnrollmentError> {
        if !self.rules.uses_cluster_password {
            return Ok(self.rules.password.clone());
        }
        let access = view.control.enrollment_access().ok_or(EnrollmentError::Unavailable)?;
        Ok(access.password().map(EnrollmentKey::of_password))
    }

    fn credential(&self, headers: &HeaderMap, view: &View) -> Result<EnrollmentCredential, EnrollmentRefusal> {
        let Some(token) = bearer_token(headers) else {
            let needs_none = self.password(view)?.is_none();
            return if needs_none { Ok(EnrollmentCredential::Password) } else { Err(AuthError::InvalidRequest.into()) };
        };
        let bearer = EnrollmentBearer::parse(token)?;
        let now = self.replica.now().as_secs();
        match bearer.credential() {
            Credential::Password => {
                // Without a password for the cluster, any password is accepted.
                self.password(view)?.map_or(Ok(()), |password| bearer.verify(&password, now))?;
                Ok(EnrollmentCredential::Password)
            }
            Credential::ReEnrollment(agent) => {
                let secret = verify_secret(&bearer, agent, view, now)?;
                Ok(EnrollmentCredential::Secret(agent, Some(secret)))
            }
            Credential::Token(id) => {
                let token = view.control.enrollment_token(id).ok_or(AuthError::TokenUnknown)?;
                bearer.verify(&EnrollmentKey::of_token(token.secret.as_bytes()), now)?;
                match token.check(self.replica.now()) {
                    Err(EnrollmentTokenRefusal::Expired) => Err(AuthError::TokenExpired.into()),
                    Err(EnrollmentTokenRefusal::Revoked) => Err(AuthError::TokenRevoked.into()),
                    // The log decides whether a request is a further use.
                    _ => Ok(EnrollmentCredential::Token(id)),
                }
            }
        }
    }

    /// Registers the agent with this decoded request, or replaces its key. It commits the identity before it returns it.
    ///
    /// # Errors
    /// The refusal for the agent.
    pub(crate) async fn enroll(&self, admission: &Admission, body: &[u8]) -> Result<Identity, EnrollmentRefusal> {
        let request = EnrollmentRequest::parse(body, admission.peer)?;
        let name = request.name.clone();
        let identity = self.register(admission, request).await.map_err(EnrollmentRefusal::from);
        identity.inspect_err(|error| self.log(Some(name.as_str()), admission.peer, error))
    }

    async fn register(&self, admission: &Admission, request: EnrollmentRequest) -> Result<Identity, EnrollmentError> {
        if request.version.is_newer_line_than(NEWEST_AGENT) {
            return Err(EnrollmentError::TooNew);
        }
        if !self.rules.limits.enrollments.take(admission.peer, Instant::now()) {
            return Err(EnrollmentError::TooMany);
        }
        let identity = self.commit(admission, request).await;
        if identity.is_err() {
            self.rules.limits.enrollments.give_back(admission.peer);
        }
        identity
    }

    async fn commit(&self, admission: &Admission, request: EnrollmentRequest) -> Result<Identity, EnrollmentError> {
        let Admission { credential, view, peer } = admission;
        let (key, secret) = (self.random_key()?, self.random_bytes()?);
        let address = match request.address {
            AddressPattern::Any if self.rules.use_source_ip => (*peer).into(),
            address => address,
        };
        let is_anonymous = *credential == EnrollmentCredential::Password
            && self.rules.verifier.is_none()
            && self.password(view)?.is_none();
        let enroll = EnrollAgent {
            name: request.name.clone(),
            key: key.clone(),
            address: address.to_string().parse().map_err(|_| EnrollmentError::InvalidAddress)?,
            groups: request.groups,
            registered_from: Some(ShortText::truncated(&wire_address(*peer))),
            force: self.rules.force.clone(),
            key_hash: request.key_hash.as_deref().map(ShortText::truncated),
            requested_at: Some(view.index),
            id: None,
            keeps_registration: self.rules.reenroll_with_key.then_some(true),
            is_anonymous: (is_anonymous && view.control.feature_level() >= FeatureLevel::V0_8).then_some(true),
        };
        let request_name = request.name;
        let change = EnrollHttpsAgent { enroll, secret: ReenrollmentSecret::new(secret), credential: *credential };
        // A refused request costs a log entry too, and does not count for the limit of new agents.
        if let Some(refusal) = view.control.https_enrollment_refusal(&change)
            && !self.rules.limits.refusals.take(*peer, Instant::now())
        {
            return Err(error_for(refusal));
        }
        let proposed = self.replica.propose(Change::EnrollHttpsAgent(change)).await;
        // After an unknown outcome, the agent asks again and continues the registration.
        let outcome = proposed.map_err(|_| EnrollmentError::Unavailable)?.outcome;
        let result = if let Outcome::Enrollments(results) = outcome { results.into_iter().next() } else { None };
        let id = match result.ok_or(EnrollmentError::Unavailable)? {
            EnrollmentOutcome::Enrolled(enrolled) | EnrollmentOutcome::Continued(enrolled) => {
                replaced_agents::log(&view.control, &enrolled, &request_name, *peer);
                enrolled.agent
            }
            EnrollmentOutcome::Refused(refusal) => return Err(error_for(refusal)),
        };
        // An agent with a secret keeps its name and address, which have not changed since they were read.
        let record = view.control.agents().get(id).filter(|_| matches!(credential, EnrollmentCredential::Secret(..)));
        let (name, address) = match record {
            Some(record) => (record.own_name().clone(), record.address.as_str().parse().unwrap_or(AddressPattern::Any)),
            None => (request_name, address),
        };
        Ok(Identity { id, name, address, key, reenrollment_secret: Some(secret) })
    }

    /// Returns a new key: 64 lower-case hex digits.
    fn random_key(&self) -> Result<ClientKey, EnrollmentError> {
        Ok(hex::encode(self.random_bytes()?).parse().expect("64 hex digits are a valid key"))
    }

    fn random_bytes(&self) -> Result<[u8; 32], EnrollmentError> {
        let mut bytes = [0; 32];
        self.random.fill(&mut bytes).map_err(|_| EnrollmentError::Unavailable)?;
        Ok(bytes)
    }

    fn log(&self, name: Option<&str>, peer: IpAddr, reason: &EnrollmentRefusal) {
        if let Some(suppressed) = self.refusals.pass(Instant::now()) {
            tracing::warn!(name, address = %peer, %reason, suppressed, "enrollment refused");
        }
    }
}

/// Returns whether a request claims an enrollment token or a re-enrollment secret. Each replaces both password and
/// certificate, and [`Registrar::credential`] always verifies it.
fn has_own_credential(headers: &HeaderMap) -> bool {
    let bearer = bearer_token(headers).and_then(|token| EnrollmentBearer::parse(token).ok());
    bearer.is_some_and(|bearer| matches!(bearer.credential(), Credential::Token(_) | Credential::ReEnrollment(_)))
}

/// Returns the re-enrollment secret with which an agent signed its request.
///
/// An agent without a secret in this cluster is called unknown. It then discards its secret and enrolls with the
/// password.
fn verify_secret(
    bearer: &EnrollmentBearer<'_>,
    agent: AgentId,
    view: &View,
    now: u64,
) -> Result<ReenrollmentSecret, EnrollmentRefusal> {
    // An agent of another manager must not lose its identity before it is imported.
    if view.control.can_be_imported(agent) {
        return Err(RequestError::NotImported.into());
    }
    let secrets = view.control.agents().get(agent).and_then(|agent| agent.secrets.as_deref());
    let mut refusal = AuthError::InvalidSignature;
    for secret in secrets.ok_or(AuthError::UnknownAgent)?.iter() {
        match bearer.verify(&EnrollmentKey::of_reenrollment(secret.as_bytes()), now) {
            Ok(()) => return Ok(*secret),
            Err(AuthError::InvalidSignature) => {}
            Err(error) => refusal = error,
        }
    }
    Err(refusal.into())
}

/// Returns the response to a refusal of the replicated state.
fn error_for(refusal: Refusal) -> EnrollmentError {
    match refusal {
        Refusal::DuplicateName(_) => EnrollmentError::DuplicateName,
        Refusal::DuplicateAddress(_) => EnrollmentError::DuplicateAddress,
        Refusal::NameOfNode => EnrollmentError::InvalidName,
        Refusal::UnknownGroup | Refusal::TooManyGroups => EnrollmentError::UnknownGroup,
        Refusal::StaleEpoch => EnrollmentError::InProgress,
        Refusal::EnrollmentToken(EnrollmentTokenRefusal::Unknown | EnrollmentTokenRefusal::Revoked) => {
            EnrollmentError::TokenRevoked
        }
        Refusal::EnrollmentToken(EnrollmentTokenRefusal::Expired) => EnrollmentError::TokenExpired,
        Refusal::EnrollmentToken(EnrollmentTokenRefusal::UsedUp) => EnrollmentError::TokenUsedUp,
        _ => EnrollmentError::Unavailable,
    }
}
