//! Decides which conditions the leader reports now, and in which notification.
//!
//! The replicated state contains the reported conditions. What this module stores in addition only delays
//! notifications: after a change of the leader, the delays start again, and no notification is lost or repeated.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_control::{
    ConditionKey, Millis, NewNotification, NotificationKind, ReportConditions, ReportedCondition, Shared, ShortText,
    Timestamp,
};

use crate::conditions::Conditions;
use crate::config::ReceiverConfig;
use crate::text::text_of;

/// Interval for removing conditions that have ended, if no notification removes them.
const CLEANUP_INTERVAL: Millis = Millis::from_secs(600);

/// Largest size of a condition in the log, in bytes.
const CONDITION_BYTES: usize = 64;

/// Time for which a notification about agents delays the next ones of its kind: 24 h.
const MESSAGE_COUNTS_FOR: Millis = Millis::from_secs(86_400);

/// Longest delay between two notifications about agents, as a multiple of `agents_interval`.
const MAX_INTERVALS: u32 = 24;

/// Smallest number of agents, and divisor of the number of all agents, whose notification never waits longer than
/// `agents_interval`.
const OUTAGE: (usize, usize) = (100, 10);

/// Smallest limit for the number of conditions in one notification.
const MIN_CONDITIONS: usize = 1_000;

/// Delays of notifications on the leader.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReportSchedule {
    /// Time at which the first unreported condition of a kind was found.
    found_at: BTreeMap<NotificationKind, Timestamp>,
    /// Time since which a kind has many new conditions: see [`EarlierMessages`].
    many_since: BTreeMap<NotificationKind, Timestamp>,
    /// Time of the last cleanup.
    cleaned_at: Option<Timestamp>,
}

/// Receivers, and the size limit of a change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReportSettings<'a> {
    pub(crate) receivers: &'a [ReceiverConfig],
    pub(crate) change_bytes: usize,
}

impl ReportSchedule {
    /// Returns the next report, or `None` if nothing has to be reported now. Call it again after the report is in the
    /// state.
    pub(crate) fn next(
        &mut self,
        conditions: &Conditions<'_>,
        settings: ReportSettings<'_>,
    ) -> Option<ReportConditions> {
        let notifications = conditions.control.notifications();
        let found = conditions.find();
        let is_new =
            |condition: &ReportedCondition| notifications.occurrence(condition.key) != Some(condition.occurrence);
        let new: Vec<_> = found.iter().copied().filter(is_new).collect();
        let has_ended =
            |condition: &ReportedCondition| conditions.occurrence(condition.key) != Some(condition.occurrence);
        let mut ended: Vec<ConditionKey> =
            notifications.reported().filter(has_ended).map(|condition| condition.key).collect();
        let limit = (settings.change_bytes / CONDITION_BYTES).max(MIN_CONDITIONS);
        ended.truncate(limit);

        let returned: Vec<_> = conditions.returned().take(limit).collect();
        let due = self.due_kind(&new, !returned.is_empty(), conditions);
        let Some(kind) = due else { return self.cleanup(ended, conditions) };
        let mut reported = new;
        reported.retain(|condition| condition.key.kind == kind);
        reported.truncate(limit);
        let mut objects: Vec<_> = reported.iter().map(|condition| condition.key).collect();
        match kind {
            // The notification also says that the cluster does not survive another failure.
            NotificationKind::LostNode => {
                reported.extend(found.iter().filter(|other| other.key.kind == NotificationKind::QuorumAtRisk));
            }
            NotificationKind::ReturnedNode => {
                ended.extend(&returned);
                objects = returned;
            }
            _ => {}
        }
        self.found_at.remove(&kind);
        self.many_since.remove(&kind);
        let is_subscribed = |receiver: &&ReceiverConfig| {
            receiver.wants(kind) || reported.iter().any(|condition| receiver.wants(condition.key.kind))
        };
        let receivers = settings.receivers.iter().filter(is_subscribed);
        let notification = NewNotification {
            text: Shared::new(text_of(kind, &objects, conditions)),
            receivers: receivers.map(|receiver| ShortText::truncated(&receiver.name)).collect(),
        };
        Some(ReportConditions { revision: notifications.revision(), notification: Some(notification), reported, ended })
    }

    /// Returns the first kind of which a notification is due.
    fn due_kind(
        &mut self,
        new: &[ReportedCondition],
        has_returned: bool,
        conditions: &Conditions<'_>,
    ) -> Option<NotificationKind> {
        let count = |kind: NotificationKind| new.iter().filter(|condition| condition.key.kind == kind).count();
        self.found_at.retain(|kind, _| count(*kind) > 0);
        for condition in new {
            self.found_at.entry(condition.key.kind).or_insert(conditions.now);
        }
        let outage = OUTAGE.0.max(conditions.control.agents().len() / OUTAGE.1);
        for kind in NotificationKind::ALL.into_iter().filter(|kind| kind.is_about_agents()) {
            let count = count(kind);
            if count > 0 && count >= EarlierMessages::of(kind, conditions).agents.min(outage) {
                self.many_since.entry(kind).or_insert(conditions.now);
            } else {
                self.many_since.remove(&kind);
            }
        }
        NotificationKind::ALL.into_iter().find(|kind| match kind {
            NotificationKind::ReturnedNode => has_returned,
            kind => self.is_due(*kind, conditions),
        })
    }

    /// Returns whether new conditions of a kind have waited long enough for others. Therefore many agents that become
    /// silent at the same time are one notification.
    fn is_due(&self, kind: NotificationKind, conditions: &Conditions<'_>) -> bool {
        let limits = conditions.limits;
        let has_waited = |since: Option<&Timestamp>, delay: Duration| {
            since.is_some_and(|since| conditions.now.since(*since) >= Millis::from(delay))
        };
        let found_at = self.found_at.get(&kind);
        match kind {
            NotificationKind::QuorumAtRisk => has_waited(found_at, limits.node_lost_after),
            NotificationKind::ExpiringCertificate => has_waited(found_at, limits.agents_wait),
            kind if kind.is_about_agents() => {
                let earlier = EarlierMessages::of(kind, conditions);
                let may_follow = |delay| earlier.last.is_none() || has_waited(earlier.last.as_ref(), delay);
                let interval = limits.agents_interval;
                (has_waited(found_at, limits.agents_wait) && may_follow(interval.saturating_mul(earlier.intervals)))
                    || (has_waited(self.many_since.get(&kind), limits.agents_wait) && may_follow(interval))
            }
            _ => found_at.is_some(),
        }
    }

    /// Returns a change that removes conditions that have ended, at most once per [`CLEANUP_INTERVAL`]. Without it, a
    /// condition without a start time, such as the same refused files, would not be reported again.
    fn cleanup(&mut self, ended: Vec<ConditionKey>, conditions: &Conditions<'_>) -> Option<ReportConditions> {
        let last = *self.cleaned_at.get_or_insert(conditions.now);
        if ended.is_empty() || conditions.now.since(last) < CLEANUP_INTERVAL {
            return None;
        }
        self.cleaned_at = Some(conditions.now);
        let seen = conditions.control.notifications().revision();
        Some(ReportConditions { revision: seen, notification: None, reported: Vec::new(), ended })
    }
}

/// Notifications about agents of one kind within the last day. They delay the next one.
///
/// The delay doubles with each notification, so agents that become silent one by one are few notifications. If many agents
/// follow, as many as were reported within the day or as in an [`OUTAGE`], only the shortest delay counts.
#[derive(Default)]
struct EarlierMessages {
    /// Time of the last one.
    last: Option<Timestamp>,
    /// Delay of the next one, as a multiple of `agents_interval`.
    intervals: u32,
    /// Number of agents that they reported.
    agents: usize,
}

impl EarlierMessages {
    fn of(kind: NotificationKind, conditions: &Conditions<'_>) -> Self {
        let counts_for = MESSAGE_COUNTS_FOR.max(conditions.limits.agents_interval.into());
        let newest_first = conditions.control.notifications().iter().rev();
        let earlier = newest_first
            .filter(|sent| sent.text.kind == kind && conditions.now.since(sent.at) < counts_for)
            .map(|sent| (sent.at, sent.text.count as usize));
        earlier.fold(Self::default(), |sum, (at, agents)| Self {
            last: sum.last.or(Some(at)),
            intervals: (sum.intervals * 2).clamp(1, MAX_INTERVALS),
            agents: sum.agents + agents,
        })
    }
}

#[cfg(test)]
mod tests;
