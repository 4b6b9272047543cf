//! Metrics of notifications. Only the leader sends notifications, so the values of all nodes add up.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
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

/// Registers the metrics of this crate with a sample of each, for the reference. Metrics without a sample are not encoded.
pub fn sample_metrics(registry: &mut Registry) {
    Metrics::register(registry, ["chat"].into_iter());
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
