//! Listeners for agents of version 5.0 or later, and requests to them (`docs/internals/agent-protocol-5.md`, section 1).

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use muster_wazuh::v5::{DEFAULT_PORT, DEFAULT_PREFIX, compress};
use reqwest::header::{CONTENT_ENCODING, CONTENT_TYPE, DATE, HeaderName, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Client, Method, Response};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use sha1::{Digest as _, Sha1};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;
use tokio::net::{UdpSocket, lookup_host};
use tokio::time::sleep;

use super::request::{HttpsRequest, HttpsResponse, Outcome};
use crate::unverified_tls;

/// Attempts of an upgrade package to reach a node, and the timeout of each.
const PROBES: usize = 3;
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay between these attempts.
const PROBE_DELAY: Duration = Duration::from_secs(2);

/// Authority that an agent trusts, and source address of its connections.
type ClientSettings = (Option<CertificateDer<'static>>, Option<IpAddr>);

/// Listeners of the nodes for agents of version 5.0 or later.
///
/// An agent knows one address only. The servers stand for a DNS name with several addresses, or for a load balancer:
/// each request goes to the next server, and if this cannot be reached, to the one after it. Clones share the HTTP
/// clients and the trusted authority.
#[derive(Clone, Debug)]
pub struct HttpsNodes {
    /// `host:port` of each server.
    servers: Arc<[String]>,
    /// Path before all routes.
    prefix: Arc<str>,
    /// Authority that must have signed the certificates of the servers. Without one, agents check no certificate.
    authority: Arc<OnceLock<CertificateDer<'static>>>,
    clients: Arc<Mutex<HashMap<ClientSettings, Client>>>,
}

impl HttpsNodes {
    /// Creates the listeners at these addresses, written `host:port`.
    ///
    /// # Panics
    /// Panics if there are none.
    pub fn new(servers: Vec<String>) -> Self {
        assert!(!servers.is_empty(), "an agent needs a server to send requests to");
        Self {
            servers: servers.into(),
            prefix: DEFAULT_PREFIX.into(),
            authority: Arc::default(),
            clients: Arc::default(),
        }
    }

    /// Creates the listener at the address in an enrollment token: `host[:port][/prefix]`.
    pub(crate) fn at(address: &str) -> Self {
        let (host, prefix) = match address.split_once('/') {
            None => (address, DEFAULT_PREFIX.to_owned()),
            Some((host, "")) => (host, String::new()),
            Some((host, prefix)) => (host, format!("/{prefix}")),
        };
        // An IPv6 address has brackets, and can contain colons without a port.
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
        let server = if has_port { host.to_owned() } else { format!("{host}:{DEFAULT_PORT}") };
        Self { prefix: prefix.into(), ..Self::new(vec![server]) }
    }

    /// Returns the addresses of the servers.
    pub(crate) fn servers(&self) -> &[String] {
        &self.servers
    }

    /// Returns whether the agents check the certificates of the servers.
    pub(crate) fn has_authority(&self) -> bool {
        self.authority.get().is_some()
    }

    /// Lets all agents with these listeners check the certificates from now on. The first authority counts.
    pub(crate) fn trust(&self, authority: CertificateDer<'static>) {
        _ = self.authority.set(authority);
    }

    /// Returns the same listeners for an agent with its own authority.
    fn with_authority(&self, authority: Option<CertificateDer<'static>>) -> Self {
        let own = authority.map_or_else(OnceLock::new, OnceLock::from);
        Self { authority: Arc::new(own), ..self.clone() }
    }

    /// Returns the address of this machine from which agents reach the servers.
    pub(crate) async fn own_address(&self, from: Option<IpAddr>) -> Option<IpAddr> {
        if from.is_some() {
            return from;
        }
        let server = lookup_host(&*self.servers[0]).await.ok()?.next()?;
        let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await.ok()?;
        socket.connect(server).await.ok()?; // selects the source address, and sends nothing
        Some(socket.local_addr().ok()?.ip())
    }

    /// Checks what an upgrade package checks before it installs version 5.0 or later (section 7.2). Returns the
    /// listeners for the upgraded agent. It trusts the authority in `root_ca`, if the manager delivered one.
    ///
    /// Returns `None` if the agent has to keep its version.
    pub(crate) async fn for_upgrade(
        &self,
        root_ca: Option<&[u8]>,
        server: usize,
        from: Option<IpAddr>,
    ) -> Option<Self> {
        let unverified = self.with_authority(None);
        if !unverified.responds(server, from).await {
            return None;
        }
        let Some(pem) = root_ca else { return Some(unverified) };
        let verified = self.with_authority(Some(CertificateDer::from_pem_slice(pem).ok()?));
        verified.responds(server, from).await.then_some(verified)
    }

    async fn responds(&self, server: usize, from: Option<IpAddr>) -> bool {
        for attempt in 0..PROBES {
            if attempt > 0 {
                sleep(PROBE_DELAY).await;
            }
            let response = self.send(HttpsRequest::get("/", server + attempt, PROBE_TIMEOUT), from).await;
            if response.is_some_and(|response| response.outcome() == Outcome::Done) {
                return true;
            }
        }
        false
    }

    /// Sends a request on a new connection. Returns `None` without a response.
    pub(crate) async fn send(&self, request: HttpsRequest, from: Option<IpAddr>) -> Option<HttpsResponse> {
        let http = self.client(from)?;
        let body =
            request.body.as_deref().map(|body| if request.is_compressed { compress(body) } else { body.to_vec() });
        for number in 0..self.servers.len() {
            let server = (request.server + number) % self.servers.len();
            let url = format!("https://{}{}{}", self.servers[server], self.prefix, request.route);
            let method = if body.is_some() { Method::POST } else { Method::GET };
            let mut message = http.request(method, url).timeout(request.timeout);
            if let Some(body) = &body {
                message = message.header("protocol-version", "1").header(CONTENT_TYPE, "application/json");
                message = message.body(body.clone());
            }
            if request.is_compressed {
                message = message.header(CONTENT_ENCODING, "zstd");
            }
            if let Some(token) = &request.token {
                message = message.bearer_auth(token);
            }
            let error = match message.send().await {
                Ok(incoming) => match read(incoming, server, request.is_for_package).await {
                    Ok(response) => return Some(response),
                    Err(error) => error,
                },
                Err(error) => error,
            };
            tracing::debug!(server = %self.servers[server], %error, "request of an agent failed");
            if !error.is_connect() || error.is_timeout() {
                return None;
            }
        }
        None
    }

    /// Returns the HTTP client with these settings. All agents with the same settings share it.
    fn client(&self, from: Option<IpAddr>) -> Option<Client> {
        let settings = (self.authority.get().cloned(), from);
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(client) = clients.get(&settings) {
            return Some(client.clone());
        }
        let tls = unverified_tls::https(settings.0.clone());
        let tls = tls.inspect_err(|error| tracing::warn!(%error, "the authority for agents cannot be used")).ok()?;
        // Without idle connections, each request has a connection of its own.
        let builder = Client::builder().tls_backend_preconfigured(tls).pool_max_idle_per_host(0).local_address(from);
        let client = builder.redirect(Policy::none()).no_proxy().build();
        let client = client.inspect_err(|error| tracing::warn!(%error, "no HTTP client for agents")).ok()?;
        clients.insert(settings, client.clone());
        Some(client)
    }
}

async fn read(mut incoming: Response, server: usize, is_for_package: bool) -> reqwest::Result<HttpsResponse> {
    let header = |name: HeaderName| incoming.headers().get(name).and_then(|value| value.to_str().ok());
    let date = header(DATE).and_then(|text| OffsetDateTime::parse(text, &Rfc2822).ok());
    let date = date.and_then(|date| u64::try_from(date.unix_timestamp()).ok());
    let retry_after = header(RETRY_AFTER).and_then(|text| text.parse().ok()).map(Duration::from_secs);
    let status = incoming.status().as_u16();
    let mut response = HttpsResponse { status, server, date, retry_after, body: Vec::new() };
    let mut package = (is_for_package && incoming.status().is_success()).then(Sha1::new);
    while let Some(part) = incoming.chunk().await? {
        match &mut package {
            Some(checksum) => checksum.update(&part),
            None => response.body.extend_from_slice(&part),
        }
    }
    if let Some(checksum) = package {
        response.body = hex::encode(checksum.finalize()).into_bytes();
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_in_a_token_has_a_default_port_and_prefix() {
        for (address, server, prefix) in [
            ("muster.example", "muster.example:1517", "/wazuh-manager"),
            ("muster.example:443/agents", "muster.example:443", "/agents"),
            ("192.0.2.1/", "192.0.2.1:1517", ""),
            ("[2001:db8::1]", "[2001:db8::1]:1517", "/wazuh-manager"),
            ("[2001:db8::1]:1518", "[2001:db8::1]:1518", "/wazuh-manager"),
        ] {
            let nodes = HttpsNodes::at(address);
            assert_eq!((nodes.servers(), &*nodes.prefix), (&[server.to_owned()][..], prefix), "{address}");
        }
    }
}
