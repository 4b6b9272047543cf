//! Tests of enrollments that continue a registration.

use super::*;
use crate::agent::{PerAgent, RETURN_WITHIN, key_hash};
use crate::base::{AgentSet, FeatureLevel, GroupName, ShortText};
use crate::enrollment::{EnrollAgents, EnrollmentOutcome, Force, RenameAgent};
use crate::group::{FileContent, FilePath, PutGroupFile};
use crate::log::Change;
use crate::session::{CloseCause, SessionOutcome};
use crate::testing::{Script, enrollment};

const PEER: &str = "10.0.0.5";

const HOUR: u64 = 3_600_000;

/// Returns the request of a gateway for an agent at this address. Requests with the same number have the same key.
fn request(name: &str, peer: &str, number: u8) -> EnrollAgent {
    EnrollAgent {
        key: format!("{number:02x}").repeat(32).parse().expect("a key"),
        registered_from: Some(ShortText::truncated(peer)),
        force: Force::enrollment_default(),
        ..enrollment(name)
    }
}

/// Adds the hash of the agent's present key to a request.
fn with_key_of(agent: &Agent, request: EnrollAgent) -> EnrollAgent {
    let hash = key_hash(&agent.id.to_string(), agent.own_name().as_str(), &agent.key.to_string());
    EnrollAgent { key_hash: Some(ShortText::truncated(&hash)), keeps_registration: Some(true), ..request }
}

fn enroll(script: &mut Script, request: EnrollAgent) -> EnrollmentOutcome {
    match script.apply(Change::EnrollAgents(EnrollAgents { enrollments: vec![request] })) {
        Outcome::Enrollments(mut results) => results.remove(0),
        other => panic!("{other:?}"),
    }
}

fn approve(script: &mut Script, agent: AgentId, valid_for: u64) {
    let (agents, valid_for) = (AgentSet::Only(vec![agent]), Millis::new(valid_for));
    let outcome = script.apply(Change::ApproveEnrollment(ApproveEnrollment { agents, valid_for, from: None }));
    assert_eq!(outcome, Outcome::Agents(PerAgent { done: vec![agent], ..PerAgent::default() }));
}

fn continued(agent: AgentId) -> EnrollmentOutcome {
    EnrollmentOutcome::Continued(Enrolled::new(agent, Vec::new()))
}

fn taken(agent: AgentId) -> EnrollmentOutcome {
    EnrollmentOutcome::Refused(Refusal::DuplicateName(agent))
}

/// Returns a script with the disconnected agent `agent-1`.
fn disconnected() -> (Script, AgentId) {
    let mut script = Script::new();
    script.lease = Millis::from_secs(365 * 86_400);
    script.node(1);
    let (agent, epoch) = script.connected(1);
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
    (script, agent)
}

#[test]
fn reenrollment_keeps_id_groups_and_history() {
    let mut script = Script::new();
    script.node(1);
    let (agent, epoch) = script.connected(1);
    let proven = with_key_of(&script.agent(agent), request("agent-1", PEER, 1));
    assert_eq!(enroll(&mut script, proven.clone()), taken(agent), "its key is in use");
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
    let unasked = EnrollAgent { keeps_registration: None, ..proven.clone() };
    assert_eq!(enroll(&mut script, unasked), taken(agent), "the agent has the right key");

    let before = script.agent(agent);
    assert_eq!(enroll(&mut script, proven.clone()), continued(agent));
    assert!(script.events.contains(&Event::KeyReplaced { agent }));
    let after = script.agent(agent);
    assert_eq!(after.key, proven.key);
    assert_eq!(
        (&after.groups, &after.history, after.registered_at),
        (&before.groups, &before.history, before.registered_at)
    );
}

#[test]
fn reenrollment_can_be_retried_with_the_previous_key() {
    let (mut script, agent) = disconnected();
    let original = script.agent(agent);
    for number in 1..4 {
        let again = with_key_of(&original, request("agent-1", PEER, number));
        assert_eq!(enroll(&mut script, again), continued(agent), "request {number}");
    }
    script.connect(agent, 1);
    assert!(!script.agent(agent).awaits_new_key(), "the agent has its new key");
    let epoch = script.agent(agent).epoch;
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
    let late = with_key_of(&original, request("agent-1", PEER, 4));
    assert_eq!(enroll(&mut script, late), taken(agent), "the former key proves nothing any more");
}

#[test]
fn a_startup_with_the_replaced_key_opens_no_session() {
    let (mut script, agent) = disconnected();
    let seen = script.control.index();
    let again = with_key_of(&script.agent(agent), request("agent-1", PEER, 1));
    assert_eq!(enroll(&mut script, again), continued(agent));
    let Change::OpenSessions(mut open) = script.open_under(agent, 1, 1) else { panic!("a session") };
    open.sessions[0].startup_at = Some(seen);
    let refused = Outcome::Sessions(vec![SessionOutcome::Refused(Refusal::StaleEpoch)]);
    assert_eq!(script.apply(Change::OpenSessions(open)), refused);
    assert!(matches!(script.open(agent, 1), SessionOutcome::Opened(_)));
}

#[test]
fn old_key_stays_refused_after_the_new_key_connects() {
    for (level, is_refused) in [(FeatureLevel::V0_6, false), (FeatureLevel::NEWEST, true)] {
        for is_reinserted in [false, true] {
            let mut script = Script::at_level(level);
            script.node(1);
            let agent = script.enroll();
            let late = script.open_under(agent, 1, 1);
            let again = with_key_of(&script.agent(agent), request("agent-1", PEER, 1));
            if is_reinserted {
                script.remove(agent);
                script.apply(Change::EnrollAgent(EnrollAgent { id: Some(agent), ..again }));
            } else {
                assert_eq!(enroll(&mut script, again), continued(agent));
            }
            let epoch = script.connect(agent, 1);
            script.control = script.control.restored();
            script.apply(late);
            assert_eq!(script.agent(agent).holds(epoch), is_refused, "level {level}");

            script.restart_node(1);
            let resumed = script.resume(agent, 1, script.agent(agent).epoch);
            assert!(matches!(resumed, SessionOutcome::Opened(_)), "{resumed:?}");
        }
    }
}

#[test]
fn approved_agent_keeps_its_id_until_the_approval_expires() {
    let (mut script, agent) = disconnected();
    script.pass(2 * HOUR);
    let mut unapproved = script.clone();
    approve(&mut script, agent, HOUR);
    let mut late = script.clone();
    assert_eq!(enroll(&mut script, request("agent-1", PEER, 1)), continued(agent));

    late.pass(HOUR);
    let replaced = |agent| EnrollmentOutcome::Enrolled(Enrolled::new(AgentId::new(2), vec![agent]));
    assert_eq!(enroll(&mut late, request("agent-1", PEER, 1)), replaced(agent));
    approve(&mut unapproved, agent, HOUR);
    approve(&mut unapproved, agent, 0);
    assert_eq!(enroll(&mut unapproved, request("agent-1", PEER, 1)), replaced(agent), "the approval was withdrawn");
}

#[test]
fn an_approval_is_used_by_one_machine_until_it_connects() {
    let (mut script, agent) = disconnected();
    script.pass(2 * HOUR);
    approve(&mut script, agent, HOUR);
    assert_eq!(enroll(&mut script, request("agent-1", PEER, 1)), continued(agent));
    assert_eq!(enroll(&mut script, request("agent-1", "10.0.0.6", 2)), taken(agent), "another machine");
    assert_eq!(enroll(&mut script, request("agent-1", PEER, 3)), continued(agent), "the response was lost");
    let epoch = script.connect(agent, 1);
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
    assert_eq!(enroll(&mut script, request("agent-1", PEER, 4)), taken(agent), "the approval is used up");
}

#[test]
fn network_approval_is_reserved_and_audited_on_use() {
    let (mut script, agent) = disconnected();
    script.pass(2 * HOUR);
    let (agents, valid_for) = (AgentSet::Only(vec![agent]), Millis::new(HOUR));
    let from = Some("10.0.0.0/24".parse().expect("a network"));
    script.apply(Change::ApproveEnrollment(ApproveEnrollment { agents, valid_for, from }));
    let mut late = script.clone();
    let elsewhere = || request("agent-1", "10.0.1.5", 1);
    assert_eq!(enroll(&mut script, elsewhere()), taken(agent), "it does not replace the agent either");
    for number in 2..4 {
        assert_eq!(enroll(&mut script, request("agent-1", PEER, number)), continued(agent), "request {number}");
    }
    let records = script.control.audit_log();
    let [record] = records[..] else { panic!("one record for one machine: {records:?}") };
    let summary = [record.user.as_str(), record.change.as_str(), record.target.as_str()];
    assert_eq!(summary, ["enrollment@agent-1", "reenroll_agent", "001 from 10.0.0.5"]);

    late.pass(HOUR);
    let replaced = Enrolled::new(AgentId::new(2), vec![agent]);
    assert_eq!(enroll(&mut late, elsewhere()), EnrollmentOutcome::Enrolled(replaced), "the approval has ended");
}

#[test]
fn approval_gives_no_secrets_to_a_stranger() {
    let (mut script, agent) = disconnected();
    script.control.agents.update(agent, |agent| agent.registered_from = Some(ShortText::truncated(PEER)));
    approve(&mut script, agent, HOUR);
    let anonymous = |peer: &str| EnrollAgent { is_anonymous: Some(true), ..request("agent-1", peer, 1) };
    assert_eq!(enroll(&mut script.clone(), anonymous("10.9.9.9")), continued(agent), "its groups have no secrets");

    let (group, path) = (GroupName::default_group(), FilePath::agent_conf());
    let content = FileContent::new("<agent_config><secret_key>abc</secret_key></agent_config>".as_bytes());
    assert_eq!(script.apply(Change::PutGroupFile(PutGroupFile { group, path, content, keep: false })), Outcome::Done);
    assert_eq!(enroll(&mut script, anonymous("10.9.9.9")), taken(agent));
    assert_eq!(enroll(&mut script.clone(), request("agent-1", "10.9.9.9", 1)), continued(agent), "it has the password");
    assert_eq!(enroll(&mut script, anonymous(PEER)), continued(agent));
}

#[test]
fn approval_does_not_replace_a_connected_agent() {
    let mut script = Script::new();
    script.node(1);
    let (agent, epoch) = script.connected(1);
    approve(&mut script, agent, HOUR);
    assert_eq!(enroll(&mut script, request("agent-1", PEER, 1)), taken(agent));
    script.keep_leases(IN_USE_FOR.get());
    assert_eq!(enroll(&mut script, request("agent-1", PEER, 1)), continued(agent));
    let (node, cause) = (crate::testing::node(1), EndCause::AgentRemoved);
    assert!(script.events.contains(&Event::SessionEnded { agent, node, epoch, cause }));
    assert_eq!(script.keepalive(agent, epoch), Err(Refusal::StaleEpoch));
}

#[test]
fn approval_does_not_replace_an_agent_in_failover() {
    let mut script = Script::new();
    script.node(1);
    let (agent, _) = script.connected(1);
    approve(&mut script, agent, HOUR);
    script.restart_node(1);
    script.keep_leases(RETURN_WITHIN.get() - 1);
    assert_eq!(enroll(&mut script, request("agent-1", PEER, 1)), taken(agent));
    script.keep_leases(1);
    assert_eq!(enroll(&mut script, request("agent-1", PEER, 1)), continued(agent), "it did not return");
}

#[test]
fn approval_requires_the_agent_delete_permission() {
    let mut script = Script::initialized();
    let [agent, other] = [script.enroll(), script.enroll()];
    script.user_with("remover", &[("allow", &["agent:delete"], &["agent:id:*"])]);
    script
        .user_with("ops", &[("allow", &["agent:create"], &["*:*:*"]), ("allow", &["agent:delete"], &["agent:id:001"])]);
    let change = || {
        let (agents, valid_for) = (AgentSet::Only(vec![agent, other]), Millis::new(HOUR));
        Change::ApproveEnrollment(ApproveEnrollment { agents, valid_for, from: None })
    };
    assert_eq!(script.apply_by("remover", change()), Outcome::Refused(Refusal::Denied(Action::AgentCreate)));
    let Outcome::Agents(result) = script.apply_by("ops", change()) else { panic!("a result for each agent") };
    assert_eq!((result.done, result.refused[0].agent), (vec![agent], other));
}

#[test]
fn previous_name_of_an_offline_renamed_agent_is_free() {
    let mut script = Script::new();
    script.lease = Millis::from_secs(365 * 86_400);
    script.node(1);
    let (agent, epoch) = script.connected(1);
    let name = "shop".parse().expect("an agent name");
    assert_eq!(script.apply(Change::RenameAgent(RenameAgent { agent, name })), Outcome::Done);
    assert_eq!(enroll(&mut script, request("agent-1", PEER, 1)), taken(agent), "the machine is connected");
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");

    let proven = with_key_of(&script.agent(agent), request("agent-1", PEER, 1));
    let unasked = EnrollAgent { keeps_registration: None, ..proven.clone() };
    assert_eq!(enroll(&mut script, unasked), taken(agent), "the agent is not registered twice");
    let mut other = script.clone();
    assert_eq!(enroll(&mut script, proven), continued(agent));
    let record = script.agent(agent);
    assert_eq!((record.name.as_str(), record.own_name().as_str()), ("shop", "agent-1"));

    let new = EnrollmentOutcome::Enrolled(Enrolled::new(AgentId::new(2), Vec::new()));
    assert_eq!(enroll(&mut other, request("agent-1", PEER, 1)), new, "another machine gets the name");
    assert_eq!(other.agent(agent).name.as_str(), "shop");
}

#[test]
fn requested_groups_apply_only_to_an_agent_without_groups() {
    let mut script = Script::new();
    let [web, db] = ["web", "db"].map(|name| name.parse::<GroupName>().expect("a group name"));
    script.apply(Change::CreateGroup(web.clone()));
    script.apply(Change::CreateGroup(db.clone()));
    let prepared = EnrollAgent { groups: vec![web.clone()], ..enrollment("prepared") };
    for (change, groups) in [(prepared, &web), (enrollment("plain"), &db)] {
        let name = change.name.clone();
        let Outcome::Enrolled(enrolled) = script.apply(Change::EnrollAgent(change)) else { panic!("refused") };
        approve(&mut script, enrolled.agent, HOUR);
        let with_groups = EnrollAgent { groups: vec![db.clone(), db.clone()], ..request(name.as_str(), PEER, 1) };
        assert_eq!(enroll(&mut script, with_groups), continued(enrolled.agent));
        assert!(script.agent(enrolled.agent).groups.iter().eq([groups]), "{name}");
    }
}

#[test]
fn address_of_another_agent_is_not_reassigned() {
    let (mut script, agent) = disconnected();
    let at = |name: &str| EnrollAgent { address: PEER.parse().expect("an address"), ..request(name, PEER, 1) };
    let Outcome::Enrolled(other) = script.apply(Change::EnrollAgent(at("other"))) else { panic!("refused") };
    approve(&mut script, agent, 3 * HOUR);
    let refused = EnrollmentOutcome::Refused(Refusal::DuplicateAddress(other.agent));
    let from_elsewhere = EnrollAgent { registered_from: Some(ShortText::truncated("10.0.0.6")), ..at("agent-1") };
    assert_eq!(enroll(&mut script, from_elsewhere.clone()), refused);
    script.pass(HOUR);
    let replaced = EnrollmentOutcome::Continued(Enrolled::new(agent, vec![other.agent]));
    assert_eq!(enroll(&mut script, from_elsewhere), replaced);
}
