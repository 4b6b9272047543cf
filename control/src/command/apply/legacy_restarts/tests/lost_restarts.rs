//! Tests of restarts whose message or evidence gets lost.

use super::*;
use crate::base::LogIndex;
use crate::command::{Receipt, Receipts};
use crate::session::SessionOutcome;

const SEND_WITHIN: u64 = 300_000;

const SENT_AGAIN: (Stage, Option<Reason>) = (Stage::Queued, Some(Reason::NotReceived));
const UNPROVEN: (Stage, Option<Reason>) = (Stage::Unproven, Some(Reason::NoEvidence));

/// Returns a restart that node 1 may send to an agent whose last message was [`HEARD`].
fn permitted(level: FeatureLevel, send_within: u64) -> Case {
    let mut script = Script::at_level(level);
    script.node(1);
    script.node(2);
    let (agent, epoch) = script.connected_with(1, "Wazuh v4.14.7");
    let issue = IssueCommand::new(CommandKind::Restart, Selector::Agents(vec![agent]), None, Millis::new(send_within));
    let command = script.issue_command(issue).expect("a list of agents is not refused as a whole").command;
    let send = Send { agent, epoch, command, attempt: Some(1), heard: Some(MessageCounter::new(HEARD)), probe: None };
    script.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
    Case { script, agent, epoch, command }
}

/// Runs a history at level 10 and at the last one that sends no restart again, whose logs must keep their results.
fn ends_of(history: impl Fn(&mut Case)) -> [(Stage, Option<Reason>); 2] {
    [LEVEL, FeatureLevel::MANAGER_HOSTS].map(|level| {
        let mut case = permitted(level, SEND_WITHIN);
        history(&mut case);
        case.end()
    })
}

impl Case {
    fn move_on(&mut self) {
        self.epoch = self.script.connect(self.agent, 2);
    }

    /// Reports the state of the process of before the send. The log refuses it if the delivery has ended.
    fn same_process(&mut self) {
        let numbers = Some(ProcessNumbers { first: MessageCounter::new(40), reply: MessageCounter::new(70) });
        let evidence = Evidence::State(ProcessState { has_sent_keepalive: true, numbers });
        _ = self.script.receipt(self.agent, self.epoch, Some(self.command), evidence);
    }

    /// Opens a session for a startup with this number, on a node that had not applied the send permit.
    fn open_behind(&mut self, number: u64) {
        let Change::OpenSessions(mut open) = self.script.open_under(self.agent, 2, self.script.generation(2).get())
        else {
            unreachable!("`open_under` returns this variant")
        };
        open.sessions[0].startup_at = Some(LogIndex::new(1));
        open.sessions[0].counter = Some(MessageCounter::new(number));
        let Outcome::Sessions(results) = self.script.apply(Change::OpenSessions(open)) else { panic!("no session") };
        let [SessionOutcome::Opened(epoch)] = results[..] else { panic!("{results:?}") };
        self.epoch = epoch;
    }

    fn report(&mut self, evidence: Evidence) {
        let command = (evidence != Evidence::Started).then_some(self.command);
        _ = self.script.receipt(self.agent, self.epoch, command, evidence);
    }
}

#[test]
fn a_restart_waits_for_an_agent_whose_node_failed() {
    let ends = ends_of(|case| {
        case.script.restart_node(1);
        case.script.keep_leases(PROVE + MINUTE);
        case.move_on();
        case.same_process();
        case.outlive(case.epoch);
        case.same_process();
    });
    assert_eq!(ends, [SENT_AGAIN, UNPROVEN]);
}

#[test]
fn a_restart_waits_if_the_first_state_is_lost() {
    let ends = ends_of(|case| {
        case.script.keep_leases(MINUTE);
        case.move_on();
        case.script.keep_leases(MINUTE + SHORT_DELAY);
        case.keepalive_in(case.epoch);
        case.same_process();
    });
    assert_eq!(ends, [SENT_AGAIN, UNPROVEN]);
}

#[test]
fn restart_waits_for_the_end_of_its_effect_window() {
    let ends = ends_of(|case| {
        case.move_on();
        case.same_process();
        case.script.keep_leases(PROVE + MINUTE);
        case.outlive(case.epoch);
        case.same_process();
    });
    assert_eq!(ends, [SENT_AGAIN, UNPROVEN]);
}

#[test]
fn the_state_is_requested_until_it_arrives() {
    let mut case = permitted(LEVEL, SEND_WITHIN);
    case.move_on();
    assert!(!case.has_state_request(), "a keepalive within the window is no reason");
    case.outlive(case.epoch);
    case.keepalive_in(case.epoch);
    assert!(case.has_state_request());
    case.process(HEARD + 1, HEARD + 9);
    case.keepalive_in(case.epoch);
    assert!(!case.has_state_request());
    assert_eq!(case.until_it_had_to_be_proven(SHORT_DELAY + MINUTE), []);
    assert_eq!(case.end(), UNPROVEN, "the process may be a new one");
}

#[test]
fn wait_for_evidence_is_limited() {
    for (send_within, limit) in [(SEND_WITHIN, SEND_WITHIN), (10 * AWAIT_WITHIN.get(), AWAIT_WITHIN.get())] {
        let mut case = permitted(LEVEL, send_within);
        case.move_on();
        case.script.keep_leases(limit - AWAIT_STEP.get());
        assert_eq!(case.delivery().stage, Stage::Sent);
        case.script.keep_leases(3 * AWAIT_STEP.get());
        assert_eq!(case.end(), UNPROVEN);
    }
}

#[test]
fn no_restart_waits_for_a_disconnected_agent() {
    let ends = ends_of(|case| {
        case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
        case.script.keep_leases(PROVE);
    });
    assert_eq!(ends, [UNPROVEN, UNPROVEN]);
}

#[test]
fn a_restart_without_a_reply_is_repeated_once() {
    let mut case = permitted(LEVEL, SEND_WITHIN);
    assert_eq!(formats(&case.live_on()), [MessageFormat::ComRestart]);
    assert_eq!(case.end(), SENT_AGAIN);
    case.script.send(case.agent, case.epoch, case.command).expect("it is offered again");
    assert_eq!(formats(&case.live_on()), [MessageFormat::ExecdJson]);
    let mut earlier = permitted(FeatureLevel::MANAGER_HOSTS, SEND_WITHIN);
    assert_eq!(formats(&earlier.live_on()), [MessageFormat::ExecdJson]);
}

#[test]
fn lost_fallback_is_retried_in_the_first_format() {
    let ends = ends_of(|case| {
        case.report(Evidence::Replied);
        case.live_on();
        case.script.send(case.agent, case.epoch, case.command).expect("the second format is offered");
        case.move_on();
        case.outlive(case.epoch);
        case.same_process();
        if case.delivery().stage == Stage::Queued {
            assert_eq!(formats(&case.script.offered()), [MessageFormat::ComRestart]);
        }
        case.script.keep_leases(MINUTE);
    });
    assert_eq!(ends, [SENT_AGAIN, UNPROVEN]);
}

#[test]
fn move_before_the_fallback_loses_no_restart() {
    let ends = ends_of(|case| {
        case.report(Evidence::Replied);
        case.live_on();
        case.move_on();
        case.same_process();
        case.script.keep_leases(FALL_BACK_WITHIN.get());
    });
    assert_eq!(ends, [SENT_AGAIN, UNPROVEN]);
}

#[test]
fn unwritten_fallback_is_queued_again() {
    let ends = ends_of(|case| {
        case.report(Evidence::Replied);
        case.live_on();
        case.script.send(case.agent, case.epoch, case.command).expect("the second format is offered");
        case.report(Evidence::Unwritten);
    });
    assert_eq!(ends, [(Stage::Queued, Some(Reason::Unwritten)), UNPROVEN]);
}

#[test]
fn start_event_after_ok_counts_on_a_lagging_node() {
    let history = |is_accepted: bool, number: u64| {
        move |case: &mut Case| {
            if is_accepted {
                case.report(Evidence::Replied);
            }
            case.open_behind(number);
            case.report(Evidence::Started);
            case.script.keep_leases(2 * SEND_WITHIN);
        }
    };
    assert_eq!(ends_of(history(true, HEARD + 3)), [(Stage::Confirmed, Some(Reason::Started)), UNPROVEN]);
    assert_eq!(ends_of(history(false, HEARD + 3)), [UNPROVEN, UNPROVEN], "the start may be older than the send");
    assert_eq!(ends_of(history(true, HEARD - 3)), [UNPROVEN, UNPROVEN], "the startup is older than the send");
}

#[test]
fn ok_counts_after_the_next_session_has_overtaken_it() {
    let history = |level, attempt| {
        let mut case = permitted(level, SEND_WITHIN);
        let (agent, epoch, command) = (case.agent, case.epoch, Some(case.command));
        case.open_behind(HEARD + 2);
        let receipt = Receipt { agent, epoch, command, evidence: Evidence::Replied, attempt: Some(attempt) };
        case.script.apply(Change::Receipts(Receipts { receipts: vec![receipt] }));
        case.move_on();
        case.report(Evidence::Started);
        case.script.keep_leases(2 * SEND_WITHIN);
        case.end()
    };
    assert_eq!(history(LEVEL, 1), (Stage::Confirmed, Some(Reason::Started)));
    assert_eq!(history(LEVEL, 2), UNPROVEN, "the reply is for another attempt");
    assert_eq!(history(FeatureLevel::V0_5, 1), UNPROVEN);
}

#[test]
fn late_ok_lets_the_shutdown_on_a_lagging_node_count() {
    let mut case = permitted(LEVEL, SEND_WITHIN);
    let (agent, epoch, command) = (case.agent, case.epoch, Some(case.command));
    case.open_behind(HEARD + 2);
    let receipt = Receipt { agent, epoch, command, evidence: Evidence::Replied, attempt: Some(1) };
    case.script.apply(Change::Receipts(Receipts { receipts: vec![receipt] }));
    case.script.close(agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
    case.move_on();
    assert_eq!(case.end(), (Stage::Confirmed, Some(Reason::ShutdownThenStartup)));
}
