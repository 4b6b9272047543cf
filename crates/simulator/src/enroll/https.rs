//! Enrollment of agents of version 5.0 or later (`docs/internals/agent-protocol-5.md`, section 2).

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_control::AgentId;
use muster_net::stand_in;
use muster_wazuh::v4::ClientKeyLine;
use muster_wazuh::v5::{Authority, Credential, EnrollmentBearer, EnrollmentKey, EnrollmentToken};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::ParsedCertificate;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::EnrollError;
use crate::https::HttpsNodes;
use crate::https::request::{HttpsRequest, HttpsResponse, Outcome};

/// Timeout for an enrollment.
const TIMEOUT: Duration = Duration::from_secs(35);

/// Refusals of a token after which an agent stops: the manager revoked it, it has expired, or it is used up.
const FINAL_CODES: [i64; 3] = [9022, 9023, 9024];

/// Classes of a failed authentication after which an agent stops.
const FINAL_CLASSES: [&str; 3] = ["invalid_signature", "token_expired", "token_revoked"];

/// Secret with which an agent replaces its key.
type Secret = [u8; 32];

/// Enrolls agents at the listeners of the nodes. Clones share the secrets.
#[derive(Clone)]
pub(crate) struct HttpsEnroller {
    nodes: HttpsNodes,
    token: Option<EnrollmentToken>,
    /// Secrets of the enrolled agents, by id. Each agent stores its own on its disk.
    secrets: Arc<Mutex<HashMap<String, Secret>>>,
}

/// Agent that enrolls.
#[derive(Clone, Copy)]
pub(crate) struct Applicant<'a> {
    pub(crate) name: &'a str,
    pub(crate) version: &'a str,
    pub(crate) groups: Option<&'a str>,
    pub(crate) password: Option<&'a str>,
    /// Current identity, if the agent has one.
    pub(crate) identity: Option<&'a ClientKeyLine>,
}

/// What an agent enrolls with, and the key that signs its request.
type Proof = Option<(Credential, EnrollmentKey)>;

impl fmt::Debug for HttpsEnroller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpsEnroller").field("nodes", &self.nodes).finish_non_exhaustive()
    }
}

impl HttpsEnroller {
    /// Creates a client. Without a token, agents enroll with the password, if there is one.
    pub(crate) fn new(nodes: HttpsNodes, token: Option<EnrollmentToken>) -> Self {
        Self { nodes, token, secrets: Arc::default() }
    }

    /// Enrolls an agent in a single attempt. An agent with a secret uses it first. If the manager does not know the
    /// secret, the agent discards it.
    ///
    /// # Errors
    /// Returns the error of the attempt.
    pub(crate) async fn enroll(&self, applicant: Applicant<'_>, server: usize) -> Result<ClientKeyLine, EnrollError> {
        if let Some(token) = &self.token {
            self.trust(&token.authority, server).await?;
        }
        if let Some(identity) = applicant.identity
            && let Some(secret) = self.secret_of(&identity.id)
        {
            let agent: AgentId = identity.id.parse().map_err(|_| refused("the agent has no valid id"))?;
            let proof = (Credential::ReEnrollment(agent), EnrollmentKey::of_reenrollment(&secret));
            let response = self.request_key(applicant, Some(proof), server).await?;
            if response.outcome() != Outcome::UnknownAgent {
                return self.read(&response);
            }
            self.secrets().remove(&identity.id);
        }
        let token = self.token.as_ref().and_then(|token| token.credential);
        let proof = match (token, applicant.password) {
            (Some((id, secret)), _) => Some((Credential::Token(id), EnrollmentKey::of_token(secret.as_bytes()))),
            (None, Some(password)) => Some((Credential::Password, EnrollmentKey::of_password(password))),
            (None, None) => None,
        };
        self.read(&self.request_key(applicant, proof, server).await?)
    }

    /// Lets the agents trust the authority in a token. They download its certificate if the token contains only its
    /// fingerprint.
    async fn trust(&self, authority: &Authority, server: usize) -> Result<(), EnrollError> {
        if self.nodes.has_authority() {
            return Ok(());
        }
        let (pem, pin) = match authority {
            Authority::Certificate(pem) => (pem.clone().into_bytes(), None),
            Authority::Pin(pin) => {
                let response = self.send(HttpsRequest::get("/cacerts", server, TIMEOUT)).await?;
                if response.outcome() != Outcome::Done {
                    return Err(refused(&format!("status {} instead of the certificate authority", response.status)));
                }
                (response.body, Some(pin))
            }
        };
        let mut certificates = CertificateDer::pem_slice_iter(&pem).flatten();
        let trusted = certificates.find(|certificate| pin.is_none_or(|pin| has_key(certificate, pin)));
        let stop = || EnrollError::Stopped { reason: "the token names another certificate authority".to_owned() };
        self.nodes.trust(trusted.ok_or_else(stop)?);
        Ok(())
    }

    /// Sends the request of an agent. If the clocks differ, it repeats the request with the time of the node.
    async fn request_key(
        &self,
        applicant: Applicant<'_>,
        proof: Proof,
        server: usize,
    ) -> Result<HttpsResponse, EnrollError> {
        let mut message = json!({ "name": applicant.name, "version": applicant.version });
        if let Some(groups) = applicant.groups {
            message["groups"] = groups.into();
        }
        if let Some(identity) = applicant.identity {
            message["key_hash"] = identity.hash().into();
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let request = |now: u64| HttpsRequest {
            route: "/enroll",
            server,
            timeout: TIMEOUT,
            token: proof.as_ref().map(|(kind, key)| EnrollmentBearer::create(*kind, key, now, rand::random())),
            body: Some(message.to_string().into_bytes()),
            is_compressed: true,
            is_for_package: false,
        };
        let response = self.send(request(now)).await?;
        match response.date {
            Some(date) if response.class().as_deref() == Some("stale_token") => self.send(request(date)).await,
            _ => Ok(response),
        }
    }

    async fn send(&self, request: HttpsRequest) -> Result<HttpsResponse, EnrollError> {
        let server = &self.nodes.servers()[request.server % self.nodes.servers().len()];
        let no_answer = || EnrollError::NoResponse { server: server.clone() };
        self.nodes.send(request, None).await.ok_or_else(no_answer)
    }

    /// Reads the identity in a response, and stores the secret.
    fn read(&self, response: &HttpsResponse) -> Result<ClientKeyLine, EnrollError> {
        let body = response.json();
        if response.outcome() != Outcome::Done {
            let code = &body["error"]["code"];
            let is_final = code.as_i64().is_some_and(|code| FINAL_CODES.contains(&code))
                || code.as_str().is_some_and(|class| FINAL_CLASSES.contains(&class));
            let reason = format!("status {}: {body}", response.status);
            return Err(if is_final { EnrollError::Stopped { reason } } else { EnrollError::Refused { reason } });
        }
        let text = |name: &str| body[name].as_str().unwrap_or_default();
        let line = format!("{} {} {} {}", text("id"), text("name"), text("ip"), text("key"));
        let identity: ClientKeyLine = line.parse()?;
        // Agents reject a whole response with a malformed key or secret.
        identity.key.as_binary().ok_or_else(|| refused("the key does not have 64 lower-case hex digits"))?;
        if let Some(secret) = secret(&body["reenroll_secret"])? {
            self.secrets().insert(identity.id.clone(), secret);
        }
        Ok(identity)
    }

    fn secret_of(&self, agent: &str) -> Option<Secret> {
        self.secrets().get(agent).copied()
    }

    fn secrets(&self) -> MutexGuard<'_, HashMap<String, Secret>> {
        self.secrets.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether a certificate has the public key with this fingerprint.
fn has_key(certificate: &CertificateDer<'_>, pin: &[u8; 32]) -> bool {
    let key =
        ParsedCertificate::try_from(&stand_in(certificate)).map(|certificate| certificate.subject_public_key_info());
    key.is_ok_and(|key| Sha256::digest(&key).as_slice() == pin)
}

/// Reads the secret in a response, if it has one.
fn secret(value: &Value) -> Result<Option<Secret>, EnrollError> {
    let malformed = || refused("the secret does not have 64 hex digits");
    if value.is_null() {
        return Ok(None);
    }
    let mut secret = [0; 32];
    hex::decode_to_slice(value.as_str().ok_or_else(malformed)?, &mut secret).map_err(|_| malformed())?;
    Ok(Some(secret))
}

fn refused(reason: &str) -> EnrollError {
    EnrollError::Refused { reason: reason.to_owned() }
}
