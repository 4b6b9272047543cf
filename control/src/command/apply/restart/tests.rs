//! Single rules of restarts. `control/tests/log/proofs.rs` checks them together.

use super::*;
use crate::base::{Epoch, FeatureLevel, LogIndex, MessageCounter, Millis, Selector, Shared, ShortText};
use crate::command::apply::restart_grace::RESTART_GRACE;
use crate::command::{
    Evidence, IssueCommand, MarkSent, MessageFormat, PROVE_WITHIN, PackageFile, Probe, ProcessAge, REQUEST_INTERVAL,
    ReceivedMessages, ReplyWatch, RollOut, SLOWEST_STOP, Send, StateReply, USUAL_STOP, Upgrade,
};
use crate::log::Change;
use crate::session::{CloseCause, SessionOutcome};
use crate::testing::{STARTED, Script};

struct Case {
    script: Script,
    agent: AgentId,
    epoch: Epoch,
    command: CommandId,
}

fn queued_at(level: FeatureLevel) -> Case {
    queued_for("Wazuh v4.14.7", level)
}

fn queued_for(version: &str, level: FeatureLevel) -> Case {
    let mut script = Script::at_level(level);
    script.lease = Millis::from_secs(86_400);
    script.node(1);
    let (agent, epoch) = script.connected_with(1, version);
    let issue = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::from_secs(600));
    let command = script.issue_command(issue).expect("the agent is active").command;
    Case { script, agent, epoch, command }
}

fn sent() -> Case {
    let mut case = queued_at(FeatureLevel::NEWEST);
    case.send();
    case
}

fn state(asked_at: LogIndex, number: u64, messages_sent: u64) -> StateReply {
    let first_number = Some(MessageCounter::new(number - messages_sent));
    let process = Some(ProcessAge { messages_sent, has_sent_keepalive: true, first_number });
    StateReply { asked_at, number: MessageCounter::new(number), process, received: None }
}

impl Case {
    fn delivery(&self) -> Delivery {
        self.script.delivery(self.command, self.agent)
    }

    fn result(&self) -> (Stage, Option<Reason>) {
        (self.delivery().stage, self.delivery().reason)
    }

    fn send(&mut self) {
        self.script.send(self.agent, self.epoch, self.command).expect("it is queued for this session");
    }

    fn send_with(&mut self, probe: Option<Probe>) {
        let Self { agent, epoch, command, .. } = *self;
        let sends = vec![Send { agent, epoch, command, attempt: Some(1), heard: None, probe }];
        self.script.apply(Change::MarkSent(MarkSent { sends }));
    }

    fn receipt(&mut self, evidence: Evidence) {
        _ = self.script.receipt(self.agent, self.epoch, Some(self.command), evidence);
    }

    fn move_on(&mut self) {
        self.epoch = self.script.opened(self.agent, 1);
    }

    /// Replies with the message number 300. The probe's reply had the number 100, after 50 messages.
    fn reply(&mut self, asked_at: LogIndex, messages_sent: u64) {
        self.receipt(Evidence::StateReplied(state(asked_at, 300, messages_sent)));
    }

    /// Answers each request at once, until the attempt is over.
    fn answer_requests(&mut self, messages_sent: u64) {
        for _ in 0..ReplyWatch::replies_for(USUAL_STOP) {
            assert!(matches!(self.delivery().stage, Stage::Sent | Stage::Acknowledged), "{:?}", self.delivery());
            self.script.pass(REQUEST_INTERVAL.get());
            assert!(self.script.events.iter().any(|event| matches!(event, Event::StateRequested(_))));
            self.reply(self.script.control.index(), messages_sent);
            self.script.control = self.script.control.restored();
        }
    }
}

#[test]
fn restart_without_a_probe_gets_no_permit() {
    let mut case = queued_at(FeatureLevel::NEWEST);
    for probe in [None, Some(Probe::answered_at(LogIndex::new(case.command.get() - 1)))] {
        case.send_with(probe);
        assert_eq!(case.result(), (Stage::Queued, None));
    }
}

#[test]
fn command_that_is_newer_than_the_probe_gets_its_own_send() {
    let mut case = queued_at(FeatureLevel::NEWEST);
    let earlier = case.script.restart(case.agent);
    let probe = Probe::answered_at(case.script.control.index());
    let later = [(); 2].map(|()| case.script.restart(case.agent));
    case.send_with(Some(probe));
    case.move_on();
    case.receipt(STARTED);
    let states = [earlier, later[0], later[1]].map(|id| case.script.delivery(id, case.agent));
    let expected = [(Stage::Confirmed, Some(case.command)), (Stage::Queued, None), (Stage::Queued, Some(later[0]))];
    assert_eq!(states.map(|delivery| (delivery.stage, delivery.coalesced_into)), expected);
}

#[test]
fn start_event_on_the_probed_connection_is_a_log_line() {
    let mut case = sent();
    case.receipt(STARTED);
    assert_eq!(case.result(), (Stage::Sent, None));
}

#[test]
fn start_event_counts_without_a_session() {
    let mut case = sent();
    case.epoch = Epoch::default();
    case.receipt(STARTED);
    assert_eq!(case.result(), (Stage::Confirmed, Some(Reason::Started)));
}

#[test]
fn state_from_before_the_send_proves_nothing() {
    let mut case = sent();
    case.move_on();
    case.reply(LogIndex::new(case.command.get()), 2);
    assert_eq!(case.result(), (Stage::Sent, None));
    case.reply(case.script.control.index(), 2);
    assert_eq!(case.result(), (Stage::Confirmed, Some(Reason::NewProcess)));
}

#[test]
fn lost_restart_is_repeated_in_the_first_format() {
    let mut case = sent();
    case.move_on();
    case.answer_requests(250);
    assert_eq!(case.result(), (Stage::Queued, Some(Reason::NotReceived)));
    assert_eq!(case.script.offered()[0].format, MessageFormat::ComRestart);
}

#[test]
fn loss_is_proved_if_only_markers_can_be_unseen() {
    let lost = (Stage::Queued, Some(Reason::NotReceived));
    // The new connection has carried two messages before the reply.
    for (markers, probe, startup, reply, expected) in [
        (Some(2), 100, 101, 103, lost.clone()),
        (Some(2), 100, 103, 105, lost.clone()),
        (Some(2), 100, 104, 106, (Stage::Sent, None)),
        (Some(2), 100, 90, 105, (Stage::Sent, None)),
        (Some(2), 100, 101, 102, (Stage::Sent, None)),
        (None, 100, 101, 103, (Stage::Sent, None)),
        (Some(2), 9_996, 10_002, 10_004, lost),
        (Some(2), 9_996, 10_003, 10_005, (Stage::Sent, None)),
    ] {
        let mut case = queued_at(FeatureLevel::NEWEST);
        case.send_with(Some(Probe::Answered(state(case.script.control.index(), probe, probe - 50), markers)));
        case.script.control = case.script.control.restored();
        case.move_on();
        let received = Some(ReceivedMessages { startup: MessageCounter::new(startup), count: 2 });
        case.receipt(Evidence::StateReplied(StateReply {
            received,
            ..state(case.script.control.index(), reply, reply - 50)
        }));
        assert_eq!(case.result(), expected, "{markers:?} markers, numbers {probe}, {startup}, {reply}");
    }
}

#[test]
fn restart_without_a_reply_waits_for_the_slowest_stop() {
    for (version, level, stop_time) in [
        ("Wazuh v4.14.0", FeatureLevel::NEWEST, SLOWEST_STOP),
        ("Wazuh v4.14.1", FeatureLevel::NEWEST, USUAL_STOP),
        ("Wazuh v4.14.0", FeatureLevel::V0_7, USUAL_STOP),
    ] {
        let mut case = queued_for(version, level);
        case.send();
        case.move_on();
        for _ in 0..ReplyWatch::replies_for(stop_time) / ReplyWatch::replies_for(USUAL_STOP) {
            case.answer_requests(250);
        }
        assert_eq!(case.result(), (Stage::Queued, Some(Reason::NotReceived)), "{version}");
    }
}

/// The stop script of the agent waits for a hung daemon, and the old process answers meanwhile.
#[test]
fn accepted_restart_is_never_repeated() {
    let unknown_error = Evidence::Refused(ShortText::truncated("Maximum buffer length reached"));
    for (reply, has_effect) in [(Evidence::Replied, true), (Evidence::Replied, false), (unknown_error, true)] {
        let mut case = sent();
        case.receipt(reply);
        (0..3).for_each(|_| case.answer_requests(250));
        let expected = if has_effect {
            case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
            case.script.run(60_000);
            case.move_on();
            (Stage::Confirmed, Some(Reason::ShutdownThenStartup))
        } else {
            case.script.run(60_000);
            case.reply(case.script.control.index(), 250);
            (Stage::Unproven, Some(Reason::NoEvidence))
        };
        assert_eq!((case.result(), case.delivery().attempts), (expected, 1));
    }
}

#[test]
fn level_11_follows_an_accepted_restart_with_an_active_response() {
    let mut case = queued_at(FeatureLevel::V0_7);
    case.send();
    case.receipt(Evidence::Replied);
    case.answer_requests(250);
    case.send();
    assert_eq!(case.delivery().format, Some(MessageFormat::ExecdJson));
    case.answer_requests(250);
    assert_eq!(case.result(), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn unwritten_attempt_does_not_count_as_read() {
    let mut case = sent();
    case.receipt(Evidence::Unwritten);
    case.send();
    case.answer_requests(250);
    assert_eq!(case.result(), (Stage::Queued, Some(Reason::NotReceived)));
    assert_eq!(case.script.offered()[0].format, MessageFormat::ComRestart);
}

#[test]
fn resumed_session_is_on_the_probed_connection() {
    let mut case = sent();
    case.script.restart_node(1);
    let SessionOutcome::Opened(epoch) = case.script.resume(case.agent, 1, case.epoch) else { panic!("not resumed") };
    case.epoch = epoch;
    case.receipt(STARTED);
    assert_eq!(case.result(), (Stage::Sent, None));
}

#[test]
fn agent_that_does_not_return_is_named_until_it_connects() {
    let mut case = sent();
    case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
    case.script.pass(PROVE_WITHIN.get());
    assert_eq!(case.result(), (Stage::Unproven, Some(Reason::NotReturned)));
    assert_eq!(Vec::from_iter(case.script.control.stopped_by_restarts()), [(case.agent, case.command)]);
    assert_eq!(case.script.control.stopping_restart(case.agent), Some(case.command));

    case.move_on();
    case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
    assert_eq!(case.script.control.stopped_by_restarts().count(), 0);
    assert_eq!(case.script.control.stopping_restart(case.agent), None);
}

#[test]
fn process_of_unknown_age_gets_no_second_attempt() {
    let mut case = sent();
    case.move_on();
    case.answer_requests(100);
    assert_eq!(case.result(), (Stage::Unproven, Some(Reason::NoEvidence)));
}

/// Over UDP, a new process can appear in the old session if the node that has acknowledged its startup dies.
#[test]
fn other_process_in_the_same_session_gets_no_second_attempt() {
    let mut case = sent();
    case.answer_requests(100);
    assert_eq!(case.result(), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn keepalives_never_cause_a_second_attempt() {
    let mut case = sent();
    for _ in 0..12 {
        assert_eq!(case.result(), (Stage::Sent, None));
        case.script.keepalive(case.agent, case.epoch).expect("the session is open");
        case.script.pass(REQUEST_INTERVAL.get());
    }
    assert_eq!((case.delivery().stage, case.delivery().attempts), (Stage::Unproven, 1));
}

#[test]
fn agent_that_answers_no_probe_gets_one_active_response() {
    let mut case = queued_at(FeatureLevel::NEWEST);
    case.send_with(Some(Probe::Unanswered));
    assert_eq!(case.script.allowed()[0].format, MessageFormat::ExecdJson);
    case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
    case.move_on();
    case.receipt(STARTED);
    case.script.pass(PROVE_WITHIN.get());
    assert_eq!(case.result(), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn unwritten_active_response_gives_the_probe_another_chance() {
    let mut case = queued_at(FeatureLevel::NEWEST);
    case.send_with(Some(Probe::Unanswered));
    case.receipt(Evidence::Unwritten);
    case.send();
    assert_eq!(case.delivery().format, Some(MessageFormat::ComRestart));
}

#[test]
fn attempt_of_level_10_accepts_the_evidence_of_level_11() {
    let mut case = queued_at(FeatureLevel::V0_6);
    case.send();
    case.script.upgrade(FeatureLevel::NEWEST);
    case.move_on();
    case.receipt(STARTED);
    assert_eq!(case.result(), (Stage::Confirmed, Some(Reason::Started)));
}

/// Returns a rollout whose agent has announced its shutdown before the send.
fn stopped_before_the_send(level: FeatureLevel) -> Case {
    let mut script = Script::at_level(level);
    script.lease = Millis::from_secs(86_400);
    script.node(1);
    let (agent, epoch) = script.connected(1);
    let command = script.roll_out(Selector::All, script.plan()).expect("the agent is active").command;
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
    script.control = script.control.restored();
    Case { script, agent, epoch, command }
}

#[test]
fn rollout_waits_for_an_agent_that_restarts_by_itself() {
    let mut case = stopped_before_the_send(FeatureLevel::NEWEST);
    case.script.pass(RESTART_GRACE.get() - 1);
    case.move_on();
    case.send();
}

#[test]
fn rollout_gives_up_on_an_agent_that_stays_stopped() {
    let not_connected = (Stage::Expired, Some(Reason::NotConnected));
    assert_eq!(stopped_before_the_send(FeatureLevel::V0_6).result(), not_connected);
    let mut case = stopped_before_the_send(FeatureLevel::NEWEST);
    case.script.pass(RESTART_GRACE.get());
    assert_eq!(case.result(), not_connected);
}

#[test]
fn later_command_does_not_prolong_the_wait_of_an_upgrade() {
    let mut case = sent();
    case.move_on();
    case.receipt(STARTED);
    let package = Upgrade::File(PackageFile { name: ShortText::truncated("custom.wpk"), installer: None });
    let issue = IssueCommand::new(CommandKind::Upgrade, Selector::All, None, Millis::new(0));
    let issue = IssueCommand { upgrade: Some(Shared::new(package)), ..issue };
    case.script.apply(Change::RollOut(RollOut { issue, plan: case.script.plan() }));
    case.command = CommandId::new(case.script.control.index().get());
    case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
    // The selection of a new command leaves out disconnected agents, so the test adds the delivery itself.
    let mut context = ApplyContext::new(case.script.control.index, case.script.now, case.script.control.level);
    case.script.control.enqueue(case.agent, CommandId::new(1), CommandKind::Restart, &mut context);
    case.script.pass(RESTART_GRACE.get());
    assert_eq!(case.result(), (Stage::Expired, Some(Reason::NotConnected)));
}
