//! A limit on concurrent work, in which one client cannot delay the others for long.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Gives turns to clients in the order of their arrival.
///
/// A client has a limited number of places in the common queue, including its running turns. Its further requests wait
/// in a queue of its own. So another client waits for these places only, however many requests the first one sends.
#[derive(Debug)]
pub(crate) struct FairQueue<K> {
    turns: Arc<Semaphore>,
    places: usize,
    /// Places of the clients that wait or have a turn.
    clients: Mutex<HashMap<K, Weak<Semaphore>>>,
}

/// Permission to work. Dropping it ends the turn.
#[derive(Debug)]
pub(crate) struct Turn {
    _turn: OwnedSemaphorePermit,
    _place: OwnedSemaphorePermit,
}

impl<K: Eq + Hash> FairQueue<K> {
    /// Creates a queue with `turns` turns at the same time, and `places` places for each client.
    pub(crate) fn new(turns: usize, places: usize) -> Self {
        let [turns, places] = [turns, places].map(|permits| permits.clamp(1, Semaphore::MAX_PERMITS));
        Self { turns: Arc::new(Semaphore::new(turns)), places, clients: Mutex::default() }
    }

    /// Waits for a turn, without a timeout: the caller has to limit the time.
    pub(crate) async fn turn(&self, client: K) -> Turn {
        const OPEN: &str = "no code closes the semaphores";
        let place = self.places_of(client).acquire_owned().await.expect(OPEN);
        Turn { _turn: Arc::clone(&self.turns).acquire_owned().await.expect(OPEN), _place: place }
    }

    fn places_of(&self, client: K) -> Arc<Semaphore> {
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        clients.get(&client).and_then(Weak::upgrade).unwrap_or_else(|| {
            clients.retain(|_, places| places.strong_count() > 0);
            let places = Arc::new(Semaphore::new(self.places));
            clients.insert(client, Arc::downgrade(&places));
            places
        })
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn busy_client_delays_another_by_one_request() {
        let queue = FairQueue::new(1, 1);
        let running = queue.turn("busy").now_or_never().unwrap();
        let mut waiting: Vec<_> = ["busy", "busy", "other"].map(|client| Box::pin(queue.turn(client))).into();
        assert!(waiting.iter_mut().all(|turn| turn.now_or_never().is_none()));
        drop(running);
        let turns: Vec<_> = waiting.iter_mut().map(|turn| turn.now_or_never()).collect();
        assert_eq!(turns.iter().map(Option::is_some).collect::<Vec<_>>(), [false, false, true]);
    }

    #[test]
    fn clients_without_requests_use_no_memory() {
        let queue = FairQueue::new(2, 1);
        (0..100).for_each(|client| drop(queue.turn(client).now_or_never().unwrap()));
        assert_eq!(queue.clients.lock().unwrap().len(), 1);
    }
}
