//! `GET /v1/problems`: conditions that need the attention of an operator.

mod certificates;
mod flapping;
mod open_enrollment;
mod outstanding_files;

use std::sync::Arc;

use axum::extract::State;
use muster_api::problems::{ClusterProblem, ProblemKind, Problems, Severity};
use muster_control::{Agent, Command, Control, FilePath, NodeId, Resource, RolloutState, Stage, StopCause, Timestamp};
use muster_raft::{Member, Status, View};

use crate::agent_index::{Content, IndexCache, may_be_troubled};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::{Overflow, Page};
use crate::request::params::{FromQuery, Params};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::agents::retention::is_visible;
use crate::routes::commands::representation::ReadableCommand;
use crate::routes::groups::agent_conf;
use crate::routes::groups::configuration_check::findings;
use crate::routes::read_scopes::ReadScopes;

/// Largest number of flapping agents that the list names.
const NAMED_AGENTS: usize = 5;

pub(super) struct ProblemsParams(Page);

impl FromQuery for ProblemsParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Page::take(query, Overflow::Empty).map(Self)
    }
}

/// Lists the problems, the most serious first. Within a severity, those that can concern many agents come last.
pub(super) async fn problems(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(ProblemsParams(page)): Params<ProblemsParams>,
) -> Result<ApiResponse<Problems>, Problem> {
    let scopes = ReadScopes::of(caller.permissions());
    let cost = cost(&caller.view.control);
    let certificate_expiry = app.config().certificate_expiry;
    let Status { restored, members, .. } = app.replica().status();
    let index = app.index_for_scan(cost);
    app.scan(caller.view, cost, move |view: &View| {
        let control = &*view.control;
        let agents = troubled_agents(control, &scopes, index.as_deref());
        let found = restored_nodes(control, &scopes, &restored)
            .chain(lost_nodes(control, &scopes, &restored, &members))
            .chain(certificates::expiring(control, &scopes, certificate_expiry))
            .chain(open_enrollment::open_enrollment(control, &scopes))
            .chain(manager_interfaces(control, &scopes))
            .chain(rejected_files(control, &scopes))
            .chain(stopped_commands(control, &scopes))
            .chain(paused_policies(control, &scopes))
            .chain(refused_files(control, &agents))
            .chain(outstanding_files::outstanding_files(control, &scopes, index.as_deref()))
            .chain(key_conflicts(control, &agents))
            .chain(flapping_agents(control, &agents));
        let mut found: Vec<ClusterProblem> = found.collect();
        found.sort_by(|one, other| one.severity.cmp(&other.severity));
        let total = found.len();
        let problems = page.of(found.into_iter()).collect();
        ApiResponse::new(view.index, &Problems { problems, total, index: view.index.get() })
    })
    .await
}

/// Returns the cost of the request, as a number of agents for [`App::scan`]. It parses each `agent.conf`.
fn cost(control: &Control) -> usize {
    let path = FilePath::agent_conf();
    let files = control.groups().filter_map(|group| control.files().get(&group.name, &path));
    let bytes = files.map(|file| file.content.len()).sum();
    control
        .agents()
        .len()
        .saturating_add(agent_conf::cost(bytes))
        .saturating_add(App::bytes_cost(control.unsummed_bytes()))
}

/// Returns the nodes whose data directory is an older copy.
fn restored_nodes<'a>(
    control: &'a Control,
    scopes: &'a ReadScopes,
    restored: &'a [NodeId],
) -> impl Iterator<Item = ClusterProblem> + 'a {
    let nodes = restored.iter().filter_map(|node| control.node(*node));
    nodes.filter(|node| scopes.nodes.allows(Resource::Node(&node.name))).map(|node| {
        let detail = format!(
            "The data directory of node {} was restored from an older copy, so the node counts in no majority. Start a new node with cluster.join = true, then run: muster cluster replace --old {} --new ID --peer-address HOST:PORT",
            node.name, node.id
        );
        ClusterProblem { node: Some(node.name.to_string()), ..ClusterProblem::new(ProblemKind::RestoredNode, Severity::Critical, node.lease_changed_at, detail) }
    })
}

/// Returns the other nodes without a lease: they are stopped, or the others cannot reach them.
fn lost_nodes<'a>(
    control: &'a Control,
    scopes: &'a ReadScopes,
    restored: &'a [NodeId],
    members: &'a [Member],
) -> impl Iterator<Item = ClusterProblem> + 'a {
    let lost = control.nodes().filter(|node| node.lease_until.is_none() && !restored.contains(&node.id));
    lost.filter(|node| scopes.nodes.allows(Resource::Node(&node.name))).map(|node| {
        let (severity, advice) = if members.iter().any(|member| member.node_id == node.id && !member.is_voter) {
            (Severity::Warning, "It has no vote, so this costs no fault tolerance. If it does not return, remove it: muster cluster remove.")
        } else {
            (Severity::Critical, "If its disk is lost, replace it: muster cluster replace.")
        };
        let detail = format!(
            "Node {} does not run, or the other nodes cannot reach it. Start it, or check its network. {advice}",
            node.name
        );
        ClusterProblem { node: Some(node.name.to_string()), ..ClusterProblem::new(ProblemKind::LostNode, severity, node.lease_changed_at, detail) }
    })
}

/// Returns the faults that running nodes have reported of their interfaces to a Wazuh manager.
fn manager_interfaces<'a>(control: &'a Control, scopes: &'a ReadScopes) -> impl Iterator<Item = ClusterProblem> + 'a {
    let running = control.nodes().filter(|node| node.lease_until.is_some());
    running.filter(|node| scopes.nodes.allows(Resource::Node(&node.name))).flat_map(|node| {
        let faults = control.notifications().node(node.id).and_then(|facts| facts.faults.as_deref());
        faults.unwrap_or_default().iter().map(|fault| ClusterProblem {
            node: Some(node.name.to_string()),
            interface: Some(fault.interface.to_string()),
            ..ClusterProblem::new(
                ProblemKind::ManagerInterface,
                Severity::Critical,
                fault.since,
                format!("Node {}: {}", node.name, fault.detail),
            )
        })
    })
}

/// Returns the groups whose `agent.conf` agents reject. Their members keep their old settings.
fn rejected_files<'a>(control: &'a Control, scopes: &'a ReadScopes) -> impl Iterator<Item = ClusterProblem> + 'a {
    let path = FilePath::agent_conf();
    let readable = control.groups().filter(|group| scopes.groups.allows(Resource::Group(&group.name)));
    readable.filter_map(move |group| {
        let file = control.files().get(&group.name, &path)?;
        let error = findings(&file.content).into_iter().find(|finding| finding.is_fatal)?;
        let detail =
            format!("Agents reject agent.conf of group {}: line {}, {}", group.name, error.line, error.message);
        Some(ClusterProblem {
            group: Some(group.name.to_string()),
            ..ClusterProblem::new(ProblemKind::RejectedFile, Severity::Warning, group.files_changed_at, detail)
        })
    })
}

/// Returns the commands that failures have stopped since yesterday.
fn stopped_commands<'a>(control: &'a Control, scopes: &'a ReadScopes) -> impl Iterator<Item = ClusterProblem> + 'a {
    let stopped = control.commands().rev().filter(move |command| command.was_stopped_recently(control.clock()));
    stopped.filter_map(move |command| {
        let head = &command.head;
        let cause = match head.state {
            RolloutState::Stopped(StopCause::Failures) => "too many agents failed",
            RolloutState::Stopped(StopCause::Canary) => "a canary agent failed",
            _ => return None,
        };
        ReadableCommand::of(command, control, scopes)?; // The caller may read at least one of the agents.
        let detail =
            format!("Command {} ({}) stopped, because {cause}.", head.id, head.kind.as_str().replace('_', " "));
        Some(ClusterProblem {
            command: Some(head.id.get()),
            ..ClusterProblem::new(ProblemKind::StoppedCommand, Severity::Warning, stopped_at(command), detail)
        })
    })
}

/// Returns when a command stopped. Its unsent deliveries were cancelled then. Without any, its last failure counts.
fn stopped_at(command: &Command) -> Option<Timestamp> {
    let deliveries = || command.deliveries.values();
    let cancelled = deliveries().find(|delivery| delivery.stage == Stage::Cancelled).map(|delivery| delivery.since);
    cancelled
        .or_else(|| deliveries().filter(|delivery| delivery.stage.is_failure()).map(|delivery| delivery.since).max())
}

/// Returns the agents that may have a problem and that the caller may read, in order of their ids.
fn troubled_agents<'a>(control: &'a Control, scopes: &ReadScopes, index: Option<&IndexCache>) -> Vec<&'a Agent> {
    let agents = control.agents();
    let mut troubled: Vec<&Agent> = match index.and_then(|index| index.get(control, Content::Classes)) {
        Some(index) => index.troubled().filter_map(|id| agents.get(id)).map(|agent| &**agent).collect(),
        None => agents.iter().map(|agent| &**agent).filter(|agent| may_be_troubled(agent)).collect(),
    };
    troubled.retain(|agent| scopes.agents.allows(agent.as_resource()));
    troubled
}

/// Returns the agents that refused their group files. They are one problem, because it usually concerns a whole group.
fn refused_files(control: &Control, agents: &[&Agent]) -> Option<ClusterProblem> {
    let mut refusing = agents.iter().filter_map(|agent| Some((agent, agent.info.refused()?)));
    let (agent, refused) = refusing.next()?;
    let count = 1 + refusing.count();
    let refusing = agents.iter().filter(|agent| agent.info.refused().is_some());
    let since = refusing.filter_map(|agent| control.files_due_since(agent).or_else(|| agent.disconnected_at())).min();
    let example = format!("{} refused {}", agent.name, refused.part);
    let detail = format!("Agents that refused their group files: {count}. They keep their old settings. {example}.");
    Some(ClusterProblem {
        agent: Some(agent.id.to_string()),
        count: Some(count),
        ..ClusterProblem::new(ProblemKind::RefusedFiles, Severity::Warning, since, detail)
    })
}

/// Returns the agents whose key another machine uses too.
fn key_conflicts<'a>(control: &'a Control, agents: &'a [&Agent]) -> impl Iterator<Item = ClusterProblem> + 'a {
    agents.iter().filter_map(|agent| {
        let conflict = agent.key_conflict.as_deref().filter(|conflict| conflict.is_current(control.clock()))?;
        let detail =
            format!("The machine at {} uses the key of agent {} too. Enroll it again.", conflict.peer, agent.name);
        Some(ClusterProblem {
            agent: Some(agent.id.to_string()),
            ..ClusterProblem::new(ProblemKind::KeyConflict, Severity::Critical, Some(conflict.since), detail)
        })
    })
}

/// Returns the agents that connect again and again. They are one problem, because many of them usually have one cause.
fn flapping_agents(control: &Control, agents: &[&Agent]) -> Option<ClusterProblem> {
    let agents = flapping::flapping(control, agents.iter().copied());
    let first = agents.first()?;
    let detail = if agents.len() == 1 {
        format!("Agent {} connects again and again. Its ossec.log has the reason.", first.name)
    } else {
        let names: Vec<&str> = agents.iter().take(NAMED_AGENTS).map(|agent| agent.name.as_str()).collect();
        let more = if agents.len() > NAMED_AGENTS { " and others" } else { "" };
        let (count, names) = (agents.len(), names.join(", "));
        format!("{count} agents connect again and again: {names}{more}. Their ossec.log has the reason.")
    };
    let since = agents.iter().filter_map(|agent| agent.history.newest_first().last()).map(|change| change.at).min();
    Some(ClusterProblem {
        agent: Some(first.id.to_string()),
        count: Some(agents.len()),
        ..ClusterProblem::new(ProblemKind::FlappingAgent, Severity::Warning, since, detail)
    })
}

/// Returns the retention policies that wait for a confirmation.
fn paused_policies<'a>(control: &'a Control, scopes: &'a ReadScopes) -> impl Iterator<Item = ClusterProblem> + 'a {
    let paused = control.retention().states().filter(|state| state.paused_since.is_some());
    paused.filter(|state| is_visible(&state.policy, &scopes.agents)).map(|state| {
        let group = state.policy.group.as_ref().map(ToString::to_string);
        let detail = format!(
            "The retention policy for {} is paused: it would remove too many agents, or the cluster was down for a day. Confirm or change it.",
            group.as_deref().unwrap_or("all agents")
        );
        ClusterProblem { group, ..ClusterProblem::new(ProblemKind::PausedRetention, Severity::Warning, state.paused_since, detail) }
    })
}

#[cfg(test)]
mod tests {
    use muster_control::{
        AgentId, AgentInfo, Change, ChangeId, CommandId, CommandKind, EnrollAgent, Entry, FILES_OVERDUE_AFTER,
        FeatureLevel, Generation, IssueCommand, LivenessUpdate, MarkSent, Millis, NodeId, Offline, OpenSession,
        OpenSessions, Permissions, RecordLiveness, RenewLease, RollOut, RolloutPlan, Selector, Send, ShortText,
    };

    use super::*;

    const DAY: Millis = Millis::from_secs(86_400);

    /// State of a cluster with its own clock.
    struct Cluster {
        control: Control,
        now: Timestamp,
        index: IndexCache,
    }

    impl Cluster {
        /// Returns a cluster with two connected agents.
        fn new() -> Self {
            let now = Timestamp::from_secs(1_700_000_000);
            let mut cluster = Self { control: Control::default(), now, index: IndexCache::default() };
            cluster.apply(Change::RaiseLevel(FeatureLevel::NEWEST));
            cluster.start(1, 1);
            for name in ["canary", "next"] {
                cluster.apply(Change::EnrollAgent(EnrollAgent::new(name.parse().unwrap(), "00ff".parse().unwrap())));
            }
            [1, 2].into_iter().for_each(|agent| cluster.connect(agent, (1, 1)));
            cluster
        }

        /// Starts a process of a node. The previous process ends.
        fn start(&mut self, node: u64, generation: u64) {
            self.apply(Change::RenewLease(RenewLease {
                node: NodeId::new(node),
                name: format!("node-{node}").parse().unwrap(),
                generation: Generation::new(generation),
                lease: Millis::from_secs(100_000_000),
                address: ShortText::truncated("127.0.0.1"),
                version: ShortText::truncated("0.1.0"),
                system: None,
                responses: None,
                events: None,
            }));
        }

        /// Connects an agent to this process of a node.
        fn connect(&mut self, agent: u32, (node, generation): (u64, u64)) {
            let session = OpenSession {
                agent: AgentId::new(agent),
                peer: ShortText::truncated("127.0.0.1:40000"),
                version: None,
                was_heard: true,
                resume: None,
                startup_at: Some(self.control.index()),
                counter: None,
            };
            let (node, generation) = (NodeId::new(node), Generation::new(generation));
            self.apply(Change::OpenSessions(OpenSessions { node, generation, sessions: vec![session] }));
        }

        /// Returns the description of the flapping agents.
        fn flapping(&self) -> Option<String> {
            let agents = troubled_agents(&self.control, &ReadScopes::of(&Permissions::default()), Some(&self.index));
            flapping_agents(&self.control, &agents).map(|problem| problem.detail)
        }

        fn apply(&mut self, change: Change) {
            let index = self.control.index().next();
            let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
            self.control.apply(&Entry { index, timestamp: self.now, change_id, fingerprint: 0, change });
        }

        fn pass(&mut self, duration: Millis) {
            self.now = self.now.plus(duration);
            self.apply(Change::Tick);
        }

        /// Returns the stopped commands that the API lists.
        fn stopped(&self) -> Vec<u64> {
            let scopes = ReadScopes::of(&Permissions::default());
            let found = stopped_commands(&self.control, &scopes);
            found.filter_map(|problem| problem.command).collect()
        }
    }

    #[test]
    fn outstanding_files_are_a_problem_after_a_while() {
        let mut cluster = Cluster::new();
        let report = |cluster: &mut Cluster, agent: u32, checksum: &str| {
            let (agent, keepalive_at) = (AgentId::new(agent), Some(cluster.now));
            let epoch = cluster.control.agents().get(agent).unwrap().epoch;
            let info = Some(AgentInfo { merged_sum: Some(ShortText::truncated(checksum)), ..AgentInfo::default() });
            let updates = vec![LivenessUpdate { agent, epoch, keepalive_at, info, withholds: None }];
            cluster.apply(Change::RecordLiveness(RecordLiveness { updates, refused: None }));
        };
        let listed = |cluster: &Cluster| {
            let scopes = ReadScopes::of(&Permissions::default());
            let [scanned, indexed] = [None, Some(&cluster.index)]
                .map(|index| outstanding_files::outstanding_files(&cluster.control, &scopes, index));
            assert_eq!(scanned, indexed);
            scanned.map(|problem| (problem.count, problem.since.map(|since| since.timestamp())))
        };
        let since = cluster.now;
        [1, 2].into_iter().for_each(|agent| report(&mut cluster, agent, "other"));
        cluster.pass(Millis::new(FILES_OVERDUE_AFTER.get() - 1));
        assert_eq!(listed(&cluster), None);
        cluster.pass(Millis::new(1));
        assert_eq!(listed(&cluster), Some((Some(2), Some(since))));
        let groups = &cluster.control.agents().get(AgentId::new(1)).unwrap().groups;
        let checksum = cluster.control.bundle(groups).unwrap().checksum();
        report(&mut cluster, 1, checksum.as_str());
        assert_eq!(listed(&cluster), Some((Some(1), Some(since))));
    }

    #[test]
    fn flapping_agents_are_one_problem() {
        let mut cluster = Cluster::new();
        assert_eq!(cluster.flapping(), None);
        (0..8).for_each(|_| cluster.connect(1, (1, 1)));
        assert!(cluster.flapping().unwrap().starts_with("Agent canary connects again and again."));
        (0..8).for_each(|_| cluster.connect(2, (1, 1)));
        assert!(cluster.flapping().unwrap().starts_with("2 agents connect again and again: canary, next."));
        cluster.pass(Millis::from_secs(300));
        assert_eq!(cluster.flapping(), None);
    }

    #[test]
    fn a_reconnect_after_a_command_is_not_flapping() {
        let mut cluster = Cluster::new();
        let send_within = Millis::from_secs(60);
        cluster.apply(Change::IssueCommand(IssueCommand::new(CommandKind::Restart, Selector::All, None, send_within)));
        let (agent, command) = (AgentId::new(1), CommandId::new(cluster.control.index().get()));
        let epoch = cluster.control.agents().get(agent).unwrap().epoch;
        let send = Send { agent, epoch, command, attempt: Some(1), heard: None };
        cluster.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
        for agent in [1, 2] {
            (0..8).for_each(|_| cluster.connect(agent, (1, 1)));
        }
        assert!(cluster.flapping().unwrap().starts_with("Agent next "), "only the other agent got the command");
        [DAY, DAY, Millis::from_secs(1)].into_iter().for_each(|duration| cluster.pass(duration));
        (0..8).for_each(|_| cluster.connect(1, (1, 1)));
        assert!(cluster.flapping().unwrap().starts_with("Agent canary "), "the command has ended");
    }

    #[test]
    fn a_reconnect_caused_by_a_node_is_not_flapping() {
        let mut cluster = Cluster::new();
        cluster.start(1, 2);
        (0..7).for_each(|_| cluster.connect(1, (1, 2)));
        assert_eq!(cluster.flapping(), None, "the agent lost its node");
        cluster.connect(1, (1, 2));
        assert!(cluster.flapping().is_some(), "the agent connected 8 times since");

        cluster.pass(DAY);
        cluster.start(2, 1);
        let move_around =
            |cluster: &mut Cluster| (0..8).for_each(|round| cluster.connect(1, (1 + round % 2, 2 - round % 2)));
        move_around(&mut cluster);
        assert_eq!(cluster.flapping(), None, "a node has just started");
        cluster.pass(DAY);
        move_around(&mut cluster);
        assert!(cluster.flapping().is_some(), "no node moves agents");
    }

    #[test]
    fn a_stopped_rollout_is_listed_for_a_day_after_its_stop() {
        let mut cluster = Cluster::new();
        let begin = cluster.now.plus(DAY).plus(DAY);
        let plan = RolloutPlan {
            max_in_flight: None,
            stop_after: None,
            canaries: 1,
            not_before: Some(begin),
            deadline: begin.plus(DAY),
            offline: Offline::Fail,
        };
        let order = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::new(0));
        cluster.apply(Change::RollOut(RollOut { issue: order, plan }));
        let command = CommandId::new(cluster.control.index().get());
        cluster.pass(DAY);
        cluster.pass(DAY);
        let agent = AgentId::new(1);
        let epoch = cluster.control.agents().get(agent).unwrap().epoch;
        let send = Send { agent, epoch, command, attempt: Some(1), heard: None };
        cluster.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
        assert!(cluster.stopped().is_empty());
        cluster.pass(Millis::from_secs(180)); // the canary proves nothing in time
        assert_eq!(cluster.stopped(), [command.get()]);
        cluster.pass(DAY);
        assert!(cluster.stopped().is_empty());
    }
}
