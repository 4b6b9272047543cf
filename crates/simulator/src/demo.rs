//! The mixed fleet of `muster dev --agents`: several systems and versions, groups, labels and events.

mod machine;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures_util::{StreamExt, TryStreamExt, stream};
use muster_wazuh::v4::ClientKeyLine;

use crate::agent::Member;
use crate::command::limits::allow_agents;
use crate::config::{AgentConfig, AgentTimings, EventLoad};
use crate::enroll::Enroller;
use crate::fleet::Fleet;
use crate::fleet::spec::loopback_source;
use machine::{Machine, PERIOD};

/// Number of agents that enroll at the same time.
const PARALLEL: usize = 64;

/// Largest fleet that enrolls one agent after the other, so that its ids are those in the manual.
const ORDERED_FLEET: usize = 100;

/// Number of agents that start per second.
const STARTS_PER_SECOND: u32 = 1_000;

/// Number of agents whose keepalives and events a small machine handles easily. Larger fleets send them less often.
const SMALL_FLEET: usize = 2_000;

/// Interval between two events of one agent of a small fleet.
const EVENT_INTERVAL: Duration = Duration::from_secs(10);

/// Time that an agent needs for a restart or a reload.
const RESTART_TIME: Duration = Duration::from_secs(2);

/// Size and servers of a mixed fleet on loopback. Each list has one `host:port` for each node.
#[derive(Clone, Debug)]
pub struct DemoFleet {
    /// Number of agents.
    pub agents: usize,
    /// Secure channels.
    pub channels: Vec<String>,
    /// Enrollment ports, which need no password.
    pub enrollment: Vec<String>,
}

impl DemoFleet {
    /// Groups that must exist before the agents enroll.
    pub const GROUPS: [&str; 5] = machine::GROUPS;

    /// Raises the limit of open files as far as the agents need it.
    ///
    /// # Errors
    /// Fails if the system does not allow it. The error explains how to raise the limit.
    pub fn reserve_files(&self) -> anyhow::Result<()> {
        allow_agents(self.agents)
    }

    /// Returns the identities of all agents, in their order. Agents that `known` lacks enroll. Its keys are names.
    ///
    /// # Errors
    /// Fails if an agent cannot enroll.
    pub async fn enroll(&self, known: &HashMap<String, ClientKeyLine>) -> anyhow::Result<Vec<ClientKeyLine>> {
        let enroller = &Enroller::new(self.enrollment.clone());
        let identity = |number: usize| async move {
            let Machine { name, groups, release, .. } = Machine::new(number);
            if let Some(identity) = known.get(&name) {
                return Ok(identity.clone());
            }
            let enroller = enroller.clone().with_releases(vec![release]).with_groups(Some(groups.to_owned()));
            enroller.enroll(&name, number).await.with_context(|| format!("cannot enroll {name}"))
        };
        let parallel = if self.agents <= ORDERED_FLEET { 1 } else { PARALLEL };
        stream::iter(0..self.agents).map(identity).buffered(parallel).try_collect().await
    }

    /// Starts the agents with the identities of [`DemoFleet::enroll`].
    pub fn launch(&self, identities: Vec<ClientKeyLine>) -> Fleet {
        let mut configs: HashMap<usize, Arc<AgentConfig>> = HashMap::new();
        Fleet::of(identities.into_iter().enumerate().map(|(number, identity)| {
            let config = configs.entry(number % PERIOD);
            let config = config.or_insert_with(|| Arc::new(self.config(Machine::new(number)))).clone();
            Member {
                from: loopback_source(number),
                delay: Duration::from_secs(number as u64) / STARTS_PER_SECOND,
                seed: number as u64,
                // The number alone would put all machines of a site on one node.
                ..Member::new(config, identity, (number + number / 3) % self.channels.len())
            }
        }))
    }

    fn config(&self, machine: Machine) -> AgentConfig {
        let slower = u32::try_from(self.agents.div_ceil(SMALL_FLEET)).unwrap_or(u32::MAX).max(1);
        let tuned = AgentTimings::tuned();
        let notify = (tuned.notify * slower).min(AgentTimings::real().notify);
        AgentConfig {
            timings: AgentTimings {
                notify,
                gap: RESTART_TIME,
                settle: RESTART_TIME,
                reload: RESTART_TIME,
                upgrade_wait: RESTART_TIME,
                ..tuned
            },
            release: machine.release,
            system: machine.system.into(),
            labels: machine.labels,
            events: Some(EventLoad { every: EVENT_INTERVAL * slower, bytes: 300 }),
            ..AgentConfig::new(self.channels.clone())
        }
    }
}
