//! The sections that agents know, and the check of one section.

mod agent;
mod cloud;
mod localfile;
mod modules;
mod rootcheck;
mod sca;
mod schedule;
mod syscheck;
mod wodle;

use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::{Ignored, Rejected, RejectedByWazuh5};
use crate::agent_conf::findings::Findings;
use crate::agent_conf::scope::Scope;
use crate::agent_conf::suggestion::Suggestion;

/// What agents do with a section.
struct Section {
    name: &'static str,
    /// Whether agents accept the section without any option.
    may_be_empty: bool,
    /// Whether agents for Windows reject the section with the whole file.
    on_windows: OnWindows,
    /// Check of the options, or `None` if agents take this section only from their own file.
    check: Option<fn(&mut Scope<'_>, &Element)>,
    /// Whether only managers use the section. Agents of Wazuh 5.x reject a file with a section that they do not know
    /// (`docs/internals/agent-protocol-5.md`, section 5), and probably do not know these.
    is_for_managers: bool,
}

#[derive(PartialEq)]
enum OnWindows {
    Known,
    Rejected,
}

const fn used(name: &'static str, may_be_empty: bool, check: fn(&mut Scope<'_>, &Element)) -> Section {
    Section { name, may_be_empty, on_windows: OnWindows::Known, check: Some(check), is_for_managers: false }
}

const fn unused(name: &'static str, may_be_empty: bool, on_windows: OnWindows) -> Section {
    Section { name, may_be_empty, on_windows, check: None, is_for_managers: false }
}

const fn of_managers(name: &'static str, may_be_empty: bool, on_windows: OnWindows) -> Section {
    Section { name, may_be_empty, on_windows, check: None, is_for_managers: true }
}

const SECTIONS: &[Section] = &[
    used("localfile", false, localfile::check),
    used("syscheck", true, syscheck::check),
    used("rootcheck", true, rootcheck::check),
    used("client_buffer", true, agent::check_client_buffer),
    used("client", false, agent::check_client),
    used("labels", false, agent::check_labels),
    used("sca", true, sca::check),
    used("wodle", true, wodle::check),
    used("socket", false, agent::check_socket),
    used("gcp-pubsub", false, cloud::check_gcp_pubsub),
    used("gcp-bucket", false, cloud::check_gcp_bucket),
    used("github", false, cloud::check_github),
    used("office365", false, cloud::check_office365),
    used("ms-graph", false, cloud::check_ms_graph),
    Section {
        name: "fluent-forward",
        may_be_empty: true,
        on_windows: OnWindows::Rejected,
        check: Some(|_, _| {}),
        is_for_managers: false,
    },
    unused("active-response", false, OnWindows::Known),
    unused("command", false, OnWindows::Known),
    unused("agent-upgrade", false, OnWindows::Known),
    unused("anti_tampering", false, OnWindows::Rejected),
    unused("logging", true, OnWindows::Known),
    of_managers("global", false, OnWindows::Known),
    of_managers("alerts", false, OnWindows::Known),
    of_managers("email_alerts", false, OnWindows::Known),
    of_managers("syslog_output", false, OnWindows::Known),
    of_managers("agentless", false, OnWindows::Known),
    of_managers("remote", false, OnWindows::Known),
    of_managers("integration", false, OnWindows::Known),
    of_managers("cluster", false, OnWindows::Known),
    of_managers("rule_test", false, OnWindows::Known),
    of_managers("wdb", false, OnWindows::Known),
    of_managers("database_output", false, OnWindows::Known),
    of_managers("ruleset", false, OnWindows::Rejected),
    of_managers("reports", false, OnWindows::Rejected),
    of_managers("auth", true, OnWindows::Rejected),
    of_managers("task-manager", false, OnWindows::Known),
    of_managers("vulnerability-detection", true, OnWindows::Known),
    of_managers("vulnerability-detector", true, OnWindows::Known),
    of_managers("indexer", true, OnWindows::Known),
];

/// Checks one section. `windows` is whether its block is also for agents for Windows.
pub(crate) fn check(element: &Element, windows: bool, findings: &mut Findings) {
    let mut scope = Scope { name: &element.name, windows, findings };
    let Some(section) = SECTIONS.iter().find(|section| section.name == element.name) else {
        let names = SECTIONS.iter().map(|section| section.name);
        let hint = Suggestion { wrong: &element.name, names, otherwise: "remove it" };
        return scope.report(element, Rejected, format_args!("agents do not know this section: {hint}"));
    };
    if element.children.is_empty() && !section.may_be_empty {
        return scope.report(
            element,
            Rejected,
            format_args!("the section is empty: add an option or remove the section"),
        );
    }
    if section.on_windows == OnWindows::Rejected {
        scope.report_windows_section(
            element,
            format_args!("move this section to a block with os=\"Linux\" or remove it"),
        );
    }
    match section.check {
        Some(check) => check(&mut scope, element),
        None => {
            let severity = if section.is_for_managers { RejectedByWazuh5 } else { Ignored };
            let text = "this section has no effect on agents in this file: remove it";
            scope.report(element, severity, format_args!("{text}"));
        }
    }
}
