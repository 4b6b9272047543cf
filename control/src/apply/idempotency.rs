//! Changes with an idempotency key. They are applied once, however often the client sends them.

use crate::base::{FeatureLevel, Refusal, Shared};
use crate::control::{ApplyContext, Control};
use crate::log::{CachedOutcome, IdempotentChange, Outcome};

impl Control {
    /// Applies the change, or returns the stored outcome of the first request with this key. The same user gets the
    /// stored outcome even if its permissions changed since. A change that was refused as a whole had no effect, so its
    /// key can be used again.
    pub(crate) fn apply_idempotent(&mut self, idempotent: &IdempotentChange, context: &mut ApplyContext) -> Outcome {
        let change_id = self.within_author(idempotent.key, context);
        self.idempotency_keys.evict(context.now);
        if let Some(first) = self.idempotency_keys.get(change_id) {
            if first.fingerprint != idempotent.fingerprint {
                return Outcome::Refused(Refusal::KeyReused);
            }
            context.outcome_index = first.index;
            return first.outcome.clone();
        }
        let mut outcome = self.apply_change(&idempotent.change, context).summarized();
        if let Outcome::Enrolled(enrolled) = &mut outcome
            && self.level >= FeatureLevel::V0_7
            && let Some(agent) = self.agents.get(enrolled.agent)
        {
            enrolled.note_key_of(agent);
        }
        if !matches!(outcome, Outcome::Refused(_)) {
            let (fingerprint, index, at) = (idempotent.fingerprint, context.index, context.now);
            let owner = self.share_owner(context);
            self.idempotency_keys.remember(Shared::new(CachedOutcome {
                change_id,
                fingerprint,
                index,
                at,
                outcome: outcome.clone(),
                owner,
            }));
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::base::{IdempotencyKey, LogIndex, Millis, RoleId, Selector};
    use crate::command::{
        CommandKind, ControlRollout, IssueCommand, IssuedUnderKey, Offline, RollOut, RolloutAction, RolloutPlan,
    };
    use crate::enrollment::{EnrollAgent, Enrolled};
    use crate::log::Change;
    use crate::security::Author;
    use crate::testing::{Script, enrollment};

    fn restart(send_within: u64) -> Change {
        Change::IssueCommand(IssueCommand::new(
            CommandKind::Restart,
            Selector::All,
            None,
            Millis::from_secs(send_within),
        ))
    }

    fn issued(outcome: Outcome) -> IssuedUnderKey {
        match outcome {
            Outcome::IssuedUnderKey(issued) => issued,
            other => panic!("not issued: {other:?}"),
        }
    }

    fn fleet() -> Script {
        let mut script = Script::initialized();
        script.node(1);
        script.connected(1);
        script
    }

    #[test]
    fn retry_with_an_idempotency_key_has_no_effect() {
        let mut script = fleet();
        let key = IdempotencyKey::of("deploy-7");
        let first = issued(script.apply_by("wazuh", restart(120).with_idempotency_key(key, 7)));
        // The deadline may differ by now, but it is the same request.
        let again = issued(script.apply_by("wazuh", restart(180).with_idempotency_key(key, 7)));
        assert_eq!((again, script.control.commands().count()), (first, 1));
        let other = script.apply_by("wazuh", restart(120).with_idempotency_key(key, 8));
        assert_eq!((other, script.control.commands().count()), (Outcome::Refused(Refusal::KeyReused), 1));
        issued(script.apply_by("wazuh", restart(120).with_idempotency_key(IdempotencyKey::of("deploy-8"), 7)));
        assert_eq!(script.control.commands().count(), 2);
    }

    #[test]
    fn stored_registration_recognizes_only_its_own_key() {
        for (level, has_digest) in [(FeatureLevel::V0_6, false), (FeatureLevel::NEWEST, true)] {
            let mut script = Script::at_level(level);
            script.node(1);
            let request = Change::EnrollAgent(enrollment("web-01")).with_idempotency_key(IdempotencyKey::of("x"), 7);
            let Outcome::Enrolled(first) = script.apply(request.clone()) else { panic!("not enrolled") };
            let (id, index) = (first.agent, script.control.index());
            assert_eq!(first != Enrolled::new(id, Vec::new()), has_digest);
            assert!(first.gave_key_of(&script.agent(id), index));
            script.connect(id, 1);
            assert_eq!(first.gave_key_of(&script.agent(id), index), has_digest);

            script.remove(id);
            let key = "another".parse().expect("a key");
            script.apply(Change::EnrollAgent(EnrollAgent { id: Some(id), key, ..enrollment("web-01") }));
            script.control = script.control.restored();
            assert_eq!(script.apply(request), Outcome::Enrolled(first.clone()));
            assert!(!first.gave_key_of(&script.agent(id), index));
        }
    }

    #[test]
    fn retry_after_the_deadline_returns_the_same_command() {
        let mut script = fleet();
        let key = IdempotencyKey::of("deploy-7");
        let deadline = script.control.clock().plus(Millis::from_secs(60));
        let offline = Offline::Fail;
        let plan = RolloutPlan {
            max_in_flight: None,
            stop_after: None,
            canaries: 0,
            not_before: None,
            deadline,
            offline,
            windows: None,
        };
        let issue = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::from_secs(60));
        let roll_out = Change::RollOut(RollOut { issue, plan });
        let first = issued(script.apply_by("wazuh", roll_out.clone().with_idempotency_key(key, 7)));
        script.pass(61_000);
        assert_eq!(issued(script.apply_by("wazuh", roll_out.clone().with_idempotency_key(key, 7))), first);
        let late = script.apply_by("wazuh", roll_out.with_idempotency_key(IdempotencyKey::of("deploy-8"), 7));
        assert_eq!(late, Outcome::Refused(Refusal::NoTimeToSend));
    }

    #[test]
    fn idempotency_key_is_per_user_and_expires_after_a_day() {
        let mut script = fleet();
        script.user_with("ops", &[("allow", &["agent:restart"], &["agent:id:*"])]);
        let key = IdempotencyKey::of("deploy-7");
        let first = issued(script.apply_by("wazuh", restart(120).with_idempotency_key(key, 7)));
        let of_ops = issued(script.apply_by("ops", restart(120).with_idempotency_key(key, 8)));
        assert_ne!(first.command, of_ops.command);
        script.pass(86_300_000);
        assert_eq!(issued(script.apply_by("wazuh", restart(120).with_idempotency_key(key, 7))).command, first.command);
        script.pass(86_400_000);
        let next = issued(script.apply_by("wazuh", restart(120).with_idempotency_key(key, 8)));
        assert_ne!(next.command, first.command);
        assert_eq!(script.control.idempotency_keys.iter().count(), 1);
    }

    #[test]
    fn idempotency_key_is_scoped_to_the_run_as_roles() {
        let mut script = fleet();
        let key = IdempotencyKey::of("deploy-7");
        let send = |script: &mut Script, role: Option<u64>| {
            script.pass(1_000);
            let run_as = role.map(|role| vec![RoleId::new(role)]);
            let author = Author { run_as, ..script.author("wazuh") };
            issued(script.apply(restart(120).with_idempotency_key(key, 7).with_author(author))).command
        };
        let roles = [None, Some(1), Some(5)]; // administrator and agents_admin
        let first = roles.map(|role| send(&mut script, role));
        assert_eq!(BTreeSet::from(first).len(), 3);
        assert_eq!(roles.map(|role| send(&mut script, role)), first);
    }

    #[test]
    fn stored_outcome_has_only_the_number_of_targets() {
        let mut script = fleet();
        (0..20).for_each(|_| _ = script.connected(1));
        let key = IdempotencyKey::of("deploy-7");
        let first = issued(script.apply_by("wazuh", restart(120).with_idempotency_key(key, 7)));
        assert_eq!((first.targets, script.control.idempotency_keys.iter().count()), (21, 1));
        let remembered: Vec<usize> =
            script.control.idempotency_keys.iter().map(|cached| cached.outcome.listed()).collect();
        assert_eq!(remembered, [0], "the deliveries name the agents");
        assert_eq!(issued(script.apply_by("wazuh", restart(120).with_idempotency_key(key, 7))), first);
    }

    #[test]
    fn refused_change_can_be_retried_with_its_idempotency_key() {
        let mut script = fleet();
        let key = IdempotencyKey::of("x");
        let command = script.restart(crate::base::AgentId::new(1));
        let control_rollout =
            |action| Change::ControlRollout(ControlRollout { command, action }).with_idempotency_key(key, 7);
        assert_eq!(
            script.apply_by("wazuh", control_rollout(RolloutAction::Pause)),
            Outcome::Refused(Refusal::NoWaitingDelivery)
        );
        assert_eq!(script.apply_by("wazuh", control_rollout(RolloutAction::Cancel)), Outcome::Done);
    }

    #[test]
    fn every_retry_returns_the_original_log_index() {
        let mut script = fleet();
        let key = IdempotencyKey::of("x");
        let author = script.author("wazuh");
        let send = |script: &mut Script, id: u8| {
            let change = restart(120).with_idempotency_key(key, 7).with_author(author.clone());
            let (index, change_id) = (script.control.index().next(), crate::base::ChangeId::new([id; 16]));
            let entry =
                crate::log::Entry { index, timestamp: script.control.clock(), change_id, fingerprint: 1, change };
            script.control.apply(&entry).index
        };
        let first: LogIndex = send(&mut script, 1);
        assert_eq!([send(&mut script, 2), send(&mut script, 2)], [first, first]);
    }
}
