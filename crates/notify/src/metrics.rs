//! Metrics of problems and notifications. Only the leader searches and sends, so the values of all nodes add up.

use muster_problems::{Found, Severity};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Counters for each receiver.
#[derive(Clone, Default)]
pub(crate) struct Metrics {
    attempts: Family<AttemptLabels, Counter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct AttemptLabels {
    receiver: String,
    result: &'static str,
}

impl Metrics {
    /// Registers the metrics. The counters of these receivers start at zero: if they appeared with the first attempt,
    /// Prometheus would not see it as an increase.
    pub(crate) fn register<'a>(registry: &mut Registry, receivers: impl Iterator<Item = &'a str>) -> Self {
        let metrics = Self::default();
        registry.register("muster_notifications", "Attempts to send a notification", metrics.attempts.clone());
        for receiver in receivers {
            metrics.add(receiver, true, 0);
            metrics.add(receiver, false, 0);
        }
        metrics
    }

    /// Counts an attempt.
    pub(crate) fn count(&self, receiver: &str, is_accepted: bool) {
        self.add(receiver, is_accepted, 1);
    }

    fn add(&self, receiver: &str, is_accepted: bool, attempts: u64) {
        let result = if is_accepted { "success" } else { "failure" };
        self.attempts.get_or_create(&AttemptLabels { receiver: receiver.to_owned(), result }).inc_by(attempts);
    }
}

/// Numbers of the current problems, by kind and severity.
#[derive(Clone, Default)]
pub(crate) struct ProblemCounts(Family<[(&'static str, &'static str); 2], Gauge>);

impl ProblemCounts {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let counts = Self::default();
        registry.register("muster_problems", "Current problems, only on the leader", counts.0.clone());
        counts
    }

    pub(crate) fn update(&self, found: &Found) {
        for severity in [Severity::Critical, Severity::Warning] {
            self.set(found.kind.name, severity, found.listed().filter(|problem| problem.severity == severity).count());
        }
    }

    /// Removes all values, because this node no longer checks them.
    pub(crate) fn clear(&self) {
        self.0.clear();
    }

    fn set(&self, kind: &'static str, severity: Severity, count: usize) {
        let labels = [("kind", kind), ("severity", severity.as_str())];
        self.0.get_or_create(&labels).set(i64::try_from(count).unwrap_or(i64::MAX));
    }
}

/// Registers the metrics of this crate with a sample of each, for the reference. Metrics without a sample are not encoded.
pub fn sample_metrics(registry: &mut Registry) {
    Metrics::register(registry, ["chat"].into_iter());
    ProblemCounts::register(registry).set("lost_node", Severity::Critical, 0);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counters_of_each_receiver_start_at_zero() {
        let mut registry = Registry::default();
        let metrics = Metrics::register(&mut registry, ["chat", "mail"].into_iter());
        metrics.count("mail", false);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        let mut counters: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
        counters.sort_unstable();
        let expected = [
            r#"muster_notifications_total{receiver="chat",result="failure"} 0"#,
            r#"muster_notifications_total{receiver="chat",result="success"} 0"#,
            r#"muster_notifications_total{receiver="mail",result="failure"} 1"#,
            r#"muster_notifications_total{receiver="mail",result="success"} 0"#,
        ];
        assert_eq!(counters, expected);
    }
}
