//! Assigns versions, transports, ciphers, addresses and fault profiles to agents. The same seed gives the same result.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use muster_wazuh::v4::{Cipher, ClientKeyLine};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use super::fault_profile::{FaultProfile, Share};
use crate::agent::Member;
use crate::config::{AgentConfig, AgentTimings, EventLoad, Transport};
use crate::enroll::Enroller;
use crate::faults::InjectedFaults;
use crate::https::HttpsNodes;
use crate::release::Release;

/// Number of agents per loopback address, about a third of its ports.
const AGENTS_PER_ADDRESS: usize = 10_000;

/// Time for which a closed connection keeps its port.
const TIME_WAIT: Duration = Duration::from_secs(60);

/// Source address for the second machines of cloned agents, if all servers are on loopback.
const CLONES_FROM: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 1, 1));

/// Settings for the agents of a run.
#[derive(Clone, Debug)]
pub(crate) struct FleetSpec {
    /// Configuration that all agents share.
    pub(crate) base: AgentConfig,
    /// Client that enrolls the agents before they start. `None`: there is none for all of them.
    pub(crate) enroller: Option<Enroller>,
    /// Whether agents leave a failed node quickly.
    pub(crate) is_tuned: bool,
    /// Keepalive interval. `None`: the default of the agent's version.
    pub(crate) notify: Option<Duration>,
    pub(crate) releases: Vec<Release>,
    pub(crate) transports: Vec<Transport>,
    pub(crate) methods: Vec<Cipher>,
    pub(crate) shares: Vec<Share>,
    pub(crate) late: Duration,
    pub(crate) every: Duration,
    /// Events per second of all agents together.
    pub(crate) events: f64,
    pub(crate) event_bytes: usize,
    pub(crate) sources: Vec<IpAddr>,
    pub(crate) ramp: Duration,
    pub(crate) seed: u64,
}

/// Agent of a run, and its fault profile.
#[derive(Clone, Debug)]
pub(crate) struct FleetMember {
    pub(crate) member: Member,
    pub(crate) profile: Option<FaultProfile>,
    /// Whether this agent is the second machine with a key.
    pub(crate) is_clone: bool,
}

impl FleetMember {
    /// Returns whether the agent can keep a session, because no other machine has its key.
    pub(crate) fn stays(&self) -> bool {
        !self.is_clone && self.profile != Some(FaultProfile::Clones)
    }
}

impl FleetSpec {
    /// Returns the settings of all agents, followed by those of the second machines.
    pub(crate) fn assign(&self, identities: Vec<ClientKeyLine>) -> Vec<FleetMember> {
        let count = identities.len();
        let (configs, profiles) = (self.configs(count), self.profiles(count));
        let role = |(index, (identity, profile)): (usize, (ClientKeyLine, Option<FaultProfile>))| FleetMember {
            member: Member {
                config: configs[index % configs.len()].clone(),
                identity,
                first_server: index % self.base.servers.len(),
                faults: profile.map_or_else(InjectedFaults::default, |profile| profile.faults(self.late, self.every)),
                from: self.source(index),
                delay: self.ramp.mul_f64(index as f64 / count as f64),
                seed: self.seed.wrapping_add(index as u64),
            },
            profile,
            is_clone: false,
        };
        let mut roles: Vec<FleetMember> = identities.into_iter().zip(profiles).enumerate().map(role).collect();
        let clones: Vec<FleetMember> = roles
            .iter()
            .filter(|role| role.profile == Some(FaultProfile::Clones))
            .map(|role| self.clone_of(role))
            .collect();
        roles.extend(clones);
        roles
    }

    fn clone_of(&self, role: &FleetMember) -> FleetMember {
        let member = &role.member;
        let from = if self.is_on_loopback() { Some(CLONES_FROM) } else { member.from };
        let member = Member { from, seed: member.seed.wrapping_add(1 << 32), ..member.clone() };
        FleetMember { member, profile: None, is_clone: true }
    }

    /// Returns one configuration for each kind of agent. Agent `i` has the kind `i` modulo their number.
    fn configs(&self, count: usize) -> Vec<Arc<AgentConfig>> {
        let mut configs = Vec::new();
        for method in &self.methods {
            for transport in &self.transports {
                for release in &self.releases {
                    configs.push(Arc::new(AgentConfig {
                        release: *release,
                        transport: *transport,
                        method: *method,
                        timings: self.timings(*release),
                        events: (self.events > 0.0).then(|| EventLoad {
                            every: Duration::from_secs_f64(count as f64 / self.events),
                            bytes: self.event_bytes,
                        }),
                        ..self.base.clone()
                    }));
                }
            }
        }
        configs
    }

    fn timings(&self, release: Release) -> AgentTimings {
        let notify = if self.is_tuned { self.base.timings.notify } else { release.notify_time() };
        AgentTimings { notify: self.notify.unwrap_or(notify), ..self.base.timings }
    }

    /// Returns the fault profile of each agent. Each agent has at most one, and the seed selects the agents.
    fn profiles(&self, count: usize) -> Vec<Option<FaultProfile>> {
        let mut profiles = Vec::with_capacity(count);
        for share in &self.shares {
            let some = (share.percent / 100.0 * count as f64).round() as usize;
            profiles.extend(std::iter::repeat_n(Some(share.profile), some.min(count - profiles.len())));
        }
        profiles.resize(count, None);
        profiles.shuffle(&mut StdRng::seed_from_u64(self.seed));
        profiles
    }

    /// Returns the source address of an agent: one of the configured ones, or on loopback a separate one for every ten
    /// thousand agents.
    fn source(&self, index: usize) -> Option<IpAddr> {
        if !self.sources.is_empty() {
            return Some(self.sources[index % self.sources.len()]);
        }
        loopback_source(index).filter(|_| self.is_on_loopback())
    }

    /// Returns whether all servers have loopback addresses.
    pub(crate) fn is_on_loopback(&self) -> bool {
        self.servers().iter().all(|server| {
            server.parse::<SocketAddr>().is_ok_and(|address| address.is_ipv4() && address.ip().is_loopback())
        })
    }

    /// Returns the addresses that the agents use.
    pub(crate) fn servers(&self) -> Vec<&String> {
        let uses_https = |release: &Release| release.uses_https();
        let channels = self.base.servers.iter().filter(|_| !self.releases.iter().all(uses_https));
        let https = self.base.https.iter().flat_map(HttpsNodes::servers);
        channels.chain(https.filter(|_| self.releases.iter().any(uses_https))).collect()
    }

    /// Returns the number of ports that this number of agents uses. Agents of version 5.0 or later use another port for
    /// each request.
    pub(crate) fn ports(&self, agents: usize) -> usize {
        let per_agent = |release: &Release| {
            let interval = self.timings(*release).notify.as_secs().max(1);
            if release.uses_https() { TIME_WAIT.as_secs().div_ceil(interval) as usize } else { 1 }
        };
        let ports: usize = self.releases.iter().map(per_agent).sum();
        agents * ports.div_ceil(self.releases.len())
    }
}

/// Returns the source address of an agent on loopback. The first ten thousand agents let the system select it.
pub(crate) fn loopback_source(index: usize) -> Option<IpAddr> {
    let last = u8::try_from(index / AGENTS_PER_ADDRESS).ok()?.checked_add(1)?;
    (last > 1).then(|| Ipv4Addr::new(127, 0, 0, last).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn spec() -> FleetSpec {
        FleetSpec {
            base: AgentConfig::new(vec!["127.0.0.1:1514".to_owned(), "127.0.0.1:1524".to_owned()]),
            enroller: None,
            is_tuned: false,
            notify: None,
            releases: Release::REFERENCE_VERSIONS.to_vec(),
            transports: vec![Transport::Tcp, Transport::Udp],
            methods: vec![Cipher::Aes, Cipher::Blowfish],
            shares: vec!["flaps=5".parse().unwrap(), "clones=10".parse().unwrap()],
            late: Duration::from_secs(3),
            every: Duration::from_secs(10),
            events: 500.0,
            event_bytes: 300,
            sources: Vec::new(),
            ramp: Duration::from_secs(10),
            seed: 7,
        }
    }

    fn identities(count: usize) -> Vec<ClientKeyLine> {
        (1..=count).map(|id| format!("{id:03} agent-{id} any 00ff{id}").parse().unwrap()).collect()
    }

    #[test]
    fn versions_transports_and_ciphers_are_spread_evenly() {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for role in spec().assign(identities(200)).iter().filter(|role| !role.is_clone) {
            let config = &role.member.config;
            let kind = format!("{} {:?} {:?}", config.release.version(), config.transport, config.method);
            *counts.entry(kind).or_default() += 1;
            assert_eq!(config.timings.notify, config.release.notify_time());
            assert_eq!(config.events.unwrap().every, Duration::from_millis(400));
        }
        assert_eq!(counts.len(), 20);
        assert!(counts.values().all(|count| *count == 10), "{counts:?}");
    }

    #[test]
    fn shares_are_kept_and_each_clone_has_the_key_of_another_agent() {
        let roles = spec().assign(identities(200));
        let with = |profile| roles.iter().filter(|role| role.profile == Some(profile)).count();
        assert_eq!((with(FaultProfile::Flaps), with(FaultProfile::Clones), roles.len()), (10, 20, 220));
        for clone in roles.iter().filter(|role| role.is_clone) {
            let original = roles.iter().find(|role| role.member.identity == clone.member.identity).unwrap();
            assert_eq!(original.profile, Some(FaultProfile::Clones));
            assert_ne!(original.member.from, clone.member.from);
        }
    }

    #[test]
    fn seed_determines_the_assignment() {
        let profiles = |seed| FleetSpec { seed, ..spec() }.profiles(200);
        assert_eq!(profiles(7), profiles(7));
        assert_ne!(profiles(7), profiles(8));
    }

    #[test]
    fn agents_of_version_5_need_a_port_for_each_request_of_a_minute() {
        let mut spec = FleetSpec { releases: vec![Release::FIRST_HTTPS], ..spec() };
        assert_eq!(spec.ports(100), 600);
        spec.releases = vec![Release::LATEST];
        assert_eq!(spec.ports(100), 100);
    }

    #[test]
    fn loopback_sources_stay_within_the_port_range() {
        let spec = spec();
        let sources: Vec<_> = [0, 9_999, 10_000, 39_999].map(|index| spec.source(index)).into();
        let at = |last| Some(IpAddr::V4(Ipv4Addr::new(127, 0, 0, last)));
        assert_eq!(sources, [None, None, at(2), at(4)]);
        let mut remote = spec.clone();
        remote.base.servers = vec!["192.0.2.1:1514".to_owned()];
        assert_eq!(remote.source(39_999), None);
        remote.sources = vec![[192, 0, 2, 9].into()];
        assert_eq!(remote.source(39_999), Some([192, 0, 2, 9].into()));
    }
}
