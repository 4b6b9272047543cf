//! State views that clients read page by page.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use muster_control::{LogIndex, UserName};
use muster_raft::View;

/// Largest number of pinned views. Each uses memory for all changes since then.
const VIEWS_MAX: usize = 16;

/// Largest number of pinned views of one user.
const VIEWS_OF_USER: usize = 2;

/// Lifetime of a pinned view, even if it is in use. Its memory grows with each change.
const PIN_LIFETIME: Duration = Duration::from_secs(600);

/// Pinned state views of this node, oldest first.
#[derive(Default)]
pub(crate) struct PinnedViews(Mutex<Vec<Version>>);

struct Version {
    user: UserName,
    view: View,
    since: Instant,
}

impl PinnedViews {
    /// Pins a state view for a user. At a limit, it replaces the oldest view of this user, never one of another user.
    /// Returns `false` if other users have all views.
    #[must_use]
    pub(crate) fn keep(&self, user: &UserName, view: &View, now: Instant) -> bool {
        let mut views = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_same = |version: &Version| version.user == *user && version.view.index == view.index;
        views.retain(|version| !is_same(version) && version.is_fresh(now));
        let own = views.iter().filter(|version| version.user == *user).count();
        if own == VIEWS_OF_USER || views.len() == VIEWS_MAX {
            let Some(oldest) = views.iter().position(|version| version.user == *user) else { return false };
            views.remove(oldest);
        }
        views.push(Version { user: user.clone(), view: view.clone(), since: now });
        true
    }

    /// Returns the pinned view of a user at this log index.
    pub(crate) fn find(&self, user: &UserName, index: LogIndex, now: Instant) -> Option<View> {
        let mut views = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        views.retain(|version| version.is_fresh(now));
        let found = views.iter().find(|version| version.user == *user && version.view.index == index);
        found.map(|version| version.view.clone())
    }
}

impl Version {
    fn is_fresh(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.since) < PIN_LIFETIME
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use muster_control::{Control, FeatureLevel, Timestamp};

    use super::*;

    fn user(name: &str) -> UserName {
        name.parse().unwrap()
    }

    fn keep(views: &PinnedViews, name: &str, index: u64, now: Instant) -> bool {
        let view = View {
            index: LogIndex::new(index),
            control: Arc::new(Control::at_level(FeatureLevel::NEWEST, Timestamp::default())),
        };
        views.keep(&user(name), &view, now)
    }

    fn has(views: &PinnedViews, name: &str, index: u64, now: Instant) -> bool {
        views.find(&user(name), LogIndex::new(index), now).is_some()
    }

    #[test]
    fn pinned_views_are_limited_and_private_per_user() {
        let (views, now) = (PinnedViews::default(), Instant::now());
        keep(&views, "ann", 1, now);
        for index in [2, 3, 3, 4] {
            keep(&views, "bob", index, now);
        }
        assert!(has(&views, "ann", 1, now) && has(&views, "bob", 3, now) && has(&views, "bob", 4, now));
        assert!(!has(&views, "bob", 2, now) && !has(&views, "bob", 1, now) && !has(&views, "ann", 4, now));
    }

    #[test]
    fn no_user_replaces_the_views_of_others() {
        let (views, now) = (PinnedViews::default(), Instant::now());
        for number in 0..=VIEWS_MAX as u64 {
            assert_eq!(keep(&views, &format!("user-{number}"), number, now), number < VIEWS_MAX as u64);
        }
        assert!(keep(&views, "user-1", 99, now));
        assert!(has(&views, "user-0", 0, now) && !has(&views, "user-1", 1, now));
    }

    #[test]
    fn pinned_view_expires_even_when_in_use() {
        let (views, begin) = (PinnedViews::default(), Instant::now());
        keep(&views, "ann", 1, begin);
        assert!(has(&views, "ann", 1, begin + PIN_LIFETIME - Duration::from_secs(1)));
        assert!(!has(&views, "ann", 1, begin + PIN_LIFETIME));
    }
}
