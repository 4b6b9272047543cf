//! Formats of timestamps in notifications.

use muster_control::Timestamp;
use muster_problems::date;
pub(crate) use muster_problems::iso;
use time::format_description::well_known::Rfc2822;

/// Returns a timestamp in the format of mail (RFC 5322, section 3.3).
pub(crate) fn mail(at: Timestamp) -> String {
    date(at).format(&Rfc2822).unwrap_or_default() // a date that this format does not support
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timestamp_has_the_format_of_its_receiver() {
        let at = Timestamp::from_millis(1_709_994_123_045);
        assert_eq!(iso(at), "2024-03-09T14:22:03Z");
        assert_eq!(mail(at), "Sat, 09 Mar 2024 14:22:03 +0000");
        assert_eq!(iso(Timestamp::from_millis(u64::MAX)), "9999-12-31T23:59:59Z");
    }
}
