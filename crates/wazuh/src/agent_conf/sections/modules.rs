//! Options of the modules that `wodle` sections configure.

use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::{Ignored, Rejected};
use crate::agent_conf::quoted::quoted;
use crate::agent_conf::rule::{Rule, check_nested};
use crate::agent_conf::scope::Scope;
use crate::agent_conf::time::is_interval;
use crate::agent_conf::value::{BOOL, DIGITS, Kind, POSITIVE, RATE};

const TIMEOUT: Kind = Kind::check(|value| !value.is_empty() && DIGITS.accepts(value), "seconds without unit");
const MD5: Kind = Kind::check(|value| value.len() == 32, "32 characters");
const SHA1: Kind = Kind::check(|value| value.len() == 40, "40 characters");
const SHA256: Kind = Kind::check(|value| value.len() == 64, "64 characters");
const INVENTORY_INTERVAL: Kind =
    Kind::check(|value| is_interval(value, "smhd"), "a number above 0 with 's', 'm', 'h' or 'd'");
const CONTENT: Kind = Kind::one_of(&["xccdf", "oval"], "'xccdf' or 'oval'");
const BUCKET: Kind = Kind::one_of(
    &[
        "cloudtrail",
        "config",
        "custom",
        "guardduty",
        "vpcflow",
        "waf",
        "cisco_umbrella",
        "alb",
        "clb",
        "nlb",
        "server_access",
    ],
    "'cloudtrail', 'config', 'custom', 'guardduty', 'vpcflow', 'waf', 'cisco_umbrella', 'alb', 'clb', 'nlb' or \
     'server_access'",
);
const SERVICE: Kind = Kind::one_of(&["inspector", "cloudwatchlogs"], "'inspector' or 'cloudwatchlogs'");
const SUBSCRIBER: Kind =
    Kind::one_of(&["security_lake", "buckets", "security_hub"], "'security_lake', 'buckets' or 'security_hub'");

pub(super) const COMMAND: &[Rule] = &[
    Rule::strict("disabled", &BOOL),
    Rule::text("tag"),
    Rule::text("command"),
    Rule::strict("ignore_output", &BOOL),
    Rule::strict("run_on_start", &BOOL),
    Rule::strict("skip_verification", &BOOL),
    Rule::strict("timeout", &TIMEOUT),
    Rule::strict("verify_md5", &MD5),
    Rule::strict("verify_sha1", &SHA1),
    Rule::strict("verify_sha256", &SHA256),
];

pub(super) const SYSCOLLECTOR: &[Rule] = &[
    Rule::strict("disabled", &BOOL),
    Rule::strict("scan_on_start", &BOOL),
    Rule::strict("network", &BOOL),
    Rule::strict("os", &BOOL),
    Rule::strict("hardware", &BOOL),
    Rule::strict("packages", &BOOL),
    Rule::strict("processes", &BOOL),
    Rule::element("ports", |scope, option| {
        scope.check_text(option, &BOOL, Rejected);
        scope.check_attribute_names(option, &["all"], Rejected);
        scope.check_attribute(option, "all", &BOOL, Rejected);
    }),
    Rule::strict("groups", &BOOL),
    Rule::strict("users", &BOOL),
    Rule::strict("services", &BOOL),
    Rule::strict("browser_extensions", &BOOL),
    Rule::windows("hotfixes", &BOOL),
    Rule::strict("interval", &INVENTORY_INTERVAL),
    Rule::element("synchronization", |scope, option| {
        check_nested(scope, option, &[Rule::lenient("max_eps", &RATE)], Some(Ignored));
    }),
];

pub(super) const OSQUERY: &[Rule] = &[
    Rule::strict("disabled", &BOOL),
    Rule::strict("run_daemon", &BOOL),
    Rule::strict("add_labels", &BOOL),
    Rule::text("bin_path"),
    Rule::text("log_path"),
    Rule::text("config_path"),
    Rule::element("pack", |scope, option| {
        if option.attributes.first().is_none_or(|(name, _)| name != "name") {
            scope.report_option(option, Rejected, format_args!("the first attribute must be 'name': add name=\"...\""));
        }
    }),
];

pub(super) const OPEN_SCAP: &[Rule] = &[
    Rule::strict("disabled", &BOOL),
    Rule::strict("scan-on-start", &BOOL),
    Rule::strict("timeout", &POSITIVE),
    Rule::element("content", |scope, option| {
        for name in ["type", "path"] {
            if option.attribute(name).is_none() {
                scope.report_option(
                    option,
                    Rejected,
                    format_args!("the attribute '{name}' is missing: add {name}=\"...\""),
                );
            }
        }
        check_content(scope, option);
        let rules = if option.attribute("type") == Some("oval") { OVAL } else { XCCDF };
        check_nested(scope, option, rules, Some(Rejected));
    }),
];

const XCCDF: &[Rule] = &[
    Rule::text("profile"),
    Rule::text("xccdf-id"),
    Rule::text("cpe"),
    Rule::text("datastream-id"),
    Rule::strict("timeout", &POSITIVE),
];

const OVAL: &[Rule] = &[Rule::text("oval-id"), Rule::text("datastream-id"), Rule::strict("timeout", &POSITIVE)];

pub(super) const CIS_CAT: &[Rule] = &[
    Rule::strict("disabled", &BOOL),
    Rule::strict("scan-on-start", &BOOL),
    Rule::strict("timeout", &POSITIVE),
    Rule::text("java_path"),
    Rule::text("ciscat_path"),
    Rule::text("ciscat_binary"),
    Rule::element("content", |scope, option| {
        check_content(scope, option);
        let rules = [Rule::text("path"), Rule::text("profile"), Rule::strict("timeout", &POSITIVE)];
        check_nested(scope, option, &rules, Some(Rejected));
    }),
];

pub(super) const DOCKER_LISTENER: &[Rule] =
    &[Rule::strict("disabled", &BOOL), Rule::strict("run_on_start", &BOOL), Rule::strict("attempts", &POSITIVE)];

pub(super) const AWS_S3: &[Rule] = &[
    Rule::strict("disabled", &BOOL),
    Rule::strict("run_on_start", &BOOL),
    Rule::strict("remove_from_bucket", &BOOL),
    Rule::strict("skip_on_error", &BOOL),
    Rule::element("bucket", |scope, option| scope.check_attribute(option, "type", &BUCKET, Rejected)),
    Rule::element("service", |scope, option| scope.check_attribute(option, "type", &SERVICE, Rejected)),
    Rule::element("subscriber", |scope, option| scope.check_attribute(option, "type", &SUBSCRIBER, Rejected)),
];

pub(super) const AZURE_LOGS: &[Rule] = &[
    Rule::strict("disabled", &BOOL),
    Rule::strict("run_on_start", &BOOL),
    Rule::strict("timeout", &POSITIVE),
    Rule::element("log_analytics", require_options),
    Rule::element("graph", require_options),
    Rule::element("storage", require_options),
];

/// Checks the attributes of `content`.
fn check_content(scope: &mut Scope<'_>, option: &Element) {
    scope.check_attribute_names(option, &["type", "path"], Rejected);
    scope.check_attribute(option, "type", &CONTENT, Rejected);
}

/// Reports an option without options of its own.
pub(super) fn require_options(scope: &mut Scope<'_>, option: &Element) {
    if option.children.is_empty() {
        scope.report_option(
            option,
            Rejected,
            format_args!("{} is empty: add its options or remove it", quoted(&option.name)),
        );
    }
}
