//! Webhooks: `POST` requests over HTTPS.

use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_control::Timestamp;
use muster_net::{Authorities, ServerVerifier, retry_after};
use reqwest::header::HeaderValue;
use reqwest::{Client, Proxy, Response, Url, header, redirect};

use super::{SendError, chain};
use crate::config::{ProxyConfig, WebhookConfig, WebhookFormat};
use crate::message::Message;
use crate::signature;
use crate::signature::SigningSecret;

/// Longest part of a response that is read, in bytes.
const MAX_RESPONSE_BYTES: usize = 500;

/// A webhook.
pub(super) struct Webhook {
    client: Client,
    url: Url,
    format: WebhookFormat,
    secret: Option<SigningSecret>,
    /// URL of the proxy, for errors.
    proxy: Option<String>,
}

impl Webhook {
    /// Creates the client. It follows no redirects, because the URL may contain a secret.
    ///
    /// # Errors
    /// If the URL or a certificate is invalid.
    pub(super) fn new(config: &WebhookConfig, timeout: Duration) -> Result<Self, String> {
        let url = Url::parse(&config.url).ok().filter(|url| url.scheme() == "https" && url.has_host());
        let mut client = Client::builder()
            .https_only(true)
            .no_proxy()
            .redirect(redirect::Policy::none())
            .user_agent(concat!("muster/", env!("CARGO_PKG_VERSION")))
            .timeout(timeout);
        if let Some(config) = &config.proxy {
            client = client.proxy(proxy(config)?);
        }
        if let Some(pem) = &config.certificates_pem {
            let verifier = ServerVerifier::new(Authorities::from_pem(pem).map_err(|error| chain(&error))?);
            client = client.tls_backend_preconfigured(verifier.client_config().with_no_client_auth());
        }
        Ok(Self {
            client: client.build().map_err(|error| chain(&error))?,
            url: url.ok_or("the URL must begin with https://")?,
            format: config.format,
            secret: config.secret.as_deref().map(SigningSecret::new),
            proxy: config.proxy.as_ref().map(|proxy| proxy.url.clone()),
        })
    }

    pub(super) async fn send(&self, message: &Message, now: Timestamp) -> Result<String, SendError> {
        let body = message.body(self.format).to_string().into_bytes();
        let mut request = self
            .client
            .post(self.url.clone())
            .header(header::CONTENT_TYPE, "application/json")
            .header("idempotency-key", &message.id);
        if let Some(secret) = &self.secret {
            request = request.header(signature::HEADER, secret.sign(now, &body));
        }
        let response = request.body(body).send().await.map_err(|error| self.failed(error))?;
        let status = response.status();
        let retry_after =
            retry_after(status.as_u16(), |name| response.headers().get(name)?.to_str().ok(), SystemTime::now());
        let response = beginning(response).await;
        if status.is_success() {
            return Ok(format!("{status} {response}").trim_end().to_owned());
        }
        let redirected = if status.is_redirection() { ", redirects are not followed" } else { "" };
        Err(SendError { reason: format!("status {status}{redirected}"), response, retry_after })
    }

    fn failed(&self, error: reqwest::Error) -> SendError {
        let reason = chain(&error.without_url());
        match &self.proxy {
            Some(proxy) => SendError::new(format!("through the proxy {proxy}: {reason}")),
            None => SendError::new(reason),
        }
    }
}

fn proxy(config: &ProxyConfig) -> Result<Proxy, String> {
    let proxy = Proxy::https(&config.url).map_err(|error| format!("proxy: {}", chain(&error)))?;
    let Some((user, password)) = &config.login else { return Ok(proxy) };
    // `Proxy::basic_auth` passes the password through a URL, which changes one with a percent sign.
    let login = format!("Basic {}", STANDARD.encode(format!("{user}:{password}")));
    let mut login = HeaderValue::from_str(&login).expect("base64 is valid in a header");
    login.set_sensitive(true);
    Ok(proxy.custom_http_auth(login))
}

/// Returns the beginning of a response on one line. An incomplete response does not matter.
async fn beginning(mut response: Response) -> String {
    let mut bytes = Vec::new();
    while bytes.len() < MAX_RESPONSE_BYTES
        && let Ok(Some(part)) = response.chunk().await
    {
        bytes.extend_from_slice(&part);
    }
    bytes.truncate(MAX_RESPONSE_BYTES);
    let text = String::from_utf8_lossy(&bytes);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
