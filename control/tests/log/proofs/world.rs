//! One agent, its connections to two nodes, and the real state machine.
//!
//! Each direction of a connection is a queue that waits until a step takes its next message. So the network, a balancer and
//! a slow node can delay each queue for any time, without a step of their own. Anything else that goes wrong is a [`Fault`].
//!
//! Two kinds of steps happen at once, because their order adds nothing: see [`World::settle`].

use std::collections::VecDeque;

use muster_control::{
    AgentId, Change, ChangeGroupFiles, CommandId, CommandKind, Control, ControlRollout, Epoch, FeatureLevel,
    FileContent, FileEdit, GroupName, IssueCommand, Millis, NewFiles, Offline, PackageFile, REQUEST_INTERVAL, Reason,
    ReceivedMessages, RollOut, RolloutAction, RolloutPlan, Selector, Shared, ShortText, Stage, StagingPlan, Timestamp,
    Upgrade,
};

use super::agent::{Agent, Attempt, Down, SOAK_TICKS, Up, Variant};

pub(super) const AGENT: AgentId = AgentId::new(1);

/// Something that need not happen. A search has a budget for these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The agent changes its connection, and drops the messages that it has not read.
    Move,
    RestartByHand,
    /// The machine restarts without a shutdown message, and forgets the commands that it has read.
    Reboot,
    /// The agent's next process counts its messages from the start.
    LoseCounter,
    /// The agent is killed during its restart, and its next process repeats the message numbers since the last probe.
    RewindCounter,
    /// The agent's replies fall behind its requests, so they can go to a later connection, or fail to be written.
    Lag,
    /// The machine is suspended once, for any time.
    Sleep,
    /// The agent reloads: it refuses `com restart`, and loses an active response.
    Reload,
    /// The agent replies `ok` and does nothing.
    Ignore,
    /// The agent executes a restart, and replies with an error that does not say so.
    Garble,
    Keepalive,
    NodeDies,
    /// A node loses its lease for any time, and then resumes its sessions.
    LeaseExpires,
    /// The network loses the next message of a queue. TCP cannot lose a marker and then deliver the restart.
    Lose,
    /// The owner returns its send permit, because the connection has closed.
    Unwritten,
    /// The owner stops waiting for the reply to its probe.
    GiveUp,
    /// The operator issues the command again.
    Reissue,
    /// The operator cancels the first command.
    Cancel,
    /// Two minutes pass at once.
    LongWait,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The operator issues the command.
    Issue,
    /// The agent reads its next message.
    Read,
    /// The agent answers the next request of its backlog. With `false`, the write of the reply fails.
    Answer(bool),
    /// The node whose lease has expired gets a new one.
    Resume,
    /// The next message of this connection reaches its node, and the log.
    Commit(usize),
    /// The agent executes its next command, and connects to the other node.
    Execute,
    /// The agent notices that its connection has closed, and connects to the other node.
    Reconnect,
    Wake,
    Keepalive,
    /// 10 s pass.
    Tick,
    /// A fault, with the node or the queue that it concerns.
    Fault(Fault, usize),
}

/// What a search explores.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scope {
    pub(super) level: FeatureLevel,
    pub(super) kind: CommandKind,
    pub(super) variant: Variant,
    pub(super) is_rollout: bool,
    /// Number of markers before a restart. With `None`, there is only the slow proof.
    pub(super) markers: Option<u8>,
    /// Faults that can each happen once, and how many of them can happen in one history.
    pub(super) faults: (&'static [Fault], usize),
    /// Most ticks in one history.
    pub(super) ticks: Option<u8>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Connection {
    pub(super) node: u64,
    /// Number of commands that were issued before the start of the process that has opened it.
    pub(super) process: usize,
    pub(super) epoch: Option<Epoch>,
    /// Whether the node has closed it or has died.
    pub(super) is_closed: bool,
    pub(super) down: VecDeque<Down>,
    pub(super) up: VecDeque<Up>,
    /// Number of the startup, or of "Agent started" after it.
    pub(super) heard: u64,
    pub(super) received: Option<ReceivedMessages>,
    /// Whether the node waits for the reply to a probe or survey.
    pub(super) is_asking: bool,
    /// Whether a keepalive has shown that the agent lacks the staged files.
    pub(super) needs_files: bool,
    pub(super) has_pushed: bool,
}

#[derive(Clone)]
pub(super) struct World {
    pub(super) scope: Scope,
    pub(super) control: Control,
    pub(super) now: Timestamp,
    pub(super) generations: [u64; 2],
    /// The node whose lease has expired.
    pub(super) lapsed: Option<u64>,
    pub(super) commands: Vec<CommandId>,
    pub(super) agent: Agent,
    /// All connections. The agent is on the last one.
    pub(super) connections: Vec<Connection>,
    /// Number of commands that were issued before the agent opened its last connection.
    pub(super) connected_after: usize,
    /// The faults that can still happen.
    unused_faults: Vec<Fault>,
    /// Number of commands that were issued before the start of the newest process from which a message has reached the log.
    pub(super) heard_process: usize,
    /// The broken promise, if there is one.
    pub(super) violation: Option<String>,
}

impl World {
    /// Returns a connected agent. The command is issued by the first step, so that faults can precede it.
    pub(super) fn new(mut scope: Scope) -> Self {
        let is_countable = scope.kind == CommandKind::Restart && scope.variant != Variant::Old;
        scope.markers = scope.markers.filter(|_| is_countable && scope.level >= FeatureLevel::V0_8);
        let now = Timestamp::from_millis(1_700_000_000_000);
        let mut world = Self {
            scope,
            control: Control::at_level(scope.level, now),
            now,
            generations: [0; 2],
            lapsed: None,
            commands: Vec::new(),
            agent: Agent::new(scope.variant),
            connections: Vec::new(),
            connected_after: 0,
            unused_faults: scope.faults.0.to_vec(),
            heard_process: 0,
            violation: None,
        };
        world.set_up();
        world.connect(0);
        world.settle();
        [Step::Commit(0); 2].into_iter().for_each(|step| world.take(step));
        if scope.kind == CommandKind::Configuration {
            [Step::Keepalive, Step::Commit(0)].into_iter().for_each(|step| world.take(step));
        }
        world
    }

    /// Returns all steps that can come next.
    pub(super) fn steps(&self) -> Vec<Step> {
        let Some(current) = self.connections.last() else { return Vec::new() };
        let is_open = |command| self.stage(command).is_some_and(|stage| !stage.is_final());
        let backlog = self.agent.process.backlog.iter().flatten();
        let has_unread_command =
            current.down.iter().chain(backlog.clone()).any(|message| matches!(message, Down::Command(_)));
        let may_reissue = self.unused_faults.contains(&Fault::Reissue);
        if !(self.commands.is_empty() || may_reissue || has_unread_command || (0..self.commands.len()).any(is_open)) {
            return Vec::new();
        }
        let mut steps = Vec::from_iter(self.commands.is_empty().then_some(Step::Issue));
        let can_commit = |(_, it): &(usize, &Connection)| !it.up.is_empty() && self.lapsed != Some(it.node);
        steps.extend(self.connections.iter().enumerate().filter(can_commit).map(|(index, _)| Step::Commit(index)));
        steps.extend(self.lapsed.map(|_| Step::Resume));
        if self.agent.is_asleep {
            steps.push(Step::Wake);
        } else {
            steps.extend(current.down.front().map(|_| Step::Read));
            if backlog.count() > 0 {
                steps.push(Step::Answer(true));
                steps.extend(current.is_closed.then_some(Step::Answer(false)));
            }
            steps.extend(self.agent.pending.first().map(|_| Step::Execute));
            steps.extend(current.is_closed.then_some(Step::Reconnect));
            let is_staged = self.scope.kind == CommandKind::Configuration;
            steps.extend(
                (is_staged && !current.up.iter().any(|up| matches!(up, Up::Keepalive { .. })))
                    .then_some(Step::Keepalive),
            );
        }
        if !self.commands.is_empty() && self.agent.may_wait() && self.scope.ticks != Some(0) {
            steps.push(Step::Tick);
        }
        for fault in &self.unused_faults {
            steps.extend(self.targets(*fault).into_iter().map(|target| Step::Fault(*fault, target)));
        }
        steps
    }

    /// Returns the nodes or queues for which a fault can happen now.
    fn targets(&self, fault: Fault) -> Vec<usize> {
        let (current, is_awake) = (&self.connections[self.connections.len() - 1], !self.agent.is_asleep);
        let reads_command = is_awake && matches!(current.down.front(), Some(Down::Command(_)));
        let is_possible = match fault {
            Fault::Move => return if is_awake { vec![0, 1] } else { Vec::new() },
            Fault::RestartByHand | Fault::Reboot | Fault::Keepalive => is_awake,
            Fault::NodeDies | Fault::LeaseExpires => return vec![0, 1],
            Fault::Lose => {
                // An agent repeats its startup until it has the ack, which is a move.
                let up =
                    self.connections.iter().map(|it| it.up.front().is_some_and(|up| !matches!(up, Up::Startup(_))));
                let down = current.down.front().is_some_and(|down| *down != Down::Marker);
                return up.chain([down]).enumerate().filter(|(_, can)| *can).map(|(queue, _)| queue).collect();
            }
            Fault::LoseCounter | Fault::RewindCounter => is_awake && !self.agent.pending.is_empty(),
            Fault::Sleep | Fault::Lag => is_awake,
            Fault::Reload | Fault::Ignore | Fault::Garble => reads_command && self.agent.process.backlog.is_none(),
            Fault::Unwritten => matches!(current.down.back(), Some(Down::Command(_))),
            Fault::GiveUp => self.owner().is_some_and(|owner| self.connections[owner].is_asking),
            Fault::Reissue | Fault::Cancel => !self.commands.is_empty(),
            Fault::LongWait => !self.commands.is_empty() && (self.agent.is_asleep || self.agent.pending.is_empty()),
        };
        Vec::from_iter(is_possible.then_some(0))
    }

    pub(super) fn take(&mut self, step: Step) {
        match step {
            Step::Issue => self.issue(),
            Step::Read => self.read(None),
            Step::Commit(connection) => self.commit(connection),
            Step::Answer(is_written) => self.answer_late(is_written),
            Step::Resume => self.resume(),
            Step::Execute => self.execute(None),
            Step::Reconnect => self.connect(self.other_node()),
            Step::Wake => self.agent.is_asleep = false,
            Step::Keepalive => {
                let keepalive = self.agent.keepalive();
                self.send(keepalive);
            }
            Step::Tick => {
                self.scope.ticks = self.scope.ticks.map(|ticks| ticks - 1);
                self.pass(1);
            }
            Step::Fault(fault, target) => {
                self.scope.faults.1 -= 1;
                let used = self.unused_faults.iter().position(|unused| *unused == fault);
                self.unused_faults.remove(used.expect("the fault was unused"));
                self.unused_faults.retain(|_| self.scope.faults.1 > 0);
                self.inject(fault, target);
            }
        }
        self.settle();
    }

    /// Lets the owner act, and takes the steps whose delay makes no difference. The agent answers questions at once, because
    /// the reply can be delayed instead. Messages of an ended session that only its epoch could validate arrive at once, and so
    /// do the replies to markers, which nodes ignore.
    fn settle(&mut self) {
        loop {
            self.act_as_owner();
            let next = self.connections.last().and_then(|connection| connection.down.front());
            let is_refused = |it: &Connection| {
                let needs_session =
                    matches!(it.up.front(), Some(Up::Shutdown | Up::Keepalive { .. } | Up::ProbeReply(_)));
                (it.is_closed && needs_session) || it.up.front() == Some(&Up::MarkerReply)
            };
            if !self.agent.is_asleep
                && next.is_some_and(|next| !matches!(next, Down::Marker | Down::Command(_) | Down::Files))
            {
                self.read(None);
            } else if let Some(connection) = self.connections.iter().position(is_refused) {
                self.commit(connection);
            } else {
                return;
            }
        }
    }

    fn inject(&mut self, fault: Fault, target: usize) {
        match fault {
            Fault::Move => self.connect(target as u64),
            Fault::RestartByHand => self.restart(),
            Fault::Reboot => {
                self.agent.pending.clear();
                self.agent.start(self.commands.len());
                self.connect(self.other_node());
            }
            Fault::LoseCounter | Fault::RewindCounter => self.execute(Some(fault)),
            Fault::Lag => self.agent.process.backlog = Some(VecDeque::new()),
            Fault::LeaseExpires => self.expire_lease(target),
            Fault::Sleep => self.agent.is_asleep = true,
            Fault::Reload | Fault::Ignore | Fault::Garble => self.read(Some(fault)),
            Fault::Keepalive => {
                self.agent.send();
                self.take(Step::Keepalive);
            }
            Fault::NodeDies => {
                for connection in self.connections.iter_mut().filter(|connection| connection.node == target as u64) {
                    (connection.is_closed, connection.up) = (true, VecDeque::new());
                }
                self.start_node(target);
            }
            Fault::Lose => self.lose(target),
            Fault::Unwritten => self.return_permit(),
            Fault::GiveUp => self.give_up_probe(),
            Fault::Reissue => self.issue(),
            Fault::Cancel => {
                self.apply(Change::ControlRollout(ControlRollout {
                    command: self.commands[0],
                    action: RolloutAction::Cancel,
                }));
            }
            Fault::LongWait => self.pass(12),
        }
    }

    /// Drops the next message of a connection, or with the next index that of the agent. The owner repeats its questions.
    fn lose(&mut self, queue: usize) {
        let is_down = queue == self.connections.len();
        let connection = &mut self.connections[queue - usize::from(is_down)];
        let is_question = if is_down {
            matches!(connection.down.pop_front(), Some(Down::Probe(_) | Down::Survey(_)))
        } else {
            matches!(connection.up.pop_front(), Some(Up::ProbeReply(_) | Up::Daemons(_)))
        };
        connection.is_asking &= !is_question;
    }

    fn issue(&mut self) {
        let issue = IssueCommand::new(self.scope.kind, Selector::Agents(vec![AGENT]), None, Millis::from_secs(900));
        let change = match self.scope.kind {
            CommandKind::Upgrade => {
                // Its version is unknown, so only the agent's report can confirm it.
                let package = PackageFile { name: ShortText::truncated("custom.wpk"), installer: None };
                Change::IssueCommand(IssueCommand { upgrade: Some(Shared::new(Upgrade::File(package))), ..issue })
            }
            CommandKind::Configuration => {
                let content = Some(FileContent::new(&b"<agent_config></agent_config>"[..]));
                let soak = Millis::new(REQUEST_INTERVAL.get() * u64::from(SOAK_TICKS));
                Change::ChangeGroupFiles(ChangeGroupFiles {
                    group: GroupName::default_group(),
                    files: NewFiles::Edits(vec![FileEdit { path: "agent.conf".parse().expect("a path"), content }]),
                    message: None,
                    staging: Some(StagingPlan { soak, ..StagingPlan::DEFAULT }.into()),
                    based_on: None,
                })
            }
            _ if self.scope.is_rollout => {
                let (stop_after, not_before, windows) = (None, None, None);
                let (deadline, offline) = (self.now.plus(Millis::from_secs(900)), Offline::Fail);
                let plan = RolloutPlan {
                    max_in_flight: Some(1),
                    stop_after,
                    canaries: 0,
                    not_before,
                    deadline,
                    offline,
                    windows,
                };
                Change::RollOut(RollOut { issue, plan })
            }
            _ => Change::IssueCommand(issue),
        };
        self.commands.push(CommandId::new(self.control.index().next().get()));
        self.apply(change);
    }

    fn pass(&mut self, ticks: u64) {
        (0..ticks).for_each(|_| self.agent.tick());
        self.now = self.now.plus(Millis::new(REQUEST_INTERVAL.get() * ticks));
        self.apply(Change::Tick);
    }

    fn connect(&mut self, node: u64) {
        self.connections.iter_mut().for_each(|connection| connection.down.clear());
        let (up, down) = ([Up::Startup(self.agent.send())].into(), [Down::Ack].into());
        self.connections.push(Connection {
            node,
            process: self.agent.process.started_after,
            up,
            down,
            ..Connection::default()
        });
        self.connected_after = self.commands.len();
    }

    fn other_node(&self) -> u64 {
        self.connections.last().map_or(0, |connection| 1 - connection.node)
    }

    fn send(&mut self, message: Up) {
        if let Some(connection) = self.connections.last_mut().filter(|connection| !connection.is_closed) {
            connection.up.push_back(message);
        }
    }

    fn read(&mut self, fault: Option<Fault>) {
        let Some(message) = self.connections.last_mut().and_then(|connection| connection.down.pop_front()) else {
            return;
        };
        let is_request = match message {
            Down::Command(attempt) => attempt.gets_reply,
            _ => matches!(message, Down::Probe(_) | Down::StateRequest(_) | Down::Marker),
        };
        match &mut self.agent.process.backlog {
            Some(backlog) if is_request => backlog.push_back(message),
            _ => self.handle(message, fault),
        }
    }

    /// Answers the oldest request of the backlog. The lag ends with the last one.
    fn answer_late(&mut self, is_written: bool) {
        let backlog = &mut self.agent.process.backlog;
        let request = backlog.as_mut().and_then(VecDeque::pop_front).expect("a request waits");
        backlog.take_if(|backlog| backlog.is_empty());
        self.handle(request, None);
        if !is_written {
            self.agent.fail_write();
        }
    }

    fn handle(&mut self, message: Down, fault: Option<Fault>) {
        match message {
            Down::Command(_) if self.scope.kind == CommandKind::Reconnect => self.connect(self.other_node()),
            Down::Command(attempt) => self.read_command(attempt, fault),
            message => self.agent.read(message).into_iter().for_each(|reply| self.send(reply)),
        }
    }

    fn read_command(&mut self, attempt: Attempt, fault: Option<Fault>) {
        if matches!(fault, None | Some(Fault::Garble)) {
            let is_pending = self.agent.pending.iter().any(|(command, _)| *command == attempt.command);
            if is_pending || self.agent.executed.contains(&attempt.command) {
                self.violation = Some("one command restarts the agent twice".to_owned());
            }
            self.agent.pending.push((attempt.command, 0));
        }
        if attempt.gets_reply {
            self.agent.send();
            self.send(match fault {
                Some(Fault::Reload) => Up::Err(attempt, "Connection refused"),
                Some(Fault::Garble) => Up::Err(attempt, "Maximum buffer length reached"),
                _ => Up::Ok(attempt),
            });
        }
    }

    fn execute(&mut self, fault: Option<Fault>) {
        let (command, _) = self.agent.pending.remove(0);
        self.agent.executed.push(command);
        self.agent.has_result = self.scope.kind == CommandKind::Upgrade;
        match fault {
            Some(Fault::LoseCounter) => self.agent.lose_counter(),
            Some(_) => self.agent.rewind_counter(),
            None => return self.restart(),
        }
        self.agent.start(self.commands.len());
        self.connect(if self.lapsed == Some(self.other_node()) { 1 - self.other_node() } else { self.other_node() });
        if fault == Some(Fault::LoseCounter) {
            self.commit(self.connections.len() - 1); // the rules need one node to see the lower number
        }
    }

    fn restart(&mut self) {
        self.agent.shut_down().into_iter().for_each(|message| self.send(message));
        self.agent.start(self.commands.len());
        self.connect(self.other_node());
    }

    /// Compares a confirmed delivery with what has happened on the agent. A process that was never heard may never have started.
    pub(super) fn judge(&mut self, id: CommandId) {
        let command = self.commands.iter().position(|it| *it == id).expect("the command was issued");
        let reason = self.control.command(id).and_then(|command| command.deliveries[&AGENT].reason.clone());
        let violation = match self.scope.kind {
            CommandKind::Restart if self.heard_process <= command => "the process is older than the command",
            CommandKind::Reconnect if self.connected_after <= command => "the connection is older than the command",
            CommandKind::Upgrade if !self.agent.executed.contains(&command) => {
                "the agent has not installed the package"
            }
            CommandKind::Configuration if !self.agent.has_soaked() => "the files have not passed the soak time",
            _ if reason == Some(Reason::DaemonsAnswered) && !self.agent.collector.1 => "the files are not loaded",
            _ => return,
        };
        self.violation = Some(format!("confirmed, but {violation}"));
    }

    fn stage(&self, command: usize) -> Option<Stage> {
        Some(self.control.command(self.commands[command])?.deliveries.get(&AGENT)?.stage)
    }

    /// Returns everything outside the state machine that later steps depend on, except for the age of pending commands.
    pub(super) fn describe(&self) -> String {
        let last = self.connections.len() - 1;
        let matters = |(index, connection): &(usize, &Connection)| {
            let may_resume = self.lapsed == Some(connection.node) && !connection.is_closed;
            *index == last || !connection.up.is_empty() || Some(*index) == self.owner() || may_resume
        };
        let connections: Vec<_> = self.connections.iter().enumerate().filter(matters).map(|(_, it)| it).collect();
        let budgets = (self.scope.faults.1, self.scope.ticks, &self.unused_faults);
        let agent = self.agent.without_history(self.unused_faults.contains(&Fault::RewindCounter));
        format!(
            "{agent:?}{connections:?}{:?}{budgets:?}{:?}",
            self.commands,
            (self.connected_after, self.heard_process, self.lapsed)
        )
    }
}
