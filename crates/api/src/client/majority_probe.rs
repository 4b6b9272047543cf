//! Detects a lost majority while a node sends no events. Its stream stays open, because the node itself runs.

use super::request_error::{Refusal, RequestError};

/// Probes of one node.
#[derive(Debug, Default)]
pub(super) struct MajorityProbe {
    /// Whether the last probe found no majority.
    is_lost: bool,
}

impl MajorityProbe {
    /// Takes the response of a readiness check, and returns whether the node has a majority. `None` if this is unknown.
    /// Two probes must fail, because an election is no outage.
    pub(super) fn has_majority(&mut self, response: Result<String, RequestError>) -> Option<bool> {
        match response {
            Ok(_) => {
                self.is_lost = false;
                Some(true)
            }
            Err(RequestError::Temporary(error, _))
                if error.downcast_ref::<Refusal>().is_some_and(Refusal::is_without_majority) =>
            {
                std::mem::replace(&mut self.is_lost, true).then_some(false)
            }
            Err(_) => None, // if the node does not respond, the stream ends too
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use reqwest::StatusCode;

    use super::*;

    #[test]
    fn majority_is_lost_after_two_failed_probes() {
        let mut probe = MajorityProbe::default();
        let mut after = |detail: Option<&str>| {
            probe.has_majority(detail.map_or(Ok("ready".to_owned()), |detail| {
                let refusal = Refusal::new(StatusCode::SERVICE_UNAVAILABLE, detail);
                Err(RequestError::Temporary(refusal.into(), Duration::ZERO))
            }))
        };
        let lost = Some("not ready: no leader");
        assert_eq!(after(lost), None, "an election");
        assert_eq!(after(None), Some(true));
        assert_eq!([after(lost), after(lost), after(lost)], [None, Some(false), Some(false)]);
        assert_eq!(after(None), Some(true));
        for _ in 0..2 {
            assert_eq!(after(Some("not ready: disk nearly full")), None, "events continue");
        }
    }
}
