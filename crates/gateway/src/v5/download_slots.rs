//! Limits the number of agents that download an upgrade package at the same time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hyper::body::Bytes;
use muster_control::AgentId;
use tokio::time::Instant;

/// Time in which an agent begins its download after it got the task. It may use another node for it.
const BEGIN_WITHIN: Duration = Duration::from_secs(30);

/// Slots for downloads from one node.
#[derive(Clone)]
pub(crate) struct DownloadSlots {
    limit: usize,
    taken: Arc<Mutex<BTreeMap<AgentId, Slot>>>,
}

/// Slot of one agent.
enum Slot {
    /// The agent gets its task since this time.
    Reserved(Instant),
    /// The agent has this number of downloads. If it repeats one, the connection of the earlier one can still be open.
    Used(usize),
}

/// Content of a package that is sent to an agent. The slot of the agent is free when the connection has dropped it.
struct Download {
    content: Bytes,
    agent: AgentId,
    slots: DownloadSlots,
}

impl AsRef<[u8]> for Download {
    fn as_ref(&self) -> &[u8] {
        &self.content
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        let mut taken = self.slots.taken();
        match taken.get_mut(&self.agent) {
            Some(Slot::Used(downloads)) if *downloads > 1 => *downloads -= 1,
            _ => _ = taken.remove(&self.agent),
        }
    }
}

impl DownloadSlots {
    /// Creates `limit` free slots.
    pub(crate) fn new(limit: usize) -> Self {
        Self { limit, taken: Arc::default() }
    }

    /// Reserves a slot for an agent. Returns `false` if all are taken.
    pub(crate) fn reserve(&self, agent: AgentId) -> bool {
        let mut taken = self.taken();
        taken.retain(|_, slot| match slot {
            Slot::Reserved(since) => since.elapsed() < BEGIN_WITHIN,
            Slot::Used(_) => true,
        });
        let is_free = taken.len() < self.limit || taken.contains_key(&agent);
        if is_free {
            taken.entry(agent).or_insert_with(|| Slot::Reserved(Instant::now()));
        }
        is_free
    }

    /// Returns the content for the response to an agent. It also gets one if another node has reserved its slot.
    pub(crate) fn download(&self, agent: AgentId, content: Bytes) -> Bytes {
        let mut taken = self.taken();
        let others = if let Some(Slot::Used(downloads)) = taken.get(&agent) { *downloads } else { 0 };
        taken.insert(agent, Slot::Used(others + 1));
        drop(taken);
        Bytes::from_owner(Download { content, agent, slots: self.clone() })
    }

    fn taken(&self) -> MutexGuard<'_, BTreeMap<AgentId, Slot>> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn other_agents_wait_until_a_download_ends_or_does_not_begin() {
        let slots = DownloadSlots::new(2);
        let reserve = |agent| slots.reserve(AgentId::new(agent));
        assert_eq!([1, 2, 3, 1].map(reserve), [true, true, false, true]);
        let mut content = slots.download(AgentId::new(1), Bytes::from_static(b"package"));
        advance(BEGIN_WITHIN).await;
        assert_eq!([3, 4].map(reserve), [true, false], "agent 2 did not begin");
        let sent = content.split_to(3);
        drop(content);
        assert!(!reserve(4), "a part waits for the connection");
        drop(sent);
        assert!(reserve(4));
    }

    #[test]
    fn repeated_download_keeps_the_slot_after_the_first_ends() {
        let (slots, agent) = (DownloadSlots::new(1), AgentId::new(1));
        let [previous, repeated] = [0, 1].map(|_| slots.download(agent, Bytes::from_static(b"package")));
        drop(previous);
        assert!(!slots.reserve(AgentId::new(2)));
        drop(repeated);
        assert!(slots.reserve(AgentId::new(2)));
    }
}
