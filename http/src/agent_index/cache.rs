//! Holds the index of a node and keeps it up to date.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use muster_control::{Control, LogIndex, Millis, Timestamp};
use muster_raft::Replica;

use super::AgentIndex;

/// Number of agents above which the index is built before a request needs it. For fewer, a request builds it quickly.
const MANY_AGENTS: usize = 50_000;

/// Interval in which the index follows the state. So a request has few changes to apply, and the index keeps few old
/// records alive.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// Largest age of a state view, relative to the index. For an older pinned view, a scan costs less than moving the
/// index there and back.
const MAX_AGE: Millis = Millis::from_secs(10);

/// The index of a node, if it has one.
#[derive(Default)]
pub(crate) struct IndexCache(Mutex<Option<Cached>>);

struct Cached {
    index: Arc<AgentIndex>,
    /// Log index and clock of the state that it describes.
    at: (LogIndex, Timestamp),
}

impl IndexCache {
    /// Returns the index of exactly this state. Returns `None` if the state is too old.
    ///
    /// It can block for as long as a scan of all agents takes, so it must not run on a thread of the runtime.
    pub(crate) fn get(&self, control: &Control) -> Option<Arc<AgentIndex>> {
        let mut slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if slot.as_ref().is_some_and(|cached| cached.at.1.since(control.clock()) > MAX_AGE) {
            return None;
        }
        // The slot is empty meanwhile, so a panic leaves no half-changed index.
        let cached = slot.take().unwrap_or_else(Cached::new).moved_to(control);
        Some(Arc::clone(&slot.insert(cached).index))
    }

    /// Lets the index follow the state. Never returns.
    pub(crate) async fn run(self: Arc<Self>, replica: Replica) {
        loop {
            tokio::time::sleep(FOLLOW_INTERVAL).await;
            let (cache, view) = (Arc::clone(&self), replica.view());
            let is_large = view.control.agents().len() > MANY_AGENTS;
            if is_large || !self.0.try_lock().is_ok_and(|slot| slot.is_none()) {
                // After a panic, a new index is built.
                _ = tokio::task::spawn_blocking(move || cache.follow(&view.control)).await;
            }
        }
    }

    fn follow(&self, control: &Control) {
        let mut slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = slot.take().unwrap_or_else(Cached::new);
        *slot = Some(if cached.at.0 < control.index() { cached.moved_to(control) } else { cached });
    }
}

impl Cached {
    /// Returns the index of the state before the first entry.
    fn new() -> Self {
        let at = (LogIndex::new(0), Timestamp::from_millis(0));
        Self { index: Arc::new(AgentIndex::new()), at }
    }

    fn moved_to(mut self, control: &Control) -> Self {
        // Requests that still read the index keep their version.
        if self.at.0 != control.index() || self.index.agents.is_empty() {
            Arc::make_mut(&mut self.index).move_to(control.agents());
            self.at = (control.index(), control.clock());
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{AgentId, Change, ChangeId, EnrollAgent, Entry, FeatureLevel, RenameAgent};

    use super::*;
    use crate::agent_index::OwnText;

    fn after(control: &Control, secs: u64, change: Change) -> Control {
        let (mut control, index) = (control.clone(), control.index().next());
        let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
        control.apply(&Entry { index, timestamp: Timestamp::from_secs(secs), change_id, fingerprint: 0, change });
        control
    }

    fn with_agent() -> Control {
        let enroll = EnrollAgent::new("web".parse().unwrap(), "00ff".parse().unwrap());
        after(&Control::at_level(FeatureLevel::NEWEST, Timestamp::default()), 100, Change::EnrollAgent(enroll))
    }

    #[test]
    fn a_reader_keeps_its_version_of_the_index() {
        let (cache, old) = (IndexCache::default(), with_agent());
        let rename = RenameAgent { agent: AgentId::new(1), name: "db".parse().unwrap() };
        let new = after(&old, 101, Change::RenameAgent(rename));
        let versions = [&old, &new, &old].map(|control| cache.get(control).unwrap());
        assert_eq!(versions.map(|index| index.by_text(OwnText::Name, "WEB").count()), [1, 0, 1]);
    }

    #[test]
    fn an_old_view_does_not_move_the_index() {
        let (cache, old) = (IndexCache::default(), with_agent());
        assert!(cache.get(&old).is_some());
        cache.follow(&after(&old, 111, Change::Tick));
        assert!(cache.get(&old).is_none());
    }

    #[test]
    fn the_index_is_built_without_a_request() {
        let cache = IndexCache::default();
        cache.follow(&with_agent());
        assert_eq!(cache.0.lock().unwrap().as_ref().unwrap().index.by_text(OwnText::Name, "web").count(), 1);
    }
}
