//! Exchange of an authorization code or a refresh token for new tokens (RFC 6749, sections 4.1.3 and 6).
//!
//! Discovery lists the ways in which a provider can take a secret, but not the one that it expects from this client. So a
//! node tries the next way if the provider refuses the client, and begins with that one at the next login.

use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_net::settings::Secret;
use openidconnect::core::{CoreClientAuthMethod, CoreProviderMetadata};
use openidconnect::http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use openidconnect::http::{self, Request, StatusCode};
use openidconnect::url::form_urlencoded;
use openidconnect::{HttpRequest, HttpResponse};
use serde_json::Value;

use super::SsoError;
use super::transport::{Transport, describe, one_line};
use crate::config::OidcConfig;

/// The token endpoint of the provider, as one node uses it.
#[derive(Default)]
pub(super) struct TokenEndpoint {
    /// Position of the credentials that the provider has accepted last.
    accepted: AtomicUsize,
}

/// The tokens in a response of the provider.
pub(super) struct Granted {
    /// The unverified ID token.
    pub(super) id_token: Option<String>,
    pub(super) refresh_token: Option<String>,
}

/// A way to identify the client.
#[derive(PartialEq, Eq)]
enum Credentials {
    /// `client_secret_basic`, with this text.
    Header(String),
    /// `client_secret_post`, or only the id of a public client.
    Body,
}

impl TokenEndpoint {
    /// Sends the parameters of a grant, and returns the tokens. Other fields of the response are not read.
    ///
    /// # Errors
    /// If the provider cannot be used, or refuses the client or the code.
    pub(super) async fn exchange(
        &self,
        transport: &Transport,
        config: &OidcConfig,
        metadata: &CoreProviderMetadata,
        grant: &[(&str, &str)],
    ) -> Result<Granted, SsoError> {
        let url =
            metadata.token_endpoint().ok_or_else(|| SsoError::Unavailable("it has no token endpoint".to_owned()))?;
        let (all, first) = (credentials(config, metadata), self.accepted.load(Ordering::Relaxed));
        let mut refusal = None;
        for (position, credentials) in all.iter().enumerate().cycle().skip(first).take(all.len()) {
            let request = request(url.url().as_str(), config, credentials, grant);
            let request = request.map_err(|error| SsoError::Unavailable(describe(&error)))?;
            let response = transport.send(request).await.map_err(|error| SsoError::Unavailable(describe(&error)))?;
            let response = TokenResponse::of(&response);
            if !response.refuses_client() {
                // This includes a refused code: the previous attempt may have used it up.
                self.accepted.store(position, Ordering::Relaxed);
                return response.granted();
            }
            refusal.get_or_insert_with(|| response.reason());
        }
        let keys = "api.oidc.client_id and api.oidc.client_secret_file";
        Err(SsoError::Refused(format!("{} (check {keys})", refusal.unwrap_or_default())))
    }
}

/// Returns the credentials to try, at least one.
fn credentials(config: &OidcConfig, metadata: &CoreProviderMetadata) -> Vec<Credentials> {
    let methods = metadata.token_endpoint_auth_methods_supported();
    let may_have = |method| methods.is_none_or(|methods| methods.contains(&method));
    let secret = config.client_secret.as_ref().filter(|_| may_have(CoreClientAuthMethod::ClientSecretBasic));
    let Some(secret) = secret.map(Secret::reveal) else { return vec![Credentials::Body] };
    // RFC 6749, section 2.3.1, requires this encoding, but some providers do not decode it.
    let plain = [config.settings.client_id.as_str(), secret];
    let encoded = plain.map(|text| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>());
    let mut all = vec![Credentials::Header(encoded.join(":")), Credentials::Header(plain.join(":"))];
    all.dedup();
    all.extend(may_have(CoreClientAuthMethod::ClientSecretPost).then_some(Credentials::Body));
    all
}

fn request(
    url: &str,
    config: &OidcConfig,
    credentials: &Credentials,
    grant: &[(&str, &str)],
) -> Result<HttpRequest, http::Error> {
    let mut request =
        Request::post(url).header(ACCEPT, "application/json").header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.extend_pairs(grant);
    match credentials {
        Credentials::Header(text) => {
            request = request.header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(text)))
        }
        Credentials::Body => {
            form.append_pair("client_id", &config.settings.client_id);
            form.extend_pairs(config.client_secret.as_ref().map(|secret| ("client_secret", secret.reveal())));
        }
    }
    request.body(form.finish().into_bytes())
}

struct TokenResponse {
    status: StatusCode,
    /// `null` if the body is not JSON.
    body: Value,
}

impl TokenResponse {
    fn of(response: &HttpResponse) -> Self {
        Self { status: response.status(), body: serde_json::from_slice(response.body()).unwrap_or_default() }
    }

    fn refuses_client(&self) -> bool {
        match self.body["error"].as_str() {
            Some("invalid_client" | "unauthorized_client") => true,
            Some("invalid_grant") => false,
            _ => self.status == StatusCode::UNAUTHORIZED,
        }
    }

    fn reason(&self) -> String {
        let texts: Vec<_> =
            ["error", "error_description"].into_iter().filter_map(|key| self.body[key].as_str()).collect();
        if texts.is_empty() { format!("status {}", self.status) } else { one_line(&texts.join(": ")) }
    }

    fn granted(&self) -> Result<Granted, SsoError> {
        if self.body["error"].is_string() {
            return Err(SsoError::Refused(self.reason()));
        }
        if !self.status.is_success() || !self.body.is_object() {
            return Err(SsoError::Unavailable(format!("unexpected response with status {}", self.status)));
        }
        let token = |name: &str| self.body[name].as_str().map(str::to_owned);
        Ok(Granted { id_token: token("id_token"), refresh_token: token("refresh_token") })
    }
}
