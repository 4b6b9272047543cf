//! What the log contains, and what applying an entry returns. These types combine those of all subjects.

mod authored;
mod change;
mod entry;
mod event;
mod idempotent;
mod outcome;
mod outcome_cache;

use authored::AUTHORED;
pub use authored::Authored;
pub use change::Change;
pub(crate) use change::only_from_nodes;
pub use entry::{Applied, Entry};
pub use event::{Dispatch, EndCause, Event};
pub use idempotent::IdempotentChange;
pub use outcome::Outcome;
pub use outcome_cache::CachedOutcome;
pub(crate) use outcome_cache::OutcomeCache;
