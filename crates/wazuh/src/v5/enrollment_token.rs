//! Enrollment tokens: one line that an operator gives to the installer of an agent (`docs/internals/agent-protocol-5.md`, section
//! 2.5).

use std::fmt;
use std::str::FromStr;

use muster_control::{EnrollmentTokenId, EnrollmentTokenSecret};
use serde::{Deserialize, Serialize};

use super::{json_text, jws};

/// Version of the format. Agents refuse all others.
const VERSION: u32 = 1;

/// Address of the cluster, the authority to trust, and what a new agent enrolls with. `Display` returns the line.
#[derive(Clone, PartialEq, Eq)]
pub struct EnrollmentToken {
    /// Address for agents: `host[:port][/prefix]`. The default port and prefix are left out.
    pub address: String,
    /// How the agent recognizes the certificate authority of the nodes.
    pub authority: Authority,
    /// Without them, the agent enrolls without a credential.
    pub credential: Option<(EnrollmentTokenId, EnrollmentTokenSecret)>,
}

/// How a new agent recognizes the certificate authority of the nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authority {
    /// SHA-256 of the authority's public key (`SubjectPublicKeyInfo`, DER). The agent gets the certificate from
    /// `/cacerts`.
    Pin([u8; 32]),
    /// The certificate, in PEM.
    Certificate(String),
}

/// Error for text that is not an enrollment token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a valid enrollment token")]
pub struct InvalidEnrollmentToken;

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Members {
    adr: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    ca: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pin: Option<String>,
    ver: u32,
}

impl fmt::Display for EnrollmentToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (ca, pin) = match &self.authority {
            Authority::Pin(pin) => (None, Some(jws::encode(pin))),
            Authority::Certificate(pem) => (Some(pem.clone()), None),
        };
        let key = self.credential.map(|(id, secret)| jws::encode([*id.as_bytes(), *secret.as_bytes()].concat()));
        f.write_str(&jws::encode(json_text::write(&Members { adr: self.address.clone(), ca, key, pin, ver: VERSION })))
    }
}

impl FromStr for EnrollmentToken {
    type Err = InvalidEnrollmentToken;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let members: Members =
            jws::decode(text).and_then(|text| json_text::parse(&text).ok()).ok_or(InvalidEnrollmentToken)?;
        let bytes = |text: String| jws::decode(&text).ok_or(InvalidEnrollmentToken);
        let authority = match (members.pin, members.ca) {
            (Some(pin), None) => Authority::Pin(bytes(pin)?.try_into().map_err(|_| InvalidEnrollmentToken)?),
            (None, Some(pem)) => Authority::Certificate(pem),
            _ => return Err(InvalidEnrollmentToken),
        };
        let credential = match members.key.map(bytes).transpose()? {
            Some(key) => {
                let key: [u8; 32] = key.try_into().map_err(|_| InvalidEnrollmentToken)?;
                let (mut id, mut secret) = ([0; 16], [0; 16]);
                id.copy_from_slice(&key[..16]);
                secret.copy_from_slice(&key[16..]);
                Some((EnrollmentTokenId::new(id), EnrollmentTokenSecret::new(secret)))
            }
            None => None,
        };
        let is_valid = members.ver == VERSION && !members.adr.is_empty();
        if is_valid { Ok(Self { address: members.adr, authority, credential }) } else { Err(InvalidEnrollmentToken) }
    }
}

impl fmt::Debug for EnrollmentToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = self.credential.map(|(id, _)| id.to_string());
        f.debug_struct("EnrollmentToken").field("address", &self.address).field("id", &id).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_with_a_certificate_round_trips() {
        let token = EnrollmentToken {
            address: "muster.example.com".to_owned(),
            authority: Authority::Certificate("-----BEGIN CERTIFICATE-----\n".to_owned()),
            credential: None,
        };
        assert_eq!(token.to_string().parse(), Ok(token));
    }

    #[test]
    fn other_members_versions_and_lengths_are_refused() {
        let pin = jws::encode([1_u8; 32]);
        let parse = |members: &str| jws::encode(members).parse::<EnrollmentToken>();
        assert!(parse(&format!(r#"{{"adr":"a","pin":"{pin}","ver":1}}"#)).is_ok());
        for bad in [
            format!(r#"{{"adr":"a","pin":"{pin}","ver":2}}"#),
            format!(r#"{{"adr":"","pin":"{pin}","ver":1}}"#),
            format!(r#"{{"adr":"a","pin":"{pin}","ver":1,"more":1}}"#),
            format!(r#"{{"adr":"a","pin":"{pin}","ca":"x","ver":1}}"#),
            format!(r#"{{"adr":"a","pin":"{pin}","key":"{pin}A","ver":1}}"#),
            r#"{"adr":"a","pin":"AAAA","ver":1}"#.to_owned(),
            r#"{"adr":"a","ver":1}"#.to_owned(),
        ] {
            assert_eq!(parse(&bad), Err(InvalidEnrollmentToken), "{bad}");
        }
    }

    #[test]
    fn debug_output_hides_the_secret() {
        let authority = Authority::Pin([0; 32]);
        let credential = Some((EnrollmentTokenId::new([1; 16]), EnrollmentTokenSecret::new([0xab; 16])));
        let token = EnrollmentToken { address: "a".to_owned(), authority, credential };
        assert!(!format!("{token:?}").contains("171") && !format!("{token:?}").contains("ab"));
    }
}
