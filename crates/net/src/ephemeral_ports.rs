//! Ports that the system assigns to outgoing connections.

use std::fs;
use std::ops::RangeInclusive;

/// Returns the port range, or `None` if it is unknown.
pub fn range() -> Option<RangeInclusive<u16>> {
    parse(&fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").ok()?)
}

fn parse(range: &str) -> Option<RangeInclusive<u16>> {
    let mut ends = range.split_whitespace().map(|end| end.parse().ok());
    Some(ends.next()??..=ends.next()??)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ephemeral_port_range_is_parsed() {
        assert_eq!(parse("32768\t60999\n"), Some(32_768..=60_999));
        assert_eq!(parse(""), None);
    }
}
