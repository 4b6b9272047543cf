//! Checks of the files that a plan writes.

use muster_api::config::Location;
use muster_control::{FileContent, FileKind, GroupFiles, RulesetFiles, list_entry};
use muster_wazuh::agent_conf::{AgentConf, Cause, ReadError, Severity, is_empty_file, read_elements};

use super::findings::{Findings, Place};
use crate::routes::secrets::{check_keeps_secrets, check_unmasked};

/// Checks the content that replaces an old one. With `force`, an `agent.conf` that agents reject has only warnings.
pub(super) fn check(
    location: &Location,
    (old, content): (Option<&[u8]>, &FileContent),
    force: bool,
    findings: &mut Findings,
) {
    let (place, content) = (Place::of(location), &content[..]);
    let masks = match location {
        Location::GroupFile(..) => check_unmasked(content),
        _ => check_keeps_secrets(old.unwrap_or_default(), content),
    };
    if let Err(error) = masks {
        return findings.error(place.finding(error));
    }
    let limit = match location {
        Location::Ruleset(_) => RulesetFiles::FILE_BYTES_LIMIT,
        _ => GroupFiles::FILE_BYTES_LIMIT,
    };
    match location {
        _ if content.len() > limit => {
            findings.error(place.finding(format_args!("the file is larger than {} MiB: split it", limit >> 20)));
        }
        Location::GroupFile(..) if content.contains(&0) => {
            findings
                .error(place.finding("agents cannot receive a file that contains NUL bytes: save it as UTF-8 text"));
        }
        Location::GroupFile(_, path) if path.is_agent_conf() => check_agent_conf(&place, content, force, findings),
        Location::Ruleset(_) if is_empty_file(content) => findings.warn(place.finding("the file is empty")),
        Location::Ruleset(path) if path.kind() == FileKind::Lists => check_list(&place, content, findings),
        Location::Ruleset(path) if path.name().rsplit_once('.').is_some_and(|(_, extension)| extension == "xml") => {
            check_xml(&place, content, findings);
        }
        _ => {}
    }
}

fn check_agent_conf(place: &Place, content: &[u8], force: bool, findings: &mut Findings) {
    if is_empty_file(content) && !force {
        let message = "the file is empty: to remove all settings, write <agent_config></agent_config>, or use force";
        return findings.error(place.finding(message));
    }
    let checked = match AgentConf::parse(content) {
        Ok(conf) => conf.check(),
        Err(ReadError { line, cause }) => return findings.error(place.at(line).finding(cause)),
    };
    for found in checked.list() {
        let finding =
            place.at(found.line).finding(format_args!("{}: {} ({})", found.option, found.message, found.severity));
        if found.severity == Severity::Crash || (found.severity == Severity::Rejected && !force) {
            findings.error(finding);
        } else {
            findings.warn(finding);
        }
    }
}

/// Checks the structure of rules or decoders. The analysis daemon has the parser of agents, but only its trial is final.
/// So all that concerns limits or rare syntax is a warning.
fn check_xml(place: &Place, content: &[u8], findings: &mut Findings) {
    let Err(ReadError { line, cause }) = read_elements(content) else { return };
    let finding = place.at(line).finding(&cause);
    match cause {
        Cause::FileTooLarge | Cause::TooManyElements => {} // limits of muster for an agent.conf
        Cause::UnclosedComment
        | Cause::UnexpectedEndTag(_)
        | Cause::WrongEndTag { .. }
        | Cause::Unclosed(_)
        | Cause::UnclosedTag
        | Cause::AttributeWithoutValue(_)
        | Cause::AttributeWithoutQuotes(_)
        | Cause::AttributeTwice(_) => findings.error(finding),
        _ => findings.warn(finding),
    }
}

fn check_list(place: &Place, content: &[u8], findings: &mut Findings) {
    let is_skipped = |line: &str| !line.trim().is_empty() && list_entry(line).is_none();
    if let Some(at) = String::from_utf8_lossy(content).lines().position(is_skipped) {
        findings.warn(place.at(at + 1).finding("the analysis daemon skips this line: write KEY:VALUE or KEY:"));
    }
}
