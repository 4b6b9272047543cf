//! Texts of notifications, in plain words for operators.

use std::fmt::Write as _;

use muster_control::{AgentId, CommandId, ConditionKey, NodeId, NotificationKind, NotificationText, Reason, ShortText};

use crate::conditions::Conditions;
use crate::time_format::iso;

/// Largest number of objects that a notification names.
const MAX_EXAMPLES: usize = 10;

/// Bytes of a MiB.
const MIB: u64 = 1 << 20;

/// Returns the text of a notification about these objects. All of them have a condition of this kind.
pub(crate) fn text_of(
    kind: NotificationKind,
    objects: &[ConditionKey],
    conditions: &Conditions<'_>,
) -> NotificationText {
    let missing = conditions.missing_voters();
    let (count, examples) = if kind == NotificationKind::QuorumAtRisk {
        let missing = missing.as_deref().unwrap_or_default();
        (missing.len(), missing.iter().take(MAX_EXAMPLES).map(|node| node_name(*node, conditions)).collect())
    } else {
        let examples: Vec<String> = objects.iter().take(MAX_EXAMPLES).map(|key| example(*key, conditions)).collect();
        (objects.len(), examples)
    };
    let name = objects.first().map(|key| name(*key, conditions)).unwrap_or_default();
    let has_voter = || objects.iter().any(|key| conditions.voters.iter().any(|voter| voter.node.get() == key.object));
    let is_critical = match kind {
        NotificationKind::QuorumAtRisk => true,
        NotificationKind::LostNode => missing.is_some() && has_voter(),
        _ => false,
    };
    let mut detail = detail(kind).to_owned();
    if kind == NotificationKind::LostNode {
        let waiting: usize = objects.iter().map(|key| conditions.agents_without(NodeId::new(key.object))).sum();
        if waiting > 0 {
            let _ = write!(detail, " Agents that have not connected to another node yet: {waiting}.");
        }
        if is_critical {
            detail.push_str(" If one more node fails, the cluster accepts no changes.");
        } else if !has_voter() {
            detail.push_str(" It has no vote, so this costs no fault tolerance.");
        }
    }
    NotificationText {
        kind,
        is_critical,
        title: ShortText::truncated(&title(kind, count, &name)),
        detail: ShortText::truncated(&detail),
        count: u32::try_from(count).unwrap_or(u32::MAX),
        examples: examples.iter().map(|example| ShortText::truncated(example)).collect(),
    }
}

/// Returns the condition in one sentence. `name` is the name of the only object.
fn title(kind: NotificationKind, count: usize, name: &str) -> String {
    let (one, many) = match kind {
        NotificationKind::LostNode => (format!("Node {name} is lost"), "nodes are lost"),
        NotificationKind::ReturnedNode => (format!("Node {name} is back"), "nodes are back"),
        NotificationKind::QuorumAtRisk => return "The cluster does not survive another failure".to_owned(),
        NotificationKind::LowDiskSpace => {
            (format!("Node {name} has little disk space"), "nodes have little disk space")
        }
        NotificationKind::ExpiringCertificate => {
            (format!("A certificate of node {name} expires soon"), "nodes have certificates that expire soon")
        }
        NotificationKind::StoppedCommand => (format!("Command {name} was stopped"), "commands were stopped"),
        NotificationKind::RolledBackChange => {
            (format!("The change to {name} was rolled back"), "changes were rolled back")
        }
        NotificationKind::SilentAgents => (format!("Agent {name} is silent"), "agents are silent"),
        NotificationKind::RefusedFiles => {
            (format!("Agent {name} refused its group files"), "agents refused their group files")
        }
        NotificationKind::KeyConflict => {
            (format!("Two machines use the key of agent {name}"), "agents have keys that two machines use")
        }
    };
    if count == 1 { one } else { format!("{count} {many}") }
}

/// Returns the effect of a condition, and what to do.
const fn detail(kind: NotificationKind) -> &'static str {
    match kind {
        NotificationKind::LostNode => "It does not run, or the other nodes cannot reach it.",
        NotificationKind::ReturnedNode => "It runs, and the other nodes reach it.",
        NotificationKind::QuorumAtRisk => {
            "If one more node fails, the cluster accepts no changes. These nodes do not run, or are far behind."
        }
        NotificationKind::LowDiskSpace => "Below raft.disk_reserve, a node accepts no changes. Free disk space.",
        NotificationKind::ExpiringCertificate => "Replace the files of the certificate.",
        NotificationKind::StoppedCommand => "Too many agents failed. The remaining agents do not get the command.",
        NotificationKind::RolledBackChange => {
            "Agents did not confirm it. All members of the group get the previous version."
        }
        NotificationKind::SilentAgents => "Nothing was received for longer than the limit of the group.",
        NotificationKind::RefusedFiles => "The old settings stay in use. Correct agent.conf of the group.",
        NotificationKind::KeyConflict => "One of the machines is refused. Enroll it again.",
    }
}

/// Returns the name of an object.
fn name(key: ConditionKey, conditions: &Conditions<'_>) -> String {
    match key.kind {
        NotificationKind::StoppedCommand => {
            let command = conditions.control.command(CommandId::new(key.object));
            let kind = command.map_or("unknown", |command| command.head.kind.as_str());
            format!("{} ({})", key.object, kind.replace('_', " "))
        }
        NotificationKind::RolledBackChange => {
            let command = conditions.control.command(CommandId::new(key.object));
            match command.and_then(|command| command.head.configuration.as_deref()) {
                Some(staged) => {
                    format!("version {} of group {} (command {})", staged.version, staged.group, key.object)
                }
                None => format!("a group (command {})", key.object),
            }
        }
        kind if kind.is_about_agents() => {
            let agent = conditions.control.agents().get(agent_id(key));
            agent.map_or_else(|| agent_id(key).to_string(), |agent| agent.name.to_string())
        }
        _ => node_name(key.object, conditions),
    }
}

fn node_name(id: u64, conditions: &Conditions<'_>) -> String {
    let node = conditions.control.node(NodeId::new(id));
    node.map_or_else(|| format!("with id {id}"), |node| node.name.to_string())
}

fn agent_id(key: ConditionKey) -> AgentId {
    AgentId::new(u32::try_from(key.object).unwrap_or(u32::MAX))
}

/// Returns the first agent for which a staged change failed, with the reason.
fn failed_agent(command: CommandId, conditions: &Conditions<'_>) -> Option<String> {
    let deliveries = &conditions.control.command(command)?.deliveries;
    let (id, delivery) = deliveries.iter().find(|(_, delivery)| delivery.stage.is_failure())?;
    let name = conditions.control.agents().get(*id).map_or_else(|| id.to_string(), |agent| agent.name.to_string());
    Some(match &delivery.reason {
        Some(Reason::FilesRejected(part)) => format!("{name} rejected {part}"),
        Some(Reason::Disappeared) => format!("{name} did not stay connected"),
        _ => format!("{name} did not report the files"),
    })
}

/// Returns the name of an object with a fact that helps to find the cause.
fn example(key: ConditionKey, conditions: &Conditions<'_>) -> String {
    let name = name(key, conditions);
    let agent = conditions.control.agents().get(agent_id(key));
    let node = NodeId::new(key.object);
    let fact = match key.kind {
        NotificationKind::LowDiskSpace => {
            let low = conditions.control.notifications().node(node).and_then(|facts| facts.low_disk);
            low.map(|low| format!("{} MiB free", low.free_bytes / MIB))
        }
        NotificationKind::ExpiringCertificate => {
            let expiring = conditions.expiring(node).map(|fact| format!("{} on {}", fact.name, iso(fact.expires_at)));
            Some(expiring.collect::<Vec<_>>().join(", "))
        }
        NotificationKind::SilentAgents => {
            let last = agent.and_then(|agent| conditions.control.latest_keepalive(agent));
            last.map(|last| format!("last message at {}", iso(last)))
        }
        NotificationKind::RefusedFiles => {
            agent.and_then(|agent| agent.info.refused()).map(|refused| refused.part.to_string())
        }
        NotificationKind::KeyConflict => {
            let conflict = agent.and_then(|agent| agent.key_conflict.as_deref());
            conflict.map(|conflict| format!("{} is refused", conflict.peer))
        }
        NotificationKind::RolledBackChange => failed_agent(CommandId::new(key.object), conditions),
        NotificationKind::LostNode
        | NotificationKind::ReturnedNode
        | NotificationKind::QuorumAtRisk
        | NotificationKind::StoppedCommand => None,
    };
    fact.map_or_else(|| name.clone(), |fact| format!("{name}: {fact}"))
}
