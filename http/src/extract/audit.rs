//! What the audit log records about a request.

use axum::http::request::Parts;
use axum::http::{Extensions, HeaderName};
use muster_control::{AuditKind, AuditReport, AuditResult, Author, RequestOrigin, ShortText};

use crate::app::App;
use crate::request::query::Query;
use crate::response::problem::Problem;
use crate::server::open_request::OpenRequest;

/// Header with the conditions by which a client has selected the agents that it lists.
const SELECTION: HeaderName = HeaderName::from_static("muster-selection");

/// Parameters of the Wazuh API that select agents. `q` is a condition itself.
const FILTERS: [&str; 13] = [
    "q",
    "group",
    "status",
    "older_than",
    "name",
    "ip",
    "registerIP",
    "node_name",
    "manager",
    "version",
    "os.platform",
    "os.version",
    "os.name",
];

/// Returns the address of the client of a request.
pub(crate) fn address(extensions: &Extensions) -> Option<ShortText> {
    extensions.get::<OpenRequest>().map(|open| open.connection().address_text().clone())
}

/// Returns the address of the client, and the conditions that select the agents of the request.
pub(super) fn origin(parts: &Parts) -> RequestOrigin {
    let mut query = Query::parse(parts.uri.query()).unwrap_or_default();
    let mut condition = |name: &str| {
        // A list may be in several parameters, and any other value may be repeated in another spelling.
        let mut values = query.take(name);
        values.dedup();
        let value = (!values.is_empty()).then(|| values.join(","))?;
        Some(if name == "q" { value } else { format!("{name}={value}") })
    };
    let stated = parts.headers.get(SELECTION).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    let conditions: Vec<String> = stated.into_iter().chain(FILTERS.into_iter().filter_map(&mut condition)).collect();
    let query = Some(conditions.join(";")).filter(|query| !query.is_empty());
    RequestOrigin { address: address(&parts.extensions), query: query.as_deref().map(ShortText::truncated) }
}

/// Returns the report of a successful request of a caller.
pub(super) fn report(
    (author, address): (&Author, Option<&ShortText>),
    kind: AuditKind,
    action: &str,
    target: &str,
) -> AuditReport {
    let mut report = AuditReport::new(kind, author.user.clone(), action, target);
    (report.is_run_as, report.facts.address) = (author.run_as.is_some(), address.cloned());
    report.facts.api_key = author.api_key.clone();
    report
}

impl App {
    /// Records a request with its result, and returns this result.
    ///
    /// # Errors
    /// That of `result`. A read of secrets also fails if its record is not committed.
    pub(crate) async fn audited<T>(&self, report: AuditReport, result: Result<T, Problem>) -> Result<T, Problem> {
        let report = match &result {
            Ok(_) if report.kind == AuditKind::Read => return self.record_secret_read(report).await.and(result),
            Ok(_) => report,
            Err(problem) if problem.is_outcome_unknown() => report.with_result(AuditResult::Unknown, problem.detail()),
            Err(problem) => report.with_result(AuditResult::Refused, problem.detail()),
        };
        self.audit.record(report).await;
        result
    }

    /// Commits the record of a read of secrets.
    ///
    /// # Errors
    /// If the record may be missing. The caller must not return the secrets then.
    pub(crate) async fn record_secret_read(&self, report: AuditReport) -> Result<(), Problem> {
        self.audit.commit(report).await.map_err(|error| {
            Problem::unavailable(format!(
                "secrets are returned only with an audit record, which cannot be written: {error}"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_condition_is_recorded() {
        let uri = "/agents?status=pending&status=disconnected&group=db&group=DB&name=a&name=a";
        let (parts, ()) = axum::http::Request::builder().uri(uri).body(()).unwrap().into_parts();
        assert_eq!(origin(&parts).query.unwrap().as_str(), "group=db,DB;status=pending,disconnected;name=a");
    }
}
