//! The header `Retry-After` (RFC 9110, section 10.2.3).

use std::time::{Duration, SystemTime};

/// Longest time for which a server can suspend the requests of a node.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(600);

/// Returns the time for which a server wants no request, at most 10 min. `header` returns a header of its response.
///
/// Only 429 and 503 concern the whole server. Other responses refuse one request, which must not block the others.
/// A date counts from the `Date` of the response, because the clock of the server may differ. Without it, it counts
/// from `now`.
pub fn retry_after<'a>(status: u16, header: impl Fn(&str) -> Option<&'a str>, now: SystemTime) -> Option<Duration> {
    if ![429, 503].contains(&status) {
        return None;
    }
    let text = header("retry-after")?.trim();
    let delay = if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        Duration::from_secs(text.parse().unwrap_or(u64::MAX))
    } else {
        let sent_at = header("date").and_then(|date| httpdate::parse_http_date(date).ok());
        httpdate::parse_http_date(text).ok()?.duration_since(sent_at.unwrap_or(now)).unwrap_or_default()
    };
    Some(delay.min(MAX_RETRY_AFTER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date_and_has_a_limit() {
        let now = httpdate::parse_http_date("Sat, 09 Mar 2024 14:00:00 GMT").unwrap();
        for (status, value, date, expected) in [
            (429, "30", None, Some(30)),
            (503, "0", None, Some(0)),
            (429, "86400", None, Some(600)),
            (429, "99999999999999999999999", None, Some(600)),
            (503, "Sat, 09 Mar 2024 14:02:00 GMT", None, Some(120)),
            (503, "Sat, 09 Mar 2024 13:00:45 GMT", Some("Sat, 09 Mar 2024 13:00:00 GMT"), Some(45)),
            (503, "Sat, 09 Mar 2024 13:00:00 GMT", None, Some(0)),
            (503, "Sun, 10 Mar 2024 14:00:00 GMT", None, Some(600)),
            (429, "-1", None, None),
            (429, "", None, None),
            (413, "30", None, None),
        ] {
            let delay = retry_after(status, |name| if name == "date" { date } else { Some(value) }, now);
            assert_eq!(delay, expected.map(Duration::from_secs), "{status} {value}");
        }
    }
}
