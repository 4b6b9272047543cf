//! Records for tests.

use muster_http::Record;

/// Returns an audit record.
pub(super) fn record(id: &str) -> Record {
    let at = "2027-01-15T08:00:00.000Z";
    Record {
        position: id.parse().unwrap(),
        at: at.to_owned(),
        event: "audit",
        json: format!(r#"{{"id":"{id}","at":"{at}","event":"audit","data":{{"user":"wazuh"}}}}"#),
    }
}
