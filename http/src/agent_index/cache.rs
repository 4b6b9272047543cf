//! Holds the index of a node while requests use it.

use std::sync::{Arc, Mutex, PoisonError, TryLockError};
use std::time::{Duration, Instant};

use muster_control::{Control, LogIndex, Millis, Timestamp};
use muster_raft::Replica;

use super::{AgentIndex, Content};

/// Time after which the index is dropped, if no request has needed all its content.
const IDLE_LIFETIME: Duration = Duration::from_secs(300);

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
    used_at: Instant,
}

impl IndexCache {
    /// Returns the index of exactly this state, with at least this content. Returns `None` if the state is too old.
    ///
    /// It can block for as long as a scan of all agents takes, so it must not run on a thread of the runtime.
    pub(crate) fn get(&self, control: &Control, content: Content) -> Option<Arc<AgentIndex>> {
        let mut slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if slot.as_ref().is_some_and(|cached| cached.at.1.since(control.clock()) > MAX_AGE) {
            return None;
        }
        // The slot is empty meanwhile, so a panic leaves no half-changed index.
        let known = slot.take().filter(|cached| cached.index.content >= content);
        let mut cached = known.unwrap_or_else(|| Cached::new(content)).moved_to(control);
        if cached.index.content == content {
            cached.used_at = Instant::now();
        }
        Some(Arc::clone(&slot.insert(cached).index))
    }

    /// Lets the index follow the state, and drops it when it is idle. Never returns.
    pub(crate) async fn run(self: Arc<Self>, replica: Replica) {
        loop {
            tokio::time::sleep(FOLLOW_INTERVAL).await;
            let has_work = match self.0.try_lock() {
                Ok(slot) => slot.is_some(),
                Err(TryLockError::Poisoned(slot)) => slot.into_inner().is_some(),
                Err(TryLockError::WouldBlock) => false,
            };
            if has_work {
                let (cache, view) = (Arc::clone(&self), replica.view());
                // After a panic, the next request builds a new index.
                _ = tokio::task::spawn_blocking(move || cache.follow(&view.control, Instant::now())).await;
            }
        }
    }

    fn follow(&self, control: &Control, now: Instant) {
        let mut slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let used = slot.take().filter(|cached| now.saturating_duration_since(cached.used_at) < IDLE_LIFETIME);
        *slot = used.map(|cached| if cached.at.0 < control.index() { cached.moved_to(control) } else { cached });
    }
}

impl Cached {
    /// Returns the index of the state before the first entry.
    fn new(content: Content) -> Self {
        let at = (LogIndex::new(0), Timestamp::from_millis(0));
        Self { index: Arc::new(AgentIndex::new(content)), at, used_at: Instant::now() }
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
    use muster_control::{AgentId, Change, ChangeId, EnrollAgent, Entry, RenameAgent};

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
        after(&Control::default(), 100, Change::EnrollAgent(enroll))
    }

    #[test]
    fn a_reader_keeps_its_version_of_the_index() {
        let (cache, old) = (IndexCache::default(), with_agent());
        let rename = RenameAgent { agent: AgentId::new(1), name: "db".parse().unwrap() };
        let raised = after(&old, 100, Change::RaiseLevel(muster_control::FeatureLevel::NEWEST));
        let new = after(&raised, 101, Change::RenameAgent(rename));
        let versions = [&old, &new, &old].map(|control| cache.get(control, Content::Texts).unwrap());
        assert_eq!(versions.map(|index| index.by_text(OwnText::Name, "WEB").count()), [1, 0, 1]);
    }

    #[test]
    fn an_old_view_does_not_move_the_index() {
        let (cache, old) = (IndexCache::default(), with_agent());
        assert!(cache.get(&old, Content::Classes).is_some());
        cache.follow(&after(&old, 111, Change::Tick), Instant::now());
        assert!(cache.get(&old, Content::Classes).is_none());
    }

    #[test]
    fn only_searches_keep_the_texts_in_memory() {
        let (cache, control) = (IndexCache::default(), with_agent());
        let content = |content| cache.get(&control, content).unwrap().content;
        assert_eq!(content(Content::Classes), Content::Classes);
        assert_eq!(content(Content::Texts), Content::Texts);
        let searched_at = cache.0.lock().unwrap().as_ref().unwrap().used_at;
        cache.follow(&control, searched_at + IDLE_LIFETIME / 2);
        assert_eq!(content(Content::Classes), Content::Texts);
        cache.follow(&control, searched_at + IDLE_LIFETIME);
        assert!(cache.0.lock().unwrap().is_none());
    }
}
