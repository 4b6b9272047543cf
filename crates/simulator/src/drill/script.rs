//! The phases of a drill, and the state that its parts share. Everything runs in one task, so Ctrl-C stops all of it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use muster_cli::output::print_message;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::agents::Agents;
use super::api::Api;
use super::args::{DrillArgs, FaultKind};
use super::judge::{Event, Fault, Listed, Observed};
use super::leftovers::{self, Leftovers, RunName};
use super::loggers::Loggers;
use super::outage::{Outage, Service, seconds};
use super::probes::Probes;
use super::real_agents::RealAgents;
use super::target::{Node, Product, Target};
use crate::clock::Clock;
use crate::stats::Count;

/// Shortest time for which a node stays down. An interruption may begin late, for example when an address moves.
const LEAST_DOWNTIME: Duration = Duration::from_secs(5);

/// Interval at which the token is renewed. Tokens are valid for 15 minutes by default.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(240);

/// One run.
pub(super) struct Drill<'a> {
    pub(super) args: &'a DrillArgs,
    pub(super) api: &'a Api,
    pub(super) target: &'a Target,
    pub(super) run: RunName,
    /// Enrollment password.
    pub(super) password: Option<String>,
    pub(super) clock: Clock,
    began: Duration,
    /// Last number in the name of an agent or a group.
    number: Cell<usize>,
    pub(super) observed: RefCell<Observed>,
    /// The newest list of the drill's agents.
    pub(super) listed: RefCell<BTreeMap<String, Listed>>,
    /// Node whose fault has to be undone.
    pub(super) failed: Cell<Option<&'a Node>>,
    /// Whether a fault is being injected or undone. If that step were cancelled, it could take effect after the cleanup.
    is_changing_node: Cell<bool>,
    /// Name of the group that marks the current drain.
    pub(super) drain_marker: RefCell<Option<String>>,
}

impl<'a> Drill<'a> {
    pub(super) fn new(
        args: &'a DrillArgs,
        api: &'a Api,
        target: &'a Target,
        run: RunName,
        password: Option<String>,
    ) -> Self {
        let clock = Clock::start();
        Self {
            args,
            api,
            target,
            run,
            password,
            clock,
            began: clock.now(),
            number: Cell::default(),
            observed: RefCell::default(),
            listed: RefCell::default(),
            failed: Cell::default(),
            is_changing_node: Cell::default(),
            drain_marker: RefCell::default(),
        }
    }

    /// Prints an event, and adds it to the timeline.
    pub(super) fn note(&self, text: String) {
        let seconds = seconds(self.clock.now() - self.began);
        print_message(&format!("{seconds:6.1} s  {text}\n"));
        self.observed.borrow_mut().timeline.push(Event { seconds, text });
    }

    pub(super) fn next_number(&self) -> usize {
        self.number.replace(self.number.get() + 1) + 1
    }

    /// Runs a step that Ctrl-C has to wait for.
    pub(super) async fn uninterrupted<T>(&self, step: impl Future<Output = T>) -> T {
        self.is_changing_node.set(true);
        let result = step.await;
        self.is_changing_node.set(false);
        result
    }

    /// Returns when no [`Drill::uninterrupted`] step is running.
    pub(super) async fn until_interruptible(&self) {
        if self.is_changing_node.get() {
            self.note("waiting for the current step to end".to_owned());
        }
        while self.is_changing_node.get() {
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Runs all phases.
    ///
    /// # Errors
    /// Fails if the drill cannot go on. The records up to this point remain valid.
    pub(super) async fn perform(&self, victims: &[&'a Node], old: &[Leftovers]) -> anyhow::Result<()> {
        let renew = async {
            loop {
                sleep(RENEWAL_INTERVAL).await;
                self.api.renew_token().await;
            }
        };
        during(renew, Box::pin(self.phases(victims, old))).await
    }

    async fn phases(&self, victims: &[&'a Node], old: &[Leftovers]) -> anyhow::Result<()> {
        let agents = &self.prepare(old).await?;
        let loggers = &Loggers::start(self, agents).await?;
        let step = loggers.begin_step(None).await;
        self.hand_over(agents).await;
        self.check_owners(agents, "after quick changes of the node").await;

        let since = self.clock.now();
        let (count, all) = (self.restart_and_count(agents).await, agents.all().count());
        self.note(format!("without moves, {count} of {all} agents received a restart"));
        let moves = agents.movers.stats().get(Count::Moves);
        self.note("moving the agents, and restarting them one by one, by list and by group".to_owned());
        during(self.churn(agents, None), self.restart_in_all_ways(agents)).await;
        loggers.until_enough().await;
        loggers.end_step(step, None).await;
        let mut result = Ok(());
        for (index, victim) in victims.iter().enumerate() {
            result = self.fail_and_recover(agents, loggers, victim, victims.get(index + 1).copied()).await;
            if result.is_err() {
                break;
            }
        }
        self.observed.borrow_mut().moves = agents.movers.stats().get(Count::Moves) - moves;
        result?;

        self.collect_restarts(agents, since).await?;
        self.check_owners(agents, "at the end").await;
        self.read_all_back().await
    }

    /// Starts the agents, and waits until the cluster lists them correctly.
    async fn prepare(&self, old: &[Leftovers]) -> anyhow::Result<Agents> {
        let product = self.target.product;
        for left in old {
            leftovers::remove(self.api, product, left.run()).await?;
            self.note(format!("removed {left}"));
        }
        self.create(&self.run.to_string()).await?;
        self.create(&self.run.loggers()).await?;
        leftovers::ensure_alone(self.api, product, &self.run).await?;
        // Wazuh adds a new group to its database in the background, and a node opens its ports shortly after a drain.
        if product == Product::Wazuh || !old.is_empty() {
            sleep(Duration::from_secs(3)).await;
        }
        let mut agents = self.start_agents().await?;
        let obstacles = self.survey(&mut agents).await?;
        if !obstacles.is_empty() {
            self.observed.borrow_mut().obstacles = obstacles;
            bail!("no fault was injected");
        }
        self.observed.borrow_mut().has_unknown_owners = agents.truth().values().any(Option::is_none);
        let unprobed = self.target.agent_nodes().filter(|node| agents.address_of(node).is_none());
        self.observed.borrow_mut().unprobed_nodes = unprobed.map(|node| node.name.clone()).collect();
        ensure!(self.check_owners(&agents, "before the first move").await, "no fault was injected");
        self.note(format!("{} agents are enrolled and connected", agents.all().count()));
        Ok(agents)
    }

    async fn check_owners(&self, agents: &Agents, when: &str) -> bool {
        let wrong = self.settle(agents).await;
        self.observed.borrow_mut().misreported.extend(wrong.iter().map(|wrong| format!("{when}, {wrong}")));
        wrong.is_empty()
    }

    async fn fail_and_recover(
        &self,
        agents: &Agents,
        loggers: &Loggers<'_, '_>,
        node: &'a Node,
        next: Option<&Node>,
    ) -> anyhow::Result<()> {
        let step = loggers.begin_step(Some(node)).await;
        self.api.avoid(node.api.clone());
        let measure = during(loggers.watch(node), self.measure(agents, node));
        let fault = during(self.churn(agents, Some(&node.name)), measure).await?;
        let has_resumed = fault.outages.iter().all(|outage| outage.resumed);
        self.observed.borrow_mut().faults.push(fault);
        let recovery = match self.uninterrupted(self.undo_fault()).await {
            Ok(()) => self.until_recovered(agents, next).await,
            Err(error) => Err(format!("{error:#}")),
        };
        if let Err(missing) = recovery {
            let obstacle = format!("the cluster did not recover after the fault of {}: {missing}", node.name);
            self.observed.borrow_mut().obstacles.push(obstacle);
            bail!("the cluster did not recover");
        }
        self.api.avoid(None);
        self.note(format!("{} is back, and the cluster has recovered", node.name));
        loggers.end_step(step, Some(node)).await;
        // A further fault would cause a further outage. Wazuh's master is expected to cause one.
        let is_safe = has_resumed || next.is_none() || self.target.product == Product::Wazuh;
        ensure!(is_safe, "the remaining nodes were left alone");
        Ok(())
    }

    /// Makes a node fail, and waits until each service has resumed or has exceeded its limit.
    async fn measure(&self, agents: &Agents, node: &'a Node) -> anyhow::Result<Fault> {
        let probes = Probes::new(self, agents, node);
        let measure = async {
            sleep(self.target.product.pace() * 2).await;
            let dependent = agents.addresses_served_by(node, &self.listed.borrow());
            let kind = self.inject(node, agents).await?;
            self.observed.borrow_mut().tested_addresses.extend(dependent);
            let (mut since, mut have_agents_moved) = (self.clock.now(), false);
            sleep(LEAST_DOWNTIME).await;
            loop {
                let outages = probes.outages(since, self.args.fault() == FaultKind::Planned);
                let waited = (self.clock.now() - since).as_secs_f64();
                if !have_agents_moved && outages.iter().all(|it| it.resumed || it.service != Service::Agents) {
                    // A drained node serves its addresses until its agents have left, so earlier successes prove nothing.
                    (since, have_agents_moved) = (self.clock.now(), true);
                } else if outages.iter().all(|outage: &Outage| outage.resumed || waited > outage.limit_seconds) {
                    return anyhow::Ok((kind, outages));
                }
                sleep(Duration::from_millis(200)).await;
            }
        };
        let (kind, outages) = during(probes.run(), measure).await?;
        let mut restarted_agents = 0;
        if outages.iter().all(|outage| outage.resumed) {
            restarted_agents = self.restart_and_count(agents).await;
            let advice = "use a fault that keeps the node down";
            ensure!(!self.is_back(node, agents).await, "{} came back too early: {advice}", node.name);
            let all = agents.all().count();
            self.note(format!("all services work without {}; {restarted_agents} of {all} agents restarted", node.name));
        }
        Ok(Fault { node: node.name.clone(), kind, outages, restarted_agents })
    }

    /// Undoes the fault, removes the drill's agents and groups, and counts the agents that remain.
    pub(super) async fn clean_up(&self) -> anyhow::Result<()> {
        let undone = self.uninterrupted(self.undo_fault()).await.context("the node may still be down or drained");
        sleep(self.target.product.pace()).await; // for requests that were in flight at an interruption
        let removed = leftovers::remove(self.api, self.target.product, &self.run).await;
        if removed.is_ok() {
            self.note("removed the drill's agents and groups".to_owned());
            match RealAgents::count(self.api, self.target).await {
                Ok(agents) => self.observed.borrow_mut().real_agents = agents,
                Err(error) => self.note(format!("cannot count the real agents of the nodes: {error:#}")),
            }
        }
        undone.and(removed)
    }
}

/// Runs `work`, and polls `background` until then.
async fn during<T>(background: impl Future<Output = !>, work: impl Future<Output = T>) -> T {
    tokio::select! {
        never = background => match never {},
        result = work => result,
    }
}

/// Starts a step in each period, without waiting for the earlier steps. The step gets its number.
pub(super) async fn every<F: Future<Output = ()>>(period: Duration, step: impl Fn(usize) -> F) -> ! {
    let (mut ticks, mut open, mut turn) = (interval(period), FuturesUnordered::new(), 0);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                open.push(step(turn));
                turn += 1;
            }
            Some(()) = open.next() => {}
        }
    }
}
