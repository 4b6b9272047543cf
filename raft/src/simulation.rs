//! Simulated clusters with the real consensus and state machine, on a simulated network, clock and disk. The checker
//! tests the guarantees after every entry that a node applies. A cluster has three voters and a learner.
//!
//! A seed determines the faults: crashes that lose unsynced data, partitions in one or both directions, and jumps of
//! single clocks. Tasks within a node run in any order, so the same seed repeats the faults, but not every byte. The
//! seed also determines whether the cluster has the newest feature level from its start, or is upgraded during the faults.
//!
//! `make seeds FROM=17 FOR=60` starts with seed 17 and runs for 60 s.

mod checked_state_machine;
mod checker;
mod clocks;
mod disk;
mod elections;
mod injected_bug;
mod levels;
mod network;
mod node;
mod reads;
mod scripted_cluster;
mod seeds;
mod workload;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use checker::{Checker, Summary};
use clocks::ClockFaults;
use injected_bug::InjectedBug;
use levels::Levels;
use node::{DurableNode, LEARNER, NODES, name};

/// Simulated time with faults.
const FAULT_DURATION: Duration = Duration::from_secs(20);

/// Simulated time for the nodes to agree after the last fault.
const RECOVERY: Duration = Duration::from_secs(20);

/// Number of seeds in which an injected bug must be found.
const SEEDS_PER_BUG: usize = 40;

/// Current faults.
#[derive(Default)]
struct Faults {
    crashed: Vec<u64>,
    is_partitioned: bool,
    /// See [`Summary::partitions`].
    partitions: [u64; 3],
}

impl Faults {
    /// Injects one more fault, or ends all current ones.
    fn change(&mut self, sim: &mut turmoil::Sim<'_>, random: &mut StdRng) {
        let [one, other] = *NODES.sample(random, 2).copied().collect::<Vec<_>>() else { return };
        match random.random_range(0..7) {
            0 | 1 if self.crashed.len() < 2 && !self.crashed.contains(&one) => {
                sim.crash(name(one));
                self.crashed.push(one);
            }
            2 => {
                sim.partition(name(one), name(other));
                self.partitions[0] += 1;
            }
            3 => {
                sim.partition_oneway(name(one), name(other));
                self.partitions[1] += 1;
            }
            4 => {
                for peer in NODES.into_iter().filter(|peer| *peer != one) {
                    sim.partition(name(one), name(peer));
                }
                self.partitions[2] += 1;
            }
            _ => return self.end(sim),
        }
        self.is_partitioned = true;
    }

    fn end(&mut self, sim: &mut turmoil::Sim<'_>) {
        for node in self.crashed.drain(..) {
            sim.bounce(name(node));
        }
        if std::mem::take(&mut self.is_partitioned) {
            for (one, other) in [(1, 2), (1, 3), (2, 3)] {
                sim.repair(name(one), name(other));
            }
        }
    }
}

/// Current faults of the learner. They do not depend on those of the voters.
#[derive(Default)]
struct LearnerFaults {
    has_crashed: bool,
}

impl LearnerFaults {
    /// Ends the current fault, and may inject another one.
    fn change(&mut self, sim: &mut turmoil::Sim<'_>, random: &mut StdRng) {
        self.end(sim);
        match random.random_range(0..4) {
            0 => {
                sim.crash(name(LEARNER));
                self.has_crashed = true;
            }
            // It reaches one voter, which may be a leader that the others have replaced.
            1 => NODES.sample(random, 2).for_each(|voter| sim.partition(name(LEARNER), name(*voter))),
            _ => {}
        }
    }

    fn end(&mut self, sim: &mut turmoil::Sim<'_>) {
        if std::mem::take(&mut self.has_crashed) {
            sim.bounce(name(LEARNER));
        }
        NODES.into_iter().for_each(|voter| sim.repair(name(LEARNER), name(voter)));
    }
}

/// Runs a cluster with the faults of a seed.
///
/// # Errors
/// The guarantee that did not hold.
fn simulate(seed: u64, bug: Option<InjectedBug>) -> Result<Summary, String> {
    let mut random = StdRng::seed_from_u64(seed);
    let checker = Arc::new(Checker::default());
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .epoch(SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000))
        .simulation_duration(FAULT_DURATION + RECOVERY + Duration::from_secs(60))
        .tick_duration(Duration::from_millis(2))
        .min_message_latency(Duration::from_micros(200))
        .max_message_latency(Duration::from_millis(30))
        .build();
    let levels = Levels::of(seed);
    let durable_nodes =
        NODES.map(|id| Arc::new(DurableNode::new(id, random.random(), levels, bug, Arc::clone(&checker))));
    // The learner has its own random numbers, so that a seed gives the voters the same faults with and without it.
    let mut learner = bug.is_none().then(|| (LearnerFaults::default(), StdRng::seed_from_u64(!seed)));
    let durable_learner = learner
        .as_mut()
        .map(|(_, random)| Arc::new(DurableNode::new(LEARNER, random.random(), levels, None, Arc::clone(&checker))));
    checker.watch(durable_nodes.iter().map(|durable| durable.disk.clone()), learner.is_some().then_some(LEARNER));
    let clocks = durable_nodes.iter().map(|durable| durable.wall.clone()).collect();
    let mut clock_faults = ClockFaults::new(clocks, StdRng::seed_from_u64(seed.rotate_left(32)));
    for durable in durable_nodes.into_iter().chain(durable_learner) {
        sim.host(name(durable.id), move || node::run(Arc::clone(&durable)));
    }
    let step = |sim: &mut turmoil::Sim<'_>| {
        sim.step().map_err(|error| error.to_string())?;
        checker.result()
    };

    let mut faults = Faults::default();
    let mut next = Duration::from_secs(3);
    while sim.elapsed() < FAULT_DURATION {
        clock_faults.advance(sim.elapsed());
        if sim.elapsed() >= next {
            faults.change(&mut sim, &mut random);
            if let Some((faults, random)) = &mut learner {
                faults.change(&mut sim, random);
            }
            next += Duration::from_millis(random.random_range(100..2500));
        }
        step(&mut sim)?;
    }

    faults.end(&mut sim);
    if let Some((faults, _)) = &mut learner {
        faults.end(&mut sim);
    }
    checker.end_faults();
    let deadline = sim.elapsed() + RECOVERY;
    while !checker.agree() {
        if sim.elapsed() > deadline {
            return Err(format!("the nodes do not agree after all faults have ended: {checker:?}"));
        }
        step(&mut sim)?;
    }
    let mut summary = checker.final_result()?;
    summary.partitions = faults.partitions;
    Ok(summary)
}

/// Injects a bug and expects the checker to find it within a few seeds.
fn find(bug: InjectedBug) {
    let mut seeds = (bug.first_seed()..).take(SEEDS_PER_BUG);
    let found = seeds.find_map(|seed| Some((seed, simulate(seed, Some(bug)).err()?)));
    let (seed, found) = found.unwrap_or_else(|| panic!("{bug:?} was not found"));
    eprintln!("seed {seed} shows {bug:?}");
    assert!(found.contains(bug.symptom()), "{bug:?} was reported as another error: {found}");
}

#[test]
fn checker_detects_acknowledgement_before_sync() {
    find(InjectedBug::AcknowledgesBeforeSync);
}

#[test]
fn checker_detects_lost_votes() {
    find(InjectedBug::ForgetsVotes);
}

#[test]
fn checker_detects_a_skipped_change() {
    find(InjectedBug::SkipsAChange);
}

#[test]
#[ignore = "slow"]
fn checker_detects_a_read_without_a_quorum() {
    find(InjectedBug::ReadsAlone);
}

#[test]
fn checker_detects_an_accepted_stale_epoch() {
    find(InjectedBug::IgnoresEpochs);
}

#[test]
fn checker_detects_a_leader_that_trusts_its_clock() {
    find(InjectedBug::TrustsItsClock);
}
