//! Visits every state that a world can reach, nearest first.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write;
use std::hash::{DefaultHasher, Hasher};

use muster_control::{Change, CommandKind, FeatureLevel, Millis};

use super::world::{AGENT, Scope, Step, World};

/// Log index of the first entry. The size of a number in the description of a state shows whether it is an index.
pub(super) const FIRST_INDEX: u64 = 1_000_000;

/// Message number after which an agent begins to count. Numbers from here to [`FIRST_INDEX`] are message numbers.
pub(super) const FIRST_NUMBER: u64 = 100_000;

/// Distance from which two message numbers only count as far apart. It is more than the markers and the received messages of a
/// history can explain.
const FAR_APART: u64 = 5;

/// Numbers from this one on are timestamps.
const FIRST_TIMESTAMP: u64 = 1_000_000_000_000;

/// Result of a search that found no violation.
#[derive(Debug, Default)]
pub(super) struct Explored {
    pub(super) states: usize,
    /// The stages and reasons with which deliveries have ended.
    pub(super) endings: BTreeSet<String>,
    pub(super) most_attempts: u32,
}

/// Returns the violation and the shortest history that leads to it, if there is one.
pub(super) fn explore(scope: Scope) -> Result<Explored, String> {
    let mut explored = Explored::default();
    let (mut visited, mut known_to_end) = (BTreeMap::new(), BTreeSet::new());
    let mut open = VecDeque::from([(World::new(scope), Vec::new())]);
    while let Some((world, history)) = open.pop_front() {
        for step in world.steps() {
            let mut next = world.clone();
            next.take(step);
            let history_of_next = || history.iter().copied().chain([step]).collect::<Vec<Step>>();
            let failure = |violation: &str| format!("{violation}\n{scope:?}\n{:?}", history_of_next());
            if let Some(violation) = &next.violation {
                return Err(failure(violation));
            }
            let control = describe_control(&next);
            // An agent that has more time left for its commands can do all that this one can.
            let ages = Vec::from_iter(next.agent.pending.iter().map(|(_, ticks)| *ticks));
            let known: &mut Vec<Vec<u8>> =
                visited.entry(fingerprint(&next, &(next.describe() + &control))).or_default();
            if known.iter().any(|known| known.iter().zip(&ages).all(|(known, age)| known <= age)) {
                continue;
            }
            known.push(ages);
            if known_to_end.insert(fingerprint(&next, &control)) {
                explored.note_endings(&next);
                if !ends_without_messages(next.clone()) {
                    return Err(failure("the delivery never ends"));
                }
            }
            open.push_back((next, history_of_next()));
        }
    }
    Ok(Explored { states: visited.len(), ..explored })
}

impl Explored {
    fn note_endings(&mut self, world: &World) {
        for delivery in world.control.commands().filter_map(|command| command.deliveries.get(&AGENT)) {
            self.most_attempts = self.most_attempts.max(delivery.attempts);
            if let Some(reason) = delivery.reason.as_ref().filter(|_| delivery.stage.is_final()) {
                self.endings.insert(format!("{} {reason:?}", delivery.stage.as_str()));
            }
        }
    }
}

/// Checks whether time alone ends all deliveries, even if the agent is never heard again.
fn ends_without_messages(mut world: World) -> bool {
    (0..4).any(|_| {
        world.now = world.now.plus(Millis::from_secs(1_200));
        world.apply(Change::Tick);
        world.control.commands().all(|command| command.is_finished())
    })
}

/// Returns the parts of the state machine that the rules for deliveries read.
fn describe_control(world: &World) -> String {
    let agent = world.control.agents().get(AGENT).expect("the agent is registered");
    let session = agent.session.as_ref().map(|session| (session.node, session.counter, session.kept_alive));
    let mut text = format!("{:?}{session:?}{:?}", world.control.delivery_queue(AGENT), (agent.epoch, agent.status));
    if world.scope.is_rollout {
        _ = write!(text, "{:?}", agent.status_code);
    }
    for it in world.control.commands().filter_map(|command| command.deliveries.get(&AGENT)) {
        _ = write!(text, "{:?}", (it.stage, &it.reason, it.attempts));
        if world.scope.kind == CommandKind::Configuration {
            let has_files = agent.info.merged_sum.as_ref().map(|checksum| checksum.as_str() != "x");
            _ = write!(text, "{:?}", (it.since, it.daemons_before, it.daemons_after, &it.collector, has_files));
            _ = write!(text, "{:?}", agent.last_keepalive);
        }
    }
    if world.scope.level < FeatureLevel::V0_7 {
        _ = write!(text, "{:?}", agent.startup_at);
    }
    text
}

/// Hashes the description of a state. Two states are the same if their log indexes have the same order, their message numbers the
/// same distances up to [`FAR_APART`], and their times the same distance from now. Beyond a horizon, times only decide when a
/// delivery gives up, which `Fault::LongWait` covers. A count of sent messages is the distance of two message numbers.
fn fingerprint(world: &World, description: &str) -> u64 {
    let (past, future) = match world.scope.kind {
        _ if world.scope.level < FeatureLevel::V0_7 => (70_000, 120_000),
        CommandKind::Configuration => (30_000, 0),
        _ => (0, 10_001),
    };
    let (mut hasher, mut indexes, mut numbers) = (DefaultHasher::new(), Vec::new(), Vec::new());
    let (bytes, now) = (description.as_bytes(), world.now.as_millis());
    let (mut unhashed, mut at) = (0, 0);
    while at < bytes.len() {
        let (start, mut number) = (at, 0);
        while at < bytes.len() && bytes[at] >= b'0' && bytes[at] <= b'9' {
            number = number * 10 + u64::from(bytes[at] - b'0');
            at += 1;
        }
        if number >= FIRST_NUMBER || (at > start && bytes[..start].ends_with(b"messages_sent: ")) {
            hasher.write(&bytes[unhashed..start]);
            unhashed = at;
            if number >= FIRST_TIMESTAMP {
                hasher.write_u64(number.clamp(now - past, now + future).wrapping_sub(now));
            } else if number >= FIRST_INDEX {
                indexes.push(number);
            } else if number >= FIRST_NUMBER {
                numbers.push(number);
            }
        }
        at += 1;
    }
    hasher.write(&bytes[unhashed..]);
    for index in &indexes {
        hasher.write_usize(indexes.iter().filter(|other| *other < index).count());
    }
    let mut sorted = numbers.clone();
    sorted.sort_unstable();
    numbers.iter().for_each(|number| hasher.write_usize(sorted.partition_point(|other| other < number)));
    sorted.array_windows().for_each(|[lower, higher]| hasher.write_u64(FAR_APART.min(higher - lower)));
    hasher.finish()
}
