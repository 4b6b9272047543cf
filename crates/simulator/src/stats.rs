//! Counters of simulated agents. Tests can read them and wait for changes while the agents run.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::bundle::Bundle;

/// Number of transfers of group files that an agent remembers.
const MAX_RECEIVED_FILES: usize = 32;

macro_rules! counts {
    ($($(#[$doc:meta])* $name:ident => $text:literal,)*) => {
        /// Counter of an agent or a fleet.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Count {
            $($(#[$doc])* $name,)*
        }

        impl Count {
            /// All counters, in the order of the summary.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the name in the summary.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }
    };
}

counts! {
    /// Established TCP connections, or created UDP sockets. Since version 5.0: requests with a response.
    Connects => "connects",
    /// TCP connections that were refused or timed out. Since version 5.0: requests without a response.
    ConnectFailures => "connect_failures",
    /// Connections that ended before the first ack, or whose first frame was not an ack.
    HandshakeFailures => "handshake_failures",
    /// Startup messages that the manager refused with a reason.
    Refused => "refused",
    /// New keys after repeated refusals.
    Reenrolled => "reenrolled",
    /// Failed requests for a new key.
    EnrollmentFailures => "enrollment_failures",
    /// Acknowledged startup messages. Each starts a session.
    Accepted => "accepted",
    /// Ended sessions.
    Ended => "ended",
    /// Sessions that ended because the manager closed the connection.
    ClosedByManager => "closed_by_manager",
    /// Sessions that ended because no control message arrived in time.
    Silences => "silences",
    /// Frames that could not be decrypted with the agent's key.
    Undecryptable => "undecryptable",
    /// Unknown control messages.
    Unknown => "unknown_messages",
    /// Received acks, including those of startup messages.
    Acks => "acks",
    /// Sent keepalives.
    Keepalives => "keepalives",
    /// Sent "Agent started" events. Each belongs to a new process.
    StartedEvents => "started_events",
    /// Deliberately lost "Agent started" events.
    LostStartedEvents => "lost_started_events",
    /// Other events that were sent.
    Events => "events",
    /// Lines that were added to the log, before version 5.0. This is also the number of the newest line.
    LogLines => "log_lines",
    /// Events for which the agent had no space, or that the manager of a 5.x agent refused.
    EventsLost => "events_lost",
    /// Received requests, including restarts.
    Requests => "requests",
    /// Requests that arrived again while the first one was pending.
    RequestsRepeated => "requests_repeated",
    /// Requests with the reply `err`, including restarts.
    ErrAnswers => "err_answers",
    /// Deliberately late replies.
    LateAnswers => "late_answers",
    /// Received restarts in any format, executed or not.
    RestartsReceived => "restarts_received",
    /// Restarts with `com restart`.
    RestartsByRequest => "restarts_by_request",
    /// Restarts with `restart-wazuh0` from `ar.conf`.
    RestartsByExecd => "restarts_by_execd",
    /// Restarts with `restart-ossec0` from `ar.conf`, in text format.
    RestartsByText => "restarts_by_text",
    /// Restarts with the agent's own `restart-wazuh`.
    RestartsDirect => "restarts_direct",
    /// Restarts with a task, since version 5.0.
    RestartsByTask => "restarts_by_task",
    /// Restart requests with a number that arrived before. Must be 0.
    RestartsDoubled => "restarts_doubled",
    /// Restarts with the reply `err`.
    RestartsRefused => "restarts_refused",
    /// Completed restarts: the new process received its first ack.
    RestartsDone => "restarts_done",
    /// Restarts because of new group files, without a command.
    SelfRestarts => "self_restarts",
    /// Completed upgrades: the process with the new version received its first ack.
    Upgrades => "upgrades",
    /// Packages that the agent did not install.
    UpgradeFailures => "upgrade_failures",
    /// Reloads because of new group files or a request.
    Reloads => "reloads",
    /// Started transfers of group files.
    Pushes => "pushes",
    /// Stored group files.
    PushesTaken => "pushes_taken",
    /// Group files that were incomplete, had a wrong checksum, or could not be stored.
    PushesRefused => "pushes_refused",
    /// Stored group files whose configuration the agent rejected.
    FilesRejected => "files_rejected",
    /// Executed active response commands, without restarts.
    Responses => "responses",
    /// Active response commands that were unknown or disabled.
    ResponsesIgnored => "responses_ignored",
    /// Active response commands that were lost during a reload.
    ResponsesLost => "responses_lost",
    /// Tasks that the manager offered again. The agent ignores them. Since version 5.0.
    TasksRepeated => "tasks_repeated",
    /// Corrections of the agent's clock. Since version 5.0.
    ClockCorrections => "clock_corrections",
    /// Received reconnect commands.
    ReconnectsReceived => "reconnects_received",
    /// Completed moves to another node.
    Moves => "moves",
    /// Sent shutdown messages.
    Shutdowns => "shutdowns",
    /// Deliberately closed connections.
    Flaps => "flaps",
    /// Sent frames that cannot be decrypted.
    Garbage => "garbage_frames",
    /// Sent incomplete frames.
    HalfFrames => "half_frames",
}

/// Counters of one agent, or of all agents of a fleet together.
///
/// The agent counts each step shortly before or after the manager can see its effect. A test that has waited for the
/// manager can wait for the counter with [`AgentStats::until`].
#[derive(Debug)]
pub struct AgentStats {
    counts: [AtomicU64; Count::ALL.len()],
    fewest_online: AtomicU64,
    server: AtomicUsize,
    restart_numbers: Mutex<Vec<String>>,
    accepted_restarts: Mutex<Vec<String>>,
    process_starts: Mutex<Vec<ProcessStart>>,
    received_files: Mutex<Vec<ReceivedFiles>>,
    changed: watch::Sender<()>,
    fleet: Option<Arc<AgentStats>>,
}

/// Start of an agent's process after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessStart {
    /// Time of the start, since the Unix epoch.
    pub at: Duration,
    /// Whether a restart command of the manager caused it.
    pub is_commanded: bool,
}

/// Group files that an agent has stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedFiles {
    /// Time of arrival, since the Unix epoch.
    pub at: Duration,
    /// Whether the agent rejected their configuration.
    pub is_rejected: bool,
    config_sum: Option<String>,
}

impl ReceivedFiles {
    /// Returns whether their `agent.conf` has this text.
    pub fn has_config(&self, text: &str) -> bool {
        self.config_sum.as_ref().is_some_and(|checksum| *checksum == hex::encode(Md5::digest(text)))
    }
}

/// Copy of all counters of an agent.
#[derive(Debug)]
pub(crate) struct StatsSnapshot {
    counts: [u64; Count::ALL.len()],
    pub(crate) server: Option<usize>,
    pub(crate) restart_numbers: Vec<String>,
}

impl StatsSnapshot {
    pub(crate) fn get(&self, count: Count) -> u64 {
        self.counts[count as usize]
    }

    /// Returns the number of open sessions, like [`AgentStats::online`].
    pub(crate) fn online(&self) -> u64 {
        self.get(Count::Accepted).saturating_sub(self.get(Count::Ended))
    }
}

/// Counts the end of a session when it is dropped, also if the agent is killed.
#[derive(Debug)]
pub(crate) struct Session(Arc<AgentStats>);

impl Drop for Session {
    fn drop(&mut self) {
        self.0.add(Count::Ended);
    }
}

/// Value of [`AgentStats::server`] before the first session.
const NO_SERVER: usize = usize::MAX;

impl AgentStats {
    /// Creates counters with the value 0. `fleet` also counts every step.
    pub fn new(fleet: Option<Arc<AgentStats>>) -> Arc<Self> {
        Arc::new(Self {
            counts: std::array::from_fn(|_| AtomicU64::new(0)),
            fewest_online: AtomicU64::new(u64::MAX),
            server: AtomicUsize::new(NO_SERVER),
            restart_numbers: Mutex::default(),
            accepted_restarts: Mutex::default(),
            process_starts: Mutex::default(),
            received_files: Mutex::default(),
            changed: watch::Sender::new(()),
            fleet,
        })
    }

    /// Returns the value of a counter.
    pub fn get(&self, count: Count) -> u64 {
        self.counts[count as usize].load(Ordering::Acquire)
    }

    /// Returns the number of open sessions. It is 0 or 1 for a single agent.
    pub fn online(&self) -> u64 {
        // Read `Ended` first. A session that ends between the two reads then cannot make the result too small.
        let ended = self.get(Count::Ended);
        self.get(Count::Accepted).saturating_sub(ended)
    }

    /// Returns the smallest number of sessions that were open at the same time since [`AgentStats::reset_fewest_online`].
    pub fn fewest_online(&self) -> u64 {
        self.fewest_online.load(Ordering::Acquire)
    }

    /// Sets [`AgentStats::fewest_online`] to the number of sessions that are open now.
    pub fn reset_fewest_online(&self) {
        self.fewest_online.store(u64::MAX, Ordering::Release);
        self.fewest_online.fetch_min(self.online(), Ordering::AcqRel);
    }

    /// Returns the index of the server that accepted the last session. `None` before the first session, and for a
    /// fleet.
    pub fn server(&self) -> Option<usize> {
        Some(self.server.load(Ordering::Acquire)).filter(|server| *server != NO_SERVER)
    }

    /// Returns the numbers of all received restart requests in order, including those with the reply `err`.
    ///
    /// A number that occurs twice was sent twice.
    pub fn restart_numbers(&self) -> Vec<String> {
        self.restart_numbers.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the numbers of the restart requests that the agent has executed or will execute, in order.
    pub fn accepted_restarts(&self) -> Vec<String> {
        self.accepted_restarts.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the starts of all processes after the first one, in order. Agents of version 5.0 or later record none.
    pub fn process_starts(&self) -> Vec<ProcessStart> {
        self.process_starts.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the last 32 group files that the agent has stored, in order.
    pub fn received_files(&self) -> Vec<ReceivedFiles> {
        self.received_files.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns a copy of all counters.
    pub(crate) fn seen(&self) -> StatsSnapshot {
        let mut counts = [0; Count::ALL.len()];
        // `Ended` must be read before `Accepted`, like in [`AgentStats::online`].
        Count::ALL.iter().rev().for_each(|count| counts[*count as usize] = self.get(*count));
        StatsSnapshot { counts, server: self.server(), restart_numbers: self.restart_numbers() }
    }

    /// Waits until `reached` returns `true`. Checks it after each counted step.
    ///
    /// # Cancel safety
    /// Cancel safe. Use `timeout` to limit the time.
    pub async fn until(&self, reached: impl Fn(&Self) -> bool) {
        let mut changes = self.changed.subscribe();
        while !reached(self) {
            changes.changed().await.expect("the sender lives in self");
        }
    }

    pub(crate) fn add(&self, count: Count) {
        self.counts[count as usize].fetch_add(1, Ordering::AcqRel);
        if count == Count::Ended {
            self.fewest_online.fetch_min(self.online(), Ordering::AcqRel);
        }
        self.changed.send_replace(());
        if let Some(fleet) = &self.fleet {
            fleet.add(count);
        }
    }

    /// Counts a session that this server has accepted.
    pub(crate) fn open_session(self: &Arc<Self>, server: usize) -> Session {
        self.server.store(server, Ordering::Release);
        self.add(Count::Accepted);
        Session(Arc::clone(self))
    }

    /// Counts group files that the agent has stored at this time.
    pub(crate) fn files_stored(&self, bundle: &Bundle, at: Duration) {
        let is_rejected = bundle.rejected.is_some();
        let mut received = self.received_files.lock().unwrap_or_else(PoisonError::into_inner);
        if received.len() >= MAX_RECEIVED_FILES {
            received.remove(0);
        }
        received.push(ReceivedFiles { at, is_rejected, config_sum: bundle.config_sum.clone() });
        drop(received);
        if is_rejected {
            self.add(Count::FilesRejected);
        }
        self.add(Count::PushesTaken);
    }

    pub(crate) fn restart_requested(&self, number: &str) {
        let mut numbers = self.restart_numbers.lock().unwrap_or_else(PoisonError::into_inner);
        let is_doubled = numbers.iter().any(|known| known == number);
        numbers.push(number.to_owned());
        drop(numbers);
        if is_doubled {
            self.add(Count::RestartsDoubled);
        }
        self.add(Count::RestartsReceived);
    }

    pub(crate) fn process_started(&self, start: ProcessStart) {
        self.process_starts.lock().unwrap_or_else(PoisonError::into_inner).push(start);
    }

    pub(crate) fn restart_accepted(&self, number: &str) {
        self.accepted_restarts.lock().unwrap_or_else(PoisonError::into_inner).push(number.to_owned());
    }
}
