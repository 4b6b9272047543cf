//! Parts of the state that act when time passes. If the timer of one panics, every entry from then on panics, also in a
//! restored cluster. The state can then only be saved without this part.

use std::fmt;

use crate::control::{ApplyContext, Control};
use crate::snapshot::{Record, Restore};

/// A part of the state that has timers, and without which a cluster still works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimedPart {
    /// The rules of groups.
    GroupRules,
    /// The maintenance windows.
    Windows,
    /// The retention policies.
    Retention,
    /// All commands, and the staged versions that they test.
    Commands,
    /// Imports that are not committed, and the trial of a ruleset.
    Unfinished,
}

impl TimedPart {
    /// All parts, the most valuable one first.
    pub const ALL: [Self; 5] = [Self::GroupRules, Self::Windows, Self::Retention, Self::Commands, Self::Unfinished];

    fn of(record: &Record) -> Option<Self> {
        match record {
            Record::GroupRules(_) => Some(Self::GroupRules),
            Record::Windows(_) => Some(Self::Windows),
            Record::Retention(_) => Some(Self::Retention),
            Record::Command(_) | Record::Delivery(_) | Record::DeliveryQueue(_) => Some(Self::Commands),
            Record::StagedPart(_) => Some(Self::Unfinished),
            _ => None,
        }
    }
}

impl fmt::Display for TimedPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::GroupRules => "rules of groups",
            Self::Windows => "maintenance windows",
            Self::Retention => "retention policies",
            Self::Commands => "commands",
            Self::Unfinished => "unfinished imports and ruleset changes",
        })
    }
}

impl Control {
    /// Returns the state without these parts and their timers. Like [`Control::into_new_cluster`], this is not an entry.
    #[must_use]
    pub fn without_parts(&self, parts: &[TimedPart]) -> Self {
        let mut state = self.clone();
        if parts.contains(&TimedPart::Commands) {
            // A staged version must not outlast its command.
            let mut context = ApplyContext::new(self.index, self.clock, self.level);
            state.cancel_commands(&mut context);
            state.advance_commands(&mut context);
            state.cancel_unstarted_versions(&context);
        }
        if parts.contains(&TimedPart::GroupRules) {
            state.backlog.agents = Default::default();
        }
        if parts.contains(&TimedPart::Unfinished) {
            state.ruleset.trial = None;
        }
        let mut restore = Restore::new();
        let mut kept = state.records().filter(|record| TimedPart::of(record).is_none_or(|part| !parts.contains(&part)));
        kept.try_for_each(|record| restore.push(record))
            .and_then(|()| restore.finish())
            .expect("the records of a state are in order")
    }
}
