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
        triggered: Some(Shared::new(TriggeredResponse { form: Some(MessageFormat::ExecdJson), messages })),
        ..IssueCommand::new(CommandKind::ActiveResponse, selector, Some(daemon), Millis::from_secs(30))
    })
}

impl Story {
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
fn a_triggered_response_is_sent_by_the_entry_itself_and_the_next_once_it_is_written() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let first = story.trigger(&[agent, agent]);
    assert_eq!(all_sent(&sink), ["#!-execd 0", "#!-execd 1"]);
    let second = story.trigger(&[agent]);
    assert_eq!(all_sent(&sink).len(), 2, "the connection gets one command at a time");
    story.write_response(agent, first);
    assert_eq!(all_sent(&sink).len(), 3);
    story.write_response(agent, second);
    assert_eq!(story.settle(), ["receipts"]);
    assert_eq!([first, second].map(|command| story.stage(agent, command)), [Stage::Written; 2]);
}

#[test]
fn a_flood_of_triggered_responses_waits_for_its_connection_and_closes_it_not() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let commands: Vec<_> = (0..100).map(|_| story.trigger(&[agent])).collect();
    for command in commands {
        story.write_response(agent, command);
    }
    assert_eq!((all_sent(&sink).len(), is_closed(&sink)), (100, false));
}

#[test]
fn a_triggered_response_for_a_connection_that_is_gone_reaches_the_next_one() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    story.disconnect(agent);
    let command = story.trigger(&[agent]);
    story.settle();
    assert_eq!((story.stage(agent, command), story.proof(agent, command)), (Stage::Queued, None));
    let sink = story.connect(agent);
    story.settle();
    assert_eq!((all_sent(&sink), story.delivery(agent, command).attempts), (vec!["#!-execd 0".to_owned()], 2));
}

#[test]
fn a_triggered_response_is_not_sent_twice_whatever_is_looked_up() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let applied = story.apply_unseen(triggered(&[agent]));
    story.manager.jumped(&story.control);
    story.manager.send_responses(story.now);
    story.manager.applied(&applied.events, &story.control);
    story.manager.jumped(&story.control);
    story.sweep(story.now);
    story.settle();
    assert_eq!(all_sent(&sink).len(), 1);
}

#[test]
fn a_triggered_response_that_expired_while_it_waited_is_not_sent() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let first = story.trigger(&[agent]);
    let late = story.trigger(&[agent]);
    story.pass_with_leases(30);
    story.write_response(agent, first);
    assert_eq!((all_sent(&sink).len(), story.stage(agent, late)), (1, Stage::Unproven));
}
