//! Uses each service at a steady rate during a fault, to measure its interruption.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::select_all;

use super::agents::{Agents, TIMINGS};
use super::api::RequestError;
use super::outage::{Attempt, Outage, Service, longest_wait, seconds};
use super::script::{Drill, every};
use super::target::{Address, Node};
use crate::fleet::Fleet;
use crate::stats::Count;

/// Interval at which the acks of the agents are counted.
const ACK_INTERVAL: Duration = Duration::from_millis(100);

/// Time without an ack after which an agent counts as cut off.
const ACK_TIMEOUT: Duration = Duration::from_secs(3);

/// A service, and the shared address through which it is used.
type Subject = (Service, Option<String>);

/// The way of one attempt.
#[derive(Clone, Copy)]
enum Via<'a> {
    /// Directly to a node, whose name may be unknown.
    Node(Option<&'a String>),
    /// Through a floating address or a load balancer.
    Shared(&'a Address),
}

/// The probes of one fault.
pub(super) struct Probes<'a, 'run> {
    drill: &'a Drill<'run>,
    agents: &'a Agents,
    victim: &'a Node,
    /// Attempts in the order in which they were sent. Those that met a rate limit are `None`.
    attempts: RefCell<BTreeMap<Subject, Vec<Option<Attempt>>>>,
    /// For each service of each remaining node: when the last successful attempt was sent.
    served: RefCell<BTreeMap<(String, Service), Duration>>,
    /// Acks by agent id.
    acks: RefCell<BTreeMap<String, Acks>>,
}

/// The acks that one agent has received.
#[derive(Clone, Copy, Default)]
struct Acks {
    count: u64,
    last: Duration,
    longest_gap: Duration,
}

impl<'a, 'run> Probes<'a, 'run> {
    pub(super) fn new(drill: &'a Drill<'run>, agents: &'a Agents, victim: &'a Node) -> Self {
        Self {
            drill,
            agents,
            victim,
            attempts: RefCell::default(),
            served: RefCell::default(),
            acks: RefCell::default(),
        }
    }

    /// Probes while it is polled. Requests overlap, so that a request to a silent node delays no other.
    pub(super) async fn run(&self) -> ! {
        let (drill, api, pace) = (self.drill, self.drill.api, self.drill.target.product.pace());
        let remaining = self.agents.addresses().filter(|address| address.node.as_ref() != Some(&self.victim.name));
        let servers = &drill.enrollment_servers(remaining.clone());
        let via_api = |url: &String| {
            Via::Node(drill.target.nodes.iter().find(|node| node.api.as_ref() == Some(url)).map(|node| &node.name))
        };
        let write = move |turn| self.write(via_api(&api.url(turn)), api.url(turn), turn + 1);
        let enroll = move |turn: usize| {
            let server = &servers[turn % servers.len()];
            let address = self.agents.addresses().find(|address| address.enrollment.as_ref() == Some(server));
            self.enroll(Via::Node(address.and_then(|address| address.node.as_ref())), server)
        };
        let mut probes = vec![
            every(ACK_INTERVAL, async |_| self.count_acks()).boxed_local(),
            every(pace, write).boxed_local(),
            every(pace * 2, enroll).boxed_local(),
        ];
        if api.has_password() {
            probes.push(every(pace * 2, move |turn| self.log_in(via_api(&api.url(turn)), api.url(turn))).boxed_local());
        }
        for address in remaining {
            probes.push(every(pace * 2, move |_| self.ping(address)).boxed_local());
        }
        for (address, _) in &self.agents.pinned {
            let via = Via::Shared(address);
            if let Some(url) = &address.api {
                probes.push(every(pace * 2, move |turn| self.write(via, url.clone(), turn)).boxed_local());
            }
            if let Some(server) = &address.enrollment {
                probes.push(every(pace * 2, move |_| self.enroll(via, server)).boxed_local());
            }
        }
        select_all(probes).await.0
    }

    async fn write(&self, via: Via<'_>, url: String, reader: usize) {
        if let Some(group) = self.attempt(Service::Writes, via, self.drill.write(&url), is_rate_limit).await {
            self.drill.read_back(&self.drill.api.url(reader), &group).await;
        }
    }

    async fn enroll(&self, via: Via<'_>, server: &str) {
        let group = self.drill.run.to_string();
        self.attempt(Service::Enrollment, via, self.drill.enroll(server, &group), |_| false).await;
    }

    async fn log_in(&self, via: Via<'_>, url: String) {
        self.attempt(Service::Logins, via, self.drill.api.log_in(&url), is_rate_limit).await;
    }

    /// Checks the agent port of one node. The agents themselves would only go on to another node.
    async fn ping(&self, address: &Address) {
        _ = self.at_node(Service::Agents, address.node.as_ref(), self.drill.target.ping(address)).await;
    }

    /// Sends a request, and records whether a remaining node has served it.
    async fn at_node<T, E>(
        &self,
        service: Service,
        node: Option<&String>,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let Some(node) = node.filter(|node| **node != self.victim.name) else { return request.await };
        let (key, sent) = ((node.clone(), service), self.drill.clock.now());
        self.served.borrow_mut().entry(key.clone()).or_default();
        let response = request.await?;
        self.served.borrow_mut().entry(key).and_modify(|last| *last = sent.max(*last));
        Ok(response)
    }

    async fn attempt<T, E>(
        &self,
        service: Service,
        via: Via<'_>,
        request: impl Future<Output = Result<T, E>>,
        is_ignored: fn(&E) -> bool,
    ) -> Option<T> {
        let (node, address) = match via {
            Via::Node(node) => (node, None),
            Via::Shared(address) => (None, Some(address.to_string())),
        };
        let (subject, sent) = ((service, address), self.drill.clock.now());
        let index = self.attempts.borrow().get(&subject).map_or(0, Vec::len);
        self.attempts.borrow_mut().entry(subject.clone()).or_default().push(Some(Attempt { sent, succeeded: None }));
        let result = self.at_node(service, node, request).await;
        let attempt = Attempt { sent, succeeded: result.is_ok().then(|| self.drill.clock.now()) };
        self.attempts.borrow_mut().entry(subject).or_default()[index] =
            (!result.as_ref().is_err_and(is_ignored)).then_some(attempt);
        result.ok()
    }

    fn count_acks(&self) {
        let (now, mut all) = (self.drill.clock.now(), self.acks.borrow_mut());
        for agent in self.agents.all() {
            let count = agent.stats().get(Count::Acks);
            let acks = all.entry(agent.identity().id.clone()).or_insert(Acks { count, last: now, ..Acks::default() });
            acks.longest_gap = acks.longest_gap.max(now - acks.last);
            if count > acks.count {
                (acks.count, acks.last) = (count, now);
            }
        }
    }

    /// Returns the interruptions so far. A service has resumed if it has worked after `down`, when the node was known to be
    /// down. Agents that a drained node still serves have not found another node. A single remaining node is listed only for
    /// a service that it has not provided since then.
    pub(super) fn outages(&self, down: Duration, is_drained: bool) -> Vec<Outage> {
        let (now, listed, acks) = (self.drill.clock.now(), self.drill.listed.borrow(), self.acks.borrow());
        let outage = |(service, address): Subject, wait, resumed| {
            let limit_seconds = self.drill.args.limit(service).as_secs_f64();
            Outage { service, address, node: None, seconds: seconds(wait), limit_seconds, resumed }
        };
        let mut outages = Vec::new();
        for (subject, attempts) in self.attempts.borrow().iter() {
            let attempts: Vec<Attempt> = attempts.iter().flatten().copied().collect();
            let successes = attempts.iter().filter(|attempt| attempt.sent >= down && attempt.succeeded.is_some());
            outages.push(outage(subject.clone(), longest_wait(&attempts, now), successes.count() >= 2));
        }
        for ((node, service), _) in self.served.borrow().iter().filter(|(_, last)| **last < down) {
            outages.push(Outage { node: Some(node.clone()), ..outage((*service, None), now - down, false) });
        }
        let of_fleet = |address: Option<String>, fleet: &Fleet| {
            let (mut gap, mut resumed) = (Duration::ZERO, true);
            for id in fleet.agents().iter().map(|agent| &agent.identity().id) {
                let acks = acks.get(id).copied().unwrap_or_default();
                let stays = is_drained && listed.get(id).is_some_and(|listed| listed.node == self.victim.name);
                gap = gap.max(acks.longest_gap);
                resumed &= acks.last > down && now - acks.last < ACK_TIMEOUT && !stays;
            }
            // Even a connected agent gets an ack only for each keepalive.
            outage((Service::Agents, address), gap.saturating_sub(TIMINGS.notify), resumed)
        };
        outages.push(of_fleet(None, &self.agents.movers));
        outages.extend(self.agents.pinned.iter().map(|(address, fleet)| of_fleet(Some(address.to_string()), fleet)));
        outages.sort_by_key(|outage| (outage.node.clone(), outage.address.clone(), outage.service));
        outages
    }
}

fn is_rate_limit(error: &RequestError) -> bool {
    error.status == Some(429)
}
