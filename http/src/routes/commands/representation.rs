//! JSON representation of commands and deliveries.

use muster_api::ApiTimestamp;
use muster_control::{
    Action, AgentId, Command, CommandHead, Control, Delivery, FailureThreshold, GroupName, NodeName, Offline,
    Permissions, Reason, Resource, RolloutPlan, RolloutState, Scope, Selector, Stage, StopCause, Upgrade,
};
use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};

use crate::response::envelope::Id;

/// Agents, groups and nodes that a caller may read in commands.
#[derive(Clone)]
pub(in crate::routes) struct Sight {
    pub(in crate::routes) agents: Scope,
    pub(in crate::routes) groups: Scope,
    pub(in crate::routes) nodes: Scope,
}

impl Sight {
    pub(in crate::routes) fn of(rights: &Permissions) -> Self {
        let [agents, groups, nodes] =
            [Action::AgentRead, Action::GroupRead, Action::ClusterRead].map(|action| rights.scope(action));
        Self { agents, groups, nodes }
    }
}

/// A command without its deliveries. It counts only deliveries to agents that the caller may read.
pub(in crate::routes) struct Head<'a> {
    command: &'a Command,
    sight: &'a Sight,
    /// Number of deliveries in each stage, by [`Stage::index`].
    counts: [u32; Stage::ALL.len()],
}

impl<'a> Head<'a> {
    /// Returns `None` if the caller may read none of the agents.
    pub(in crate::routes) fn of(command: &'a Command, control: &Control, sight: &'a Sight) -> Option<Self> {
        let scope = &sight.agents;
        if scope.has_all_agents() {
            return Some(Self { command, sight, counts: Stage::ALL.map(|stage| command.count(stage)) });
        }
        let mut counts = [0; Stage::ALL.len()];
        let readable = command.deliveries.iter().filter(|(agent, _)| is_readable(control, scope, **agent));
        readable.for_each(|(_, delivery)| counts[delivery.stage.index()] += 1);
        counts.iter().any(|count| *count > 0).then_some(Self { command, sight, counts })
    }

    /// Returns the state of the command as one word.
    fn state(&self) -> &'static str {
        match self.command.head.course {
            RolloutState::Stopped(_) => "stopped",
            _ if self.command.is_finished() => "finished",
            RolloutState::Paused => "paused",
            RolloutState::Running => "running",
        }
    }

    /// Returns the number of deliveries in the selected stages.
    pub(in crate::routes) fn count(&self, is_wanted: impl Fn(Stage) -> bool) -> usize {
        let wanted = Stage::ALL.into_iter().filter(|stage| is_wanted(*stage));
        wanted.map(|stage| self.counts[stage.index()] as usize).sum()
    }
}

/// Returns the user that requested the command, or the analysis daemon that wrote it. Callers without the permission for
/// its node do not see which one.
pub(in crate::routes) fn issuer<'a>(command: &'a Command, sight: &Sight) -> Option<&'a str> {
    let issuer = command.head.issuer.as_ref()?.as_str();
    let daemon = issuer.split_once('@').filter(|_| command.head.triggered.is_some());
    let is_hidden = daemon
        .and_then(|(_, node)| node.parse::<NodeName>().ok())
        .is_some_and(|node| !sight.nodes.allows(Resource::Node(&node)));
    Some(daemon.filter(|_| is_hidden).map_or(issuer, |(daemon, _)| daemon))
}

/// Checks whether the caller may read the agent. The agent may have been removed since the command.
pub(in crate::routes) fn is_readable(control: &Control, scope: &Scope, agent: AgentId) -> bool {
    let gone = Resource::Agent(agent, &[]);
    scope.allows(control.agents().get(agent).map_or(gone, |agent| agent.as_resource()))
}

impl Serialize for Head<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let head = &self.command.head;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("id", &head.id.get())?;
        map.serialize_entry("kind", head.kind.as_str())?;
        if let Some(response) = &head.active_response {
            // Callers that may list commands do not see the arguments of the program.
            map.serialize_entry("active_response", response.command.as_str())?;
        }
        match head.upgrade.as_deref() {
            Some(Upgrade::Release(release)) => map.serialize_entry("version", release.version.as_str())?,
            Some(Upgrade::File(file)) => map.serialize_entry("package", file.name.as_str())?,
            None => {}
        }
        map.serialize_entry("selector", &Selected(head, self.sight))?;
        map.serialize_entry("issuer", &issuer(self.command, self.sight))?;
        map.serialize_entry("issued_at", &ApiTimestamp::millis(head.issued_at))?;
        map.serialize_entry("send_before", &ApiTimestamp::millis(head.send_before))?;
        map.serialize_entry("revision", &head.revision.get())?;
        map.serialize_entry("state", self.state())?;
        if let RolloutState::Stopped(cause) = head.course {
            map.serialize_entry("stopped_by", cause_word(cause))?;
        }
        map.serialize_entry("finished", &self.command.is_finished())?;
        if let Some(rollout) = &head.rollout {
            map.serialize_entry("rollout", &Planned(&rollout.plan))?;
            map.serialize_entry("in_flight", &self.count(Stage::is_in_flight))?;
            map.serialize_entry("failures", &self.count(Stage::is_failure))?;
        }
        map.serialize_entry("deliveries", &self.count(|_| true))?;
        map.serialize_entry("stages", &Stages(&self.counts))?;
        map.end()
    }
}

/// Number of deliveries in each stage.
struct Stages<'a>(&'a [u32; Stage::ALL.len()]);

impl Serialize for Stages<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(Stage::ALL.iter().map(|stage| (stage.as_str(), self.0[stage.index()])))
    }
}

/// Rollout plan, with the field names of the request. The deadline is in `send_before`.
struct Planned<'a>(&'a RolloutPlan);

impl Serialize for Planned<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let RolloutPlan { max_in_flight, stop_after, canaries, not_before, deadline: _, offline } = *self.0;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("max_in_flight", &max_in_flight)?;
        match stop_after {
            None => map.serialize_entry("stop_after_failures", &())?,
            Some(FailureThreshold::Count(count)) => map.serialize_entry("stop_after_failures", &count)?,
            Some(FailureThreshold::Percent(percent)) => {
                map.serialize_entry("stop_after_failures", &format_args!("{percent}%"))?;
            }
        }
        map.serialize_entry("canary", &canaries)?;
        map.serialize_entry("not_before", &not_before.map(ApiTimestamp::millis))?;
        let offline = match offline {
            Offline::Fail => "fail",
            Offline::Wait => "wait",
        };
        map.serialize_entry("offline", offline)?;
        map.end()
    }
}

/// Selector of a command. A list of agents is shown as its length, because the deliveries contain the agents. Groups
/// and nodes that the caller may not read are left out.
struct Selected<'a>(&'a CommandHead, &'a Sight);

impl Selected<'_> {
    fn group(&self, name: &GroupName) -> bool {
        self.1.groups.allows(Resource::Group(name))
    }

    fn node(&self, name: &NodeName) -> bool {
        self.1.nodes.allows(Resource::Node(name))
    }
}

impl Serialize for Selected<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        match &*self.0.selector {
            Selector::All => map.serialize_entry("all", &true)?,
            Selector::Agents(_) => map.serialize_entry("agents", &self.0.listed)?,
            Selector::Among(_) => map.serialize_entry("among", &self.0.listed)?,
            Selector::Group(name) => {
                map.serialize_entry("group", &Some(name).filter(|name| self.group(name)).map(GroupName::as_str))?
            }
            Selector::Node(name) => {
                map.serialize_entry("node", &Some(name).filter(|name| self.node(name)).map(NodeName::as_str))?
            }
            Selector::Groups(names) => {
                let readable = names.iter().filter(|name| self.group(name)).map(GroupName::as_str);
                map.serialize_entry("groups", &readable.collect::<Vec<_>>())?;
            }
            Selector::Nodes(names) => {
                let readable = names.iter().filter(|name| self.node(name)).map(NodeName::as_str);
                map.serialize_entry("nodes", &readable.collect::<Vec<_>>())?;
            }
        }
        map.end()
    }
}

/// State of the delivery to one agent.
pub(in crate::routes) struct Life<'a>(pub(in crate::routes) AgentId, pub(in crate::routes) &'a Delivery);

impl Serialize for Life<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(agent, delivery) = self;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("agent", &Id(*agent))?;
        map.serialize_entry("stage", delivery.stage.as_str())?;
        if let Some(reason) = &delivery.reason {
            map.serialize_entry("reason", word(reason))?;
            if let Reason::Refused(text) | Reason::CameToNothing(text) = reason {
                map.serialize_entry("answer", text.as_str())?;
            }
        }
        if let Some(form) = delivery.form {
            map.serialize_entry("form", form.as_str())?;
        }
        if let Some(reason) = &delivery.fallback_reason {
            map.serialize_entry("fell_back", &FellBack(reason))?;
        }
        if let Some(carrier) = delivery.coalesced_into {
            map.serialize_entry("shares", &carrier.get())?;
        }
        if let Some(epoch) = delivery.epoch {
            map.serialize_entry("epoch", &epoch.get())?;
        }
        if let Some(sent_at) = delivery.sent_at {
            map.serialize_entry("sent_at", &ApiTimestamp::millis(sent_at))?;
        }
        map.serialize_entry("attempts", &delivery.attempts)?;
        map.serialize_entry("since", &ApiTimestamp::millis(delivery.since))?;
        map.serialize_entry("revision", &delivery.revision.get())?;
        map.end()
    }
}

/// Reason why the fallback format was sent.
struct FellBack<'a>(&'a Reason);

impl Serialize for FellBack<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("reason", word(self.0))?;
        if let Reason::Refused(text) = self.0 {
            map.serialize_entry("answer", text.as_str())?;
        }
        map.end()
    }
}

const fn word(reason: &Reason) -> &'static str {
    match reason {
        Reason::Started => "started",
        Reason::ShutdownThenStartup => "shutdown_then_startup",
        Reason::NewProcess => "new_process",
        Reason::Reconnected => "reconnected",
        Reason::Refused(_) => "refused",
        Reason::Unwritten => "unwritten",
        Reason::NoEvidence => "no_evidence",
        Reason::NotSentInTime => "not_sent_in_time",
        Reason::AgentRemoved => "agent_removed",
        Reason::NoAnswerExpected => "no_answer_expected",
        Reason::NotConnected => "not_connected",
        Reason::Stopped(cause) => cause_word(*cause),
        Reason::PackageOnItsWay => "package_on_its_way",
        Reason::Upgraded => "upgraded",
        Reason::CameToNothing(_) => "came_to_nothing",
        Reason::NotReceived => "not_received",
    }
}

/// Returns the word for the cause that stopped a command, and with it the unsent deliveries.
const fn cause_word(cause: StopCause) -> &'static str {
    match cause {
        StopCause::Failures => "too_many_failures",
        StopCause::Canary => "canary_failed",
        StopCause::Cancelled => "cancelled",
    }
}
