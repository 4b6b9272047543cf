//! The catalogue of problems: everything that needs the attention of an operator. This crate does no IO.
//!
//! Each [`Kind`] is defined once, in a file of `kinds/`. The list of the API, the advice of the command line and the
//! console, notifications, a metric, an alert rule and `docs/reference/problems.md` derive from it.

mod advice;
mod candidates;
mod facts;
mod found;
mod impact;
mod installation;
mod kind;
mod kinds;
mod limits;
mod problem;
mod reader;
mod time_format;

pub use advice::{Advice, Step};
pub use candidates::{Candidates, may_be_troubled};
pub use facts::{Facts, Member};
pub use found::{Found, list};
pub use impact::{Effect, Impact};
pub use installation::Installation;
pub use kind::{Kind, Pace, Subject};
pub use kinds::groups::rejected_part;
pub use kinds::nodes::{returned_nodes, returned_text};
pub use kinds::{kinds, notification_kinds};
pub use limits::Limits;
pub use problem::{Problem, Severity};
pub use reader::{Reader, is_policy_visible};
pub use time_format::iso;
