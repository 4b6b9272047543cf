//! Retention policies: they remove agents that have been gone for a long time.

mod apply;

use std::fmt;

use foldhash::fast::FixedState;
use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::agent::{Agent, Status};
use crate::base::{ClockJumps, GroupName, Millis, Timestamp, levels};

/// Time in which the removed agents of a policy are counted together.
const DAY: Millis = Millis::from_secs(86_400);

/// Number of agents that a policy can always remove within a day. In a small fleet, a share would be too few.
const ALWAYS_REMOVED: u64 = 20;

/// Shortest and longest interval between two checks, in milliseconds. Each check reads all agents.
const INTERVALS: (u64, u64) = (5_000, 3_600_000);

/// Rules for the removal of agents that are not connected.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RetentionPolicy {
    /// Group whose members the policy concerns. `None` concerns all agents without a policy for one of their groups.
    #[n(0)]
    pub group: Option<GroupName>,
    /// Time since the disconnection after which an agent is removed. `None` retains disconnected agents.
    #[n(1)]
    pub disconnected_for: Option<Millis>,
    /// Time since the registration after which an agent that never connected is removed. `None` retains these agents.
    #[n(2)]
    pub never_connected_for: Option<Millis>,
    /// Share of all agents, in percent. If the policy would remove more agents within a day, it pauses.
    #[n(3)]
    pub max_percent: u8,
}
levels! { struct RetentionPolicy { FLEET_MAINTENANCE: group, disconnected_for, never_connected_for, max_percent } }

/// See [`Change::Retention`](crate::Change::Retention).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RetentionChange {
    /// Adds a policy, or replaces the policy for the same group.
    #[n(0)]
    Set(#[n(0)] RetentionPolicy),
    /// Removes the policy for this group.
    #[n(1)]
    Remove(#[n(0)] Option<GroupName>),
    /// Lets the policy for this group remove the agents that are due now, however many they are.
    #[n(2)]
    Confirm(#[n(0)] Option<GroupName>),
}
levels! { enum RetentionChange { FLEET_MAINTENANCE: Set(a), Remove(a), Confirm(a) } }

/// A policy and its progress.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RetentionState {
    /// The policy.
    #[n(0)]
    pub policy: RetentionPolicy,
    /// Time since which the policy is paused, because it would remove too many agents or the clock jumped.
    #[n(1)]
    pub paused_since: Option<Timestamp>,
    #[n(2)]
    day: RemovalDay,
}

/// Agents that a policy removed within one day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
struct RemovalDay {
    #[n(0)]
    began_at: Timestamp,
    #[n(1)]
    removed: u64,
    /// Number of agents that an administrator confirmed in addition to the limit.
    #[n(2)]
    confirmed: u64,
}

/// What a policy does with the agents that are due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetentionVerdict {
    /// It removes them.
    Remove,
    /// It pauses, because they are too many.
    Pause,
    /// It was paused before.
    Wait,
}

/// All retention policies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// Policy for agents that no other policy concerns.
    general: Option<RetentionState>,
    groups: OrdMap<GroupName, RetentionState>,
    next_check: Option<Timestamp>,
}

/// When a policy removes an agent.
#[derive(Clone, Copy, Debug)]
pub struct Expiry<'a> {
    /// Time from which the agent is removed, unless it connects before.
    pub at: Timestamp,
    /// The policy.
    pub state: &'a RetentionState,
}

/// See [`Record::Retention`](crate::Record::Retention).
#[derive(Clone, Debug, Encode, Decode)]
pub struct RetentionRecord {
    #[n(0)]
    states: Vec<RetentionState>,
    #[n(1)]
    next_check: Option<Timestamp>,
}

impl RetentionRecord {
    /// Sets all later times back to `now`.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        now.cap(&mut self.next_check);
        for state in &mut self.states {
            now.cap(state.paused_since.iter_mut().chain([&mut state.day.began_at]));
        }
    }
}

impl Retention {
    /// Returns the number of groups with a policy.
    pub(crate) fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// Returns the policies. The one for all agents comes first, then those of groups in the order of their names.
    pub fn states(&self) -> impl Iterator<Item = &RetentionState> {
        self.general.iter().chain(self.groups.values())
    }

    /// Returns the policy for this group. `None` is the one for all agents.
    pub fn get(&self, group: Option<&GroupName>) -> Option<&RetentionState> {
        group.map_or(self.general.as_ref(), |group| self.groups.get(group))
    }

    /// Returns when the policies are checked next.
    pub fn next_check(&self) -> Option<Timestamp> {
        self.next_check
    }

    /// Returns the policies as they would be with this one, for a preview.
    #[must_use]
    pub fn with(&self, policy: RetentionPolicy) -> Self {
        let mut changed = self.clone();
        changed.set(policy);
        changed
    }

    /// Returns a function that tells when a policy removes an agent. Its result is `None` for agents that are connected or
    /// expected on another node, and if no policy removes the agent.
    ///
    /// If several groups of the agent have a policy, the longest time counts. An approved enrollment defers the removal.
    pub fn expiries<'a>(&'a self, jumps: &'a ClockJumps) -> impl Fn(&Agent) -> Option<Expiry<'a>> {
        // A scan looks up each group of each agent, and a tree would compare each long name ten times.
        #[expect(clippy::disallowed_types, reason = "the order of this map is never read")]
        let by_group: std::collections::HashMap<_, _, FixedState> = self.groups.iter().collect();
        move |agent| {
            if matches!(agent.status, Status::Pending | Status::Active) {
                return None;
            }
            let of_groups = agent.groups.iter().filter_map(|group| by_group.get(group).copied());
            let longest = of_groups.max_by_key(|state| state.policy.limit(agent.status).map_or(u64::MAX, Millis::get));
            let state = longest.or(self.general.as_ref())?;
            let at = jumps.shifted(gone_since(agent)).plus(state.policy.limit(agent.status)?);
            Some(Expiry { at: at.max(agent.approved_until().unwrap_or_default()), state })
        }
    }

    pub(crate) fn set(&mut self, policy: RetentionPolicy) {
        // A new policy for the same group does not reset the limit for one day.
        let day = self.get(policy.group.as_ref()).map(|known| known.day).unwrap_or_default();
        let state = RetentionState { policy, paused_since: None, day };
        match state.policy.group.clone() {
            None => self.general = Some(state),
            Some(group) => _ = self.groups.insert(group, state),
        }
    }

    /// Removes the policy for this group. Returns `false` if there is none.
    pub(crate) fn remove(&mut self, group: Option<&GroupName>) -> bool {
        group.map_or_else(|| self.general.take(), |group| self.groups.remove(group)).is_some()
    }

    /// Returns whether another policy could remove the agent earlier without this group. An agent without another
    /// manual group enters `fallback`.
    pub(crate) fn protects(&self, group: &GroupName, agent: &Agent, fallback: Option<GroupName>) -> bool {
        let Some(own) = self.groups.get(group) else { return false };
        let is_last = agent.manual_group_count() == 1 && agent.is_manual_member(group);
        let fallback = fallback.filter(|_| is_last);
        let others = agent.groups.iter().filter(|other| *other != group).chain(&fallback);
        let others: Vec<&RetentionState> = others.filter_map(|other| self.groups.get(other)).collect();
        [Status::Disconnected, Status::NeverConnected].into_iter().any(|status| {
            let limit = |state: &RetentionState| state.policy.limit(status).map_or(u64::MAX, Millis::get);
            let general = || self.general.as_ref().map_or(u64::MAX, limit);
            others.iter().map(|state| limit(state)).max().unwrap_or_else(general) < limit(own)
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.states().next().is_none()
    }

    /// Decides whether the policy for this group may remove the agents that are due, out of all `agents`.
    pub(crate) fn decide(
        &mut self,
        group: Option<&GroupName>,
        due: usize,
        agents: usize,
        now: Timestamp,
    ) -> RetentionVerdict {
        let Some(state) = self.get_mut(group).filter(|state| state.paused_since.is_none()) else {
            return RetentionVerdict::Wait;
        };
        if now.since(state.day.began_at) >= DAY {
            state.day = RemovalDay { began_at: now, ..RemovalDay::default() };
        }
        let RemovalDay { removed, confirmed, .. } = state.day;
        let share = (agents as u64 + removed) * u64::from(state.policy.max_percent) / 100;
        if removed + due as u64 <= share.max(ALWAYS_REMOVED) + confirmed {
            RetentionVerdict::Remove
        } else {
            state.paused_since = Some(now);
            RetentionVerdict::Pause
        }
    }

    /// Pauses all policies if the check is late by at least a day. Then the cluster was down, or its clock was wrong, and
    /// agents seem to be gone for longer than they are.
    pub(crate) fn pause_if_late(&mut self, now: Timestamp) {
        if self.next_check.is_none_or(|due| now.since(due) < DAY) {
            return;
        }
        let groups: Vec<_> = self.states().map(|state| state.policy.group.clone()).collect();
        for group in groups {
            if let Some(state) = self.get_mut(group.as_ref()) {
                state.paused_since = state.paused_since.or(Some(now));
            }
        }
    }

    /// Counts agents that the policy for this group has removed.
    pub(crate) fn count_removed(&mut self, group: Option<&GroupName>, agents: usize) {
        if let Some(state) = self.get_mut(group) {
            state.day.removed += agents as u64;
        }
    }

    /// Continues a paused policy, and allows it to remove the `due` agents. Returns `false` if there is none for this
    /// group. If it is not paused, nothing changes.
    pub(crate) fn confirm(&mut self, group: Option<&GroupName>, due: usize, now: Timestamp) -> bool {
        let Some(state) = self.get_mut(group) else { return false };
        if state.paused_since.take().is_some() {
            state.day = RemovalDay { began_at: now, removed: 0, confirmed: due as u64 };
        }
        true
    }

    /// Returns the time until the next check. It is short compared with the times of the policies.
    pub(crate) fn check_interval(&self) -> Millis {
        let limits = self.states().flat_map(|state| [state.policy.disconnected_for, state.policy.never_connected_for]);
        let (shortest, longest) = INTERVALS;
        let interval = limits.flatten().min().map_or(longest, |limit| limit.get() / 24);
        Millis::new(interval.clamp(shortest, longest))
    }

    pub(crate) fn set_next_check(&mut self, at: Option<Timestamp>) {
        self.next_check = at;
    }

    /// Returns the record for a snapshot. It is `None` if there is no policy.
    pub(crate) fn record(&self) -> Option<RetentionRecord> {
        let record = || RetentionRecord { states: self.states().cloned().collect(), next_check: self.next_check };
        (!self.is_empty()).then(record)
    }

    fn get_mut(&mut self, group: Option<&GroupName>) -> Option<&mut RetentionState> {
        match group {
            None => self.general.as_mut(),
            Some(group) => self.groups.get_mut(group),
        }
    }
}

impl From<RetentionRecord> for Retention {
    fn from(record: RetentionRecord) -> Self {
        let mut retention = Self { next_check: record.next_check, ..Self::default() };
        for state in record.states {
            match state.policy.group.clone() {
                None => retention.general = Some(state),
                Some(group) => _ = retention.groups.insert(group, state),
            }
        }
        retention
    }
}

impl RetentionPolicy {
    /// Returns the time after which agents with this status are removed.
    fn limit(&self, status: Status) -> Option<Millis> {
        if status == Status::NeverConnected { self.never_connected_for } else { self.disconnected_for }
    }
}

/// Returns the time of the disconnection, or of the registration if the agent never connected. A new key counts as a new
/// registration: the agent will connect soon.
fn gone_since(agent: &Agent) -> Timestamp {
    let gone = agent.disconnected_at().unwrap_or(agent.registered_at);
    agent.previous_key().map_or(gone, |previous| gone.max(previous.replaced_at))
}

/// Writes the change for the audit log. Never alter these words: they are part of the state.
impl fmt::Display for RetentionChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |group: Option<&GroupName>| group.map_or("all", GroupName::as_str).to_owned();
        match self {
            Self::Set(policy) => {
                write!(f, "{}:", name(policy.group.as_ref()))?;
                let limits =
                    [("disconnected", policy.disconnected_for), ("never connected", policy.never_connected_for)];
                for (status, limit) in limits {
                    match limit {
                        Some(limit) => write!(f, " {status} {},", limit.to_short_text())?,
                        None => write!(f, " {status} stay,")?,
                    }
                }
                write!(f, " at most {} % a day", policy.max_percent)
            }
            Self::Remove(group) => write!(f, "{}: removed", name(group.as_ref())),
            Self::Confirm(group) => write!(f, "{}: confirmed", name(group.as_ref())),
        }
    }
}
