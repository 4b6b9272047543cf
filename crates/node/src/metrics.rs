//! Metrics of the node itself: its streams and certificates.

use std::time::Duration;

use muster_control::Millis;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::backup::BackupMetrics;

const STREAM_UP: &str = "muster_stream_up";
const STREAM_RECORDS: &str = "muster_stream_records";
const STREAM_GAPS: &str = "muster_stream_gaps";
const STREAM_FAILURES: &str = "muster_stream_failures";
const CERTIFICATE_EXPIRY: &str = "muster_certificate_expiry_timestamp_seconds";
const CERTIFICATE_LIFETIME: &str = "muster_certificate_lifetime_seconds";
const CERTIFICATE_REFUSED: &str = "muster_certificate_refused";

/// One label with its value.
type Label = [(&'static str, &'static str); 1];

/// Metrics of the streams. Clones share the values.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamMetrics {
    up: Family<Label, Gauge>,
    records: Family<Label, Counter>,
    gaps: Family<Label, Counter>,
    failures: Family<Label, Counter>,
}

impl StreamMetrics {
    /// Adds the metrics to `registry`.
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register(STREAM_UP, "1 if the target of a stream accepts records", self.up.clone());
        registry.register(STREAM_RECORDS, "Records written to the target of a stream", self.records.clone());
        registry.register(STREAM_GAPS, "Gaps in a stream, because its target was away for too long", self.gaps.clone());
        registry.register(STREAM_FAILURES, "Failed attempts to write to the target of a stream", self.failures.clone());
    }

    /// Sets whether the target of a stream accepts records.
    pub(crate) fn set_up(&self, stream: &'static str, is_up: bool) {
        self.up.get_or_create(&[("stream", stream)]).set(is_up.into());
    }

    /// Counts written records, and the gaps among them.
    pub(crate) fn written(&self, stream: &'static str, records: usize, gaps: usize) {
        self.records.get_or_create(&[("stream", stream)]).inc_by(records as u64);
        self.gaps.get_or_create(&[("stream", stream)]).inc_by(gaps as u64);
    }

    /// Counts a failed attempt.
    pub(crate) fn failed(&self, stream: &'static str) {
        self.failures.get_or_create(&[("stream", stream)]).inc();
    }
}

/// Metrics of the certificates.
#[derive(Debug, Default)]
pub(crate) struct CertificateMetrics {
    expiry: Family<Label, Gauge>,
    lifetime: Family<Label, Gauge>,
    refused: Family<Label, Gauge>,
}

impl CertificateMetrics {
    /// Adds the metrics to `registry`.
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register(CERTIFICATE_EXPIRY, "Unix time at which a certificate expires", self.expiry.clone());
        registry.register(CERTIFICATE_LIFETIME, "Whole time for which a certificate is valid", self.lifetime.clone());
        let help = "1 if the node refuses the changed files of a certificate, and uses the previous ones";
        registry.register(CERTIFICATE_REFUSED, help, self.refused.clone());
    }

    /// Sets the Unix time at which a certificate expires, and its lifetime. `None`: the node has no such certificate.
    pub(crate) fn set_expiry(&self, name: &'static str, expiry: Option<(i64, Millis)>) {
        let label = [("certificate", name)];
        if let Some((end, lifetime)) = expiry {
            self.expiry.get_or_create(&label).set(end);
            self.lifetime.get_or_create(&label).set((lifetime.get() / 1_000).cast_signed());
        } else {
            self.expiry.remove(&label);
            self.lifetime.remove(&label);
        }
    }

    /// Sets whether the node refuses the files of a certificate.
    pub(crate) fn set_refused(&self, name: &'static str, is_refused: bool) {
        self.refused.get_or_create(&[("certificate", name)]).set(is_refused.into());
    }
}

/// Returns one sample of each metric that a node can have, in the OpenMetrics text format. The reference of the metrics
/// is generated from it.
pub fn sample_metrics() -> String {
    let mut registry = Registry::default();
    muster_http::sample_metrics(&mut registry);
    muster_gateway::sample_metrics(&mut registry);
    muster_manager::sample_metrics(&mut registry);
    muster_notify::sample_metrics(&mut registry);
    BackupMetrics::register(&mut registry, Duration::ZERO);
    let streams = StreamMetrics::default();
    streams.register(&mut registry);
    streams.set_up("audit", true);
    streams.written("audit", 0, 0);
    streams.failed("audit");
    let certificates = CertificateMetrics::default();
    certificates.register(&mut registry);
    certificates.set_expiry("api", Some((0, Millis::new(0))));
    certificates.set_refused("api", false);
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).expect("a string accepts all text");
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_have_their_stream_and_certificate_as_a_label() {
        let (mut registry, metrics) = (Registry::default(), StreamMetrics::default());
        metrics.register(&mut registry);
        metrics.set_up("audit", true);
        metrics.written("audit", 3, 1);
        metrics.failed("events");
        let certificates = CertificateMetrics::default();
        certificates.register(&mut registry);
        certificates.set_expiry("api", Some((2_000_000_000, Millis::from_secs(90))));
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        for line in [
            "muster_stream_up{stream=\"audit\"} 1",
            "muster_stream_records_total{stream=\"audit\"} 3",
            "muster_stream_gaps_total{stream=\"audit\"} 1",
            "muster_stream_failures_total{stream=\"events\"} 1",
            "muster_certificate_expiry_timestamp_seconds{certificate=\"api\"} 2000000000",
            "muster_certificate_lifetime_seconds{certificate=\"api\"} 90",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        }
    }
}
