//! The section `sca`: checks of the system's configuration.

use super::wodle::check_scheduled;
use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::Rejected;
use crate::agent_conf::rule::Rule;
use crate::agent_conf::scope::Scope;
use crate::agent_conf::value::BOOL;

const OPTIONS: &[Rule] = &[
    Rule::strict("enabled", &BOOL),
    Rule::strict("scan_on_start", &BOOL),
    Rule::strict("skip_nfs", &BOOL),
    Rule::element("policies", check_policies),
];

pub(super) fn check(scope: &mut Scope<'_>, section: &Element) {
    check_scheduled(scope, section, OPTIONS);
}

fn check_policies(scope: &mut Scope<'_>, option: &Element) {
    if option.children.is_empty() {
        scope.report_option(
            option,
            Rejected,
            format_args!("there is no policy: add '<policy>path</policy>' or remove it"),
        );
    }
    for policy in &option.children {
        if policy.name != "policy" {
            scope.report_option(policy, Rejected, format_args!("only 'policy' is allowed in 'policies': remove it"));
        } else if policy.text.is_empty() {
            scope.report_option(policy, Rejected, format_args!("the policy is empty: write its path"));
        }
    }
}
