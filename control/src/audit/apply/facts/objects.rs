//! The objects in the record of a change. First come those that say what was done, such as the group of an assignment.
//! Then come the changed objects, then the skipped ones. A change without an effect names the objects of its request.

use std::collections::BTreeSet;

use super::{ChangeFacts, Link, Transition};
use crate::agent::RefusedAgent;
use crate::audit::apply::names::Names;
use crate::audit::{AuditFacts, AuditSubject, AuditVersion, SelectorKind, SubjectKind};
use crate::base::{AgentId, FeatureLevel, GroupName};
use crate::log::Outcome;
use crate::ruleset::RulesetEdit;

/// Largest number of objects with a name in one record.
const NAMED: usize = 32;

/// Largest number of ranges for the ids of further agents.
const RANGES: usize = 1_000;

/// The first objects of a list, and the number of the others.
#[derive(Default)]
pub(super) struct Objects {
    named: Vec<AuditSubject>,
    more: u64,
}

impl Objects {
    /// Adds the first objects, and counts the others without looking up their names.
    pub(super) fn add<T>(&mut self, items: impl IntoIterator<Item = T>, object: impl Fn(T) -> AuditSubject) {
        self.more += fill(&mut self.named, items, object);
    }

    pub(super) fn add_edits(&mut self, edits: &[RulesetEdit]) -> &Self {
        let paths = edits.iter().filter_map(|edit| match edit {
            RulesetEdit::Create(path, _) | RulesetEdit::Replace(path, _) | RulesetEdit::Delete(path) => Some(path),
            RulesetEdit::Append(..) | RulesetEdit::TakeOver(_) => None,
        });
        self.add(paths, |path| AuditSubject::named(SubjectKind::File, &path.to_string()));
        self
    }
}

/// Fills a list up to its limit. Returns the number of items that did not fit.
fn fill<T>(
    list: &mut Vec<AuditSubject>,
    items: impl IntoIterator<Item = T>,
    object: impl Fn(T) -> AuditSubject,
) -> u64 {
    let mut items = items.into_iter();
    list.extend(items.by_ref().take(NAMED.saturating_sub(list.len())).map(object));
    items.count() as u64
}

impl AuditFacts {
    fn add<T>(&mut self, items: impl IntoIterator<Item = T>, object: impl Fn(T) -> AuditSubject) {
        self.more_objects += fill(&mut self.objects, items, object);
    }

    fn append(&mut self, objects: &Objects) {
        self.more_objects += objects.more + fill(&mut self.objects, &objects.named, AuditSubject::clone);
    }

    /// Adds the agents that were changed. Those without a name in the record appear as ranges of ids.
    fn add_agents(&mut self, ids: &[AgentId], names: Names<'_>) {
        for id in ids.iter().skip(NAMED.saturating_sub(self.objects.len())) {
            let has_capacity = self.more_agents.len() < RANGES;
            match self.more_agents.last_mut() {
                Some((_, last)) if last.next() == Some(*id) => *last = *id,
                _ if has_capacity => self.more_agents.push((*id, *id)),
                _ => break,
            }
        }
        self.add(ids, |id| names.agent(*id));
    }

    /// Adds the files of edits of the ruleset.
    pub(in crate::audit) fn add_edits(&mut self, edits: &[RulesetEdit]) {
        self.append(Objects::default().add_edits(edits));
    }
}

pub(super) fn group(name: &GroupName) -> AuditSubject {
    AuditSubject::named(SubjectKind::Group, name.as_str())
}

fn skipped(object: AuditSubject) -> AuditSubject {
    AuditSubject { is_skipped: true, ..object }
}

impl Transition<'_> {
    /// Adds the objects, beginning with the groups of the query. Returns whether listed objects were skipped.
    pub(super) fn list_objects(self, groups: &[GroupName], own: &ChangeFacts<'_>, facts: &mut AuditFacts) -> bool {
        let (names, is_list) = (self.names, own.selector == Some(SelectorKind::List));
        facts.add(groups, group);
        facts.append(&own.context);
        if self.after.feature_level() >= FeatureLevel::V0_4 {
            self.add_link(own, facts);
        }
        let issued = |id, agents: &[AgentId], refused: &[RefusedAgent], facts: &mut AuditFacts| {
            facts.add([id], |id| AuditSubject::with_id(SubjectKind::Command, id, None));
            facts.add_agents(agents, names);
            facts.add(refused.iter().filter(|_| is_list), |refused| skipped(names.agent(refused.agent)));
            is_list && !refused.is_empty()
        };
        match self.outcome {
            Outcome::Security(result) if result.count > 0 || !result.done.is_empty() => {
                is_list && !result.refused.is_empty()
            }
            Outcome::Issued(result) if !result.targets.is_empty() => {
                issued(result.command, &result.targets, &result.refused, facts)
            }
            Outcome::IssuedUnderKey(result) if result.targets > 0 => {
                let deliveries = self.after.command(result.command).map(|command| command.deliveries.iter());
                let agents: Vec<AgentId> = deliveries.into_iter().flatten().map(|(agent, _)| *agent).collect();
                issued(result.command, &agents, &result.refused, facts)
            }
            Outcome::Agents(result) if !result.done.is_empty() => {
                facts.add_agents(&result.done, names);
                facts.add(result.refused.iter().filter(|_| is_list), |refused| skipped(names.agent(refused.agent)));
                is_list && !result.refused.is_empty()
            }
            Outcome::Groups(result) if !result.done.is_empty() => {
                facts.add(&result.done, group);
                facts.add(result.refused.iter().filter(|_| is_list), |refused| skipped(group(&refused.group)));
                is_list && !result.refused.is_empty()
            }
            Outcome::Enrolled(enrolled) => {
                facts.add([&enrolled.agent].into_iter().chain(&enrolled.replaced), |id| names.agent(*id));
                false
            }
            _ => {
                facts.append(&own.requested);
                facts.add(own.listed_agents.unwrap_or_default(), |id| names.agent(*id));
                false
            }
        }
    }

    /// Adds the version that a change of files has created, the command that a change controls, or the groups of an
    /// undone change.
    fn add_link(self, own: &ChangeFacts<'_>, facts: &mut AuditFacts) {
        let Some(link) = own.link else { return };
        let (name, message) = match link {
            Link::Controlled(id) => {
                if let Some(command) = self.before.command(id) {
                    self.before.add_controlled(command, facts);
                }
                return;
            }
            _ if matches!(self.outcome, Outcome::Refused(_)) || self.changed_nothing(own) => return,
            Link::Undone(undone) => {
                let records = self.before.audit.chain.at(undone).filter(|record| record.is_change_of_user());
                let objects = records.filter_map(|record| record.facts()).flat_map(|facts| &facts.objects);
                let groups: BTreeSet<_> =
                    objects.filter(|it| it.kind == SubjectKind::Group && !it.is_skipped).collect();
                return facts.add(groups, AuditSubject::clone);
            }
            Link::Version(name, message) => (name, message.cloned()),
        };
        let staged = self.after.staged_version(name).filter(|staged| staged.index == self.after.index);
        let current = || AuditVersion { number: self.after.current_version(name), message, is_staged: false };
        facts.version = Some(Box::new(staged.map_or_else(current, AuditVersion::from)));
    }
}
