//! The few agents that a search for problems has to read.

use muster_control::{Agent, AgentId, History, LabelLines, Millis};

/// An agent is flapping if all its stored changes of status and owner are from this time, and none has a known reason.
pub(crate) const FLAPPING_WITHIN: Millis = Millis::from_secs(300);

/// Agents that may have a problem, in order of their ids. They come from an index. For `None`, all agents are read.
#[derive(Debug, Default)]
pub struct Candidates {
    /// Those for which [`may_be_troubled`] holds.
    pub troubled: Option<Vec<AgentId>>,
    /// Active ones that may lack their group files.
    pub unsynced: Option<Vec<AgentId>>,
    /// Those that may be silent.
    pub quiet: Option<Vec<AgentId>>,
}

/// Returns whether an agent refused its files, had a key conflict, waits for a group, has too many labels, or changed
/// fast enough to be flapping. It does not depend on the clock, so the problem may be over.
pub fn may_be_troubled(agent: &Agent) -> bool {
    agent.info.refused().is_some()
        || agent.key_conflict.is_some()
        || !agent.awaited_groups().is_empty()
        || lacks_labels(agent)
        || has_changed_fast(&agent.history)
}

pub(crate) fn lacks_labels(agent: &Agent) -> bool {
    agent.info.labels.as_ref().is_some_and(LabelLines::is_incomplete)
}

fn has_changed_fast(history: &History) -> bool {
    let mut changes = history.newest_first();
    let ends = changes.next().zip(changes.nth(History::LIMIT - 2));
    ends.is_some_and(|(last, first)| last.at.since(first.at) < FLAPPING_WITHIN)
}
