//! Rules for new passwords (`docs/internals/wazuh-api.md`, section 2.20).

use std::ops::RangeInclusive;

use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Length of a password, in characters.
const LENGTH: RangeInclusive<usize> = 8..=64;

/// Checks a new password. As in Wazuh, spaces and non-ASCII letters count as symbols.
///
/// # Errors
/// If the length is wrong, or if it lacks a lower-case letter, an upper-case letter, a digit or a symbol.
pub(crate) fn check_password(password: &str) -> Result<(), Problem> {
    if !LENGTH.contains(&password.chars().count()) {
        return Err(Problem::refused(ErrorCode::PasswordLength));
    }
    let kinds: [fn(char) -> bool; 4] =
        [char::is_lowercase, char::is_uppercase, char::is_numeric, |c| !c.is_ascii_alphanumeric()];
    if kinds.iter().all(|is_of| password.chars().any(is_of)) {
        Ok(())
    } else {
        Err(Problem::refused(ErrorCode::PasswordTooSimple))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_has_8_to_64_characters_of_four_kinds() {
        for good in ["Secret.1", "Secret 1", "Passwört1", "ÄÖ-ä 1234", &format!("aA1.{}", "x".repeat(60))] {
            assert!(check_password(good).is_ok(), "{good}");
        }
        for bad in ["", "Secre.1", &format!("aA1.{}", "x".repeat(61)), "secret.1", "SECRET.1", "Secret..", "Secret11"] {
            assert!(check_password(bad).is_err(), "{bad}");
        }
    }
}
