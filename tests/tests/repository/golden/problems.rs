//! The reference of the problems, and the alert rule for those without a rule of their own.

use std::fs;

use muster_problems::{Installation, Kind, Pace, kinds};

use super::{assert_current, page};
use crate::workspace::root;

const RULES: &str = "deploy/monitoring/alerts.yml";

const INTRODUCTION: &str = "\
All kinds that `muster problems` and the console list. Each also sends a [notification](notifications.md#messages) of
the same kind. The steps here are for packages. `muster problems --advice` prints the steps for your installation, with the names filled
in. [Alerts](../operations/monitoring.md#alerts) other than `MusterProblem` have their own thresholds.";

fn section(kind: &Kind) -> String {
    let Kind { name, meaning, severity, manual, .. } = kind;
    let alert = kind.alert.unwrap_or("MusterProblem");
    let pace = match kind.pace {
        Pace::AtOnce => "no further delay",
        Pace::AfterRestart => "after `node_lost_after`",
        Pace::Collected => "after `agents_wait`",
        Pace::Spaced => "after `agents_wait`, at most one per `agents_interval`",
    };
    let mut text =
        format!("\n## {name}\n\n{meaning}\n\n- Severity: {severity}\n- Notification: {pace}\n- Alert: `{alert}`\n");
    text = format!("{text}- Manual: [{manual}](../{})\n", manual.trim_start_matches("docs/"));
    for step in kind.advice.steps_for(Installation::Packages) {
        let (step, command) = (step.text, Installation::Packages.fill(step.command, None));
        text += &format!("\n{step}\n\n```text\n{command}\n```\n");
    }
    text
}

#[test]
fn reference_has_each_kind_of_problem() {
    let sections: String = kinds().map(section).collect();
    assert_current("docs/reference/problems.md", &(page("Problems", INTRODUCTION) + &sections));
}

#[test]
fn each_kind_of_problem_has_an_alert_rule() {
    const SELECTOR: &str = "muster_problems{kind!~\"";
    let rules = fs::read_to_string(root().join(RULES)).unwrap();
    let mut covered = Vec::new();
    for (name, alert) in kinds().filter_map(|kind| Some((kind.name, kind.alert?))) {
        assert!(rules.contains(&format!("- alert: {alert}\n")), "{name} names the unknown rule {alert}");
        covered.push(name);
    }
    let (before, rest) = rules.split_once(SELECTOR).unwrap();
    let (_, after) = rest.split_once('"').unwrap();
    assert_current(RULES, &format!("{before}{SELECTOR}{}\"{after}", covered.join("|")));
}
