//! The section `wodle`: modules, which its first attribute names.

use super::modules::{AWS_S3, AZURE_LOGS, CIS_CAT, COMMAND, DOCKER_LISTENER, OPEN_SCAP, OSQUERY, SYSCOLLECTOR};
use super::schedule;
use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::{Crash, Ignored, Rejected};
use crate::agent_conf::quoted::{quoted, short};
use crate::agent_conf::rule::{Rule, check_all_options, check_options};
use crate::agent_conf::scope::Scope;
use crate::agent_conf::suggestion::Suggestion;

const MODULES: [&str; 8] =
    ["aws-s3", "azure-logs", "cis-cat", "command", "docker-listener", "open-scap", "osquery", "syscollector"];

pub(super) fn check(scope: &mut Scope<'_>, section: &Element) {
    let module = match section.attributes.first() {
        None => {
            return scope.report(
                section,
                Crash,
                format_args!("the section has no attribute: add name=\"...\" with the module"),
            );
        }
        Some((name, module)) if name == "name" => module.as_str(),
        Some((name, _)) => {
            let name = quoted(name);
            return scope.report(section, Rejected, format_args!("the first attribute is {name}: write 'name' first"));
        }
    };
    let name = format!("wodle {}", short(module));
    let mut scope = Scope { name: &name, windows: scope.windows, findings: &mut *scope.findings };
    let scope = &mut scope;
    match module {
        "command" => {
            check_scheduled(scope, section, COMMAND);
            scope.require(section, "command");
        }
        "syscollector" => check_options(scope, section, SYSCOLLECTOR, Some(Rejected)),
        "osquery" => check_options(scope, section, OSQUERY, Some(Ignored)),
        "open-scap" => check_scheduled(scope, section, OPEN_SCAP),
        "cis-cat" => check_scheduled(scope, section, CIS_CAT),
        "docker-listener" => check_scheduled(scope, section, DOCKER_LISTENER),
        "aws-s3" => {
            check_scheduled(scope, section, AWS_S3);
            if !["bucket", "service", "subscriber"].iter().any(|source| section.has(source)) {
                scope.report(section, Rejected, format_args!("add a 'bucket', a 'service' or a 'subscriber'"));
            }
        }
        "azure-logs" => {
            check_scheduled(scope, section, AZURE_LOGS);
            if section.children.is_empty() {
                scope.report(
                    section,
                    Rejected,
                    format_args!("the module has no options: add 'log_analytics', 'graph' or 'storage'"),
                );
            }
        }
        _ => {
            let hint = Suggestion { wrong: module, names: MODULES.into_iter(), otherwise: "remove it" };
            scope.report(section, Ignored, format_args!("agents do not know this module: {hint}"));
        }
    }
}

/// Checks a module that has the options of the schedule too.
pub(super) fn check_scheduled(scope: &mut Scope<'_>, section: &Element, rules: &[Rule]) {
    check_all_options(scope, section, &[rules, &schedule::RULES], Some(Rejected));
    schedule::check(scope, section);
}
