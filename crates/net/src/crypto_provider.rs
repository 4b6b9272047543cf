//! The cryptography of all TLS connections.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};

/// Returns the provider for a TLS configuration.
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but tokens and certificates need it anyway: see deny.toml"
)]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Makes [`crypto_provider`] the default of this process, for libraries such as reqwest. Later calls have no effect.
pub fn install_crypto_provider() {
    _ = Arc::unwrap_or_clone(crypto_provider()).install_default();
}
