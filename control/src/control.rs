//! The state of the cluster, and the data that all steps of one `apply` call share.

mod cost;
mod keepalives;
mod quota;

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;

use crate::agent::{Agents, FreeIds, RemovedAgents};
use crate::audit::{Audit, AuditChain, AuditRecord, AuditTail};
use crate::base::{
    AgentId, AppliedAt, Backlog, ChangeId, ClockJumps, CommandId, EnrollmentTokenId, FeatureLevel, GroupName,
    IdempotencyKey, LogIndex, NodeId, NodeName, RoleId, Shared, ShortText, Timers, Timestamp, UserId, UserName, Work,
};
use crate::cluster::{AR_CONF, JoinToken, Node, RemovedNode};
use crate::command::{Command, Commands, DeliveryQueue};
use crate::enrollment::{EnrollmentAccess, EnrollmentToken};
use crate::fleet_history::FleetHistory;
use crate::group::{FileContent, Group, GroupFiles};
use crate::group_rule::GroupRules;
use crate::group_version::GroupVersions;
use crate::import::Staging;
use crate::log::{Event, OutcomeCache};
use crate::maintenance_window::MaintenanceWindows;
use crate::notification::Notifications;
use crate::retention::Retention;
use crate::ruleset::Ruleset;
use crate::security::{EndedLogins, Permissions, Security, SigningKey, User, WorkBudget};
use crate::session::AgentTimes;

pub use quota::ChargeRecord;
use quota::{Ledger, WritableFiles};

/// The state of the cluster. Except for [`Control::times`], it depends on the log only.
///
/// A clone is cheap at any size: the copies share their maps until one of them changes. A reader therefore has its own
/// version and never blocks `apply`.
///
/// It does not implement `Default`, so that no test checks the rules of the first feature level by accident.
#[derive(Clone, Debug)]
pub struct Control {
    pub(crate) index: LogIndex,
    pub(crate) clock: Timestamp,
    pub(crate) clock_jumps: ClockJumps,
    pub(crate) level: FeatureLevel,
    pub(crate) signing_key: Option<Shared<SigningKey>>,
    /// See [`Control::signing_key_set_at`].
    pub(crate) key_set_at: Option<LogIndex>,
    /// See [`Control::signing_key_exposed_at`].
    pub(crate) key_exposed_at: Option<LogIndex>,
    pub(crate) security: Security,
    pub(crate) ended_logins: EndedLogins,
    pub(crate) nodes: OrdMap<NodeId, Node>,
    pub(crate) removed_nodes: OrdMap<NodeId, RemovedNode>,
    pub(crate) join_tokens: OrdMap<NodeId, JoinToken>,
    pub(crate) agents: Agents,
    /// Highest agent id that was assigned or skipped. Removed agents count.
    pub(crate) last_agent: AgentId,
    /// Log index of the first complete import of agents: see [`Control::can_be_imported`].
    pub(crate) imported_at: Option<LogIndex>,
    /// Ids up to `last_agent` that no agent had. An agent gets one of them only if its registration names the id.
    pub(crate) free_ids: FreeIds,
    pub(crate) removed_agents: RemovedAgents,
    pub(crate) groups: OrdMap<GroupName, Group>,
    /// Number of the groups that each user has created. Derived.
    pub(crate) created_groups: OrdMap<UserId, usize>,
    pub(crate) files: GroupFiles,
    /// Former and staged versions of the files.
    pub(crate) versions: GroupVersions,
    pub(crate) group_rules: GroupRules,
    pub(crate) backlog: Backlog,
    pub(crate) windows: MaintenanceWindows,
    /// See [`Control::ar_conf`]. It follows from the nodes.
    pub(crate) ar_conf: FileContent,
    /// Time of the last change of `ar_conf` or removal of a group: see [`Control::files_due_since`].
    pub(crate) bundles_changed_at: Option<Timestamp>,
    pub(crate) commands: Commands,
    /// Timers of leases, imports and trials. Those of commands are in `commands`.
    pub(crate) timers: Timers,
    pub(crate) outcomes: OutcomeCache,
    /// Outcomes of requests with an idempotency key.
    pub(crate) idempotency_keys: OutcomeCache,
    /// Changes that users of the API requested.
    pub(crate) audit: Audit,
    /// Parts of imports that are not complete.
    pub(crate) staging: Staging,
    /// See [`Control::retention`].
    pub(crate) retention: Retention,
    pub(crate) notifications: Notifications,
    pub(crate) enrollment_tokens: OrdMap<EnrollmentTokenId, EnrollmentToken>,
    /// See [`Control::enrollment_access`].
    pub(crate) enrollment_access: Option<Shared<EnrollmentAccess>>,
    pub(crate) ruleset: Ruleset,
    pub(crate) ledger: Ledger,
    pub(crate) fleet_history: Shared<FleetHistory>,
    /// Not part of the state: see [`Control::with_times`].
    pub(crate) times: [AgentTimes; 2],
}

/// Data that all steps of one `apply` call share.
pub(crate) struct ApplyContext {
    pub(crate) index: LogIndex,
    /// Index of the entry that produced the outcome. It is an earlier one if an idempotency key was used before.
    pub(crate) outcome_index: LogIndex,
    pub(crate) now: Timestamp,
    /// Feature level before the entry.
    pub(crate) level: FeatureLevel,
    pub(crate) events: Vec<Event>,
    /// Number of events in which the audit log has looked for ended commands.
    pub(crate) audited_events: usize,
    /// Commands to check at the end of the step: a delivery ended, an awaited agent connected, or the rollout starts or
    /// continues.
    pub(crate) concerned: BTreeSet<CommandId>,
    /// Commands of staged versions for which this entry has found no member of an untested kind.
    pub(crate) fully_tested: BTreeSet<CommandId>,
    pub(crate) work: Work,
    /// Permissions of the author of the change.
    pub(crate) permissions: Permissions,
    /// Derived from `permissions` at the first check of a share.
    writable_files: OnceCell<WritableFiles>,
    /// Roles in the author's token, if it is of a `run_as` login.
    pub(crate) run_as: Option<Vec<RoleId>>,
    /// Address of the author's client.
    pub(crate) address: Option<ShortText>,
    /// Limit for the work of permission comparisons.
    pub(crate) budget: WorkBudget,
}

impl ApplyContext {
    /// Returns a context without events, with the permissions of the cluster itself.
    pub(crate) fn new(index: LogIndex, now: Timestamp, level: FeatureLevel) -> Self {
        let (events, concerned, permissions) = (Vec::new(), BTreeSet::new(), Permissions::of_the_cluster());
        Self {
            index,
            outcome_index: index,
            now,
            level,
            events,
            audited_events: 0,
            concerned,
            fully_tested: BTreeSet::new(),
            work: Work::at(level),
            permissions,
            writable_files: OnceCell::new(),
            run_as: None,
            address: None,
            budget: WorkBudget::at(level),
        }
    }

    pub(crate) const fn at(&self) -> AppliedAt {
        AppliedAt { index: self.index, now: self.now }
    }
}

impl Control {
    /// Returns the state before the first entry of a log. It has the rules of [`FeatureLevel::FIRST`], which a running
    /// cluster leaves within seconds. Tests use [`Control::at_level`].
    pub fn at_first_level() -> Self {
        let name = GroupName::default_group();
        let group = Group {
            name: name.clone(),
            created_at: Timestamp::default(),
            revision: LogIndex::default(),
            created_by: None,
            files_changed_at: None,
        };
        Self {
            index: LogIndex::default(),
            clock: Timestamp::default(),
            clock_jumps: ClockJumps::default(),
            level: FeatureLevel::FIRST,
            signing_key: None,
            key_set_at: None,
            key_exposed_at: None,
            security: Security::default(),
            ended_logins: EndedLogins::default(),
            nodes: OrdMap::new(),
            removed_nodes: OrdMap::new(),
            join_tokens: OrdMap::new(),
            agents: Agents::default(),
            last_agent: AgentId::MANAGER,
            imported_at: None,
            free_ids: FreeIds::default(),
            removed_agents: RemovedAgents::default(),
            groups: OrdMap::unit(name, group),
            created_groups: OrdMap::new(),
            files: GroupFiles::default(),
            versions: GroupVersions::default(),
            group_rules: GroupRules::default(),
            backlog: Backlog::default(),
            windows: MaintenanceWindows::default(),
            ar_conf: FileContent::new(AR_CONF.as_bytes()),
            bundles_changed_at: None,
            commands: Commands::default(),
            timers: Timers::default(),
            outcomes: OutcomeCache::to_retries(),
            idempotency_keys: OutcomeCache::to_keys(),
            audit: Audit::default(),
            staging: Staging::default(),
            retention: Retention::default(),
            notifications: Notifications::default(),
            enrollment_tokens: OrdMap::new(),
            enrollment_access: None,
            ruleset: Ruleset::default(),
            ledger: Ledger::default(),
            fleet_history: Shared::default(),
            times: Default::default(),
        }
    }

    /// Returns the state of a new cluster that was raised to this level at `now`, without an entry.
    ///
    /// Tests start from it. They pass [`FeatureLevel::NEWEST`] unless they check how an older log is applied.
    pub fn at_level(level: FeatureLevel, now: Timestamp) -> Self {
        let mut control = Self { clock: now, ..Self::at_first_level() };
        control.raise_level(level, &ApplyContext::new(control.index, now, control.level));
        control
    }

    /// Replaces the state by a changed copy, which must have stored no outcome. The outcome caches stay: those of a copy
    /// have no index, and building it for the outcomes of a busy cluster would delay the next entry.
    pub(crate) fn continue_as(&mut self, mut next: Self) {
        std::mem::swap(&mut self.outcomes, &mut next.outcomes);
        std::mem::swap(&mut self.idempotency_keys, &mut next.idempotency_keys);
        *self = next;
    }

    /// Returns the index of the last applied entry.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Returns the cluster clock: the highest timestamp of an applied entry.
    pub fn clock(&self) -> Timestamp {
        self.clock
    }

    /// Returns the periods that the cluster clock has skipped since [`FeatureLevel::V0_4`].
    pub fn clock_jumps(&self) -> &ClockJumps {
        &self.clock_jumps
    }

    /// Returns the feature level. Every node that may read the log supports it.
    pub fn feature_level(&self) -> FeatureLevel {
        self.level
    }

    /// Returns the registered agents.
    pub fn agents(&self) -> &Agents {
        &self.agents
    }

    /// Returns the highest id that was assigned or imported. The next enrolled agent gets the id after it, if there is
    /// one.
    pub fn last_agent(&self) -> AgentId {
        self.last_agent
    }

    /// Returns the number of agents that wait as records for the commit of an import.
    pub fn staged_agents(&self) -> usize {
        self.staging.records()
    }

    /// Returns the nodes, in order of their ids.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values()
    }

    /// Returns the node with this id.
    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(&id)
    }

    /// Returns what messages call a node: its name, or `node 4` if it has never started or was removed.
    pub fn node_label(&self, id: NodeId) -> String {
        self.node(id).map_or_else(|| format!("node {id}"), |node| node.name.to_string())
    }

    /// Returns the [labels](Self::node_label) of nodes, with commas between them.
    pub fn node_labels(&self, ids: &[NodeId]) -> String {
        Vec::from_iter(ids.iter().map(|id| self.node_label(*id))).join(", ")
    }

    /// Returns the node with this name.
    pub fn node_named(&self, name: &NodeName) -> Option<&Node> {
        self.nodes.values().find(|node| node.name == *name)
    }

    /// Checks whether a host has used a join token for this node id. The leader promotes such a node by itself.
    pub fn has_joined_with_token(&self, node: NodeId) -> bool {
        self.join_tokens.get(&node).is_some_and(|token| token.claim.is_some())
    }

    /// Checks whether a node has reported that it is a witness. This needs [`FeatureLevel::V0_5`]. A witness also keeps
    /// itself draining, so the rules for the distribution of agents do not have to know it.
    pub fn is_witness(&self, id: NodeId) -> bool {
        self.notifications.node(id).and_then(|facts| facts.host.as_deref()).is_some_and(|host| host.is_witness)
    }

    /// Returns whether a witness takes agents once no other node has a manager.
    pub fn is_standby(&self, id: NodeId) -> bool {
        self.notifications
            .node(id)
            .and_then(|facts| facts.host.as_deref())
            .is_some_and(|host| host.is_standby.is_some())
    }

    /// Returns the nodes that were removed from the cluster, or barred before they joined, in order of their ids.
    pub fn removed_nodes(&self) -> impl Iterator<Item = &RemovedNode> {
        self.removed_nodes.values()
    }

    /// Checks whether a node was removed from the cluster, or barred before it joined.
    pub fn is_removed_node(&self, id: NodeId) -> bool {
        self.removed_nodes.contains_key(&id)
    }

    /// Returns the groups, in order of their names.
    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.values()
    }

    /// Returns the group with this name.
    pub fn group(&self, name: &GroupName) -> Option<&Group> {
        self.groups.get(name)
    }

    /// Returns the rules that select members of groups.
    pub fn group_rules(&self) -> &GroupRules {
        &self.group_rules
    }

    /// Returns [`GroupName::waiting_group`] if a Wazuh manager needs it besides the cluster's groups. It may read all agents.
    pub fn waiting_group(&self) -> Option<GroupName> {
        let (group, rules) = (GroupName::waiting_group(), &self.group_rules);
        let is_needed = rules.has_secrets(&GroupName::default_group())
            && self.group(&group).is_none()
            && self.agents().iter().any(|agent| rules.withholds_default(agent));
        is_needed.then_some(group)
    }

    /// Returns the stored commands, the oldest first.
    pub fn commands(&self) -> impl DoubleEndedIterator<Item = &Arc<Command>> {
        self.commands.iter()
    }

    /// Returns the command with this id.
    pub fn command(&self, id: CommandId) -> Option<&Arc<Command>> {
        self.commands.get(id)
    }

    /// Returns the delivery queue of an agent.
    pub fn delivery_queue(&self, agent: AgentId) -> Option<&DeliveryQueue> {
        self.commands.queue(agent)
    }

    /// Returns the users and their permissions.
    pub fn security(&self) -> &Security {
        &self.security
    }

    /// Returns the stored audit records, the newest first.
    pub fn audit_log(&self) -> Vec<&AuditRecord> {
        self.audit.newest_first()
    }

    /// Returns the stored audit records after a log index, the oldest first.
    pub fn audit_after(&self, index: LogIndex) -> AuditTail<'_> {
        self.audit.after(index)
    }

    /// Returns the audit records with a hash, and the settings of the audit log.
    pub fn audit_chain(&self) -> &AuditChain {
        &self.audit.chain
    }

    /// Returns the notifications, and what was reported.
    pub fn notifications(&self) -> &Notifications {
        &self.notifications
    }

    /// Returns the users, in order of their names.
    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.security.users()
    }

    /// Returns the user with this name.
    pub fn user(&self, name: &UserName) -> Option<&User> {
        self.security.user(name)
    }

    /// Returns the key that signs tokens. It is `None` before the cluster is initialized.
    pub fn signing_key(&self) -> Option<&SigningKey> {
        self.signing_key.as_deref()
    }

    /// Returns the index of the entry that set the current signing key. It is `None` for the first key of the cluster.
    ///
    /// A change names the key of its author's token by this index. If a former key signed the token, the change is
    /// refused. This holds even if the node that verified the token did not know the new key.
    pub fn signing_key_set_at(&self) -> Option<LogIndex> {
        self.key_set_at
    }

    /// Returns the entry since which the signing key may be known outside the cluster. The leader then replaces the
    /// key.
    pub fn signing_key_exposed_at(&self) -> Option<LogIndex> {
        self.key_exposed_at
    }

    /// Returns the policies that remove agents.
    pub fn retention(&self) -> &Retention {
        &self.retention
    }

    /// Returns the enrollment tokens, in order of their ids.
    pub fn enrollment_tokens(&self) -> impl Iterator<Item = &EnrollmentToken> {
        self.enrollment_tokens.values()
    }

    /// Returns the enrollment token with this id.
    pub fn enrollment_token(&self, id: EnrollmentTokenId) -> Option<&EnrollmentToken> {
        self.enrollment_tokens.get(&id)
    }

    /// Returns the id that stands for this key of this author.
    pub(crate) fn within_author(&self, key: IdempotencyKey, context: &ApplyContext) -> ChangeId {
        self.change_id(key, &context.permissions, context.run_as.as_deref())
    }

    /// Returns whether the outcome of an earlier request with this key of this author is stored.
    pub fn knows_key(&self, key: IdempotencyKey, permissions: &Permissions, run_as: Option<&[RoleId]>) -> bool {
        self.idempotency_keys.get(self.change_id(key, permissions, run_as)).is_some()
    }

    fn change_id(&self, key: IdempotencyKey, permissions: &Permissions, run_as: Option<&[RoleId]>) -> ChangeId {
        let user = permissions.user().and_then(|name| self.user(name)).map(|user| user.id);
        let key = permissions.api_key().map_or(key, |api_key| key.of_api_key(api_key.created_in));
        key.within(user, run_as)
    }

    /// Returns the rules, decoders and lists.
    pub fn ruleset(&self) -> &Ruleset {
        &self.ruleset
    }
}
