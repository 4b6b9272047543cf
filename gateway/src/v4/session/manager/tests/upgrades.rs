//! Tests of upgrades: first the package is transferred, then the installation is ordered once.

use muster_control::{PackageFile, Shared, Upgrade};
use muster_wazuh::v4::ToAgent;

use super::*;
use crate::v4::session::package_transfer::{Transfer, TransferResult};

fn upgrade(story: &mut Story, agent: AgentId) -> CommandId {
    story.keepalive(agent, Some("Wazuh v4.14.7"));
    story.settle();
    let file = PackageFile { name: ShortText::truncated("a.wpk"), installer: None };
    let issue = IssueCommand::new(CommandKind::Upgrade, Selector::All, None, Millis::from_secs(600));
    let issue = IssueCommand { upgrade: Some(Shared::new(Upgrade::File(file))), ..issue };
    match story.apply(Change::IssueCommand(issue)) {
        Outcome::Issued(issued) => issued.command,
        other => panic!("{other:?}"),
    }
}

fn transfer(story: &mut Story) -> Option<Transfer> {
    let transfer = story.manager.next_transfer(&story.control);
    story.settle();
    transfer
}

#[test]
fn an_agent_is_told_to_install_a_package_once_it_has_all_of_it() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let command = upgrade(&mut story, agent);
    let begun = transfer(&mut story).unwrap();
    assert_eq!(story.delivery(agent, command).reason, Some(Reason::PackageOnItsWay));
    assert!(transfer(&mut story).is_none() && sent(&sink).is_empty());
    story.manager.jumped(&story.control);
    assert!(transfer(&mut story).is_none(), "the transfer is in progress");
    story.manager.transferred(&begun.dispatch, TransferResult::Whole);
    story.settle();
    let [payload] = &sent(&sink)[..] else { panic!("{:?}", sent(&sink)) };
    let ToAgent::Request { component: "upgrade", command: body, .. } = ToAgent::decode(payload.as_bytes()) else {
        panic!("{payload}");
    };
    let body: serde_json::Value = serde_json::from_slice(body).unwrap();
    assert_eq!(body["parameters"], serde_json::json!({ "file": "a.wpk", "installer": "upgrade.sh" }));
    assert_eq!(story.stage(agent, command), Stage::Sent);
}

#[test]
fn a_package_that_does_not_get_there_ends_the_upgrade_and_says_why() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let command = upgrade(&mut story, agent);
    let begun = transfer(&mut story).unwrap();
    story.manager.transferred(&begun.dispatch, TransferResult::Failed(ShortText::truncated("no such file")));
    story.settle();
    assert_eq!((story.stage(agent, command), sent(&sink).len()), (Stage::Failed, 0));
}

#[test]
fn an_agent_that_has_changed_since_is_not_upgraded() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = upgrade(&mut story, agent);
    story.keepalive(agent, Some("Wazuh v2.1.1"));
    story.manager.end_interval();
    story.settle();
    assert!(transfer(&mut story).is_none());
    assert_eq!(story.stage(agent, command), Stage::Failed);
}

#[test]
fn an_agent_that_comes_back_is_sent_the_package_anew() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = upgrade(&mut story, agent);
    let begun = transfer(&mut story).unwrap();
    let sink = story.connect(agent);
    story.settle();
    assert!(transfer(&mut story).is_none(), "the first transfer is still running");
    story.manager.transferred(&begun.dispatch, TransferResult::Failed(ShortText::truncated("no answer")));
    let again = transfer(&mut story).unwrap();
    assert!(again.dispatch.epoch > begun.dispatch.epoch);
    story.manager.transferred(&again.dispatch, TransferResult::Whole);
    story.settle();
    assert_eq!((story.stage(agent, command), sent(&sink).len()), (Stage::Sent, 1));
}

#[test]
fn what_an_agent_says_of_its_upgrade_is_told_and_it_hears_that() {
    let mut story = Story::new();
    let (agent, _) = story.connected();
    let command = upgrade(&mut story, agent);
    let begun = transfer(&mut story).unwrap();
    story.manager.transferred(&begun.dispatch, TransferResult::Whole);
    story.settle();
    let sink = story.connect(agent);
    story.settle();
    story.say(agent, SessionMessage::Upgraded(Ok(())));
    story.settle();
    assert_eq!(story.proof(agent, command), Some(Reason::Upgraded));
    assert!(matches!(&sent(&sink)[..], [message] if message.contains("clear_upgrade_result")), "{:?}", sent(&sink));
}
