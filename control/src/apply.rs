//! Applies a log entry: runs due timers, detects a repeated change, and calls the transition of the change's subject.

mod backlog;
mod config;
mod denial;
mod due_timers;
mod idempotency;
mod quick;

use crate::audit::AuditReport;
use crate::base::{FeatureLevel, Refusal, Shared};
use crate::command::IssueCommand;
use crate::control::{ApplyContext, Control};
use crate::log::{Applied, CachedOutcome, Change, Entry, Outcome};
use crate::ruleset::RulesetChange;

impl Control {
    /// Applies one committed entry. Returns its outcome and events.
    ///
    /// An invalid change returns a refusal, never a panic. A repeated change id returns the first outcome, or a refusal
    /// if the change differs.
    pub fn apply(&mut self, entry: &Entry) -> Applied {
        self.index = entry.index;
        if self.level >= FeatureLevel::V0_4 {
            self.clock_jumps.note(self.clock, entry.timestamp);
        }
        self.clock = self.clock.max(entry.timestamp); // the clock of a new leader may be behind
        let mut context = ApplyContext::new(entry.index, self.clock, self.level);
        self.outcomes.build_index();
        self.idempotency_keys.build_index();
        self.audit.advance(context.index, context.now, &self.clock_jumps, self.level);
        context.work.budget = self.timers_budget(&entry.change, &context);
        self.run_due_timers(&mut context);
        self.advance_commands(&mut context); // first, so that a command that stops now is not sent by this change
        context.work.budget = self.entry_budget(&context);
        let (index, outcome) = match self.outcomes.get(entry.change_id) {
            Some(first) if first.fingerprint == entry.fingerprint => (first.index, first.outcome.clone()),
            Some(_) => (entry.index, Outcome::Refused(Refusal::ChangeIdReused)),
            None => {
                let outcome = self.apply_first(entry, &mut context);
                (context.outcome_index, outcome)
            }
        };
        self.advance_commands(&mut context);
        self.start_staged_version(&mut context);
        self.record_commands(&context);
        Applied { index, outcome, events: context.events, work: context.work.total() }
    }

    fn apply_first(&mut self, entry: &Entry, context: &mut ApplyContext) -> Outcome {
        let outcome = match &entry.change {
            Change::Authored(authored) => {
                // While the copy exists, each write copies its path in the tree.
                let before = AuditReport::needs_state_before(&authored.change).then(|| Box::new(self.clone()));
                let authorized = self.set_author(authored, context);
                let outcome = authorized.map_or_else(Outcome::Refused, |()| self.apply_change(&entry.change, context));
                let report = self.report_of(before.as_deref().unwrap_or(self), authored, &outcome, context);
                drop(before);
                if let Some(report) = report {
                    self.record(report, context);
                }
                if authorized.is_err() {
                    // Not stored: the token stays invalid, but a client may retry the change with a valid one.
                    return outcome;
                }
                outcome
            }
            change @ Change::IssueCommand(IssueCommand { triggered: Some(_), issuer: Some(daemon), .. }) => {
                let outcome = self.apply_change(change, context);
                self.record(AuditReport::of_change(daemon, None, (change, &outcome), [self, self]), context);
                outcome
            }
            change => self.apply_change(change, context),
        };
        if entry.change != Change::Tick {
            // No proposer retries a tick or needs its outcome.
            let owner = self.share_owner(context);
            self.outcomes.remember(Shared::new(CachedOutcome {
                change_id: entry.change_id,
                fingerprint: entry.fingerprint,
                index: context.outcome_index,
                at: context.now,
                outcome: outcome.clone(),
                owner,
            }));
        }
        outcome
    }

    pub(crate) fn apply_change(&mut self, change: &Change, context: &mut ApplyContext) -> Outcome {
        match change {
            Change::Tick => self.continue_backlog(context),
            Change::InitializeCluster(initialize) => self.initialize_cluster(initialize, context),
            Change::RenewLease(renew) => self.renew_lease(renew, context),
            Change::ReleaseLease(release) => self.release_lease(release, context),
            Change::EnrollAgent(enroll) => self.enroll_agent(enroll, context),
            Change::RemoveAgents(remove) => self.remove_agents(remove, context),
            Change::OpenSessions(open) => self.open_sessions(open, context),
            Change::CloseSessions(close) => self.close_sessions(close, context),
            Change::RecordLiveness(record) => self.record_liveness(record, context),
            Change::CreateGroup(name) => self.create_group(name, context),
            Change::RemoveGroups(remove) => self.remove_groups(remove, context),
            Change::AssignGroup(assign) => self.assign_group(assign, context),
            Change::UnassignGroup(unassign) => self.unassign_group(unassign, context),
            Change::LeaveGroups(leave) => self.leave_groups(leave, context),
            Change::IssueCommand(issue) => self.issue_command(issue, context),
            Change::MarkSent(mark) => self.mark_sent(mark, context),
            Change::Receipts(receipts) => self.receipts(receipts, context),
            Change::RevokeTokens(user) => self.revoke_tokens(user, context),
            Change::ApiKey(change) => self.change_api_key(change, context),
            Change::EndLogin(end) => self.end_login(end, context),
            Change::ImportAgents(import) => {
                self.within_shares(context, |state, context| state.import_batch(import, context))
            }
            Change::Authored(authored) => self.apply_change(&authored.change, context),
            Change::EnrollAgents(enroll) => self.enroll_agents(enroll, context),
            Change::PutGroupFile(put) => self.put_group_file(put, context),
            Change::RemoveGroupFile(remove) => self.remove_group_file(remove, context),
            Change::ChangeGroupFiles(change) => self.change_group_files(change, context),
            Change::RequireStaging(require) => self.require_staging(require, context),
            Change::PurgeGroupHistory(group) => self.purge_group_history(group, context).into(),
            Change::Security(change) => {
                self.within_shares(context, |state, context| state.change_security(change, context))
            }
            Change::RollOut(roll_out) => self.roll_out(roll_out, context),
            Change::ControlRollout(control) => self.control_rollout(control, context),
            Change::Idempotent(idempotent) => self.apply_idempotent(idempotent, context),
            Change::DrainNode(drain) => self.drain_node(drain, context),
            Change::StageImport(stage) => self.stage_import(stage, context),
            Change::CommitImport(commit) => self.commit_import(commit, context),
            Change::DiscardImport(import) => self.discard_import(*import, context),
            Change::RaiseLevel(level) => self.raise_level(*level, context),
            Change::ReplaceSigningKey(replace) => self.replace_signing_key(replace, context),
            Change::BarNode(node) => self.bar_node(*node),
            Change::JoinToken(change) => self.change_join_token(change, context).into(),
            Change::RenameAgent(rename) => self.rename_agent(rename, context),
            Change::ApproveEnrollment(approve) => self.approve_enrollment(approve, context),
            Change::Retention(change) => self.change_retention(change, context),
            Change::MaintainNodes(maintain) => self.maintain_nodes(maintain, context),
            Change::Notify(change) => self.notify(change, context),
            Change::Audit(change) => self.change_audit(change, context),
            Change::UndoGroupChange(change) => self.undo_group_change(*change, context),
            Change::RecordPolls(record) => self.record_polls(record, context),
            Change::EnrollHttpsAgent(request) => self.enroll_https_agent(request, context),
            Change::EnrollmentToken(change) => self.change_enrollment_token(change, context),
            Change::RecordEnrollmentAccess(record) => self.record_enrollment_access(record),
            Change::SetGroupRule(set) => self.set_group_rule(set, context),
            Change::MaintenanceWindows(change) => self.change_windows(change, context),
            Change::ApplyConfig(apply) => self.apply_config(apply, context),
            Change::Ruleset(RulesetChange::Judge(report)) => self.judge_with_steps(report, context),
            Change::Ruleset(change) => self.change_ruleset(change, context),
        }
    }

    /// Returns the outcome and the report of a change of a user, if it would have no effect on this state. With a
    /// linearizable view, a node can then respond without an entry.
    pub fn without_effect(&self, change: &Change) -> Option<(Outcome, AuditReport)> {
        let Change::Authored(authored) = change else { return None };
        if change.needs() > self.feature_level() {
            return None; // its report may have words that earlier versions cannot read
        }
        let (mut after, mut context) = (self.clone(), ApplyContext::new(self.index.next(), self.clock, self.level));
        let outcome = match after.set_author(authored, &mut context) {
            Ok(()) => after.apply_change(change, &mut context),
            Err(refusal) => Outcome::Refused(refusal),
        };
        let report = after.report_of(self, authored, &outcome, &context)?;
        report.facts.result.is_without_effect().then_some((outcome, report))
    }
}
