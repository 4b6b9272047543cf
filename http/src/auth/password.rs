//! Password hashes (argon2id). They are computed on the blocking thread pool.

mod work;

use std::net::IpAddr;
use std::time::Duration;

use argon2::Argon2;
use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use muster_control::{ShortText, UserName};
use muster_wazuh::password_hash::{ImportedHash, replacement_salt};

use crate::fair_queue::{FairQueue, Turn};
use crate::response::problem::Problem;
pub(crate) use work::ImportedWork;

/// Hashes a password with a new salt. Returns the PHC string format (argon2id, 19 MiB, 2 passes).
///
/// # Errors
/// If the system provides no random numbers, or if the password has more than 2^32 bytes.
pub fn hash_password(password: &str) -> Result<ShortText, HashError> {
    let hash: PasswordHash = Argon2::default().hash_password(password.as_bytes()).map_err(HashError)?;
    Ok(ShortText::truncated(&hash.to_string()))
}

/// Returns whether a stored hash belongs to this password. It blocks, and has no rate limit, so it is not for requests.
pub fn is_password(password: &str, hash: &str) -> bool {
    compare(password, hash).is_ok_and(|result| result != PasswordCheck::Wrong)
}

/// The password could not be hashed.
#[derive(Debug, thiserror::Error)]
#[error("the password cannot be hashed")]
pub struct HashError(#[source] argon2::password_hash::Error);

/// Result of a password check.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PasswordCheck {
    /// The password is wrong, or the user does not exist.
    Wrong,
    /// The password is correct.
    Correct,
    /// The password is correct, and its hash is one of a Wazuh manager. Contains a new argon2id hash to replace it.
    CorrectWith(ShortText),
}

/// Client that waits for a password hash. One client gets at most half of the turns.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum PasswordClient {
    /// Logins from an address, with the user name if it has logged in from there before. So neither a known user nor
    /// guessed names delay the logins of other known users.
    Login(IpAddr, Option<UserName>),
    /// User that sets a password.
    User(Option<UserName>),
}

/// Checks and hashes passwords, a few at the same time. Each takes tens of milliseconds and 19 MiB. A check against an
/// imported hash takes up to one second and 64 MiB, until the first login with it replaces the hash.
#[derive(Debug)]
pub(crate) struct Passwords {
    turns: FairQueue<PasswordClient>,
    max_wait: Duration,
    /// Hash for unknown users, so that their logins take as long as those with a wrong password.
    dummy_hash: ShortText,
}

impl Passwords {
    /// Limits the number of concurrent checks to `at_once`. Further checks wait up to `max_wait` for their turn.
    ///
    /// # Errors
    /// If the system provides no random numbers.
    pub(crate) fn new(at_once: usize, max_wait: Duration) -> Result<Self, HashError> {
        let password = hex::encode(rand::random::<[u8; 32]>());
        let turns = FairQueue::new(at_once, at_once.div_ceil(2));
        Ok(Self { turns, max_wait, dummy_hash: hash_password(&password)? })
    }

    /// Checks a password against a hash. Without a hash, the result is `Wrong` after the same time.
    ///
    /// If there are imported hashes, a wrong password costs one hash of each format for every user. Therefore the time
    /// does not reveal the format.
    ///
    /// # Errors
    /// If too many other passwords are waiting, or if the hash has an unknown format.
    pub(crate) async fn verify(
        &self,
        client: PasswordClient,
        password: String,
        hash: Option<&ShortText>,
        imported: ImportedWork,
    ) -> Result<PasswordCheck, Problem> {
        let turn = self.turn(client).await?;
        let known = hash.is_some();
        let hash = hash.unwrap_or(&self.dummy_hash).clone();
        let verdict = tokio::task::spawn_blocking(move || {
            let _turn = turn; // Held until the check ends, even if the client disconnects.
            let verdict = compare(&password, hash.as_str())?;
            if verdict == PasswordCheck::Wrong {
                imported.besides(hash.as_str()).try_for_each(|work| work.perform(&password))?;
            }
            Ok::<_, String>(verdict)
        });
        match verdict.await {
            Ok(Ok(verdict)) => Ok(if known { verdict } else { PasswordCheck::Wrong }),
            Ok(Err(cause)) => Err(Problem::internal(&format_args!("invalid stored password hash: {cause}"))),
            Err(error) => Err(Problem::internal(&error)),
        }
    }

    /// Hashes a new password.
    ///
    /// # Errors
    /// If too many other passwords are waiting, or if the system provides no random numbers.
    pub(crate) async fn hash(&self, client: PasswordClient, password: String) -> Result<ShortText, Problem> {
        let turn = self.turn(client).await?;
        let hash = tokio::task::spawn_blocking(move || {
            let _turn = turn; // Held until the hash is ready, even if the client disconnects.
            hash_password(&password)
        });
        match hash.await {
            Ok(hash) => hash.map_err(|error| Problem::internal(&error)),
            Err(error) => Err(Problem::internal(&error)),
        }
    }

    /// Waits for a turn. Only this wait has a timeout: a running hash cannot be cancelled, and operators must be able to
    /// log in to a slow node.
    async fn turn(&self, client: PasswordClient) -> Result<Turn, Problem> {
        let turn = tokio::time::timeout(self.max_wait, self.turns.turn(client)).await;
        turn.map_err(|_| Problem::unavailable("too many logins in progress"))
    }
}

fn compare(password: &str, hash: &str) -> Result<PasswordCheck, String> {
    if let Some(imported) = ImportedHash::parse(hash) {
        if !imported.is_of(password) {
            return Ok(PasswordCheck::Wrong);
        }
        let better = Argon2::default().hash_password_with_salt(password.as_bytes(), &replacement_salt(hash));
        let better: PasswordHash = better.map_err(|error| error.to_string())?;
        return Ok(PasswordCheck::CorrectWith(ShortText::truncated(&better.to_string())));
    }
    let hash = PasswordHash::new(hash).map_err(|error| error.to_string())?;
    let is_correct = Argon2::default().verify_password(password.as_bytes(), &hash).is_ok();
    Ok(if is_correct { PasswordCheck::Correct } else { PasswordCheck::Wrong })
}

/// Hash of `password` by Python's `hashlib.pbkdf2_hmac`.
#[cfg(test)]
const PBKDF2_SAMPLE: &str =
    "pbkdf2:sha256:1000$NaCl4salt$6a7c31bc3689ed0984e1667b9c19b4b89fdf846c8c1fd2887665dd36f2c2c48e";

/// Hash of `Sommer-2026!` by Python's `hashlib.scrypt`, with the parameters of Wazuh managers.
#[cfg(test)]
const SCRYPT_SAMPLE: &str = "scrypt:32768:8:1$Xq3vT7pLk9ZrW2bN$\
    eaf100387982d1b2815ee8cb3fbdc78e899595eef3b953223b29b4f8b7e485e2\
    6b59ddc49674eee50896351f5aeb587f7bb55e2f4bfc92472a3086654cdda9e7";

#[cfg(test)]
mod tests {
    use muster_wazuh::password_hash::is_supported_hash;

    use super::*;

    const CLIENT: PasswordClient = PasswordClient::User(None);
    const MAX_WAIT: Duration = Duration::from_secs(10);

    #[tokio::test]
    async fn timeout_applies_only_while_other_passwords_are_checked() {
        let passwords = Passwords::new(1, Duration::ZERO).unwrap();
        let hash = passwords.hash(CLIENT, "Secret.1".into()).await.unwrap();
        let verify = || passwords.verify(CLIENT, "Secret.1".into(), Some(&hash), ImportedWork::default());

        let other_check = passwords.turn(CLIENT).await.unwrap();
        assert_eq!(verify().await.unwrap_err().detail(), "too many logins in progress");
        drop(other_check);
        assert_eq!(verify().await.unwrap(), PasswordCheck::Correct);
    }

    #[tokio::test]
    async fn only_the_correct_password_is_accepted() {
        let passwords = Passwords::new(2, MAX_WAIT).unwrap();
        let hash = hash_password("Secret.1").unwrap();
        assert!(hash.as_str().starts_with("$argon2id$"), "{hash}");
        assert_eq!(
            passwords.verify(CLIENT, "Secret.1".into(), Some(&hash), ImportedWork::default()).await.unwrap(),
            PasswordCheck::Correct
        );
        assert_eq!(
            passwords.verify(CLIENT, "secret.1".into(), Some(&hash), ImportedWork::default()).await.unwrap(),
            PasswordCheck::Wrong
        );
        assert_eq!(
            passwords.verify(CLIENT, "Secret.1".into(), None, ImportedWork::default()).await.unwrap(),
            PasswordCheck::Wrong
        );
    }

    #[tokio::test]
    async fn imported_hash_is_upgraded_at_login() {
        let passwords = Passwords::new(1, MAX_WAIT).unwrap();
        for (hash, password) in [(PBKDF2_SAMPLE, "password"), (SCRYPT_SAMPLE, "Sommer-2026!")] {
            let imported = ShortText::truncated(hash);
            let work = ImportedWork::of_all([&imported].into_iter());
            assert_eq!(
                passwords.verify(CLIENT, "password2".into(), Some(&imported), work.clone()).await.unwrap(),
                PasswordCheck::Wrong
            );
            let verdict = passwords.verify(CLIENT, password.into(), Some(&imported), work.clone()).await.unwrap();
            let PasswordCheck::CorrectWith(ours) = verdict else { panic!("{verdict:?}") };
            assert!(ours.as_str().starts_with("$argon2id$"), "{ours}");
            assert_eq!(
                passwords.verify(CLIENT, password.into(), Some(&ours), work).await.unwrap(),
                PasswordCheck::Correct
            );
        }
    }

    #[test]
    fn argon2_hashes_must_be_complete_and_within_limits() {
        let ours = hash_password("x").unwrap();
        assert!(is_supported_hash(ours.as_str()), "{ours}");
        let (salt, hash) = ("c29tZXNhbHQ", "G5ajKOcCU1IOvz1fFVhu/2ODw1bJxhvkAAAAAAAAAAA");
        assert!(is_supported_hash(&format!("$argon2id$v=19$m=65536,t=10,p=4${salt}${hash}")));
        for text in [
            format!("$argon2id$v=19$m=65537,t=1,p=1${salt}${hash}"),
            format!("$argon2id$v=19$m=4294967295,t=1,p=1${salt}${hash}"),
            format!("$argon2id$v=19$m=65536,t=11,p=1${salt}${hash}"),
            format!("$argon2id$v=19$m=65536,t=1,p=5${salt}${hash}"),
            format!("$argon2id$v=7$m=65536,t=1,p=1${salt}${hash}"),
            format!("$argon2i$v=19$m=65536,t=1,p=1${salt}${hash}"),
            format!("$argon2id$v=19$m=65536,t=1,p=1${salt}"),
            "$argon2id$v=19$m=65536,t=1,p=1".to_owned(),
            "$argon2id$".to_owned(),
        ] {
            assert!(!is_supported_hash(&text), "{text}");
        }
    }

    #[tokio::test]
    async fn damaged_hash_is_an_internal_error() {
        let passwords = Passwords::new(1, MAX_WAIT).unwrap();
        assert!(
            passwords
                .verify(CLIENT, "x".into(), Some(&ShortText::truncated("plain")), ImportedWork::default())
                .await
                .is_err()
        );
    }
}
