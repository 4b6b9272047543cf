//! The result of a search, as a list and as notifications.

use std::collections::BTreeSet;

use muster_control::{ConditionKey, NotificationKind, NotificationText, ReportedCondition, ShortText};

use crate::facts::Facts;
use crate::kind::Kind;
use crate::kinds::kinds;
use crate::problem::{Object, Problem, Severity};

/// Largest number of objects that a notification names.
pub(crate) const MAX_EXAMPLES: usize = 10;

/// The current problems of one kind.
#[derive(Debug)]
pub struct Found {
    /// The kind.
    pub kind: &'static Kind,
    /// Its problems, including those that are not [listed](Found::listed).
    pub problems: Vec<Problem>,
}

/// Returns the problems of all kinds, the most serious first.
pub fn list(facts: &Facts<'_>) -> Vec<(&'static Kind, Problem)> {
    let all = kinds().flat_map(|kind| (kind.find)(facts).into_iter().map(move |problem| (kind, problem)));
    let mut listed: Vec<_> = all.filter(|(_, problem)| problem.is_listed).collect();
    listed.sort_by_key(|(_, problem)| problem.severity);
    listed
}

impl Found {
    /// Searches for the problems of a kind.
    pub fn search(kind: &'static Kind, facts: &Facts<'_>) -> Self {
        Self { kind, problems: (kind.find)(facts) }
    }

    /// Returns the problems that [`list`] contains.
    pub fn listed(&self) -> impl Iterator<Item = &Problem> {
        self.problems.iter().filter(|problem| problem.is_listed)
    }

    /// Returns the conditions that notifications report, in the order of their objects.
    pub fn conditions(&self, facts: &Facts<'_>) -> Vec<ReportedCondition> {
        let kind = self.kind.stored();
        let condition = |object| {
            let occurrence =
                self.kind.released.as_ref().map_or(Some(0), |occurrences| (occurrences.current)(facts, object))?;
            Some(ReportedCondition { key: ConditionKey { kind, object }, occurrence })
        };
        ids(self.problems.iter().filter(|problem| problem.is_due)).into_iter().filter_map(condition).collect()
    }

    /// Returns the reported conditions that no longer hold.
    pub fn ended(&self, facts: &Facts<'_>) -> Vec<ConditionKey> {
        let present = ids(self.problems.iter());
        let has_ended = |reported: &ReportedCondition| match &self.kind.released {
            Some(occurrences) => (occurrences.current)(facts, reported.key.object) != Some(reported.occurrence),
            None => present.binary_search(&reported.key.object).is_err(),
        };
        let reported = facts.control.notifications().reported_of(self.kind.stored());
        reported.filter(has_ended).map(|reported| reported.key).collect()
    }

    /// Returns the notification about some of the [conditions](Found::conditions).
    pub fn text(&self, conditions: &[ReportedCondition], facts: &Facts<'_>) -> NotificationText {
        let ids: Vec<u64> = conditions.iter().map(|condition| condition.key.object).collect();
        let mut open: BTreeSet<u64> = ids.iter().copied().collect();
        let (mut objects, mut is_critical) = (Vec::new(), false);
        for problem in &self.problems {
            for object in problem.objects.iter().filter(|object| open.remove(&object.id)) {
                is_critical |= problem.severity == Severity::Critical;
                objects.push(object);
            }
        }
        objects.sort_by_key(|object| object.id);
        let with_detail = |detail: &str| warning(self.kind.stored(), self.kind.titles, detail, &objects, facts);
        let Some(occurrences) = &self.kind.released else {
            let detail = format!("{} For next steps, run: muster problems --advice", self.kind.meaning);
            return NotificationText { is_critical, ..with_detail(&detail) };
        };
        let mut text = with_detail(occurrences.detail);
        if let Some(amend) = occurrences.amend {
            amend(facts, &ids, &mut text);
        }
        text
    }
}

/// Returns the ids of the objects of these problems, in order and each once.
fn ids<'a>(problems: impl Iterator<Item = &'a Problem>) -> Vec<u64> {
    let mut ids: Vec<u64> = problems.flat_map(|problem| &problem.objects).map(|object| object.id).collect();
    ids.sort_unstable();
    ids.dedup();
    ids
}

/// Returns a notification that is not critical.
pub(crate) fn warning(
    kind: NotificationKind,
    [one, many]: [&str; 2],
    detail: &str,
    objects: &[&Object],
    facts: &Facts<'_>,
) -> NotificationText {
    let words: Vec<_> = objects.iter().take(MAX_EXAMPLES).filter_map(|object| object.words(facts)).collect();
    let title = match &words[..] {
        [[name, _]] => one.replace("{}", name),
        _ => many.replace("{}", &objects.len().to_string()),
    };
    NotificationText {
        kind,
        is_critical: false,
        title: ShortText::truncated(&title),
        detail: ShortText::truncated(detail),
        count: u32::try_from(objects.len()).unwrap_or(u32::MAX),
        examples: words.iter().map(|[_, line]| ShortText::truncated(line)).collect(),
    }
}
