//! Writes a sentence for each record, with its outcome. Sentences are not stored, so their words may change.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use muster_api::audit::{AuditOutcome, AuditSummary};
use muster_control::{AuditFacts, AuditRecord, AuditResult, CommandId, Control, GroupName, LogIndex, SubjectKind};

use super::order;
use super::request::Request;
use super::row::{Row, after, name, number, quoted};

/// Largest number of staged versions that one sentence reports.
const VERSIONS: usize = 3;

/// What became of the requests on one page of the audit log.
pub(super) struct Summaries<'a> {
    control: &'a Control,
    /// Recorded ends of commands, by the log index of the request.
    commands: BTreeMap<LogIndex, &'a AuditFacts>,
    /// The same for staged versions, for each group. It includes those that have not ended.
    versions: BTreeMap<LogIndex, BTreeMap<&'a str, Cow<'a, AuditFacts>>>,
    /// Entries that applied a configuration.
    plans: BTreeSet<LogIndex>,
}

impl<'a> Summaries<'a> {
    /// Collects the ends of the requests from this log index on.
    pub(super) fn since(control: &'a Control, oldest: LogIndex) -> Self {
        let mut found = Self { control, commands: BTreeMap::new(), versions: BTreeMap::new(), plans: BTreeSet::new() };
        for record in control.audit_after(LogIndex::new(oldest.get().saturating_sub(1))).records {
            let Some(facts) = record.facts() else { continue };
            match (record.action(), &facts.order, facts.objects.first()) {
                ("end_command", Some(order), _) => _ = found.commands.insert(order.index, facts),
                ("end_version", Some(order), Some(group)) => {
                    found.versions.entry(order.index).or_default().insert(name(group), Cow::Borrowed(facts));
                }
                ("apply_config", ..) if record.is_change_of_user() => _ = found.plans.insert(record.index),
                (_, None, Some(group)) => {
                    if let Some(end) = untested(control, name(group), facts) {
                        found.versions.entry(record.index).or_default().insert(name(group), Cow::Owned(end));
                    }
                }
                _ => {}
            }
        }
        let running = control.commands().filter(|command| !command.is_finished());
        for staged in running.filter_map(|command| command.head.configuration()) {
            if let Some(version) = control.staged_version(&staged.group) {
                let facts = control.report_of_version(&staged.group, version).facts;
                found.versions.entry(version.index).or_default().insert(staged.group.as_str(), Cow::Owned(facts));
            }
        }
        found
    }

    pub(super) fn of(&self, record: &AuditRecord) -> AuditSummary {
        let row = Row(record);
        let (outcome, words) = of_end(row).unwrap_or_else(|| self.of_request(row));
        let sentence = words.trim_end_matches('.').replace(is_invisible, "\u{fffd}") + ".";
        AuditSummary { sentence, outcome }
    }

    fn of_request(&self, row: Row<'_>) -> (AuditOutcome, String) {
        let (facts, author, staged) = (row.0.facts(), row.author(), self.staged_by(row));
        let version = facts.into_iter().chain(staged.as_deref()).find_map(|facts| facts.version.as_deref());
        let [what, did] = Request { row, version }.words();
        let times = match facts.map_or(1, |facts| facts.count) {
            0 | 1 => String::new(),
            2 => " twice".to_owned(),
            count => format!(" {} times", number(count)),
        };
        let reason = facts.and_then(|facts| facts.reason.as_ref()).map(ToString::to_string);
        let reason = after(": ", &reason.or(row.0.refusal.map(|refusal| refusal.to_string())).unwrap_or_default());
        let words = match row.0.result() {
            AuditResult::Done => format!("{author} {did}{times}"),
            AuditResult::Partial => format!("{author} {did}{times}, but skipped {}", row.skipped()),
            AuditResult::Refused => format!("{author} tried{times} to {what}, but was refused{reason}"),
            AuditResult::Unchanged => format!("{author} tried{times} to {what}, which changed nothing"),
            AuditResult::Unknown => format!("{author} tried{times} to {what}, and the result is unknown{reason}"),
            AuditResult::Failed | AuditResult::Cancelled => format!("{author} tried{times} to {what}, without success"),
        };
        match row.has_effect().then(|| self.sequel(row, staged.as_deref())).flatten() {
            Some((AuditOutcome::Confirmed | AuditOutcome::Sent, sequel)) if row.0.result() == AuditResult::Partial => {
                (AuditOutcome::Partial, words + &after("; ", &sequel))
            }
            Some((outcome, sequel)) => (outcome, words + &after("; ", &sequel)),
            None => (row.0.result().as_str().into(), words),
        }
    }

    /// Returns the end of the version that a change of files has staged. Without a record of it, as from an earlier
    /// version, the history of the group may still have it.
    fn staged_by(&self, row: Row<'_>) -> Option<Cow<'_, AuditFacts>> {
        let changes_files = ["put_group_file", "remove_group_file", "change_group_files"].contains(&row.0.action());
        let is_direct = row.0.facts()?.version.as_ref().is_some_and(|version| !version.is_staged);
        let group = name(row.objects().first().filter(|_| changes_files && row.has_effect())?);
        // The cluster also stages a direct change, if the group requires staging before its first member arrives.
        if let Some(facts) = self.versions.get(&row.0.index).and_then(|groups| groups.get(group)) {
            return Some(Cow::Borrowed(&**facts));
        }
        let group: GroupName = group.parse().ok().filter(|_| !is_direct)?;
        let versions = self.control.group_versions(&group);
        let version = versions.iter().find(|version| version.index == row.0.index && version.rollout.is_some())?;
        Some(Cow::Owned(self.control.report_of_version(&group, version).facts))
    }

    /// Returns what followed a request that does not take effect in its own entry.
    fn sequel(&self, row: Row<'_>, staged: Option<&AuditFacts>) -> Option<(AuditOutcome, String)> {
        let index = row.0.index;
        let it = |end: Option<&AuditFacts>| match end.map(order::ending) {
            Some((outcome, words)) => (outcome, format!("it {words}")),
            None => (AuditOutcome::Ordered, "its outcome was not recorded".to_owned()),
        };
        match row.0.action() {
            "restart" | "reconnect" | "active_response" | "upgrade" => Some(match self.commands.get(&index) {
                Some(end) => it(Some(*end)),
                None => {
                    let command = self.control.command(CommandId::new(index.get()));
                    it(command.map(|command| self.control.report_of_command(command).facts).as_ref())
                }
            }),
            "put_group_file" | "remove_group_file" | "change_group_files" => {
                let is_staged = row.0.facts()?.version.as_ref().is_some_and(|version| version.is_staged);
                (staged.is_some() || is_staged || row.list(SubjectKind::Command).len() > 0).then(|| it(staged))
            }
            "apply_config" | "undo_group_change" | "commit_import" => self.versions_of(index),
            // A plan has this record only if no host could try its files.
            "change_ruleset" if self.plans.contains(&index) => {
                Some((AuditOutcome::Untested, "no manager was there to test it".to_owned()))
            }
            "change_ruleset" => Some((AuditOutcome::Done, "one manager tested and accepted it".to_owned())),
            "restart_nodes" | "rebalance" | "start_scan" => Some((AuditOutcome::Ordered, String::new())),
            _ => None,
        }
    }

    /// Returns what became of all versions that an entry has staged. The worst outcome comes first.
    fn versions_of(&self, index: LogIndex) -> Option<(AuditOutcome, String)> {
        use AuditOutcome::{Cancelled, Current, Partial, Pending, RolledBack, Superseded, Untested};
        let ends = self.versions.get(&index)?.iter().filter_map(|(group, facts)| {
            let (outcome, words) = order::ending(facts);
            Some((outcome, format!("version {} of the group {group} {words}", facts.version.as_ref()?.number)))
        });
        let mut ends: Vec<_> = ends.collect();
        let ranks = [RolledBack, Cancelled, Partial, Pending, Superseded, Untested, Current];
        ends.sort_by_key(|(outcome, _)| ranks.iter().position(|rank| rank == outcome));
        let mut words: Vec<&str> = ends.iter().take(VERSIONS).map(|(_, words)| words.as_str()).collect();
        words.extend((ends.len() > VERSIONS).then_some("the other groups have their own records"));
        Some((ends.first()?.0.clone(), words.join("; ")))
    }
}

/// Returns the state of the version that a request has created, if it waits for the first member of its group.
fn untested(control: &Control, group: &str, request: &AuditFacts) -> Option<AuditFacts> {
    let (number, group): (_, GroupName) = (request.version.as_ref()?.number, group.parse().ok()?);
    if control.current_version(&group) != number || !control.has_untested_files(&group) {
        return None;
    }
    Some(control.report_of_version(&group, &control.group_version(&group, number)?).facts)
}

/// Returns the words for a record of the cluster about the end of an order.
fn of_end(row: Row<'_>) -> Option<(AuditOutcome, String)> {
    let node = || row.the(SubjectKind::Node);
    let restart = |what: String, failure: &str| match row.0.result() {
        AuditResult::Done => (AuditOutcome::Confirmed, format!("the restart of {what} succeeded")),
        AuditResult::Cancelled => {
            (AuditOutcome::Cancelled, format!("the restart of {what} was cancelled before it began"))
        }
        _ => (AuditOutcome::Failed, format!("the restart of {what} failed{}", after(": ", failure))),
    };
    let (outcome, mut words) = match row.0.action() {
        "end_command" | "end_version" => {
            let (outcome, ending) = order::ending(row.0.facts()?);
            (outcome, format!("{} {ending}", order::subject(row)?))
        }
        "end_node_restart" => restart(node(), "it was not seen to start again"),
        "end_manager_restart" => restart(format!("the Wazuh manager of {}", node()), &quoted(row.0.target.as_str())),
        _ => return None,
    };
    words.get_mut(..1)?.make_ascii_uppercase();
    Some((outcome, words))
}

/// Returns whether a character can break the line, or change the order of the words around it.
fn is_invisible(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
