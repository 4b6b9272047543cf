//! The definition of a kind of problem.

use muster_control::{NotificationKind, NotificationText};

use crate::advice::Advice;
use crate::facts::Facts;
use crate::problem::Problem;

/// A kind of problem.
#[derive(Debug)]
pub struct Kind {
    /// Name in the API, in notifications, in metrics and in the log: at most 23 of `a-z 0-9 _`. It never changes.
    pub name: &'static str,
    /// The condition and its effect, as sentences for the manual and for notifications.
    pub meaning: &'static str,
    /// Severity in words, for the manual.
    pub severity: &'static str,
    /// What its texts name.
    pub subject: Subject,
    /// Returns the problems that the reader of the facts may know.
    pub(crate) find: fn(&Facts<'_>) -> Vec<Problem>,
    /// What to do.
    pub advice: Advice,
    /// Section of the manual that explains more, as a path from the root of the repository.
    pub manual: &'static str,
    /// Title of a notification: about one object with the name `{}`, and about several with the number `{}`.
    pub titles: [&'static str; 2],
    /// When notifications are sent.
    pub pace: Pace,
    /// `None`: a condition counts as reported until the search no longer finds its object.
    pub(crate) released: Option<Occurrences>,
    /// Rule of `alerts.yml` that finds the fault in other metrics. Without one, the kind raises `MusterProblem`.
    pub alert: Option<&'static str>,
}

/// What the texts of a kind name. It decides who may read its notifications.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Nodes. The leader looks for these kinds most often, so their search must not grow with the fleet.
    Nodes,
    /// Agents, or commands and policies for them.
    Agents,
    /// Groups and their files.
    Groups,
    /// Users, their keys, and role mappings.
    Security,
}

/// When the notifications of a kind are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// Without a delay.
    AtOnce,
    /// After [`Limits::node_lost_after`](crate::Limits::node_lost_after), because a restart may be the cause.
    AfterRestart,
    /// After [`Limits::agents_wait`](crate::Limits::agents_wait), together with the objects that follow in this time.
    Collected,
    /// Like [`Pace::Collected`], with a growing interval between notifications. It is for kinds with many objects.
    Spaced,
}

/// Tells the occurrences of a condition apart, such as two losses of one node, and describes their notification.
///
/// The log stores the number of each reported occurrence. If a release computed another number, the cluster would send
/// the notification again.
#[derive(Debug)]
pub(crate) struct Occurrences {
    pub(crate) detail: &'static str,
    /// Returns a number that distinguishes the current occurrence for an object from others, or `None` if it has ended.
    /// Limits that depend on the time do not matter, so a condition that was reported stays.
    pub(crate) current: fn(&Facts<'_>, u64) -> Option<u64>,
    /// Without it, the notification is a warning.
    pub(crate) amend: Option<Amend>,
}

/// Completes the notification about the objects with these ids.
type Amend = fn(&Facts<'_>, &[u64], &mut NotificationText);

impl Kind {
    /// Returns the kind as the log stores it.
    pub fn stored(&self) -> NotificationKind {
        NotificationKind::from_name(self.name).expect("a test checks the names of all kinds")
    }

    /// Returns whether two occurrences for one object can be told apart without a pause between them.
    pub fn has_occurrences(&self) -> bool {
        self.released.is_some()
    }
}
