//! The table of inputs. A row is `PATTERN => EXPRESSION`, where `f` is a copy of the fleet. The expression may prepare
//! `f`, and its result must match the pattern. A kind can have several rows, and needs at least one.

use muster_control::{
    AgentId, ApiKeyChange, ApiKeyId, AuditChange, Change, ChangeGroupFiles, CommandKind, ConfigStep, Configure,
    DrainNode, EnrollmentTokenChange, FeatureLevel, ImportPart, JoinTokenChange, LeaveGroups, MaintenanceStep, Mode,
    NewFiles, NodeId, NotifyChange, PolicyId, Reconfigure, Rehash, RemoveGroupFile, RetentionChange, RoleId,
    RolloutAction, RuleId, RulesetChange, SecurityChange, Timer, TokenSelection, UserId, WindowChange,
};

use super::fleet::{AGENTS, DAY, GROUPS, NODE, Shape, group, parse, text};
use super::groups::steps;
use super::security::{NEW, POLICY, ROLE, RULE, USER, name, others, user};
use super::{Input, agents, commands, groups, imports, nodes, security, staging};

/// Returns the inputs of the rows. `kind` gets the value for the patterns from the result of a row, and `change` gets the
/// change.
macro_rules! rows {
    (|$f:ident, $built:ident| kind: $kind:expr, change: $change:expr; $($pattern:pat => $build:expr,)*) => {{
        let _has_all_kinds = |kind| {
            #[allow(unreachable_patterns, reason = "a kind can have several rows")]
            match kind { $($pattern => {})* }
        };
        vec![$(Input {
            name: concat!(stringify!($pattern), " => ", stringify!($build)),
            build: |$f| {
                let ($built, _) = ($build, &$f);
                assert!(matches!($kind, $pattern), "the input is of another kind");
                $change
            },
        }),*]
    }};
}

pub(crate) fn all() -> impl Iterator<Item = Input> {
    let parts =
        [security_changes(), config_steps(), import_parts(), rollouts(), rollout_actions(), maintenance_steps()];
    changes().into_iter().chain(parts.into_iter().flatten()).chain(timers())
}

fn changes() -> Vec<Input> {
    use EnrollmentTokenChange as Token;
    rows! { |f, change| kind: change, change: change;
        Change::Tick => f.with_backlog().then(Change::Tick),
        Change::Authored(_) => commands::issue(CommandKind::Reconnect).with_author(f.author("wazuh")),
        Change::Idempotent(_) => commands::issue(CommandKind::Upgrade).with_idempotency_key(imports::key(), 0),

        Change::InitializeCluster(_) => nodes::initialize_again(f),
        Change::RaiseLevel(_) => f.with_many_groups().then(Change::RaiseLevel(FeatureLevel::NEWEST)),
        Change::RenewLease(_) => f.with_rules().then(nodes::renewal(1, 2, DAY)),
        Change::ReleaseLease(_) => f.with_queues().then(nodes::release()),
        Change::DrainNode(_) => Change::DrainNode(DrainNode { node: NODE, drains: true }),
        Change::RecordEnrollmentAccess(_) => {
            let access = muster_control::EnrollmentAccess::Password("p".repeat(4_094).as_str().into());
            Change::RecordEnrollmentAccess(muster_control::RecordEnrollmentAccess { access, replaces: true })
        },
        Change::BarNode(_) => Change::BarNode(NodeId::new(9)),
        Change::JoinToken(JoinTokenChange::Create { .. }) => nodes::last_join_token(f),
        Change::JoinToken(JoinTokenChange::Redeem { .. }) => nodes::redeem_join_token(f),
        Change::MaintainNodes(_) => nodes::maintain(f, MaintenanceStep::Rebalance),
        Change::Notify(NotifyChange::Report(_)) => nodes::conditions(f),
        Change::Notify(NotifyChange::Record(_)) => nodes::sent(f),
        Change::Notify(NotifyChange::RecordRecipients(_)) => nodes::recipients(f),
        Change::Notify(NotifyChange::Node(_)) => nodes::facts(),
        Change::Notify(NotifyChange::Backups(_)) => nodes::backups(),
        Change::Audit(AuditChange::Report(_)) => nodes::audit_reports(f.sized(200)),
        Change::Audit(AuditChange::Keep(_)) => nodes::shrink_audit_log(f),

        Change::EnrollAgent(_) => f.with_queues().with_rules().then(Change::EnrollAgent(agents::enrollment(1))),
        Change::EnrollAgents(_) => agents::enroll_batch(f.with_queues().with_rules().without_user()),
        Change::EnrollHttpsAgent(_) => f.with_queues().with_rules().then(agents::enroll_https()),
        Change::RenameAgent(_) => f.with_rules().then(agents::rename()),
        Change::ApproveEnrollment(_) => agents::approve(f.restricted()),
        Change::RemoveAgents(_) => agents::remove(f.with_queues().restricted()),
        Change::EnrollmentToken(Token::Create(_)) => f.with_tokens(Token::Create(agents::token(0))),
        Change::EnrollmentToken(Token::CreateWithDetails(..)) =>
            f.with_tokens(Token::CreateWithDetails(agents::token(0), agents::token_details())),
        Change::EnrollmentToken(Token::Revoke(_)) => f.with_tokens(Token::Revoke(agents::token(1).id)),
        Change::EnrollmentToken(Token::Remove(_)) => f.with_tokens(Token::Remove(TokenSelection::All)),
        Change::Retention(RetentionChange::Set(_)) =>
            f.with_retention().then(Change::Retention(RetentionChange::Set(agents::retention(None)))),
        Change::Retention(RetentionChange::Remove(_)) =>
            f.with_retention().then(Change::Retention(RetentionChange::Remove(None))),
        Change::Retention(RetentionChange::Confirm(_)) =>
            f.with_retention().then(Change::Retention(RetentionChange::Confirm(None))),

        Change::OpenSessions(_) => agents::open(f.with_queues().with_rules().shape.batch()),
        Change::CloseSessions(_) => agents::close(f.with_queues().with_rules()),
        Change::CloseSessions(_) => agents::close(f.with_queues().with_rules_of(groups::wildcard_rule)),
        Change::CloseSessions(_) => agents::close(f.with_queues().with_rules_of(groups::network_rule)),
        Change::RecordLiveness(_) => agents::keepalives(f.with_unknown_checksums().with_rules()),
        Change::RecordPolls(_) => { let count = f.shape.batch(); agents::polls(f.with_queues().with_rules(), count) },

        Change::CreateGroup(_) => f.with_many_groups().restricted().then(Change::CreateGroup(group(20_000))),
        Change::RemoveGroups(_) => groups::remove(f.with_rules()),
        Change::AssignGroup(_) => groups::assign(f.with_waiting_rollouts().with_rules().restricted()),
        Change::UnassignGroup(_) => groups::unassign(f.with_waiting_rollouts().with_rules().restricted()),
        Change::LeaveGroups(_) =>
            f.with_rules().then(Change::LeaveGroups(LeaveGroups { agent: AgentId::new(1), groups: None })),
        Change::UndoGroupChange(_) => groups::undo(f),
        Change::SetGroupRule(_) => f.with_rules().then(Change::SetGroupRule(groups::rule(0))),
        Change::PutGroupFile(_) => Change::PutGroupFile(groups::put_large(f.with_files(), 10_000, b'b')),
        Change::RemoveGroupFile(_) => f.with_files()
            .then(Change::RemoveGroupFile(RemoveGroupFile { group: group(0), path: groups::path(10_000) })),
        Change::ChangeGroupFiles(ChangeGroupFiles { files: NewFiles::Edits(_), .. }) =>
            staging::edit(f.with_files()),
        Change::ChangeGroupFiles(ChangeGroupFiles { files: NewFiles::Version(_), .. }) => groups::restore(f),
        Change::ChangeGroupFiles(_) => staging::edit_for_no_agent(f.with_long_reports()),
        Change::ChangeGroupFiles(_) => staging::edit_last_block(f, staging::same_filter),
        Change::ChangeGroupFiles(_) => staging::edit_last_block(f, staging::own_filter),
        Change::ChangeGroupFiles(_) => staging::replace_all_filters(f),
        Change::ChangeGroupFiles(_) => staging::supersede(f),
        Change::Tick => staging::stage_untested(f),
        Change::Tick => staging::expire_all(f),
        Change::RemoveAgents(_) => staging::admit_members(f.with_long_reports()),
        Change::RecordLiveness(_) => staging::confirm_canary(f.with_long_reports()),
        Change::Tick => staging::release_after_canary(f.with_long_reports()),
        Change::PurgeGroupHistory(_) => f.with_files().then(Change::PurgeGroupHistory(group(0))),
        Change::RequireStaging(_) => Change::RequireStaging(groups::require_staging(f.with_files(), 0)),
        Change::MaintenanceWindows(WindowChange::Set(_)) => f.with_queues().then(groups::set_windows(0)),
        Change::MaintenanceWindows(WindowChange::Remove(_)) =>
            f.with_waiting_rollouts().then(Change::MaintenanceWindows(WindowChange::Remove(group(0)))),
        Change::MaintenanceWindows(WindowChange::RefreshZone(_)) =>
            f.with_windows().then(Change::MaintenanceWindows(WindowChange::RefreshZone(groups::zone()))),
        Change::ApplyConfig(_) => Change::ApplyConfig(groups::config(f, steps(f, 100, |n| staging::step(f, n)))),

        Change::IssueCommand(_) => f.with_queues().then(commands::issue(CommandKind::ActiveResponse)),
        Change::IssueCommand(_) => f.restricted().then(commands::issue(CommandKind::Restart)),
        Change::IssueCommand(_) => commands::trigger(f),
        Change::RollOut(_) => commands::roll_out(f.with_windows(), CommandKind::Restart),
        Change::ControlRollout(_) => commands::control(f.with_released_version(), RolloutAction::Cancel),
        Change::MarkSent(_) => { let count = f.shape.batch(); commands::mark_sent(f.with_queues(), count) },
        Change::Receipts(_) => commands::receipts(f),
        Change::Receipts(_) => commands::daemon_reports(f),

        Change::ImportAgents(_) => Change::ImportAgents(imports::request(f.with_rules().shape, 0, 127)),
        Change::StageImport(_) =>
            imports::stage(0, ImportPart::NewAgents(imports::request(f.with_draft().with_rules().shape, 0, 127).into())),
        Change::CommitImport(_) => imports::commit_draft(f),
        Change::DiscardImport(_) => f.with_draft().then(Change::DiscardImport(imports::key())),
        Change::Ruleset(RulesetChange::Propose(_)) => imports::propose(f),
        Change::Ruleset(RulesetChange::Judge(_)) => imports::judge(f.with_trial()),
        Change::Ruleset(RulesetChange::Judge(_)) => imports::judge(f.with_held_steps()),
        Change::Ruleset(RulesetChange::Report(_)) => imports::report_host(),

        Change::Security(_) => Change::Security(SecurityChange::Import(security::objects(0..f.sized(500)))),
        Change::Security(_) => f.with_most_links().then(Change::Security(SecurityChange::RevokeAll)),
        Change::Security(_) =>
            Change::Security(SecurityChange::RemovePolicies(Some(others(f.with_most_links(), PolicyId::new)))),
        Change::IssueCommand(_) => commands::restart_parts(f.with_agent_policies()),
        Change::Authored(_) => commands::restart_parts(f).with_author(f.key_with_policies()),
        Change::RevokeTokens(_) => f.with_objects().then(Change::RevokeTokens(user(0))),
        Change::EndLogin(_) => f.with_objects().then(security::end_login(0)),
        Change::ReplaceSigningKey(_) => f.with_objects().then(nodes::replace_key()),
        Change::ApiKey(ApiKeyChange::Create(_)) => f.with_keys(security::create_key(0)),
        Change::ApiKey(ApiKeyChange::Revoke(_)) => f.with_keys(ApiKeyChange::Revoke(ApiKeyId::new(1))),
        Change::ApiKey(ApiKeyChange::Used(_)) => f.with_keys(ApiKeyChange::Used(ApiKeyId::new(1))),
    }
}

fn security_changes() -> Vec<Input> {
    use SecurityChange as S;
    rows! { |f, change| kind: change, change: f.secure(change);
        S::CreateUser(..) => S::CreateUser(user(NEW), text(0)),
        S::AddSsoUser(..) => S::AddSsoUser(parse("sso/new"), text(0)),
        S::SetPassword(..) => S::SetPassword(USER, text(1)),
        S::SetOwnPassword(..) => S::SetOwnPassword(UserId::new(1), text(1), false),
        S::Rehash(_) => S::Rehash(Rehash { user: user(0), from: text(0), to: text(1) }),
        S::SetRunAs(..) => S::SetRunAs(USER, true),
        S::RemoveUsers(_) => S::RemoveUsers(Some(others(f, UserId::new))),
        S::CreateRole(_) => S::CreateRole(name(NEW)),
        S::RenameRole(..) => S::RenameRole(ROLE, name(NEW)),
        S::RemoveRoles(_) => S::RemoveRoles(Some(others(f, RoleId::new))),
        S::CreatePolicy(..) => S::CreatePolicy(name(NEW), security::policy(NEW)),
        S::ChangePolicy(..) => S::ChangePolicy(POLICY, Some(name(NEW)), Some(security::policy(NEW))),
        S::RemovePolicies(_) => S::RemovePolicies(Some(others(f, PolicyId::new))),
        S::CreateRule(..) => S::CreateRule(name(NEW), security::rule(NEW), None),
        S::ChangeRule(..) => S::ChangeRule(RULE, Some(name(NEW)), Some(security::rule(NEW)), None),
        S::RemoveRules(_) => S::RemoveRules(Some(others(f, RuleId::new))),
        S::LinkRoles(..) => S::LinkRoles(USER, others(f, RoleId::new), Some(0)),
        S::UnlinkRoles(..) => S::UnlinkRoles(USER, None),
        S::LinkPolicies(..) => S::LinkPolicies(ROLE, others(f, PolicyId::new), Some(0)),
        S::UnlinkPolicies(..) => S::UnlinkPolicies(ROLE, None),
        S::LinkRules(..) => S::LinkRules(ROLE, others(f, RuleId::new)),
        S::UnlinkRules(..) => S::UnlinkRules(ROLE, None),
        S::RevokeAll => S::RevokeAll,
        S::Configure(_) => S::Configure(Configure { mode: Mode::Black, token_lifetime: None }),
        S::Reconfigure(_) => S::Reconfigure(Reconfigure { mode: Some(Mode::Black), token_lifetime: None }),
        S::SetStrictPermissions(_) => S::SetStrictPermissions(false),
        S::Import(_) => S::Import(security::objects(NEW..NEW + f.part(f.sized(400)))),
    }
}

/// Each row is a plan with steps of one kind.
fn config_steps() -> Vec<Input> {
    use ConfigStep as S;
    rows! { |f, list| kind: list[0], change: Change::ApplyConfig(groups::config(f, list));
        S::CreateGroup(_) => steps(f.restricted(), 5_000, groups::create_step),
        S::RemoveGroup(_) => steps(f, 340, |n| S::RemoveGroup(group(339 - n))),
        S::ChangeFiles(_) => steps(f.with_many_groups().restricted(), 7_500, groups::files_step),
        S::ChangeFiles(_) => steps(f.with_many_groups().with_group_policies(), 7_500, groups::files_step),
        S::RequireStaging(_) => {
            f.with_many_groups();
            steps(f, 10_000, |n| S::RequireStaging(groups::require_staging(f, n)))
        },
        S::SetRule(_) => steps(f, GROUPS, |n| S::SetRule(groups::rule(n))),
        S::SetWindows(_) => steps(f.with_planned_rollouts(1), GROUPS, groups::windows_step),
        S::RemoveWindows(_) => steps(f.with_windows(), GROUPS, |n| S::RemoveWindows(group(n))),
        S::SetPolicy(..) => steps(f.with_objects(), 400, |n| S::SetPolicy(name(n), security::policy(NEW + n))),
        S::RemovePolicy(_) => steps(f.with_objects(), 400, |n| S::RemovePolicy(name(n))),
        S::SetRole(..) => steps(f.with_objects(), 400, groups::role_step),
        S::SetRole(..) => steps(f.with_most_links(), 20, groups::role_step),
        S::RemoveRole(_) => steps(f.with_objects(), 400, |n| S::RemoveRole(name(n))),
        S::SetRetention(_) =>
            steps(f.with_many_groups(), 10_000, |n| S::SetRetention(agents::retention(Some(group(n))))),
        S::RemoveRetention(_) => steps(f.with_retention(), GROUPS, |n| S::RemoveRetention(Some(group(n)))),
    }
}

/// Each row is the commit of an import with parts of one kind. It has their number, and a function that returns them.
fn import_parts() -> Vec<Input> {
    use ImportPart as P;
    rows! { |f, parts| kind: parts.1(f.shape, 0), change: imports::commit(f.restricted(), parts.0, parts.1);
        P::Agents(_) => (12, |shape, n| P::Agents(imports::request(shape, n, 4))),
        P::NewAgents(_) => (2, |shape, n| P::NewAgents(imports::request(shape, n, 127).into())),
        P::File(_) => (f.sized(2_500), |_, n| P::File(groups::put(n, b'a', 6_000))),
        P::Security(_) =>
            (9, |shape: Shape, n| P::Security(security::rules(shape.sized(500) * n..shape.sized(500) * (n + 1)))),
        P::Ruleset(_) => (5, imports::ruleset_part),
    }
}

/// Each row is a rollout of one kind of command.
fn rollouts() -> Vec<Input> {
    use CommandKind as K;
    rows! { |f, kind| kind: kind, change: commands::roll_out(f.with_queues(), kind);
        K::Restart => K::Restart,
        K::Reconnect => K::Reconnect,
        K::ActiveResponse => K::ActiveResponse,
        // Staged versions have their own rows above.
        K::Upgrade | K::Configuration => K::Upgrade,
    }
}

fn rollout_actions() -> Vec<Input> {
    use RolloutAction as A;
    rows! { |f, action| kind: action, change: commands::control(f.restricted(), action);
        A::Pause => f.with_waiting_rollouts().then(A::Pause),
        A::Resume => f.with_paused_rollout().then(A::Resume),
        A::Cancel => f.with_queues().then(A::Cancel),
        A::OverrideWindows => f.with_waiting_rollouts().then(A::OverrideWindows),
    }
}

fn maintenance_steps() -> Vec<Input> {
    use MaintenanceStep as S;
    rows! { |f, step| kind: step, change: nodes::maintain(f, step);
        S::OrderRestarts => S::OrderRestarts,
        S::OrderRestartsWithManagers => S::OrderRestartsWithManagers,
        S::BeginRestart => S::BeginRestart,
        S::RecordManagerRestart => S::RecordManagerRestart,
        S::CancelRestarts => S::CancelRestarts,
        S::Rebalance => S::Rebalance,
        S::EndRebalance => S::EndRebalance,
    }
}

/// Each row prepares a state in which the timer is the next one, and lets it become due.
fn timers() -> Vec<Input> {
    rows! { |f, timer| kind: timer, change: Change::Tick;
        Timer::Lease(_) => f.with_queues().with_short_lease().wait(),
        Timer::Return(_) => f.with_lost_node().wait(),
        Timer::PollTimeout(_) => f.with_polling_agents().wait(),
        Timer::Begin(_) => { let count = f.shape.commands; f.with_planned_rollouts(count).wait() },
        Timer::Begin(_) => f.with_closed_last_groups().wait(),
        Timer::SendBefore(_) => f.with_queues().wait(),
        Timer::DeliveryQueue(_) => f.with_sent_deliveries(AGENTS).wait(),
        Timer::Configuration(_) => f.with_released_version().wait(),
        Timer::MaintenanceWindows => f.with_waiting_rollouts().wait(),
        Timer::GroupRules => f.with_rules().wait(),
        Timer::Retention => f.with_retention().wait(),
        Timer::Import(_) => f.with_draft().wait(),
        Timer::RulesetTrial => f.with_trial().wait(),
    }
}
