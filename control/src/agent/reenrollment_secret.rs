//! Secrets with which agents of Wazuh 5.x replace their keys (`docs/internals/agent-protocol-5.md`, section 2.6).

use std::fmt;

use minicbor::{Decode, Encode};

use crate::agent::Agent;
use crate::base::{EnrollmentTokenId, Millis, Timestamp, levels};

/// Time after an enrollment in which the agent uses its new key. It waits 20 s before (`docs/internals/agent-protocol-5.md`,
/// section 2.3).
const USES_KEY_WITHIN: Millis = Millis::from_secs(30);

/// Secret with which an agent can replace its key. Its debug output is `[secret]`.
#[derive(Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct ReenrollmentSecret(#[cbor(n(0), with = "minicbor::bytes")] [u8; 32]);
levels! { value ReenrollmentSecret }

impl ReenrollmentSecret {
    /// Wraps 32 random bytes.
    pub const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the bytes.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Debug for ReenrollmentSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[secret]")
    }
}

/// Valid secrets of one agent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReenrollmentSecrets {
    /// Secret of the newest enrollment.
    #[n(0)]
    pub newest: ReenrollmentSecret,
    /// Secret with which the agent requested the newest one. The agent still has it if the response was lost, so it is
    /// valid until the agent uses its new key.
    #[n(1)]
    pub previous: Option<ReenrollmentSecret>,
    /// Token with which the agent got the newest secret, until it uses its new key. If the response was lost, the agent
    /// uses the token again.
    #[n(2)]
    pub token: Option<EnrollmentTokenId>,
}

impl ReenrollmentSecrets {
    /// Returns the valid secrets.
    pub fn iter(&self) -> impl Iterator<Item = &ReenrollmentSecret> {
        std::iter::once(&self.newest).chain(&self.previous)
    }
}

impl Agent {
    /// Returns whether the agent enrolled on port 1517 so recently that it may use its new key soon, if it has not yet.
    ///
    /// Until then, another machine with the same name and address must not replace the key. Behind a balancer, all
    /// machines have one address.
    pub(crate) fn may_use_new_key_soon(&self, now: Timestamp) -> bool {
        self.secrets.is_some() && now.since(self.key_given_at()) < USES_KEY_WITHIN
    }

    /// Removes the former secret and the token, because the agent has used the key that it got with the newest secret.
    pub(crate) fn settle_new_secret(&mut self) {
        let is_settled = |secrets: &ReenrollmentSecrets| secrets.previous.is_none() && secrets.token.is_none();
        if let Some(secrets) = self.secrets.as_mut().filter(|secrets| !is_settled(secrets)) {
            let secrets = secrets.make_mut();
            (secrets.previous, secrets.token) = (None, None);
        }
    }
}
