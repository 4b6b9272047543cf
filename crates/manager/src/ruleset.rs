//! Writes the rules, decoders and lists of the cluster to the manager, and tries changes: see `docs/guide/ruleset.md`.
//!
//! analysisd can only load the files in its own folders, and a bad file there stops its next start. So every write can
//! be undone until analysisd has accepted it, also by the next process of the node.

mod analysisd;
mod disk;
mod file;
mod host;
mod journal;
mod list_check;
mod listing;
mod named_files;
mod refusal;
mod replaced;
#[cfg(test)]
mod substitute;
#[cfg(test)]
mod tests;
mod turn;

use std::time::Duration;

use muster_control::{
    Change, HostState, LogIndex, Ruleset, RulesetChange, RulesetHost, RulesetTrial, Shared, ShortText, TrialReport,
    Verdict,
};
use muster_raft::Replica;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::health::{Health, Interface};
use crate::home::Home;
use host::Host;
pub use listing::list_files;

/// Interval at which the files are compared with the cluster.
const REPAIR_INTERVAL: Duration = Duration::from_secs(10);

/// The same interval while this host has not loaded the ruleset, or the cluster does not know it.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which the state of this node is checked for a new revision or trial.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Time for which a verdict is proposed. After it, the host returns to its previous files.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(30);

/// Number of messages in a report. analysisd returns at most 50.
const MAX_MESSAGES: usize = 64;

/// Keeps the ruleset of the manager equal to that of the cluster until `stop`. Await it: it then undoes an open write.
pub async fn run(home: Home, replica: Replica, health: Health, stop: CancellationToken) {
    let host = Host::new(home, replica.cluster_id().as_str());
    let mut follower = Follower { host, replica, health, turn: turn::Turn::default() };
    stop.run_until_cancelled(follower.follow()).await;
    if let Err(error) = follower.host.undo().await {
        tracing::error!(%error, "restoring the previous ruleset failed, wazuh-analysisd may not start");
    }
}

/// Restores the files of a write that a killed node has left open. No node may run beside this manager meanwhile.
///
/// # Errors
/// If a file cannot be restored. The next node tries again.
pub fn undo_open_write(home: Home) -> std::io::Result<()> {
    disk::Disk::open_as_recorded(home).undo(false)
}

/// Connects a host with the log.
struct Follower {
    host: Host,
    replica: Replica,
    health: Health,
    turn: turn::Turn,
}

impl Follower {
    async fn follow(&mut self) {
        loop {
            let before = self.work();
            let is_settled = self.round().await;
            let until = Instant::now() + if is_settled { REPAIR_INTERVAL } else { RETRY_INTERVAL };
            while self.work() == before && Instant::now() < until {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Returns values that change when this host has something to do.
    fn work(&self) -> (LogIndex, Option<LogIndex>, bool, bool) {
        let control = self.replica.view().control;
        let ruleset = control.ruleset();
        (
            ruleset.revision(),
            self.own_trial(ruleset).map(|trial| trial.change),
            ruleset.is_tried(),
            turn::hosts_ahead(&control, self.replica.node_id()) == 0,
        )
    }

    fn own_trial<'a>(&self, ruleset: &'a Ruleset) -> Option<&'a RulesetTrial> {
        ruleset.trial().filter(|trial| trial.host() == Some(self.replica.node_id()))
    }

    /// Tries a change, or compares and repairs. Returns whether the next round can wait.
    async fn round(&mut self) -> bool {
        // This needs no cluster: a node that was killed during a write may restart without a majority.
        if let Err(error) = self.host.undo().await {
            self.health.report(Interface::Ruleset, Err(fault(HostState::Failed, &[error.to_string()])));
        }
        // Only a linearizable read proves that this node is not behind.
        let Ok(view) = self.replica.read().await else { return false };
        let (ruleset, node, generation) = (view.control.ruleset(), self.replica.node_id(), self.replica.generation());
        let has_lease = view.control.node(node).is_some_and(|known| known.generation == generation);
        if !has_lease || !self.turn.has_come(&view.control, node, Instant::now()) {
            return false;
        }
        if let Some(trial) = self.own_trial(ruleset) {
            self.try_change(ruleset, trial, view.control.has_next_host(trial)).await;
            return false;
        }
        let (state, mut messages) = self.host.load(ruleset).await;
        let has_fault = state != HostState::Loaded && (state != HostState::Stopped || self.host.is_behind());
        self.host.undone_edits().await.into_iter().for_each(|edit| self.health.edits().note(edit));
        let drift = self.host.drift();
        self.health.report(Interface::Ruleset, if has_fault { Err(fault(state, &messages)) } else { Ok(()) });
        self.health.report(Interface::RulesetDrift, drift.clone().map_or(Ok(()), Err));
        messages.truncate(MAX_MESSAGES - 1);
        messages.extend(drift);
        let is_known = self.report(ruleset, state, &messages).await;
        // A failed write is not repeated at once: it may take the last free space of the manager each time.
        is_known && matches!(state, HostState::Loaded | HostState::Failed)
    }

    /// Proposes the state of this host, unless the cluster knows it. Returns whether it does now.
    async fn report(&self, ruleset: &Ruleset, state: HostState, messages: &[String]) -> bool {
        let (node, generation) = (self.replica.node_id(), self.replica.generation());
        let report = RulesetHost { node, generation, revision: ruleset.revision(), state, messages: limited(messages) };
        ruleset.host(node) == Some(&report)
            || self.replica.propose(Change::Ruleset(RulesetChange::Report(Shared::new(report)))).await.is_ok()
    }

    async fn try_change(&mut self, ruleset: &Ruleset, trial: &RulesetTrial, has_next_host: bool) {
        let declined = if has_next_host { self.host.decline_trial(ruleset).await } else { None };
        let (verdict, messages) = match declined {
            Some(declined) => declined,
            None => self.host.try_change(ruleset, trial).await,
        };
        tracing::info!(change = %trial.change, ?verdict, "change of the ruleset tried");
        let report =
            TrialReport { change: trial.change, node: self.replica.node_id(), verdict, messages: limited(&messages) };
        let is_accepted = timeout(VERDICT_TIMEOUT, self.propose_verdict(report)).await.unwrap_or(false);
        if !is_accepted && self.host.may_use_trial() {
            // The next round reports only after its reload, which may take minutes.
            let why =
                "wazuh-analysisd may use the files of a refused change until it has loaded the previous ones again";
            self.report(ruleset, HostState::Stopped, &[why.to_owned()]).await;
        }
        // Otherwise the next round undoes the write. If the cluster accepts the change later, it is written again.
        if verdict == Verdict::Accepted
            && is_accepted
            && let Err(error) = self.host.keep_trial(ruleset).await
        {
            tracing::warn!(%error, "cannot finalize the validated ruleset");
        }
    }

    /// Proposes a verdict until the trial has left this host. Returns whether the cluster has accepted the change.
    async fn propose_verdict(&self, report: TrialReport) -> bool {
        loop {
            // The state has the result, also if an earlier proposal ended without an outcome.
            self.replica.propose(Change::Ruleset(RulesetChange::Judge(report.clone()))).await.ok();
            if let Ok(view) = self.replica.read().await {
                let ruleset = view.control.ruleset();
                if self.own_trial(ruleset).is_none_or(|trial| trial.change != report.change) {
                    return ruleset.result(report.change).is_some_and(|result| result.refusal.is_none());
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Returns the first messages, and the number of the others. The reason for a refusal comes first.
fn limited(messages: &[String]) -> Vec<ShortText> {
    let shown = if messages.len() > MAX_MESSAGES { MAX_MESSAGES - 1 } else { messages.len() };
    let more = (shown < messages.len()).then(|| format!("{} more messages are left out", messages.len() - shown));
    messages[..shown].iter().chain(&more).map(|text| ShortText::truncated(text)).collect()
}

fn fault(state: HostState, messages: &[String]) -> String {
    let remedy = match state {
        HostState::Refused => {
            "Compare its ossec.conf with the other hosts, or correct the files with `muster ruleset push`"
        }
        HostState::Failed => "Check the free space, and that the node may write to the etc folder of the manager",
        HostState::Loaded | HostState::Stopped => "Restart the manager",
    };
    let cause = messages.first().map_or("", String::as_str).trim_end_matches('.');
    format!("The manager has not loaded the current rules, decoders and lists: {cause}. {remedy}.")
}
