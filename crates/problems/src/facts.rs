//! The input of a search for problems.

use std::cell::OnceCell;

use muster_control::{
    Agent, AgentId, Control, FaultCause, HostFacts, Node, NodeFacts, NodeFault, NodeHealth, NodeId, Resource, Timestamp,
};

use crate::candidates::{Candidates, may_be_troubled};
use crate::limits::Limits;
use crate::reader::Reader;

/// A member of the cluster, as the searching node knows it.
#[derive(Clone, Debug, Default)]
pub struct Member {
    /// Its id.
    pub node: NodeId,
    /// Whether it has a vote.
    pub is_voter: bool,
    /// Whether its data directory is an older copy.
    pub is_restored: bool,
    /// Its health verdict.
    pub health: NodeHealth,
}

/// The state, the facts that it does not contain, and the limits.
#[derive(Debug)]
pub struct Facts<'a> {
    /// The state.
    pub control: &'a Control,
    /// Members in the order of their ids.
    pub members: &'a [Member],
    /// The limits.
    pub limits: &'a Limits,
    /// Cluster time.
    pub now: Timestamp,
    /// Whether single sign-on is configured.
    pub has_single_sign_on: bool,
    /// Whether the searching node reaches no leader, so that its state may be outdated.
    pub lacks_quorum: bool,
    /// For whom the search is.
    pub reader: Reader,
    /// Agents that the search has to read.
    pub candidates: Candidates,
    troubled: OnceCell<Vec<&'a Agent>>,
}

impl<'a> Facts<'a> {
    /// Returns the facts for a reader of everything, without single sign-on and without an index.
    pub fn new(control: &'a Control, members: &'a [Member], limits: &'a Limits, now: Timestamp) -> Self {
        let (reader, candidates, troubled) = Default::default();
        Self {
            control,
            members,
            limits,
            now,
            has_single_sign_on: false,
            lacks_quorum: false,
            reader,
            candidates,
            troubled,
        }
    }

    pub(crate) fn member(&self, node: NodeId) -> Option<&Member> {
        self.members.iter().find(|member| member.node == node)
    }

    /// Returns the fault with this cause in the verdict of a node.
    pub(crate) fn fault(&self, node: NodeId, cause: &FaultCause) -> Option<&NodeFault> {
        self.member(node)?.health.fault(cause)
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_voter)
    }

    /// Returns the readable nodes.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.control.nodes().filter(|node| self.reader.nodes.allows(Resource::Node(&node.name)))
    }

    /// Returns the readable nodes that have a lease, with what they have reported.
    pub(crate) fn running_nodes(&self) -> impl Iterator<Item = (&Node, &NodeFacts)> {
        let running = self.nodes().filter(|node| node.lease_until.is_some());
        running.filter_map(|node| Some((node, self.control.notifications().node(node.id)?)))
    }

    /// Returns the readable nodes that have a lease, with what they have reported about their hosts.
    pub(crate) fn running_hosts(&self) -> impl Iterator<Item = (&Node, &HostFacts)> {
        self.running_nodes().filter_map(|(node, reported)| Some((node, reported.host.as_deref()?)))
    }

    /// Returns the agent that is the object of a condition.
    pub(crate) fn agent(&self, object: u64) -> Option<&Agent> {
        self.control.agents().get(AgentId::new(u32::try_from(object).ok()?)).map(|agent| &**agent)
    }

    /// Returns the readable agents that pass a test, among the candidates or among all.
    pub(crate) fn agents(&self, candidates: Option<&[AgentId]>, test: impl Fn(&Agent) -> bool) -> Vec<&'a Agent> {
        let all = self.control.agents();
        let passes = |agent: &&Agent| test(agent) && self.reader.agents.allows(agent.as_resource());
        match candidates {
            Some(ids) => ids.iter().filter_map(|id| all.get(*id)).map(|agent| &**agent).filter(passes).collect(),
            None => all.iter().map(|agent| &**agent).filter(passes).collect(),
        }
    }

    /// Returns the readable agents for which [`may_be_troubled`] holds. All kinds share one search for them.
    pub(crate) fn troubled_agents(&self) -> impl Iterator<Item = &'a Agent> {
        self.troubled.get_or_init(|| self.agents(self.candidates.troubled.as_deref(), may_be_troubled)).iter().copied()
    }
}
