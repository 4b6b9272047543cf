//! Detects a lost majority while a node sends no events. Its stream stays open, because the node itself runs.

use super::node_errors::NoMajority;
use super::outage_notice::OutageNotice;
use super::request_error::{Refusal, RequestError};

/// Probes of one node.
#[derive(Debug, Default)]
pub(super) struct MajorityProbe {
    /// Whether the last probe found no majority.
    is_lost: bool,
}

impl MajorityProbe {
    /// Takes the response of `/readyz`, and reports a change. Two probes must fail, because an election is no outage.
    pub(super) fn take(&mut self, response: Result<String, RequestError>, url: &str, outage: &mut OutageNotice) {
        match response {
            Ok(_) => {
                self.is_lost = false;
                outage.succeeded();
            }
            Err(RequestError::Temporary(error, _))
                if error.downcast_ref::<Refusal>().is_some_and(Refusal::is_without_majority) =>
            {
                if self.is_lost {
                    outage.failed(&NoMajority::error(url, Vec::new()));
                }
                self.is_lost = true;
            }
            Err(_) => {} // if the node does not answer, the stream ends too
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use reqwest::StatusCode;

    use super::*;

    #[test]
    fn a_lost_majority_is_reported_once_until_it_returns() {
        let (mut probe, mut outage) = (MajorityProbe::default(), OutageNotice::Ready);
        let mut after = |detail: Option<&str>| {
            let response = detail.map_or(Ok("ready".to_owned()), |detail| {
                let refusal = Refusal { status: StatusCode::SERVICE_UNAVAILABLE, detail: detail.to_owned() };
                Err(RequestError::Temporary(refusal.into(), Duration::ZERO))
            });
            probe.take(response, "https://a", &mut outage);
            outage
        };
        let lost = Some("not ready: no leader");
        assert_eq!(after(lost), OutageNotice::Ready, "an election");
        assert_eq!(after(None), OutageNotice::Ready);
        assert_eq!(after(lost), OutageNotice::Ready);
        assert_eq!(after(lost), OutageNotice::Shown);
        assert_eq!(after(lost), OutageNotice::Shown);
        assert_eq!(after(None), OutageNotice::Ready);
        for _ in 0..2 {
            assert_eq!(after(Some("not ready: disk nearly full")), OutageNotice::Ready, "events continue");
        }
    }
}
