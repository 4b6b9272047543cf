//! Tests of commands that agents do not answer: each is written once, and this is committed.

use muster_control::{ActiveResponse, Shared};

use super::*;
use crate::v4::session::sink::SendPermit;

impl Story {
    pub(super) fn respond(&mut self, agent: AgentId) -> CommandId {
        let command = "!firewall-drop".parse().unwrap();
        let arguments = ["-", "10.0.0.9"].map(ShortText::truncated).to_vec();
        let alert = Some(r#"{"data":{"a":1}}"#.parse().unwrap());
        let response = Some(Shared::new(ActiveResponse { command, arguments, alert }));
        let selector = Selector::Agents(vec![agent]);
        let issue = IssueCommand::new(CommandKind::ActiveResponse, selector, None, Millis::from_secs(600));
        match self.apply(Change::IssueCommand(IssueCommand { active_response: response, ..issue })) {
            Outcome::Issued(issued) if issued.targets == [agent] => issued.command,
            other => panic!("{other:?}"),
        }
    }
}

fn connected_with(version: &str) -> (Story, AgentId, Arc<Recorder>) {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    story.keepalive(agent, Some(version));
    story.settle();
    (story, agent, sink)
}

fn write(story: &mut Story, agent: AgentId, command: CommandId) {
    let permit = SendPermit { command, epoch: story.agent(agent).epoch, attempt: 1 };
    story.manager.input(Input::Written { agent, permit });
}

#[test]
fn an_active_response_is_told_in_the_words_of_the_agents_version() {
    for (version, expected) in [
        (
            "Wazuh v4.14.7",
            r##"#!-execd {"version":1,"origin":{"module":"framework"},"command":"!firewall-drop","parameters":{"extra_args":["-","10.0.0.9"],"alert":{"data":{"a":1}}}}"##,
        ),
        ("Wazuh v4.1.5", "#!-execd !firewall-drop - 10.0.0.9 (from_the_server) (no_rule_id)"),
    ] {
        let (mut story, agent, sink) = connected_with(version);
        let command = story.respond(agent);
        assert!(sent(&sink).is_empty(), "the send permit is requested, but not committed");
        story.settle();
        assert_eq!(sent(&sink), [expected]);
        assert_eq!(story.stage(agent, command), Stage::Sent);
        write(&mut story, agent, command);
        story.settle();
        assert_eq!(story.stage(agent, command), Stage::Written);
    }
}

#[test]
fn what_was_written_is_stated_although_the_agent_is_gone() {
    let (mut story, agent, _) = connected_with("Wazuh v4.14.7");
    let command = story.respond(agent);
    story.settle();
    write(&mut story, agent, command);
    story.open_elsewhere(agent);
    story.settle();
    assert_eq!(story.stage(agent, command), Stage::Written);
}

#[test]
fn an_active_response_is_not_written_again_whatever_is_looked_up() {
    let (mut story, agent, sink) = connected_with("Wazuh v4.14.7");
    let command = story.respond(agent);
    story.settle();
    story.manager.jumped(&story.control);
    story.connect(agent);
    story.settle();
    story.manager.jumped(&story.control);
    story.settle();
    assert_eq!((sent(&sink).len(), story.stage(agent, command)), (1, Stage::Sent));
}
