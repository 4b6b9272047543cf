//! Registers the agents of enrollment requests.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use muster_control::{
    AgentId, ClientKey, EnrollAgent, EnrollmentOutcome, FeatureLevel, FileKind, GroupName, LogIndex, Refusal,
    RegisteredAddress, ShortText,
};
use muster_raft::Replica;
use muster_wazuh::v4::enrollment::{EnrollmentRequest, EnrollmentResponse, Password, Rejection, Rules};
use muster_wazuh::v4::{ClientKeyLine, wire_address};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::batches;
use super::batches::{EnrollmentError, Waiting};
use super::log_client::Log;
use super::undo::Undo;
use crate::limits::EnrollmentLimits;
use crate::replaced_agents;
use crate::v4::config::{EnrollmentConfig, GatewayConfig};

/// Registers agents.
pub(crate) struct Registrar<L = Replica> {
    config: GatewayConfig,
    log: L,
    waiting: mpsc::Sender<Waiting>,
    undo: Undo<L>,
    pub(super) limits: Arc<EnrollmentLimits>,
    /// Highest log index of an outcome. This node may not have applied it yet.
    last_index: AtomicU64,
}

/// Result of an enrollment request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RegistrationResult {
    /// The agent is registered on a quorum.
    Enrolled {
        /// Id of the agent.
        agent: AgentId,
        /// Identity that the agent receives.
        identity: ClientKeyLine,
        /// Whether the agent was not registered before.
        is_new: bool,
    },
    /// The request is refused.
    Rejected(Rejection),
}

impl RegistrationResult {
    /// Returns the bytes of the response.
    pub(crate) fn response(&self) -> Vec<u8> {
        match self {
            Self::Enrolled { identity, .. } => EnrollmentResponse::enrolled(identity),
            Self::Rejected(rejection) => rejection.response(),
        }
    }
}

impl<L: Log> Registrar<L> {
    /// Creates a registrar that proposes changes to `log`. Undo tasks run in `tasks`.
    pub(crate) fn new(config: GatewayConfig, log: L, tasks: TaskTracker) -> Self {
        // Each connection has one request. The queue has space for all of them, so no request waits to enter it.
        let (waiting, receiver) = mpsc::channel(config.enrollment.max_in_flight.clamp(1, Semaphore::MAX_PERMITS));
        let undo = Undo::new(log.clone(), tasks);
        // Not in `tasks`, because this task ends after the registrar is dropped, and requests in `tasks` use the
        // registrar.
        tokio::spawn(batches::run(log.clone(), undo.clone(), config.enrollment.commit_within, receiver));
        let EnrollmentConfig { failed_passwords, password_block, enrollments_per_address, enrollments_window, .. } =
            config.enrollment;
        let limits =
            EnrollmentLimits::new((failed_passwords, password_block), (enrollments_per_address, enrollments_window));
        Self { config, log, waiting, undo, limits: Arc::new(limits), last_index: AtomicU64::default() }
    }

    /// Registers the agent of a request line, or returns the reason for the refusal. After `gave_up` is cancelled, the
    /// request is dropped unless it was already proposed.
    pub(crate) async fn register(&self, line: &[u8], peer: IpAddr, gave_up: CancellationToken) -> RegistrationResult {
        let requested_at = self.known_index();
        let control = self.log.view().control;
        let password = match (self.config.enrollment.uses_cluster_password, control.enrollment_access()) {
            (false, _) => self.config.enrollment.password.as_ref().map(Password::reveal),
            (true, Some(access)) => access.password(),
            (true, None) => return RegistrationResult::Rejected(Rejection::AwaitingPassword),
        };
        let rules = Rules {
            password,
            manager_version: self.config.agents.manager_version,
            manager_name: &self.config.host_name,
            use_source_ip: self.config.enrollment.use_source_ip,
            allow_higher_versions: self.config.agents.allow_higher_versions,
        };
        let request = match EnrollmentRequest::parse(line, peer, &rules) {
            Ok(request) => request,
            Err(rejection) => return RegistrationResult::Rejected(rejection),
        };
        if self.config.enrollment.awaits_import && self.is_cluster_new() {
            return RegistrationResult::Rejected(Rejection::AwaitingImport);
        }
        // After the password check: a client without the password cannot use up the limit of its address.
        if !self.limits.enrollments.take(peer, Instant::now()) {
            return RegistrationResult::Rejected(Rejection::AddressLimit);
        }
        let is_anonymous = password.is_none() && self.config.enrollment.agent_ca.is_none();
        let decision = self.commit(request, (peer, is_anonymous), line.len(), requested_at, gave_up).await;
        if matches!(decision, RegistrationResult::Rejected(_)) {
            self.limits.enrollments.give_back(peer);
        }
        decision
    }

    /// Removes an agent that did not receive its key.
    pub(crate) fn undo(&self, agent: AgentId) {
        self.undo.enrolled(agent);
    }

    /// Returns the number of requests that wait for the next batch.
    #[cfg(test)]
    pub(super) fn waiting(&self) -> usize {
        self.waiting.max_capacity() - self.waiting.capacity()
    }

    /// Returns whether the cluster has never had an agent or an import. A manager without agents still brings its rules.
    fn is_cluster_new(&self) -> bool {
        let control = self.log.view().control;
        control.last_agent() == AgentId::MANAGER && !control.ruleset().files().is_taken_over(FileKind::Rules)
    }

    /// Returns the highest log index that this node knows to be applied.
    fn known_index(&self) -> LogIndex {
        self.log.view().index.max(LogIndex::new(self.last_index.load(Ordering::Relaxed)))
    }

    async fn commit(
        &self,
        request: EnrollmentRequest,
        (peer, is_anonymous): (IpAddr, bool),
        bytes: usize,
        requested_at: LogIndex,
        gave_up: CancellationToken,
    ) -> RegistrationResult {
        let internal = |request: &EnrollmentRequest| Rejection::Internal(request.name.as_str().to_owned());
        let Ok(address) = request.address.to_string().parse::<RegisteredAddress>() else {
            return RegistrationResult::Rejected(internal(&request));
        };
        let (key, control) = (new_key(), self.log.view().control);
        let enroll = EnrollAgent {
            name: request.name.clone(),
            key: key.clone(),
            address,
            groups: request.groups.clone().unwrap_or_default(),
            registered_from: Some(ShortText::truncated(&wire_address(peer))),
            force: self.config.enrollment.force.clone(),
            key_hash: request.key_hash.as_deref().map(ShortText::truncated),
            requested_at: Some(requested_at),
            id: None,
            keeps_registration: self.config.enrollment.reenroll_with_key.then_some(true),
            is_anonymous: (is_anonymous && control.feature_level() >= FeatureLevel::V0_8).then_some(true),
        };
        // A refused request costs a log entry too, and does not count for the limit of new agents.
        let refusal = control.enrollment_refusal(&enroll);
        if let Some(refusal) = refusal.filter(|_| !self.limits.refusals.take(peer, Instant::now())) {
            return RegistrationResult::Rejected(self.rejection(refusal, &request));
        }
        let deadline = Instant::now() + self.config.enrollment.commit_within;
        let (sender, receiver) = oneshot::channel();
        _ = self.waiting.send(Waiting { enroll, bytes, deadline, gave_up, sender }).await;
        // The channel closes only when the runtime ends. In this case the agent gets no response.
        let (index, enrolled, is_new) = match receiver.await.unwrap_or(Err(EnrollmentError::NoLeader)) {
            Ok((index, EnrollmentOutcome::Enrolled(enrolled))) => (index, enrolled, true),
            Ok((index, EnrollmentOutcome::Continued(enrolled))) => (index, enrolled, false),
            Ok((_, EnrollmentOutcome::Refused(refusal))) => {
                return RegistrationResult::Rejected(self.rejection(refusal, &request));
            }
            Err(EnrollmentError::NoLeader) => return RegistrationResult::Rejected(Rejection::NoLeader),
            Err(EnrollmentError::Timeout) => return RegistrationResult::Rejected(Rejection::CommitTimeout),
            Err(EnrollmentError::Internal) => return RegistrationResult::Rejected(internal(&request)),
        };
        self.last_index.fetch_max(index.get(), Ordering::Relaxed);
        let (name, address) = (request.name, request.address);
        replaced_agents::log(&control, &enrolled, &name, peer);
        let agent = enrolled.agent;
        RegistrationResult::Enrolled {
            agent,
            identity: ClientKeyLine { id: agent.to_string(), name, address, key },
            is_new,
        }
    }

    fn rejection(&self, refusal: Refusal, request: &EnrollmentRequest) -> Rejection {
        let name = || request.name.as_str().to_owned();
        match refusal {
            Refusal::DuplicateName(_) => Rejection::DuplicateName(name()),
            Refusal::DuplicateAddress(_) => Rejection::DuplicateAddress(request.address.to_string()),
            Refusal::NameOfNode => Rejection::InvalidName(name()),
            Refusal::TooManyGroups => Rejection::TooManyGroups,
            Refusal::UnknownGroup => Rejection::UnknownGroup(self.unknown_group(request)),
            _ => Rejection::Internal(name()),
        }
    }

    /// Returns the first group that does not exist on this node. The name only appears in the agent's log.
    fn unknown_group(&self, request: &EnrollmentRequest) -> String {
        let control = self.log.view().control;
        let groups = request.groups.as_deref().unwrap_or_default();
        let unknown = groups.iter().find(|group| control.group(group).is_none()).or(groups.first());
        unknown.map(GroupName::to_string).unwrap_or_default()
    }
}

/// Creates a key from 32 random bytes of the operating system, in hexadecimal. All agent versions accept this format.
fn new_key() -> ClientKey {
    let mut bytes = [0u8; 32];
    rand::RngExt::fill(&mut rand::rng(), &mut bytes);
    hex::encode(bytes).parse().expect("64 hex digits are a valid key")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_64_hex_digits_and_never_the_same() {
        let (one, other) = (new_key(), new_key());
        assert_ne!(one, other);
        let text = one.to_string();
        assert!(text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit()));
    }
}
