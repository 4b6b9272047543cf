//! The sections that read logs of cloud services, and `fluent-forward`.
//!
//! Only the parts that agents always need are checked, and the schedule of `ms-graph`.

use super::schedule;
use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::{Rejected, RejectedBySome};
use crate::agent_conf::quoted::quoted;
use crate::agent_conf::rule::{Rule, check_options};
use crate::agent_conf::scope::Scope;
use crate::agent_conf::time::is_up_to_a_day;
use crate::agent_conf::value::Kind;

const OFFICE_INTERVAL: Kind = Kind::check(is_up_to_a_day, "an interval of at most one day, for example '1h'");

pub(super) fn check_github(scope: &mut Scope<'_>, section: &Element) {
    require_inner(scope, section, "api_auth", &["org_name", "api_token"]);
}

pub(super) fn check_office365(scope: &mut Scope<'_>, section: &Element) {
    require_inner(scope, section, "api_auth", &["tenant_id", "client_id"]);
    scope.require(section, "subscriptions");
    let no_secret =
        |option: &&Element| !["client_secret", "client_secret_path"].iter().any(|secret| option.has(secret));
    for option in section.children.iter().filter(|option| option.name == "api_auth").filter(no_secret) {
        scope.report_option(option, Rejected, format_args!("the option 'client_secret' is missing: add it"));
    }
    check_options(scope, section, &[Rule::strict("interval", &OFFICE_INTERVAL)], None);
}

pub(super) fn check_ms_graph(scope: &mut Scope<'_>, section: &Element) {
    require_inner(scope, section, "api_auth", &["client_id", "tenant_id", "secret_value", "api_type"]);
    require_inner(scope, section, "resource", &["name", "relationship"]);
    check_options(scope, section, &schedule::RULES, None);
    schedule::check(scope, section);
}

pub(super) fn check_gcp_pubsub(scope: &mut Scope<'_>, section: &Element) {
    for option in ["project_id", "subscription_name", "credentials_file"] {
        scope.require(section, option);
    }
    check_gcp_bucket(scope, section);
}

pub(super) fn check_gcp_bucket(scope: &mut Scope<'_>, section: &Element) {
    check_options(scope, section, CREDENTIALS, None);
}

const CREDENTIALS: &[Rule] = &[Rule::element("credentials_file", |scope, option| {
    let text =
        format_args!("agents on which the file {} does not exist reject the configuration", quoted(&option.text));
    scope.report_option(option, RejectedBySome, text);
})];

/// Reports an option that is missing, or that lacks one of its own options.
fn require_inner(scope: &mut Scope<'_>, section: &Element, name: &str, inner: &[&str]) {
    scope.require(section, name);
    for option in section.children.iter().filter(|option| option.name == name) {
        for missing in inner.iter().filter(|inner| !option.has(inner)) {
            scope.report_option(option, Rejected, format_args!("the option '{missing}' is missing: add it"));
        }
    }
}
