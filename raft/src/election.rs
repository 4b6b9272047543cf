//! Ways to get a new leader sooner than openraft's election timeout does. Safety does not depend on them.

pub(crate) mod first_election;
pub(crate) mod leader_failure;
pub(crate) mod leadership_transfer;
pub(crate) mod stalled_leader;
