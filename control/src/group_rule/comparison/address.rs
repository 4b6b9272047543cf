//! Comparisons of IP addresses. An IPv6 address has many spellings: the state has registered addresses in full length, and
//! those of connections in the short form.

use std::net::Ipv6Addr;

use crate::agent::AddressPattern;

/// Address or network that matches all its spellings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pattern: AddressPattern,
    /// Spelling in the state. Most texts need only a comparison with it.
    normal: String,
}

impl Address {
    /// Parses an address or a network. Brackets around an IPv6 address and its zone, such as `%eth0`, do not count.
    pub fn parse(text: &str) -> Option<Self> {
        pattern(text).map(|pattern| Self { pattern, normal: pattern.to_string() })
    }

    /// Returns whether a text is this address.
    pub fn is(&self, text: &str) -> bool {
        self.normal.eq_ignore_ascii_case(text) || (text.contains([':', '/']) && pattern(text) == Some(self.pattern))
    }

    /// Returns whether this is a network.
    pub fn is_network(&self) -> bool {
        matches!(self.pattern, AddressPattern::Network(..))
    }

    /// Returns whether a text is an address in this network, or a network that lies within it.
    pub(super) fn contains(&self, text: &str) -> bool {
        match (self.pattern, pattern(text)) {
            (_, Some(AddressPattern::Host(ip))) => self.pattern.admits(ip),
            (AddressPattern::Network(_, own), Some(AddressPattern::Network(ip, prefix))) => {
                prefix >= own && self.pattern.admits(ip)
            }
            _ => false,
        }
    }
}

fn pattern(text: &str) -> Option<AddressPattern> {
    if !text.contains(':') {
        return text.parse().ok();
    }
    let text = text.strip_prefix('[').and_then(|inner| inner.strip_suffix(']')).unwrap_or(text);
    text.split_once('%').map_or(text, |(address, _)| address).parse().ok()
}

/// Returns whether `text` is an IPv6 address or network whose short or full form begins with `start`.
pub(super) fn begins_with(text: &str, start: &str) -> bool {
    let Ok(address) = text.split(['/', '%']).next().unwrap_or_default().parse::<Ipv6Addr>() else { return false };
    let begins = |notation: String| notation.get(..start.len()).is_some_and(|part| part.eq_ignore_ascii_case(start));
    begins(address.to_string()) || begins(AddressPattern::Host(address.into()).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: &str = "2001:0DB8:0000:0000:0000:0000:0000:0005";

    #[test]
    fn all_spellings_of_an_address_are_equal() {
        let same: [&[&str]; 3] = [
            &[FULL, "2001:db8::5", "2001:DB8:0:0::5", "[2001:db8::5]", "2001:db8::5%eth0", "2001:db8::5/128"],
            &["10.0.0.5", "::ffff:10.0.0.5", "::FFFF:a00:5", "10.0.0.5/32"],
            &["2001:db8::/32", "2001:0DB8:0000:0000:0000:0000:0000:0000/32"],
        ];
        for (row, texts) in same.iter().enumerate() {
            for address in texts.iter().map(|text| Address::parse(text).unwrap()) {
                for (other_row, others) in same.iter().enumerate() {
                    assert!(others.iter().all(|other| address.is(other) == (row == other_row)), "{address:?}");
                }
            }
        }
        assert_eq!(Address::parse("2001:db8:"), None);
    }

    #[test]
    fn network_contains_addresses_and_smaller_networks() {
        for (network, inside, outside) in [
            ("10.1.0.0/16", ["10.1.255.255", "::ffff:10.1.0.1", "10.1.2.0/24"], ["10.2.0.0", "10.1.0.0/8", "any"]),
            ("2001:db8::/32", [FULL, "2001:db8::5%eth0", "2001:db8::/32"], ["2001:db9::", "10.1.0.1", ""]),
        ] {
            let network = Address::parse(network).unwrap();
            assert_eq!(inside.map(|text| network.contains(text)), [true; 3], "{network:?}");
            assert_eq!(outside.map(|text| network.contains(text)), [false; 3], "{network:?}");
        }
    }

    #[test]
    fn address_prefix_matches_in_both_notations() {
        assert!(begins_with(FULL, "2001:db8:") && begins_with("2001:db8::5", "2001:0db8:0000"));
        assert!(!begins_with(FULL, "2001:db9:") && !begins_with(FULL, ":5") && !begins_with("10.0.0.5", "10"));
    }
}
