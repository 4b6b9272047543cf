//! Selects the requested items that the caller may read (`docs/internals/wazuh-api.md`, section 1.11).
//!
//! For changes, the state machine does this when it applies them.

use muster_control::Action;

use crate::response::envelope::{FailedItems, ItemId};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Returns the items on which the caller may perform the action. The others become failed items.
///
/// # Errors
/// If the caller may perform the action on none of them.
pub(crate) fn permitted<T: Into<ItemId>>(
    named: Vec<T>,
    action: Action,
    may: impl Fn(&T) -> bool,
    failures: &mut FailedItems,
) -> Result<Vec<T>, Problem> {
    let (allowed, denied): (Vec<T>, Vec<T>) = named.into_iter().partition(may);
    if allowed.is_empty() && !denied.is_empty() {
        return Err(Problem::denied(action));
    }
    denied.into_iter().for_each(|name| failures.add_item(ErrorCode::Denied, name));
    Ok(allowed)
}
