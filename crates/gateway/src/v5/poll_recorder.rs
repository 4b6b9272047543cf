//! Reports the requests of agents to the log. The next request of an agent may reach another node, so only the log knows
//! when an agent is silent.
//!
//! Requests that change an agent are reported at once, up to the limit of [`AgentRate`]. Further ones wait, and are merged
//! with later ones. So the newest information always reaches the log.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use muster_control::{
    Agent, AgentId, AgentInfo, Change, CommandId, Control, LogIndex, Poll, PollKind, RecordPolls, Status, Timestamp,
};
use muster_raft::{Replica, View};
use muster_wazuh::v5::RequestError;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;

use crate::limits::AgentRate;
use crate::v5::agent_info;
use crate::v5::authentication::Caller;

/// Largest size of a change, in bytes. The smallest limit that the configuration permits for changes is 64 KiB.
const BATCH_BYTES: usize = 48 << 10;

/// Delay before the next attempt if the log accepted no report.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Interval between checks whether agents above their limit may report again.
const RELEASE_INTERVAL: Duration = Duration::from_millis(250);

/// Longest time for which a request waits until this node has applied its report.
const APPLY_WITHIN: Duration = Duration::from_secs(5);

/// Requests, at most one of each kind for an agent.
type Polls = BTreeMap<(AgentId, PollKind), Poll>;

/// Collects requests and proposes them in batches.
pub(crate) struct PollRecorder {
    replica: Replica,
    pending: Mutex<Pending>,
    has_urgent: Notify,
    /// The last round that the log has accepted, and the log index of the last report.
    reported: watch::Sender<(u64, LogIndex)>,
}

/// Requests that were not reported yet.
#[derive(Debug, Default)]
struct Pending {
    /// Requests that change the status or the information of their agents. They are reported at once.
    urgent: Polls,
    /// Such requests of agents above their limit.
    held: BTreeMap<AgentId, Polls>,
    rate: AgentRate,
    /// Newest requests of the other agents. The log needs them only to know that these agents are not silent.
    alive: BTreeMap<AgentId, Poll>,
    /// Number of times that requests were taken for the log.
    round: u64,
}

impl PollRecorder {
    /// Creates an instance that proposes to `replica`.
    pub(crate) fn new(replica: Replica) -> Self {
        Self { replica, pending: Mutex::default(), has_urgent: Notify::new(), reported: watch::Sender::default() }
    }

    /// Adds a request that was received now.
    pub(crate) fn add(&self, caller: &Caller, kind: PollKind, info: Option<AgentInfo>) {
        // A report that equals the state is urgent too if it replaces one that waits.
        let is_waiting = self.pending().is_waiting(caller.agent.id);
        let info = if is_waiting {
            info
        } else {
            info.and_then(|new| agent_info::if_changed(&caller.agent.info.to_info(), new))
        };
        self.put(caller, kind, info, None);
    }

    /// Adds the report of a process about its start. The time is on the clock of the agent.
    pub(crate) fn add_start(&self, caller: &Caller, started_at: Timestamp) {
        self.put(caller, PollKind::Started, None, Some(started_at));
    }

    /// Reports information that the agent does not repeat, and returns a view that has it. `view` is a linearizable read.
    ///
    /// The log drops a request if another node has reported a later one, so this may need several attempts. The caller
    /// limits the time.
    ///
    /// # Errors
    /// [`RequestError::Unavailable`] if this node is behind.
    pub(crate) async fn commit(&self, caller: &Caller, mut view: View, info: AgentInfo) -> Result<View, RequestError> {
        let (mut reported, mut is_first) = (self.reported.subscribe(), true);
        loop {
            let control = &view.control;
            let is_missing = control.agents().get(caller.agent.id).is_some_and(|agent| {
                control.accepts_poll(agent, PollKind::Notify) && agent.info.to_info().is_changed_by(&info)
            });
            if !is_missing {
                return Ok(view);
            }
            let round = self.pending().round;
            let is_waiting = self.pending().is_waiting(caller.agent.id);
            if std::mem::take(&mut is_first) || !is_waiting {
                self.put(caller, PollKind::Notify, Some(info.clone()), None);
            }
            let later = reported.wait_for(|(done, _)| *done > round).await.map(|last| last.1);
            let index = later.map_err(|_| RequestError::Unavailable)?;
            let applied = self.replica.view_at(index, Instant::now() + APPLY_WITHIN).await;
            view = applied.map_err(|_| RequestError::Unavailable)?;
        }
    }

    fn put(&self, caller: &Caller, kind: PollKind, info: Option<AgentInfo>, started_at: Option<Timestamp>) {
        if !caller.view.control.accepts_poll(&caller.agent, kind) {
            return; // another machine with the agent's key has a connection
        }
        let (agent, at, read_at) = (caller.agent.id, self.replica.now(), caller.view.index);
        let control = &caller.view.control;
        let is_awaited =
            kind == PollKind::Notify && (control.ends_offer(agent, at, read_at) || control.needs_keepalive(agent, at));
        let poll = Poll { agent, kind, at, read_at, info, started_at };
        let head = control.delivery_queue(agent).and_then(|queue| queue.head());
        if self.pending().add(poll, &caller.agent, is_awaited, head.map(|head| head.command)) {
            self.has_urgent.notify_one();
        }
    }

    /// Reports urgent requests at once, and all other requests once in each `period`. After `stop`, it reports everything once more
    /// and returns.
    pub(crate) async fn run(&self, period: Duration, stop: CancellationToken) {
        let mut period = interval(period);
        period.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut releases = interval(RELEASE_INTERVAL);
        releases.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let has_held = !self.pending().held.is_empty();
            let with_all = tokio::select! {
                biased;
                () = stop.cancelled() => break,
                _ = period.tick() => true,
                _ = releases.tick(), if has_held => {
                    self.pending().release(|rate, agent| rate.take(agent, None, Instant::now()));
                    false
                }
                () = self.has_urgent.notified() => false,
            };
            if !self.report(with_all).await {
                tokio::select! {
                    biased;
                    () = stop.cancelled() => break,
                    () = sleep(RETRY_DELAY) => self.has_urgent.notify_one(),
                }
            }
        }
        self.pending().release(|_, _| true);
        self.report(true).await; // what fails now will be reported by the next nodes of the agents
    }

    /// Proposes the pending requests. Returns `false` if some of them have to be proposed again.
    async fn report(&self, with_all: bool) -> bool {
        let control = self.replica.view().control;
        let (mut polls, round) = {
            let mut pending = self.pending();
            (pending.take(with_all, &control), pending.round)
        };
        let mut index = self.reported.borrow().1;
        drop(control); // it would keep the previous state in memory
        while !polls.is_empty() {
            let rest = polls.split_off(batch_len(&polls));
            let change = Change::RecordPolls(RecordPolls { polls: polls.clone() });
            // The log ignores requests that it has already.
            match self.replica.propose(change).await {
                Ok(proposed) => index = proposed.index,
                Err(error) => {
                    tracing::debug!(%error, "requests of agents were not recorded");
                    let mut pending = self.pending();
                    polls.into_iter().chain(rest).for_each(|poll| put(&mut pending.urgent, poll));
                    return false;
                }
            }
            polls = rest;
        }
        self.reported.send_replace((round, index));
        true
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Pending {
    /// Adds a request of an agent with this record. `is_awaited` tells whether a command waits for it, and `command` is
    /// the open command of the agent. Returns whether the request is urgent.
    fn add(&mut self, poll: Poll, record: &Agent, is_awaited: bool, command: Option<CommandId>) -> bool {
        let is_expected = poll.kind == PollKind::Notify && record.is_polling() && record.status == Status::Active;
        if is_expected && poll.info.is_none() && !is_awaited {
            self.alive.insert(poll.agent, poll);
            return false;
        }
        let version = poll.info.as_ref().and_then(|info| info.version.as_ref());
        let has_new_version = version.is_some() && version != record.info.version.as_ref();
        let can_be_evidence = !is_expected || is_awaited || has_new_version;
        if self.rate.take(poll.agent, command.filter(|_| can_be_evidence), Instant::now()) {
            let earlier = self.held.remove(&poll.agent).unwrap_or_default();
            earlier.into_values().chain([poll]).for_each(|poll| put(&mut self.urgent, poll));
        } else {
            put(self.held.entry(poll.agent).or_default(), poll);
        }
        true
    }

    /// Returns whether information of an agent may wait for the log.
    fn is_waiting(&self, agent: AgentId) -> bool {
        self.held.contains_key(&agent) || self.urgent.contains_key(&(agent, PollKind::Notify))
    }

    /// Adds the held requests of the agents for which `is_due` returns `true` to the urgent ones.
    fn release(&mut self, is_due: impl Fn(&AgentRate, AgentId) -> bool) {
        let Self { urgent, held, rate, .. } = self;
        let due = held.extract_if(.., |agent, _| is_due(rate, *agent));
        due.flat_map(|(_, polls)| polls.into_values()).for_each(|poll| put(urgent, poll));
    }

    /// Removes the pending requests and returns them. Leaves out those that are older than what the log knows.
    fn take(&mut self, with_all: bool, control: &Control) -> Vec<Poll> {
        self.round += 1;
        let mut polls: Vec<Poll> = std::mem::take(&mut self.urgent).into_values().collect();
        if with_all {
            let alive = std::mem::take(&mut self.alive).into_values();
            let is_newest = |poll: &Poll| {
                control.agents().get(poll.agent).is_some_and(|agent| agent.last_keepalive < Some(poll.at))
            };
            polls.extend(alive.filter(is_newest));
        }
        polls.sort_by_key(|poll| poll.at);
        polls
    }
}

/// Adds a request, and combines it with a waiting one of the same kind.
fn put(polls: &mut Polls, poll: Poll) {
    let key = (poll.agent, poll.kind);
    let poll = match polls.remove(&key) {
        Some(known) => combined(known, poll),
        None => poll,
    };
    polls.insert(key, poll);
}

/// Returns how many of these requests fit into one change. It is at least one.
fn batch_len(polls: &[Poll]) -> usize {
    let mut bytes = 0;
    let fits = |poll: &&Poll| {
        bytes += 32 + poll.info.as_ref().map_or(0, |info| 96 + info.text_bytes());
        bytes <= BATCH_BYTES
    };
    polls.iter().take_while(fits).count().max(1)
}

/// Returns the newer of two requests of the same kind, with the information of both. Of two reports about a start, it
/// is the one about the newer process.
fn combined(one: Poll, other: Poll) -> Poll {
    if one.kind == PollKind::Started {
        return if other.started_at > one.started_at { other } else { one };
    }
    let (older, newer) = if one.at <= other.at { (one, other) } else { (other, one) };
    let info = match (older.info, newer.info) {
        (Some(mut merged), Some(info)) => {
            merged.merge(&info);
            Some(merged)
        }
        (older, newer) => newer.or(older),
    };
    Poll { info, ..newer }
}

#[cfg(test)]
mod tests {
    use muster_control::{
        AgentVersion, ChangeId, EnrollAgent, Entry, FeatureLevel, LogIndex, OperatingSystem, Shared, ShortText,
    };

    use super::*;

    fn poll(agent: u32, kind: PollKind, at: u64, info: Option<AgentInfo>) -> Poll {
        let (agent, at, read_at) = (AgentId::new(agent), Timestamp::from_millis(at), LogIndex::default());
        Poll { agent, kind, at, read_at, info, started_at: None }
    }

    #[test]
    fn poll_batch_stays_below_all_size_limits() {
        let long = || Some(ShortText::truncated(&"x".repeat(2_000)));
        let os = OperatingSystem { name: long(), version: long(), platform: long(), ..OperatingSystem::default() };
        let long = AgentInfo { os: Shared::new(os), address: long(), ..AgentInfo::default() };
        let short = agent_info::of_startup(AgentVersion::new(5, 0, 0));
        for info in [None, Some(short), Some(long)] {
            let mut polls = vec![poll(u32::MAX, PollKind::Notify, u64::MAX, info); 5_000];
            polls.truncate(batch_len(&polls));
            assert!(polls.len() >= 10);
            assert!(Change::RecordPolls(RecordPolls { polls }).to_bytes().len() <= 64 << 10);
        }
    }

    /// Returns a state in which agent 1 is active.
    fn with_active_agent() -> Control {
        let enroll = EnrollAgent::new("web-01".parse().unwrap(), "00".repeat(32).parse().unwrap());
        let polls = vec![poll(1, PollKind::Notify, 1, None)];
        let changes = [Change::EnrollAgent(enroll), Change::RecordPolls(RecordPolls { polls })];
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        for (number, change) in (1_u8..).zip(changes) {
            let (index, change_id) = (LogIndex::new(number.into()), ChangeId::new([number; 16]));
            control.apply(&Entry { index, timestamp: Timestamp::from_millis(1), change_id, fingerprint: 0, change });
        }
        control
    }

    #[tokio::test(start_paused = true)]
    async fn evidence_does_not_wait_for_the_limit() {
        let (control, mut pending, command) = (with_active_agent(), Pending::default(), Some(CommandId::new(9)));
        let record = control.agents().get(AgentId::new(1)).unwrap();
        let info = |at: u64| AgentInfo { address: Some(ShortText::truncated(&at.to_string())), ..AgentInfo::default() };
        let notify = |at| poll(1, PollKind::Notify, at, Some(info(at)));
        (1..=1_000).for_each(|at| _ = pending.add(notify(at), record, false, command));
        assert_eq!(pending.take(false, &control), [notify(AgentRate::BURST.into())]);
        let shutdown = poll(1, PollKind::Shutdown, 1_001, None);
        pending.add(shutdown.clone(), record, false, command);
        assert_eq!(pending.take(false, &control), [notify(1_000), shutdown]);
    }

    #[test]
    fn a_request_that_ends_a_command_is_reported_at_once() {
        let control = with_active_agent();
        let record = control.agents().get(AgentId::new(1)).unwrap();
        let mut pending = Pending::default();
        for ends_offer in [false, true] {
            assert_eq!(pending.add(poll(1, PollKind::Notify, 2, None), record, ends_offer, None), ends_offer);
        }
    }

    #[test]
    fn of_two_reported_starts_the_newer_process_counts() {
        let start = |at, started_at| {
            let started_at = Some(Timestamp::from_millis(started_at));
            Poll { started_at, ..poll(1, PollKind::Started, at, None) }
        };
        let mut pending = Pending::default();
        for (at, started_at) in [(1, 5), (2, 6), (3, 6), (4, 4)] {
            put(&mut pending.urgent, start(at, started_at));
        }
        assert_eq!(pending.take(false, &Control::at_level(FeatureLevel::NEWEST, Timestamp::default())), [start(2, 6)]);
    }

    #[test]
    fn pending_polls_are_coalesced_without_loss() {
        let version = agent_info::of_startup(AgentVersion::new(5, 0, 0));
        let files = AgentInfo { merged_sum: Some(ShortText::truncated("00ff")), ..AgentInfo::default() };
        let both = AgentInfo { merged_sum: files.merged_sum.clone(), ..version.clone() };
        let mut pending = Pending::default();
        for (at, info) in [(3, Some(files)), (1, Some(version)), (2, None)] {
            put(&mut pending.urgent, poll(1, PollKind::Notify, at, info));
        }
        put(&mut pending.urgent, poll(1, PollKind::Shutdown, 5, None));
        put(&mut pending.urgent, poll(2, PollKind::Notify, 4, None));
        let expected = [
            poll(1, PollKind::Notify, 3, Some(both)),
            poll(2, PollKind::Notify, 4, None),
            poll(1, PollKind::Shutdown, 5, None),
        ];
        assert_eq!(pending.take(false, &Control::at_level(FeatureLevel::NEWEST, Timestamp::default())), expected);
        assert_eq!(pending.take(true, &Control::at_level(FeatureLevel::NEWEST, Timestamp::default())), []);
    }
}
