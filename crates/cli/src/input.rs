//! Values and files that people write, on the command line and in the configuration of a node.

pub mod exposed_file;
pub(crate) mod limited_file;
pub mod local_path;
pub mod password_file;
pub mod pem;
pub(crate) mod suggestion;
pub mod text_file;
pub(crate) mod threshold;
mod usage_error;

pub use muster_net::settings::{Secret, duration};
pub use usage_error::UsageError;

/// Returns a self-signed certificate and its private key, both in PEM.
#[cfg(test)]
pub(crate) fn self_signed() -> (String, String) {
    let pair = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    (pair.cert.pem(), pair.signing_key.serialize_pem())
}
