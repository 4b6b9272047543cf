//! Tests of commands that agents do not answer: each is written once, and this is committed.

use muster_control::{ActiveResponse, Shared};

use super::*;
use crate::v4::session::sink::SendPermit;

impl Scenario {
    pub(super) fn respond(&mut self, agent: AgentId) -> CommandId {
        let command = "!firewall-drop".parse().unwrap();
        let arguments = ["-", "10.0.0.9"].map(|text| text.parse().unwrap()).to_vec();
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

fn connected_with(version: &str) -> (Scenario, AgentId, Arc<Recorder>) {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    scenario.keepalive(agent, Some(version));
    scenario.settle();
    (scenario, agent, sink)
}

fn write(scenario: &mut Scenario, agent: AgentId, command: CommandId) {
    let permit = SendPermit { command, epoch: scenario.agent(agent).epoch, attempt: 1 };
    scenario.manager.input(Input::Written { agent, permit });
}

#[test]
fn active_response_format_depends_on_the_agent_version() {
    for (version, expected) in [
        (
            "Wazuh v4.14.7",
            r##"#!-execd {"version":1,"origin":{"module":"framework"},"command":"!firewall-drop","parameters":{"extra_args":["-","10.0.0.9"],"alert":{"data":{"a":1}}}}"##,
        ),
        ("Wazuh v4.1.5", "#!-execd !firewall-drop - 10.0.0.9 (from_the_server) (no_rule_id)"),
    ] {
        let (mut scenario, agent, sink) = connected_with(version);
        let command = scenario.respond(agent);
        assert!(sent(&sink).is_empty(), "the send permit is requested, but not committed");
        scenario.settle();
        assert_eq!(sent(&sink), [expected]);
        assert_eq!(scenario.stage(agent, command), Stage::Sent);
        write(&mut scenario, agent, command);
        scenario.settle();
        assert_eq!(scenario.stage(agent, command), Stage::Written);
    }
}

#[test]
fn write_is_reported_after_the_agent_disconnects() {
    let (mut scenario, agent, _) = connected_with("Wazuh v4.14.7");
    let command = scenario.respond(agent);
    scenario.settle();
    write(&mut scenario, agent, command);
    scenario.open_elsewhere(agent);
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Written);
}

#[test]
fn reconciliation_does_not_repeat_an_active_response() {
    let (mut scenario, agent, sink) = connected_with("Wazuh v4.14.7");
    let command = scenario.respond(agent);
    scenario.settle();
    scenario.manager.jumped(&scenario.control);
    scenario.connect(agent);
    scenario.settle();
    scenario.manager.jumped(&scenario.control);
    scenario.settle();
    assert_eq!((sent(&sink).len(), scenario.stage(agent, command)), (1, Stage::Sent));
}
