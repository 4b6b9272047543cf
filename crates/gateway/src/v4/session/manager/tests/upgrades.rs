//! Tests of upgrades: first the package is transferred, then the installation is ordered once.

use muster_control::{PackageFile, Shared, Upgrade};
use muster_wazuh::v4::ToAgent;

use super::*;
use crate::v4::session::package_transfer::{Transfer, TransferResult};

fn upgrade(scenario: &mut Scenario, agent: AgentId) -> CommandId {
    scenario.keepalive(agent, Some("Wazuh v4.14.7"));
    scenario.settle();
    let file = PackageFile { name: ShortText::truncated("a.wpk"), installer: None };
    let issue = IssueCommand::new(CommandKind::Upgrade, Selector::All, None, Millis::from_secs(600));
    let issue = IssueCommand { upgrade: Some(Shared::new(Upgrade::File(file))), ..issue };
    match scenario.apply(Change::IssueCommand(issue)) {
        Outcome::Issued(issued) => issued.command,
        other => panic!("{other:?}"),
    }
}

fn transfer(scenario: &mut Scenario) -> Option<Transfer> {
    let transfer = scenario.manager.next_transfer(&scenario.control);
    scenario.settle();
    transfer
}

#[test]
fn install_is_requested_after_the_whole_transfer() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let command = upgrade(&mut scenario, agent);
    let begun = transfer(&mut scenario).unwrap();
    assert_eq!(scenario.delivery(agent, command).reason, Some(Reason::TransferringPackage));
    assert!(transfer(&mut scenario).is_none() && sent(&sink).is_empty());
    scenario.manager.jumped(&scenario.control);
    assert!(transfer(&mut scenario).is_none(), "the transfer is in progress");
    scenario.manager.transferred(&begun.dispatch, TransferResult::Whole);
    scenario.settle();
    let [payload] = &sent(&sink)[..] else { panic!("{:?}", sent(&sink)) };
    let ToAgent::Request { component: "upgrade", command: body, .. } = ToAgent::decode(payload.as_bytes()) else {
        panic!("{payload}");
    };
    let body: serde_json::Value = serde_json::from_slice(body).unwrap();
    assert_eq!(body["parameters"], serde_json::json!({ "file": "a.wpk", "installer": "upgrade.sh" }));
    assert_eq!(scenario.stage(agent, command), Stage::Sent);
}

#[test]
fn failed_transfer_ends_the_upgrade_with_its_reason() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let command = upgrade(&mut scenario, agent);
    let begun = transfer(&mut scenario).unwrap();
    scenario.manager.transferred(&begun.dispatch, TransferResult::Failed(ShortText::truncated("no such file")));
    scenario.settle();
    assert_eq!((scenario.stage(agent, command), sent(&sink).len()), (Stage::Failed, 0));
}

#[test]
fn agent_that_is_no_longer_eligible_is_not_upgraded() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = upgrade(&mut scenario, agent);
    scenario.keepalive(agent, Some("Wazuh v2.1.1"));
    scenario.end_interval();
    scenario.settle();
    assert!(transfer(&mut scenario).is_none());
    assert_eq!(scenario.stage(agent, command), Stage::Failed);
}

#[test]
fn transfer_restarts_after_a_reconnect() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = upgrade(&mut scenario, agent);
    let begun = transfer(&mut scenario).unwrap();
    let sink = scenario.connect(agent);
    scenario.settle();
    assert!(transfer(&mut scenario).is_none(), "the first transfer is still running");
    scenario.manager.transferred(&begun.dispatch, TransferResult::Failed(ShortText::truncated("no answer")));
    let again = transfer(&mut scenario).unwrap();
    assert!(again.dispatch.epoch > begun.dispatch.epoch);
    scenario.manager.transferred(&again.dispatch, TransferResult::Whole);
    scenario.settle();
    assert_eq!((scenario.stage(agent, command), sent(&sink).len()), (Stage::Sent, 1));
}

#[test]
fn upgrade_result_is_reported_and_acknowledged() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let command = upgrade(&mut scenario, agent);
    let begun = transfer(&mut scenario).unwrap();
    scenario.manager.transferred(&begun.dispatch, TransferResult::Whole);
    scenario.settle();
    let sink = scenario.connect(agent);
    scenario.settle();
    scenario.say(agent, SessionMessage::Upgraded(Ok(())));
    scenario.settle();
    assert_eq!(scenario.proof(agent, command), Some(Reason::Upgraded));
    assert!(matches!(&sent(&sink)[..], [message] if message.contains("clear_upgrade_result")), "{:?}", sent(&sink));
}
