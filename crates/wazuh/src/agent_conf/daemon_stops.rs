//! Settings that agents accept, and that then stop one of their daemons.

use std::collections::{HashMap, HashSet};
use std::fmt;

use crate::agent_conf::element::Element;
use crate::agent_conf::filter::ROOT;
use crate::agent_conf::finding::Severity::StopsDaemon;
use crate::agent_conf::findings::Findings;
use crate::agent_conf::quoted::quoted;
use crate::agent_conf::sca_policy;

/// Formats whose `location` is no file.
const WITHOUT_FILE: [&str; 6] = ["command", "full_command", "eventchannel", "eventlog", "journald", "macos"];

/// Characters that `strftime` replaces after a `%`.
const DATE_FIELDS: &str = "aAbBcCdDeFgGhHIjklmMnpPrRsStTuUVwWxXyYzZ%";

/// Flags, widths and modifiers of `strftime`, which stand between the `%` and its field.
const DATE_FLAGS: &str = "_-^#EO0123456789";

/// Directories in which agents have the files of their groups: on Unix, and on Windows.
const SHARED: [&str; 2] = ["etc/shared", "shared"];

/// Values of the attributes that limit a block to some agents.
type Filters<'a> = [Option<&'a str>; 3];

/// Checks all blocks. `group_file` returns the content of another file of the group, if it is known.
pub(crate) fn check(roots: &[Element], mut group_file: impl FnMut(&str) -> Option<Vec<u8>>, findings: &mut Findings) {
    let blocks = || roots.iter().filter(|root| root.name == ROOT);
    let mut sockets: HashMap<Filters<'_>, HashSet<&str>> = HashMap::new();
    for block in blocks() {
        let names = children(block, "socket").filter_map(|socket| socket.last("name"));
        sockets.entry(filters(block)).or_default().extend(names.map(|name| name.text.as_str()));
    }
    let mut checked_policies = HashSet::new();
    for block in blocks() {
        let defined = [filters(block), Filters::default()].map(|filters| sockets.get(&filters));
        for localfile in children(block, "localfile") {
            check_targets(localfile, |name| defined.iter().flatten().any(|names| names.contains(name)), findings);
            check_location(localfile, findings);
        }
        let lists = children(block, "sca").flat_map(|sca| children(sca, "policies"));
        for policy in lists.flat_map(|list| children(list, "policy")) {
            let name = shared_name(&policy.text).filter(|_| policy.attribute("enabled") != Some("no"));
            if let Some(content) = name.filter(|name| checked_policies.insert(*name)).and_then(&mut group_file) {
                check_policy(policy, &String::from_utf8_lossy(&content), findings);
            }
        }
    }
}

fn children<'a>(parent: &'a Element, name: &'static str) -> impl Iterator<Item = &'a Element> {
    parent.children.iter().filter(move |child| child.name == name)
}

fn filters(block: &Element) -> Filters<'_> {
    ["name", "os", "profile"].map(|name| block.attribute(name))
}

fn report(findings: &mut Findings, section: &str, option: &Element, message: fmt::Arguments<'_>) {
    findings.add(option.line, format_args!("{section}/{}", option.name), StopsDaemon, message);
}

fn check_targets(localfile: &Element, is_socket: impl Fn(&str) -> bool, findings: &mut Findings) {
    let Some(target) = localfile.last("target") else { return };
    for name in target.text.split(',').map(str::trim).filter(|name| *name != "agent" && !is_socket(name)) {
        let name = quoted(name);
        let text =
            format_args!("the log collector stops unless the agent has a 'socket' named {name}: add it to this block");
        report(findings, "localfile", target, text);
    }
}

fn check_location(localfile: &Element, findings: &mut Findings) {
    let format = localfile.children.iter().rfind(|option| option.name.eq_ignore_ascii_case("log_format"));
    let format = format.map(|option| option.text.as_str()).filter(|format| !WITHOUT_FILE.contains(format));
    let (Some(format), Some(location)) = (format, localfile.last("location")) else { return };
    let path = location.text.as_str();
    let message = if has_percent_without_date(path) {
        "the log collector stops at a '%' that is no part of a date: write '%%'"
    } else if format == "djb-multilog"
        && path.strip_suffix("/current").is_some_and(|rest| !rest.is_empty() && !rest.contains('/'))
    {
        "the log collector stops at this relative path: write '/path/program/current'"
    } else if format == "syslog-pipe" || is_named_like_a_pipe(path) {
        "if this is a named pipe, the log collector hangs until a program writes to it: use a regular file"
    } else {
        return;
    };
    report(findings, "localfile", location, format_args!("{message}"));
}

/// Returns whether agents take a path for a pattern of dates, and find nothing to replace in it. A wildcard makes it
/// another kind of pattern, and agents for Windows replace `%NAME%` before.
fn has_percent_without_date(path: &str) -> bool {
    let after_signs = || path.split('%').skip(1);
    let signs = after_signs().count();
    let is_date =
        |rest: &str| rest.trim_start_matches(|c| DATE_FLAGS.contains(c)).starts_with(|c| DATE_FIELDS.contains(c));
    // An empty name is `%%`.
    let is_variable = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "_()".contains(c));
    signs > 0
        && !path.contains(['*', '?', '['])
        && !after_signs().any(is_date)
        && !after_signs().take(signs - 1).any(is_variable)
}

/// Returns whether the name of a file suggests a named pipe. Only the agent's disk can tell for sure.
fn is_named_like_a_pipe(path: &str) -> bool {
    let last_word = path.rsplit(['/', '.', '-', '_']).next().unwrap_or_default();
    ["pipe", "fifo"].iter().any(|word| last_word.eq_ignore_ascii_case(word))
}

/// Returns the name of a group file, if a path on the agent leads to one.
fn shared_name(path: &str) -> Option<&str> {
    let (directory, name) = path.rsplit_once(['/', '\\'])?;
    let is_shared = |shared: &&str| {
        directory.strip_suffix(*shared).is_some_and(|rest| rest.is_empty() || rest.ends_with(['/', '\\']))
    };
    SHARED.iter().any(is_shared).then_some(name)
}

fn check_policy(policy: &Element, content: &str, findings: &mut Findings) {
    for (line, name) in sca_policy::variables_without_text(content) {
        let name = quoted(name);
        let text = format_args!(
            "the modules stop at the variable {name} in line {line} of this policy: put its value in quotes"
        );
        report(findings, "sca", policy, text);
    }
}
