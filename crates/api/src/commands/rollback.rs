//! Who had a version that was rolled back.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::AffectedAgents;

/// The agents that a stopped version was released to, by what they have reported. Each is in `received` or `offered`,
/// and in `restored` or `outstanding` unless it reports a later staged version. Removed agents do not count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RollbackProgress {
    /// Agents that reported the staged files, or rejected them.
    pub received: AffectedAgents,
    /// Agents that may have received the staged files, but had not reported them when the command stopped.
    pub offered: AffectedAgents,
    /// Agents that report the current files of their groups again.
    pub restored: AffectedAgents,
    /// Agents that have not reported the current files since.
    pub outstanding: AffectedAgents,
}
