//! Lets events collect in their sockets while many arrive, like the interrupt coalescing of a network card.
//!
//! Waking a thread for one event costs more CPU time than decrypting and forwarding it. So a thread that gets many events
//! pauses before it waits for more, and then finds several.
//!
//! A pause can delay every task of the runtime, also if other workers are idle: tokio counts the pausing worker as searching
//! for work and wakes no other worker, and possibly no worker polls the sockets and timers. So a request to the API can lose
//! one pause each time that it waits for a socket, a timer or another thread. Replication has its own runtime, and never pauses.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// Time for which events collect.
const PAUSE: Duration = Duration::from_millis(2);

/// A thread is busy if it gets at least one event in this time, on average. Below that rate, a pause would collect too few.
const BUSY_INTERVAL: Duration = Duration::from_millis(1);

/// Shortest time over which the rate is measured.
const WINDOW: Duration = Duration::from_millis(20);

/// The events of one thread.
#[derive(Clone, Copy)]
struct Rate {
    since: Instant,
    events: u32,
    is_busy: bool,
}

thread_local! {
    static RATE: Cell<Rate> = Cell::new(Rate { since: Instant::now(), events: 0, is_busy: false });
}

impl Rate {
    /// Starts the next window if this one is over.
    fn at(self, now: Instant) -> Self {
        let elapsed = now - self.since;
        if elapsed < WINDOW {
            return self;
        }
        Self { since: now, events: 0, is_busy: BUSY_INTERVAL * self.events >= elapsed }
    }
}

/// Counts an event that this thread has received.
pub(super) fn count_event() {
    let rate = RATE.get();
    RATE.set(Rate { events: rate.events.saturating_add(1), ..rate });
}

/// Pauses this thread if it gets many events. A worker of the node's runtime calls this when it has nothing left to do.
pub fn let_events_collect() {
    let rate = RATE.get().at(Instant::now());
    RATE.set(rate);
    if rate.is_busy {
        std::thread::sleep(PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thread_pauses_only_while_it_gets_many_events() {
        let since = Instant::now();
        let busy = Rate { since, events: 20, is_busy: false }.at(since + WINDOW);
        assert!(busy.is_busy && busy.at(since + WINDOW + PAUSE).is_busy);
        assert!(!busy.at(since + 2 * WINDOW).is_busy, "the events have stopped");
        assert!(!Rate { since, events: 19, is_busy: true }.at(since + WINDOW).is_busy);
    }
}
