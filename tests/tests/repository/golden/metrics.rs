//! The names of the metrics, and their reference.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use super::{assert_current, page};
use crate::workspace::{members, root, rust_files};

const INTRODUCTION: &str = "\
All metrics that a node can have at `/metrics`. A metric with labels appears with its first value. The metrics of a manager,
of 5.x agents, of streams and of notifications exist only on nodes that are configured for them.
[Monitoring](../operations/monitoring.md) explains the alerts.";

struct Metric {
    kind: String,
    labels: Vec<String>,
    description: String,
}

/// Returns all metrics by the name that queries use. Counters have the suffix `_total`.
fn metrics() -> BTreeMap<String, Metric> {
    let mut metrics = BTreeMap::new();
    for family in muster_node::sample_metrics().split("# HELP ").skip(1) {
        let mut lines = family.lines();
        let (name, description) = lines.next().unwrap().split_once(' ').unwrap();
        let kind = lines.next().unwrap().strip_prefix(&format!("# TYPE {name} ")).unwrap();
        let labels = lines.next().unwrap().split(['{', ',']).skip(1).filter_map(|label| label.split_once('='));
        let metric = Metric {
            kind: kind.to_owned(),
            labels: labels.map(|(label, _)| format!("`{label}`")).collect(),
            description: description.trim_end_matches('.').to_owned(),
        };
        let suffix = if kind == "counter" { "_total" } else { "" };
        assert!(metrics.insert(format!("{name}{suffix}"), metric).is_none(), "two metrics have the name {name}");
    }
    metrics
}

/// Returns the string literals of the form `muster_*` in the source files that use a registry of metrics.
fn names_in_sources() -> BTreeSet<String> {
    let is_name = |text: &&str| text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    let mut names = BTreeSet::new();
    for file in members().into_iter().flat_map(|member| rust_files(&root().join(member).join("src"))) {
        let source = fs::read_to_string(file).unwrap();
        if source.contains("\nuse prometheus_client::") {
            let literals = source.split("\"muster_").skip(1).filter_map(|rest| rest.split('"').next());
            names.extend(literals.filter(is_name).map(|name| format!("muster_{name}")));
        }
    }
    names
}

#[test]
fn metric_names_match_the_golden_file() {
    let names: Vec<_> = metrics().into_keys().collect();
    assert_current("tests/golden/metrics.txt", &(names.join("\n") + "\n"));
}

#[test]
fn every_metric_has_a_sample() {
    let (metrics, mut names) = (metrics(), names_in_sources());
    assert!(names.len() >= metrics.len(), "the sources have only these names: {names:?}");
    names.retain(|name| !metrics.contains_key(name) && !metrics.contains_key(&format!("{name}_total")));
    assert!(names.is_empty(), "add a sample to `sample_metrics` of their crate: {names:?}");
}

#[test]
fn metrics_reference_is_current() {
    let head = "| name | type | labels | description |\n| --- | --- | --- | --- |".to_owned();
    let mut lines = vec![page("Metrics", INTRODUCTION), head];
    for (name, Metric { kind, labels, description }) in metrics() {
        lines.push(format!("| `{name}` | {kind} | {} | {description} |", labels.join(", ")));
    }
    assert_current("docs/reference/metrics.md", &(lines.join("\n") + "\n"));
}
