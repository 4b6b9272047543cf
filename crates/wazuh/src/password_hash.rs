//! Password hashes that an import can contain: those of a Wazuh 4.x manager, and those of another muster cluster. Also
//! those that `muster manager setup` writes to a manager.

mod pbkdf2;
mod scrypt;

use argon2::password_hash::phc::PasswordHash;
use argon2::{ARGON2ID_IDENT, Params, Version};
use rand::distr::{Alphanumeric, SampleString as _};
use sha2::{Digest as _, Sha256};

pub use self::pbkdf2::Pbkdf2;
pub use self::scrypt::{Scrypt, ScryptCost};

/// Largest memory of an imported argon2id hash, in KiB.
const MAX_KIB: u32 = 64 << 10;

/// Largest number of passes of an imported hash.
const MAX_PASSES: u32 = 10;

/// Largest number of lanes of an imported hash.
const MAX_LANES: u32 = 4;

/// Length of the salts that a manager creates.
const SALT_LENGTH: usize = 16;

/// Text before the random part of a salt that marks the hashes of `muster manager setup`.
const SETUP_MARK: &str = "muster";

/// API password in the Compose files of wazuh-docker and the Secrets of wazuh-kubernetes.
pub const PUBLISHED_PASSWORD: &str = "MyS3cr37P450r.*-";

/// Returns the passwords with which Wazuh's installers create a user of the API.
pub const fn default_passwords(user: &str) -> [&str; 2] {
    [user, PUBLISHED_PASSWORD]
}

/// Hash in one of the formats of werkzeug, which Wazuh managers use.
pub enum ImportedHash<'a> {
    /// Hash of a manager before 4.9.
    Pbkdf2(Pbkdf2<'a>),
    /// Hash of a manager since 4.9.
    Scrypt(Scrypt<'a>),
}

impl<'a> ImportedHash<'a> {
    /// Parses a hash. Returns `None` if it has another format or is too expensive.
    pub fn parse(text: &'a str) -> Option<Self> {
        Pbkdf2::parse(text).map(Self::Pbkdf2).or_else(|| Scrypt::parse(text).map(Self::Scrypt))
    }

    /// Checks a password, in constant time.
    pub fn is_of(&self, password: &str) -> bool {
        match self {
            Self::Pbkdf2(hash) => hash.is_of(password),
            Self::Scrypt(hash) => hash.is_of(password),
        }
    }
}

/// Checks a password against a hash of a Wazuh manager (`pbkdf2:sha256:ITERATIONS$SALT$HEX` or
/// `scrypt:N:R:P$SALT$HEX`). Returns `None` if the hash has another format or is too expensive. This takes up to about
/// one second.
pub fn is_imported_password(hash: &str, password: &str) -> Option<bool> {
    ImportedHash::parse(hash).map(|hash| hash.is_of(password))
}

/// Returns a new hash as a Wazuh manager creates it.
pub fn hash_for_manager(password: &str) -> String {
    scrypt::create(&random_salt(), password)
}

/// Returns a hash for a manager that replaces one of a default password. [`is_from_setup`] recognizes it.
pub fn hash_for_setup(password: &str) -> String {
    scrypt::create(&format!("{SETUP_MARK}{}", random_salt()), password)
}

/// Returns whether `muster manager setup` has written this hash in place of a default password.
pub fn is_from_setup(hash: &str) -> bool {
    hash.split('$').nth(1).and_then(|salt| salt.strip_prefix(SETUP_MARK)).is_some_and(|rest| rest.len() == SALT_LENGTH)
}

/// Returns the salt of the argon2id hash that replaces an imported hash of the same password. It is as unique as the salt of
/// the imported hash, and lets [`is_same_password`] tell this replacement from a new password.
pub fn replacement_salt(imported: &str) -> Vec<u8> {
    Sha256::digest(imported)[..SALT_LENGTH].to_vec()
}

/// Returns whether the hash in the cluster is the hash of a manager, or has replaced it at a login.
pub fn is_same_password(of_manager: &str, of_cluster: &str) -> bool {
    let salt = PasswordHash::new(of_cluster).ok().and_then(|hash| hash.salt);
    of_manager == of_cluster || salt.is_some_and(|salt| *salt == *replacement_salt(of_manager))
}

fn random_salt() -> String {
    Alphanumeric.sample_string(&mut rand::rng(), SALT_LENGTH)
}

/// Returns whether passwords can be checked against a hash: it has a known format and is not too expensive.
pub fn is_supported_hash(hash: &str) -> bool {
    ImportedHash::parse(hash).is_some() || is_affordable(hash)
}

/// Returns whether this is a complete argon2id hash that costs about as much as one of muster. Every login with it
/// costs that much.
fn is_affordable(hash: &str) -> bool {
    let Ok(hash) = PasswordHash::new(hash) else { return false };
    let is_whole = hash.salt.is_some() && hash.hash.is_some();
    let is_version = hash.version.is_none_or(|version| Version::try_from(version).is_ok());
    let is_bounded =
        |params: Params| params.m_cost() <= MAX_KIB && params.t_cost() <= MAX_PASSES && params.p_cost() <= MAX_LANES;
    hash.algorithm == ARGON2ID_IDENT && is_whole && is_version && Params::try_from(&hash).is_ok_and(is_bounded)
}
