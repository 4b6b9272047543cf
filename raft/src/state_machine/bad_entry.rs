//! Entries whose `apply` panics. This is an error in muster, and usually every node meets it at every start.

use std::panic::{AssertUnwindSafe, catch_unwind};

use muster_control::{Applied, Change, Control, StateDiff};

use crate::encoding::convert::open_change;
use crate::error::Fatal;
use crate::types::{Entry, Payload};

/// Runs `work`, and returns `None` if it panics. The caller must not use what `work` has changed until then.
pub(crate) fn unless_panicking<T>(work: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(work)).ok()
}

/// Applies an entry. Tests can make the timer of retention policies panic, or one kind of change after it took effect.
pub(crate) fn apply_to(control: &mut Control, entry: &muster_control::Entry) -> (Applied, StateDiff) {
    fail::fail_point!(
        "apply::timer",
        control.retention().next_check().is_some_and(|due| due <= entry.timestamp),
        |_| panic!("injected")
    );
    let applied = control.apply_with_diff(entry);
    fail::fail_point!("apply::change", |kind: Option<String>| {
        assert!(kind.as_deref() != Some(entry.change.inner_name()), "injected");
        applied.clone()
    });
    applied
}

/// Returns the failure that names an entry. It has nothing of the content, which may be secret.
pub(super) fn failure(entry: &Entry) -> Fatal {
    let kind = match &entry.payload {
        Payload::Blank => "blank",
        Payload::Membership(_) => "membership",
        Payload::Normal(body) => {
            let change = unless_panicking(|| Change::from_bytes(&open_change(body).ok()?.2).ok());
            change.flatten().map_or("unreadable", |change| change.inner_name())
        }
    };
    let index = entry.log_id.index;
    Fatal::Software(format!(
        "log entry {index} ({kind}) cannot be applied because of an internal error: `muster snapshot salvage --before \
         {index}` saves the state before it, see docs/operations/lost-node.md#a-log-entry-stops-the-nodes"
    ))
}
