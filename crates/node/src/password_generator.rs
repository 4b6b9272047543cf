//! Generates random passwords.

use muster_cli::input::Secret;
use rand::RngExt;
use rand::seq::SliceRandom;

const LOWER: &[u8] = b"abcdefghijkmnopqrstuvwxyz";
const UPPER: &[u8] = b"ABCDEFGHJKLMNPQRSTUVWXYZ";
const DIGITS: &[u8] = b"23456789";
/// Symbols that need no quotes in a shell, in TOML, in a URL or in an HTTP header.
const SYMBOLS: &[u8] = b"-_.";

/// Returns a password of 32 characters with about 180 bits of entropy. It has lower case letters, upper case letters,
/// digits and symbols, as the API requires (`docs/internals/wazuh-api.md`, section 2.20). It has no characters that look alike.
pub(crate) fn generate() -> Secret {
    let mut random = rand::rng();
    let mut password = Vec::with_capacity(32);
    for (alphabet, count) in [(LOWER, 14), (UPPER, 10), (DIGITS, 6), (SYMBOLS, 2)] {
        password.extend((0..count).map(|_| alphabet[random.random_range(0..alphabet.len())]));
    }
    password.shuffle(&mut random);
    // The first character is a letter or digit, because a command line would parse a leading `-` as an option.
    if let Some(letter) = password.iter().position(u8::is_ascii_alphanumeric) {
        password.swap(0, letter);
    }
    Secret::new(String::from_utf8(password).expect("the alphabets are ASCII"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_passwords_meet_the_rules_and_differ() {
        let (one, other) = (generate(), generate());
        assert_ne!(one.reveal(), other.reveal());
        for kind in [LOWER, UPPER, DIGITS, SYMBOLS] {
            assert!(one.reveal().bytes().any(|byte| kind.contains(&byte)), "{}", one.reveal());
        }
        assert_eq!(one.reveal().len(), 32);
        assert!(one.reveal().starts_with(|first: char| first.is_ascii_alphanumeric()));
    }
}
