//! The timing of elections, beside openraft's election timeout. Safety does not depend on these modules.

pub(crate) mod backoff;
pub(crate) mod first_election;
pub(crate) mod leader_failure;
pub(crate) mod leadership_transfer;
