//! The parts of a sentence that all actions share: the author, lists of objects, numbers and quoted texts.

use muster_control::{AuditFacts, AuditParameters, AuditRecord, AuditResult, AuditSubject, SelectorKind, SubjectKind};

/// Largest number of names in a list. The record has more.
const NAMED: usize = 5;

/// A record that is put into words.
#[derive(Clone, Copy)]
pub(super) struct Row<'a>(pub(super) &'a AuditRecord);

/// Names of objects of one kind.
#[derive(Default)]
pub(super) struct List<'a> {
    pub(super) names: Vec<&'a str>,
    /// Number of further objects.
    more: u64,
    /// Whether there may be even more.
    is_open: bool,
}

impl<'a> Row<'a> {
    /// Returns the subject of the sentence.
    pub(super) fn author(self) -> String {
        let user = self.0.user.as_str();
        match (user.split_once('@'), self.0.facts().and_then(|facts| facts.api_key.as_ref())) {
            (Some(("analysis", node)), _) => format!("A rule on {node}"),
            (Some(("retention", "all")), _) => "The retention policy for all agents".to_owned(),
            (Some(("retention", group)), _) => format!("The retention policy of the group {group}"),
            (Some(("enrollment", _)), _) => "An approved machine".to_owned(),
            (Some(("audit", "unknown")), _) => "An unknown user".to_owned(),
            (Some(("audit", _)), _) => "The cluster".to_owned(),
            (_, Some(key)) => format!("{user} (key {})", key.name),
            _ if self.0.is_run_as && !self.0.user.is_of_sso() => format!("{user} (run_as)"),
            _ => user.to_owned(),
        }
    }

    pub(super) fn has_effect(self) -> bool {
        matches!(self.0.result(), AuditResult::Done | AuditResult::Partial)
    }

    pub(super) fn parameters(self) -> Option<&'a AuditParameters> {
        self.0.facts()?.parameters.as_ref()
    }

    pub(super) fn objects(self) -> &'a [AuditSubject] {
        self.0.facts().map_or(&[], |facts| facts.objects.as_slice())
    }

    /// Returns the objects of a kind that were not skipped.
    pub(super) fn list(self, kind: SubjectKind) -> List<'a> {
        let Some(facts) = self.0.facts() else { return List::default() };
        let names = facts.objects.iter().filter(|it| it.kind == kind && !it.is_skipped).map(name).collect();
        let last = facts.objects.last().map(|object| object.kind);
        // The further objects may be skipped ones, or of several kinds.
        let is_mixed =
            facts.result == AuditResult::Partial || (last != Some(SubjectKind::Agent) && !facts.more_agents.is_empty());
        let more = match kind {
            SubjectKind::Agent if is_mixed => agents_in_ranges(facts),
            _ if !is_mixed && last == Some(kind) => facts.more_objects,
            _ => 0,
        };
        List { names, more, is_open: last == Some(kind) && more < facts.more_objects }
    }

    /// Returns words such as `the groups web and db`. Without objects, they are `all groups` or just `groups`.
    pub(super) fn the(self, kind: SubjectKind) -> String {
        let (list, selector) = (self.list(kind), self.0.facts().and_then(|facts| facts.selector.as_ref()));
        let is_all = list.len() == 0 && selector.is_some_and(|selector| selector.kind == SelectorKind::All);
        format!("{}{}", if is_all { "all " } else { "" }, list.with_noun(kind))
    }

    /// Like [`Row::the`], for places where the name of an agent needs no noun.
    pub(super) fn agents(self) -> String {
        let list = self.list(SubjectKind::Agent);
        let has_names = self.objects().iter().any(|object| object.kind == SubjectKind::Agent && object.name.is_some());
        if has_names && list.len() > 0 { list.join(SubjectKind::Agent) } else { self.the(SubjectKind::Agent) }
    }

    /// Returns the objects that a partial success has left out.
    pub(super) fn skipped(self) -> String {
        let skipped: Vec<_> = self.objects().iter().filter(|object| object.is_skipped).collect();
        let is_open = self.0.facts().is_some_and(|facts| facts.more_objects > 0);
        match skipped.first() {
            Some(first) => {
                List { names: skipped.iter().copied().map(name).collect(), more: 0, is_open }.with_noun(first.kind)
            }
            None => "some others".to_owned(),
        }
    }
}

impl List<'_> {
    pub(super) fn len(&self) -> u64 {
        self.names.len() as u64 + self.more
    }

    /// Returns words such as `a, b and c`, or `a, b, c, d, e and 4 other groups`.
    pub(super) fn join(&self, kind: SubjectKind) -> String {
        let mut items: Vec<String> = self.names.iter().take(NAMED).map(|name| (*name).to_owned()).collect();
        let ((one, several), others) = (nouns(kind), self.len() - items.len() as u64);
        let (at_least, noun) = (if self.is_open { "at least " } else { "" }, if others == 1 { one } else { several });
        match others {
            0 if items.is_empty() => return several.to_owned(),
            _ if items.is_empty() => return format!("{} {noun}", number(others)),
            0 if self.is_open => items.push("possibly others".to_owned()),
            0 => {}
            _ => items.push(format!("{at_least}{} other {noun}", number(others))),
        }
        and(&items)
    }

    fn with_noun(&self, kind: SubjectKind) -> String {
        match (&self.names[..], self.len()) {
            ([name], 1) if kind == SubjectKind::Node && name.parse::<u64>().is_ok() => format!("node {name}"),
            ([id], 1) if kind == SubjectKind::Command => format!("command {id}"),
            ([first, ..], _) if kind == SubjectKind::Node && first.starts_with("node") => self.join(kind),
            ([_], 1) => format!("the {} {}", nouns(kind).0, self.join(kind)),
            ([_, ..], count) if count <= NAMED as u64 => format!("the {} {}", nouns(kind).1, self.join(kind)),
            _ => self.join(kind),
        }
    }
}

fn agents_in_ranges(facts: &AuditFacts) -> u64 {
    facts.more_agents.iter().map(|(first, last)| u64::from(last.get().saturating_sub(first.get())) + 1).sum()
}

pub(super) fn name(object: &AuditSubject) -> &str {
    object.name.as_ref().or(object.id.as_ref()).map_or("", |name| name.as_str())
}

const fn nouns(kind: SubjectKind) -> (&'static str, &'static str) {
    match kind {
        SubjectKind::Agent => ("agent", "agents"),
        SubjectKind::Group => ("group", "groups"),
        SubjectKind::User => ("user", "users"),
        SubjectKind::Command => ("command", "commands"),
        SubjectKind::Node => ("node", "nodes"),
        SubjectKind::Role => ("role", "roles"),
        SubjectKind::Policy => ("policy", "policies"),
        SubjectKind::Rule => ("role mapping", "role mappings"),
        SubjectKind::File => ("file", "files"),
        SubjectKind::Token => ("enrollment token", "enrollment tokens"),
        SubjectKind::ApiKey => ("API key", "API keys"),
    }
}

/// Returns words such as `a, b and c`.
pub(super) fn and(items: &[String]) -> String {
    match items {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}

/// Returns a number such as `49,984`.
pub(super) fn number(value: u64) -> String {
    if value < 1_000 { value.to_string() } else { format!("{},{:03}", number(value / 1_000), value % 1_000) }
}

/// Returns words such as `1 agent` or `12 agents`.
pub(super) fn count(value: impl Into<u64>, noun: &str) -> String {
    let value = value.into();
    format!("{} {noun}{}", number(value), if value == 1 { "" } else { "s" })
}

/// Returns a text with words before it, or nothing if the text is empty.
pub(super) fn after(words: &str, text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("{words}{text}") }
}

/// Returns the remarks that are not empty, in parentheses.
pub(super) fn aside(remarks: &[&str]) -> String {
    let remarks: Vec<&str> = remarks.iter().copied().filter(|remark| !remark.is_empty()).collect();
    if remarks.is_empty() { String::new() } else { format!(" ({})", remarks.join(", ")) }
}

/// Quotes a text of a user or an agent, so that it cannot pass for a part of the sentence.
pub(super) fn quoted(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("\"{}\"", without_quotes(text)) }
}

pub(super) fn without_quotes(text: &str) -> String {
    text.replace(['"', '“', '”'], "'")
}
