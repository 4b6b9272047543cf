//! Sends messages to one receiver.

mod ehlo_name;
mod mail;
mod smtp_session;
mod webhook;

use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;
use std::{io, iter};

use muster_control::{ShortText, Timestamp};
use rustls::CertificateError;

use crate::config::{ReceiverAddress, ReceiverConfig};
use crate::message::Message;
use mail::Mail;
use webhook::Webhook;

/// Reason why the configuration of a receiver is invalid.
#[derive(Debug, thiserror::Error)]
#[error("notifications for {name}: {reason}")]
pub struct ReceiverError {
    name: String,
    reason: String,
}

/// Reason why a receiver did not accept a message. It contains no secrets.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct SendError {
    reason: String,
    /// Beginning of the response. It may repeat the URL, which can contain a secret, so it is only for the operator who
    /// tests the receiver.
    pub(crate) response: String,
    /// Time for which the receiver wants no further message.
    pub(crate) retry_after: Option<Duration>,
}

impl SendError {
    fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), response: String::new(), retry_after: None }
    }
}

/// Response of a receiver that accepted a message.
#[derive(Debug)]
pub(crate) struct Accepted {
    /// The response, for the operator who tests the receiver.
    pub(crate) response: String,
    /// Reason for another attempt: the mail server refused some recipients for now, for example because of greylisting.
    pub(crate) refused_for_now: Option<String>,
}

impl Accepted {
    fn by_all(response: impl Into<String>) -> Self {
        Self { response: response.into(), refused_for_now: None }
    }
}

/// A receiver that messages can be sent to.
pub(crate) struct Receiver {
    name: String,
    protocol: Protocol,
}

enum Protocol {
    Webhook(Webhook),
    Mail(Mail),
}

impl Receiver {
    /// Creates the receiver. It does not connect yet.
    ///
    /// # Errors
    /// If a URL, an address or a certificate is invalid.
    pub(crate) fn new(config: &ReceiverConfig) -> Result<Self, ReceiverError> {
        let protocol = match &config.address {
            ReceiverAddress::Webhook(webhook) => Webhook::new(webhook, config.timeout).map(Protocol::Webhook),
            ReceiverAddress::Mail(mail) => Mail::new(mail, config.timeout).map(Protocol::Mail),
        };
        let name = config.name.clone();
        match protocol {
            Ok(protocol) => Ok(Self { name, protocol }),
            Err(reason) => Err(ReceiverError { name, reason }),
        }
    }

    /// Returns the name of the receiver.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Sends a message and returns the response. `now` is the time of this attempt. `reached` contains the recipients
    /// that have accepted the mail before, and gets the new ones. They do not get the mail again.
    ///
    /// # Errors
    /// If the receiver does not accept the message before the timeout. It may have received the message all the same.
    pub(crate) async fn send(
        &self,
        message: &Message,
        now: Timestamp,
        reached: &mut BTreeSet<ShortText>,
    ) -> Result<Accepted, SendError> {
        match &self.protocol {
            Protocol::Webhook(webhook) => webhook.send(message, now).await.map(Accepted::by_all),
            Protocol::Mail(mail) => mail.send(message, now, reached).await,
        }
    }
}

/// Returns an error and its causes on one line. For an unknown certificate, it returns the key to change.
fn chain(error: &(dyn Error + 'static)) -> String {
    if causes(error).filter_map(|cause| cause.downcast_ref::<rustls::Error>()).any(is_unknown_certificate) {
        return "unknown certificate: set the key ca of this receiver to it, or to the certificate of the authority that \
                signed it"
            .to_owned();
    }
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let next = error.to_string();
        // Some errors include their cause.
        if !text.contains(&next) {
            text = format!("{text}: {next}");
        }
        cause = error.source();
    }
    text
}

/// Returns whether the node trusts no certificate that signed the one of the server. The last two errors mean that a
/// trusted certificate has the right name, but another key.
fn is_unknown_certificate(error: &rustls::Error) -> bool {
    matches!(
        error,
        rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer
                | CertificateError::BadSignature
                | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. }
        )
    )
}

/// Returns an error and all its causes. IO errors do not report their inner error as their source.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(inner) => Some(inner as &(dyn Error + 'static)),
        None => error.source(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_certificate_error_names_the_ca_setting() {
        let other_key = CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext {
            signature_algorithm_id: vec![1],
            public_key_algorithm_id: vec![2],
        };
        for certificate in [CertificateError::UnknownIssuer, CertificateError::BadSignature, other_key] {
            // As HTTP clients return it.
            let error = io::Error::other(io::Error::other(rustls::Error::from(certificate)));
            let text = chain(&error);
            assert!(text.contains("set the key ca of this receiver"), "{text}");
        }
        let expired = io::Error::other(rustls::Error::from(CertificateError::Expired));
        assert!(!chain(&expired).contains("key ca"));
    }
}
