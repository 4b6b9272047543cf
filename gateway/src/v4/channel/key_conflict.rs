//! Claims the key of an agent, refuses a second machine with the same key, and reports the conflict.

use std::net::SocketAddr;
use std::time::Duration;

use muster_control::{Agent, AgentId, Control, MessageCounter, Millis, RefusedStartup, ShortText, StatusCode};
use muster_wazuh::v4::SequenceNumber;
use tokio::time::{Instant, sleep};

use super::Channel;
use super::close_reason::CloseReason;
use super::key_owners::{ClaimResult, KeyClaim, is_kept_elsewhere};
use crate::v4::session::Input;

/// Time in which the end of the owner's connection is noticed. The owner itself may reconnect, and its new connection
/// may arrive first.
const RELEASE_TIME: Duration = Duration::from_millis(500);

/// Interval of the checks in this time.
const RELEASE_CHECK: Duration = Duration::from_millis(50);

/// Shortest interval between two reports of one conflict to the log.
const REPORT_INTERVAL: Millis = Millis::from_secs(10);

impl Channel {
    /// Claims the key of an agent for a new connection.
    pub(super) fn claim(&self, control: &Control, key_claim: KeyClaim) -> Result<(), CloseReason> {
        let (agent, peer) = (key_claim.agent, key_claim.peer);
        let record = control.agents().get(agent);
        let decision = match record.is_some_and(|record| self.is_elsewhere(control, record, peer, key_claim.sequence)) {
            true => ClaimResult::InUse(None),
            false => {
                let conflict = record.and_then(|record| known_conflict(control, record));
                self.key_owners.claim(key_claim, conflict, Instant::now())
            }
        };
        self.check_claim(agent, peer, decision)
    }

    /// Records a new address of an agent that sent no startup.
    pub(super) fn move_to(&self, agent: AgentId, peer: SocketAddr) -> Result<(), CloseReason> {
        self.check_claim(agent, peer, self.key_owners.moved(agent, peer, Instant::now()))
    }

    /// Returns the owner of a key that two machines use, if it keeps the key against a startup.
    pub(super) fn protected_owner(
        &self,
        agent: AgentId,
        peer: SocketAddr,
        sequence: SequenceNumber,
    ) -> Option<ClaimResult> {
        let control = self.replica.view().control;
        let record = control.agents().get(agent)?;
        if self.is_elsewhere(&control, record, peer, sequence) {
            return Some(ClaimResult::InUse(None));
        }
        let protected_owner =
            self.key_owners.protected_owner(agent, (peer, sequence), known_conflict(&control, record), Instant::now());
        protected_owner.map(|owner| ClaimResult::InUse(Some(owner)))
    }

    /// Delays a machine whose startup found the key in use. It returns `Ok` if the owner leaves at once.
    ///
    /// The machine gets no ack, because it would return at once after one. Without an ack, agents wait for up to 60 s,
    /// and after the end of the connection for another 10 s.
    pub(super) async fn delay_refused(
        &self,
        agent: AgentId,
        peer: SocketAddr,
        sequence: SequenceNumber,
    ) -> Result<(), CloseReason> {
        let until = Instant::now() + RELEASE_TIME;
        while let Some(protected_owner) = self.protected_owner(agent, peer, sequence) {
            if Instant::now() < until {
                sleep(RELEASE_CHECK).await;
                continue;
            }
            if let Some(report) = self.conflict_report(agent, peer) {
                self.manager.send(report).await;
            }
            let refused = self.check_claim(agent, peer, protected_owner);
            sleep(self.conflict_delays.next(agent, Instant::now())).await;
            return refused;
        }
        Ok(())
    }

    /// Returns the report for the log that a machine was refused, unless there was one a moment ago.
    pub(super) fn conflict_report(&self, agent: AgentId, peer: SocketAddr) -> Option<Input> {
        let control = self.replica.view().control;
        let known = control.agents().get(agent)?.key_conflict.as_ref();
        let is_change = known.is_none_or(|known| control.clock().since(known.last_at) >= REPORT_INTERVAL);
        let rival = Some(ShortText::truncated(&peer.to_string()));
        is_change.then_some(Input::Refused(RefusedStartup { agent, code: StatusCode::None, conflict_address: rival }))
    }

    fn is_elsewhere(&self, control: &Control, agent: &Agent, peer: SocketAddr, sequence: SequenceNumber) -> bool {
        let mut overtake_time = self.config.channel.connection_overtake_time;
        if !overtake_time.is_zero() {
            overtake_time += self.config.agents.seen_interval; // other nodes know a keepalive only after this interval
        }
        is_kept_elsewhere(control, agent, self.replica.node_id(), (peer.ip(), sequence), overtake_time, control.clock())
    }

    fn check_claim(&self, agent: AgentId, peer: SocketAddr, decision: ClaimResult) -> Result<(), CloseReason> {
        let ClaimResult::InUse(owner) = decision else { return Ok(()) };
        self.metrics.key_conflicts.inc();
        if let Some(suppressed) = self.conflict_log.pass(Instant::now()) {
            let owner = owner.map_or_else(|| "another node".to_owned(), |owner| owner.to_string());
            tracing::warn!(
                agent_id = %agent, %peer, holder = %owner, kept_back = suppressed,
                "two machines use the same agent key, refusing the second one; enroll it again"
            );
        }
        Err(CloseReason::InUse)
    }
}

/// Returns the highest message number of all startups in the log, if the log knows of a second machine that may still
/// be there.
fn known_conflict(control: &Control, agent: &Agent) -> Option<u64> {
    let is_current = agent.key_conflict.as_deref().is_some_and(|conflict| conflict.is_current(control.clock()));
    is_current.then(|| agent.counter.map_or(0, MessageCounter::get))
}
