//! User names from other systems: an identity provider, or an import. Audit records show them, so they must not pass for
//! other names. Proposers use these functions. Stored names are not checked again.

use sha2::{Digest as _, Sha256};

use super::{RESERVED, SSO, UserName, is_word};

/// Largest length of a user name, in bytes.
const MAX_LENGTH: usize = 64;

impl UserName {
    /// Returns the name of the user for any name at the identity provider.
    ///
    /// Spaces, colons and invisible characters become `_`, and a long name is cut. A name that was changed ends with a
    /// hash of the original, so that different people keep different names.
    pub fn of_person(person: &str) -> Self {
        let is_unusable = |c: char| c == ':' || is_invisible(c);
        Self::of_sso(person).filter(|_| !person.contains(is_unusable)).unwrap_or_else(|| {
            let hash = Sha256::digest(person);
            let suffix = format!("-{:08x}", u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]));
            let name = format!("{SSO}{}", person.replace(is_unusable, "_"));
            Self(format!("{}{suffix}", &name[..name.floor_char_boundary(MAX_LENGTH - suffix.len())]).into())
        })
    }

    /// Checks that an imported user may have this name.
    ///
    /// # Errors
    /// With the reason, if the name looks like one that the cluster gives, or has invisible characters.
    pub fn check_for_import(&self) -> Result<(), &'static str> {
        let name = self.0.to_ascii_lowercase();
        // Other alphabets have letters that look like those of a prefix, and symbols that look like `@` and `/`.
        let is_plain = |c: char| c.is_alphanumeric() || c == '%' || u8::try_from(c).is_ok_and(is_word);
        if name.starts_with(SSO) {
            Err("names that begin with sso/ are reserved for single sign-on")
        } else if RESERVED.iter().any(|prefix| name.starts_with(prefix)) {
            Err("names that begin with analysis@, audit@, enrollment@ or retention@ are reserved for the cluster")
        } else if name.contains(is_invisible) {
            Err("the name has an invisible character")
        } else if name.is_ascii() || name.chars().all(is_plain) {
            Ok(())
        } else {
            Err("a name that is not ASCII may have only letters, digits and _ . % -")
        }
    }
}

/// Returns whether a character is a control character, a blank, or one that Unicode lets programs ignore
/// (`Default_Ignorable_Code_Point`).
fn is_invisible(c: char) -> bool {
    c.is_control()
        || c.is_whitespace()
        || matches!(c,
        '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{180b}'..='\u{180f}'
            | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{2800}' | '\u{3164}'
            | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fffc}' | '\u{1bca0}'..='\u{1bca3}'
            | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}')
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_person_gets_an_own_visible_name() {
        for kept in ["zoë@example.com", &"a".repeat(60)] {
            assert_eq!(Some(UserName::of_person(kept)), UserName::of_sso(kept));
        }
        let people = ["a_b", "a b", "a:b", "a\nb", "a\u{200b}b", "a\u{3164}b", &"ä".repeat(126), &"ä".repeat(127)];
        let names = BTreeSet::from(people.map(UserName::of_person));
        assert_eq!(names.len(), people.len());
        for name in names {
            assert!(name.as_str().parse::<UserName>().is_ok() && !name.as_str().contains(is_invisible), "{name}");
        }
    }

    #[test]
    fn imported_name_does_not_imitate_the_cluster() {
        let is_allowed = |name: &str| name.parse::<UserName>().expect("a user name").check_for_import().is_ok();
        for name in ["audit", "alice@example.com", "jörg.müller"] {
            assert!(is_allowed(name), "{name}");
        }
        for name in ["audit@cluster", "Retention@all", "SSO/a", "\u{430}udit@a", "audit\u{ff20}a", "wazuh\u{3164}"] {
            assert!(!is_allowed(name), "{name}");
        }
    }
}
