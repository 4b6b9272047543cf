//! Encrypts and decrypts the messages of one agent, and shortens request numbers if the agent needs that.
//!
//! muster's request numbers contain the purpose of the request, so that any node can assign the reply. But recent agents ignore
//! a request unless its number has at most eight hexadecimal digits. They get a random alias instead, and their replies are
//! translated back. A reply on another connection keeps its alias, so it counts as lost.

use std::borrow::Cow;
use std::sync::{Mutex, MutexGuard, PoisonError};

use muster_control::Agent;
use muster_wazuh::v4::envelope::Sealed;
use muster_wazuh::v4::{
    AgentVersion, Cipher, CodecError, FromAgent, Numbering, Opened, RequestNumber, SecureChannel, Startup, ToAgent,
};

/// Largest number of aliases for one agent. It is more than the requests that a node sends without waiting for a reply.
const MAX_ALIASES: usize = 64;

const SHORT: &str = "messages of this node are shorter than the size limit";

/// The key of an agent, and the aliases of its requests.
pub(super) struct AgentCipher {
    channel: SecureChannel,
    /// The aliases, oldest first. It is `None` while the agent accepts long request numbers.
    aliases: Mutex<Option<Vec<Alias>>>,
}

struct Alias {
    short: String,
    long: String,
    is_answered: bool,
}

impl AgentCipher {
    pub(super) fn new(agent: &Agent) -> Self {
        let channel = SecureChannel::for_key(&agent.id.to_string(), agent.own_name().as_str(), &agent.key.to_string());
        let needs_aliases = agent.info.version.as_ref().is_some_and(|version| needs_aliases(version.as_str()));
        Self { channel, aliases: Mutex::new(needs_aliases.then(Vec::new)) }
    }

    /// Decrypts a message, and restores its request number.
    pub(super) fn open(&self, sealed: &Sealed<'_>) -> Result<Opened, CodecError> {
        let mut opened = self.channel.open(sealed)?;
        if !opened.payload.starts_with(b"#!-") {
            return Ok(opened); // spares events the second parse
        }
        let restored = match FromAgent::decode(&opened.payload) {
            FromAgent::Startup(Startup::Version(version)) if needs_aliases(&version) => {
                self.aliases().get_or_insert_default();
                None
            }
            FromAgent::Reply { number, body } => {
                self.long_number(number, true).map(|long| FromAgent::Reply { number: valid(&long), body }.encode())
            }
            FromAgent::RequestAck(number) => {
                self.long_number(number, false).map(|long| FromAgent::RequestAck(valid(&long)).encode())
            }
            _ => None,
        };
        opened.payload = restored.unwrap_or(opened.payload);
        Ok(opened)
    }

    /// Encrypts a message and puts it into a frame.
    pub(super) fn seal_frame(&self, method: Cipher, numbering: Numbering, payload: &[u8]) -> Vec<u8> {
        self.channel.seal_frame(method, numbering, &self.shortened(payload)).expect(SHORT)
    }

    /// Encrypts a message for a datagram.
    pub(super) fn seal(&self, method: Cipher, numbering: Numbering, payload: &[u8]) -> Vec<u8> {
        self.channel.seal(method, numbering, &self.shortened(payload)).expect(SHORT)
    }

    /// Returns a payload with the alias of its request number.
    fn shortened<'a>(&self, payload: &'a [u8]) -> Cow<'a, [u8]> {
        let Some(aliases) = &mut *self.aliases() else { return payload.into() };
        let known =
            |number: RequestNumber<'_>| aliases.iter().find(|it| it.long == number.as_str()).map(|it| it.short.clone());
        match ToAgent::decode(payload) {
            ToAgent::Request { number, component, command } => {
                let short = known(number).unwrap_or_else(|| add_alias(aliases, number));
                ToAgent::Request { number: valid(&short), component, command }.encode().into()
            }
            ToAgent::RequestAck(number) => {
                known(number).map_or(payload.into(), |short| ToAgent::RequestAck(valid(&short)).encode().into())
            }
            _ => payload.into(),
        }
    }

    /// Returns the request number behind an alias. Only the newest answered alias stays, because UDP can repeat its reply.
    fn long_number(&self, short: RequestNumber<'_>, is_reply: bool) -> Option<String> {
        let mut aliases = self.aliases();
        let aliases = aliases.as_mut()?;
        let alias = aliases.iter_mut().find(|alias| alias.short == short.as_str())?;
        alias.is_answered |= is_reply;
        let long = alias.long.clone();
        aliases.retain(|other| !(is_reply && other.is_answered) || other.long == long);
        Some(long)
    }

    fn aliases(&self) -> MutexGuard<'_, Option<Vec<Alias>>> {
        self.aliases.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Adds an alias, and returns it. It is unpredictable, as a challenge needs, and differs from those of the open requests.
fn add_alias(aliases: &mut Vec<Alias>, long: RequestNumber<'_>) -> String {
    let mut candidates = std::iter::repeat_with(|| format!("{:08x}", rand::random::<u32>()));
    let short = candidates.find(|short| aliases.iter().all(|it| it.short != *short)).expect("the candidates never end");
    if aliases.len() == MAX_ALIASES {
        aliases.remove(0);
    }
    aliases.push(Alias { short: short.clone(), long: long.to_string(), is_answered: false });
    short
}

/// Returns whether this version checks request numbers. Wazuh added the check to two release lines.
fn needs_aliases(version: &str) -> bool {
    let older_line = AgentVersion::new(4, 10, 6)..AgentVersion::new(4, 11, 0);
    version.parse().is_ok_and(|version| older_line.contains(&version) || version >= AgentVersion::new(4, 14, 11))
}

fn valid(number: &str) -> RequestNumber<'_> {
    RequestNumber::new(number).expect("it is an alias or the request number behind one")
}
