//! Certificates for syslog receivers with TLS.

use muster_net::{Authorities, ServerVerifier};
use rustls::ClientConfig;

use crate::certs::Pair;

/// Returns the TLS configuration of a client that trusts these certificates, and presents `pair`.
pub(in crate::serve) fn client_config(ca: &str, pair: Option<&Pair>) -> anyhow::Result<ClientConfig> {
    let builder = ServerVerifier::new(Authorities::from_pem(ca)?).client_config();
    let Some(pair) = pair else { return Ok(builder.with_no_client_auth()) };
    Ok(builder.with_client_cert_resolver(pair.identity()?.into_resolver()))
}
