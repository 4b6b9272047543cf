//! Limits the number of unfinished TLS handshakes.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;

use tokio::task::AbortHandle;

/// Unfinished handshakes, up to a limit. At the limit, a new one ends the oldest one of the address with the most.
/// Therefore silent connections cannot block members.
pub(super) struct Handshakes {
    limit: usize,
    pending: VecDeque<(IpAddr, AbortHandle)>,
}

impl Handshakes {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, pending: VecDeque::new() }
    }

    /// Starts a handshake with this address. The handshake needs its own timeout.
    pub(super) fn begin(&mut self, address: IpAddr, handshake: impl Future<Output = ()> + Send + 'static) {
        while self.pending.front().is_some_and(|(_, task)| task.is_finished()) {
            self.pending.pop_front();
        }
        if self.pending.len() == self.limit {
            self.end_one();
        }
        self.pending.push_back((address, tokio::spawn(handshake).abort_handle()));
    }

    fn end_one(&mut self) {
        let mut counts = HashMap::<IpAddr, usize>::new();
        for (address, _) in &self.pending {
            *counts.entry(*address).or_default() += 1;
        }
        let most = counts.values().max().copied();
        let oldest = self.pending.iter().position(|(address, _)| counts.get(address).copied() == most);
        if let Some((_, task)) = oldest.and_then(|position| self.pending.remove(position)) {
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    const LIMIT: usize = 4;

    /// Starts a handshake that lasts until the sender is used. The sender also detects that the handshake was aborted.
    fn begin(handshakes: &mut Handshakes, address: u8) -> oneshot::Sender<()> {
        let (end, ended) = oneshot::channel::<()>();
        handshakes.begin([127, 0, 0, address].into(), async { drop(ended.await) });
        end
    }

    #[tokio::test]
    async fn limit_evicts_oldest_handshake_of_the_busiest_address() {
        let mut handshakes = Handshakes::new(LIMIT);
        let member = begin(&mut handshakes, 1);
        let mut silent: Vec<_> = (0..LIMIT).map(|_| begin(&mut handshakes, 2)).collect();
        silent[0].closed().await;
        let more: Vec<_> = (0..LIMIT - 2).map(|_| begin(&mut handshakes, 2)).collect();
        silent[LIMIT - 2].closed().await;
        assert!(!member.is_closed() && more.iter().all(|handshake| !handshake.is_closed()));
    }

    #[tokio::test]
    async fn finished_handshakes_free_their_slots() {
        let mut handshakes = Handshakes::new(LIMIT);
        let mut ended: Vec<_> = (0..LIMIT).map(|_| begin(&mut handshakes, 1)).collect();
        let last = ended.pop().expect("the list is not empty");
        for handshake in ended {
            handshake.send(()).expect("the handshake still runs");
        }
        while handshakes.pending.iter().filter(|(_, task)| task.is_finished()).count() < LIMIT - 1 {
            tokio::task::yield_now().await;
        }
        let later: Vec<_> = (1..LIMIT).map(|_| begin(&mut handshakes, 1)).collect();
        tokio::task::yield_now().await;
        assert!(!last.is_closed() && later.iter().all(|handshake| !handshake.is_closed()));
    }
}
