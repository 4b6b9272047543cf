//! Accepts request targets that Wazuh accepts and this server would otherwise reject.
//!
//! A slash may follow the path, as in `/security/roles/?role_ids=100`. The characters `"`, `<` and `>` may be in the query
//! without percent-encoding, as in `/agents?q=id>100`.
//!
//! hyper rejects such a query before a handler can see it. Therefore the connection replaces each of these characters
//! with a placeholder that hyper accepts, and the service restores them. A placeholder has the length of its character.
//! So the replacement can never change where a request ends, and the next one starts.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::http::Uri;

/// Placeholder for the replaced characters. If a client sends this character itself, it stays.
const PLACEHOLDER: u8 = b'^';

/// Largest number of replaced characters. hyper rejects a longer target, so further bytes belong to no valid request.
const MAX_REPLACED: usize = u16::MAX as usize;

/// Removes a slash from the end of the path.
pub(super) fn remove_last_slash(uri: &mut Uri) {
    let path = uri.path().strip_suffix('/').filter(|path| !path.is_empty() && !path.ends_with('/'));
    let target = path.map(|path| match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    });
    if let Some(shorter) = target.and_then(|target| with_target(uri, &target)) {
        *uri = shorter;
    }
}

/// Returns the URI with another path and query. Returns `None` if they are too long.
fn with_target(uri: &Uri, target: &str) -> Option<Uri> {
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(target.parse().ok()?);
    Uri::from_parts(parts).ok()
}

/// Replaced characters of one request. The connection writes them, and its service reads them.
#[derive(Clone, Default)]
pub(super) struct Replaced(Arc<Mutex<Vec<u8>>>);

impl Replaced {
    fn lock(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Restores the characters in the query, with percent-encoding. A query that is too long for it keeps the
    /// placeholders, which `search` refuses, and `q` outside of backquotes.
    pub(super) fn restore(&self, uri: &mut Uri) {
        let replaced = std::mem::take(&mut *self.lock());
        let Some(query) = uri.query().filter(|_| replaced.iter().any(|byte| *byte != PLACEHOLDER)) else { return };
        let mut target = format!("{}?", uri.path());
        let mut replaced = replaced.into_iter();
        for c in query.chars() {
            match if c == char::from(PLACEHOLDER) { replaced.next() } else { None } {
                Some(byte) if byte != PLACEHOLDER => target.push_str(&format!("%{byte:02X}")),
                _ => target.push(c),
            }
        }
        if let Some(restored) = with_target(uri, &target) {
            *uri = restored;
        }
    }
}

/// Part of a connection's input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// Method and path of a request.
    Path,
    /// Query string of a request.
    Query,
    /// Everything up to the next request.
    Rest,
}

/// Replaces the characters in the input of a connection.
pub(super) struct QueryFilter {
    part: Part,
    replaced: Replaced,
}

impl QueryFilter {
    /// Creates the filter for a new connection.
    pub(super) fn new(replaced: Replaced) -> Self {
        Self { part: Part::Path, replaced }
    }

    /// Expects a new request. Call it only if the former request has been answered.
    pub(super) fn next_request(&mut self) {
        self.part = Part::Path;
        self.replaced.lock().clear();
    }

    /// Reads the next bytes of the connection, and replaces characters in them.
    pub(super) fn filter(&mut self, bytes: &mut [u8]) {
        for byte in bytes {
            match (self.part, *byte) {
                (Part::Rest, _) => return,
                (_, b'\n') | (Part::Query, b' ') => self.part = Part::Rest,
                (Part::Path, b'?') => self.part = Part::Query,
                (Part::Query, b'"' | b'<' | b'>' | PLACEHOLDER) => {
                    let mut replaced = self.replaced.lock();
                    if replaced.len() < MAX_REPLACED {
                        replaced.push(*byte);
                    }
                    *byte = PLACEHOLDER;
                }
                (Part::Path | Part::Query, _) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the head as hyper sees it, and the restored URI.
    fn passed(head: &str, cut: usize) -> (String, Uri) {
        let replaced = Replaced::default();
        let mut filter = QueryFilter::new(replaced.clone());
        let mut bytes = head.as_bytes().to_vec();
        let (first, second) = bytes.split_at_mut(cut);
        filter.filter(first);
        filter.filter(second);
        let seen = String::from_utf8(bytes).unwrap();
        let mut uri: Uri = seen.split(' ').nth(1).unwrap().parse().unwrap();
        replaced.restore(&mut uri);
        (seen, uri)
    }

    #[test]
    fn only_the_query_is_changed_and_the_service_gets_it_encoded() {
        let head = "GET /agents?q=id>1;name=\"a^b\"&x=<%3E HTTP/1.1\r\nreferer: /?a=\"<>\"\r\n\r\n?\"<>";
        for cut in 0..head.len() {
            let (seen, uri) = passed(head, cut);
            let expected = head.replacen("id>1;name=\"a^b\"&x=<", "id^1;name=^a^b^&x=^", 1);
            assert_eq!((seen, uri.to_string()), (expected, "/agents?q=id%3E1;name=%22a^b%22&x=%3C%3E".to_owned()));
        }
        assert_eq!(passed("GET /a?b=^ HTTP/1.1\r\n", 3).1, "/a?b=^");
    }

    #[test]
    fn a_connection_has_several_requests() {
        let replaced = Replaced::default();
        let mut filter = QueryFilter::new(replaced.clone());
        for target in ["/a?b=<", "/a?b=>", "/a"] {
            let mut bytes = format!("GET {target} HTTP/1.1\r\n\r\n").into_bytes();
            filter.filter(&mut bytes);
            let mut uri: Uri = std::str::from_utf8(&bytes).unwrap().split(' ').nth(1).unwrap().parse().unwrap();
            replaced.restore(&mut uri);
            assert_eq!(uri.to_string(), target.replace('<', "%3C").replace('>', "%3E"));
            filter.next_request();
        }
    }

    #[test]
    fn one_slash_at_the_end_of_the_path_does_not_count() {
        for (target, expected) in [
            ("/security/roles/?role_ids=1", "/security/roles?role_ids=1"),
            ("/agents/", "/agents"),
            ("/agents/?", "/agents?"),
            ("/agents?q=a/", "/agents?q=a/"),
            ("/", "/"),
            ("/?pretty=true", "/?pretty=true"),
            ("//", "//"),
            ("/agents//", "/agents//"),
        ] {
            let mut uri: Uri = target.parse().unwrap();
            remove_last_slash(&mut uri);
            assert_eq!(uri.to_string(), expected);
        }
    }

    proptest! {
        #[test]
        fn no_byte_is_added_or_removed(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let mut seen = bytes.clone();
            QueryFilter::new(Replaced::default()).filter(&mut seen);
            prop_assert_eq!(seen.len(), bytes.len());
            let differs = bytes.iter().zip(&seen).filter(|(before, after)| before != after);
            prop_assert!(differs.into_iter().all(|(before, after)| b"\"<>".contains(before) && *after == PLACEHOLDER));
        }
    }
}
