//! Encrypts the messages of an agent, and decrypts those of its manager.

use std::time::Duration;

use muster_wazuh::v4::envelope::Envelope;
use muster_wazuh::v4::{Cipher, ClientKeyLine, FromAgent, SecureChannel, SenderCounter};

/// Key and message counter of an agent. The counter continues across processes, connections and keys.
pub(super) struct AgentChannel {
    channel: SecureChannel,
    counter: SenderCounter,
    method: Cipher,
    /// Id in front of messages. Empty for an agent that is registered with a single IPv4 address.
    id: String,
}

impl AgentChannel {
    /// Creates the channel. The counter starts with the current time, so it increases between runs without being
    /// stored, even if two runs start in the same second.
    pub(super) fn new(identity: &ClientKeyLine, method: Cipher, now: Duration) -> Self {
        let counter = SenderCounter::at_time(now);
        Self { channel: channel_of(identity), counter, method, id: prefix_of(identity) }
    }

    /// Replaces the key.
    pub(super) fn adopt(&mut self, identity: &ClientKeyLine) {
        self.channel = channel_of(identity);
        self.id = prefix_of(identity);
    }

    /// Increments the counter without a message, as if a message was lost.
    pub(super) fn skip_number(&self) {
        self.counter.next();
    }

    /// Returns the encrypted message, or `None` if it exceeds the size limit of the protocol.
    pub(super) fn seal(&self, message: &FromAgent<'_>) -> Option<Vec<u8>> {
        self.channel.seal_as(&self.id, self.method, self.counter.next(), &message.encode()).ok()
    }

    /// Returns a message that cannot be decrypted.
    pub(super) fn garbage(&self, noise: &[u8]) -> Vec<u8> {
        let id = if self.id.is_empty() { String::new() } else { format!("!{}!", self.id) };
        [id.as_bytes(), b"#AES:", noise].concat()
    }

    /// Returns the payload of a message, or `None` if it cannot be decrypted with this key. The agent uses only its
    /// configured cipher.
    pub(super) fn open(&self, envelope: &[u8]) -> Option<Vec<u8>> {
        match Envelope::parse(envelope) {
            Ok(Envelope::Sealed(sealed)) if sealed.method == self.method => {
                self.channel.open(&sealed).ok().map(|opened| opened.payload)
            }
            _ => None,
        }
    }
}

fn channel_of(identity: &ClientKeyLine) -> SecureChannel {
    SecureChannel::for_key(&identity.id, identity.name.as_str(), &identity.key.to_string())
}

fn prefix_of(identity: &ClientKeyLine) -> String {
    if identity.address.sends_id() { identity.id.clone() } else { String::new() }
}
