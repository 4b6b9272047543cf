//! Public and private keys of the `age` format.

#![expect(deprecated, reason = "the `age` of current distributions knows only X25519 keys")]

use std::io::Write as _;
use std::path::Path;

use age::secrecy::ExposeSecret as _;
use age::{Encryptor, Identity, IdentityFile, Recipient, pq, x25519};
use anyhow::{Context, bail};
use muster_cli::input::text_file;

const PRIVATE_KEY: &str = "AGE-SECRET-KEY-";

/// Public keys to which a file is encrypted. `age` does not mix the two kinds.
#[derive(Clone, Debug)]
pub(crate) enum Recipients {
    Classic(Vec<x25519::Recipient>),
    PostQuantum(Vec<pq::Recipient>),
}

/// Reason why a list of recipients is invalid. It never contains the key, which may be a private one.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidRecipients {
    #[error("recipient {0} is a private key; use its public key, which `age-keygen -y FILE` prints")]
    PrivateKey(usize),
    #[error("recipient {0} is not a public key of age-keygen (age1...); SSH keys and plugins are not supported")]
    Unknown(usize),
    #[error("post-quantum recipients (age1pq1...) cannot be mixed with others")]
    Mixed,
}

impl Recipients {
    /// Parses public keys. Returns `None` for an empty list.
    pub(crate) fn parse(keys: &[String]) -> Result<Option<Self>, InvalidRecipients> {
        let (mut classic, mut post_quantum) = (Vec::new(), Vec::new());
        for (number, key) in (1..).zip(keys) {
            match (key.trim().parse(), key.trim().parse()) {
                (Ok(key), _) => classic.push(key),
                (_, Ok(key)) => post_quantum.push(key),
                _ if key.contains(PRIVATE_KEY) => return Err(InvalidRecipients::PrivateKey(number)),
                _ => return Err(InvalidRecipients::Unknown(number)),
            }
        }
        match (classic.is_empty(), post_quantum.is_empty()) {
            (true, true) => Ok(None),
            (false, true) => Ok(Some(Self::Classic(classic))),
            (true, false) => Ok(Some(Self::PostQuantum(post_quantum))),
            (false, false) => Err(InvalidRecipients::Mixed),
        }
    }

    /// Encrypts a whole snapshot.
    pub(crate) fn encrypt(&self, snapshot: &[u8]) -> anyhow::Result<Vec<u8>> {
        let mut stream = self.encryptor()?.0.wrap_output(Vec::new())?;
        stream.write_all(snapshot)?;
        Ok(stream.finish()?)
    }

    /// Returns an encryptor for one file, and a new private key that opens this file too.
    ///
    /// The writer has no private key of the recipients. It verifies the file with this key, which it never stores.
    pub(super) fn encryptor(&self) -> anyhow::Result<(Encryptor, Identities)> {
        match self {
            Self::Classic(keys) => {
                let one_time = x25519::Identity::generate();
                encryptor(keys, &one_time.to_public(), one_time)
            }
            Self::PostQuantum(keys) => {
                let one_time = pq::Identity::generate();
                encryptor(keys, &one_time.to_public(), one_time)
            }
        }
    }
}

fn encryptor<R: Recipient>(
    keys: &[R],
    one_time_public: &R,
    one_time: impl Identity + Send + Sync + 'static,
) -> anyhow::Result<(Encryptor, Identities)> {
    let all = keys.iter().chain([one_time_public]).map(|key| key as &dyn Recipient);
    let encryptor = Encryptor::with_recipients(all).context("cannot encrypt to the recipients")?;
    Ok((encryptor, Identities(vec![Box::new(one_time)])))
}

/// Creates a key for backups. Returns the content of its identity file, and its public key.
pub(crate) fn generate_key() -> (String, String) {
    let identity = x25519::Identity::generate();
    let public = identity.to_public().to_string();
    (format!("# public key: {public}\n{}\n", identity.to_string().expose_secret()), public)
}

/// Returns the public key of the first key in the text of an identity file.
pub(crate) fn public_key_in(text: &str) -> anyhow::Result<String> {
    let classic = |line: &str| Some(line.parse::<x25519::Identity>().ok()?.to_public().to_string());
    let post_quantum = |line: &str| Some(line.parse::<pq::Identity>().ok()?.to_public().to_string());
    let public = text.lines().map(str::trim).find_map(|line| classic(line).or_else(|| post_quantum(line)));
    public.context("the file has no key of age-keygen")
}

/// Private keys that open encrypted files.
pub(crate) struct Identities(Vec<Box<dyn Identity + Send + Sync>>);

impl Identities {
    /// Reads a file of `age-keygen`.
    pub(crate) fn read(path: &Path) -> anyhow::Result<Self> {
        let name = path.display();
        let text = text_file::read(path).with_context(|| format!("cannot read the identity file {name}"))?;
        let lines = text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
        let keys = IdentityFile::from_buffer(lines.as_bytes()).ok().and_then(|file| file.into_identities().ok());
        match keys {
            Some(keys) if !keys.is_empty() => Ok(Self(keys)),
            _ => bail!("{name} is not an identity file: expected private keys of age-keygen ({PRIVATE_KEY}1...)"),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &dyn Identity> {
        self.0.iter().map(|key| &**key as &dyn Identity)
    }
}
