//! Sets the clock of a saved state back, for a cluster whose time is in the future.

use crate::agent::Agent;
use crate::audit::AuditPart;
use crate::base::Timestamp;
use crate::control::Control;
use crate::ruleset::RulesetRecord;
use crate::snapshot::{DeliveryRecord, Record, Restore};

impl Control {
    /// Returns the state with its clock set back to `now`. What seems to have happened later gets this time, and what is
    /// due later is due at once. Audit records stay as they are, because their hashes cover their times.
    ///
    /// This is not an entry. [`Control::into_new_cluster`] must follow: it removes the sessions, leases and tokens, whose
    /// times running nodes and clients also have.
    #[must_use]
    pub fn rewound_to(&self, now: Timestamp) -> Self {
        let mut restore = Restore::new();
        for mut record in self.records().filter(|record| !matches!(record, Record::EndedLogin(_))) {
            record.rewind(now);
            restore.push(record).expect("the records are in their order");
        }
        restore.finish().expect("every state has a record")
    }
}

impl Record {
    fn rewind(&mut self, now: Timestamp) {
        match self {
            Self::Head(head) => {
                now.cap(head.bundles_changed_at.iter_mut().chain([&mut head.clock]));
                head.clock_jumps.iter_mut().for_each(|jumps| jumps.rewind(now));
            }
            Self::Security(head) => {
                now.cap(head.log_mark.as_mut().map(|mark| &mut mark.at));
                now.cap(
                    [&mut head.revoked_at, &mut head.run_as_revoked_at, &mut head.removed_until].into_iter().flatten(),
                );
            }
            Self::User(user) => now.cap(user.revoked_at.iter_mut().chain(&mut user.password_imported_at)),
            Self::Role(role) => now.cap(&mut role.revoked_at),
            Self::Group(group) => now.cap(group.files_changed_at.iter_mut().chain([&mut group.created_at])),
            Self::GroupFile(record) => {
                now.cap(record.file.previous.as_mut().map(|previous| &mut previous.make_mut().replaced_at));
            }
            Self::GroupVersion(record) => record.rewind(now),
            Self::GroupRules(rules) => rules.rewind(now),
            Self::Backlog(backlog) => backlog.rewind(now),
            Self::Agent(agent) => rewind_agent(agent.make_mut(), now),
            Self::Command(head) => {
                now.cap([&mut head.issued_at, &mut head.send_before]);
                if let Some(rollout) = &mut head.rollout {
                    now.cap(rollout.plan.not_before.iter_mut().chain([&mut rollout.plan.deadline]));
                }
            }
            Self::Delivery(DeliveryRecord { delivery, .. }) => {
                now.cap(delivery.sent_at.iter_mut().chain([&mut delivery.since]));
            }
            Self::DeliveryQueue(record) => record.queue.rewind(now),
            Self::CachedOutcome(outcome) | Self::Key(outcome) => now.cap([&mut outcome.make_mut().at]),
            Self::Audit(AuditPart::Window(_, window)) => window.rewind(now),
            Self::Retention(record) => record.rewind(now),
            Self::EnrollmentToken(token) => {
                token.expires_at = token.created_at.min(now).plus(token.expires_at.since(token.created_at));
                now.cap(token.revoked_at.iter_mut().chain([&mut token.created_at]));
            }
            Self::Ruleset(RulesetRecord::Trial(trial)) => now.cap([&mut trial.until]),
            Self::History(record) => record.rewind(now),
            // A new cluster does not take these.
            Self::Node(_)
            | Self::JoinToken(_)
            | Self::StagedPart(_)
            | Self::Notification(_)
            | Self::EndedLogin(_)
            | Self::ApiKey(_) => {}
            // These have no time of the cluster clock, or must keep it.
            Self::FreeIds(_)
            | Self::RemovedAgent(_)
            | Self::Charge(_)
            | Self::Policy(_)
            | Self::KeyPolicy(_)
            | Self::Rule(_)
            | Self::RemovedNode(_)
            | Self::Level(_)
            | Self::Ruleset(_)
            | Self::Windows(_)
            | Self::Audit(_)
            | Self::AuditRecord(_) => {}
        }
    }
}

fn rewind_agent(agent: &mut Agent, now: Timestamp) {
    now.cap(agent.last_keepalive.iter_mut().chain([&mut agent.registered_at]));
    now.cap(agent.session.as_mut().map(|session| &mut session.make_mut().opened_at));
    let later = agent.previous_groups.as_mut().filter(|previous| previous.changed_at > now); // the others stay shared
    now.cap(later.map(|previous| &mut previous.make_mut().changed_at));
    agent.history.rewind(now);
    agent.change_enrollment(|state| {
        now.cap(state.approved_until.iter_mut().chain(state.previous_key.as_mut().map(|key| &mut key.replaced_at)));
    });
    if let Some(conflict) = agent.key_conflict.as_mut().map(|conflict| conflict.make_mut()) {
        now.cap([&mut conflict.since, &mut conflict.last_at]);
    }
    if let Some(polling) = agent.polling.as_mut().map(|polling| polling.make_mut()) {
        let times = [&mut polling.open_since, &mut polling.started_at, &mut polling.process_started_at];
        now.cap(times.into_iter().flatten().chain(polling.stop.as_mut().map(|stop| &mut stop.at)));
    }
}
