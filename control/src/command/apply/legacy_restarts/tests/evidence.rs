//! Tests of the evidence that confirms a restart.

use super::*;
use crate::session::LivenessUpdate;

const FRESH: Evidence = Evidence::State(ProcessState { has_sent_keepalive: false, numbers: None });
const RUNNING: Evidence = Evidence::State(ProcessState { has_sent_keepalive: true, numbers: None });

/// Returns an active agent on node 1 with a queued restart.
fn queued() -> Case {
    let mut script = Script::at_level(LEVEL);
    script.node(1);
    script.node(2);
    let (agent, epoch) = script.connected(1);
    let command = script.restart(agent);
    Case { script, agent, epoch, command }
}

/// Returns a restart that was sent to an agent whose process has sent a message, but no keepalive.
fn sent_to_a_fresh_process() -> Case {
    let mut script = Script::at_level(LEVEL);
    script.node(1);
    let agent = script.enroll();
    let epoch = script.opened(agent, 1);
    let heard = LivenessUpdate { agent, epoch, keepalive_at: None, info: None, withholds: None };
    script.record_liveness(heard).expect("the session was just opened");
    let command = script.restart(agent);
    script.send(agent, epoch, command).expect("it is queued for this session");
    Case { script, agent, epoch, command }
}

impl Case {
    fn stage(&self) -> Stage {
        self.delivery().stage
    }

    fn reason(&self) -> Option<Reason> {
        self.delivery().reason
    }

    fn receipt(&mut self, epoch: Epoch, evidence: Evidence) -> Result<(), Refusal> {
        self.script.receipt(self.agent, epoch, Some(self.command), evidence)
    }

    fn shut_down(&mut self, epoch: Epoch) {
        self.script.close(self.agent, epoch, CloseCause::Shutdown).expect("the session is open");
    }
}

#[test]
fn start_event_in_a_later_session_proves_a_restart() {
    let mut case = sent();
    let newer = case.script.opened(case.agent, 2);
    assert_eq!(case.script.receipt(case.agent, newer, None, Evidence::Started), Ok(()));
    assert_eq!((case.stage(), case.reason()), (Stage::Confirmed, Some(Reason::Started)));
}

#[test]
fn start_event_after_a_silent_session_proves_nothing() {
    let mut case = queued();
    // The new process reports "Agent started" once. Here its first connection closed before the ack.
    let silent = case.script.opened(case.agent, 2);
    case.script.send(case.agent, silent, case.command).expect("it is queued for this session");
    let newer = case.script.opened(case.agent, 1);
    let refusal = case.script.receipt(case.agent, newer, None, Evidence::Started);
    assert_eq!((refusal, case.stage()), (Err(Refusal::NoOpenDelivery), Stage::Sent));
}

#[test]
fn message_after_the_send_validates_a_later_start_event() {
    let mut case = queued();
    let silent = case.script.opened(case.agent, 2);
    case.script.send(case.agent, silent, case.command).expect("it is queued for this session");
    case.script.keepalive(case.agent, silent).expect("the session is open");
    let newer = case.script.opened(case.agent, 1);
    assert_eq!(case.script.receipt(case.agent, newer, None, Evidence::Started), Ok(()));
    assert_eq!(case.stage(), Stage::Confirmed);
}

#[test]
fn reply_to_the_send_validates_a_later_start_event() {
    let mut case = queued();
    let silent = case.script.opened(case.agent, 2);
    case.script.send(case.agent, silent, case.command).expect("it is queued for this session");
    case.receipt(silent, Evidence::Replied).expect("the delivery was sent");
    let newer = case.script.opened(case.agent, 1);
    assert_eq!(case.script.receipt(case.agent, newer, None, Evidence::Started), Ok(()));
    assert_eq!(case.stage(), Stage::Confirmed);
}

#[test]
fn start_event_in_the_session_of_the_send_proves_nothing() {
    let mut case = sent();
    let refusal = case.script.receipt(case.agent, case.epoch, None, Evidence::Started);
    assert_eq!((refusal, case.stage()), (Err(Refusal::NoOpenDelivery), Stage::Sent));
}

#[test]
fn startup_before_the_send_proves_nothing() {
    let mut case = queued();
    let Change::OpenSessions(open) = case.script.open_under(case.agent, 2, 1) else { panic!("a session was opened") };
    case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
    case.script.apply(Change::OpenSessions(open));
    let newer = case.epoch.next();
    let refusal = case.script.receipt(case.agent, newer, None, Evidence::Started);
    assert_eq!((refusal, case.stage()), (Err(Refusal::NoOpenDelivery), Stage::Sent));
}

#[test]
fn process_started_before_the_send_proves_nothing() {
    let mut case = queued();
    let Change::OpenSessions(open) = case.script.open_under(case.agent, 2, 1) else { panic!("a session was opened") };
    case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
    case.script.apply(Change::OpenSessions(open));
    let later = case.script.opened(case.agent, 1);
    let refusal = case.script.receipt(case.agent, later, None, Evidence::Started);
    assert_eq!((refusal, case.stage()), (Err(Refusal::NoOpenDelivery), Stage::Sent));
    assert_eq!((case.receipt(later, FRESH), case.stage()), (Ok(()), Stage::Sent));
}

#[test]
fn shutdown_of_a_session_older_than_the_send_proves_nothing() {
    let mut case = queued();
    let before = [1, 1].map(|node| case.script.open_under(case.agent, node, 1));
    let epoch = case.script.opened(case.agent, 2);
    case.script.send(case.agent, epoch, case.command).expect("it is queued for this session");
    let [left, back] = before;
    case.script.apply(left);
    let late = case.script.agent(case.agent).epoch;
    case.script.close(case.agent, late, CloseCause::Shutdown).expect("the session is open");
    case.script.apply(back);
    assert_eq!(case.stage(), Stage::Sent);
    case.script.opened(case.agent, 1);
    assert_eq!(case.stage(), Stage::Sent, "a later startup is no evidence either");
}

#[test]
fn startup_repeated_by_a_resumed_session_proves_nothing() {
    let mut case = sent();
    case.script.pass(case.script.lease.get());
    case.script.node(1);
    case.script.resume(case.agent, 1, case.epoch);
    let refusal = case.script.receipt(case.agent, case.epoch.next(), None, Evidence::Started);
    assert_eq!((refusal, case.stage()), (Err(Refusal::NoOpenDelivery), Stage::Sent));
}

#[test]
fn reconnect_alone_proves_no_restart() {
    let mut case = sent();
    case.script.connect(case.agent, 2);
    assert_eq!(case.stage(), Stage::Sent);
    case.script.keep_leases(PROVE);
    assert_eq!((case.stage(), case.reason()), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn a_shutdown_and_then_a_startup_prove_a_restart() {
    let mut case = sent();
    case.shut_down(case.epoch);
    assert_eq!(case.stage(), Stage::Sent);
    case.script.opened(case.agent, 2);
    assert_eq!((case.stage(), case.reason()), (Stage::Confirmed, Some(Reason::ShutdownThenStartup)));
}

#[test]
fn a_shutdown_before_the_command_was_sent_proves_nothing() {
    let mut case = queued();
    case.shut_down(case.epoch);
    let newer = case.script.connect(case.agent, 2);
    case.script.send(case.agent, newer, case.command).expect("it is offered to the new session");
    case.script.connect(case.agent, 2);
    assert_eq!(case.stage(), Stage::Sent);
}

#[test]
fn startup_without_evidence_triggers_a_state_request() {
    let mut case = sent();
    let newer = case.script.opened(case.agent, 2);
    let is_requested = case.script.events.iter().any(|event| {
        matches!(event, Event::StateRequested(dispatch) if dispatch.agent == case.agent && dispatch.epoch == newer)
    });
    assert!(is_requested, "{:?}", case.script.events);
    assert_eq!(case.receipt(newer, FRESH), Ok(()));
    assert_eq!((case.stage(), case.reason()), (Stage::Confirmed, Some(Reason::NewProcess)));
}

#[test]
fn the_state_of_the_old_process_proves_nothing() {
    let mut case = sent();
    let newer = case.script.opened(case.agent, 2);
    assert_eq!((case.receipt(newer, RUNNING), case.stage()), (Ok(()), Stage::Sent));
}

#[test]
fn state_without_keepalive_proves_nothing_if_none_was_sent() {
    let mut case = sent_to_a_fresh_process();
    let newer = case.script.opened(case.agent, 1);
    assert_eq!((case.receipt(newer, FRESH), case.stage()), (Ok(()), Stage::Sent));
}

#[test]
fn keepalive_after_the_send_counts_for_the_old_process() {
    let mut case = sent_to_a_fresh_process();
    case.script.keepalive(case.agent, case.epoch).expect("the session is open");
    let newer = case.script.opened(case.agent, 1);
    assert_eq!((case.receipt(newer, FRESH), case.stage()), (Ok(()), Stage::Confirmed));
}
