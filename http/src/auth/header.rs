//! The `Authorization` header.

use axum::http::{HeaderMap, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::response::problem::Problem;

/// Returns the bearer token of a request.
///
/// # Errors
/// If the header is missing, malformed, or has another scheme.
pub(crate) fn bearer(headers: &HeaderMap) -> Result<&str, Problem> {
    let no_token = Problem::no_token;
    let value = headers.get(header::AUTHORIZATION).ok_or_else(no_token)?;
    let value = value.to_str().map_err(|_| Problem::bad_token("Invalid authorization header"))?;
    let (scheme, token) = value.trim().split_once(' ').unwrap_or((value.trim(), ""));
    if !scheme.eq_ignore_ascii_case("bearer") {
        return Err(no_token());
    }
    let token = token.trim();
    // `to_str` has refused all other white space.
    if token.is_empty() || token.contains(' ') || token.contains('\t') {
        return Err(Problem::bad_token("Invalid authorization header"));
    }
    Ok(token)
}

/// Returns the name and password of a login, or `None` if the header is missing, malformed, or has another scheme.
pub(crate) fn basic(headers: &HeaderMap) -> Option<(String, String)> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, encoded) = value.trim().split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    decoded.split_once(':').map(|(name, password)| (name.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(authorization: &str) -> HeaderMap {
        HeaderMap::from_iter([(header::AUTHORIZATION, authorization.as_bytes().try_into().unwrap())])
    }

    #[test]
    fn bearer_values_that_are_no_token_are_refused() {
        for value in ["Bearer", "Bearer ", "Bearer a b", "Bearer a\tb", "Bearer a\u{a0}b", "Basic abc", "abc"] {
            assert!(bearer(&headers(value)).is_err(), "{value}");
        }
        assert_eq!(bearer(&headers("bearer abc")).unwrap(), "abc");
        assert!(bearer(&HeaderMap::new()).is_err());
    }

    #[test]
    fn a_password_may_contain_colons() {
        let value = format!("Basic {}", STANDARD.encode("wazuh:a:b"));
        assert_eq!(basic(&headers(&value)), Some(("wazuh".into(), "a:b".into())));
        for value in ["Basic !", "Basic d2F6dWg=", "Bearer abc", "Basic"] {
            assert_eq!(basic(&headers(value)), None, "{value}");
        }
    }
}
