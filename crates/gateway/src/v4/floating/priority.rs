//! Decides the VRRP priority of this host for one address. This module does no IO.
//!
//! keepalived gives an address to the host with the highest priority. A host that has it keeps the top priority, so no
//! other host takes it by surprise. When a better host makes an offer, the holder first disconnects its agents, and only
//! then lowers its priority. Otherwise each agent would lose what it writes to its dead connection.

use std::time::Duration;

use muster_control::Fitness;
use tokio::time::Instant;

/// Each [`Fitness`] has a band of this many priorities.
const BAND: u8 = 45;

/// Place in a band of the host to which an address returns.
const HOME: u8 = 42;

/// Difference between the places of the other hosts, so that two of them do not take an address at the same moment.
const STEP: u8 = 6;

/// Priority of a holder that no other host may displace.
const PINNED: u8 = 250;

/// Time in which one more agent must disconnect. So a large fleet gets more time, and a stuck agent none.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Time in which another host takes the address.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(8);

/// Delay of the next attempt if none did, because each attempt disconnects the agents.
const RETRY_DELAY: Duration = Duration::from_secs(300);

/// The claim of a host to an address that it does not have. A better offer is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Offer {
    fitness: Fitness,
    /// Rank among the hosts with this fitness, at most [`HOME`].
    place: u8,
}

impl Offer {
    /// The offer of a host that cannot take the address.
    pub(super) const NONE: Self = Self { fitness: Fitness::Closed, place: 0 };

    /// Returns the offer of a host. `distance` is its place in the order of succession.
    pub(super) fn new(fitness: Fitness, distance: usize, is_home: bool) -> Self {
        let steps = u8::try_from(distance + 1).unwrap_or(u8::MAX);
        let place = if is_home { HOME } else { HOME.saturating_sub(steps.saturating_mul(STEP)) };
        if fitness == Fitness::Closed { Self::NONE } else { Self { fitness, place } }
    }

    /// Returns the offer that another node has published as this priority.
    pub(super) fn from_priority(priority: u8) -> Self {
        let lower = [Fitness::Closed, Fitness::Running, Fitness::Ready, Fitness::Alerting];
        let fitness = lower.get(usize::from(priority / BAND)).copied().unwrap_or(Fitness::Healthy);
        Self { fitness, place: priority % BAND }
    }

    /// Returns the VRRP priority.
    pub(super) fn priority(self) -> u8 {
        self.fitness as u8 * BAND + self.place
    }

    fn is_home(self) -> bool {
        self.place == HOME
    }
}

/// What the node observes about one address.
#[derive(Clone, Copy, Debug)]
pub(super) struct Observed {
    pub(super) is_held: bool,
    /// Number of agents that are connected to the address.
    pub(super) agents: usize,
    /// This node's fitness, without the faults that are still in their grace time.
    pub(super) fitness: Fitness,
    pub(super) own_offer: Offer,
    /// The highest offer of another node.
    pub(super) best_offer: Offer,
}

impl Observed {
    fn has_better_host(&self) -> bool {
        let best = self.best_offer;
        best.fitness > self.fitness || (best.fitness == self.fitness && best.is_home() && !self.own_offer.is_home())
    }
}

/// How far this host is in giving an address away.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Handover {
    #[default]
    None,
    /// This many agents were still connected at this time.
    Disconnecting(Instant, usize),
    /// The priority is low, and another host has to take the address.
    Released(Instant),
    /// No other host has taken it.
    Failed(Instant),
}

impl Handover {
    /// Advances the handover, and returns the priority.
    pub(super) fn advance(&mut self, observed: Observed, now: Instant) -> u8 {
        let is_closed = observed.fitness == Fitness::Closed;
        *self = match *self {
            _ if !observed.is_held || !observed.has_better_host() => Self::None,
            Self::None => Self::Disconnecting(now, observed.agents),
            Self::Disconnecting(_, before) if (1..before).contains(&observed.agents) => {
                Self::Disconnecting(now, observed.agents)
            }
            Self::Disconnecting(since, _) if observed.agents == 0 || now - since >= DISCONNECT_TIMEOUT => {
                Self::Released(now)
            }
            Self::Released(since) if now - since >= TAKEOVER_TIMEOUT && !is_closed => Self::Failed(now),
            Self::Failed(since) if now - since >= RETRY_DELAY || is_closed => Self::None,
            unchanged => unchanged,
        };
        match (*self, observed.fitness) {
            _ if !observed.is_held => observed.own_offer.priority(),
            (Self::Released(_), _) => observed.own_offer.priority(),
            // After a short partition, the holder that has the agents wins.
            (Self::Disconnecting(..), _) | (Self::None, Fitness::Ready | Fitness::Healthy) => {
                PINNED - u8::from(observed.agents == 0)
            }
            // This node may be unable to see a better host, so it only defends the address against its equals.
            (_, fitness) => Offer { fitness, place: BAND - 1 }.priority(),
        }
    }

    /// Returns whether the agents on this address have to wait for the next holder.
    pub(super) fn turns_agents_away(self) -> bool {
        matches!(self, Self::Disconnecting(..) | Self::Released(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offer(fitness: Fitness, distance: usize, is_home: bool) -> u8 {
        Offer::new(fitness, distance, is_home).priority()
    }

    fn holder(fitness: Fitness, best_priority: u8) -> Observed {
        let (own_offer, best_offer) = (Offer::new(fitness, 2, false), Offer::from_priority(best_priority));
        Observed { is_held: true, agents: 1, fitness, own_offer, best_offer }
    }

    #[test]
    fn holder_keeps_the_address_unless_another_host_is_better() {
        let all = [Fitness::Closed, Fitness::Running, Fitness::Ready, Fitness::Alerting, Fitness::Healthy];
        for (own, other) in all.into_iter().flat_map(|own| all.map(|other| (own, other))) {
            let (mut handover, offered) = (Handover::None, offer(other, 0, false));
            assert!(handover.advance(holder(own, offered), Instant::now()) > offered, "{own:?} {other:?}");
            assert_eq!(handover.turns_agents_away(), other > own, "{own:?} {other:?}");
        }
    }

    #[test]
    fn priority_falls_only_after_the_agents_have_disconnected() {
        let (mut handover, now) = (Handover::None, Instant::now());
        let observed = holder(Fitness::Healthy, offer(Fitness::Healthy, 0, true));
        assert_eq!([(); 2].map(|()| handover.advance(observed, now)), [PINNED; 2]);
        assert!(handover.advance(Observed { agents: 0, ..observed }, now) < observed.best_offer.priority());
        assert!(handover.turns_agents_away());
        handover.advance(Observed { is_held: false, ..observed }, now);
        assert_eq!(handover, Handover::None);
    }

    #[test]
    fn agents_return_if_no_host_takes_the_address() {
        let (mut handover, start) = (Handover::None, Instant::now());
        let observed = holder(Fitness::Ready, offer(Fitness::Healthy, 0, false));
        let is_closed_at = |second: &u64| {
            handover.advance(observed, start + Duration::from_secs(*second));
            handover.turns_agents_away()
        };
        assert_eq!(Vec::from_iter((0..300).filter(is_closed_at)), Vec::from_iter(0..10));
    }

    #[test]
    fn handover_ends_with_its_reason() {
        let mut handover = Handover::Released(Instant::now());
        assert_eq!(handover.advance(holder(Fitness::Ready, 0), Instant::now()), PINNED);
        assert!(!handover.turns_agents_away());
    }

    #[test]
    fn of_two_holders_the_one_with_agents_wins() {
        let observed = |has_agents: bool| Observed { agents: has_agents.into(), ..holder(Fitness::Healthy, 0) };
        let [with, without] = [true, false].map(|it| Handover::None.advance(observed(it), Instant::now()));
        assert!(with > without && without > offer(Fitness::Healthy, 0, true));
    }

    #[test]
    fn isolated_holder_yields_to_a_host_with_a_quorum() {
        let priority = Handover::None.advance(holder(Fitness::Alerting, 0), Instant::now());
        assert!(offer(Fitness::Alerting, 0, true) < priority && priority < offer(Fitness::Healthy, 30, false));
    }

    #[test]
    fn holder_waits_while_its_agents_keep_leaving() {
        let (mut handover, mut now) = (Handover::None, Instant::now());
        let priorities = [50_000, 48_000, 9_000, 3, 3].map(|agents| {
            now += DISCONNECT_TIMEOUT;
            handover.advance(Observed { agents, ..holder(Fitness::Closed, offer(Fitness::Healthy, 1, false)) }, now)
        });
        assert_eq!(priorities, [PINNED, PINNED, PINNED, PINNED, 0]);
    }
}
