//! Tests of the enrollment of agents of Wazuh 5.x.

use super::*;
use crate::agent::ReenrollmentSecret;
use crate::base::{AgentSet, EnrollmentTokenRefusal, Millis, ShortText};
use crate::enrollment::{
    ApproveEnrollment, Enrolled, EnrollmentTokenChange, EnrollmentTokenSecret, Force, NewEnrollmentToken,
};
use crate::log::Change;
use crate::session::PollKind;
use crate::testing::{Script, enrollment};

fn script() -> Script {
    let mut script = Script::new();
    script.node(1);
    script
}

fn secret(number: u8) -> ReenrollmentSecret {
    ReenrollmentSecret::new([number; 32])
}

/// Returns a request that arrives now. Requests with the same number have the same key and secret.
fn request(script: &Script, name: &str, credential: EnrollmentCredential, number: u8) -> EnrollHttpsAgent {
    let enroll = EnrollAgent {
        key: format!("{number:02x}").repeat(32).parse().expect("a key"),
        registered_from: Some(ShortText::truncated("10.0.0.5")),
        force: Force::never(),
        requested_at: Some(script.control.index()),
        ..enrollment(name)
    };
    EnrollHttpsAgent { enroll, secret: secret(number), credential }
}

fn apply(script: &mut Script, request: EnrollHttpsAgent) -> EnrollmentOutcome {
    match script.apply(Change::EnrollHttpsAgent(request)) {
        Outcome::Enrollments(mut results) => results.remove(0),
        other => panic!("{other:?}"),
    }
}

fn enrolled(agent: u32) -> EnrollmentOutcome {
    EnrollmentOutcome::Enrolled(Enrolled::new(AgentId::new(agent), Vec::new()))
}

fn continued(agent: u32) -> EnrollmentOutcome {
    EnrollmentOutcome::Continued(Enrolled::new(AgentId::new(agent), Vec::new()))
}

fn secrets(script: &Script, agent: AgentId) -> Vec<ReenrollmentSecret> {
    script.agent(agent).secrets.as_ref().map(|secrets| secrets.iter().copied().collect()).unwrap_or_default()
}

#[test]
fn enrollment_can_be_retried_until_the_key_is_used() {
    let mut script = script();
    let agent = AgentId::new(1);
    for (number, expected) in [(1, enrolled(1)), (2, continued(1)), (3, continued(1))] {
        let request = request(&script, "web-01", EnrollmentCredential::Password, number);
        assert_eq!(apply(&mut script, request), expected);
        assert_eq!(script.agent(agent).key.to_string(), format!("{number:02x}").repeat(32));
        assert_eq!(secrets(&script, agent), [secret(number)]);
        script.pass(30_000);
    }
    let taken = EnrollmentOutcome::Refused(Refusal::DuplicateName(agent));
    let mut elsewhere = request(&script, "web-01", EnrollmentCredential::Password, 4);
    elsewhere.enroll.registered_from = Some(ShortText::truncated("10.0.0.6"));
    assert_eq!(apply(&mut script, elsewhere), taken, "another machine");
    script.pass(1_000);
    script.poll(agent, PollKind::Startup).expect("it is new");
    let again = request(&script, "web-01", EnrollmentCredential::Password, 5);
    assert_eq!(apply(&mut script, again), taken, "the agent has its key");
}

#[test]
fn second_machine_cannot_replace_a_registration() {
    let mut script = script();
    let agent = AgentId::new(1);
    let enroll_with_number = |script: &mut Script, number| {
        let mut request = request(script, "web-01", EnrollmentCredential::Password, number);
        request.enroll.force = Force::enrollment_default();
        apply(script, request)
    };
    assert_eq!(enroll_with_number(&mut script, 1), enrolled(1));
    script.pass(20_000); // the first machine waits before it uses its key
    let taken = EnrollmentOutcome::Refused(Refusal::DuplicateName(agent));
    assert_eq!(enroll_with_number(&mut script, 2), taken);
    script.poll(agent, PollKind::Startup).expect("it is new");
    script.pass(60_000);
    assert_eq!(enroll_with_number(&mut script, 2), taken);
    assert_eq!(script.agent(agent).key.to_string(), "01".repeat(32));
}

#[test]
fn second_machine_cannot_use_a_pending_approval() {
    let mut script = script();
    let agent = script.enroll();
    let (agents, valid_for) = (AgentSet::Only(vec![agent]), Millis::from_secs(3_600));
    script.apply(Change::ApproveEnrollment(ApproveEnrollment { agents, valid_for, from: None }));
    let taken = EnrollmentOutcome::Refused(Refusal::DuplicateName(agent));
    for (number, expected) in [(1, continued(1)), (2, taken), (3, continued(1))] {
        let request = request(&script, "agent-1", EnrollmentCredential::Password, number);
        assert_eq!(apply(&mut script, request), expected, "request {number}");
        script.pass(15_000);
    }
}

#[test]
fn late_enrollment_does_not_replace_a_newer_key() {
    let mut script = script();
    let late = request(&script, "web-01", EnrollmentCredential::Password, 1);
    let second = request(&script, "web-01", EnrollmentCredential::Password, 2);
    assert_eq!(apply(&mut script, second), enrolled(1));
    assert_eq!(apply(&mut script, late), EnrollmentOutcome::Refused(Refusal::DuplicateName(AgentId::new(1))));

    let credential = EnrollmentCredential::Secret(AgentId::new(1), Some(secret(2)));
    let late = request(&script, "web-01", credential, 3);
    let second = request(&script, "web-01", credential, 4);
    assert_eq!(apply(&mut script, second), continued(1));
    assert_eq!(apply(&mut script, late), EnrollmentOutcome::Refused(Refusal::StaleEpoch));
    assert_eq!(script.agent(AgentId::new(1)).key.to_string(), "04".repeat(32));
}

#[test]
fn trap_20_previous_secret_is_valid_until_the_new_key_is_used() {
    let mut script = script();
    let agent = AgentId::new(1);
    let first = request(&script, "web-01", EnrollmentCredential::Password, 1);
    assert_eq!(apply(&mut script, first), enrolled(1));
    script.pass(1_000);
    script.poll(agent, PollKind::Notify).expect("it is new");
    // The agent gets only response 3, and stops after it has stored the secret and before it has stored the key.
    for (number, proven) in [(2, 1), (3, 1), (4, 3), (5, 3)] {
        let credential = EnrollmentCredential::Secret(agent, Some(secret(proven)));
        let renewal = request(&script, "other", credential, number);
        assert_eq!(apply(&mut script, renewal), continued(1));
        assert_eq!(secrets(&script, agent), [secret(number), secret(proven)], "the agent may have got no response");
        assert_eq!(script.agent(agent).name.as_str(), "web-01");
    }
    script.pass(1_000);
    script.poll(agent, PollKind::Startup).expect("it is new");
    assert_eq!(secrets(&script, agent), [secret(5)]);
}

#[test]
fn only_an_agent_with_a_secret_can_replace_its_key_with_one() {
    let mut script = script();
    let agent = script.enroll();
    for (id, refusal) in [(agent, Refusal::StaleEpoch), (AgentId::new(77), Refusal::UnknownAgent)] {
        let renewal = request(&script, "web-01", EnrollmentCredential::Secret(id, None), 1);
        assert_eq!(apply(&mut script, renewal), EnrollmentOutcome::Refused(refusal));
    }
    assert_eq!(format!("{:?}", secret(7)), "[secret]");
}

#[test]
fn token_counts_enrolled_agents_and_not_requests() {
    let mut script = script();
    let known = script.enroll();
    let token = EnrollmentTokenId::new([5; 16]);
    let (secret, valid_for) = (EnrollmentTokenSecret::new([6; 16]), Millis::from_secs(3_600));
    let new = NewEnrollmentToken { id: token, secret, valid_for, max_uses: Some(1) };
    assert_eq!(script.apply(Change::EnrollmentToken(EnrollmentTokenChange::Create(new))), Outcome::Done);
    let credential = EnrollmentCredential::Token(token);
    let uses = |script: &Script| script.control.enrollment_token(token).map(|token| token.uses);

    let taken = request(&script, script.agent(known).name.as_str(), credential, 1);
    assert_eq!(apply(&mut script, taken), EnrollmentOutcome::Refused(Refusal::DuplicateName(known)));
    assert_eq!(uses(&script), Some(0));
    let delayed = request(&script, "web-01", credential, 7);
    for (number, expected) in [(2, enrolled(2)), (3, continued(2))] {
        let request = request(&script, "web-01", credential, number);
        assert_eq!(apply(&mut script, request), expected, "the first response was lost");
        assert_eq!(uses(&script), Some(1));
        script.pass(30_000);
    }
    let name_is_taken = EnrollmentOutcome::Refused(Refusal::DuplicateName(AgentId::new(2)));
    assert_eq!(apply(&mut script, delayed), name_is_taken, "the agent tries again");
    assert_eq!(uses(&script), Some(1));
    let refused = |refusal| EnrollmentOutcome::Refused(Refusal::EnrollmentToken(refusal));
    let other = request(&script, "web-02", credential, 4);
    assert_eq!(apply(&mut script, other), refused(EnrollmentTokenRefusal::UsedUp));
    script.pass(3_600_000);
    let late = request(&script, "web-01", credential, 5);
    assert_eq!(apply(&mut script, late), refused(EnrollmentTokenRefusal::Expired));
    let unknown = request(&script, "web-01", EnrollmentCredential::Token(EnrollmentTokenId::new([7; 16])), 6);
    assert_eq!(apply(&mut script, unknown), refused(EnrollmentTokenRefusal::Unknown));
}
