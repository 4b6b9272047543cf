//! Records of entries below [`FeatureLevel::LIMITS_AND_AUDIT`](crate::FeatureLevel::LIMITS_AND_AUDIT). They have no
//! typed fields and no hash. From that level on, their number does not grow, and they stay.

use imbl::Vector;

use crate::audit::{AuditRecord, AuditTail};
use crate::base::{LogIndex, Shared};

/// Limit for records of successful changes, and the same for refused ones. Therefore refused requests cannot displace
/// the records of successful changes.
const MAX_RECORDS: usize = 10_000;

/// Limit for records of active responses that rules triggered. They cannot displace the records of users.
const MAX_RESPONSES: usize = 5_000;

/// The latest audit records, the oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Unchained {
    done: Vector<Shared<AuditRecord>>,
    refused: Vector<Shared<AuditRecord>>,
    /// Records of analysis daemons.
    responses: Vector<Shared<AuditRecord>>,
}

impl Unchained {
    /// Adds a record. Removes the oldest ones of its kind above the limit.
    pub(super) fn remember(&mut self, record: Shared<AuditRecord>) {
        let (kind, limit) = match &record.refusal {
            _ if record.user.is_analysis_daemon() => (&mut self.responses, MAX_RESPONSES),
            None => (&mut self.done, MAX_RECORDS),
            Some(_) => (&mut self.refused, MAX_RECORDS),
        };
        while kind.len() >= limit {
            kind.pop_front();
        }
        kind.push_back(record);
    }

    /// Returns the records of successful changes, then those of refused ones, then those of analysis daemons.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Shared<AuditRecord>> {
        self.done.iter().chain(&self.refused).chain(&self.responses)
    }

    /// Returns the records after a log index. The cost depends on their number only.
    pub(super) fn after(&self, index: LogIndex) -> AuditTail<'_> {
        let kinds = [(&self.done, MAX_RECORDS), (&self.refused, MAX_RECORDS), (&self.responses, MAX_RESPONSES)];
        let mut tail = AuditTail { records: Vec::new(), displaced: LogIndex::default() };
        for (kind, limit) in kinds {
            tail.records.extend(kind.iter().rev().map(|record| &**record).take_while(|record| record.index > index));
            if let Some(oldest) = kind.front().filter(|_| kind.len() >= limit) {
                tail.displaced = tail.displaced.max(LogIndex::new(oldest.index.get().saturating_sub(1)));
            }
        }
        tail.records.sort_by_key(|record| record.index); // stable: records of one entry have the same order on all nodes
        tail
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::AuditReport;
    use crate::audit::apply::names::Names;
    use crate::audit::apply::words::described;
    use crate::base::{
        AgentId, AgentSet, FeatureLevel, IdempotencyKey, Millis, Refusal, Selector, Timestamp, UserName,
    };
    use crate::command::{CommandKind, IssueCommand};
    use crate::enrollment::RemoveAgents;
    use crate::log::{Change, Outcome};
    use crate::testing::Script;

    fn records(script: &Script) -> Vec<(String, String, String, bool)> {
        let summary = |record: &&AuditRecord| {
            (record.user.to_string(), record.change.to_string(), record.target.to_string(), record.refusal.is_none())
        };
        script.control.audit_log().iter().rev().map(summary).collect()
    }

    fn record(user: &str, change: &str, target: &str, is_done: bool) -> (String, String, String, bool) {
        (user.to_owned(), change.to_owned(), target.to_owned(), is_done)
    }

    fn create() -> Change {
        Change::CreateGroup("web".parse().expect("a group name"))
    }

    #[test]
    fn changes_of_users_are_audited_and_those_of_nodes_are_not() {
        let mut script = Script::initialized();
        script.node(1);
        script.user("ops");
        let before = records(&script).len();
        for user in ["wazuh", "wazuh", "ops"] {
            script.apply_by(user, create());
        }
        let expected = [("wazuh", true), ("wazuh", false), ("ops", false)];
        let expected = expected.map(|(user, is_done)| record(user, "create_group", "web", is_done));
        assert_eq!(records(&script)[before..], expected);
    }

    #[test]
    fn idempotent_retry_has_one_audit_record() {
        let mut script = Script::initialized();
        let idempotent = || create().with_idempotency_key(IdempotencyKey::of("deploy-7"), 7);
        for _ in 0..2 {
            assert_eq!(script.apply_by("wazuh", idempotent()), Outcome::Done);
        }
        assert_eq!(records(&script), [record("wazuh", "create_group", "web", true)]);
    }

    #[test]
    fn change_with_a_revoked_token_has_no_audit_record() {
        let mut script = Script::initialized();
        let unknown = script.author("nobody");
        script.apply(create().with_author(unknown));
        assert_eq!(records(&script), []);
    }

    #[test]
    fn long_lists_are_truncated_and_old_records_evicted() {
        let mut script = Script::at_level(FeatureLevel::MANAGER_HOSTS).with_first_user();
        let ids = (1..=20).map(AgentId::new).collect();
        let remove =
            RemoveAgents { agents: AgentSet::Only(ids), statuses: None, older_than: Millis::new(0), idle: None };
        script.apply_by("wazuh", Change::RemoveAgents(remove));
        let (_, _, target, is_done) = records(&script).remove(0);
        assert!(!is_done, "no agent exists");
        assert!(target.starts_with("001 002 ") && target.ends_with(" 016 and 4 more"), "{target}");
        for _ in 0..=MAX_RECORDS {
            script.apply_by("wazuh", create());
        }
        let left = records(&script);
        assert_eq!(
            (left.len(), &left[0]),
            (MAX_RECORDS + 1, &record("wazuh", "create_group", "web", true)),
            "the change had an effect"
        );
        assert!(left[1..].iter().all(|record| record.1 == "create_group" && !record.3));
    }

    #[test]
    fn audit_tail_is_ordered_and_reports_displaced_records() {
        let user: UserName = "ops".parse().expect("a user name");
        let mut audit = Unchained::default();
        let remember = |audit: &mut Unchained, index, refusal| {
            let record = AuditReport::untyped(&user, &create(), Names::NONE, refusal);
            audit.remember(Shared::new(record.unchained(LogIndex::new(index), Timestamp::default())));
        };
        let tail = |audit: &Unchained, after| {
            let AuditTail { records, displaced } = audit.after(LogIndex::new(after));
            (records.iter().map(|record| record.index.get()).collect::<Vec<_>>(), displaced.get())
        };
        remember(&mut audit, 1, None);
        remember(&mut audit, 2, Some(Refusal::NoWaitingDelivery));
        remember(&mut audit, 3, None);
        assert_eq!((tail(&audit, 2), tail(&audit, 1)), ((vec![3], 0), (vec![2, 3], 0)));
        for index in (4..MAX_RECORDS as u64 + 2).chain([20_000]) {
            remember(&mut audit, index, None);
        }
        let (newest, all) = (tail(&audit, 19_999), tail(&audit, 1));
        assert_eq!((newest, all.0.len(), all.1), ((vec![20_000], 2), MAX_RECORDS + 1, 2), "record 1 is displaced");
    }

    #[test]
    fn records_of_triggered_responses_have_their_own_limit() {
        let daemon = UserName::of_analysis_daemon(&"node-1".parse().expect("a node name"));
        let mut audit = Unchained::default();
        for index in 1..=5_100 {
            let record = AuditReport::untyped(&daemon, &create(), Names::NONE, None);
            audit.remember(Shared::new(record.unchained(LogIndex::new(index), Timestamp::default())));
        }
        assert_eq!(audit.after(LogIndex::default()).records.len(), 5_000);
    }

    #[test]
    fn command_record_names_kind_and_targets() {
        let issue = |selector| {
            let issue = IssueCommand::new(CommandKind::Restart, selector, None, Millis::from_secs(60));
            described(&Change::IssueCommand(issue), Names::NONE)
        };
        assert_eq!(issue(Selector::All), ("issue_command", "restart: all".to_owned()));
        let group = Selector::Group("web".parse().expect("a group name"));
        assert_eq!(issue(group), ("issue_command", "restart: group web".to_owned()));
    }
}
