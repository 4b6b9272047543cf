//! Signature of webhooks. With it, a receiver checks that a request is from the cluster and not a repeated old one.

use muster_control::Timestamp;
use ring::hmac;

/// Header with the signature: `t=SECONDS,v1=HEX`. The signature is the HMAC-SHA256 of `SECONDS.BODY`.
pub(crate) const HEADER: &str = "muster-signature";

/// Secret that the cluster shares with a receiver.
pub(crate) struct SigningSecret(hmac::Key);

impl SigningSecret {
    pub(crate) fn new(secret: &str) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()))
    }

    /// Returns the value of the header for a request that is sent now.
    pub(crate) fn sign(&self, now: Timestamp, body: &[u8]) -> String {
        let seconds = now.as_secs();
        let tag = hmac::sign(&self.0, &[format!("{seconds}.").as_bytes(), body].concat());
        format!("t={seconds},v1={}", hex::encode(tag))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signature_covers_the_time_and_the_body() {
        let secret = SigningSecret::new("secret");
        let at = Timestamp::from_secs(1_700_000_000);
        let expected = "t=1700000000,v1=446d0e462c72f235498f5e66720abcc55cdcf3164fd8a20790de524384527fcb";
        assert_eq!(secret.sign(at, br#"{"id":"prod-41"}"#), expected);
        assert_ne!(secret.sign(Timestamp::from_secs(1_700_000_001), br#"{"id":"prod-41"}"#)[13..], expected[13..]);
        assert_ne!(secret.sign(at, b"{}"), expected);
    }
}
