//! The questions to the daemons of one agent for a staged version, and the report that follows from the answers.

use std::collections::VecDeque;
use std::time::Duration;

use muster_control::{CollectorProcess, Daemon, DaemonCheck, DaemonReport, Daemons, Timestamp};
use muster_wazuh::v4::{AgentQuery, AgentQueryReply, Component};
use tokio::time::Instant;

/// Longest wait for one reply.
pub(crate) const REPLY_WITHIN: Duration = Duration::from_secs(30);

/// Longest time for a baseline. A daemon that does not answer may be starting, as on an agent that has just connected.
/// Its log collector then needs 60 s for its first statistics.
const BASELINE_WITHIN: Duration = Duration::from_secs(75);

/// The answers for one [`DaemonReport`]. A survey for the baseline repeats unanswered questions in rounds. After the soak time,
/// each round is a separate survey, so that all answers in a report are recent.
#[derive(Debug)]
pub(crate) struct DaemonSurvey {
    pub(crate) check: DaemonCheck,
    began: Instant,
    asked_at: Timestamp,
    /// Remaining questions of this round.
    open: VecDeque<Question>,
    unanswered: VecDeque<Question>,
    answered: Daemons,
    collector: Option<CollectorProcess>,
}

#[derive(Clone, Copy, Debug)]
enum Question {
    /// Whether the agent loads new files. Otherwise its daemons answer with their old settings.
    LoadsFiles,
    /// Which process of the log collector runs. If the process is new, the later answers come from new daemons too.
    Collector,
    Runs(Daemon),
}

/// Next step of a survey.
#[derive(Debug)]
pub(crate) enum SurveyStep {
    /// Send this query, and wait for its reply until this time.
    Ask(AgentQuery, Instant),
    /// Wait before the next round.
    Pause,
    /// The survey has ended. It has no report if the log has these answers already.
    End(Option<DaemonReport>),
}

impl DaemonSurvey {
    /// Begins a survey. `asked_at` is the clock of the state.
    pub(crate) fn new(check: DaemonCheck, asked_at: Timestamp, now: Instant) -> Self {
        let first = check.is_baseline().then_some(Question::LoadsFiles);
        let second = check.needs_collector.then_some(Question::Collector);
        let open = first.into_iter().chain(second).chain(Daemon::ALL.map(Question::Runs)).collect();
        Self {
            check,
            began: now,
            asked_at,
            open,
            unanswered: VecDeque::new(),
            answered: Daemons::NONE,
            collector: None,
        }
    }

    /// Returns the next step. [`DaemonSurvey::record`] must follow each query.
    pub(crate) fn step(&mut self, now: Instant) -> SurveyStep {
        // Even a round without any reply has to end in time.
        let within = Duration::from_millis(self.check.within.get());
        let mut deadline = now + REPLY_WITHIN.min(within / 5);
        let Self { answered, asked_at, collector, .. } = *self;
        if self.check.is_baseline() {
            deadline = deadline.min(self.began + BASELINE_WITHIN.min(within / 2));
            if deadline <= now || (self.open.is_empty() && self.unanswered.is_empty()) {
                return SurveyStep::End(Some(DaemonReport::Before(answered, collector)));
            }
        }
        match self.open.front() {
            Some(Question::LoadsFiles) => SurveyStep::Ask(AgentQuery::client_settings(), deadline),
            Some(Question::Collector) => SurveyStep::Ask(AgentQuery::state(Component::Logcollector), deadline),
            Some(Question::Runs(daemon)) => SurveyStep::Ask(AgentQuery::probe(*daemon), deadline),
            None if self.check.is_baseline() => {
                self.open.append(&mut self.unanswered);
                SurveyStep::Pause
            }
            None if self.check.reported == Some(answered) => SurveyStep::End(None),
            None => SurveyStep::End(Some(DaemonReport::After { answered, asked_at, collector })),
        }
    }

    /// Records the reply to the last query, or that there was none.
    pub(crate) fn record(&mut self, reply: Option<AgentQueryReply<'_>>) {
        let Some(question) = self.open.pop_front() else { return };
        if matches!(question, Question::Collector) {
            self.collector = reply.as_ref().map(AgentQueryReply::collector_process);
        }
        match (question, reply.filter(|reply| reply.is_running() == Some(true))) {
            (_, None) => self.unanswered.push_back(question),
            (Question::Collector, Some(_))
                if self.check.is_canary && self.collector == Some(CollectorProcess::WithoutStatistics) =>
            {
                self.unanswered.push_back(question);
            }
            (Question::Runs(daemon), Some(_)) => self.answered = self.answered.with(daemon),
            (Question::LoadsFiles, Some(reply)) if reply.ignores_new_files() => {
                self.open.clear();
                self.unanswered.clear();
                self.answered = Daemons::NONE;
            }
            (Question::LoadsFiles | Question::Collector, Some(_)) => {}
        }
    }
}
