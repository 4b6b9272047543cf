mod evidence;
mod lost_restarts;

use super::*;
use crate::base::{CommandId, Epoch, MessageCounter, Refusal, Selector, ShortText};
use crate::command::PROVE_WITHIN;
use crate::command::restart::{AWAIT_WITHIN, RETRY_AFTER};
use crate::command::{
    CARRIED_OUT_WITHIN, Delivery, Evidence, IssueCommand, MarkSent, MessageFormat, ProcessNumbers, ProcessState,
    Receipt, Receipts, RolloutAction, RolloutPlan, Send,
};
use crate::log::{Change, Dispatch, Event, Outcome};
use crate::session::CloseCause;
use crate::testing::Script;

/// The last level with these rules.
const LEVEL: FeatureLevel = FeatureLevel::V0_6;
const PROVE: u64 = PROVE_WITHIN.get();
const MINUTE: u64 = CARRIED_OUT_WITHIN.get();
const SHORT_DELAY: u64 = 10_000;

struct Case {
    script: Script,
    agent: AgentId,
    epoch: Epoch,
    command: CommandId,
}

/// Returns an active agent of this version on node 1, and a restart that was sent to it.
fn sent_to(version: &str) -> Case {
    sent_in(Script::at_level(LEVEL), version)
}

fn sent_in(mut script: Script, version: &str) -> Case {
    script.node(1);
    script.node(2);
    let (agent, epoch) = script.connected_with(1, version);
    let command = script.restart(agent);
    script.send(agent, epoch, command).expect("it is queued for this session");
    Case { script, agent, epoch, command }
}

fn sent() -> Case {
    sent_to("Wazuh v4.14.7")
}

impl Case {
    fn delivery(&self) -> Delivery {
        self.script.delivery(self.command, self.agent)
    }

    fn refuse(&mut self) -> Result<(), Refusal> {
        let evidence = Evidence::Refused(ShortText::truncated("Connection refused"));
        self.script.receipt(self.agent, self.epoch, Some(self.command), evidence)
    }

    /// Replies `err` to each attempt until the second format is offered.
    fn refuse_for_long(&mut self) -> Vec<Dispatch> {
        for _ in 0..20 {
            self.refuse().expect("the delivery was sent");
            let offered = self.script.offered();
            if !offered.is_empty() {
                return offered;
            }
            self.script.keep_leases(RETRY_AFTER.get());
            self.script.send(self.agent, self.epoch, self.command).expect("it is offered again");
        }
        panic!("no other format was offered")
    }

    fn keepalive_in(&mut self, epoch: Epoch) {
        self.script.keepalive(self.agent, epoch).expect("the session is open");
    }

    /// Sends keepalives in this session until the effect window has ended.
    fn outlive(&mut self, epoch: Epoch) {
        self.script.keep_leases(SHORT_DELAY);
        self.keepalive_in(epoch);
        self.script.keep_leases(MINUTE);
        self.keepalive_in(epoch);
    }

    /// Sends keepalives as if there had been no message. Returns the offers at the end of the time for evidence.
    fn live_on(&mut self) -> Vec<Dispatch> {
        self.outlive(self.epoch);
        self.until_it_had_to_be_proven(SHORT_DELAY + MINUTE)
    }

    fn until_it_had_to_be_proven(&mut self, passed: u64) -> Vec<Dispatch> {
        self.script.keep_leases(PROVE - passed - 1);
        self.script.pass(1);
        self.script.offered()
    }

    fn end(&self) -> (Stage, Option<Reason>) {
        (self.delivery().stage, self.delivery().reason)
    }
}

fn formats(offered: &[Dispatch]) -> Vec<MessageFormat> {
    offered.iter().map(|dispatch| dispatch.format).collect()
}

#[test]
fn restart_refused_for_15_seconds_falls_back_to_execd() {
    let mut case = sent();
    let offered = case.refuse_for_long();
    assert_eq!(formats(&offered), [MessageFormat::ExecdJson]);
    let before = case.delivery();
    assert!((7..=9).contains(&before.attempts), "{}", before.attempts);
    assert_eq!((before.stage, before.format), (Stage::Queued, Some(MessageFormat::ComRestart)));
    case.script.send(case.agent, case.epoch, case.command).expect("it is offered");
    let after = case.delivery();
    assert_eq!(
        (after.stage, after.format, after.attempts),
        (Stage::Sent, Some(MessageFormat::ExecdJson), before.attempts + 1)
    );
    assert_eq!(after.fallback_reason, Some(Reason::Refused(ShortText::truncated("Connection refused"))));
}

#[test]
fn agents_before_4_2_get_the_text_format() {
    let mut case = sent_to("Wazuh v4.1.5");
    assert_eq!(formats(&case.refuse_for_long()), [MessageFormat::ExecdText]);
}

#[test]
fn unproven_fallback_is_the_last_attempt() {
    let mut case = sent();
    case.refuse_for_long();
    case.script.send(case.agent, case.epoch, case.command).expect("it is offered");
    assert_eq!(case.live_on(), []);
    assert_eq!(case.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn fallback_is_proven_like_any_restart() {
    let mut case = sent();
    case.refuse_for_long();
    case.script.send(case.agent, case.epoch, case.command).expect("it is offered");
    case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
    case.script.opened(case.agent, 2);
    assert_eq!(case.end(), (Stage::Confirmed, Some(Reason::ShutdownThenStartup)));
}

#[test]
fn late_error_of_an_earlier_attempt_causes_no_retry() {
    let mut case = sent();
    case.refuse().expect("the delivery was sent");
    case.script.keep_leases(RETRY_AFTER.get());
    case.script.send(case.agent, case.epoch, case.command).expect("it is offered again");
    let evidence = Evidence::Refused(ShortText::truncated("Connection refused"));
    let (agent, epoch, command) = (case.agent, case.epoch, Some(case.command));
    let receipt = Receipt { agent, epoch, command, evidence, attempt: Some(1) };
    case.script.apply(Change::Receipts(Receipts { receipts: vec![receipt] }));
    assert_eq!(case.delivery().stage, Stage::Sent);
}

#[test]
fn reply_is_no_evidence_for_a_fallback() {
    let mut case = sent();
    case.refuse_for_long();
    case.script.send(case.agent, case.epoch, case.command).expect("it is offered");
    assert_eq!(case.refuse(), Err(Refusal::NoOpenDelivery));
    let receipt = case.script.receipt(case.agent, case.epoch, Some(case.command), Evidence::Replied);
    assert_eq!((receipt, case.delivery().stage), (Err(Refusal::NoOpenDelivery), Stage::Sent));
}

#[test]
fn evidence_timeout_causes_one_fallback() {
    let mut case = sent();
    let offered = case.live_on();
    assert_eq!(
        offered.iter().map(|dispatch| (dispatch.format, dispatch.attempt)).collect::<Vec<_>>(),
        [(MessageFormat::ExecdJson, 2)]
    );
    assert_eq!((case.delivery().stage, case.delivery().fallback_reason), (Stage::Sent, None));
    case.script.send(case.agent, case.epoch, case.command).expect("it is offered");
    let delivery = case.delivery();
    assert_eq!((delivery.format, delivery.fallback_reason), (Some(MessageFormat::ExecdJson), Some(Reason::NoEvidence)));
    assert_eq!(case.script.send(case.agent, case.epoch, case.command), Err(Refusal::NotQueued));
    assert_eq!(case.live_on(), []);
    assert_eq!(case.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn no_fallback_before_two_keepalives() {
    let mut case = sent();
    case.script.keep_leases(MINUTE);
    case.keepalive_in(case.epoch);
    assert_eq!(case.until_it_had_to_be_proven(MINUTE), []);
    assert_eq!(case.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn no_fallback_after_the_agent_reconnected() {
    let mut case = sent();
    case.outlive(case.epoch);
    case.script.connect(case.agent, 1);
    assert_eq!(case.until_it_had_to_be_proven(SHORT_DELAY + MINUTE), []);
    assert_eq!(case.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn no_fallback_after_a_late_acknowledgement() {
    let mut case = sent();
    case.live_on();
    case.script.receipt(case.agent, case.epoch, Some(case.command), Evidence::Replied).expect("the delivery was sent");
    assert_eq!(case.script.send(case.agent, case.epoch, case.command), Err(Refusal::NotQueued));
    case.script.keep_leases(FALL_BACK_WITHIN.get());
    assert_eq!(case.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn first_attempt_can_be_proven_until_the_fallback_is_sent() {
    let mut case = sent();
    case.live_on();
    case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
    let newer = case.script.opened(case.agent, 2);
    assert_eq!(case.end(), (Stage::Confirmed, Some(Reason::ShutdownThenStartup)));
    assert_eq!(case.script.send(case.agent, newer, case.command), Err(Refusal::NotQueued));
}

#[test]
fn queued_fallback_ends_with_its_session() {
    let mut case = sent();
    case.live_on();
    let newer = case.script.connect(case.agent, 2);
    assert_eq!(case.script.offered(), []);
    assert_eq!(case.script.send(case.agent, newer, case.command), Err(Refusal::NotQueued));
    case.script.keep_leases(FALL_BACK_WITHIN.get());
    let delivery = case.delivery();
    assert_eq!(
        (delivery.stage, delivery.format, delivery.fallback_reason),
        (Stage::Unproven, Some(MessageFormat::ComRestart), None)
    );
}

#[test]
fn unwritten_fallback_ends_as_unproven_at_level_5() {
    let mut case = sent_in(Script::at_level(FeatureLevel::MANAGER_HOSTS), "Wazuh v4.14.7");
    case.live_on();
    case.script.send(case.agent, case.epoch, case.command).expect("it is offered");
    let unwritten = case.script.receipt(case.agent, case.epoch, Some(case.command), Evidence::Unwritten);
    assert_eq!((unwritten, case.script.offered().len()), (Ok(()), 0));
    let delivery = case.delivery();
    assert_eq!(
        (delivery.stage, delivery.format, delivery.fallback_reason),
        (Stage::Unproven, Some(MessageFormat::ComRestart), None)
    );
    assert_eq!(case.script.control.delivery_queue(case.agent), None);
}

#[test]
fn deliveries_of_earlier_versions_keep_their_rules() {
    let mut script = Script::at_level(LEVEL);
    script.node(1);
    let (agent, epoch) = script.connected(1);
    let command = script.restart(agent);
    let send = Send { agent, epoch, command, attempt: None, heard: None, probe: None };
    script.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    let mut case = Case { script, agent, epoch, command };
    let queue = case.script.control.delivery_queue(agent).expect("the delivery was sent");
    let head = queue.head().expect("the delivery was sent");
    let sent = head.sent().expect("the delivery was sent");
    let format = case.delivery().format;
    assert_eq!(
        (head.attempts(), sent.format, format),
        (0, None, None),
        "a snapshot of the earlier version contains no more"
    );
    assert_eq!(case.live_on(), []);
    assert_eq!(case.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
    assert_eq!(case.script.control.delivery_queue(agent), None);
}

/// Returns a restart that ended as unproven although the agent may still execute it, and another restart.
fn with_an_unresolved_restart() -> Case {
    let mut case = sent();
    case.script.keep_leases(PROVE);
    assert_eq!(case.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
    case.command = case.script.restart(case.agent);
    case
}

#[test]
fn late_evidence_of_one_restart_confirms_no_later_one() {
    let mut case = with_an_unresolved_restart();
    assert_eq!(case.script.offered(), []);
    assert_eq!(case.script.send(case.agent, case.epoch, case.command), Err(Refusal::NotQueued));
    case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
    let newer = case.script.opened(case.agent, 2);
    let started = case.script.receipt(case.agent, newer, None, Evidence::Started);
    assert_eq!((started, case.delivery().stage), (Err(Refusal::NoOpenDelivery), Stage::Queued));
}

#[test]
fn restart_is_sent_after_the_previous_effect_window() {
    let mut case = with_an_unresolved_restart();
    case.script.connect(case.agent, 2);
    let newer = case.script.connect(case.agent, 1);
    assert_eq!(case.script.offered(), []);
    case.script.keep_leases(MINUTE);
    case.keepalive_in(newer);
    assert_eq!(formats(&case.script.offered()), [MessageFormat::ComRestart]);
    assert_eq!(case.script.send(case.agent, newer, case.command), Ok(()));
}

#[test]
fn restart_can_expire_during_the_previous_effect_window() {
    let mut case = with_an_unresolved_restart();
    case.script.keep_leases(PROVE);
    assert_eq!(case.end(), (Stage::Expired, Some(Reason::NotSentInTime)));
    assert!(case.script.control.delivery_queue(case.agent).is_some_and(|queue| queue.head().is_none()));
    case.outlive(case.epoch);
    assert_eq!(case.script.control.delivery_queue(case.agent), None);
}

#[test]
fn restart_is_sent_at_once_if_the_previous_had_no_effect() {
    let mut case = sent();
    case.live_on();
    case.script.keep_leases(FALL_BACK_WITHIN.get());
    assert_eq!(case.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
    case.script.restart(case.agent);
    assert_eq!(case.script.offered().len(), 1);
}

#[test]
fn a_reconnect_does_not_wait_for_an_earlier_restart() {
    let mut case = sent();
    case.script.keep_leases(PROVE);
    let list = crate::base::Selector::Agents(vec![case.agent]);
    case.script.issue(CommandKind::Reconnect, list).expect("a list of agents is not refused as a whole");
    assert_eq!(formats(&case.script.offered()), [MessageFormat::ForceReconnect]);
}

#[test]
fn cancelled_command_gets_no_fallback() {
    let mut before = sent();
    assert_eq!(before.script.control_rollout(before.command, RolloutAction::Cancel), Outcome::Done);
    assert_eq!(before.live_on(), []);
    assert_eq!(before.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
    let mut offered = sent();
    assert_eq!(formats(&offered.live_on()), [MessageFormat::ExecdJson]);
    assert_eq!(offered.script.control_rollout(offered.command, RolloutAction::Cancel), Outcome::Done);
    let taken = offered.script.send(offered.agent, offered.epoch, offered.command);
    assert_eq!(taken, Err(Refusal::NotQueued));
    offered.script.keep_leases(FALL_BACK_WITHIN.get());
    assert_eq!(offered.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
    assert_eq!(offered.delivery().fallback_reason, None);
}

#[test]
fn fallback_after_the_deadline_needs_a_coalesced_command() {
    for (is_shared, offered_formats) in [(false, vec![]), (true, vec![MessageFormat::ExecdJson])] {
        let mut case = sent();
        case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
        case.epoch = case.script.connect(case.agent, 1);
        let deadline = case.script.plan().deadline;
        let plan = RolloutPlan { deadline: case.script.control.clock().plus(PROVE_WITHIN), ..case.script.plan() };
        let issued = case.script.roll_out(Selector::All, plan).expect("the command is not refused as a whole");
        if is_shared {
            let longer = case.script.roll_out(Selector::All, RolloutPlan { deadline, ..plan });
            longer.expect("the command is not refused as a whole");
        }
        case.command = issued.command;
        case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
        // A first message without a reply would be repeated instead.
        case.script.receipt(case.agent, case.epoch, Some(case.command), Evidence::Replied).expect("it was sent");
        assert_eq!(formats(&case.live_on()), offered_formats);
    }
}

/// Number of the last message that the agent sent before a restart was sent to it.
const HEARD: u64 = 50;

/// Returns a restart of an agent that sent message [`HEARD`] before. Then it connects to node 2, because its owner
/// failed.
fn sent_by_a_failed_owner() -> Case {
    let mut script = Script::at_level(LEVEL);
    script.node(1);
    script.node(2);
    let (agent, epoch) = script.connected_with(1, "Wazuh v4.14.7");
    let list = Selector::Agents(vec![agent]);
    let issue = IssueCommand::new(CommandKind::Restart, list, None, Millis::from_secs(300));
    let command = script.issue_command(issue).expect("a list of agents is not refused as a whole").command;
    let send = Send { agent, epoch, command, attempt: Some(1), heard: Some(MessageCounter::new(HEARD)), probe: None };
    script.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    let epoch = script.connect(agent, 2);
    Case { script, agent, epoch, command }
}

impl Case {
    /// Reports the state of a process whose messages begin with `first`, in message `reply`.
    fn process(&mut self, first: u64, reply: u64) {
        let numbers = Some(ProcessNumbers { first: MessageCounter::new(first), reply: MessageCounter::new(reply) });
        let evidence = Evidence::State(ProcessState { has_sent_keepalive: true, numbers });
        self.script.receipt(self.agent, self.epoch, Some(self.command), evidence).expect("the delivery was sent");
    }

    fn has_state_request(&self) -> bool {
        self.script.events.iter().any(|event| matches!(event, Event::StateRequested(_)))
    }
}

#[test]
fn lost_restart_is_resent_after_its_effect_window() {
    let mut case = sent_by_a_failed_owner();
    case.process(40, 60);
    assert_eq!(case.delivery().stage, Stage::Sent, "the agent may have read the restart");
    case.outlive(case.epoch);
    assert!(case.has_state_request());
    case.process(40, 70);
    let offered: Vec<_> = case.script.offered().iter().map(|next| (next.format, next.attempt)).collect();
    assert_eq!(offered, [(MessageFormat::ComRestart, 2)]);
    assert_eq!(case.end(), (Stage::Queued, Some(Reason::NotReceived)));
    case.script.send(case.agent, case.epoch, case.command).expect("it is offered again");
    case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
    case.script.opened(case.agent, 1);
    assert_eq!(case.end(), (Stage::Confirmed, Some(Reason::ShutdownThenStartup)));
}

#[test]
fn late_agent_has_time_to_disprove_a_restart() {
    let mut case = sent_by_a_failed_owner();
    case.script.keep_leases(PROVE - 1_000);
    case.process(40, 60);
    case.outlive(case.epoch);
    case.process(40, 70);
    assert_eq!(case.end(), (Stage::Queued, Some(Reason::NotReceived)));
}

#[test]
fn an_agent_that_may_have_restarted_is_not_restarted_again() {
    // A process that began after the restart was sent, and an agent that lost its counter.
    for (first, reply) in [(HEARD + 1, HEARD + 9), (1, 9)] {
        let mut case = sent_by_a_failed_owner();
        case.process(first, reply);
        case.outlive(case.epoch);
        case.process(first, reply);
        assert_eq!(case.until_it_had_to_be_proven(SHORT_DELAY + MINUTE), []);
        assert_eq!(case.end(), (Stage::Unproven, Some(Reason::NoEvidence)), "{first} {reply}");
    }
}

#[test]
fn a_restart_that_was_cancelled_is_not_sent_again() {
    let mut case = sent_by_a_failed_owner();
    case.process(40, 60);
    assert_eq!(case.script.control_rollout(case.command, RolloutAction::Cancel), Outcome::Done);
    case.outlive(case.epoch);
    case.process(40, 70);
    assert_eq!((case.script.offered(), case.delivery().stage), (vec![], Stage::Cancelled));
}
