//! Group files of one agent: what it reported, what was pushed, and whether another push is necessary
//! (`docs/internals/agent-protocol.md`, section 4.8).

use std::time::Duration;

use muster_control::{BundleChecksum, ShortText};
use muster_net::Backoff;
use tokio::time::Instant;

use super::sink::ConnectionId;
use crate::v4::config::AgentsConfig;

/// Number of keepalives after a push, or on a new connection, before the reported checksum counts. The first keepalive
/// may still contain the old checksum, or the checksum of a partly written file.
const MIN_KEEPALIVES: u32 = 2;

/// State of one agent's group files on this node. Another owner of the agent does not have it, and starts with the
/// checksum that the agent reports.
#[derive(Debug, Default)]
pub(crate) struct GroupFileSync {
    /// Checksum in the newest keepalive of this connection, or `Some(None)` if the keepalive has none. `None` before
    /// the first keepalive.
    reported: Option<Option<ShortText>>,
    /// Number of keepalives on this connection.
    keepalives: u32,
    under_way: Option<(ConnectionId, BundleChecksum)>,
    last: Option<LastPush>,
    /// End of the last push.
    ended: Option<Instant>,
    /// Checksum of the last push on this connection, if the agent refused it.
    refused: Option<BundleChecksum>,
    /// Checksum that the log had when the session opened.
    logged: Option<ShortText>,
    /// Whether this connection would have carried a refusal of the files, because a push or the process's start happened on the
    /// connection.
    is_witness: bool,
}

/// A push that the agent has not confirmed by its checksum.
#[derive(Debug)]
struct LastPush {
    checksum: BundleChecksum,
    /// Number of pushes of this bundle, including this one.
    tries: u32,
    /// Whether the push was sent completely.
    is_whole: bool,
    keepalives: u32,
    is_judged: bool,
}

/// Decision about an agent that should have a certain bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncDecision {
    /// Do nothing: the agent has the bundle.
    UpToDate,
    /// Wait.
    Wait,
    /// The agent did not accept the last push. This is returned once for each push.
    NotTaken {
        /// Number of pushes of this bundle so far.
        tries: u32,
    },
    /// Push the bundle.
    Push,
}

impl GroupFileSync {
    /// Records a keepalive, with the checksum that it contains. `None` if the keepalive was not parsed.
    pub(crate) fn record_keepalive(&mut self, reported: Option<Option<ShortText>>) {
        if reported.is_some() {
            self.reported = reported;
        }
        self.keepalives = self.keepalives.saturating_add(1);
        if let Some(last) = &mut self.last {
            last.keepalives += 1;
        }
    }

    /// Records the start of a push.
    pub(crate) fn begun(&mut self, connection: ConnectionId, checksum: BundleChecksum) {
        self.under_way = Some((connection, checksum));
        (self.refused, self.is_witness) = (None, true);
    }

    /// Records the checksum that the log has at the start of a session.
    pub(crate) fn opened(&mut self, logged: Option<ShortText>) {
        self.logged = logged;
    }

    /// Records the start of the agent's process. Some agents restart after a push, but only if they accept it.
    pub(crate) fn started(&mut self) {
        self.is_witness = true;
    }

    /// Checks whether the agent got the bundle `checksum` on an earlier connection, whose refusal may never have reached the log.
    pub(crate) fn may_have_missed_refusal(&self, checksum: BundleChecksum) -> bool {
        !self.is_witness && self.logged.as_ref().is_none_or(|logged| logged.as_str() != checksum.as_str())
    }

    /// Checks whether the agent reports a checksum, and that checksum differs from `known`.
    pub(crate) fn has_other_than(&self, known: Option<&ShortText>) -> bool {
        self.reported.iter().flatten().any(|reported| is_checksum(reported.as_str()) && Some(reported) != known)
    }

    /// Returns whether the agent has last reported this checksum. The log may not contain that report yet.
    pub(crate) fn has_reported(&self, checksum: &str) -> bool {
        self.reported.iter().flatten().any(|reported| reported.as_str() == checksum)
    }

    /// Records the end of a push on this connection: it was sent completely, or the connection closed. Returns `false`
    /// if there was no push.
    pub(crate) fn ended(&mut self, connection: ConnectionId, is_whole: bool) -> bool {
        let Some((_, checksum)) = self.under_way.take_if(|(on, _)| *on == connection) else { return false };
        let tries = self.failures(checksum) + 1;
        self.last = Some(LastPush { checksum, tries, is_whole, keepalives: 0, is_judged: false });
        self.ended = None; // set by the next call of `check` or `set_end`
        true
    }

    /// Returns the number of pushes of this bundle that the agent has not confirmed.
    pub(crate) fn failures(&self, checksum: BundleChecksum) -> u32 {
        self.last.as_ref().filter(|last| last.checksum == checksum).map_or(0, |last| last.tries)
    }

    /// Records a new connection. Returns `true` if this ended a push on the previous one.
    pub(crate) fn connected(&mut self, connection: ConnectionId) -> bool {
        (self.reported, self.keepalives, self.refused, self.is_witness) = (None, 0, None, false);
        match self.under_way {
            Some((on, _)) if on != connection => self.ended(on, false),
            _ => false,
        }
    }

    /// Records that the agent refused the files that it received last. Returns their checksum, as far as this node knows.
    pub(crate) fn refuse(&mut self) -> Option<String> {
        self.refused = self.under_way.map(|(_, checksum)| checksum).or(self.last.as_ref().map(|last| last.checksum));
        let reported = || self.reported.iter().flatten().map(|checksum| checksum.as_str().to_owned()).next();
        self.refused.map(|checksum| checksum.as_str().to_owned()).or_else(reported)
    }

    /// Decides what to do about the bundle that the agent should have.
    pub(crate) fn check(&mut self, checksum: BundleChecksum, now: Instant, config: &AgentsConfig) -> SyncDecision {
        let Some(reported) = self.reported.as_ref().filter(|_| self.under_way.is_none()) else {
            return SyncDecision::Wait;
        };
        // The refused files are on the agent's disk, whatever it reports, and it does not reload for them.
        if self.refused.is_some_and(|refused| refused != checksum) {
            return SyncDecision::Push;
        }
        // After a rollback, the report may be older than a push of the version that was rolled back.
        let is_replaced =
            |last: &LastPush| last.is_whole && last.checksum != checksum && last.keepalives < MIN_KEEPALIVES;
        if reported.as_ref().is_some_and(|reported| reported.as_str() == checksum.as_str())
            && !self.last.as_ref().is_some_and(is_replaced)
        {
            // A checksum that was reported before the push cannot confirm the push. A keepalive with the old checksum may still be
            // in transit.
            self.last.take_if(|last| !last.is_whole || last.keepalives > 0);
            return SyncDecision::UpToDate;
        }
        let has_files = reported.as_ref().is_some_and(|reported| is_checksum(reported.as_str()));
        if self.last.is_none() {
            // The previous owner may have pushed a moment ago, unless the agent has no files at all.
            let may_be_taking = self.keepalives < MIN_KEEPALIVES && has_files;
            return if may_be_taking { SyncDecision::Wait } else { SyncDecision::Push };
        }
        let ended = *self.ended.get_or_insert(now);
        let is_settling = self.is_settling(now, config);
        let Some(last) = &mut self.last else { return SyncDecision::Wait };
        if last.is_whole && (last.keepalives < MIN_KEEPALIVES || is_settling) {
            return SyncDecision::Wait;
        }
        if last.checksum == checksum {
            if !std::mem::replace(&mut last.is_judged, true) {
                return SyncDecision::NotTaken { tries: last.tries };
            }
            if now < ended + retry_delay(last.tries, config) {
                return SyncDecision::Wait;
            }
        }
        SyncDecision::Push
    }

    /// Sets the end time of a push that ended since the last call.
    pub(crate) fn set_end(&mut self, now: Instant) {
        if self.last.is_some() {
            self.ended.get_or_insert(now);
        }
    }

    /// Returns whether a push is in progress or the agent may still be applying one.
    pub(crate) fn is_settling(&self, now: Instant, config: &AgentsConfig) -> bool {
        self.is_under_way() || self.may_reload(now, config)
    }

    /// Checks whether the agent may be applying a push. While it applies one, the agent restarts, or reloads and loses commands
    /// for execd. During the download, the agent still executes commands, and the downloaded file stays intact.
    pub(crate) fn may_reload(&self, now: Instant, config: &AgentsConfig) -> bool {
        (self.last.is_some() && self.ended.is_none())
            || self.ended.is_some_and(|ended| now < ended + config.push_settle)
    }

    /// Returns whether the connection is still writing a push.
    pub(crate) fn is_under_way(&self) -> bool {
        self.under_way.is_some()
    }

    /// Returns whether the agent did not accept the current bundle after one or more pushes.
    pub(crate) fn is_refused(&self) -> bool {
        self.last.as_ref().is_some_and(|last| last.tries > 1 || last.is_judged)
    }

    /// Checks whether this state must outlive the connection. Without the state, this node could push again or send a command too
    /// soon.
    pub(crate) fn is_worth_keeping(&self, now: Instant, config: &AgentsConfig) -> bool {
        let lately = |ended: Instant| now < ended + config.push_again_after_max.saturating_mul(2);
        self.is_settling(now, config) || (self.last.is_some() && self.ended.is_some_and(lately))
    }
}

/// Returns whether the text is an MD5 checksum. An agent without files reports `x` or nothing.
fn is_checksum(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the delay before the next push to an agent that did not accept the bundle.
fn retry_delay(tries: u32, config: &AgentsConfig) -> Duration {
    Backoff { first: config.push_again_after, max: config.push_again_after_max }.delay(tries - 1)
}

#[cfg(test)]
mod tests {
    use muster_control::Control;

    use super::*;

    const CONNECTION: ConnectionId = ConnectionId(1);

    fn config() -> AgentsConfig {
        AgentsConfig { push_again_after_max: Duration::from_secs(200), ..AgentsConfig::default() }
    }

    /// Returns the checksums of two bundles.
    fn checksums() -> [BundleChecksum; 2] {
        use muster_control::{
            Change, ChangeId, Entry, FeatureLevel, FileContent, GroupName, LogIndex, PutGroupFile, Shared, Timestamp,
        };
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        [1, 2].map(|number| {
            let group = GroupName::default_group();
            let content = FileContent::new(vec![b'x'; number]);
            let put = PutGroupFile { group: group.clone(), path: "a".parse().unwrap(), content, keep: false };
            control.apply(&Entry {
                index: LogIndex::new(number as u64),
                timestamp: Timestamp::default(),
                change_id: ChangeId::new([number as u8; 16]),
                fingerprint: 0,
                change: Change::PutGroupFile(put),
            });
            control.bundle(&Shared::new(vec![group])).unwrap().checksum()
        })
    }

    struct Scenario {
        group_files: GroupFileSync,
        now: Instant,
        checksums: [BundleChecksum; 2],
    }

    impl Scenario {
        fn new() -> Self {
            Self { group_files: GroupFileSync::default(), now: Instant::now(), checksums: checksums() }
        }

        fn keepalive(&mut self, checksum: &str) -> SyncDecision {
            self.group_files.record_keepalive(Some(Some(ShortText::truncated(checksum))));
            self.check()
        }

        fn has_it(&mut self) -> SyncDecision {
            let checksum = self.checksums[0];
            self.keepalive(checksum.as_str())
        }

        fn check(&mut self) -> SyncDecision {
            self.group_files.check(self.checksums[0], self.now, &config())
        }

        fn pass(&mut self, seconds: u64) {
            self.now += Duration::from_secs(seconds);
        }

        /// Pushes the bundle, and advances the time until the agent has reloaded.
        fn push(&mut self) {
            self.group_files.begun(CONNECTION, self.checksums[0]);
            assert!(self.group_files.ended(CONNECTION, true));
            self.group_files.set_end(self.now);
            self.pass(20);
        }
    }

    #[test]
    fn wrong_or_missing_checksum_starts_a_push() {
        let mut scenario = Scenario::new();
        assert_eq!(scenario.check(), SyncDecision::Wait, "the files are unknown before the first keepalive");
        assert_eq!(scenario.keepalive("x"), SyncDecision::Push);
        scenario.group_files.record_keepalive(Some(None));
        assert_eq!(scenario.check(), SyncDecision::Push);
        assert_eq!(scenario.has_it(), SyncDecision::UpToDate);
        let checksum = scenario.checksums[0];
        assert_eq!(scenario.keepalive(&checksum.as_str().to_uppercase()), SyncDecision::Push);
    }

    #[test]
    fn trap_23_checksum_during_or_just_after_a_push_is_ignored() {
        let mut scenario = Scenario::new();
        scenario.keepalive("x");
        scenario.group_files.begun(CONNECTION, scenario.checksums[0]);
        for _ in 0..3 {
            assert_eq!(
                scenario.keepalive("d41d8cd98f00b204e9800998ecf8427e"),
                SyncDecision::Wait,
                "the checksum of a partly written file"
            );
        }
        assert!(scenario.group_files.ended(CONNECTION, true));
        assert_eq!(scenario.keepalive("d41d8cd98f00b204e9800998ecf8427e"), SyncDecision::Wait);
        scenario.pass(20);
        assert_eq!(scenario.has_it(), SyncDecision::UpToDate);
        assert!(!scenario.group_files.is_refused());
    }

    #[test]
    fn first_checksum_on_a_connection_may_be_outdated() {
        let mut scenario = Scenario::new();
        assert_eq!(scenario.keepalive("d41d8cd98f00b204e9800998ecf8427e"), SyncDecision::Wait);
        assert_eq!(scenario.has_it(), SyncDecision::UpToDate);
        scenario.group_files.connected(ConnectionId(2));
        assert_eq!(scenario.keepalive("d41d8cd98f00b204e9800998ecf8427e"), SyncDecision::Wait);
        assert_eq!(scenario.keepalive("d41d8cd98f00b204e9800998ecf8427e"), SyncDecision::Push);
    }

    #[test]
    fn trap_11_failed_pushes_are_logged_and_back_off() {
        let mut scenario = Scenario::new();
        assert_eq!(scenario.keepalive("x"), SyncDecision::Push);
        for (tries, delay) in [(1, 60), (2, 120), (3, 200), (4, 200)] {
            scenario.push();
            assert_eq!(scenario.keepalive("x"), SyncDecision::Wait);
            assert_eq!(scenario.keepalive("x"), SyncDecision::NotTaken { tries });
            assert_eq!(scenario.keepalive("x"), SyncDecision::Wait, "the decision is returned once");
            scenario.pass(delay - 20 - 1);
            assert_eq!(scenario.keepalive("x"), SyncDecision::Wait);
            scenario.pass(1);
            assert_eq!(scenario.keepalive("x"), SyncDecision::Push);
            assert!(scenario.group_files.is_refused());
        }
        scenario.push();
        assert_eq!(scenario.has_it(), SyncDecision::UpToDate);
        assert!(!scenario.group_files.is_refused());
    }

    #[test]
    fn new_bundle_does_not_wait_for_the_retry_delay() {
        let mut scenario = Scenario::new();
        scenario.keepalive("x");
        scenario.push();
        scenario.keepalive("x");
        assert_eq!(scenario.keepalive("x"), SyncDecision::NotTaken { tries: 1 });
        scenario.checksums.swap(0, 1);
        assert_eq!(scenario.keepalive("x"), SyncDecision::Push);
    }

    #[test]
    fn refused_files_are_replaced_at_once() {
        let mut scenario = Scenario::new();
        let [previous, staged] = scenario.checksums;
        scenario.has_it();
        scenario.group_files.begun(CONNECTION, staged);
        scenario.group_files.ended(CONNECTION, true);
        assert_eq!(scenario.check(), SyncDecision::Wait, "the report is older than the push");
        assert_eq!(scenario.group_files.refuse(), Some(staged.to_string()));
        assert_eq!(scenario.has_it(), SyncDecision::Push, "an agent that cannot unpack reports its previous checksum");
        scenario.group_files.begun(CONNECTION, previous);
        scenario.group_files.ended(CONNECTION, true);
        assert_eq!(scenario.check(), SyncDecision::UpToDate);
    }

    #[test]
    fn interrupted_push_counts_as_an_attempt() {
        let mut scenario = Scenario::new();
        scenario.keepalive("x");
        scenario.group_files.begun(CONNECTION, scenario.checksums[0]);
        assert!(scenario.group_files.connected(ConnectionId(2)) && !scenario.group_files.ended(CONNECTION, false));
        assert_eq!(scenario.check(), SyncDecision::Wait, "the new connection has had no keepalive yet");
        assert_eq!(scenario.keepalive("x"), SyncDecision::NotTaken { tries: 1 });
        assert_eq!(scenario.keepalive("x"), SyncDecision::Wait);
        scenario.pass(60);
        assert_eq!(scenario.keepalive("x"), SyncDecision::Push);
    }

    #[test]
    fn agent_that_waits_for_a_push_is_not_reloading() {
        let mut scenario = Scenario::new();
        assert_eq!(scenario.keepalive("x"), SyncDecision::Push);
        assert!(!scenario.group_files.is_settling(scenario.now, &config()));
    }

    #[test]
    fn agent_may_reload_during_and_shortly_after_a_push() {
        let mut scenario = Scenario::new();
        assert!(!scenario.group_files.is_settling(scenario.now, &config()));
        scenario.group_files.begun(CONNECTION, scenario.checksums[0]);
        assert!(scenario.group_files.is_settling(scenario.now, &config()));
        scenario.group_files.ended(CONNECTION, true);
        assert!(scenario.group_files.is_settling(scenario.now, &config()));
        scenario.group_files.set_end(scenario.now);
        // The agent reports the new checksum long before it has reloaded.
        scenario.has_it();
        scenario.pass(14);
        assert!(scenario.group_files.is_settling(scenario.now, &config()));
        scenario.pass(1);
        assert!(!scenario.group_files.is_settling(scenario.now, &config()));
    }

    #[test]
    fn keepalive_that_crosses_a_rollback_causes_no_second_push() {
        let mut scenario = Scenario::new();
        let [current, bad] = scenario.checksums;
        (0..MIN_KEEPALIVES).for_each(|_| assert_eq!(scenario.has_it(), SyncDecision::UpToDate));
        scenario.group_files.begun(CONNECTION, bad);
        scenario.group_files.ended(CONNECTION, true);
        scenario.group_files.refuse();
        assert_eq!(scenario.check(), SyncDecision::Push);
        scenario.group_files.begun(CONNECTION, current);
        scenario.group_files.ended(CONNECTION, true);
        assert_ne!(scenario.check(), SyncDecision::Push);
        assert_eq!(scenario.keepalive(bad.as_str()), SyncDecision::Wait);
        assert_eq!(scenario.has_it(), SyncDecision::UpToDate);
    }
}
