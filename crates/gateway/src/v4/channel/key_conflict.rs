//! Claims the key of an agent, refuses a second machine with the same key, and reports the conflict.

use std::sync::Arc;
use std::time::Duration;

use muster_control::{Millis, RefusedStartup, ShortText, StatusCode};
use tokio::time::{Instant, sleep, timeout};

use super::Channel;
use super::close_reason::CloseReason;
use super::key_contest::{Claimant, KeyContest, KeyOwner};
use crate::v4::relay::ProbeResult;
use crate::v4::session::{ConnectionId, Input, LastSeen};

/// Timeout for the owner's reply to a probe. An owner whose connection is dead waits this long for its ack.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Largest number of open probes. They share the limit of requests to other nodes with keepalives and the API.
pub(super) const PROBES_AT_ONCE: usize = 64;

/// Timeout for reading the newest session of an agent. Without a quorum, the local state decides.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

/// Shortest interval between two reports of one conflict to the log.
const REPORT_INTERVAL: Millis = Millis::from_secs(10);

impl Channel {
    /// Gives the key of an agent to a connection, unless the message number shows a second machine.
    pub(super) fn claim(
        &self,
        claimant: &Claimant,
        connection: ConnectionId,
        last_seen: Arc<LastSeen>,
    ) -> Result<(), CloseReason> {
        if let Some(contest) = self.contest(claimant).filter(|contest| self.has_used_number(contest)) {
            return Err(self.refuse(claimant, &contest));
        }
        self.key_owners.grant(claimant, connection, last_seen, Instant::now());
        Ok(())
    }

    /// Records a new address of an agent that sent no startup, unless the message number shows a second machine.
    pub(super) fn move_to(&self, claimant: &Claimant) -> Result<(), CloseReason> {
        let is_other_machine = |contest: &KeyContest| contest.owner.node.is_none() && contest.has_used_number(true);
        if let Some(contest) = self.contest(claimant).filter(is_other_machine) {
            return Err(self.refuse(claimant, &contest));
        }
        self.key_owners.moved(claimant, Instant::now());
        Ok(())
    }

    /// Returns whether only a probe can tell if a startup comes from a second machine.
    pub(super) fn needs_probe(&self, claimant: &Claimant) -> bool {
        self.contest(claimant).is_some_and(|contest| !self.has_used_number(&contest))
    }

    /// Checks a startup before its ack. If the key is contested, this may take as long as a probe.
    ///
    /// # Errors
    /// If the startup comes from a second machine. The conflict is then reported to the log.
    pub(super) async fn check_key(&self, claimant: &Claimant) -> Result<(), CloseReason> {
        let Some(contest) = self.contest(claimant) else { return Ok(()) };
        let is_refused = if self.has_used_number(&contest) {
            // A replay must not start a conflict. So the first time, `claim` refuses the machine after its challenge.
            contest.owner.has_conflict
        } else {
            match self.probe(claimant, &contest).await {
                ProbeResult::Replied if self.proves_conflict(claimant, &contest).await => true,
                ProbeResult::Busy if !contest.owner.has_conflict => false,
                // The owner keeps the key, but nothing proves a second machine.
                ProbeResult::Replied | ProbeResult::Busy => return Err(CloseReason::InUse),
                ProbeResult::Closed => false,
                ProbeResult::NoReply => contest.continues_other_numbers(),
            }
        };
        if !is_refused {
            return Ok(());
        }
        if let Some(report) = self.conflict_report(claimant) {
            self.manager.send(report).await;
        }
        Err(self.refuse(claimant, &contest))
    }

    async fn probe(&self, claimant: &Claimant, contest: &KeyContest) -> ProbeResult {
        let Ok(_permit) = self.probes.try_acquire() else { return ProbeResult::Busy };
        let node = contest.owner.node.unwrap_or_else(|| self.replica.node_id());
        self.relay.probe(node, claimant.agent, Instant::now() + PROBE_TIMEOUT).await
    }

    /// Checks whether a reply to a probe proves a second machine. The startup may be a replay, or the machine may have
    /// given it up and replied on its next connection.
    async fn proves_conflict(&self, claimant: &Claimant, contest: &KeyContest) -> bool {
        if contest.owner.has_conflict {
            return true;
        }
        _ = timeout(READ_TIMEOUT, self.freshness.view()).await;
        contest.has_new_number() && self.contest(claimant).is_some_and(|now| now.owner.peer == contest.owner.peer)
    }

    /// Works like [`Channel::check_key`] for a TCP connection, and delays a second machine.
    ///
    /// The machine gets no ack, because it would return at once after one. Without an ack, agents wait for up to 60 s,
    /// and after the end of the connection for another 10 s.
    pub(super) async fn await_key(&self, claimant: &Claimant) -> Result<(), CloseReason> {
        if self.may_have_missed_takeover(claimant) {
            _ = timeout(READ_TIMEOUT, self.freshness.view()).await;
        }
        let result = self.check_key(claimant).await;
        if result.is_err() {
            sleep(self.conflict_delays.next(claimant.agent, Instant::now())).await;
        }
        result
    }

    /// Returns whether [`Channel::await_key`] has anything to do.
    pub(super) fn may_be_contested(&self, claimant: &Claimant) -> bool {
        self.may_have_missed_takeover(claimant) || self.contest(claimant).is_some()
    }

    /// Returns the report for the log that a machine was refused, unless there was one a moment ago.
    pub(super) fn conflict_report(&self, claimant: &Claimant) -> Option<Input> {
        let (agent, control) = (claimant.agent, self.replica.view().control);
        let known = control.agents().get(agent)?.key_conflict.as_ref();
        let is_change = known.is_none_or(|known| control.clock().since(known.last_at) >= REPORT_INTERVAL);
        let rival = Some(ShortText::truncated(&claimant.peer.to_string()));
        is_change.then_some(Input::Refused(RefusedStartup { agent, code: StatusCode::None, conflict_address: rival }))
    }

    /// Returns whether the key may have changed hands again. A replaced machine can be here before this node has applied
    /// the session that replaced it.
    fn may_have_missed_takeover(&self, claimant: &Claimant) -> bool {
        let control = self.replica.view().control;
        control.agents().get(claimant.agent).is_some_and(|agent| {
            agent.session_node().is_some_and(|node| node != self.replica.node_id())
                && claimant.logged_takeovers(agent, self.replica.now()) > 0
        })
    }

    fn contest(&self, claimant: &Claimant) -> Option<KeyContest> {
        let (control, now) = (self.replica.view().control, self.replica.now());
        let agent = control.agents().get(claimant.agent)?;
        let owner = self.key_owners.get(claimant, Instant::now()).or_else(|| {
            let mut overtake_time = self.config.channel.connection_overtake_time;
            if !overtake_time.is_zero() {
                overtake_time += self.config.agents.seen_interval; // other nodes know a keepalive only after this interval
            }
            // The clock of the log stands still without a quorum, when no keepalives arrive either.
            KeyOwner::elsewhere(&control, agent, self.replica.node_id(), overtake_time, control.clock())
        })?;
        KeyContest::of(claimant, owner, agent, now)
    }

    fn has_used_number(&self, contest: &KeyContest) -> bool {
        contest.has_used_number(self.config.channel.verify_msg_id)
    }

    /// Records the refusal of a second machine on this node.
    fn refuse(&self, claimant: &Claimant, contest: &KeyContest) -> CloseReason {
        self.key_owners.refused(claimant.agent, Instant::now());
        self.metrics.key_conflicts.inc();
        if let Some(suppressed) = self.conflict_log.pass(Instant::now()) {
            let owner = contest.owner.peer.filter(|_| contest.owner.node.is_none());
            let owner = owner.map_or_else(|| "another node".to_owned(), |owner| owner.to_string());
            tracing::warn!(
                agent_id = %claimant.agent, peer = %claimant.peer, holder = %owner, kept_back = suppressed,
                "two machines use the same agent key, refusing the second one; enroll it again"
            );
        }
        CloseReason::InUse
    }
}
