//! Follows the active responses of this node's analysis daemon that the log has accepted, until their deliveries end.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use muster_control::{AgentId, CommandId, Control, LogIndex, Millis, Stage, UserName};
use muster_raft::Replica;

use super::ledger::{ResponseLedger, Ticket};
use crate::v4::session::ReplyDropReason;

/// Interval at which the state is read. The cluster keeps a finished command for much longer, also under load.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Age up to which a starting node reports the losses that the log shows.
const REMEMBERED_FOR: Millis = Millis::from_secs(3_600);

/// Responses that wait in the log.
#[derive(Default)]
pub(super) struct CommittedResponses(Mutex<Vec<Committed>>);

/// One response of a command.
pub(super) struct Committed {
    pub(super) command: CommandId,
    /// Log index from which the state contains the command.
    pub(super) index: LogIndex,
    /// Agent that receives the response. With `None`, all agents of the command receive it.
    pub(super) agent: Option<AgentId>,
    pub(super) ticket: Ticket,
}

impl CommittedResponses {
    /// Starts with the responses that the previous process of this node left in the log. Some may have been lost since.
    pub(super) fn left_in(control: &Control, daemon: &UserName, ledger: &Arc<ResponseLedger>) -> Self {
        let mut waiting = Vec::new();
        for command in control.commands().filter(|command| command.head.issuer.as_ref() == Some(daemon)) {
            let is_recent = control.clock().since(command.head.issued_at) < REMEMBERED_FOR;
            for (agent, delivery) in command.deliveries.iter() {
                if !delivery.stage.is_final() {
                    let (agent, ticket) = (Some(*agent), ledger.receive(Some(*agent)));
                    ticket.leave_memory();
                    waiting.push(Committed { command: command.head.id, index: control.index(), agent, ticket });
                } else if let Some(cause) = cause(delivery.stage).filter(|_| is_recent) {
                    ledger.remember(&[*agent], cause, true);
                }
            }
        }
        Self(Mutex::new(waiting))
    }

    pub(super) fn add(&self, response: Committed) {
        response.ticket.leave_memory();
        self.lock().push(response);
    }

    /// Ends the tickets of the responses whose deliveries have ended, until the task is aborted.
    pub(super) async fn follow(self: Arc<Self>, replica: Replica) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.settle(&replica.view().control);
        }
    }

    /// Leaves the open responses to the cluster, because this node stops. They are not lost, and its next process follows them.
    pub(super) fn hand_over(&self, control: &Control) {
        self.settle(control);
        self.lock().drain(..).for_each(|response| response.ticket.leave_in_log());
    }

    fn settle(&self, control: &Control) {
        let mut waiting = self.lock();
        waiting.extract_if(.., |response| response.has_ended(control)).for_each(|response| response.end(control));
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Committed>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Committed {
    fn has_ended(&self, control: &Control) -> bool {
        control.index() >= self.index
            && control.command(self.command).is_none_or(|command| match self.agent {
                Some(agent) => command.deliveries.get(&agent).is_none_or(|delivery| delivery.stage.is_final()),
                None => command.is_finished(),
            })
    }

    fn end(mut self, control: &Control) {
        let Some(command) = control.command(self.command) else { return self.ticket.lost(ReplyDropReason::Unknown) };
        self.ticket.is_in_log = true;
        let unsent = |agent: &AgentId| Some((*agent, cause(command.deliveries.get(agent)?.stage)?));
        let unsent = match &self.agent {
            Some(agent) => Vec::from_iter(unsent(agent)),
            None => command.deliveries.keys().filter_map(unsent).collect(),
        };
        let failed = || unsent.iter().filter(|(_, cause)| *cause != ReplyDropReason::Cancelled);
        match failed().next().or(unsent.first()) {
            Some((_, cause)) => self.ticket.lost_for(failed().map(|(agent, _)| *agent).collect(), *cause),
            None => self.ticket.sent(),
        }
    }
}

/// Returns why a delivery that has ended in this stage was not sent.
fn cause(stage: Stage) -> Option<ReplyDropReason> {
    match stage {
        Stage::Written | Stage::Confirmed => None,
        Stage::Expired => Some(ReplyDropReason::Expired),
        Stage::Failed => Some(ReplyDropReason::Failed),
        Stage::Cancelled => Some(ReplyDropReason::Cancelled),
        Stage::Unproven | Stage::Queued | Stage::Sent | Stage::Acknowledged | Stage::Held => {
            Some(ReplyDropReason::Unknown)
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{
        Change, ChangeId, EnrollAgent, Entry, FeatureLevel, MessageFormat, Selector, Timestamp, TriggeredMessage,
    };

    use super::*;
    use crate::v4::analysis_replies::response::{LIFETIME, Program};
    use crate::v4::metrics::Metrics;

    fn apply(control: &mut Control, seconds: u64, change: Change) {
        let (index, timestamp) = (LogIndex::new(control.index().get() + 1), Timestamp::from_secs(seconds));
        control.apply(&Entry {
            index,
            timestamp,
            change_id: ChangeId::new([index.get() as u8; 16]),
            fingerprint: 0,
            change,
        });
    }

    #[test]
    fn response_that_expires_after_a_restart_of_its_node_is_lost() {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        let enroll = EnrollAgent::new("web-01".parse().unwrap(), "0f".repeat(32).parse().unwrap());
        apply(&mut control, 0, Change::EnrollAgent(enroll));
        let daemons = ["node-1", "node-2"].map(|node| UserName::of_analysis_daemon(&node.parse().unwrap()));
        let (agent, program) =
            (AgentId::new(1), Program { name: "drop0".parse().unwrap(), format: Some(MessageFormat::ExecdJson) });
        for daemon in &daemons {
            let message = TriggeredMessage { agent: Some(agent), payload: b"#!-execd {}".to_vec() };
            apply(
                &mut control,
                0,
                Change::IssueCommand(program.command(daemon, Selector::Agents(vec![agent]), vec![message])),
            );
        }
        let metrics = Metrics::default();
        let ledger = ResponseLedger::new(metrics.clone());
        let committed = CommittedResponses::left_in(&control, &daemons[0], &ledger);
        committed.settle(&control);
        assert_eq!((metrics.responses_waiting.get(), ledger.recent_losses()), (1, None));
        apply(&mut control, LIFETIME.as_secs() + 1, Change::Tick);
        committed.settle(&control);
        assert_eq!(metrics.responses_waiting.get(), 0);
        assert!(
            ledger.recent_losses().unwrap().starts_with("Lost 1 active response (agent 001), because no node could")
        );

        let restarted_later = ResponseLedger::new(Metrics::default());
        CommittedResponses::left_in(&control, &daemons[0], &restarted_later);
        assert_eq!(restarted_later.recent_losses(), ledger.recent_losses());
    }
}
