//! Failure thresholds in options.

use muster_api::commands::FailureThreshold;

/// Parses a number or a percentage. The cluster checks its range.
pub(crate) fn parse(text: &str) -> Result<FailureThreshold, String> {
    match text.strip_suffix('%').unwrap_or(text).parse::<u32>() {
        Ok(_) if text.ends_with('%') => Ok(FailureThreshold::Percent(text.to_owned())),
        Ok(count) => Ok(FailureThreshold::Count(count)),
        Err(_) => Err("expected a number or a percentage, for example 5 or 5%".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_threshold_is_a_number_or_a_percentage() {
        assert_eq!(parse("5"), Ok(FailureThreshold::Count(5)));
        assert_eq!(parse("5%"), Ok(FailureThreshold::Percent("5%".to_owned())));
        for text in ["", "%", "five", "-1", "5%%"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
