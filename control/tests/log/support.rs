//! A log with one writer, and the invariants that must hold after each entry.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use md5::{Digest, Md5};
use muster_control::{
    Agent, AgentId, Agents, Applied, Change, ChangeId, Command, CommandId, Control, Dispatch, Entry, Epoch, Event,
    Evidence, FeatureLevel, FilePath, Generation, MessageFormat, Millis, NodeId, Outcome, Probe, Receipt,
    RecordDecoder, RenewLease, Restore, RoleId, ShortText, Stage, Status, StatusCode, Timestamp,
};

use crate::diff_replica::Copy;
use crate::rollout_invariants::RolloutChecker;
use crate::staged_versions::VersionChecker;

pub(crate) const LEASE: Millis = Millis::from_secs(10);

/// The state is restored from a snapshot after every 32nd entry, because this costs more than all other checks.
const RESTORED: u64 = 32;

/// The last send permit of a delivery.
struct Allowed {
    is_handed_back: bool,
    epoch: Epoch,
    format: MessageFormat,
    attempt: u32,
}

/// Applies changes to a state and checks all invariants after each one.
pub(crate) struct Log {
    pub(crate) control: Control,
    pub(crate) now: Timestamp,
    pub(crate) generations: BTreeMap<u64, u64>,
    pub(crate) entries: Vec<Entry>,
    /// Events that no test has taken yet.
    pub(crate) events: Vec<Event>,
    checks_invariants: bool,
    owners: BTreeMap<(AgentId, Epoch), NodeId>,
    finals: BTreeMap<(CommandId, AgentId), Stage>,
    allowed: BTreeMap<(CommandId, AgentId), Allowed>,
    given: BTreeMap<AgentId, BTreeSet<String>>,
    /// The agents after the last entries, oldest first.
    versions: VecDeque<Agents>,
    rollouts: RolloutChecker,
    group_versions: VersionChecker,
    copy: Copy,
}

impl Log {
    /// Returns a log with the rules of the newest feature level.
    pub(crate) fn new() -> Self {
        Self::at_level(FeatureLevel::NEWEST)
    }

    /// Returns a log whose first entry raises the feature level, as in a new cluster of that release.
    pub(crate) fn at_level(level: FeatureLevel) -> Self {
        let control = Control::at_first_level();
        let mut log = Self {
            copy: Copy::of(&control),
            control,
            now: Timestamp::from_millis(1_700_000_000_000),
            generations: BTreeMap::new(),
            entries: Vec::new(),
            events: Vec::new(),
            checks_invariants: true,
            owners: BTreeMap::new(),
            finals: BTreeMap::new(),
            allowed: BTreeMap::new(),
            given: BTreeMap::new(),
            versions: VecDeque::new(),
            rollouts: RolloutChecker::default(),
            group_versions: VersionChecker::default(),
        };
        log.apply(Change::RaiseLevel(level));
        log
    }

    /// Turns off the checks of the invariants.
    pub(crate) fn unchecked(self) -> Self {
        Self { checks_invariants: false, ..self }
    }

    pub(crate) fn apply(&mut self, change: Change) -> Outcome {
        let index = self.control.index().next();
        let mut id = [0; 16];
        id[..8].copy_from_slice(&index.get().to_be_bytes());
        let entry = Entry { index, timestamp: self.now, change_id: ChangeId::new(id), fingerprint: 0, change };
        let before = self.checks_invariants.then(|| self.control.clone());
        let (applied, diff) = self.control.apply_with_diff(&entry);
        if let Some(before) = before {
            self.check(&entry.change, &applied);
            invariant_late_updates_are_refused(&before, &entry.change, &applied.outcome);
            crate::ruleset::check_ruleset(&before, &entry.change, &self.control);
            self.group_versions.check(&before, &self.control);
            self.copy.follow(&diff.objects, &before, &self.control);
        }
        self.entries.push(entry);
        self.events.extend(applied.events);
        applied.outcome
    }

    /// Returns the probe that the next delivery to an agent needs.
    pub(crate) fn probe(&self, agent: AgentId) -> Option<Probe> {
        let needs_probe = self.control.sendable(agent).is_some_and(|next| next.kind.needs_probe());
        (needs_probe && self.control.feature_level() >= FeatureLevel::V0_7)
            .then(|| Probe::answered_at(self.control.index()))
    }

    pub(crate) fn renew(&mut self, number: u64) -> Outcome {
        let generation = *self.generations.entry(number).or_insert(1);
        self.apply(Change::RenewLease(RenewLease {
            node: NodeId::new(number),
            name: format!("node-{number}").parse().expect("a valid node name"),
            generation: Generation::new(generation),
            lease: LEASE,
            address: ShortText::truncated("127.0.0.1"),
            version: ShortText::truncated("0.1.0"),
            system: None,
            responses: None,
            events: (self.control.feature_level() >= FeatureLevel::V0_3)
                .then(|| self.control.index().get() % 50 * number),
        }))
    }

    fn check(&mut self, change: &Change, applied: &Applied) {
        self.invariant_ids_are_assigned_once(applied);
        self.invariant_an_epoch_has_one_owner();
        self.invariant_status_follows_the_session();
        self.invariant_sessions_have_a_lease();
        self.invariant_indexes_and_counters_are_those_of_a_recount();
        self.invariant_each_view_has_its_newest_agent();
        self.invariant_files_are_counted_and_agents_synced_as_by_a_recount();
        self.invariant_a_finished_delivery_stays_as_it_is();
        self.invariant_open_deliveries_are_queued();
        self.invariant_finished_commands_have_no_payload();
        self.invariant_no_send_is_permitted_twice(change, applied);
        self.invariant_only_evidence_confirms(change, applied);
        self.invariant_no_link_dangles();
        self.invariant_tokens_are_not_used_more_often_than_allowed();
        self.rollouts.check(&self.control, change, &applied.events);
        assert!(self.control.next_due().is_none_or(|due| due > self.control.clock()), "a due timer did not run");
    }

    /// Checks that no id is assigned to a second name, by enrollment or import, and none is above the highest known id.
    fn invariant_ids_are_assigned_once(&mut self, applied: &Applied) {
        for event in &applied.events {
            if let Event::AgentEnrolled { agent } = event {
                if let Some(names) = self.given.insert(*agent, BTreeSet::new()) {
                    let name = self.control.agents().get(*agent).map(|agent| agent.name.as_str());
                    assert!(
                        name.is_some_and(|name| names.is_empty() || names.contains(name)),
                        "agent id {agent} belonged to {names:?}"
                    );
                }
                assert!(*agent <= self.control.last_agent(), "agent id {agent} is above the highest id");
            }
        }
        for agent in self.control.agents().iter() {
            self.given.entry(agent.id).or_default().insert(agent.name.to_string());
        }
    }

    fn invariant_an_epoch_has_one_owner(&mut self) {
        for agent in self.control.agents().iter() {
            if let Some(session) = &agent.session {
                assert_eq!(session.epoch, agent.epoch, "agent {} has a session with an old epoch", agent.id);
                let owner = *self.owners.entry((agent.id, session.epoch)).or_insert(session.node);
                assert_eq!(owner, session.node, "agent {} epoch {}", agent.id, session.epoch);
            }
        }
    }

    fn invariant_status_follows_the_session(&self) {
        for agent in self.control.agents().iter() {
            let open = matches!(agent.status, Status::Pending | Status::Active);
            let ended_by = agent.history.last().and_then(|last| last.reason);
            // An agent that lost its node is expected on another one.
            let is_expected = agent.status == Status::Pending
                && matches!(ended_by, Some(StatusCode::NodeLost | StatusCode::ConnectionLost));
            assert_eq!(open, agent.is_connected() != is_expected, "agent {}", agent.id);
            assert!(!agent.is_polling() || (agent.session.is_none() && agent.owner.is_none()), "agent {}", agent.id);
            assert_eq!(agent.status == Status::Disconnected, agent.disconnected_at().is_some(), "agent {}", agent.id);
            // An agent that was inserted again continues the epochs of its id, and has a `startup_at` from the start.
            let (is_new, has_epoch) = (agent.status == Status::NeverConnected, agent.epoch != Epoch::default());
            assert!(is_new != has_epoch || (is_new && agent.startup_at.get() > 0), "agent {}", agent.id);
        }
    }

    fn invariant_sessions_have_a_lease(&self) {
        for session in self.control.agents().iter().filter_map(|agent| agent.session.as_ref()) {
            let node = self.control.node(session.node).expect("the node of a session is registered");
            assert!(node.lease_until.is_some_and(|until| until > self.control.clock()), "node {}", node.id);
        }
    }

    fn invariant_indexes_and_counters_are_those_of_a_recount(&self) {
        let agents = self.control.agents();
        for status in Status::ALL {
            let counted = agents.iter().filter(|agent| agent.shown_status() == status).count();
            assert_eq!(agents.counters().status(status) as usize, counted, "{status:?}");
        }
        let recount = |of: &dyn Fn(&Agent) -> String| {
            let mut counts = BTreeMap::new();
            agents.iter().for_each(|agent| *counts.entry(of(agent)).or_insert(0) += 1);
            counts
        };
        let owners = agents.counters().owners().map(|(owner, count)| (format!("{owner:?}"), count));
        assert_eq!(owners.collect::<BTreeMap<_, _>>(), recount(&|agent| format!("{:?}", agent.owner)));
        let versions = agents.counters().versions().map(|(version, count)| (format!("{version:?}"), count));
        assert_eq!(versions.collect::<BTreeMap<_, _>>(), recount(&|agent| format!("{:?}", agent.info.version)));
        let systems = agents.counters().systems().map(|(system, count)| (format!("{system:?}"), count));
        assert_eq!(systems.collect::<BTreeMap<_, _>>(), recount(&|agent| format!("{:?}", agent.info.os)));
        let losses: Vec<_> = agents.iter().filter_map(|agent| agent.lost_node_at()).collect();
        for at in &losses {
            let since = losses.iter().filter(|other| *other >= at).count();
            assert_eq!(self.control.lost_agents(*at), since, "agents that lost their node since {at:?}");
        }
        assert_eq!(self.control.lost_agents(Timestamp::default()), losses.len());
        let lens = agents.group_lens().map(|(group, len)| (group.clone(), len)).collect::<Vec<_>>();
        assert!(lens.iter().all(|(group, len)| *len > 0 && agents.group_len(group) == *len), "{lens:?}");
        for group in self.control.groups() {
            let members: Vec<_> =
                agents.iter().filter(|agent| agent.groups.contains(&group.name)).map(|agent| agent.id).collect();
            assert_eq!(agents.in_group(&group.name).collect::<Vec<_>>(), members, "{}", group.name);
        }
        for node in self.control.nodes() {
            let owned = |agent: &&std::sync::Arc<muster_control::Agent>| agent.session_node() == Some(node.id);
            let sessions: Vec<_> = agents.iter().filter(owned).map(|agent| agent.id).collect();
            assert_eq!(agents.with_session_on(node.id).collect::<Vec<_>>(), sessions, "node {}", node.id);
            let is_active = |agent: &&std::sync::Arc<Agent>| agent.shown_status() == Status::Active;
            let active = agents.iter().filter(is_active).filter(|agent| agent.owner == Some(node.id));
            assert_eq!(agents.counters().active_on(node.id) as usize, active.count(), "node {}", node.id);
        }
        for agent in agents.iter() {
            assert!(!agent.groups.is_empty() || agent.status == Status::NeverConnected, "agent {}", agent.id);
            assert_eq!(agents.named(&agent.name).map(|agent| agent.id), Some(agent.id));
            let at_address = agents.at_address(&agent.address).map(|agent| agent.id);
            let first = agents.iter().find(|other| other.address == agent.address).map(|other| other.id);
            assert_eq!(at_address, first.filter(|_| !agent.address.is_any()));
            assert!(!agent.address.is_single() || first == Some(agent.id), "{} is not unique", agent.address);
        }
    }

    /// Checks an older version of the agents, as a slow reader would: its cached result must not appear in later
    /// versions.
    fn invariant_each_view_has_its_newest_agent(&mut self) {
        self.versions.push_back(self.control.agents().clone());
        if self.versions.len() > 3 {
            let agents = self.versions.pop_front().expect("there are more than three versions");
            let newest = agents.iter().max_by_key(|agent| (agent.registered_at, agent.id));
            assert_eq!(agents.newest().map(|agent| agent.id), newest.map(|agent| agent.id));
        }
    }

    fn invariant_files_are_counted_and_agents_synced_as_by_a_recount(&self) {
        let files: Vec<_> = self.control.groups().flat_map(|group| self.control.files().of(&group.name)).collect();
        assert_eq!(self.control.files().len(), files.len(), "each file has a group");
        let bytes: usize = files.iter().map(|file| file.content.len()).sum();
        assert_eq!(self.control.files().bytes(), bytes);
        if self.control.feature_level() >= FeatureLevel::WAZUH_COMPATIBILITY {
            for group in self.control.groups() {
                let conf = self.control.files().get(&group.name, &FilePath::agent_conf());
                assert!(conf.is_some(), "the group {} has no agent.conf", group.name);
            }
        }
        let synced = self.control.agents().iter().filter(|agent| self.control.is_synced(agent)).count();
        assert_eq!(self.control.synced() as usize, synced);
        let restored = self.control.index().get().is_multiple_of(RESTORED).then(|| by_snapshot(&self.control));
        for agent in self.control.agents().iter() {
            let Some(bundle) = self.control.bundle_for(agent) else { continue };
            let hash = bundle.pieces().iter().fold(Md5::new(), |hash, piece| hash.chain_update(&**piece)).finalize();
            let fresh = format!("{:032x}", u128::from_be_bytes(hash.into()));
            assert_eq!(bundle.checksum().as_str(), fresh, "agent {}: the cached checksum is outdated", agent.id);
            if let Some(restored) = &restored {
                let checksum = restored.bundle_for(agent).map(|bundle| bundle.checksum());
                assert_eq!(Some(bundle.checksum()), checksum, "agent {} has other files after a restart", agent.id);
            }
        }
    }

    fn invariant_a_finished_delivery_stays_as_it_is(&mut self) {
        for command in self.control.commands() {
            for (agent, delivery) in command.deliveries.iter().filter(|(_, delivery)| delivery.stage.is_final()) {
                let first = *self.finals.entry((command.head.id, *agent)).or_insert(delivery.stage);
                assert_eq!(first, delivery.stage, "command {} agent {agent}", command.head.id);
                assert!(delivery.reason.is_some(), "a finished delivery has a reason");
            }
        }
    }

    /// Checks that the input of an active response is stored until its deliveries have ended, and no longer.
    fn invariant_finished_commands_have_no_payload(&self) {
        for command in self.control.commands() {
            let response = command.head.active_response();
            let is_kept = match command.head.triggered() {
                Some(triggered) => !triggered.messages.is_empty(),
                None => response.is_some_and(|response| !response.is_empty()),
            };
            assert_eq!(is_kept, response.is_some() && !command.is_finished(), "command {}", command.head.id);
        }
    }

    /// Checks that released, open deliveries match the delivery queues, and that each command counts its deliveries by
    /// stage.
    fn invariant_open_deliveries_are_queued(&self) {
        for command in self.control.commands() {
            for stage in Stage::ALL {
                let counted = command.deliveries.values().filter(|delivery| delivery.stage == stage).count();
                assert_eq!(command.count(stage) as usize, counted, "command {} {stage:?}", command.head.id);
            }
            if command.head.configuration().is_some() {
                continue; // it uses no queue
            }
            let program = command.head.active_response().map(|response| response.command.as_str());
            if command.head.triggered().is_some() && program != Some("restart-wazuh0") {
                self.invariant_triggered_responses_are_permitted_in_the_present_session(command);
                continue;
            }
            let is_queued = |stage: Stage| !stage.is_final() && stage != Stage::Held;
            for (agent, delivery) in command.deliveries.iter().filter(|(_, delivery)| is_queued(delivery.stage)) {
                let queue = self.control.delivery_queue(*agent).expect("an open delivery has a queue");
                assert!(queue.head().is_some(), "a delivery queue is not empty");
                let sent = delivery.stage != Stage::Queued;
                let carrier = delivery.coalesced_into.unwrap_or(command.head.id);
                let is_head = queue.head().is_some_and(|head| head.command == carrier && head.sent().is_some());
                assert_eq!(sent, is_head, "command {} agent {agent}", command.head.id);
            }
        }
    }

    /// Checks that no triggered response waits although its agent has a session.
    fn invariant_triggered_responses_are_permitted_in_the_present_session(&self, command: &Command) {
        for (agent, delivery) in &command.deliveries {
            let record = self.control.agents().get(*agent);
            let epoch = record.and_then(|agent| agent.open_epoch());
            let returned = delivery.stage == Stage::Queued && delivery.epoch.is_some();
            let is_current = epoch.is_some() && delivery.epoch == epoch;
            assert!(
                delivery.stage != Stage::Queued || epoch.is_none() || (returned && is_current),
                "command {} agent {agent} waits",
                command.head.id
            );
            let is_sent = delivery.stage == Stage::Sent;
            let has_connection = record.is_some_and(|agent| agent.session.is_some());
            let permit = self.control.responses_of(*agent).find(|permit| permit.command == command.head.id);
            assert_eq!(permit.is_some(), is_sent && is_current && has_connection);
            let mut offered = self.control.offered_responses(*agent).map(|(offered, _)| offered.head.id);
            if offered.any(|offered| offered == command.head.id) {
                assert!(is_sent && delivery.format == Some(MessageFormat::Task) && !has_connection, "agent {agent}");
            }
        }
    }

    /// Checks that no user, role or policy has a link to a removed object, and that the reserved objects exist.
    fn invariant_no_link_dangles(&self) {
        let security = self.control.security();
        for user in security.users() {
            assert!(user.access.roles.iter().all(|role| security.role(*role).is_some()), "{user:?}");
        }
        for role in security.roles() {
            assert!(role.policies.iter().all(|policy| security.policy(*policy).is_some()), "{role:?}");
            assert!(role.rules.iter().all(|rule| security.rule(*rule).is_some()), "{role:?}");
        }
        assert!(security.role(RoleId::ADMINISTRATOR).is_some_and(|role| role.policies.len() > 20));
    }

    fn invariant_tokens_are_not_used_more_often_than_allowed(&self) {
        for token in self.control.enrollment_tokens() {
            assert!(token.max_uses.is_none_or(|max_uses| token.uses <= max_uses), "{token:?}");
        }
    }

    /// Checks that a send permit is given once. It is given again only if it was returned unused, if the agent replied
    /// `err`, if the agent showed the process of before the send, or in the same session for the fallback.
    fn invariant_no_send_is_permitted_twice(&mut self, change: &Change, applied: &Applied) {
        if let Change::Receipts(receipts) = change {
            let handed_back = |receipt: &&Receipt| match &receipt.evidence {
                Evidence::Unwritten | Evidence::Refused(_) | Evidence::StateReplied(_) => true,
                Evidence::State(state) => state.numbers.is_some(),
                _ => false,
            };
            for receipt in receipts.receipts.iter().filter(handed_back) {
                let key = (receipt.command.unwrap_or_default(), receipt.agent);
                self.allowed.entry(key).and_modify(|allowed| allowed.is_handed_back = true);
            }
        }
        for event in &applied.events {
            let (Event::DeliverySent(dispatch) | Event::ResponsePermitted(dispatch)) = event else { continue };
            let Dispatch { agent, command, epoch, format, attempt, .. } = *dispatch;
            let now = Allowed { is_handed_back: false, epoch, format, attempt };
            let Some(before) = self.allowed.insert((command, agent), now) else { continue };
            let is_other = format.is_execd() && !before.format.is_execd() && before.epoch == epoch;
            assert!(before.is_handed_back || is_other, "{dispatch:?} has a second send permit");
            assert!(before.attempt < attempt, "{dispatch:?} has the number of an earlier attempt");
        }
    }

    fn invariant_only_evidence_confirms(&self, change: &Change, applied: &Applied) {
        for event in &applied.events {
            let Event::DeliveryEnded { command, stage: Stage::Confirmed, .. } = event else { continue };
            let has_evidence = if self.control.command(*command).is_some_and(|it| it.head.configuration().is_some()) {
                matches!(change, Change::RecordLiveness(_) | Change::RecordPolls(_))
            } else {
                matches!(change, Change::OpenSessions(_) | Change::Receipts(_) | Change::RecordPolls(_))
            };
            assert!(has_evidence, "{change:?}");
        }
    }
}

/// Checks that only the owner of the current epoch can update an agent or close its session.
fn invariant_late_updates_are_refused(before: &Control, change: &Change, outcome: &Outcome) {
    let updates: Vec<_> = match change {
        Change::CloseSessions(close) => close.closes.iter().map(|close| (close.agent, close.epoch)).collect(),
        Change::RecordLiveness(record) => record.updates.iter().map(|update| (update.agent, update.epoch)).collect(),
        _ => return,
    };
    let Outcome::Agents(result) = outcome else { panic!("{outcome:?}") };
    for (id, epoch) in updates {
        let is_current = before.agents().get(id).is_some_and(|agent| agent.epoch == epoch);
        let is_refused = result.refused.iter().any(|refused| refused.agent == id);
        assert!(is_current || is_refused, "agent {id} was updated with the old epoch {epoch}");
    }
}

/// Returns the state in bytes. Equal states have equal bytes.
pub(crate) fn bytes(control: &Control) -> Vec<Vec<u8>> {
    control.records().map(|record| record.to_bytes()).collect()
}

/// Returns the state as another replica restores it from a snapshot.
pub(crate) fn by_snapshot(control: &Control) -> Control {
    let (mut decoder, mut restore) = (RecordDecoder::default(), Restore::new());
    for bytes in bytes(control) {
        restore.push(decoder.decode(&bytes).expect("just encoded")).expect("in order");
    }
    decoder.finish(restore).expect("complete")
}

/// Takes the steps. After those with a number in `cuts`, a replica starts from a snapshot. Checks that each of them reaches
/// the same state with the remaining entries.
pub(crate) fn take_with_late_replicas<S>(mut log: Log, steps: &[S], cuts: &[usize], take: fn(&mut Log, &S)) -> Log {
    let mut snapshots = Vec::new();
    for (number, step) in steps.iter().enumerate() {
        take(&mut log, step);
        if cuts.contains(&number) {
            snapshots.push((by_snapshot(&log.control), log.entries.len()));
        }
    }
    for (mut late, from) in snapshots {
        for entry in &log.entries[from..] {
            late.apply(entry);
        }
        assert_eq!(bytes(&late), bytes(&log.control));
        assert_eq!((late.next_due(), late.synced()), (log.control.next_due(), log.control.synced()));
    }
    log
}
