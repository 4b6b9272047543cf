//! Asks the daemons of agents whether they run: all of them for a staged version, and the log collector from time to time.
//! The first of these checks also asks for the agent's profile, which the choice of canaries needs.
//!
//! An agent with an open command is not asked, and a report never joins other waiting updates. So the checks do not
//! compete with a restart or with its evidence. Only a daemon that hangs blocks later requests, on the agent.

use std::collections::HashMap;
use std::task::Poll;
use std::time::Duration;

use muster_control::{AgentId, AgentInfo, AgentVersion, Control, Daemon, DaemonReport, Daemons, Evidence};
use muster_wazuh::v4::{AgentQuery, AgentQueryReply};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::Instant;

use super::SessionManager;
use crate::v4::session::agent_request::{AgentRequest, AgentRequestError};
use crate::v4::session::agent_update::{AgentUpdate, EvidenceTarget, PendingLiveness};
use crate::v4::session::daemon_survey::{DaemonSurvey, REPLY_WITHIN, SurveyStep};
use crate::v4::session::sink::ConnectionId;

/// Most collectors that one call of [`SessionManager::check_daemons`] asks. This makes 200 per second.
const COLLECTORS_AT_ONCE: usize = 20;

/// Most collectors that can be asked between two sweeps.
const COLLECTORS_PER_SWEEP: usize = 50 * COLLECTORS_AT_ONCE;

/// Delay between two rounds of questions for a staged version.
const PAUSE: Duration = Duration::from_secs(3);

/// Older agents are not asked. Some of them have no sockets for requests, which looks like a stopped daemon.
const ASKED_SINCE: AgentVersion = AgentVersion::new(4, 0, 0);

/// The checks that are due or in progress.
#[derive(Debug, Default)]
pub(super) struct DaemonChecks {
    staged: HashMap<AgentId, StagedCheck>,
    /// Agents whose collectors are due, the most urgent one last.
    due: Vec<AgentId>,
    collectors: HashMap<AgentId, (ConnectionId, AwaitedReply)>,
    profiles: HashMap<AgentId, (ConnectionId, AwaitedReply)>,
}

/// The check of an agent for a staged version.
#[derive(Debug, Default)]
struct StagedCheck {
    not_before: Option<Instant>,
    /// The survey and its connection. Another connection may be that of another process.
    survey: Option<(ConnectionId, DaemonSurvey)>,
    reply: Option<AwaitedReply>,
}

/// The reply to a query. Dropping it withdraws the query.
#[derive(Debug)]
struct AwaitedReply(oneshot::Receiver<Result<Vec<u8>, AgentRequestError>>);

impl AwaitedReply {
    fn poll(&mut self) -> Poll<Option<Vec<u8>>> {
        match self.0.try_recv() {
            Err(TryRecvError::Empty) => Poll::Pending,
            result => Poll::Ready(result.ok().and_then(Result::ok)),
        }
    }
}

impl DaemonChecks {
    /// Adds an agent for which the state has a [`Control::daemon_check`].
    pub(super) fn add_staged(&mut self, agent: AgentId) {
        self.staged.entry(agent).or_default();
    }

    /// Withdraws the question to a collector, because its answer may be older than the agent's new files.
    pub(super) fn forget_collector(&mut self, agent: AgentId) {
        self.collectors.remove(&agent);
    }
}

impl SessionManager {
    /// Returns whether [`SessionManager::check_daemons`] must be called.
    pub(crate) fn has_daemon_checks(&self) -> bool {
        let DaemonChecks { staged, due, collectors, profiles } = &self.daemon_checks;
        !(staged.is_empty() && due.is_empty() && collectors.is_empty() && profiles.is_empty())
    }

    /// Takes the replies of daemons, and sends the next queries. It is called ten times per second.
    pub(crate) fn check_daemons(&mut self, control: &Control, now: Instant) {
        let mut checks = std::mem::take(&mut self.daemon_checks);
        checks.staged.retain(|agent, staged| {
            staged.not_before > Some(now) || self.continue_survey(*agent, staged, control, now)
        });
        checks.collectors.retain(|agent, (connection, reply)| {
            self.idle_connection(*agent, control) == Some(*connection)
                && (self.queue.holds(*agent)
                    || reply.poll().map(|body| self.collector_replied(*agent, body, control, now)).is_pending())
        });
        checks.profiles.retain(|agent, (connection, reply)| {
            self.idle_connection(*agent, control) == Some(*connection)
                && reply.poll().map(|body| self.profile_replied(*agent, body, control)).is_pending()
        });
        for agent in checks.due.split_off(checks.due.len().saturating_sub(COLLECTORS_AT_ONCE)) {
            if let Some(connection) = self.connection_for_collector(agent, control, now) {
                let live = self.agents.get(&agent).and_then(|local| local.connection.as_ref());
                if live.is_some_and(|it| !it.collector.has_profile) {
                    let reply = self.ask(agent, AgentQuery::client_settings(), now + REPLY_WITHIN);
                    checks.profiles.insert(agent, (connection, reply));
                }
                let reply = self.ask(agent, AgentQuery::probe(Daemon::Logcollector), now + REPLY_WITHIN);
                checks.collectors.insert(agent, (connection, reply));
            }
        }
        self.daemon_checks = checks;
    }

    /// Selects the collectors to ask until the next sweep.
    pub(super) fn select_collectors(&mut self, control: &Control, now: Instant) {
        let agents = self.agents.iter_mut();
        let mut due: Vec<_> = agents
            .filter_map(|(agent, local)| Some((local.connection.as_mut()?.collector.rank(now)?, *agent)))
            .collect();
        due.sort_unstable();
        let can_be_asked = |agent: &AgentId| {
            !self.daemon_checks.collectors.contains_key(agent)
                && self.connection_for_collector(*agent, control, now).is_some()
        };
        self.daemon_checks.due =
            due.into_iter().map(|(_, agent)| agent).filter(can_be_asked).take(COLLECTORS_PER_SWEEP).collect();
        self.daemon_checks.due.reverse();
    }

    fn collector_replied(&mut self, agent: AgentId, body: Option<Vec<u8>>, control: &Control, now: Instant) {
        let Some(connection) = self.agents.get_mut(&agent).and_then(|local| local.connection.as_mut()) else { return };
        let is_running = body.and_then(|body| AgentQueryReply::parse(&body).is_running());
        if let Some(is_stopped) = connection.collector.record(is_running, now)
            && control.agents().get(agent).is_some_and(|record| record.has_stopped_collector() != is_stopped)
        {
            self.report_daemons(agent, EvidenceTarget::default(), DaemonReport::Collector { is_stopped });
        }
    }

    fn profile_replied(&mut self, agent: AgentId, body: Option<Vec<u8>>, control: &Control) {
        let Some(connection) = self.agents.get_mut(&agent).and_then(|local| local.connection.as_mut()) else { return };
        let profile = body.and_then(|body| AgentQueryReply::parse(&body).profile());
        connection.collector.has_profile = profile.is_some();
        if profile.is_some() && control.agents().get(agent).is_some_and(|record| record.info.profile != profile) {
            let info = Some(Box::new(AgentInfo { profile, ..AgentInfo::default() }));
            if self.add_liveness(agent, PendingLiveness { info, ..PendingLiveness::default() }) {
                self.flush_liveness(agent, true);
            }
        }
    }

    /// Takes the next step for a staged version. Returns `false` if there is none. The next keepalive adds the agent
    /// again if its delivery needs this.
    fn continue_survey(&mut self, agent: AgentId, staged: &mut StagedCheck, control: &Control, now: Instant) -> bool {
        let Some(check) = control.daemon_check(agent).filter(|_| self.agents.contains_key(&agent)) else {
            return false;
        };
        let paused = StagedCheck { not_before: Some(now + PAUSE), ..StagedCheck::default() };
        let is_due = check.soaked_at <= Some(control.clock());
        let Some(connection) = self.idle_connection(agent, control).filter(|_| is_due) else {
            *staged = paused;
            return true;
        };
        if self.queue.holds(agent) {
            return true;
        }
        if staged.survey.as_ref().is_some_and(|(on, survey)| (*on, survey.check) != (connection, check)) {
            *staged = StagedCheck::default();
        }
        let (_, survey) =
            staged.survey.get_or_insert_with(|| (connection, DaemonSurvey::new(check, control.clock(), now)));
        if let Some(reply) = &mut staged.reply {
            let Poll::Ready(body) = reply.poll() else { return true };
            survey.record(body.as_deref().map(AgentQueryReply::parse));
            staged.reply = None;
        }
        let step = if check.is_baseline() && is_too_old(agent, control) {
            SurveyStep::End(Some(DaemonReport::Before(Daemons::NONE, None)))
        } else {
            survey.step(now)
        };
        match step {
            SurveyStep::Ask(query, deadline) => staged.reply = Some(self.ask(agent, query, deadline)),
            SurveyStep::Pause => staged.not_before = paused.not_before,
            SurveyStep::End(report) => {
                if let Some(report) = report {
                    self.report_daemons(agent, EvidenceTarget::command(check.command), report);
                }
                *staged = paused;
            }
        }
        true
    }

    /// Returns the connection of an agent's session, unless the agent has an open command.
    fn idle_connection(&self, agent: AgentId, control: &Control) -> Option<ConnectionId> {
        let connection = self.agents.get(&agent)?.connection.as_ref()?;
        let is_idle = control.delivery_queue(agent).is_none_or(|queue| queue.head().is_none());
        (is_idle && control.agents().get(agent)?.holds(connection.epoch?)).then_some(connection.id)
    }

    fn connection_for_collector(&self, agent: AgentId, control: &Control, now: Instant) -> Option<ConnectionId> {
        let may_reload = self.agents.get(&agent)?.group_files.is_settling(now, &self.config.agents);
        self.idle_connection(agent, control).filter(|_| !may_reload && !is_too_old(agent, control))
    }

    fn ask(&mut self, agent: AgentId, query: AgentQuery, deadline: Instant) -> AwaitedReply {
        let (reply, receiver) = oneshot::channel();
        self.requested(AgentRequest { agent, body: query.into(), deadline, reply });
        AwaitedReply(receiver)
    }

    fn report_daemons(&mut self, agent: AgentId, target: EvidenceTarget, report: DaemonReport) {
        self.queue.push(agent, AgentUpdate::Evidence(target, Evidence::Daemons(report)));
    }
}

fn is_too_old(agent: AgentId, control: &Control) -> bool {
    let version = control.agents().get(agent).and_then(|agent| agent.info.version.as_ref());
    version.and_then(|version| version.as_str().parse::<AgentVersion>().ok()).is_some_and(|it| it < ASKED_SINCE)
}
