//! Points a change to objects of the state, as its proposer would. Otherwise most changes would only be refused.

use muster_control::{
    Agent, AgentId, AgentInfo, AgentSet, ApiKeyChange, ApiKeyId, ApplyConfig, Change, CommandId, ConfigStep, Control,
    EnrollAgent, EnrollmentCredential, EnrollmentTokenChange, EnrollmentTokenId, Epoch, FeatureLevel, Generation,
    ImportAgents, ImportPart, IssueCommand, Millis, NewFiles, NodeId, NotifyChange, RenewLease, RetentionChange,
    RulesetChange, SecurityChange, Selector, ShortText, WindowChange,
};

use super::chance::Chance;
use super::variation::DAY;

/// The state that a proposer sees, and its choices.
pub(super) struct References<'a> {
    pub(super) control: &'a Control,
    pub(super) chance: &'a mut Chance,
}

impl<'a> References<'a> {
    pub(super) fn fit(&mut self, change: &mut Change) {
        self.fit_nodes(change);
        self.fit_registrations(change);
        self.fit_sessions(change);
        self.fit_commands(change);
        self.fit_groups(change);
        self.fit_access(change);
    }

    fn fit_nodes(&mut self, change: &mut Change) {
        let control = self.control;
        match change {
            Change::RaiseLevel(level) => *level = FeatureLevel::shared_with(control.feature_level().get() + 1),
            Change::RenewLease(renew) => self.renewal(renew),
            Change::ReleaseLease(release) => (release.node, release.generation) = self.node(),
            Change::DrainNode(drain) => (drain.node, drain.drains) = (self.node().0, self.chance.one_in(3)),
            Change::MaintainNodes(maintain) => maintain.nodes.iter_mut().for_each(|node| *node = self.node().0),
            Change::Notify(NotifyChange::Report(report)) => report.revision = control.notifications().revision(),
            Change::Notify(NotifyChange::Record(record)) => {
                record.sent = control.notifications().iter().map(|known| known.id).collect();
            }
            Change::Notify(NotifyChange::RecordRecipients(record)) => {
                self.chance.set(&mut record.notification, control.notifications().iter().map(|known| known.id));
            }
            Change::Ruleset(RulesetChange::Propose(propose)) => {
                propose.staged.take_if(|_| !self.chance.one_in(4));
                propose.edits.retain(|_| self.chance.one_in(2));
            }
            Change::Ruleset(RulesetChange::Judge(report)) => {
                if let Some(trial) = control.ruleset().trial() {
                    (report.change, report.node) = (trial.change, trial.host().unwrap_or(report.node));
                }
            }
            Change::Ruleset(RulesetChange::Report(host)) => {
                let host = host.make_mut();
                ((host.node, host.generation), host.revision) = (self.node(), control.ruleset().revision());
            }
            _ => {}
        }
    }

    fn fit_registrations(&mut self, change: &mut Change) {
        match change {
            Change::EnrollAgent(enroll) => self.enrollment(enroll),
            Change::EnrollAgents(batch) => batch.enrollments.iter_mut().for_each(|enroll| self.enrollment(enroll)),
            Change::EnrollHttpsAgent(request) => {
                self.enrollment(&mut request.enroll);
                match &mut request.credential {
                    EnrollmentCredential::Secret(id, secret) => {
                        if let Some(agent) = self.agent(id, |agent| agent.secrets.is_some()) {
                            *secret = agent.secrets.as_ref().map(|secrets| secrets.newest);
                        }
                    }
                    EnrollmentCredential::Token(id) => self.token(id),
                    EnrollmentCredential::Password => {}
                }
            }
            Change::RemoveAgents(remove) => {
                self.agent_set(&mut remove.agents);
                remove.idle.iter_mut().for_each(|idle| *idle = self.agents());
            }
            Change::RenameAgent(rename) => _ = self.agent(&mut rename.agent, |_| true),
            Change::ApproveEnrollment(approve) => self.agent_set(&mut approve.agents),
            Change::Retention(RetentionChange::Set(policy)) => self.chance.set(&mut policy.max_percent, [10, 100]),
            Change::ImportAgents(import) => self.import(import),
            Change::StageImport(stage) => {
                stage.number = self.chance.of(&[0, 0, 0, 0, 0, 1, stage.number]);
                let part = stage.part.make_mut();
                if let ImportPart::Agents(import) = part {
                    self.import(import);
                    if self.control.feature_level() >= FeatureLevel::V0_3 && self.chance.one_in(2) {
                        *part = ImportPart::NewAgents(import.clone().into());
                    }
                }
            }
            Change::CommitImport(commit) => commit.parts = self.chance.of(&[1, 1, 1, 1, 1, 2, commit.parts]),
            _ => {}
        }
    }

    fn fit_sessions(&mut self, change: &mut Change) {
        let (index, now) = (self.control.index(), self.control.clock());
        let polls = |agent: &Agent| agent.id.get().is_multiple_of(3);
        match change {
            Change::OpenSessions(open) => {
                (open.node, open.generation) = self.node();
                for session in &mut open.sessions {
                    let may_move = self.chance.one_in(2);
                    let agent =
                        self.agent(&mut session.agent, |agent| !polls(agent) && (may_move || !agent.is_connected()));
                    session.resume =
                        session.resume.and(agent).map(|agent| agent.epoch).filter(|_| self.chance.one_in(4));
                    session.startup_at = session.startup_at.and(Some(index));
                }
            }
            Change::CloseSessions(batch) => {
                for close in &mut batch.closes {
                    self.session(&mut close.agent, &mut close.epoch);
                }
            }
            Change::RecordLiveness(record) => {
                for update in &mut record.updates {
                    let agent = self.session(&mut update.agent, &mut update.epoch);
                    update.keepalive_at = update.keepalive_at.map(|at| self.chance.of(&[at, now, now, now]));
                    self.info(agent, update.info.as_mut());
                }
                for refused in record.refused.iter_mut().flatten() {
                    self.agent(&mut refused.agent, |_| true);
                }
            }
            Change::RecordPolls(record) => {
                if !self.chance.one_in(4) {
                    record.polls = self.chance.pick(record.polls.drain(..)).into_iter().collect();
                }
                for poll in &mut record.polls {
                    let agent = self.agent(&mut poll.agent, polls);
                    self.info(agent, poll.info.as_mut());
                    (poll.read_at, poll.at) = (index, self.chance.of(&[poll.at, now, now, now]));
                }
            }
            _ => {}
        }
    }

    fn fit_commands(&mut self, change: &mut Change) {
        match change {
            Change::IssueCommand(issue) => self.issue(issue),
            Change::RollOut(roll_out) => {
                self.issue(&mut roll_out.issue);
                let plan = &mut roll_out.plan;
                plan.deadline = plan.deadline.plus(Millis::new(self.chance.of(&[0, 600_000, 30 * DAY])));
                plan.canaries = self.chance.of(&[0, 1, plan.canaries]);
                plan.max_in_flight = self.chance.of(&[Some(1), plan.max_in_flight]);
            }
            Change::ControlRollout(request) => {
                let open = self.control.commands().filter(|command| !command.is_finished());
                self.chance.set(&mut request.command, open.map(|command| command.head.id));
            }
            Change::MarkSent(mark) => {
                for send in &mut mark.sends {
                    if let Some((command, attempts)) = self.delivery(&mut send.agent, &mut send.epoch, false) {
                        (send.command, send.attempt) = (command, send.attempt.and(Some(attempts + 1)));
                    }
                }
            }
            Change::Receipts(batch) => {
                let skipped = self.chance.below(batch.receipts.len() as u64) as usize;
                batch.receipts.drain(..skipped);
                batch.receipts.truncate(self.chance.of(&[1, 1, usize::MAX]));
                for receipt in &mut batch.receipts {
                    if let Some((command, attempts)) = self.delivery(&mut receipt.agent, &mut receipt.epoch, true) {
                        receipt.command = receipt.command.and(Some(command));
                        receipt.attempt = receipt.attempt.and(Some(attempts));
                    }
                }
            }
            _ => {}
        }
    }

    fn fit_groups(&mut self, change: &mut Change) {
        let control = self.control;
        let files = control.groups().flat_map(|group| control.files().of(&group.name).map(move |file| (group, file)));
        match change {
            Change::AssignGroup(assign) => {
                self.agent_set(&mut assign.agents);
                assign.replace = self.chance.one_in(3);
            }
            Change::UnassignGroup(unassign) => self.agent_set(&mut unassign.agents),
            Change::LeaveGroups(leave) => _ = self.agent(&mut leave.agent, |_| true),
            Change::PutGroupFile(put) => put.keep = self.chance.one_in(4),
            Change::RemoveGroupFile(remove) => {
                if let Some((group, file)) = self.chance.pick(files) {
                    (remove.group, remove.path) = (group.name.clone(), file.path.clone());
                }
            }
            Change::ChangeGroupFiles(change) => {
                change.based_on = change.based_on.map(|_| control.current_version(&change.group));
                change.staging.iter_mut().for_each(|staging| staging.ignores_windows = self.chance.one_in(2));
                match &mut change.files {
                    NewFiles::Version(number) => {
                        self.chance.set(number, control.group_versions(&change.group).iter().map(|it| it.number));
                    }
                    NewFiles::Edits(edits) => edits.retain(|edit| {
                        edit.content.is_some() || control.files().get(&change.group, &edit.path).is_some()
                    }),
                }
            }
            Change::UndoGroupChange(index) => {
                let moves =
                    control.agents().iter().filter_map(|agent| Some(agent.previous_groups.as_ref()?.changed_by));
                let edits = files.filter(|(_, file)| file.previous.is_some()).map(|(_, file)| file.revision);
                self.chance.set(index, moves.chain(edits));
            }
            Change::MaintenanceWindows(WindowChange::Remove(group)) => {
                let names = control.groups().map(|group| group.name.clone());
                self.chance.set(group, names.filter(|name| control.maintenance_windows().get(name).is_some()));
            }
            Change::ApplyConfig(apply) => self.plan(apply),
            _ => {}
        }
    }

    fn fit_access(&mut self, change: &mut Change) {
        let security = self.control.security();
        match change {
            Change::ApiKey(ApiKeyChange::Create(new)) => new.label.id = ApiKeyId::new(self.control.index().get()),
            Change::ApiKey(ApiKeyChange::Revoke(id) | ApiKeyChange::Used(id)) => {
                self.chance.set(id, security.api_keys().map(|key| key.label.id));
            }
            Change::EnrollmentToken(
                EnrollmentTokenChange::Create(new) | EnrollmentTokenChange::CreateWithDetails(new, _),
            ) => new.id = EnrollmentTokenId::new([self.chance.below(16) as u8; 16]),
            Change::EnrollmentToken(EnrollmentTokenChange::Revoke(id)) => self.token(id),
            Change::Security(SecurityChange::Rehash(rehash)) => {
                if let Some(user) = self.chance.pick(security.users()) {
                    (rehash.user, rehash.from) = (user.name.clone(), user.password_hash.clone());
                }
            }
            Change::Security(SecurityChange::LinkRoles(_, roles, position)) => {
                roles.iter_mut().skip(1).for_each(|role| self.chance.set(role, security.roles().map(|role| role.id)));
                position.take_if(|_| self.chance.one_in(2));
            }
            _ => {}
        }
    }

    fn node(&mut self) -> (NodeId, Generation) {
        let running = self.control.nodes().filter(|node| node.lease_until.is_some());
        self.chance.pick(running).map_or((NodeId::new(1), Generation::new(1)), |node| (node.id, node.generation))
    }

    fn renewal(&mut self, renew: &mut RenewLease) {
        let members = (1..).map(NodeId::new).filter(|node| !self.control.is_removed_node(*node));
        self.chance.set(&mut renew.node, members.take(3));
        renew.name = format!("node-{}", renew.node).parse().expect("the name is valid");
        let generation = self.control.node(renew.node).map_or(Generation::new(1), |node| node.generation);
        renew.generation = if self.chance.one_in(24) { generation.next() } else { generation };
        // A long lease stands for the renewals that would keep the sessions open while time passes.
        if !self.chance.one_in(12) {
            renew.lease = Millis::new(self.chance.of(&[DAY, 90 * DAY, 9_000 * DAY]));
        }
    }

    /// Sets `id` to an agent that suits, or else to any agent.
    fn agent(&mut self, id: &mut AgentId, suits: impl Fn(&Agent) -> bool) -> Option<&'a Agent> {
        let agents = self.control.agents();
        let suitable = self.chance.pick(agents.iter().filter(|agent| suits(agent)));
        let agent = suitable.or_else(|| self.chance.pick(agents.iter()))?;
        *id = agent.id;
        Some(agent)
    }

    fn agents(&mut self) -> Vec<AgentId> {
        let count = 1 + self.chance.below(3);
        (0..count).filter_map(|_| self.chance.pick(self.control.agents().iter())).map(|agent| agent.id).collect()
    }

    fn agent_set(&mut self, set: &mut AgentSet) {
        *set = match self.chance.below(8) {
            0 => AgentSet::All,
            1 => AgentSet::Among(self.agents()),
            _ => AgentSet::Only(self.agents()),
        };
    }

    fn unused_id(&mut self) -> AgentId {
        AgentId::new(self.control.last_agent().get().saturating_add(1 + self.chance.below(4) as u32))
    }

    fn session(&mut self, id: &mut AgentId, epoch: &mut Epoch) -> Option<&'a Agent> {
        self.agent(id, |agent| agent.session.is_some()).inspect(|agent| *epoch = agent.epoch)
    }

    /// Selects an agent with a delivery that is sent, or one that waits. Returns the command, and the number of its attempts.
    fn delivery(&mut self, id: &mut AgentId, epoch: &mut Epoch, is_sent: bool) -> Option<(CommandId, u32)> {
        let control = self.control;
        let open = |id| {
            let head = control.delivery_queue(id).and_then(|queue| queue.head());
            let head = head.filter(|head| head.sent().is_some() == is_sent);
            let permits =
                control.responses_of(id).filter(move |_| is_sent).map(|permit| (permit.command, permit.attempt));
            permits.chain(head.map(|head| (head.command, head.attempts())))
        };
        *epoch = self.agent(id, |agent| agent.is_connected() && open(agent.id).next().is_some())?.epoch;
        self.chance.pick(open(*id))
    }

    /// Lets an agent report its platform, and the checksum of the files that it should have.
    fn info(&mut self, agent: Option<&Agent>, info: Option<&mut AgentInfo>) {
        let (Some(bundle), Some(info)) = (agent.and_then(|agent| self.control.bundle_for(agent)), info) else { return };
        let os = info.os.make_mut();
        os.platform.get_or_insert_with(|| ShortText::truncated(self.chance.of(&["debian", "centos", "windows"])));
        os.arch.get_or_insert_with(|| ShortText::truncated("x86_64"));
        let checksum = ShortText::truncated(&bundle.checksum().to_string());
        match &mut info.refused_files {
            Some(refused) => refused.make_mut().checksum = checksum,
            None => info.merged_sum = Some(checksum),
        }
    }

    fn enrollment(&mut self, enroll: &mut EnrollAgent) {
        enroll.requested_at = enroll.requested_at.and(Some(self.control.index()));
        enroll.id = enroll.id.map(|_| self.unused_id());
        enroll.key = format!("{:x}", self.chance.below(1 << 32)).parse().expect("the key is valid");
        enroll.groups.retain(|group| self.control.group(group).is_some());
    }

    fn import(&mut self, import: &mut ImportAgents) {
        import.agents.iter_mut().for_each(|agent| agent.id = self.unused_id());
        import.through = import.agents.iter().map(|agent| agent.id).fold(self.unused_id(), AgentId::max);
    }

    fn token(&mut self, id: &mut EnrollmentTokenId) {
        self.chance.set(id, self.control.enrollment_tokens().map(|token| token.id));
    }

    fn issue(&mut self, issue: &mut IssueCommand) {
        if let Selector::Agents(agents) = &mut issue.selector {
            *agents = self.agents();
            for message in issue.triggered.iter_mut().flat_map(|triggered| &mut triggered.make_mut().messages) {
                message.agent = self.chance.pick(agents.iter().copied()).filter(|_| self.chance.one_in(2));
            }
        }
    }

    /// Keeps a few steps, because one refused step refuses the plan.
    fn plan(&mut self, apply: &mut ApplyConfig) {
        apply.ruleset.retain(|_| self.chance.one_in(4));
        let steps = apply.steps.make_mut();
        steps.list.retain(|step| self.chance.one_in(if matches!(step, ConfigStep::ChangeFiles(_)) { 3 } else { 7 }));
        steps.fingerprint = self.control.config_fingerprint(&steps.parts);
    }
}
