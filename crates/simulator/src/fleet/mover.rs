//! Moves agents between nodes at a constant rate.

use std::future;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{MissedTickBehavior, interval};

use super::Fleet;

/// Interval between two groups of moves.
const TICK: Duration = Duration::from_millis(20);

/// Moves random agents to random other servers at a constant rate.
#[derive(Debug)]
pub struct Mover {
    moves_per_second: f64,
    random: StdRng,
    /// Indexes of the servers to which no agent is moved.
    avoided: Vec<usize>,
}

impl Mover {
    /// Creates a mover. The same seed gives the same moves.
    pub fn new(moves_per_second: f64, seed: u64) -> Self {
        Self { moves_per_second, random: StdRng::seed_from_u64(seed), avoided: Vec::new() }
    }

    /// Skips the moves to the servers with these indexes.
    #[must_use]
    pub(crate) fn avoiding(self, avoided: Vec<usize>) -> Self {
        Self { avoided, ..self }
    }

    /// Moves agents of `fleet` while it is polled. Does nothing if there is only one server or the rate is zero.
    pub async fn run(mut self, fleet: &Fleet) -> ! {
        if fleet.agents().is_empty() || fleet.servers() < 2 || self.moves_per_second <= 0.0 {
            future::pending::<()>().await;
        }
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
        let mut owed = 0.0;
        loop {
            ticks.tick().await;
            owed += self.moves_per_second * TICK.as_secs_f64();
            while owed >= 1.0 {
                owed -= 1.0;
                self.move_one(fleet);
            }
        }
    }

    fn move_one(&mut self, fleet: &Fleet) {
        let agent = &fleet.agents()[self.random.random_range(0..fleet.agents().len())];
        let away = self.random.random_range(1..fleet.servers());
        let here = agent.stats().server().unwrap_or_default();
        let there = (here + away) % fleet.servers();
        if !self.avoided.contains(&there) {
            agent.move_to(there);
        }
    }
}
