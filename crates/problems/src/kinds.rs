//! All kinds of problems. To add one, add an entry to the table `KINDS` of its subject.

mod access;
mod agent_drop;
mod agents;
mod backups;
mod certificates;
mod clocks;
mod connection_limit;
mod flapping;
pub(crate) mod groups;
mod health;
pub(crate) mod hosts;
mod managers;
mod no_quorum;
pub(crate) mod nodes;
mod open_enrollment;
mod quiet_agents;
mod refused_machines;
mod response_table;
mod retried;
mod rollouts;
mod waiting_agents;

use muster_control::NotificationKind;

use crate::kind::Kind;

/// Returns all kinds, in the order in which they are listed and reported. Those that can concern many agents come last.
pub fn kinds() -> impl Iterator<Item = &'static Kind> {
    let tables = [
        no_quorum::KINDS,
        nodes::KINDS,
        health::KINDS,
        connection_limit::KINDS,
        clocks::KINDS,
        certificates::KINDS,
        open_enrollment::KINDS,
        managers::KINDS,
        response_table::KINDS,
        hosts::KINDS,
        backups::KINDS,
        access::KINDS,
        agent_drop::KINDS,
        rollouts::KINDS,
        groups::KINDS,
        waiting_agents::KINDS,
        refused_machines::KINDS,
        agents::KINDS,
        quiet_agents::KINDS,
        flapping::KINDS,
    ];
    tables.into_iter().flatten()
}

/// Returns the kinds of notifications: one for each kind of problem, and the return of a lost node.
pub fn notification_kinds() -> impl Iterator<Item = NotificationKind> {
    kinds().map(Kind::stored).chain([NotificationKind::ReturnedNode])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use muster_control::FeatureLevel;

    use super::*;

    #[test]
    fn each_kind_has_advice_and_its_texts() {
        for Kind { name, meaning, severity, advice, titles, .. } in kinds() {
            assert!(meaning.ends_with('.'), "{name} has no meaning");
            assert!(severity.contains("critical") || severity.contains("warning"), "{name} has no severity");
            assert!(!advice.action.is_empty() && !advice.steps.is_empty(), "{name} has no advice");
            assert!(advice.steps.iter().all(|step| step.text.ends_with('.') && !step.command.is_empty()), "{name}");
            assert!(titles.iter().all(|title| !title.is_empty()), "{name} has no title for its notification");
        }
    }

    #[test]
    fn names_are_unique_and_released_ones_stay() {
        let stored: BTreeSet<_> = notification_kinds().collect();
        assert_eq!(stored.len(), notification_kinds().count());
        assert!(NotificationKind::NUMBERED.iter().all(|kind| stored.contains(kind)));
        for kind in kinds() {
            assert_eq!(kind.released.is_some(), kind.stored().needs() <= FeatureLevel::V0_3, "{}", kind.name);
        }
    }
}
