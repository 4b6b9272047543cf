//! Decides when failed requests to the manager are a fault that the operator has to see.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hyper::StatusCode;
use muster_control::AgentId;
use tokio::time::Instant;

use super::socket::Failure;
use crate::limits::RefusalThrottle;

/// Failures without a success between them that make a fault.
const FAULT_AFTER: usize = 3;

/// Time without a success in which status 503 does not count. A manager that works sends it when it is busy, for
/// example when all agents request a scan after an update of the feed.
const BUSY_FOR: Duration = Duration::from_secs(60);

/// Kind of request. Each kind fails and recovers by itself. The first kind with a fault is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    Probe,
    State,
    Responses,
    Feed,
    Scan,
    Config,
    Statistics,
}

impl Purpose {
    /// Returns the requests as a noun, and the effect of their failure.
    const fn words(self) -> (&'static str, &'static str) {
        const KEPT: &str = "Agents keep their inventory, FIM and SCA state, and send it again.";
        match self {
            Self::Probe => ("the probe", KEPT),
            Self::State => ("the state of agents", KEPT),
            Self::Responses => ("requests for active responses", "Its active responses reach no agent."),
            Self::Feed => ("requests for the vulnerability feed", "Packages and vulnerabilities may be out of date."),
            Self::Scan => ("requests for vulnerability scans", "Vulnerabilities may be out of date."),
            Self::Config => ("configuration reports", "The dashboard shows an old configuration of agents."),
            Self::Statistics => ("statistics reports", "The dashboard shows old statistics of agents."),
        }
    }
}

/// The failures since the last success.
struct Streak {
    since: Instant,
    count: usize,
    /// The newest failure, and how often it came in a row.
    newest: (Failure, usize),
    agent: Option<AgentId>,
    /// The cause that the operator sees. It changes rarely, because each new text is a log entry of the cluster.
    reported: Option<Failure>,
}

/// Recent results of requests to the manager.
pub(super) struct Faults {
    sockets: PathBuf,
    streaks: Mutex<BTreeMap<Purpose, Streak>>,
    throttle: RefusalThrottle,
}

impl Faults {
    /// Creates an instance without faults, for the manager with this directory of sockets.
    pub(super) fn new(sockets: &Path) -> Self {
        Self { sockets: sockets.to_owned(), streaks: Mutex::default(), throttle: RefusalThrottle::default() }
    }

    /// Records the result of a request, which may be for an agent. `None` is a success.
    pub(super) fn record(&self, purpose: Purpose, agent: Option<AgentId>, failure: Option<Failure>) {
        let Some(failure) = failure else {
            self.streaks().remove(&purpose);
            return;
        };
        let (request, _) = purpose.words();
        if let Some(agent) = agent
            && let Some(suppressed) = self.throttle.pass(request)
        {
            tracing::warn!(agent_id = %agent, request, %failure, suppressed, "request to the Wazuh 5.0 manager failed");
        }
        let mut streaks = self.streaks();
        let first = Streak { since: Instant::now(), count: 0, newest: (failure, 0), agent: None, reported: None };
        let streak = streaks.entry(purpose).or_insert(first);
        if failure == Failure::Status(StatusCode::SERVICE_UNAVAILABLE) && streak.since.elapsed() < BUSY_FOR {
            return;
        }
        // One agent that repeats an invalid body says nothing about the manager.
        let is_about_body = matches!(failure, Failure::Status(StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE));
        if is_about_body && purpose != Purpose::Responses && agent.is_some() && streak.agent == agent {
            return;
        }
        let repeats = if streak.newest.0 == failure { streak.newest.1 + 1 } else { 1 };
        (streak.count, streak.newest, streak.agent) = (streak.count + 1, (failure, repeats), agent);
        if streak.count == FAULT_AFTER || repeats == FAULT_AFTER {
            streak.reported = Some(failure);
        }
    }

    /// Returns cause, effect and remedy of the first fault.
    pub(super) fn first(&self) -> Option<String> {
        let (purpose, failure) =
            self.streaks().iter().find_map(|(purpose, streak)| Some((*purpose, streak.reported?)))?;
        let remedy = match failure {
            Failure::Connect(ErrorKind::PermissionDenied) => "Add the user of the node to the group wazuh-manager.",
            Failure::Connect(_) => "Start the manager, or correct https_agents.manager_sockets.",
            Failure::Status(StatusCode::FORBIDDEN) => "Set cluster.name to the <cluster><name> of the manager.",
            _ => "Read the log of the manager, and check its indexer.",
        };
        let ((request, effect), sockets) = (purpose.words(), self.sockets.display());
        Some(format!("The Wazuh 5.0 manager at {sockets} does not accept {request}: {failure}. {effect} {remedy}"))
    }

    fn streaks(&self) -> MutexGuard<'_, BTreeMap<Purpose, Streak>> {
        self.streaks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fail(faults: &Faults, agent: u32, status: StatusCode) {
        faults.record(Purpose::State, Some(AgentId::new(agent)), Some(Failure::Status(status)));
    }

    #[test]
    fn invalid_bodies_are_a_fault_only_from_several_agents() {
        let faults = Faults::new(Path::new("/sockets"));
        (0..10).for_each(|_| fail(&faults, 1, StatusCode::BAD_REQUEST));
        assert_eq!(faults.first(), None);
        (2..4).for_each(|agent| fail(&faults, agent, StatusCode::BAD_REQUEST));
        assert!(faults.first().unwrap().contains("status 400"));
    }

    #[tokio::test(start_paused = true)]
    async fn busy_manager_is_a_fault_only_without_any_success() {
        let faults = Faults::new(Path::new("/sockets"));
        let refuse_all = || (1..100).for_each(|agent| fail(&faults, agent, StatusCode::SERVICE_UNAVAILABLE));
        refuse_all();
        tokio::time::advance(BUSY_FOR).await;
        faults.record(Purpose::State, None, None);
        refuse_all();
        assert_eq!(faults.first(), None);
        tokio::time::advance(BUSY_FOR).await;
        refuse_all();
        assert!(faults.first().unwrap().contains("status 503"));
    }

    #[test]
    fn fault_keeps_its_cause_until_another_one_lasts() {
        let faults = Faults::new(Path::new("/sockets"));
        (0..3).for_each(|_| fail(&faults, 1, StatusCode::INTERNAL_SERVER_ERROR));
        (0..2).for_each(|_| fail(&faults, 1, StatusCode::FORBIDDEN));
        faults.record(Purpose::Probe, None, None);
        assert!(faults.first().unwrap().contains("status 500"));
        fail(&faults, 1, StatusCode::FORBIDDEN);
        assert!(faults.first().unwrap().contains("cluster.name"));
        faults.record(Purpose::State, None, None);
        assert_eq!(faults.first(), None);
    }
}
