//! Random lives of a cluster, with the real `muster host` commands and a network for each host.
//!
//! After each step, no agent id was issued twice, and the cluster has the best possible number of voters or names a
//! problem. Whenever the status promises fault tolerance, a random node is killed, and a write must succeed.

mod checks;
mod steps;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use muster_tests::TestNetwork;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::host::Host;
use crate::program::TIMEOUT;

const HOSTS: u8 = 5;

/// Number of random steps, without the joins that restore a cluster of three hosts.
const STEPS: usize = 6;

/// A cluster, and what its operator knows about it. Hosts are numbered from 0.
struct Life {
    seed: u64,
    random: StdRng,
    hosts: Vec<Host>,
    network: TestNetwork,
    /// Node id of each host that belongs to the cluster.
    members: BTreeMap<usize, u64>,
    /// A member that stays switched off during the next steps.
    off: Option<usize>,
    /// The operator's copy of `ca.key`.
    authority_key: String,
    /// Name of the agent that got each id.
    agents: BTreeMap<String, String>,
    /// Makes the names of agents and clusters unique.
    counter: usize,
    /// The steps so far, for the message of a failure.
    history: Vec<String>,
}

impl Life {
    fn play(seed: u64) {
        let network = TestNetwork::create(HOSTS);
        let hosts: Vec<Host> = network.hosts().iter().map(Host::in_network).collect();
        hosts[0].run("host init -y --hosts 1");
        let mut life = Self {
            seed,
            random: StdRng::seed_from_u64(seed),
            authority_key: hosts[0].read("etc/muster/ca.key"),
            hosts,
            network,
            members: BTreeMap::from([(0, 1)]),
            off: None,
            agents: BTreeMap::new(),
            counter: 0,
            history: Vec::new(),
        };
        for _ in 0..STEPS {
            life.grow();
            life.take_random_step();
            life.check();
        }
        println!("seed {seed} passed with {} agents: {}", life.agents.len(), life.history.join(", "));
    }

    /// Returns the members that are not switched off.
    fn running(&self) -> Vec<usize> {
        self.members.keys().copied().filter(|host| Some(*host) != self.off).collect()
    }

    fn next_number(&mut self) -> usize {
        self.counter += 1;
        self.counter
    }

    /// Repeats an attempt until it succeeds, as an operator does during an election.
    fn until<T>(&self, what: &str, mut attempt: impl FnMut() -> Result<T, String>) -> T {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match attempt() {
                Ok(result) => return result,
                Err(error) => assert!(Instant::now() < deadline, "{what}: {error}"),
            }
            std::thread::sleep(std::time::Duration::from_millis(300));
        }
    }

    /// Runs a command on the first member that is ready.
    fn ask(&self, line: &str) -> Result<String, String> {
        let ready = self.running().into_iter().find(|host| self.hosts[*host].is_ready());
        self.hosts[ready.ok_or("no node is ready")?].attempt(line)
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for (number, host) in self.hosts.iter().enumerate() {
                let log = host.read("run/muster.log");
                let last: Vec<&str> =
                    log.lines().rev().take(25).map(|line| &line[..line.floor_char_boundary(300)]).collect();
                eprintln!("host {number}, newest line first:\n{}", last.join("\n"));
            }
            eprintln!(
                "seed {} failed with the members {:?} after: {}",
                self.seed,
                self.members,
                self.history.join(", ")
            );
        }
        self.hosts.iter().for_each(|host| host.systemctl("disable"));
    }
}

#[test]
#[ignore = "slow, needs root"]
fn random_life_with_seed_1() {
    Life::play(1);
}

#[test]
#[ignore = "slow, needs root"]
fn random_life_with_seed_2() {
    Life::play(2);
}

#[test]
#[ignore = "slow, needs root"]
fn random_life_with_seed_3() {
    Life::play(3);
}

#[test]
#[ignore = "takes long: run `make lives`"]
fn random_lives_with_many_seeds() {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok()).expect(name);
    let (next, end) = (AtomicU64::new(number("MUSTER_SEEDS")), number("MUSTER_SEEDS") + number("MUSTER_SEED_COUNT"));
    let play = || {
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|seed| *seed < end);
        seeds.filter(|seed| std::panic::catch_unwind(|| Life::play(*seed)).is_err()).collect::<Vec<_>>()
    };
    // A life waits for most of its time.
    let at_once = 3 * std::thread::available_parallelism().map_or(1, usize::from);
    let failed: Vec<u64> = std::thread::scope(|scope| {
        let players: Vec<_> = (0..at_once).map(|_| scope.spawn(play)).collect();
        players.into_iter().flat_map(|player| player.join().expect("it catches panics")).collect()
    });
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}
