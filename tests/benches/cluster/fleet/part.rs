//! One process of a fleet.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use muster_simulator::drill::judge::AgentRecord;
use muster_simulator::{Agent, AgentConfig, AgentTimings, Count, EventLoad, Fleet, InjectedFaults, Member};
use muster_wazuh::v4::ClientKeyLine;
use rand::seq::{IndexedRandom, IteratorRandom, SliceRandom};
use tokio::sync::mpsc;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{interval, sleep};

use super::{AgentKind, AgentRestarts, Order, Plan, report_file};

/// Delay from a restart command to the shutdown of a busy agent.
const BUSY_REACTION: Duration = Duration::from_secs(15);

/// Events of each busy agent.
const BUSY_EVENTS: EventLoad = EventLoad { every: Duration::from_secs(60), bytes: 300 };

/// Busy agents move in this number of groups, one group after each delay. Single moves would need a log entry each.
const MOVE_GROUPS: usize = 12;
const MOVE_DELAY: Duration = Duration::from_secs(20);

/// Number of agents that are tried for one move. Most are offline during a restart of all.
const MOVE_TRIES: usize = 1_000;

/// Delay between two checks of a count.
const POLL_DELAY: Duration = Duration::from_millis(5);

/// Time that a slow agent needs to read a message.
const SLOW_READ: Duration = Duration::from_secs(2);

/// Period over which the restarts without a command are spread.
const OWN_RESTARTS_PERIOD: Duration = Duration::from_secs(20);

/// Runs one part until its standard input closes.
///
/// # Errors
/// If an argument or an order is invalid.
pub(crate) async fn run_part(mut arguments: impl Iterator<Item = String>) -> anyhow::Result<()> {
    let keys = PathBuf::from(arguments.next().context("argument 1 is missing: file with agent keys")?);
    let plan: Plan = serde_json::from_str(&arguments.next().context("argument 2 is missing: plan")?)?;
    let config = Arc::new(config(&plan));
    let text = std::fs::read_to_string(&keys).with_context(|| format!("cannot read {}", keys.display()))?;
    let identities: Vec<ClientKeyLine> = text.lines().map(str::parse).collect::<Result<_, _>>()?;
    let mut members = identities.into_iter().enumerate().map(|(index, identity)| Member {
        seed: index as u64,
        ..Member::new(config.clone(), identity, index % plan.servers.len())
    });
    let mut fleets: Vec<Arc<Fleet>> = Vec::new();
    let mut kinds: BTreeMap<String, AgentKind> = BTreeMap::new();
    let mut orders = standard_input();
    while let Some(line) = orders.recv().await {
        let (order, number): (Order, usize) = serde_json::from_str(&line)?;
        let agents = || fleets.iter().flat_map(|fleet| fleet.agents());
        let reply = match order {
            Order::Launch => {
                let more = number.saturating_sub(agents().count());
                let fleet = Arc::new(Fleet::of(members.by_ref().take(more)));
                ensure!(fleet.agents().len() == more, "not enough agent keys for {number} agents");
                fleet.all_online().await;
                if plan.is_busy {
                    tokio::spawn(move_in_groups(fleet.clone()));
                }
                fleets.push(fleet);
                number
            }
            Order::KeepMoving => {
                tokio::spawn(move_singly(fleets.clone(), plan.clone(), number.try_into()?));
                number
            }
            Order::Disturb => {
                kinds = disturb(&fleets, number);
                number
            }
            Order::Restarts => reach(&fleets, Count::RestartsReceived, number).await,
            Order::Keepalives => reach(&fleets, Count::Keepalives, number).await,
            Order::Moves => reach(&fleets, Count::Moves, number).await,
            Order::ReportRestarts => {
                let report = BTreeMap::from_iter(agents().map(|agent| {
                    let id = &agent.identity().id;
                    (
                        id,
                        AgentRestarts {
                            kind: kinds.get(id).copied().unwrap_or_default(),
                            record: AgentRecord::of(agent),
                        },
                    )
                }));
                std::fs::write(report_file(&keys), serde_json::to_vec(&report)?)?;
                report.len()
            }
        };
        println!("{reply}");
    }
    Ok(())
}

fn config(plan: &Plan) -> AgentConfig {
    let usual = AgentConfig::new(plan.servers.iter().map(|(_, address)| address.clone()).collect());
    let timings = AgentTimings { notify: plan.notify, time_reconnect: plan.notify * 3, ..usual.timings };
    if !plan.is_busy {
        return AgentConfig { timings, ..usual };
    }
    let (at_once, retry) = (Duration::ZERO, Duration::from_secs(1));
    let timings = AgentTimings { reaction: BUSY_REACTION, gap: at_once, settle: at_once, retry, ..timings };
    AgentConfig { timings, events: Some(BUSY_EVENTS), ..usual }
}

/// Makes `count` random agents read slowly, and as many others restart once by themselves. Returns their kinds by agent id.
fn disturb(fleets: &[Arc<Fleet>], count: usize) -> BTreeMap<String, AgentKind> {
    let mut places: Vec<(&Arc<Fleet>, usize)> =
        fleets.iter().flat_map(|fleet| (0..fleet.agents().len()).map(move |index| (fleet, index))).collect();
    places.shuffle(&mut rand::rng());
    let mut kinds = BTreeMap::new();
    for (turn, (fleet, index)) in places.into_iter().take(2 * count).enumerate() {
        let agent = &fleet.agents()[index];
        let kind = if turn < count {
            // Without a shutdown message, the agent stays active, so a command during its restart includes it.
            agent.set_faults(InjectedFaults { omit_shutdown: true, ..InjectedFaults::default() });
            let (fleet, delay) = (Arc::clone(fleet), OWN_RESTARTS_PERIOD.mul_f64(turn as f64 / count as f64));
            tokio::spawn(async move {
                sleep(delay).await;
                fleet.agents()[index].restart();
            });
            AgentKind::RestartsByItself
        } else {
            agent.set_faults(InjectedFaults { read_after: SLOW_READ, ..InjectedFaults::default() });
            AgentKind::ReadsSlowly
        };
        kinds.insert(agent.identity().id.clone(), kind);
    }
    kinds
}

/// Moves each agent from one server to the next. One round also restores the even distribution after a fault.
async fn move_in_groups(fleet: Arc<Fleet>) {
    sleep(MOVE_DELAY.mul_f64(rand::random())).await;
    for step in 0..usize::MAX {
        let (round, group) = (step / MOVE_GROUPS + 1, step % MOVE_GROUPS);
        for (index, agent) in fleet.agents().iter().enumerate() {
            if index * MOVE_GROUPS / fleet.agents().len() == group {
                agent.move_to((index + round) % fleet.servers());
            }
        }
        sleep(MOVE_DELAY).await;
    }
}

/// Moves random agents to another node, but not to the first one. An agent without a connection follows its own timers.
async fn move_singly(fleets: Vec<Arc<Fleet>>, plan: Plan, per_second: u32) {
    let agents: Vec<&Agent> = fleets.iter().flat_map(|fleet| fleet.agents()).collect();
    let node_of = |server: usize| plan.servers[server].0;
    let mut ticks = interval(Duration::from_secs(1) / per_second.max(1));
    loop {
        ticks.tick().await;
        let random = &mut rand::rng();
        let connected = (0..MOVE_TRIES).find_map(|_| agents.choose(random).filter(|agent| agent.stats().online() > 0));
        let Some(agent) = connected else { continue };
        let here = agent.stats().server().map(node_of);
        let others = (0..plan.servers.len()).filter(|server| node_of(*server) != 0 && Some(node_of(*server)) != here);
        others.choose(random).into_iter().for_each(|server| agent.move_to(server));
    }
}

/// Returns the lines of standard input. A thread reads them, because the runtime is built without this feature.
fn standard_input() -> UnboundedReceiver<String> {
    let (lines, received) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        // An error means that the runtime has ended, and the process ends with it.
        _ = std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| lines.send(line));
        // The benchmark has ended, perhaps during an order that can no longer complete.
        std::process::exit(0);
    });
    received
}

/// Waits until all fleets together have reached this count, and returns their count.
async fn reach(fleets: &[Arc<Fleet>], what: Count, count: usize) -> usize {
    loop {
        let sum = fleets.iter().map(|fleet| fleet.stats().get(what) as usize).sum();
        if sum >= count {
            return sum;
        }
        sleep(POLL_DELAY).await;
    }
}
