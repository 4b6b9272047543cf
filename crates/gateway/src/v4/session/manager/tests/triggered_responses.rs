//! Tests of active responses that rules triggered: each permit is used once, or returned.

use muster_control::{ActiveResponse, MessageFormat, Shared, TriggeredMessage as Message, TriggeredResponse, UserName};

use super::*;
use crate::v4::session::sink::SendPermit;

/// Returns an active response with one message for each of these agents.
pub(super) fn triggered(agents: &[AgentId]) -> Change {
    let message = |(number, agent): (usize, &AgentId)| Message {
        agent: Some(*agent),
        payload: format!("#!-execd {number}").into_bytes(),
    };
    let messages = agents.iter().enumerate().map(message).collect();
    let program = ActiveResponse { command: "drop0".parse().unwrap(), arguments: Vec::new(), alert: None };
    let daemon = UserName::of_analysis_daemon(&"node-2".parse().unwrap());
    let selector = Selector::Agents(agents.to_vec());
    Change::IssueCommand(IssueCommand {
        active_response: Some(Shared::new(program)),
        triggered: Some(Shared::new(TriggeredResponse { format: Some(MessageFormat::ExecdJson), messages })),
        ..IssueCommand::new(CommandKind::ActiveResponse, selector, Some(daemon), Millis::from_secs(30))
    })
}

impl Scenario {
    fn trigger(&mut self, agents: &[AgentId]) -> CommandId {
        let command = match self.apply(triggered(agents)) {
            Outcome::IssuedUnderKey(issued) => issued.command,
            other => panic!("{other:?}"),
        };
        self.manager.send_responses(self.now);
        command
    }

    fn write_response(&mut self, agent: AgentId, command: CommandId) {
        let permit = SendPermit { command, epoch: self.agent(agent).epoch, attempt: 1 };
        self.manager.input(Input::Written { agent, permit });
        self.manager.send_responses(self.now);
    }
}

/// Returns all messages that a connection received, in order.
fn all_sent(sink: &Recorder) -> Vec<String> {
    let recorded = sink.0.lock().unwrap();
    let payloads = recorded.sent.iter().flat_map(|sent| std::iter::once(&sent.payload).chain(&sent.following));
    payloads.map(|payload| String::from_utf8(payload.clone()).unwrap()).collect()
}

#[test]
fn triggered_responses_need_no_separate_permit_entry() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let first = scenario.trigger(&[agent, agent]);
    assert_eq!(all_sent(&sink), ["#!-execd 0", "#!-execd 1"]);
    let second = scenario.trigger(&[agent]);
    assert_eq!(all_sent(&sink).len(), 2, "the connection gets one command at a time");
    scenario.write_response(agent, first);
    assert_eq!(all_sent(&sink).len(), 3);
    scenario.write_response(agent, second);
    assert_eq!(scenario.settle(), ["receipts"]);
    assert_eq!([first, second].map(|command| scenario.stage(agent, command)), [Stage::Written; 2]);
}

#[test]
fn flood_of_triggered_responses_keeps_the_connection_open() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let commands: Vec<_> = (0..100).map(|_| scenario.trigger(&[agent])).collect();
    for command in commands {
        scenario.write_response(agent, command);
    }
    assert_eq!((all_sent(&sink).len(), is_closed(&sink)), (100, false));
}

#[test]
fn triggered_response_waits_for_the_next_connection() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    scenario.disconnect(agent);
    let command = scenario.trigger(&[agent]);
    scenario.settle();
    assert_eq!((scenario.stage(agent, command), scenario.proof(agent, command)), (Stage::Queued, None));
    let sink = scenario.connect(agent);
    scenario.settle();
    assert_eq!((all_sent(&sink), scenario.delivery(agent, command).attempts), (vec!["#!-execd 0".to_owned()], 2));
}

#[test]
fn reconciliation_does_not_repeat_a_triggered_response() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let applied = scenario.apply_unseen(triggered(&[agent]));
    scenario.manager.jumped(&scenario.control);
    scenario.manager.send_responses(scenario.now);
    scenario.manager.applied(&applied.events, &scenario.control);
    scenario.manager.jumped(&scenario.control);
    scenario.sweep(scenario.now);
    scenario.settle();
    assert_eq!(all_sent(&sink).len(), 1);
}

#[test]
fn a_triggered_response_that_expired_while_it_waited_is_not_sent() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let first = scenario.trigger(&[agent]);
    let late = scenario.trigger(&[agent]);
    scenario.pass_with_leases(30);
    scenario.write_response(agent, first);
    assert_eq!((all_sent(&sink).len(), scenario.stage(agent, late)), (1, Stage::Unproven));
}

#[test]
fn response_that_commits_after_an_outage_is_not_sent_late() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    scenario.manager.note_time(scenario.timestamp.plus(Millis::from_secs(30)));
    let command = scenario.trigger(&[agent]);
    scenario.pass_with_leases(30);
    scenario.settle();
    assert_eq!((all_sent(&sink).len(), scenario.stage(agent, command)), (0, Stage::Unproven));
}

#[test]
fn responses_of_the_log_overtake_a_download() {
    let mut scenario = Scenario::new();
    scenario.put("<agent_config/>");
    let (agent, sink) = scenario.connected();
    scenario.keepalive(agent, Some("Wazuh v4.14.7"));
    scenario.report_checksum(agent, "x");
    assert_eq!(sink.0.lock().unwrap().pushed, 1);
    scenario.trigger(&[agent]);
    assert_eq!(all_sent(&sink), ["#!-execd 0"]);
    let ordered = scenario.respond(agent);
    scenario.settle();
    assert_eq!((all_sent(&sink).len(), scenario.stage(agent, ordered)), (2, Stage::Sent));
}
