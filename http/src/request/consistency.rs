//! Headers that select the state view of a read. They are headers because the Wazuh API rejects unknown query
//! parameters.

use axum::http::{HeaderMap, HeaderName, Method};
use muster_control::LogIndex;

use crate::openapi::{Operation, schema};
use crate::response::problem::Problem;

/// Header that selects `linearizable` or `stale` reads. Default: `linearizable`.
const CONSISTENCY: HeaderName = HeaderName::from_static("muster-consistency");

/// Header for reading several pages of one pinned view. `keep` pins the view of the first page. For the next pages, the
/// value is the `Muster-Index` of the first response.
const REVISION: HeaderName = HeaderName::from_static("muster-revision");

/// Consistency of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consistency {
    /// The view contains every change that was acknowledged before the request.
    Linearizable,
    /// The view is the newest one of this node.
    Stale,
    /// Linearizable. The view is pinned for later requests.
    Pin,
    /// The pinned view with this log index.
    Pinned(LogIndex),
}

/// Documents the headers that a read accepts. Reads below `/security` do not accept pinned views.
pub(crate) fn document(operation: &mut Operation) {
    operation.takes_header("Muster-Consistency", schema::words(["linearizable", "stale"]));
    if !operation.path().starts_with("/security/") {
        operation.takes_header("Muster-Revision", schema::like("^(keep|[0-9]{1,18})$", "keep"));
    }
}

/// Returns the consistency that a request selects.
///
/// # Errors
/// If a header has an invalid value, or if a write request does not use the current state.
pub(crate) fn consistency(headers: &HeaderMap, method: &Method) -> Result<Consistency, Problem> {
    let is_stale = match headers.get(CONSISTENCY).map(|value| value.as_bytes()) {
        None | Some(b"linearizable") => false,
        Some(b"stale") => true,
        Some(_) => return Err(Problem::schema("header 'muster-consistency' must be 'linearizable' or 'stale'")),
    };
    let requested = match headers.get(REVISION).map(|value| value.as_bytes()) {
        None if is_stale => Consistency::Stale,
        None => Consistency::Linearizable,
        Some(_) if is_stale => {
            return Err(Problem::schema("header 'muster-revision' cannot be combined with stale reads"));
        }
        Some(b"keep") => Consistency::Pin,
        Some(number) => {
            let number = std::str::from_utf8(number).ok().and_then(|number| number.parse().ok());
            let number =
                number.ok_or_else(|| Problem::schema("header 'muster-revision' must be 'keep' or a number"))?;
            Consistency::Pinned(LogIndex::new(number))
        }
    };
    let is_read = matches!(*method, Method::GET | Method::HEAD);
    if requested != Consistency::Linearizable && !is_read {
        return Err(Problem::schema("only GET and HEAD requests accept stale reads and 'muster-revision'"));
    }
    Ok(requested)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requested(headers: &[(HeaderName, &str)], method: &Method) -> Option<Consistency> {
        let headers = headers.iter().map(|(name, value)| (name.clone(), value.parse().unwrap()));
        consistency(&headers.collect(), method).ok()
    }

    #[test]
    fn only_reads_can_be_stale_or_of_a_revision() {
        assert_eq!(requested(&[], &Method::PUT), Some(Consistency::Linearizable));
        for (name, value, meaning) in [
            (CONSISTENCY, "stale", Consistency::Stale),
            (REVISION, "keep", Consistency::Pin),
            (REVISION, "17", Consistency::Pinned(LogIndex::new(17))),
        ] {
            assert_eq!(requested(&[(name.clone(), value)], &Method::GET), Some(meaning));
            assert_eq!(requested(&[(name, value)], &Method::PUT), None, "{value}");
        }
    }

    #[test]
    fn unknown_consistency_values_are_refused() {
        for header in [(CONSISTENCY, "Stale"), (REVISION, "-1"), (REVISION, ""), (REVISION, "99999999999999999999")] {
            assert_eq!(requested(&[header], &Method::GET), None);
        }
        assert_eq!(requested(&[(CONSISTENCY, "stale"), (REVISION, "keep")], &Method::GET), None);
    }
}
