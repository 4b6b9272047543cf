//! The steps of a trial and of a repair on this host. They do not use the log.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use muster_control::{
    FileKind, HostState, LogIndex, Ruleset, RulesetEdit, RulesetFiles, RulesetRefusal, RulesetTrial, Verdict,
};
use tokio::sync::Mutex;

use super::analysisd;
use super::analysisd::Reload;
use super::analysisd::newly_ignored;
use super::disk::{Disk, RefusedRevision};
use super::list_check::check_list;
use super::named_files::NamedFiles;
use super::refusal::explained;
use crate::home::Home;
use crate::local_edits::UndoneEdit;

/// Number of reloads of one revision during which analysisd may end. One can be a restart by an operator.
const MAX_BROKEN_RELOADS: usize = 2;

/// Number of files that the message about drift names.
const SHOWN_DRIFT: usize = 3;

/// The manager beside this node.
pub(super) struct Host {
    home: Home,
    disk: Arc<Mutex<Disk>>,
    /// Warnings of analysisd in the last trial.
    trial_warnings: Vec<String>,
    /// Revisions whose reloads broke, since the last one that worked.
    broken: Vec<LogIndex>,
    is_behind: bool,
    may_use_trial: bool,
    drift: BTreeSet<String>,
}

impl Host {
    pub(super) fn new(home: Home, cluster: &str) -> Self {
        let disk = Arc::new(Mutex::new(Disk::open(home.clone(), cluster)));
        Self {
            home,
            disk,
            trial_warnings: Vec::new(),
            broken: Vec::new(),
            is_behind: false,
            may_use_trial: false,
            drift: BTreeSet::new(),
        }
    }

    /// Runs a function on a thread that may block. If the caller is cancelled, the next one waits for its end.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let mut disk = Arc::clone(&self.disk).lock_owned().await;
        tokio::task::spawn_blocking(move || work(&mut disk)).await.map_err(io::Error::other)?
    }

    /// Restores the files of a write that was not kept.
    pub(super) async fn undo(&self) -> io::Result<()> {
        self.on_disk(|disk| disk.undo(false)).await
    }

    /// Returns the local edits that were replaced since the last call.
    pub(super) async fn undone_edits(&self) -> Vec<UndoneEdit> {
        std::mem::take(&mut self.disk.lock().await.undone)
    }

    /// Returns whether the last [`Host::load`] left files that analysisd has not loaded.
    pub(super) fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// Returns whether analysisd has loaded the files of the last trial, or may still do so.
    pub(super) fn may_use_trial(&self) -> bool {
        self.may_use_trial
    }

    /// Returns a message for the operator if the last [`Host::load`] found files that the cluster never had.
    pub(super) fn drift(&self) -> Option<String> {
        let shown: Vec<_> = self.drift.iter().take(SHOWN_DRIFT).map(|path| format!("etc/{path}")).collect();
        let more = match self.drift.len() {
            0 => return None,
            count if count > SHOWN_DRIFT => format!(" and {} more", count - SHOWN_DRIFT),
            _ => String::new(),
        };
        // The names stand last, because a long message is cut.
        Some(format!(
            "The ruleset has drifted: this host has files that the cluster does not have. To adopt them, run `muster \
             import --ruleset {}` on the host. To remove them, delete them there with `rm`. Files: {}{more}.",
            self.home.join("etc").display(),
            shown.join(", "),
        ))
    }

    /// Makes the files equal to the ruleset, and reloads them if any has changed. Returns the state with its messages.
    pub(super) async fn load(&mut self, ruleset: &Ruleset) -> (HostState, Vec<String>) {
        match self.repair(ruleset).await {
            Ok(result) => result,
            Err(error) => (HostState::Failed, vec![self.undo().await.err().unwrap_or(error).to_string()]),
        }
    }

    async fn repair(&mut self, ruleset: &Ruleset) -> io::Result<(HostState, Vec<String>)> {
        let (files, revision) = (ruleset.files().clone(), ruleset.revision());
        let ping = analysisd::ping(&self.home).await;
        let (differences, record) = self
            .on_disk({
                let files = files.clone();
                move |disk| {
                    disk.undo(false)?;
                    let differences = disk.compare(&files)?;
                    if differences.is_empty() {
                        disk.note_local_edits(&files);
                        disk.keep(&files, None)?;
                    }
                    Ok((differences, disk.record.clone()))
                }
            })
            .await?;
        self.drift = record.drift;
        self.is_behind = !differences.is_empty() || !record.unloaded.is_empty();
        if !self.is_behind {
            return Ok(
                ping.map_or_else(|why| (HostState::Stopped, vec![why]), |()| (HostState::Loaded, record.warnings))
            );
        }
        if let Some(refused) = record.refused.filter(|refused| refused.revision == revision.get()) {
            let is_harmful = self.broken.iter().filter(|broken| **broken == revision).count() >= MAX_BROKEN_RELOADS;
            if ping.is_err() || is_harmful || self.on_disk(|disk| disk.conditions()).await? == refused.conditions {
                return Ok((HostState::Refused, refused.messages));
            }
        }
        if let Err(why) = ping {
            // analysisd must start with the current files, and a bad local file may be the reason why it does not.
            if ruleset.is_tried() && !differences.is_empty() {
                self.on_disk(move |disk| disk.write(&files, &differences).and_then(|()| disk.keep(&files, None)))
                    .await?;
            }
            return Ok((HostState::Stopped, vec![why]));
        }
        self.on_disk({
            let files = files.clone();
            move |disk| disk.write(&files, &differences)
        })
        .await?;
        self.reload(files, revision).await
    }

    /// Reloads the open write of a revision, and keeps or undoes it.
    async fn reload(&mut self, files: RulesetFiles, revision: LogIndex) -> io::Result<(HostState, Vec<String>)> {
        let (messages, is_refused) = match analysisd::reload(&self.home).await {
            Reload::Loaded(warnings) => {
                tracing::info!(%revision, "ruleset loaded");
                self.broken.clear();
                let result = (HostState::Loaded, warnings.clone());
                return self.on_disk(move |disk| disk.keep(&files, Some(warnings)).map(|()| result)).await;
            }
            Reload::Refused(reasons) => (explained(reasons, &files), true),
            Reload::NotStarted(why) => (vec![why], true),
            Reload::Broken(why) => {
                self.broken.push(revision);
                (vec![why], false)
            }
        };
        self.on_disk(move |disk| {
            disk.undo(is_refused)?;
            let (revision, conditions) = (revision.get(), disk.conditions()?);
            disk.record.refused = Some(RefusedRevision { revision, conditions, messages: messages.clone() });
            disk.save().map(|()| (HostState::Refused, messages))
        })
        .await
    }

    /// Returns the verdict that passes the trial to the next host, if this host has a rule or decoder file that the cluster
    /// lacks. A change that depends on such a file would pass here, and fail on the other hosts.
    pub(super) async fn decline_trial(&mut self, ruleset: &Ruleset) -> Option<(Verdict, Vec<String>)> {
        let files = ruleset.files_on_trial()?;
        let path = self.on_disk(move |disk| disk.stray_file(&files)).await.ok()??; // the trial reports an error
        self.may_use_trial = false;
        Some((Verdict::Unable, vec![format!("the host has etc/{path}, which the cluster does not have")]))
    }

    /// Lets analysisd load the files of a trial. If it accepts them, the write stays open for [`Host::keep_trial`].
    pub(super) async fn try_change(&mut self, ruleset: &Ruleset, trial: &RulesetTrial) -> (Verdict, Vec<String>) {
        match self.judge(ruleset, trial).await {
            Ok(result) => result,
            Err(error) => (Verdict::Unable, vec![self.undo().await.err().unwrap_or(error).to_string()]),
        }
    }

    /// Also refuses a change with which analysisd ignores a rule.
    async fn judge(&mut self, ruleset: &Ruleset, trial: &RulesetTrial) -> io::Result<(Verdict, Vec<String>)> {
        let tried = self.load_trial(ruleset, trial).await?;
        let (warnings, recorded) = (self.trial_warnings.clone(), self.disk.lock().await.record.warnings.clone());
        if tried.0 != Verdict::Accepted || newly_ignored(&warnings, &recorded).is_none() {
            return Ok(tried);
        }
        // Stock managers ignore some rules. Only a reload of the present files shows which, unless the node has caused one.
        let (state, messages) = self.repair(ruleset).await?;
        if state != HostState::Loaded {
            return Ok((Verdict::Unable, messages));
        }
        self.may_use_trial = false;
        match newly_ignored(&warnings, &messages) {
            Some(reasons) => Ok((Verdict::Refused(RulesetRefusal::Invalid), reasons)),
            None => self.load_trial(ruleset, trial).await,
        }
    }

    async fn load_trial(&mut self, ruleset: &Ruleset, trial: &RulesetTrial) -> io::Result<(Verdict, Vec<String>)> {
        self.may_use_trial = false;
        analysisd::ping(&self.home).await.map_err(io::Error::other)?;
        let files = ruleset.files_on_trial().ok_or_else(|| io::Error::other("the change is not on trial"))?;
        let (present, on_trial, trial) = (ruleset.files().clone(), files.clone(), trial.clone());
        let written = self.on_disk(move |disk| {
            disk.undo(false)?;
            let checked = check_edits(disk, (&present, &files), &trial);
            if checked.is_ok() {
                let differences = disk.compare(&files)?;
                disk.write(&files, &differences)?;
            }
            Ok(checked)
        });
        let own_warnings = match written.await? {
            Ok(warnings) => warnings,
            Err((refusal, reason)) => return Ok((Verdict::Refused(refusal), vec![reason])),
        };
        let invalid = Verdict::Refused(RulesetRefusal::Invalid);
        let reload = analysisd::reload(&self.home).await;
        self.may_use_trial = matches!(reload, Reload::Loaded(_) | Reload::Broken(_));
        let (verdict, messages, is_refused) = match reload {
            Reload::Loaded(warnings) => {
                self.trial_warnings.clone_from(&warnings);
                return Ok((Verdict::Accepted, [own_warnings, warnings].concat()));
            }
            Reload::Refused(reasons) => (invalid, explained(reasons, &on_trial), true),
            // No other host may try it: files that end analysisd would end it on all hosts.
            Reload::Broken(why) => (invalid, vec![why], false),
            Reload::NotStarted(why) => (Verdict::Unable, vec![why], true),
        };
        // The verdict holds even if this fails. The next round repeats it, and reports the error.
        self.on_disk(move |disk| disk.undo(is_refused)).await.ok();
        Ok((verdict, messages))
    }

    /// Keeps the files of a trial that the cluster has accepted.
    pub(super) async fn keep_trial(&mut self, ruleset: &Ruleset) -> io::Result<()> {
        let Some(files) = ruleset.files_on_trial() else { return Ok(()) };
        let warnings = std::mem::take(&mut self.trial_warnings);
        self.on_disk(move |disk| disk.keep(&files, Some(warnings))).await
    }
}

/// Checks what only a host knows: its own files and its `ossec.conf`. Returns warnings, or a refusal with its reason.
fn check_edits(
    disk: &Disk,
    (present, files): (&RulesetFiles, &RulesetFiles),
    trial: &RulesetTrial,
) -> Result<Vec<String>, (RulesetRefusal, String)> {
    let named = disk.ossec_conf().and_then(|conf| NamedFiles::new(&conf));
    let mut warnings = Vec::new();
    for edit in trial.edits.iter() {
        match edit {
            RulesetEdit::Create(path, _) if !present.governs(path) && disk.has(path) => {
                return Err((RulesetRefusal::Exists, format!("the host has etc/{path}")));
            }
            RulesetEdit::Delete(path) if !present.governs(path) && !disk.has(path) => {
                return Err((RulesetRefusal::Missing, format!("the host has no etc/{path}")));
            }
            RulesetEdit::Create(path, content) | RulesetEdit::Replace(path, content) => {
                // analysisd reads nothing useful from such a file.
                if muster_wazuh::agent_conf::is_utf_16(content) {
                    return Err((
                        RulesetRefusal::Invalid,
                        format!("etc/{path} is encoded in UTF-16: save it as UTF-8"),
                    ));
                }
                let is_list = path.kind() == FileKind::Lists;
                let wrong_name = named.as_ref().and_then(|named| named.check_name(path));
                match named.as_ref().and_then(|named| named.check(path)) {
                    Some(reason) if trial.is_strict && !is_list => return Err((RulesetRefusal::NotRead, reason)),
                    warning => warnings.extend(wrong_name.or(warning)),
                }
                if is_list {
                    warnings.extend(check_list(path, content));
                }
            }
            RulesetEdit::Append(..) | RulesetEdit::Delete(_) | RulesetEdit::TakeOver(_) => {}
        }
    }
    if let Ok(Some(path)) = disk.stray_file(files) {
        warnings.push(format!(
            "the host tried the change together with etc/{path}, which the cluster does not have; if the change depends \
             on such a file, adopt it now, or the managers of the other hosts may not start"
        ));
    }
    Ok(warnings)
}
