//! Active responses: the owner writes them once, and their result stays unknown.

use super::*;
use crate::base::{Epoch, Selector, ShortText};
use crate::command::Evidence;
use crate::session::CloseCause;
use crate::testing::Script;

struct Case {
    script: Script,
    agent: AgentId,
    epoch: Epoch,
    command: CommandId,
}

impl Case {
    fn queued(version: &str) -> Self {
        Self::queued_in(Script::new(), version)
    }

    fn queued_in(mut script: Script, version: &str) -> Self {
        script.node(1);
        script.node(2);
        let (agent, epoch) = script.connected_with(1, version);
        let command = respond(&mut script);
        Self { script, agent, epoch, command }
    }

    fn sent() -> Self {
        let mut case = Self::queued("Wazuh v4.14.7");
        case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
        case
    }

    fn receipt(&mut self, epoch: Epoch, evidence: Evidence) -> Result<(), Refusal> {
        self.script.receipt(self.agent, epoch, Some(self.command), evidence)
    }

    fn end(&self) -> (Stage, Option<Reason>) {
        let delivery = self.script.delivery(self.command, self.agent);
        (delivery.stage, delivery.reason)
    }
}

fn respond(script: &mut Script) -> CommandId {
    script.respond("!firewall-drop", Selector::All).command
}

#[test]
fn active_response_format_depends_on_the_agent_version() {
    for (version, format) in [("Wazuh v4.1.5", MessageFormat::ExecdText), ("Wazuh v4.2.0", MessageFormat::ExecdJson)] {
        let mut case = Case::queued(version);
        assert_eq!(case.script.offered()[0].format, format);
        case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
        assert_eq!(case.script.delivery(case.command, case.agent).format, Some(format));
    }
}

#[test]
fn active_response_ends_as_written_after_the_receipt() {
    let mut case = Case::sent();
    let kept = |case: &Case| {
        let response = case.script.control.command(case.command).expect("remembered").head.active_response().cloned();
        response.expect("an active response").len()
    };
    assert_eq!((case.end().0, kept(&case)), (Stage::Sent, 8));
    assert_eq!(case.receipt(case.epoch, Evidence::Written), Ok(()));
    assert_eq!(case.end(), (Stage::Written, Some(Reason::NoReplyExpected)));
    assert_eq!((kept(&case), case.script.control.delivery_queue(case.agent)), (0, None));
}

#[test]
fn written_receipt_counts_after_the_session_ended() {
    let mut case = Case::sent();
    let newer = case.script.connect(case.agent, 2);
    assert_eq!(case.receipt(newer, Evidence::Written), Err(Refusal::NoOpenDelivery), "this session has no send permit");
    assert_eq!(case.receipt(case.epoch, Evidence::Written), Ok(()));
    assert_eq!(case.end().0, Stage::Written);
}

#[test]
fn no_evidence_confirms_an_active_response() {
    let mut case = Case::sent();
    for evidence in [Evidence::Replied, Evidence::Refused(ShortText::truncated("no")), Evidence::Started] {
        assert_eq!(case.receipt(case.epoch, evidence), Err(Refusal::NoOpenDelivery));
    }
    case.script.connect(case.agent, 2);
    assert_eq!(case.end().0, Stage::Sent);
}

#[test]
fn active_response_of_a_lost_owner_ends_unproven() {
    let mut case = Case::sent();
    case.script.restart_node(1);
    let newer = case.script.connect(case.agent, 2);
    assert_eq!(case.script.send(case.agent, newer, case.command), Err(Refusal::NotQueued));
    case.script.keep_leases(PROVE_WITHIN.get());
    assert_eq!(case.end(), (Stage::Unproven, Some(Reason::NoEvidence)));
    assert_eq!(case.script.control.delivery_queue(case.agent), None, "the next restart does not wait for it");
}

#[test]
fn unwritten_active_response_waits_for_the_next_session() {
    let mut case = Case::sent();
    assert_eq!(case.receipt(case.epoch, Evidence::Unwritten), Ok(()));
    assert_eq!((case.end().0, case.script.offered().len()), (Stage::Queued, 1));
}

#[test]
fn active_responses_are_not_coalesced() {
    let mut case = Case::queued("Wazuh v4.14.7");
    let second = respond(&mut case.script);
    assert_eq!(case.script.delivery(second, case.agent).coalesced_into, None);
    case.script.send(case.agent, case.epoch, case.command).expect("it is the first");
    case.receipt(case.epoch, Evidence::Written).expect("the delivery was sent");
    assert_eq!(case.script.offered().iter().map(|dispatch| dispatch.command).collect::<Vec<_>>(), [second]);
}

/// Returns a case in which an active response with this program has ended, and a later restart. The response ends as
/// written if its owner reports this. From level 11 on, the probe of the restart makes the wait unnecessary.
fn restarted_behind(program: &str, owner: Option<Evidence>) -> (Case, CommandId) {
    let mut case = Case::queued_in(Script::at_level(FeatureLevel::V0_6), "Wazuh v4.14.7");
    case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
    case.receipt(case.epoch, Evidence::Written).expect("the delivery was sent");
    case.command = case.script.respond(program, Selector::All).command;
    case.script.send(case.agent, case.epoch, case.command).expect("it is queued for this session");
    let stage = if let Some(evidence) = owner {
        case.receipt(case.epoch, evidence).expect("the delivery was sent");
        Stage::Written
    } else {
        case.script.keep_leases(PROVE_WITHIN.get());
        Stage::Unproven
    };
    assert_eq!(case.end().0, stage);
    let restart = case.script.restart(case.agent);
    (case, restart)
}

#[test]
fn restart_waits_for_a_restarting_active_response() {
    for program in ["restart-wazuh0", "!restart-wazuh"] {
        for owner in [Some(Evidence::Written), None] {
            let (mut case, restart) = restarted_behind(program, owner);
            assert_eq!(case.script.offered(), []);
            assert_eq!(case.script.send(case.agent, case.epoch, restart), Err(Refusal::NotQueued));
            for (millis, offers) in [(10_000, 0), (60_000, 1)] {
                case.script.keep_leases(millis);
                case.script.keepalive(case.agent, case.epoch).expect("the session is open");
                assert_eq!(case.script.offered().len(), offers, "{program}");
            }
        }
    }
}

#[test]
fn restart_does_not_wait_for_other_active_responses() {
    let (case, restart) = restarted_behind("!firewall-drop", Some(Evidence::Written));
    assert_eq!(case.script.offered().iter().map(|dispatch| dispatch.command).collect::<Vec<_>>(), [restart]);
}

#[test]
fn restart_by_active_response_confirms_no_later_restart() {
    let (mut case, restart) = restarted_behind("restart-wazuh0", Some(Evidence::Written));
    _ = case.script.send(case.agent, case.epoch, restart);
    case.script.close(case.agent, case.epoch, CloseCause::Shutdown).expect("the session is open");
    case.script.connect(case.agent, 2);
    assert_eq!(case.script.delivery(restart, case.agent).stage, Stage::Queued);
}
