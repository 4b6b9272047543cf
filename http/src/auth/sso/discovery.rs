//! Endpoints and keys of the provider (OpenID Connect Discovery 1.0).
//!
//! Requests without a token need them. Therefore a node stores each result, also a failure, and fetches one at a time.

use std::sync::Arc;
use std::time::Duration;

use openidconnect::IssuerUrl;
use openidconnect::core::CoreProviderMetadata;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::SsoError;
use super::transport::{Transport, describe};

/// Lifetime of endpoints and keys. A node accepts a withdrawn key for this time at most.
const LIFETIME: Duration = Duration::from_secs(60);

/// Delay before the next attempt after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Cache of the provider's endpoints and keys.
pub(super) struct Discovery {
    issuer: IssuerUrl,
    transport: Transport,
    last: Arc<Mutex<Option<Fetched>>>,
}

struct Fetched {
    started_at: Instant,
    expires_at: Instant,
    result: Result<Arc<CoreProviderMetadata>, String>,
}

impl Discovery {
    pub(super) fn new(issuer: IssuerUrl, transport: Transport) -> Self {
        Self { issuer, transport, last: Arc::default() }
    }

    /// Returns endpoints and keys. With `since`, the node has requested them at that time or later.
    ///
    /// # Errors
    /// If the last request to the provider has failed.
    pub(super) async fn metadata(&self, since: Option<Instant>) -> Result<Arc<CoreProviderMetadata>, SsoError> {
        let mut last = Arc::clone(&self.last).lock_owned().await;
        let is_fresh = |fetched: &&Fetched| {
            Instant::now() < fetched.expires_at && since.is_none_or(|since| fetched.started_at >= since)
        };
        if let Some(fetched) = last.as_ref().filter(is_fresh) {
            return fetched.result.clone().map_err(SsoError::Unavailable);
        }
        let (issuer, transport) = (self.issuer.clone(), self.transport.clone());
        // The task stores its result even if the client disconnects, so that clients cannot repeat the request.
        let task = tokio::spawn(async move {
            let started_at = Instant::now();
            let result = fetch(issuer, &transport).await;
            if let Err(error) = &result {
                tracing::warn!(error = error.as_str(), "identity provider not usable, single sign-on fails");
            }
            let expires_at = Instant::now() + if result.is_ok() { LIFETIME } else { RETRY_DELAY };
            *last = Some(Fetched { started_at, expires_at, result: result.clone() });
            result
        });
        task.await.unwrap_or_else(|error| Err(error.to_string())).map_err(SsoError::Unavailable)
    }
}

async fn fetch(issuer: IssuerUrl, transport: &Transport) -> Result<Arc<CoreProviderMetadata>, String> {
    let metadata = CoreProviderMetadata::discover_async(issuer, transport).await.map_err(|error| describe(&error))?;
    // Clients open this address, and people enter their passwords there.
    transport.check(metadata.authorization_endpoint().url()).map_err(|error| describe(&error))?;
    Ok(Arc::new(metadata))
}
