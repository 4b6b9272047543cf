//! The sections `client`, `client_buffer`, `labels` and `socket`.

use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::{Ignored, Rejected};
use crate::agent_conf::rule::{Rule, check_options};
use crate::agent_conf::scope::Scope;
use crate::agent_conf::value::{BOOL, DURATION, Kind};

const QUEUE_SIZE: Kind = Kind::range(1, 100_000, "a number from 1 to 100000");
const EVENTS_PER_SECOND: Kind = Kind::range(1, 1_000, "a number from 1 to 1000");
const SOCKET_NAME: Kind = Kind::check(|name| name != "agent", "another name than 'agent', which is reserved");
const SOCKET_MODE: Kind =
    Kind::check(|mode| mode.eq_ignore_ascii_case("tcp") || mode.eq_ignore_ascii_case("udp"), "'tcp' or 'udp'");

const CLIENT: &[Rule] = &[Rule::lenient("force_reconnect_interval", &DURATION)];

const CLIENT_BUFFER: &[Rule] = &[
    Rule::strict("disabled", &BOOL),
    Rule::strict("disable", &BOOL),
    Rule::strict("queue_size", &QUEUE_SIZE),
    Rule::strict("length", &QUEUE_SIZE),
    Rule::strict("events_per_second", &EVENTS_PER_SECOND),
];

const LABELS: &[Rule] = &[Rule::element("label", |scope, option| {
    match option.attribute("key") {
        None | Some("") => scope.report_option(option, Rejected, format_args!("the label has no key: add key=\"...\"")),
        Some(key) if key.starts_with('_') => {
            scope.report_option(option, Ignored, format_args!("the key begins with '_': use another first letter"));
        }
        Some(_) => {}
    }
    scope.check_attribute(option, "hidden", &BOOL, Rejected);
})];

const SOCKET: &[Rule] = &[
    Rule::strict("name", &SOCKET_NAME),
    Rule::text("location"),
    Rule::strict("mode", &SOCKET_MODE),
    Rule::text("prefix"),
];

pub(super) fn check_client(scope: &mut Scope<'_>, section: &Element) {
    check_options(scope, section, CLIENT, Some(Rejected));
}

pub(super) fn check_client_buffer(scope: &mut Scope<'_>, section: &Element) {
    check_options(scope, section, CLIENT_BUFFER, Some(Rejected));
}

pub(super) fn check_labels(scope: &mut Scope<'_>, section: &Element) {
    check_options(scope, section, LABELS, Some(Rejected));
}

pub(super) fn check_socket(scope: &mut Scope<'_>, section: &Element) {
    check_options(scope, section, SOCKET, Some(Rejected));
    scope.require(section, "name");
    scope.require(section, "location");
}
