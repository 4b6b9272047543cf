//! Counts the attempts of a user that makes many of them. A record never changes, so a count waits here until its
//! window ends.

use imbl::{OrdMap, Vector};
use minicbor::{Decode, Encode};

use crate::audit::{AuditKind, AuditReport};
use crate::base::{Millis, Timestamp, UserName};

/// Duration of a window. It begins with an attempt.
const WINDOW: Millis = Millis::from_secs(60);

/// Number of attempts in a window that get a record of their own.
const RECORDED: u32 = 20;

/// The attempts of one user within one minute.
#[derive(Clone, Debug, Encode, Decode)]
pub struct AttemptWindow {
    #[n(0)]
    began_at: Timestamp,
    #[n(1)]
    recorded: u32,
    /// The further attempts, one report for each action and result.
    #[n(2)]
    counted: Vec<AuditReport>,
}

impl AttemptWindow {
    /// Sets all later times back to `now`.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        now.cap(self.counted.iter_mut().flat_map(|report| &mut report.facts.since).chain([&mut self.began_at]));
    }
}

/// The open windows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Repeats {
    windows: OrdMap<UserName, AttemptWindow>,
    /// Users of the windows, the oldest window first.
    order: Vector<UserName>,
}

impl Repeats {
    /// Returns the report if it gets a record of its own. Otherwise counts it.
    pub(super) fn admit(&mut self, mut report: AuditReport, now: Timestamp) -> Option<AuditReport> {
        if report.kind != AuditKind::Attempt || report.user.is_reserved() {
            return Some(report);
        }
        let Some(window) = self.windows.get_mut(&report.user) else {
            self.insert(report.user.clone(), AttemptWindow { began_at: now, recorded: 1, counted: Vec::new() });
            return Some(report);
        };
        if window.recorded < RECORDED {
            window.recorded += 1;
            return Some(report);
        }
        if let Some(counted) = window.counted.iter_mut().find(|counted| counted.is_like(&report)) {
            counted.count(&report);
        } else {
            report.facts.since = Some(now);
            window.counted.push(report);
        }
        None
    }

    /// Returns whether further attempts of this user are only counted.
    pub(crate) fn counts(&self, user: &UserName) -> bool {
        self.windows.get(user).is_some_and(|window| window.recorded >= RECORDED)
    }

    /// Removes the oldest window if it has ended, and returns its counts.
    pub(super) fn take_due(&mut self, now: Timestamp) -> Option<Vec<AuditReport>> {
        if now.since(self.windows.get(self.order.front()?)?.began_at) < WINDOW {
            return None;
        }
        self.windows.remove(&self.order.pop_front()?).map(|window| window.counted)
    }

    /// Returns the windows, the oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&UserName, &AttemptWindow)> {
        self.order.iter().filter_map(|user| Some((user, self.windows.get(user)?)))
    }

    /// Adds the newest window.
    pub(super) fn insert(&mut self, user: UserName, window: AttemptWindow) {
        self.order.push_back(user.clone());
        self.windows.insert(user, window);
    }
}
