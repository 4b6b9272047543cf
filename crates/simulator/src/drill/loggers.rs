//! The agents of the drill that send numbered log lines, and the count of these lines for each step.
//!
//! The drill neither moves nor restarts these agents during a step, so only the cluster can cause a loss. Their logs pause
//! between two steps, until the counters have caught up.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::agents::Agents;
use super::args::FaultKind;
use super::event_counters::{EventCounters, Source};
use super::judge::{ENOUGH_EVENTS, EventStep, Tally};
use super::script::Drill;
use super::target::{Address, Node, Product};
use crate::agent::Agent;
use crate::config::{AgentConfig, EventLoad};
use crate::fleet::Fleet;
use crate::stats::Count;

/// Number of these agents for each address.
pub(super) const PER_ADDRESS: usize = 2;

/// Number of lines that all these agents together send in a second.
pub(super) const LINES_PER_SECOND: u32 = 300;

/// Round-trip time that the agents add to their lines. Without it, few events are under way when a node closes a connection.
const ROUND_TRIP: Duration = Duration::from_millis(50);

/// The agents that log, with the counters of their lines.
pub(super) struct Loggers<'a, 'run> {
    drill: &'a Drill<'run>,
    /// The agents, and the addresses that they know.
    fleets: Vec<(Fleet, &'a [Address])>,
    counters: EventCounters,
}

/// The counts at the start of a step.
pub(super) struct StepStart {
    sent: Tally,
    counted: Result<Tally, String>,
    resets: usize,
    /// Events at the node that the step takes out of service.
    at_victim: Option<u64>,
}

impl<'a, 'run> Loggers<'a, 'run> {
    /// Enrolls and starts the agents, with paused logs. They have their own group, which the drill does not restart.
    pub(super) async fn start(drill: &'a Drill<'run>, agents: &'a Agents) -> anyhow::Result<Self> {
        let lists = [&agents.route[..]].into_iter().chain(drill.target.shared.chunks(1));
        let count = lists.clone().flatten().count() * PER_ADDRESS;
        let events = Some(EventLoad { every: Duration::from_secs(count as u64) / LINES_PER_SECOND, bytes: 0 });
        let mut fleets = Vec::new();
        for addresses in lists {
            let config = AgentConfig { events, round_trip: ROUND_TRIP, ..drill.agent_config(addresses) };
            let fleet =
                drill.start_fleet(config, addresses, addresses.len() * PER_ADDRESS, &drill.run.loggers()).await?;
            fleet.pause_logs().await;
            fleets.push((fleet, addresses));
        }
        Ok(Self { drill, fleets, counters: EventCounters::default() })
    }

    /// Returns each agent with the index and the address of its first server.
    fn all(&self) -> impl Iterator<Item = (&Agent, (usize, &'a Address))> {
        self.fleets
            .iter()
            .flat_map(|(fleet, addresses)| fleet.agents().iter().zip(addresses.iter().enumerate().cycle()))
    }

    fn sent(&self) -> Tally {
        self.all().map(|(agent, _)| Tally::of_lines(agent.stats().get(Count::LogLines))).sum()
    }

    /// Returns all counters, or only those that the failure of a node takes with it.
    fn sources(&self, of: Option<&Node>) -> Vec<Source<'_>> {
        let is_selected = |name: Option<&String>| of.zip(name).is_none_or(|(node, name)| node.name == *name);
        if self.drill.target.product == Product::Muster {
            let nodes = self.drill.target.agent_nodes();
            return nodes.filter(|node| is_selected(Some(&node.name))).map(Source::Node).collect();
        }
        let selected = self.all().filter(|(_, (_, address))| is_selected(address.node.as_ref()));
        selected.map(|(agent, _)| Source::Agent(&agent.identity().id)).collect()
    }

    async fn read(&self, sources: &[Source<'_>]) -> Result<Tally, String> {
        let mut result = Ok(());
        for source in sources {
            result = result.and(self.counters.read(self.drill.api, *source).await);
            sleep(self.drill.target.product.counter_pace()).await;
        }
        result.map(|()| self.counters.total())
    }

    /// Returns the number of events that were counted at a node, or `None` if it takes no agents.
    fn events_at(&self, node: Option<&Node>) -> Option<u64> {
        let node = node.filter(|node| !node.is_witness)?;
        Some(self.sources(Some(node)).into_iter().map(|source| self.counters.events_of(source)).sum())
    }

    /// Sends the agents to their first servers, so that each node has some, and starts their logs.
    pub(super) async fn begin_step(&self, victim: Option<&Node>) -> StepStart {
        let (began, product) = (Instant::now(), self.drill.target.product);
        let mut has_moved = false;
        for (agent, (home, _)) in
            self.all().filter(|(agent, (home, _))| agent.stats().server().is_some_and(|it| it != *home))
        {
            agent.move_to(home);
            has_moved = true;
        }
        if has_moved {
            sleep(product.lag()).await;
        }
        let counted = loop {
            // Wazuh has counters only for the agents that it lists as active.
            let counted = self.read(&self.sources(None)).await;
            if counted.is_ok() || began.elapsed() > product.lag() * 2 {
                break counted;
            }
        };
        let start =
            StepStart { sent: self.sent(), counted, resets: self.counters.resets(), at_victim: self.events_at(victim) };
        self.all().for_each(|(agent, _)| agent.resume_log());
        start
    }

    /// Waits until the agents have sent enough lines for a verdict, at most for twice the time that they need.
    pub(super) async fn until_enough(&self) {
        let end = Instant::now() + Duration::from_secs(2 * ENOUGH_EVENTS) / LINES_PER_SECOND;
        while self.sent().events < ENOUGH_EVENTS && Instant::now() < end {
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Reads the counters that would end with this node, while it is polled.
    pub(super) async fn watch(&self, node: &Node) -> ! {
        loop {
            _ = self.read(&self.sources(Some(node))).await;
            sleep(self.drill.target.product.counter_pace()).await;
        }
    }

    /// Pauses the logs, waits until all their lines are counted or no more arrive, and records the result.
    pub(super) async fn end_step(&self, start: StepStart, victim: Option<&Node>) {
        for (fleet, _) in &self.fleets {
            fleet.pause_logs().await;
        }
        let (sent, timeout) = (self.sent().since(start.sent), self.drill.target.product.settle_timeout() / 3);
        let (mut newest, mut progress_at) = (Tally::default(), Instant::now());
        let counted = loop {
            let Ok(before) = start.counted else { break start.counted };
            let counted = self.read(&self.sources(None)).await.map(|total| total.since(before));
            match counted {
                Ok(tally) if tally.events >= sent.events => break counted,
                Ok(tally) if tally != newest => (newest, progress_at) = (tally, Instant::now()),
                _ if progress_at.elapsed() > timeout => break counted,
                _ => {}
            }
        };
        let is_planned = victim.is_none() || self.drill.args.fault() == FaultKind::Planned;
        let name = match victim {
            None => "without a fault".to_owned(),
            Some(node) if is_planned => format!("drain of {}", node.name),
            Some(node) => format!("failure of {}", node.name),
        };
        let is_exact = is_planned && self.counters.resets() == start.resets;
        let step = EventStep {
            used_node: victim.map(|_| start.at_victim.is_none() || self.events_at(victim) > start.at_victim),
            ..EventStep::new(name, is_planned, sent, counted, is_exact)
        };
        self.drill.note(step.to_string());
        let mut observed = self.drill.observed.borrow_mut();
        observed.lacks_manager =
            step.lost.is_some() && !self.counters.has_daemon() && self.drill.target.product == Product::Muster;
        observed.event_steps.push(step);
    }
}
