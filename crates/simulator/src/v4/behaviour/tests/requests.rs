//! Tests of requests over both transports (`docs/internals/agent-protocol.md`, section 4.6).

use std::time::Duration;

use muster_wazuh::v4::{AgentState, RequestNumber, ToAgent};

use super::virtual_servers::{Harness, Server, config};
use crate::{AgentConfig, Count, InjectedFaults, OperatorAction, Transport};

fn number(word: &str) -> RequestNumber<'_> {
    RequestNumber::new(word).unwrap()
}

fn udp() -> Harness {
    let mut harness = Harness::new(AgentConfig { transport: Transport::Udp, ..config("4.14", 1) });
    harness.pass(Duration::from_secs(6));
    harness.sent_texts();
    harness
}

fn replies(harness: &mut Harness) -> Vec<String> {
    harness.sent_texts().iter().filter_map(|text| text.strip_prefix("#!-req ")).map(str::to_owned).collect()
}

#[test]
fn udp_request_is_acked_and_its_reply_sent_four_times() {
    let mut harness = udp();
    harness.deliver(&ToAgent::restart(number("a1")));
    assert_eq!(replies(&mut harness), ["a1 ack", "a1 ok "]);
    // Use another request, because a restart would end the process.
    harness = udp();
    harness.deliver(&ToAgent::Request { number: number("a1"), component: "com", command: b"fly" });
    harness.pass(Duration::from_secs(10));
    let reported = replies(&mut harness);
    assert_eq!(reported[0], "a1 ack");
    assert_eq!(reported[1..], ["a1 err Unrecognized command"; 4]);
}

#[test]
fn udp_requests_wait_until_the_last_reply_is_acked() {
    let mut harness = udp();
    for word in ["a1", "a2"] {
        harness.deliver(&ToAgent::Request { number: number(word), component: "com", command: b"fly" });
    }
    assert_eq!(replies(&mut harness), ["a1 ack", "a1 err Unrecognized command", "a2 ack"]);
    harness.deliver(&ToAgent::RequestAck(number("a1")));
    assert_eq!(replies(&mut harness), ["a2 err Unrecognized command"]);
}

#[test]
fn udp_request_is_deduplicated_only_while_pending() {
    let mut harness = udp();
    for _ in 0..3 {
        harness.deliver(&ToAgent::restart(number("a1")));
    }
    assert_eq!((harness.count(Count::RestartsReceived), harness.count(Count::RequestsRepeated)), (1, 2));
    harness.deliver(&ToAgent::RequestAck(number("a1")));
    harness.deliver(&ToAgent::restart(number("a1")));
    assert_eq!((harness.count(Count::RestartsReceived), harness.count(Count::RestartsDoubled)), (2, 1));
    harness.pass(Duration::from_secs(60));
    assert_eq!(harness.count(Count::RestartsDone), 2);
}

#[test]
fn process_counts_its_messages_of_every_kind() {
    let messages_sent = |harness: &mut Harness, word: &str| {
        harness.deliver(&ToAgent::state_query(number(word)));
        harness.deliver(&ToAgent::RequestAck(number(word)));
        let reply = replies(harness).pop().unwrap();
        AgentState::from_reply(reply.split_once(' ').unwrap().1.as_bytes()).unwrap().msg_sent
    };
    let mut harness = udp();
    // The startup, "Agent started", and the ack of this request.
    assert_eq!(messages_sent(&mut harness, "q1"), 3);
    harness.perform(OperatorAction::MoveTo(0));
    // The first reply, another startup and another ack.
    assert_eq!(messages_sent(&mut harness, "q2"), 6);
    harness.perform(OperatorAction::Restart);
    harness.pass(Duration::from_secs(6));
    assert_eq!(messages_sent(&mut harness, "q3"), 3);
}

#[test]
fn late_reply_uses_the_current_connection() {
    let late = InjectedFaults { answer_after: Duration::from_secs(3), ..InjectedFaults::default() };
    let mut harness = Harness::with_faults(config("4.14", 2), late);
    harness.pass(Duration::from_secs(6));
    harness.deliver(&ToAgent::state_query(number("q1")));
    harness.perform(OperatorAction::MoveTo(1));
    harness.sent_texts();
    harness.pass(Duration::from_millis(2_999));
    assert!(replies(&mut harness).is_empty());
    harness.pass(Duration::from_millis(1));
    assert!(replies(&mut harness)[0].starts_with("q1 {"));
    assert_eq!(harness.count(Count::LateAnswers), 1);
}

#[test]
fn request_is_answered_without_a_connection() {
    let late = InjectedFaults { answer_after: Duration::from_secs(1), ..InjectedFaults::default() };
    let mut harness = Harness::with_faults(config("4.14", 1), late);
    harness.pass(Duration::from_secs(6));
    harness.deliver(&ToAgent::state_query(number("q1")));
    harness.servers[0] = Server::Refuses;
    harness.cut();
    harness.pass(Duration::from_secs(1));
    assert_eq!(harness.count(Count::LateAnswers), 1);
}

#[test]
fn agent_that_never_replies_executes_no_request() {
    let mute = InjectedFaults { never_answers: true, ..InjectedFaults::default() };
    let mut harness = Harness::with_faults(config("4.14", 1), mute);
    harness.pass(Duration::from_secs(6));
    harness.deliver(&ToAgent::restart(number("a1")));
    harness.pass(Duration::from_secs(60));
    assert!(replies(&mut harness).is_empty());
    assert_eq!((harness.count(Count::RestartsReceived), harness.count(Count::RestartsDone)), (1, 0));
}

#[test]
fn with_active_response_disabled_only_requests_restart() {
    let faults = InjectedFaults { active_response_disabled: true, ..InjectedFaults::default() };
    let mut harness = Harness::with_faults(AgentConfig { has_ar_conf: true, ..config("4.14", 1) }, faults);
    harness.pass(Duration::from_secs(6));
    harness.deliver(&ToAgent::EXECD_RESTART);
    harness.pass(Duration::from_secs(30));
    assert_eq!((harness.count(Count::RestartsDone), harness.count(Count::ResponsesIgnored)), (0, 1));
    let queued = ToAgent::Request { number: number("q1"), component: "com", command: b"getconfig active-response" };
    harness.sent_texts();
    harness.deliver(&queued);
    assert_eq!(replies(&mut harness), [r#"q1 ok  {"active-response":{"disabled":"yes"}}"#]);
    harness.deliver(&ToAgent::restart(number("a1")));
    harness.pass(Duration::from_secs(30));
    assert_eq!(harness.count(Count::RestartsDone), 1);
}
