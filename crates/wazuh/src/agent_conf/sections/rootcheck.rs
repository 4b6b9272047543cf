//! The section `rootcheck`: search for rootkits.

use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::Rejected;
use crate::agent_conf::rule::{Rule, check_options, check_path_or_sregex};
use crate::agent_conf::scope::Scope;
use crate::agent_conf::value::{BOOL, DIGITS};

const OPTIONS: &[Rule] = &[
    Rule::strict("disabled", &BOOL),
    Rule::strict("scanall", &BOOL),
    Rule::strict("readall", &BOOL),
    Rule::strict("skip_nfs", &BOOL),
    Rule::strict("check_dev", &BOOL),
    Rule::strict("check_files", &BOOL),
    Rule::strict("check_if", &BOOL),
    Rule::strict("check_pids", &BOOL),
    Rule::strict("check_ports", &BOOL),
    Rule::strict("check_sys", &BOOL),
    Rule::strict("check_trojans", &BOOL),
    Rule::strict("check_unixaudit", &BOOL),
    Rule::windows("check_winapps", &BOOL),
    Rule::windows("check_winaudit", &BOOL),
    Rule::windows("check_winmalware", &BOOL),
    Rule::strict("frequency", &DIGITS),
    Rule::text("rootkit_files"),
    Rule::text("rootkit_trojans"),
    Rule::text("windows_audit"),
    Rule::text("windows_apps"),
    Rule::text("windows_malware"),
    Rule::text("base_directory"),
    Rule::text("system_audit"),
    Rule::element("ignore", check_path_or_sregex),
];

pub(super) fn check(scope: &mut Scope<'_>, section: &Element) {
    check_options(scope, section, OPTIONS, Some(Rejected));
}
