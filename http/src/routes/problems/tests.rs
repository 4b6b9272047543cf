use muster_control::{
    AgentId, AgentInfo, Change, ChangeId, CommandId, CommandKind, EnrollAgent, Entry, FILES_OVERDUE_AFTER,
    FeatureLevel, Generation, IssueCommand, LivenessUpdate, LogIndex, MarkSent, Millis, NodeId, Offline, OpenSession,
    OpenSessions, Probe, RecordLiveness, RenewLease, RollOut, RolloutPlan, Selector, Send, ShortText, Timestamp,
};
use muster_problems::Limits;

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
        let mut cluster = Self { control: Control::at_first_level(), now, index: IndexCache::default() };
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
        self.listed("flapping_agent").pop().map(|problem| problem.detail)
    }

    /// Returns the problems of a kind. They must be the same with and without the index.
    fn listed(&self, name: &str) -> Vec<ClusterProblem> {
        let (limits, indexed) = (Limits::default(), candidates(&self.control, &self.index, true).unwrap());
        let [scanned, indexed] = [Candidates::default(), indexed].map(|candidates| {
            let mut facts = Facts::new(&self.control, &[], &limits, self.now);
            facts.candidates = candidates;
            let found = muster_problems::list(&facts).into_iter().filter(|(kind, _)| kind.name == name);
            found.map(|(kind, problem)| to_api(kind, &problem, Installation::Packages, None)).collect::<Vec<_>>()
        });
        assert_eq!(scanned, indexed);
        scanned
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
        self.listed("stopped_command").iter().filter_map(|problem| problem.command).collect()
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
        cluster
            .listed("outstanding_files")
            .pop()
            .map(|problem| (problem.count, problem.since.map(|since| since.timestamp())))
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
fn silent_agents_are_listed_with_advice() {
    let mut cluster = Cluster::new();
    cluster.start(1, 2);
    cluster.pass(DAY);
    cluster.connect(1, (1, 2));
    let problem = cluster.listed("silent_agents").remove(0);
    assert_eq!(problem.detail, "Agent next has sent nothing for over 1h.");
    assert!(problem.advice.steps[0].command.starts_with("muster agents show 002"));
    assert!(problem.advice.steps.last().unwrap().text.contains(" See docs/guide/agent-not-connecting.md"));
}

#[test]
fn flapping_agents_are_one_problem() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.flapping(), None);
    (0..8).for_each(|_| cluster.connect(1, (1, 1)));
    assert!(cluster.flapping().unwrap().starts_with("Agent canary keeps reconnecting."));
    (0..8).for_each(|_| cluster.connect(2, (1, 1)));
    assert!(cluster.flapping().unwrap().starts_with("2 agents keep reconnecting: canary, next."));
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
    let probe = Some(Probe::answered_at(LogIndex::new(command.get())));
    let send = Send { agent, epoch, command, attempt: Some(1), heard: None, probe };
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
        windows: None,
    };
    let order = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::new(0));
    cluster.apply(Change::RollOut(RollOut { issue: order, plan }));
    let command = CommandId::new(cluster.control.index().get());
    cluster.pass(DAY);
    cluster.pass(DAY);
    let agent = AgentId::new(1);
    let epoch = cluster.control.agents().get(agent).unwrap().epoch;
    let probe = Some(Probe::answered_at(LogIndex::new(command.get())));
    let send = Send { agent, epoch, command, attempt: Some(1), heard: None, probe };
    cluster.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    assert!(cluster.stopped().is_empty());
    cluster.pass(Millis::from_secs(180)); // the canary proves nothing in time
    assert_eq!(cluster.stopped(), [command.get()]);
    cluster.pass(DAY);
    assert!(cluster.stopped().is_empty());
}

#[test]
fn a_stopped_rollout_is_listed_until_its_retry_succeeds() {
    let (mut cluster, agent) = (Cluster::new(), AgentId::new(1));
    let send = |cluster: &mut Cluster, change: Change| {
        cluster.apply(change);
        let command = CommandId::new(cluster.control.index().get());
        let epoch = cluster.control.agents().get(agent).unwrap().epoch;
        let probe = Some(Probe::answered_at(LogIndex::new(command.get())));
        let send = Send { agent, epoch, command, attempt: Some(1), heard: None, probe };
        cluster.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
        command.get()
    };
    let order = |selector: Selector| IssueCommand::new(CommandKind::Reconnect, selector, None, Millis::from_secs(60));
    let plan = RolloutPlan {
        max_in_flight: None,
        stop_after: None,
        canaries: 1,
        not_before: None,
        deadline: cluster.now.plus(DAY),
        offline: Offline::Fail,
        windows: None,
    };
    let stopped = send(&mut cluster, Change::RollOut(RollOut { issue: order(Selector::All), plan }));
    cluster.pass(Millis::from_secs(3_600)); // the canary proves nothing in time
    assert_eq!(cluster.stopped(), [stopped]);
    send(&mut cluster, Change::IssueCommand(order(Selector::Agents(vec![agent]))));
    assert_eq!(cluster.stopped(), [stopped], "the retry has not succeeded yet");
    cluster.connect(1, (1, 1));
    assert!(cluster.stopped().is_empty());
}
