//! Decides which conditions the leader reports now, and in which notification.
//!
//! The replicated state contains the reported conditions. What this module stores in addition only delays
//! notifications: after a change of the leader, the delays start again, and no notification is lost or repeated.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_control::{
    ConditionKey, Millis, NewNotification, NotificationKind, ReceiverFact, ReportConditions, Shared, Timestamp,
};
use muster_problems::{Facts, Found, Kind, Pace, returned_nodes, returned_text};

/// Time for which a problem without occurrences must be absent before it has ended. One that comes and goes, or whose
/// node restarts, is therefore reported once.
const ENDS_AFTER: Millis = Millis::from_secs(600);

/// Interval for removing conditions that have ended, if no notification removes them.
const CLEANUP_INTERVAL: Millis = Millis::from_secs(600);

/// Largest size of a new and an ended condition in the log, in bytes.
const CONDITION_BYTES: usize = 96;

/// Time for which a notification about agents delays the next ones of its kind: 24 h.
const MESSAGE_COUNTS_FOR: Millis = Millis::from_secs(86_400);

/// Longest delay between two notifications about agents, as a multiple of `agents_interval`.
const MAX_INTERVALS: u32 = 24;

/// Smallest number of agents, and divisor of the number of all agents, whose notification never waits longer than
/// `agents_interval`.
const OUTAGE: (usize, usize) = (100, 10);

/// Smallest limit for the number of conditions in one notification.
const MIN_CONDITIONS: usize = 500;

/// Delays of notifications on the leader.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReportSchedule {
    /// Time at which the first unreported condition of a kind was found.
    found_at: BTreeMap<NotificationKind, Timestamp>,
    /// Time since which a kind has many new conditions: see [`EarlierMessages`].
    many_since: BTreeMap<NotificationKind, Timestamp>,
    /// Time since which reported conditions are absent: see [`ENDS_AFTER`].
    absent_since: BTreeMap<NotificationKind, BTreeMap<ConditionKey, Timestamp>>,
    /// Time of the last cleanup.
    cleaned_at: Option<Timestamp>,
}

/// Receivers, and the size limit of a change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReportSettings<'a> {
    pub(crate) receivers: &'a [ReceiverFact],
    pub(crate) change_bytes: usize,
}

impl ReportSchedule {
    /// Returns the next report, or `None` if nothing has to be reported now. Call it again after the report is in the
    /// state. Kinds that are not in `found`, such as those of a later version, stay as they are.
    pub(crate) fn next(
        &mut self,
        found: &[Found],
        facts: &Facts<'_>,
        settings: ReportSettings<'_>,
    ) -> Option<ReportConditions> {
        let notifications = facts.control.notifications();
        let limit = (settings.change_bytes / CONDITION_BYTES).max(MIN_CONDITIONS);
        let (mut due, mut ended) = (None, Vec::new());
        // A node with an earlier version would stop at a kind that it does not know.
        for found in found.iter().filter(|found| found.kind.stored().needs() <= facts.control.feature_level()) {
            ended.extend(self.ended(found, facts));
            let mut new = found.conditions(facts);
            new.retain(|condition| notifications.occurrence(condition.key) != Some(condition.occurrence));
            self.note(found.kind, new.len(), facts);
            if due.is_none() && self.is_due(found.kind, facts) {
                new.truncate(limit);
                due = Some((found.text(&new, facts), new));
            }
        }
        ended.truncate(limit);

        let returned = returned_nodes(facts);
        let (text, reported) = match due {
            // The notification also says that the cluster does not survive another failure.
            Some((text, mut reported)) if text.kind == NotificationKind::LostNode => {
                let quorum = found.iter().filter(|found| found.kind.stored() == NotificationKind::QuorumAtRisk);
                reported.extend(quorum.flat_map(|found| found.conditions(facts)));
                (text, reported)
            }
            _ if !returned.is_empty() => {
                ended.extend(&returned);
                (returned_text(facts, &returned), Vec::new())
            }
            Some(due) => due,
            None => return self.cleanup(ended, facts),
        };
        self.found_at.remove(&text.kind);
        self.many_since.remove(&text.kind);
        let is_subscribed = |receiver: &&ReceiverFact| {
            receiver.wants(text.kind) || reported.iter().any(|condition| receiver.wants(condition.key.kind))
        };
        let receivers = settings.receivers.iter().filter(is_subscribed);
        let receivers = receivers.map(|receiver| receiver.name.clone()).collect();
        let notification = Some(NewNotification { text: Shared::new(text), receivers });
        Some(ReportConditions { revision: notifications.revision(), notification, reported, ended })
    }

    /// Returns the reported conditions of a kind that have ended.
    fn ended(&mut self, found: &Found, facts: &Facts<'_>) -> Vec<ConditionKey> {
        let mut ended = found.ended(facts);
        if !found.kind.has_occurrences() {
            let since = self.absent_since.entry(found.kind.stored()).or_default();
            *since = ended.iter().map(|key| (*key, since.get(key).copied().unwrap_or(facts.now))).collect();
            ended.retain(|key| facts.now.since(since[key]) >= ENDS_AFTER);
        }
        ended
    }

    /// Starts or ends the delays of a kind that has this number of new conditions.
    fn note(&mut self, kind: &Kind, new: usize, facts: &Facts<'_>) {
        let (kind, outage) = (kind.stored(), OUTAGE.0.max(facts.control.agents().len() / OUTAGE.1));
        let are_many = new > 0 && new >= EarlierMessages::of(kind, facts).agents.min(outage);
        for (since, holds) in [(&mut self.found_at, new > 0), (&mut self.many_since, are_many)] {
            if holds {
                since.entry(kind).or_insert(facts.now);
            } else {
                since.remove(&kind);
            }
        }
    }

    /// Returns whether new conditions of a kind have waited long enough for others. Therefore many agents that become
    /// silent at the same time are one notification.
    fn is_due(&self, kind: &Kind, facts: &Facts<'_>) -> bool {
        let (pace, kind, limits) = (kind.pace, kind.stored(), facts.limits);
        let has_waited = |since: Option<&Timestamp>, delay: Duration| {
            since.is_some_and(|since| facts.now.since(*since) >= Millis::from(delay))
        };
        let found_at = self.found_at.get(&kind);
        match pace {
            Pace::AfterRestart => has_waited(found_at, limits.node_lost_after),
            Pace::Collected => has_waited(found_at, limits.agents_wait),
            Pace::Spaced => {
                let earlier = EarlierMessages::of(kind, facts);
                let may_follow = |delay| earlier.last.is_none() || has_waited(earlier.last.as_ref(), delay);
                let interval = limits.agents_interval;
                (has_waited(found_at, limits.agents_wait) && may_follow(interval.saturating_mul(earlier.intervals)))
                    || (has_waited(self.many_since.get(&kind), limits.agents_wait) && may_follow(interval))
            }
            Pace::AtOnce => found_at.is_some(),
        }
    }

    /// Returns a change that removes conditions that have ended, at most once per [`CLEANUP_INTERVAL`]. Without it, a
    /// condition without a start time, such as the same refused files, would not be reported again.
    fn cleanup(&mut self, ended: Vec<ConditionKey>, facts: &Facts<'_>) -> Option<ReportConditions> {
        let last = *self.cleaned_at.get_or_insert(facts.now);
        if ended.is_empty() || facts.now.since(last) < CLEANUP_INTERVAL {
            return None;
        }
        self.cleaned_at = Some(facts.now);
        let seen = facts.control.notifications().revision();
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
    fn of(kind: NotificationKind, facts: &Facts<'_>) -> Self {
        let counts_for = MESSAGE_COUNTS_FOR.max(facts.limits.agents_interval.into());
        let newest_first = facts.control.notifications().iter().rev();
        let earlier = newest_first
            .filter(|sent| sent.text.kind == kind && facts.now.since(sent.at) < counts_for)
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
