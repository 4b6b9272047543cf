//! The text of a join token: `muster1.FINGERPRINT.SECRET@HOST:PORT`.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context, anyhow, ensure};
use muster_api::cluster::join::AuthorityProof;
use muster_net::host::host_and_port;
use ring::digest::{SHA256, digest};
use ring::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

const PREFIX: &str = "muster1.";

/// Start of the message that the authority signs. No certificate begins like this, so the signature cannot pass for one.
pub(super) const PROOF_PREFIX: &str = "muster API certificate\n";

/// A join token.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct JoinToken {
    /// SHA-256 fingerprint of the authority's certificate, in hexadecimal digits.
    pub(crate) fingerprint: String,
    pub(crate) secret: String,
    /// Host and port of the API that accepts the token.
    pub(crate) address: String,
}

impl JoinToken {
    /// Reads the token with which a text starts, after the prefix.
    fn at_start(text: &str) -> Option<Self> {
        let is_hex = |part: &str| part.bytes().all(|byte| byte.is_ascii_hexdigit());
        let (fingerprint, rest) = text.split_at_checked(64).filter(|(part, _)| is_hex(part))?;
        let (secret, rest) = rest.strip_prefix('.')?.split_at_checked(32).filter(|(part, _)| is_hex(part))?;
        let rest = rest.strip_prefix('@')?;
        let port = if rest.starts_with('[') { rest.find("]:")? + 2 } else { rest.find(':')? + 1 };
        let digits = rest[port..].bytes().take(5).take_while(u8::is_ascii_digit).count();
        let address = host_and_port(&rest[..port + digits]).ok()?;
        Some(Self { fingerprint: fingerprint.to_owned(), secret: secret.to_owned(), address })
    }

    /// Returns whether the token belongs to the cluster with this authority.
    pub(crate) fn names_authority(&self, pem: &str) -> bool {
        fingerprint(pem).is_ok_and(|fingerprint| fingerprint == self.fingerprint)
    }

    /// Checks that the authority of this token vouches for the certificate of the API.
    ///
    /// # Errors
    /// Fails for another authority or a wrong signature.
    pub(crate) fn verify(&self, proof: &AuthorityProof) -> anyhow::Result<()> {
        ensure!(fingerprint(&proof.authority)? == self.fingerprint, "it has a different certificate authority");
        let der = CertificateDer::from_pem_slice(proof.authority.as_bytes())?;
        let (_, authority) = x509_parser::parse_x509_certificate(&der)?;
        let key: &[u8] = &authority.public_key().subject_public_key.data;
        let (message, signature) = (format!("{PROOF_PREFIX}{}", proof.api_certificate), hex::decode(&proof.signature)?);
        let verdict = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key).verify(message.as_bytes(), &signature);
        verdict.map_err(|_| anyhow!("the certificate authority has not signed its certificate"))
    }
}

/// Returns the SHA-256 fingerprint of the first certificate in a PEM text.
pub(super) fn fingerprint(pem: &str) -> anyhow::Result<String> {
    Ok(hex::encode(digest(&SHA256, &CertificateDer::from_pem_slice(pem.as_bytes())?)))
}

/// Returns `host:port`, with brackets around an IPv6 address.
pub(crate) fn with_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl FromStr for JoinToken {
    type Err = anyhow::Error;

    /// Also accepts any text around the token, and the line breaks of a narrow terminal in it.
    fn from_str(text: &str) -> anyhow::Result<Self> {
        let text = text.replace(char::is_whitespace, "");
        let mut tokens = text.match_indices(PREFIX).filter_map(|(at, _)| Self::at_start(&text[at + PREFIX.len()..]));
        let first = tokens.next();
        let first = first
            .context("this is not a complete join token; a token starts with muster1. and ends with @HOST:PORT")?;
        ensure!(tokens.all(|other| other == first), "this text has several join tokens; give each host one of them");
        Ok(first)
    }
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}.{}@{}", self.fingerprint, self.secret, self.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::Authority;

    fn authority() -> Authority {
        Authority::create("prod".parse().unwrap()).unwrap()
    }

    fn token(authority: &Authority) -> JoinToken {
        authority.join_token(&"ab".repeat(16), with_port("2001:db8::1", 55000)).unwrap()
    }

    #[test]
    fn pasted_token_is_understood() {
        let text = token(&authority()).to_string();
        let wrapped = format!("{}\n  {}", &text[..50], &text[50..]);
        for input in [
            format!("\u{feff}{text}\r\n"),
            format!("muster host join '{text}' --yes"),
            format!("`muster host join {text}`"),
            format!("\u{201c}{text}\u{201d}"),
            format!("{{\n  \"token\": \"{text}\",\n  \"node_id\": 5\n}}"),
            format!(
                "It works once:\n\n  muster host join {text}\n\nTo revoke it, run `muster cluster tokens revoke 4`."
            ),
            format!("A token starts with muster1. Yours is {text}, and again {text}."),
            wrapped,
        ] {
            assert_eq!(input.parse::<JoinToken>().unwrap().to_string(), text);
        }
        for input in ["", &text[1..], &text[..100], &text.replace("abab", "ab")] {
            assert!(input.parse::<JoinToken>().is_err(), "{input}");
        }
        let two = format!("{text}\n{}", token(&authority())).parse::<JoinToken>();
        assert!(two.is_err_and(|error| error.to_string().contains("several join tokens")));
    }

    #[test]
    fn only_the_pinned_authority_can_vouch_for_an_api() {
        let (own, other) = (authority(), authority());
        let [proof, foreign] = [&own, &other].map(|authority| authority.vouch_for("api".to_owned()).unwrap());
        token(&own).verify(&proof).unwrap();
        for wrong in [
            AuthorityProof { authority: proof.authority.clone(), ..foreign.clone() },
            AuthorityProof { api_certificate: "another".to_owned(), ..proof },
            foreign,
        ] {
            assert!(token(&own).verify(&wrong).is_err());
        }
    }
}
