//! Changes of rules, decoders and lists, and their trial on one host.

mod hosts;
mod restore;

use crate::audit::AuditReport;
use crate::base::{LogIndex, NodeId, NodeName, Refusal, RulesetRefusal, Shared, ShortText, Timer};
use crate::config::HeldSteps;
use crate::control::{ApplyContext, Control};
use crate::import::{ImportPart, StagedPart};
use crate::log::Outcome;
use crate::ruleset::{
    HostState, ProposeRuleset, Ruleset, RulesetChange, RulesetEdit, RulesetFiles, RulesetHost, RulesetResult,
    RulesetTrial, TrialReport, Verdict,
};

impl Control {
    pub(crate) fn change_ruleset(&mut self, change: &RulesetChange, context: &ApplyContext) -> Outcome {
        let result = match change {
            RulesetChange::Propose(propose) => self.propose_ruleset(propose, None, context),
            RulesetChange::Judge(report) => self.apply_verdict(report, context),
            RulesetChange::Report(host) => self.report_ruleset(host),
        };
        result.map_or_else(Outcome::Refused, |()| Outcome::Done)
    }

    /// Starts a trial. `held` has the other steps, if the edits are part of a plan of the configuration.
    pub(crate) fn propose_ruleset(
        &mut self,
        propose: &ProposeRuleset,
        held: Option<HeldSteps>,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        if self.ruleset.trial.is_some() {
            return Err(RulesetRefusal::Busy.into()); // the parts stay, so that the author can propose them again
        }
        let mut parts = imbl::OrdMap::new();
        if let Some(staged) = propose.staged {
            let import = self.within_author(staged.import, context);
            parts = self.staging.whole(import, staged.parts).ok_or(Refusal::ImportIncomplete)?;
            self.staging.discard(import, &mut self.timers);
        }
        let edits: Vec<_> = staged_edits(parts.values()).chain(&propose.edits).collect();
        // The author may have lost a permission since the parts arrived.
        edits.iter().try_for_each(|edit| edit.authorize(&context.permissions))?;
        let edits = RulesetEdit::joined(&edits)?;
        let (files, charged) = (self.ruleset.files.edited(&edits, context.index)?, self.charged_user(context));
        self.ledger.with_ruleset(&self.ruleset.files, &files, charged)?;
        let is_same = self.ruleset.files.is_same(&files);
        let trial = RulesetTrial {
            change: context.index,
            author: context.permissions.user().cloned(),
            is_run_as: context.run_as.is_some(),
            api_key: context.permissions.api_key_label(),
            address: context.address.clone(),
            is_strict: propose.is_strict,
            hosts: Vec::new(),
            reasons: Vec::new(),
            until: context.now,
            held,
            charged,
            edits: Shared::new(edits),
        };
        if is_same {
            self.end_trial(trial, None, None, Vec::new(), context);
        } else {
            self.select_host(trial, context);
        }
        Ok(())
    }

    /// Gives the trial to a running host that has not had it, or ends it. Hosts with the current ruleset come first:
    /// another one may refuse the files for a reason of its own.
    fn select_host(&mut self, mut trial: RulesetTrial, context: &ApplyContext) {
        let (running, down): (Vec<_>, Vec<_>) = self
            .ruleset_hosts()
            .filter(|(node, _)| !trial.hosts.contains(&node.id))
            .partition(|(node, host)| node.lease_until.is_some() && node.generation == host.generation);
        let rank = |host: &RulesetHost| (host.state != HostState::Loaded, host.revision != self.ruleset.revision);
        if let Some(host) = running.iter().min_by_key(|(_, host)| rank(host)).map(|(node, _)| node.id) {
            trial.hosts.push(host);
            trial.until = context.now.plus(RulesetTrial::TIMEOUT);
            self.timers.set(trial.until, Timer::RulesetTrial);
            self.ruleset.trial = Some(trial);
        } else {
            let mut reasons = std::mem::take(&mut trial.reasons);
            reasons.extend(down.iter().map(|(node, _)| reason(&node.name, "the node is down or starting")));
            self.end_trial(trial, Some(RulesetRefusal::NoHost), None, reasons, context);
        }
    }

    /// Takes the trial from this host, if it has it.
    fn take_trial(&mut self, host: NodeId) -> Option<RulesetTrial> {
        let trial = self.ruleset.trial.take_if(|trial| trial.host() == Some(host))?;
        self.timers.clear(trial.until, Timer::RulesetTrial);
        Some(trial)
    }

    /// Selects another host if this one has the trial. Never alter the words in `why`: they are part of the state.
    pub(crate) fn move_trial(&mut self, host: NodeId, why: &str, context: &ApplyContext) {
        if let Some(mut trial) = self.take_trial(host) {
            trial.reasons.extend(self.nodes.get(&host).map(|node| reason(&node.name, why)));
            self.select_host(trial, context);
        }
    }

    pub(crate) fn expire_trial(&mut self, context: &ApplyContext) {
        if let Some(host) = self.ruleset.trial.as_ref().and_then(RulesetTrial::host) {
            self.move_trial(host, "the node gave no verdict in time", context);
        }
    }

    fn apply_verdict(&mut self, report: &TrialReport, context: &ApplyContext) -> Result<(), Refusal> {
        if !self.ruleset.trial.as_ref().is_some_and(|trial| trial.is_judged_by(report)) {
            return Err(RulesetRefusal::NoTrial.into());
        }
        let refusal = match report.verdict {
            Verdict::Unable => {
                self.move_trial(report.node, report.messages.first().map_or("", ShortText::as_str), context);
                return Ok(());
            }
            Verdict::Refused(refusal) => Some(refusal),
            Verdict::Accepted => {
                let files = self.ruleset.files_on_trial().ok_or(RulesetRefusal::NoTrial)?;
                let charged = self.ruleset.trial.as_ref().and_then(|trial| trial.charged);
                // The files fit: the proposal was checked, and no file changes during a trial.
                self.ledger = self.ledger.with_ruleset(&self.ruleset.files, &files, charged)?;
                self.set_ruleset(files, report.change, true);
                None
            }
        };
        let trial = self.take_trial(report.node).ok_or(RulesetRefusal::NoTrial)?;
        let host = self.nodes.get(&report.node).map(|node| node.name.clone());
        self.end_trial(trial, refusal, host, report.messages.clone(), context);
        Ok(())
    }

    /// Stores the result and the audit record of a change.
    fn end_trial(
        &mut self,
        trial: RulesetTrial,
        refusal: Option<RulesetRefusal>,
        host: Option<NodeName>,
        messages: Vec<ShortText>,
        context: &ApplyContext,
    ) {
        if let Some(report) = AuditReport::of_trial(&trial, refusal.map(Refusal::from)) {
            self.record(report, context);
        }
        if self.ruleset.results.len() >= Ruleset::RESULTS_LIMIT {
            self.ruleset.results.pop_front();
        }
        let result = RulesetResult {
            change: trial.change,
            author: trial.author,
            refusal,
            host,
            messages,
            api_key: trial.api_key,
        };
        self.ruleset.results.push_back(Shared::new(result));
    }

    pub(crate) fn set_ruleset(&mut self, files: RulesetFiles, revision: LogIndex, is_tried: bool) {
        (self.ruleset.files, self.ruleset.revision, self.ruleset.is_tried) = (files, revision, is_tried);
    }

    fn report_ruleset(&mut self, host: &Shared<RulesetHost>) -> Result<(), Refusal> {
        if self.nodes.get(&host.node).ok_or(Refusal::UnknownNode)?.generation != host.generation {
            return Err(Refusal::StaleGeneration);
        }
        let has_files = host.revision == self.ruleset.revision && host.revision != LogIndex::default();
        self.ruleset.is_tried |= has_files && host.state == HostState::Loaded;
        self.ruleset.hosts.insert(host.node, host.clone());
        Ok(())
    }

    /// Applies the edits in the parts of an import. They need no trial: they come from a manager, and the cluster may
    /// have no host yet. Each host tries them before it keeps them.
    pub(crate) fn import_ruleset<'a>(
        &mut self,
        parts: impl Iterator<Item = &'a StagedPart>,
        context: &ApplyContext,
    ) -> Result<(), RulesetRefusal> {
        let edits: Vec<_> = staged_edits(parts).collect();
        if edits.is_empty() {
            return Ok(());
        }
        if self.ruleset.trial.is_some() {
            return Err(RulesetRefusal::Busy);
        }
        let files = self.ruleset.files.edited(&RulesetEdit::joined(&edits)?, context.index)?;
        if !self.ruleset.files.is_same(&files) {
            self.set_ruleset(files, context.index, false);
        }
        Ok(())
    }
}

fn staged_edits<'a>(parts: impl Iterator<Item = &'a StagedPart>) -> impl Iterator<Item = &'a RulesetEdit> {
    parts.flat_map(|part| match &*part.part {
        ImportPart::Ruleset(edits) => edits.as_slice(),
        ImportPart::Agents(_) | ImportPart::NewAgents(_) | ImportPart::File(_) | ImportPart::Security(_) => &[],
    })
}

fn reason(host: &NodeName, why: &str) -> ShortText {
    ShortText::truncated(&format!("{host}: {why}"))
}

#[cfg(test)]
mod tests;
