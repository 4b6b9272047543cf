use super::*;
use crate::base::{Epoch, Selector, ShortText};
use crate::command::Evidence;
use crate::command::restart::RETRY_AFTER;
use crate::testing::{STARTED, Script};

const PROVE: u64 = PROVE_WITHIN.get();

struct Case {
    script: Script,
    agent: AgentId,
    epoch: Epoch,
    command: CommandId,
}

/// Returns an active agent on node 1 with a queued restart.
fn queued() -> Case {
    let mut script = Script::new();
    script.node(1);
    script.node(2);
    let (agent, epoch) = script.connected(1);
    let command = script.restart(agent);
    Case { script, agent, epoch, command }
}

/// Returns the same case after the owner got the send permit.
fn sent() -> Case {
    let mut case = queued();
    case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
    case
}

impl Case {
    fn stage(&self) -> Stage {
        self.script.delivery(self.command, self.agent).stage
    }

    fn reason(&self) -> Option<Reason> {
        self.script.delivery(self.command, self.agent).reason
    }

    fn receipt(&mut self, epoch: Epoch, evidence: Evidence) -> Result<(), Refusal> {
        self.script.receipt(self.agent, epoch, Some(self.command), evidence)
    }
}

#[test]
fn owner_gets_one_send_permit_for_a_delivery() {
    let mut case = queued();
    let offered = case.script.offered();
    assert_eq!(offered.len(), 1);
    assert_eq!((offered[0].agent, offered[0].epoch, offered[0].command), (case.agent, case.epoch, case.command));
    assert_eq!(case.script.send(case.agent, case.epoch, case.command), Ok(()));
    assert_eq!(case.script.allowed(), offered);
    assert_eq!(case.script.send(case.agent, case.epoch, case.command), Err(Refusal::NotQueued));
    assert_eq!(case.script.allowed(), []);
}

#[test]
fn send_permit_requires_the_current_epoch() {
    let mut case = queued();
    let newer = case.script.connect(case.agent, 2);
    assert_eq!(case.script.send(case.agent, case.epoch, case.command), Err(Refusal::StaleEpoch));
    assert_eq!(case.script.send(case.agent, newer, case.command), Ok(()));
}

#[test]
fn unsent_delivery_moves_to_the_next_owner() {
    let mut case = queued();
    let newer = case.script.opened(case.agent, 2);
    let offered = case.script.offered();
    assert_eq!(offered.iter().map(|dispatch| dispatch.epoch).collect::<Vec<_>>(), [newer]);
}

#[test]
fn restart_with_only_an_ok_reply_ends_unproven() {
    let mut case = sent();
    assert_eq!(case.receipt(case.epoch, Evidence::Replied), Ok(()));
    assert_eq!(case.stage(), Stage::Acknowledged);
    case.script.keep_leases(PROVE);
    assert_eq!(case.stage(), Stage::Unproven);
}

#[test]
fn refused_restart_is_retried_after_a_delay() {
    let mut case = sent();
    let text = ShortText::truncated("Connection refused");
    assert_eq!(case.receipt(case.epoch, Evidence::Refused(text.clone())), Ok(()));
    assert_eq!((case.stage(), case.reason()), (Stage::Queued, Some(Reason::Refused(text))));
    assert_eq!(case.script.offered(), []);
    assert_eq!(case.script.send(case.agent, case.epoch, case.command), Err(Refusal::NotQueued));
    case.script.pass(RETRY_AFTER.get());
    assert_eq!(case.script.offered().len(), 1);
    assert_eq!(case.script.send(case.agent, case.epoch, case.command), Ok(()));
    assert_eq!(case.script.delivery(case.command, case.agent).attempts, 2);
}

#[test]
fn unwritten_delivery_is_queued_again() {
    let mut case = sent();
    assert_eq!(case.receipt(case.epoch, Evidence::Unwritten), Ok(()));
    assert_eq!((case.stage(), case.script.offered().len()), (Stage::Queued, 1));
}

#[test]
fn unwritten_receipt_of_another_session_is_refused() {
    let mut case = sent();
    let newer = case.script.connect(case.agent, 2);
    assert_eq!(case.receipt(newer, Evidence::Unwritten), Err(Refusal::NoOpenDelivery));
    assert_eq!(case.receipt(case.epoch, Evidence::Unwritten), Ok(()));
    assert_eq!(case.script.offered().iter().map(|dispatch| dispatch.epoch).collect::<Vec<_>>(), [newer]);
}

#[test]
fn possibly_written_delivery_is_not_resent_after_failover() {
    let mut case = sent();
    case.script.keep_leases(1_000);
    case.script.restart_node(1);
    assert_eq!(case.script.offered(), []);
    let newer = case.script.connect(case.agent, 2);
    assert_eq!(case.script.send(case.agent, newer, case.command), Err(Refusal::NotQueued));
}

#[test]
fn ten_simultaneous_restarts_cause_at_most_two_sends() {
    let mut case = sent();
    let others: Vec<_> = (0..9).map(|_| case.script.restart(case.agent)).collect();
    assert_eq!(case.script.offered(), []);
    let newer = case.script.opened(case.agent, 1);
    case.script.receipt(case.agent, newer, None, STARTED).expect("this is evidence for the first restart");
    let offered = case.script.offered();
    assert_eq!(offered.iter().map(|dispatch| dispatch.command).collect::<Vec<_>>(), [others[0]]);
    case.script.send(case.agent, newer, others[0]).expect("it is offered");
    let newest = case.script.opened(case.agent, 1);
    case.script.receipt(case.agent, newest, None, STARTED).expect("this is evidence for the second restart");
    for command in others {
        let delivery = case.script.delivery(command, case.agent);
        assert_eq!((delivery.stage, delivery.reason), (Stage::Confirmed, Some(Reason::Started)));
    }
    assert_eq!(case.script.control.delivery_queue(case.agent), None);
}

#[test]
fn restart_and_reconnect_are_not_coalesced() {
    let mut case = queued();
    let reconnect = case.script.issue(CommandKind::Reconnect, Selector::All).expect("an agent is active").command;
    assert_eq!(case.script.send(case.agent, case.epoch, reconnect), Err(Refusal::NotQueued));
    assert_eq!(case.script.delivery(reconnect, case.agent).coalesced_into, None);
}

#[test]
fn alternating_commands_are_coalesced_by_kind() {
    let mut case = sent();
    for _ in 0..5 {
        case.script.restart(case.agent);
        case.script.issue(CommandKind::Reconnect, Selector::All).expect("an agent is active");
    }
    let queue = case.script.control.delivery_queue(case.agent).expect("the agent has open deliveries");
    assert_eq!(queue.items().count(), 3, "one was sent, and one of each kind waits");
}

#[test]
fn a_reconnect_is_proven_by_the_next_startup() {
    let mut script = Script::new();
    script.node(1);
    let (agent, epoch) = script.connected(1);
    let command = script.issue(CommandKind::Reconnect, Selector::All).expect("an agent is active").command;
    script.send(agent, epoch, command).expect("it is queued for this session");
    script.opened(agent, 1);
    let delivery = script.delivery(command, agent);
    assert_eq!((delivery.stage, delivery.reason), (Stage::Confirmed, Some(Reason::Reconnected)));
}

#[test]
fn a_resumed_session_is_no_startup() {
    let mut case = sent();
    case.script.pass(case.script.lease.get());
    case.script.node(1);
    case.script.resume(case.agent, 1, case.epoch);
    assert_eq!(case.stage(), Stage::Sent);
    assert!(!case.script.events.iter().any(|event| matches!(event, Event::StateRequested(_))));
}

#[test]
fn expired_delivery_leaves_coalesced_ones_queued() {
    let mut case = queued();
    case.script.keep_leases(60_000);
    let coalesced = case.script.restart(case.agent);
    let last = case.script.restart(case.agent);
    assert_eq!(case.script.delivery(coalesced, case.agent).coalesced_into, Some(case.command));
    case.script.keep_leases(60_000);
    assert_eq!((case.stage(), case.reason()), (Stage::Expired, Some(Reason::NotSentInTime)));
    assert_eq!(case.script.delivery(coalesced, case.agent).coalesced_into, None);
    assert_eq!(case.script.delivery(last, case.agent).coalesced_into, Some(coalesced));
    assert_eq!(case.script.send(case.agent, case.epoch, coalesced), Ok(()));
    case.script.keep_leases(PROVE);
    for command in [coalesced, last] {
        assert_eq!(case.script.delivery(command, case.agent).stage, Stage::Unproven);
    }
}

#[test]
fn command_in_the_middle_of_a_queue_expires_alone() {
    let mut case = sent();
    let second = case.script.restart(case.agent);
    case.script.keep_leases(1_000);
    let reconnect = case.script.issue(CommandKind::Reconnect, Selector::All).expect("an agent is active").command;
    case.script.keep_leases(119_000 - 1_000);
    case.script.keep_leases(1_000);
    assert_eq!(case.stage(), Stage::Unproven);
    assert_eq!(case.script.delivery(second, case.agent).stage, Stage::Expired);
    assert_eq!(case.script.delivery(reconnect, case.agent).stage, Stage::Queued);
    assert_eq!(case.script.send(case.agent, case.epoch, reconnect), Ok(()));
}

#[test]
fn agent_removal_cancels_open_deliveries() {
    let mut case = sent();
    let second = case.script.restart(case.agent);
    case.script.remove(case.agent);
    for command in [case.command, second] {
        let delivery = case.script.delivery(command, case.agent);
        assert_eq!((delivery.stage, delivery.reason), (Stage::Cancelled, Some(Reason::AgentRemoved)));
    }
    case.script.pass(PROVE * 2);
    assert_eq!(case.stage(), Stage::Cancelled);
}

#[test]
fn retry_after_the_deadline_fails_with_the_agents_error() {
    let mut case = queued();
    case.script.keep_leases(119_000);
    case.script.send(case.agent, case.epoch, case.command).expect("the deadline is one second later");
    let text = ShortText::truncated("Connection refused");
    case.receipt(case.epoch, Evidence::Refused(text.clone())).expect("the delivery was sent");
    case.script.keep_leases(1_000);
    assert_eq!((case.stage(), case.reason()), (Stage::Failed, Some(Reason::Refused(text))));
    assert_eq!(case.script.control.delivery_queue(case.agent), None);
}

#[test]
fn delivery_unwritten_after_its_deadline_expires() {
    let mut case = queued();
    case.script.keep_leases(119_000);
    case.script.send(case.agent, case.epoch, case.command).expect("the deadline is one second later");
    case.script.keep_leases(2_000);
    case.receipt(case.epoch, Evidence::Unwritten).expect("the delivery was sent");
    assert_eq!((case.stage(), case.reason()), (Stage::Expired, Some(Reason::NotSentInTime)));
}

#[test]
fn simultaneous_expiry_offers_the_next_delivery_once() {
    let mut case = queued();
    (0..50).for_each(|_| _ = case.script.restart(case.agent));
    case.script.keep_leases(60_000);
    let next = case.script.restart(case.agent);
    case.script.keep_leases(55_000);
    case.script.pass(5_000);
    assert_eq!(case.script.offered().iter().map(|offered| offered.command).collect::<Vec<_>>(), [next]);
    let is_end = |event: &&Event| matches!(event, Event::DeliveryEnded { stage: Stage::Expired, .. });
    assert_eq!(case.script.events.iter().filter(is_end).count(), 51);
    assert_eq!(case.script.delivery(next, case.agent).coalesced_into, None);
}
