//! The section `syscheck`: file integrity monitoring.

use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::{Crash, Ignored, Rejected, RejectedBySome};
use crate::agent_conf::quoted::quoted;
use crate::agent_conf::rule::{Rule, check_nested, check_options, check_path_or_sregex};
use crate::agent_conf::scope::Scope;
use crate::agent_conf::time::{is_day_list, is_scan_time};
use crate::agent_conf::value::{BOOL, DIGITS, DURATION, Kind, POSITIVE, RATE, SIZE};

/// Largest number of paths in one `directories`.
const MAX_PATHS: usize = 64;

const SCAN_TIME: Kind = Kind::check(is_scan_time, "a time such as '21:00' or '9pm'");
const SCAN_DAY: Kind = Kind::check(is_day_list, "English days, 'weekdays' or 'weekends'");
const PRIORITY: Kind = Kind::range(-20, 19, "a number from -20 to 19");
const DATABASE: Kind = Kind::one_of(&["disk", "memory"], "'disk' or 'memory'");
const PROVIDER: Kind = Kind::one_of(&["audit", "ebpf"], "'audit' or 'ebpf'");
const WHODATA_QUEUE: Kind = Kind::range(10, 1_048_576, "a number from 10 to 1048576");
const SYNC_QUEUE: Kind = Kind::range(2, 1_000_000, "a number from 2 to 1000000");
const DEPTH: Kind = Kind::range(0, 320, "a number from 0 to 320");
const REGISTRY_DEPTH: Kind = Kind::range(0, 512, "a number from 0 to 512");
const ARCH: Kind = Kind::one_of(&["32bit", "64bit", "both"], "'32bit', '64bit' or 'both'");
const SREGEX: Kind = Kind::one_of(&["sregex"], "'sregex'");

const OPTIONS: &[Rule] = &[
    Rule::element("directories", check_directories),
    Rule::element("ignore", check_path_or_sregex),
    Rule::element("nodiff", check_path_or_sregex),
    Rule::strict("frequency", &DIGITS),
    Rule::strict("scan_time", &SCAN_TIME),
    Rule::strict("scan_day", &SCAN_DAY),
    Rule::strict("disabled", &BOOL),
    Rule::strict("scan_on_start", &BOOL),
    Rule::strict("skip_nfs", &BOOL),
    Rule::strict("skip_dev", &BOOL),
    Rule::strict("skip_sys", &BOOL),
    Rule::strict("skip_proc", &BOOL),
    Rule::strict("restart_audit", &BOOL),
    Rule::strict("max_files_per_second", &DIGITS),
    Rule::lenient("max_eps", &RATE),
    Rule::strict("process_priority", &PRIORITY),
    Rule::lenient("database", &DATABASE),
    Rule::element("prefilter_cmd", |scope, option| {
        let text = format_args!("agents on which the program {} does not exist reject the file", quoted(&option.text));
        scope.report_option(option, RejectedBySome, text);
    }),
    Rule::element("allow_remote_prefilter_cmd", |scope, option| {
        let text = format_args!("remove it: it is only allowed in the agent's own configuration file");
        scope.report_option(option, Crash, text);
    }),
    Rule::element("file_limit", |scope, option| check_nested(scope, option, LIMIT, None)),
    Rule::element("registry_limit", |scope, option| check_nested(scope, option, LIMIT, None)),
    Rule::element("whodata", |scope, option| check_nested(scope, option, WHODATA, Some(Rejected))),
    Rule::element("synchronization", |scope, option| check_nested(scope, option, SYNCHRONIZATION, Some(Ignored))),
    Rule::element("diff", |scope, option| check_nested(scope, option, DIFF, Some(Ignored))),
    Rule::element("windows_registry", check_registry),
    Rule::element("registry_ignore", check_registry_ignore),
    Rule::element("registry_ignore_value", check_registry_ignore),
    Rule::windows("windows_audit_interval", &DIGITS),
    Rule::text("auto_ignore"),
    Rule::text("alert_new_files"),
    Rule::text("remove_old_diff"),
];

const LIMIT: &[Rule] = &[Rule::strict("enabled", &BOOL), Rule::strict("entries", &DIGITS)];

const WHODATA: &[Rule] = &[
    Rule::text("audit_key"),
    Rule::strict("startup_healthcheck", &BOOL),
    Rule::strict("restart_audit", &BOOL),
    Rule::strict("provider", &PROVIDER),
    Rule::element("queue_size", |scope, option| {
        scope.check_text(option, &WHODATA_QUEUE, Rejected);
        scope.report_windows(option, format_args!("the option is unknown: move it to a block with os=\"Linux\""));
    }),
];

const SYNCHRONIZATION: &[Rule] = &[
    Rule::lenient("enabled", &BOOL),
    Rule::lenient("interval", &DURATION),
    Rule::lenient("max_interval", &DURATION),
    Rule::lenient("response_timeout", &DURATION),
    Rule::lenient("queue_size", &SYNC_QUEUE),
    Rule::lenient("max_eps", &RATE),
    Rule::lenient("thread_pool", &POSITIVE),
];

const DIFF: &[Rule] = &[
    Rule::element("disk_quota", |scope, option| check_nested(scope, option, DIFF_LIMIT, Some(Ignored))),
    Rule::element("file_size", |scope, option| check_nested(scope, option, DIFF_LIMIT, Some(Ignored))),
    Rule::text("nodiff"),
];

const DIFF_LIMIT: &[Rule] = &[Rule::lenient("enabled", &BOOL), Rule::lenient("limit", &SIZE)];

pub(super) fn check(scope: &mut Scope<'_>, section: &Element) {
    check_options(scope, section, OPTIONS, Some(Ignored));
}

/// Returns the kind of an attribute of `directories`, or `None` for an unknown one. Any text is valid without a kind.
fn directory_attribute(name: &str) -> Option<Option<&'static Kind>> {
    match name {
        "check_all"
        | "check_sum"
        | "check_md5sum"
        | "check_sha1sum"
        | "check_sha256sum"
        | "check_size"
        | "check_owner"
        | "check_group"
        | "check_perm"
        | "check_mtime"
        | "check_inode"
        | "check_attrs"
        | "follow_symbolic_link"
        | "realtime"
        | "whodata"
        | "report_changes" => Some(Some(&BOOL)),
        "recursion_level" => Some(Some(&DEPTH)),
        "diff_size_limit" => Some(Some(&SIZE)),
        "restrict" | "tags" => Some(None),
        _ => None,
    }
}

fn check_directories(scope: &mut Scope<'_>, option: &Element) {
    for (name, value) in &option.attributes {
        match directory_attribute(name) {
            None => {
                let text = format_args!("agents ignore the unknown attribute {}: remove it", quoted(name));
                scope.report_option(option, Ignored, text);
            }
            Some(Some(kind)) if !kind.accepts(value) => {
                let reason = kind.explain(value);
                let text = format_args!("agents ignore all paths of this element. Attribute '{name}': {reason}");
                scope.report_option(option, Ignored, text);
            }
            Some(_) => {}
        }
    }
    if option.text.split(',').nth(MAX_PATHS).is_some() {
        let text = format_args!("agents use only the first {MAX_PATHS} paths: write the others in a second element");
        scope.report_option(option, Ignored, text);
    }
}

fn check_registry(scope: &mut Scope<'_>, option: &Element) {
    for (name, value) in &option.attributes {
        let kind = match name.as_str() {
            "arch" => &ARCH,
            "recursion_level" => &REGISTRY_DEPTH,
            "diff_size_limit" => &SIZE,
            "tags" | "restrict_key" | "restrict_value" => continue,
            name if name == "report_changes" || name.starts_with("check_") => &BOOL,
            _ => {
                scope.report_windows(option, format_args!("the attribute {} is unknown: remove it", quoted(name)));
                continue;
            }
        };
        if !kind.accepts(value) {
            scope.report_windows(option, format_args!("attribute '{name}': {}", kind.explain(value)));
        }
    }
}

fn check_registry_ignore(scope: &mut Scope<'_>, option: &Element) {
    for (name, value) in &option.attributes {
        let kind = if name == "arch" { &ARCH } else { &SREGEX };
        if !(name == "arch" || name == "type") {
            scope.report_windows(option, format_args!("the attribute {} is unknown: remove it", quoted(name)));
        } else if !kind.accepts(value) {
            scope.report_windows(option, format_args!("attribute '{name}': {}", kind.explain(value)));
        }
    }
}
