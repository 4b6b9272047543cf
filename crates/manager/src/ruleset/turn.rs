//! Lets the hosts reload one after the other, in the order of their node ids.
//!
//! A reload can crash the analysis daemon of Wazuh before 4.14.11, and stops the analysis for a moment in every version. The
//! order needs no entry in the log: each host reports when it has finished with a revision.

use std::time::Duration;

use muster_control::{Control, LogIndex, NodeId, RulesetTrial};
use tokio::time::Instant;

/// Longest wait for each host that is ahead. It is longer than the timeouts of a reload, so only a stuck node exceeds it.
const HOST_TIMEOUT: Duration = Duration::from_secs(150);

/// Longest wait before a trial. It leaves the trial enough time for its own reload.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(40);

/// The wait of this host for the others.
#[derive(Default)]
pub(super) struct Turn {
    /// The revision and the trial for which this host waits, and the time at which it stops waiting.
    waiting: Option<((LogIndex, Option<LogIndex>), Instant)>,
}

impl Turn {
    /// Checks whether this host may reload now.
    pub(super) fn has_come(&mut self, control: &Control, node: NodeId, now: Instant) -> bool {
        let ahead = hosts_ahead(control, node);
        if ahead == 0 {
            return true;
        }
        let ruleset = control.ruleset();
        let trial = ruleset.trial().filter(|trial| trial.host() == Some(node)).map(|trial| trial.change);
        let task = (ruleset.revision(), trial);
        self.waiting.take_if(|(earlier, _)| *earlier != task);
        let timeout = if trial.is_some() { TRIAL_TIMEOUT } else { HOST_TIMEOUT * ahead };
        now >= self.waiting.get_or_insert((task, now + timeout)).1
    }
}

/// Returns the number of running hosts that load the current revision before this host reloads. The host of a trial
/// waits for all others, so none of them waits for it.
pub(super) fn hosts_ahead(control: &Control, node: NodeId) -> u32 {
    let ruleset = control.ruleset();
    let on_trial = ruleset.trial().and_then(RulesetTrial::host);
    let has_reported = ruleset.host(node).is_some_and(|host| host.revision == ruleset.revision());
    let is_ahead = |other: NodeId| match on_trial {
        Some(host) if host == node => other != node,
        _ => !has_reported && other < node && on_trial != Some(other),
    };
    let loading = control.ruleset_hosts().filter(|(_, host)| host.revision != ruleset.revision());
    loading.map(|(other, _)| u32::from(other.lease_until.is_some() && is_ahead(other.id))).sum()
}

#[cfg(test)]
mod tests {
    use muster_control::{
        Change, ChangeId, Entry, FeatureLevel, FileContent, Generation, HostState, Millis, ProposeRuleset,
        ReleaseLease, RenewLease, RulesetChange, RulesetEdit, RulesetHost, Shared, ShortText, Timestamp, TrialReport,
        Verdict,
    };

    use super::*;

    const GENERATION: Generation = Generation::new(1);

    fn apply(control: &mut Control, change: Change) {
        let index = control.index().next();
        let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
        control.apply(&Entry { index, timestamp: Timestamp::default(), change_id, fingerprint: 0, change });
    }

    fn report(control: &mut Control, node: u64, state: HostState) {
        let (node, revision) = (NodeId::new(node), control.ruleset().revision());
        let host = RulesetHost { node, generation: GENERATION, revision, state, messages: Vec::new() };
        apply(control, Change::Ruleset(RulesetChange::Report(Shared::new(host))));
    }

    fn propose(control: &mut Control, content: &str) {
        let edits = vec![RulesetEdit::Replace("rules/a.xml".parse().unwrap(), FileContent::new(content.as_bytes()))];
        apply(
            control,
            Change::Ruleset(RulesetChange::Propose(ProposeRuleset { staged: None, edits, is_strict: true })),
        );
    }

    /// Returns four hosts. The first one has tried and loaded a new revision.
    fn after_a_trial() -> Control {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        for number in 1..=4 {
            let renew = RenewLease {
                node: NodeId::new(number),
                name: format!("node-{number}").parse().unwrap(),
                generation: GENERATION,
                lease: Millis::from_secs(1),
                address: ShortText::truncated(""),
                version: ShortText::truncated(""),
                system: None,
                responses: None,
                events: None,
            };
            apply(&mut control, Change::RenewLease(renew));
            report(&mut control, number, HostState::Loaded);
        }
        propose(&mut control, "a");
        let verdict =
            TrialReport { change: control.index(), node: NodeId::new(1), verdict: Verdict::Accepted, messages: vec![] };
        apply(&mut control, Change::Ruleset(RulesetChange::Judge(verdict)));
        report(&mut control, 1, HostState::Loaded);
        control
    }

    fn ahead(control: &Control) -> [u32; 4] {
        [1, 2, 3, 4].map(|node| hosts_ahead(control, NodeId::new(node)))
    }

    #[test]
    fn host_waits_for_running_hosts_with_lower_ids() {
        let mut control = after_a_trial();
        assert_eq!(ahead(&control), [0, 0, 1, 2]);
        report(&mut control, 2, HostState::Refused);
        assert_eq!(ahead(&control), [0, 0, 0, 1]);
        apply(&mut control, Change::ReleaseLease(ReleaseLease { node: NodeId::new(3), generation: GENERATION }));
        assert_eq!(ahead(&control), [0; 4]);
    }

    #[test]
    fn next_trial_waits_for_all_other_hosts() {
        let mut control = after_a_trial();
        propose(&mut control, "b");
        assert_eq!(ahead(&control), [3, 0, 1, 2]);
    }

    #[test]
    fn stuck_host_delays_the_others_for_a_limited_time() {
        let (control, start) = (after_a_trial(), Instant::now());
        for (node, timeout) in [(3, HOST_TIMEOUT), (4, 2 * HOST_TIMEOUT)] {
            let mut turn = Turn::default();
            let times = [Duration::ZERO, timeout - Duration::from_secs(1), timeout];
            assert_eq!(
                times.map(|time| turn.has_come(&control, NodeId::new(node), start + time)),
                [false, false, true]
            );
        }
    }
}
