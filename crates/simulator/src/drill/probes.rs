//! Uses each service at a steady rate during a fault, to measure its interruption.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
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

/// The probes of one fault.
pub(super) struct Probes<'a, 'run> {
    drill: &'a Drill<'run>,
    agents: &'a Agents,
    victim: &'a Node,
    /// Attempts in the order in which they were sent. Those that met a rate limit are `None`.
    attempts: RefCell<BTreeMap<Subject, Vec<Option<Attempt>>>>,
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
        Self { drill, agents, victim, attempts: RefCell::default(), acks: RefCell::default() }
    }

    /// Probes while it is polled. Requests overlap, so that a request to a silent node delays no other.
    pub(super) async fn run(&self) -> Infallible {
        let (drill, api, pace) = (self.drill, self.drill.api, self.drill.target.product.pace());
        let remaining = self.agents.route.iter().filter(|address| address.node.as_ref() != Some(&self.victim.name));
        let servers = &drill.enrollment_servers(remaining);
        let mut probes = vec![
            every(ACK_INTERVAL, async |_| self.count_acks()).boxed_local(),
            every(pace, move |turn| self.write(None, api.url(turn), turn + 1)).boxed_local(),
            every(pace * 2, move |turn| self.enroll(None, &servers[turn % servers.len()])).boxed_local(),
        ];
        if api.has_password() {
            probes.push(every(pace * 2, |turn| self.log_in(turn)).boxed_local());
        }
        for (address, _) in &self.agents.pinned {
            if let Some(url) = &address.api {
                probes.push(every(pace * 2, move |turn| self.write(Some(address), url.clone(), turn)).boxed_local());
            }
            if let Some(server) = &address.enrollment {
                probes.push(every(pace * 2, move |_| self.enroll(Some(address), server)).boxed_local());
            }
        }
        select_all(probes).await.0
    }

    async fn write(&self, address: Option<&Address>, url: String, reader: usize) {
        if let Some(group) = self.attempt(Service::Writes, address, self.drill.write(&url), is_rate_limit).await {
            self.drill.read_back(&self.drill.api.url(reader), &group).await;
        }
    }

    async fn enroll(&self, address: Option<&Address>, server: &str) {
        let group = self.drill.run.to_string();
        self.attempt(Service::Enrollment, address, self.drill.enroll(server, &group), |_| false).await;
    }

    async fn log_in(&self, turn: usize) {
        let api = self.drill.api;
        self.attempt(Service::Logins, None, api.log_in(&api.url(turn)), is_rate_limit).await;
    }

    async fn attempt<T, E>(
        &self,
        service: Service,
        address: Option<&Address>,
        request: impl Future<Output = Result<T, E>>,
        is_ignored: fn(&E) -> bool,
    ) -> Option<T> {
        let (subject, sent) = ((service, address.map(Address::to_string)), self.drill.clock.now());
        let index = self.attempts.borrow().get(&subject).map_or(0, Vec::len);
        self.attempts.borrow_mut().entry(subject.clone()).or_default().push(Some(Attempt { sent, succeeded: None }));
        let result = request.await;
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
    /// down. Agents that a drained node still serves have not found another node.
    pub(super) fn outages(&self, down: Duration, is_drained: bool) -> Vec<Outage> {
        let (now, listed, acks) = (self.drill.clock.now(), self.drill.listed.borrow(), self.acks.borrow());
        let outage = |(service, address): Subject, wait, resumed| {
            let limit_seconds = self.drill.args.limit(service).as_secs_f64();
            Outage { service, address, seconds: seconds(wait), limit_seconds, resumed }
        };
        let mut outages = Vec::new();
        for (subject, attempts) in self.attempts.borrow().iter() {
            let attempts: Vec<Attempt> = attempts.iter().flatten().copied().collect();
            let successes = attempts.iter().filter(|attempt| attempt.sent >= down && attempt.succeeded.is_some());
            outages.push(outage(subject.clone(), longest_wait(&attempts, now), successes.count() >= 2));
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
        outages.sort_by_key(|outage| (outage.address.clone(), outage.service));
        outages
    }
}

fn is_rate_limit(error: &RequestError) -> bool {
    error.status == Some(429)
}
