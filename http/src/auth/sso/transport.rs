//! HTTP client for requests to the identity provider, with limits for time and size.

use std::error::Error;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::BoxFuture;
use muster_net::settings::Secret;
use muster_net::{Authorities, ServerVerifier};
use openidconnect::{AsyncHttpClient, HttpRequest, HttpResponse};
use reqwest::header::HeaderValue;
use reqwest::{Client, Proxy, Request, StatusCode, Url, redirect};

/// Timeout for one request, including the body of the response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Largest body of a response, in bytes.
const MAX_RESPONSE: usize = 256 << 10;

/// Largest number of characters in the description of an error.
const MAX_DESCRIPTION: usize = 400;

/// Reason why a request has no usable response.
#[derive(Debug, thiserror::Error)]
pub(super) enum TransportError {
    #[error("{0} is not an https address")]
    Insecure(String),
    #[error(transparent)]
    Request(#[from] reqwest::Error),
    #[error("through api.oidc.proxy")]
    ThroughProxy(#[source] reqwest::Error),
    #[error("status {0}")]
    Status(StatusCode),
    #[error("the response is larger than {MAX_RESPONSE} bytes")]
    TooLarge,
}

/// Sends the requests of `openidconnect`. It follows no redirects, because requests contain secrets.
#[derive(Clone)]
pub(super) struct Transport {
    client: Client,
    issuer: Url,
    has_proxy: bool,
}

impl Transport {
    /// Creates a client that trusts these certificates, or those of the system.
    ///
    /// # Errors
    /// With the reason, if there are no valid certificates.
    pub(super) fn new(issuer: &Url, certificates_pem: Option<&str>, proxy: Option<Proxy>) -> Result<Self, String> {
        let mut client = Client::builder()
            .no_proxy()
            .redirect(redirect::Policy::none())
            .user_agent(concat!("muster/", env!("CARGO_PKG_VERSION")))
            .timeout(TIMEOUT);
        let has_proxy = proxy.is_some();
        if let Some(proxy) = proxy {
            client = client.proxy(proxy);
        }
        if let Some(pem) = certificates_pem {
            let verifier = ServerVerifier::new(Authorities::from_pem(pem).map_err(|error| describe(&error))?);
            client = client.tls_backend_preconfigured(verifier.client_config().with_no_client_auth());
        }
        Ok(Self { client: client.build().map_err(|error| describe(&error))?, issuer: issuer.clone(), has_proxy })
    }

    /// Checks that an endpoint uses TLS. The exception is the host and port of an issuer without TLS.
    ///
    /// # Errors
    /// If it does not.
    pub(super) fn check(&self, url: &Url) -> Result<(), TransportError> {
        let is_allowed = url.scheme() == "https" || url.scheme() == "http" && url.origin() == self.issuer.origin();
        if is_allowed { Ok(()) } else { Err(TransportError::Insecure(url.to_string())) }
    }

    /// Sends a request, and reads the whole response.
    pub(super) async fn send(&self, request: HttpRequest) -> Result<HttpResponse, TransportError> {
        let request = Request::try_from(request)?;
        self.check(request.url())?;
        let is_tunnel = self.has_proxy && request.url().scheme() == "https";
        let failed = if is_tunnel { TransportError::ThroughProxy } else { TransportError::Request };
        let mut received = self.client.execute(request).await.map_err(failed)?;
        if received.status().is_server_error() || received.status() == StatusCode::TOO_MANY_REQUESTS {
            return Err(TransportError::Status(received.status()));
        }
        let mut response = HttpResponse::new(Vec::new());
        *response.status_mut() = received.status();
        *response.headers_mut() = received.headers().clone();
        while let Some(chunk) = received.chunk().await? {
            if response.body().len() + chunk.len() > MAX_RESPONSE {
                return Err(TransportError::TooLarge);
            }
            response.body_mut().extend_from_slice(&chunk);
        }
        Ok(response)
    }
}

impl<'c> AsyncHttpClient<'c> for Transport {
    type Error = TransportError;
    type Future = BoxFuture<'c, Result<HttpResponse, TransportError>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(self.send(request))
    }
}

/// Returns a proxy for all requests with TLS.
///
/// # Errors
/// With the reason, if the URL is invalid.
pub(super) fn proxy(url: &str, login: Option<&(String, Secret)>) -> Result<Proxy, String> {
    let proxy = Proxy::https(url).map_err(|error| describe(&error))?;
    let Some((user, password)) = login else { return Ok(proxy) };
    // `Proxy::basic_auth` passes the password through a URL, which changes one with a percent sign.
    let login = format!("Basic {}", STANDARD.encode(format!("{user}:{}", password.reveal())));
    let mut login = HeaderValue::from_str(&login).expect("base64 is valid in a header");
    login.set_sensitive(true);
    Ok(proxy.custom_http_auth(login))
}

/// Returns an error with its causes as one short line. Parts of it can come from the provider.
pub(super) fn describe(error: &(dyn Error + 'static)) -> String {
    let causes: Vec<_> = std::iter::successors(Some(error), |&error| error.source()).map(ToString::to_string).collect();
    one_line(&causes.join(": "))
}

/// Returns a text of the provider as one short line.
pub(super) fn one_line(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(MAX_DESCRIPTION).collect()
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// Sends a request to a server that writes these bytes, and leaves the connection open.
    async fn get(written: String) -> Result<HttpResponse, TransportError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
            let _ = stream.write_all(written.as_bytes()).await;
            let _ = stream.read_to_end(&mut Vec::new()).await;
        });
        let mut request = HttpRequest::new(Vec::new());
        *request.uri_mut() = url.parse().unwrap();
        transport(&url).send(request).await
    }

    fn transport(issuer: &str) -> Transport {
        muster_net::install_crypto_provider();
        Transport::new(&issuer.parse().unwrap(), None, None).unwrap()
    }

    #[tokio::test]
    async fn response_of_the_provider_has_a_size_limit() {
        let of_size = |size: usize| format!("HTTP/1.1 200 OK\r\ncontent-length: {size}\r\n\r\n{}", "x".repeat(size));
        assert_eq!(get(of_size(MAX_RESPONSE)).await.unwrap().body().len(), MAX_RESPONSE);
        assert!(matches!(get(of_size(MAX_RESPONSE + 1)).await, Err(TransportError::TooLarge)));
    }

    #[tokio::test]
    async fn unfinished_response_of_the_provider_times_out() {
        let result = get("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{".to_owned()).await;
        assert!(matches!(&result, Err(TransportError::Request(error)) if error.is_timeout()), "{result:?}");
    }

    #[tokio::test]
    async fn redirect_of_the_provider_is_not_followed() {
        let response = get("HTTP/1.1 307 Moved\r\nlocation: /other\r\ncontent-length: 0\r\n\r\n".to_owned()).await;
        assert_eq!(response.unwrap().status(), 307);
    }

    #[test]
    fn endpoints_of_the_provider_need_tls() {
        for (issuer, endpoint, is_allowed) in [
            ("https://a.example", "https://b.example/token", true),
            ("https://a.example", "http://a.example/token", false),
            ("https://a.example", "javascript:void(0)", false),
            ("http://127.0.0.1:1", "http://127.0.0.1:1/token", true),
            ("http://127.0.0.1:1", "http://127.0.0.1:2/token", false),
        ] {
            assert_eq!(transport(issuer).check(&endpoint.parse().unwrap()).is_ok(), is_allowed, "{endpoint}");
        }
    }
}
