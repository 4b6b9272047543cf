//! Faults of simulated agents, to test how a manager handles them.

use std::time::Duration;

/// Faults of an agent. By default it has none. They can change while the agent runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InjectedFaults {
    /// Number of restarts that the agent refuses with `err Connection refused`.
    pub refuse_restarts: u32,
    /// Behaviour for restarts that are not refused.
    pub on_restart: RestartFault,
    /// Number of "Agent started" events that get lost. Each leaves a gap in the agent's message counter.
    pub lose_started: u32,
    /// Whether the process restarts without a shutdown message, as after SIGKILL.
    pub omit_shutdown: bool,
    /// Whether the agent ignores all requests.
    pub never_answers: bool,
    /// Delay before the agent executes a request and replies to it. The reply uses the connection that exists at that
    /// time.
    pub answer_after: Duration,
    /// Time that the agent needs to read each message, as on a slow line. Unread messages are lost with their connection.
    /// It has no effect from version 5.0 on.
    pub read_after: Duration,
    /// Whether active response is disabled. The agent then executes only requests.
    pub active_response_disabled: bool,
    /// Whether the agent stores no group files, as with a full disk. It then always reports "none".
    pub rejects_files: bool,
    /// Whether an upgrade reports success, but leaves the old version installed.
    pub installs_nothing: bool,
    /// Repeated fault, and its interval.
    pub again: Option<(RecurringFault, Duration)>,
}

/// Behaviour of an agent for a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestartFault {
    /// Replies `ok ` and restarts.
    #[default]
    Obey,
    /// Replies `ok ` but does not restart, as with a restart lock or an invalid configuration.
    AnswerOnly,
    /// Neither replies nor restarts, as if the restart was lost on its way.
    Ignore,
    /// Restarts, but its reply is lost. The reply leaves a gap in the agent's message counter.
    ObeySilently,
    /// Closes its connection without a reply or a shutdown message, and never connects again.
    Die,
    /// Replies `ok `, sends its shutdown message, and never connects again.
    NeverReturn,
}

/// Fault that an agent can repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecurringFault {
    /// Closes its connection without a shutdown message, and connects again.
    Flap,
    /// Sends a frame that cannot be decrypted.
    Garbage,
    /// Sends an incomplete frame, and then nothing until the connection ends.
    HalfFrame,
}
