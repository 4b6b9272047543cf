//! Talks to the node that a join token names. The secret is sent only after that node has proved its identity.

use std::time::Duration;

use anyhow::{Context, anyhow};
use muster_api::Operation as _;
use muster_api::client::error_detail;
use muster_api::cluster::hosts::SharedSettings;
use muster_api::cluster::join::{AuthorityProof, GetAuthority, JoinCluster, JoinProgress, JoinRequest, JoinStep};
use muster_net::{Authorities, ServerVerifier};
use rcgen::{KeyPair, PublicKeyData as _};
use reqwest::{Client, ClientBuilder, RequestBuilder, StatusCode};
use ring::hmac;
use serde::de::DeserializeOwned;

use super::machine::wait_for;
use crate::certs::JoinToken;

/// Timeout for a request, and for the repeats of a step.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Largest response in bytes. The first one comes from a server that is not trusted yet, and one has scripts.
const RESPONSE_LIMIT: usize = 16 << 20;

#[derive(Debug, thiserror::Error)]
#[error("{detail}")]
struct Refused {
    status: StatusCode,
    detail: String,
}

pub(super) struct JoinClient {
    http: Client,
    url: String,
    request: JoinRequest,
}

impl JoinClient {
    /// Verifies the node. `key` is the private key of the new node in PEM format.
    pub(super) async fn connect(token: &JoinToken, key: &str, name: &str, peer_address: &str) -> anyhow::Result<Self> {
        let address = &token.address;
        let untrusted = builder().tls_danger_accept_invalid_certs(true).build()?;
        let request = untrusted.get(format!("https://{address}{}", GetAuthority::DECLARATION.path));
        let proof: AuthorityProof = send(request).await.with_context(|| format!("cannot use the node at {address}"))?;
        token.verify(&proof).with_context(|| {
            format!("the server at {address} does not belong to the token's cluster, so the token was not sent")
        })?;
        // A custom certificate may have only a public name, which leads to a load balancer.
        let verifier = ServerVerifier::pinned(Authorities::from_pem(&proof.api_certificate)?);
        let trusted = builder().tls_backend_preconfigured(verifier.client_config().with_no_client_auth());
        let request = JoinRequest {
            step: JoinStep::Check,
            secret: token.secret.clone(),
            host_secret: hex::encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), b"muster join")),
            public_key: hex::encode(KeyPair::from_pem(key)?.der_bytes()),
            name: name.to_owned(),
            peer_address: peer_address.to_owned(),
        };
        Ok(Self { http: trusted.build()?, url: format!("https://{address}{}", JoinCluster::DECLARATION.path), request })
    }

    /// Returns the shared settings of the node.
    pub(super) async fn shared_settings(&self) -> anyhow::Result<SharedSettings> {
        self.step(JoinStep::Copy).await?.shared_settings.context("the first host sent no settings")
    }

    /// Performs a step. It is repeated during an election, and while the leader waits for the new node.
    pub(super) async fn step(&self, step: JoinStep) -> anyhow::Result<JoinProgress> {
        let request = JoinRequest { step, ..self.request.clone() };
        let attempt = async || -> anyhow::Result<anyhow::Result<JoinProgress>> {
            let error = match send(self.http.post(&self.url).json(&request)).await {
                Ok(progress) => return Ok(Ok(progress)),
                Err(error) => error,
            };
            match error.downcast_ref::<Refused>().map(|refused| refused.status.as_u16()) {
                Some(403) => {
                    Ok(Err(anyhow::anyhow!("{error}; `muster host token` on the first host creates a new one")))
                }
                Some(409) if matches!(step, JoinStep::Add | JoinStep::Promote) => Err(error),
                Some(429 | 500..) | None => Err(error),
                Some(_) => Ok(Err(error)),
            }
        };
        wait_for("the cluster", TIMEOUT, attempt).await?
    }
}

fn builder() -> ClientBuilder {
    let builder = Client::builder().https_only(true).no_proxy().redirect(reqwest::redirect::Policy::none());
    builder.connect_timeout(TIMEOUT / 3).timeout(TIMEOUT)
}

async fn send<T: DeserializeOwned>(request: RequestBuilder) -> anyhow::Result<T> {
    let cause = |error: reqwest::Error| anyhow!("{}", anyhow::Error::new(error.without_url()).root_cause());
    let (mut response, mut body) = (request.send().await.map_err(cause)?, Vec::new());
    while let Some(chunk) = response.chunk().await.map_err(cause)? {
        body.extend_from_slice(&chunk);
        anyhow::ensure!(body.len() <= RESPONSE_LIMIT, "the response is too large");
    }
    let status = response.status();
    if !status.is_success() {
        let detail = error_detail(&String::from_utf8_lossy(&body)).unwrap_or_else(|| status.to_string());
        return Err(Refused { status, detail }.into());
    }
    serde_json::from_slice(&body).context("unexpected response; check that both hosts have the same version of muster")
}
