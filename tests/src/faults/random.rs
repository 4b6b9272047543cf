//! Random faults.

use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use crate::cluster::nodes::{Nodes, leader_among};
use crate::consistency::checker::ConsistencyChecker;
use crate::faults::{CpuLimit, Cut, CutMode, Links, SlowDisk};
use crate::{report_duration, until};

/// Environment variable with the seed of an earlier run, to repeat its faults.
const SEED: &str = "MUSTER_SEED";

/// Timeout until a fault has an effect.
const DEADLINE: Duration = Duration::from_secs(60);

/// Delay of each sync on a slow disk.
const SYNC: Duration = Duration::from_millis(200);

/// Processor time of a starved node, in percent of one processor.
const PERCENT: u32 = 3;

/// A temporary fault of a cluster.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// Cuts links.
    Links(Cut, CutMode),
    /// Pauses a node.
    Pause(usize),
    /// Kills a node and starts it again.
    Kill(usize),
    /// Delays each sync of a node.
    SlowDisk(usize),
    /// Limits the processor time of a node to 3 % of one processor.
    Starve(usize),
}

impl Fault {
    /// Injects this number of random faults, one after the other, while the consistency clients run. Returns the longest
    /// time without an acknowledged write for each fault, except those that cut all links.
    ///
    /// # Panics
    /// If a fault has no effect, or no write is acknowledged after it.
    pub async fn inject_random(count: usize, nodes: &mut impl Nodes, checker: &ConsistencyChecker) -> Vec<Duration> {
        let seed =
            std::env::var(SEED).map_or_else(|_| rand::random(), |seed| seed.parse().expect("the seed is a number"));
        eprintln!("{SEED}={seed}");
        let mut random = StdRng::seed_from_u64(seed);
        let (mut gaps, mut done) = (Vec::new(), 0);
        while done < count {
            let (leader, term) = leader_among(nodes.clients(), &[0, 1, 2]).await;
            let fault = Self::any(&mut random, leader);
            let began = Instant::now();
            if !fault.inject(nodes, Duration::from_millis(random.random_range(1_500..5_000))).await {
                continue; // this machine does not support the fault: select another one
            }
            done += 1;
            eprintln!("leader: node {leader} in term {term}; fault: {fault:?} for {:?}", began.elapsed());
            let acknowledged = checker.acknowledged();
            // The next fault may start before all nodes have recovered.
            sleep(Duration::from_millis(random.random_range(0..2_500))).await;
            until("a write is acknowledged after the fault", DEADLINE, async || {
                if checker.acknowledged() > acknowledged { Ok(()) } else { Err("there is none".to_owned()) }
            })
            .await;
            // While all links are cut, no majority is connected.
            if !matches!(fault, Self::Links(Cut::All, _)) {
                let gap = checker.longest_gap(began);
                report_duration("random fault: longest time without an acknowledged write", gap);
                gaps.push(gap);
            }
        }
        gaps
    }

    /// Selects a random fault that affects this leader or a follower.
    fn any(random: &mut StdRng, leader: usize) -> Self {
        let node = random.random_range(0..3);
        let fate = if random.random_bool(0.7) { CutMode::Lost } else { CutMode::Reset };
        match random.random_range(0..10) {
            0 | 1 => Self::Links(Cut::Off(node), fate),
            2 => Self::Links(Cut::Deaf(node), fate),
            3 => Self::Links(Cut::Mute(node), fate),
            4 => Self::Links(Cut::Between(leader, (leader + random.random_range(1..3)) % 3), fate),
            5 => Self::Links(Cut::All, fate),
            6 => Self::Pause(node),
            7 => Self::Kill(node),
            8 => Self::SlowDisk(node),
            _ => Self::Starve(node),
        }
    }

    /// Injects the fault and heals it after `lasts`. Returns `false` if this machine does not support it.
    ///
    /// # Panics
    /// If the fault had no effect.
    async fn inject(self, nodes: &mut impl Nodes, lasts: Duration) -> bool {
        match self {
            Self::Links(cut, fate) => {
                let links = Links::cut(&nodes.hosts(), cut, fate);
                sleep(lasts).await;
                until("the cut has an effect", DEADLINE, async || links.check_effect()).await;
                links.heal();
            }
            Self::Pause(node) => {
                nodes.pause(node).await;
                sleep(lasts).await;
                nodes.resume(node).await;
            }
            Self::Kill(node) => {
                nodes.kill(node).await;
                sleep(lasts).await;
                nodes.start_again(node).await;
            }
            Self::SlowDisk(node) => {
                let disk = SlowDisk::of(nodes.pid(node), SYNC).await;
                sleep(lasts).await;
                // A node that was disconnected before may write nothing for a while.
                until("the delay has an effect", DEADLINE, async || disk.check_effect()).await;
                disk.heal();
            }
            Self::Starve(node) => {
                let Some(cpu_limit) = CpuLimit::at(nodes.pid(node), PERCENT) else { return false };
                sleep(lasts).await;
                until("the processor limit has an effect", DEADLINE, async || cpu_limit.check_effect()).await;
                cpu_limit.heal();
            }
        }
        true
    }
}
