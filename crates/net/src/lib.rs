//! What the servers and clients of muster share: TLS certificates, limits, the PROXY protocol, settings and safe writes.
//!
//! [`Identity`] is the certificate that a node presents. [`AgentVerifier`] checks the certificates of agents, and
//! [`ServerVerifier`] those of servers. All three accept certificates that OpenSSL accepts and rustls does not: see
//! [`stand_in()`]. [`Balancers`] finds the address of a client behind a load balancer. [`ConnectionLimit`] and
//! [`LogThrottle`] limit what unauthenticated clients can use up.
//! [`Reloadable`] passes new certificates to a running part.
//! [`host`] checks the host names that people write, and [`ephemeral_ports`] reads the range of outgoing ports.
//!
//! [`section!`] declares the keys of the configuration. [`AtomicFile`] replaces a file, [`LimitTable`] counts what each
//! client has used, [`Backoff`] spaces retries, and [`StateFile`] passes a state to the next process.

mod agent_verifier;
mod atomic_file;
mod authorities;
mod backoff;
mod balancers;
mod certificate;
mod certificate_fault;
mod connection_limit;
mod crypto_provider;
pub mod ephemeral_ports;
pub mod host;
mod identity;
mod limit_table;
mod log_throttle;
mod reloadable;
mod retry_after;
mod server_verifier;
pub mod settings;
mod stand_in;
mod state_file;
#[cfg(test)]
mod testing;

pub use agent_verifier::AgentVerifier;
pub use atomic_file::{AtomicFile, write_atomically};
pub use authorities::{Authorities, InvalidAuthority};
pub use backoff::Backoff;
pub use balancers::{Balancer, Balancers, NotABalancer};
pub use certificate::is_for_address;
pub use certificate_fault::CertificateFault;
pub use connection_limit::{ConnectionLimit, ConnectionPermit, client_network};
pub use crypto_provider::{crypto_provider, install_crypto_provider};
pub use identity::{Identity, IdentityError};
pub use limit_table::{LimitTable, Usage};
pub use log_throttle::LogThrottle;
pub use reloadable::Reloadable;
pub use retry_after::retry_after;
pub use server_verifier::ServerVerifier;
pub use stand_in::stand_in;
pub use state_file::StateFile;
