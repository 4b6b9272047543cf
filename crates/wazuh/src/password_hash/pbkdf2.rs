//! PBKDF2 hashes of Wazuh managers before 4.9, in the format of werkzeug.

use hex::FromHex;
use pbkdf2::pbkdf2_hmac;
use sha2::Sha256;
use subtle::ConstantTimeEq as _;

/// Largest accepted number of iterations: twice the highest default of werkzeug, about one second on one core.
const MAX_ITERATIONS: u32 = 2_000_000;

/// Length of a hash, in bytes.
const LENGTH: usize = 32;

/// Hash in the format `pbkdf2:sha256:ITERATIONS$SALT$HEX`. The bytes of the salt text are the salt.
pub struct Pbkdf2<'a> {
    iterations: u32,
    salt: &'a str,
    hash: [u8; LENGTH],
}

impl<'a> Pbkdf2<'a> {
    /// Parses a hash. Returns `None` if it has another format or too many iterations.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (_, rest) = text.split_once('$')?;
        let (salt, hex) = rest.split_once('$')?;
        Some(Self { iterations: Self::iterations(text)?, salt, hash: FromHex::from_hex(hex).ok()? })
    }

    /// Returns the number of iterations, without a check of salt and hash.
    pub fn iterations(text: &str) -> Option<u32> {
        let digits = text.strip_prefix("pbkdf2:sha256:")?.split_once('$')?.0;
        let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        digits.parse().ok().filter(|count| is_number && (1..=MAX_ITERATIONS).contains(count))
    }

    /// Returns a hash that no password has, for a comparison that takes the same time.
    pub fn decoy(iterations: u32) -> Self {
        Self { iterations, salt: "", hash: [0; LENGTH] }
    }

    /// Checks a password, in constant time.
    pub fn is_of(&self, password: &str) -> bool {
        let mut hash = [0; LENGTH];
        pbkdf2_hmac::<Sha256>(password.as_bytes(), self.salt.as_bytes(), self.iterations, &mut hash);
        hash.ct_eq(&self.hash).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hash of `password` by Python's `hashlib.pbkdf2_hmac`.
    const SAMPLE: &str =
        "pbkdf2:sha256:1000$NaCl4salt$6a7c31bc3689ed0984e1667b9c19b4b89fdf846c8c1fd2887665dd36f2c2c48e";

    #[test]
    fn pbkdf2_hash_from_python_matches_only_its_password() {
        let hash = Pbkdf2::parse(SAMPLE).unwrap();
        assert!(hash.is_of("password") && !hash.is_of("Password") && !hash.is_of(""));
    }

    #[test]
    fn other_formats_and_too_many_iterations_are_refused() {
        let hex = "00".repeat(LENGTH);
        assert!(Pbkdf2::parse(&format!("pbkdf2:sha256:2000000$salt${hex}")).is_some());
        for text in [
            format!("pbkdf2:sha256:2000001$salt${hex}"),
            format!("pbkdf2:sha256:0$salt${hex}"),
            format!("pbkdf2:sha256:+1$salt${hex}"),
            format!("pbkdf2:sha256$salt${hex}"),
            format!("pbkdf2:sha1:1000$salt${hex}"),
            format!("scrypt:32768:8:1$salt${hex}"),
            format!("pbkdf2:sha256:1000$salt${hex}00"),
            format!("pbkdf2:sha256:1000$salt${}", "é".repeat(LENGTH)),
            "pbkdf2:sha256:1000$salt".to_owned(),
            "$argon2id$".to_owned(),
        ] {
            assert!(Pbkdf2::parse(&text).is_none(), "{text}");
        }
    }
}
