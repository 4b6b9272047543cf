//! Versions in queries. They are compared by their numbers, so `v4.9.2` is less than `v4.12.0`.

/// Number of compared numbers. Versions of Windows have four.
const NUMBERS: usize = 4;

/// Numbers of a version. Missing ones are zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version([u64; NUMBERS]);

impl Version {
    /// Returns the numbers in a text such as `Wazuh v4.14.7` or `18.04.6 LTS`. Returns `None` if it has no digits.
    pub fn find(text: &str) -> Option<Self> {
        let start = text.bytes().position(|byte| byte.is_ascii_digit())?;
        let mut numbers = text[start..].split('.').map(|part| {
            let digits = part.bytes().take_while(u8::is_ascii_digit).count();
            if digits == 0 { 0 } else { part[..digits].parse().unwrap_or(u64::MAX) }
        });
        Some(Self(std::array::from_fn(|_| numbers.next().unwrap_or(0))))
    }

    /// Like [`Version::find`], for a text that contains nothing else than a version. Agents and managers write it with or
    /// without `v` and the name of the product.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let number = text.split_at_checked(6).filter(|(product, _)| product.eq_ignore_ascii_case("wazuh "));
        let number = number.map_or(text, |(_, number)| number);
        let number = number.strip_prefix(['v', 'V']).unwrap_or(number);
        let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if number.split('.').all(is_number) { Self::find(number) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_found_in_what_agents_report() {
        for (text, numbers) in [
            ("Wazuh v4.14.7", [4, 14, 7, 0]),
            ("18.04.6 LTS", [18, 4, 6, 0]),
            ("10.0.19045.3324", [10, 0, 19045, 3324]),
            ("12", [12, 0, 0, 0]),
            ("v4.14.7-rc1.2", [4, 14, 7, 2]),
            ("99999999999999999999.1", [u64::MAX, 1, 0, 0]),
        ] {
            assert_eq!(Version::find(text), Some(Version(numbers)), "{text}");
        }
        assert_eq!(Version::find("rolling"), None);
    }

    #[test]
    fn version_parses_with_and_without_a_prefix() {
        for text in ["4.9.0", "v4.9.0", "wazuh 4.9", "Wazuh v4.9.0", " V4.9 "] {
            assert_eq!(Version::parse(text), Some(Version([4, 9, 0, 0])), "{text}");
        }
        for text in ["", "v", "18.04.6 LTS", "4..9", "4.9.", "latest", "Wazuh", "wazuhé4"] {
            assert_eq!(Version::parse(text), None, "{text}");
        }
    }
}
