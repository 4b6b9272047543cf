//! Tests of requests over both transports (`docs/internals/agent-protocol.md`, section 4.6).

use std::time::Duration;

use muster_wazuh::v4::{RequestNumber, ToAgent};

use super::virtual_servers::{Stage, config};
use crate::{AgentConfig, Count, InjectedFaults, Order, Transport};

fn number(word: &str) -> RequestNumber<'_> {
    RequestNumber::new(word).unwrap()
}

fn udp() -> Stage {
    let mut stage = Stage::new(AgentConfig { transport: Transport::Udp, ..config("4.14", 1) });
    stage.pass(Duration::from_secs(6));
    stage.said();
    stage
}

fn answers(stage: &mut Stage) -> Vec<String> {
    stage.said().iter().filter_map(|text| text.strip_prefix("#!-req ")).map(str::to_owned).collect()
}

#[test]
fn over_udp_a_request_is_acked_and_its_answer_sent_four_times_in_all() {
    let mut stage = udp();
    stage.tell(&ToAgent::restart(number("a1")));
    assert_eq!(answers(&mut stage), ["a1 ack", "a1 ok "]);
    // Use another request, because a restart would end the process.
    stage = udp();
    stage.tell(&ToAgent::Request { number: number("a1"), component: "com", command: b"fly" });
    stage.pass(Duration::from_secs(10));
    let told = answers(&mut stage);
    assert_eq!(told[0], "a1 ack");
    assert_eq!(told[1..], ["a1 err Unrecognized command"; 4]);
}

#[test]
fn over_udp_no_other_request_is_served_until_the_answer_is_acked() {
    let mut stage = udp();
    for word in ["a1", "a2"] {
        stage.tell(&ToAgent::Request { number: number(word), component: "com", command: b"fly" });
    }
    assert_eq!(answers(&mut stage), ["a1 ack", "a1 err Unrecognized command", "a2 ack"]);
    stage.tell(&ToAgent::RequestAck(number("a1")));
    assert_eq!(answers(&mut stage), ["a2 err Unrecognized command"]);
}

#[test]
fn over_udp_a_number_is_carried_out_once_while_pending_and_again_afterwards() {
    let mut stage = udp();
    for _ in 0..3 {
        stage.tell(&ToAgent::restart(number("a1")));
    }
    assert_eq!((stage.count(Count::RestartsReceived), stage.count(Count::RequestsRepeated)), (1, 2));
    stage.tell(&ToAgent::RequestAck(number("a1")));
    stage.tell(&ToAgent::restart(number("a1")));
    assert_eq!((stage.count(Count::RestartsReceived), stage.count(Count::RestartsDoubled)), (2, 1));
    stage.pass(Duration::from_secs(60));
    assert_eq!(stage.count(Count::RestartsDone), 2);
}

#[test]
fn a_late_answer_goes_out_on_the_connection_of_its_time() {
    let late = InjectedFaults { answer_after: Duration::from_secs(3), ..InjectedFaults::default() };
    let mut stage = Stage::with_quirks(config("4.14", 2), late);
    stage.pass(Duration::from_secs(6));
    stage.tell(&ToAgent::state_query(number("q1")));
    stage.order(Order::MoveTo(1));
    stage.said();
    stage.pass(Duration::from_millis(2_999));
    assert!(answers(&mut stage).is_empty());
    stage.pass(Duration::from_millis(1));
    assert!(answers(&mut stage)[0].starts_with("q1 {"));
    assert_eq!(stage.count(Count::LateAnswers), 1);
}

#[test]
fn an_agent_that_never_answers_does_nothing_either() {
    let mute = InjectedFaults { never_answers: true, ..InjectedFaults::default() };
    let mut stage = Stage::with_quirks(config("4.14", 1), mute);
    stage.pass(Duration::from_secs(6));
    stage.tell(&ToAgent::restart(number("a1")));
    stage.pass(Duration::from_secs(60));
    assert!(answers(&mut stage).is_empty());
    assert_eq!((stage.count(Count::RestartsReceived), stage.count(Count::RestartsDone)), (1, 0));
}

#[test]
fn with_active_response_disabled_only_requests_restart() {
    let quirks = InjectedFaults { active_response_disabled: true, ..InjectedFaults::default() };
    let mut stage = Stage::with_quirks(AgentConfig { has_ar_conf: true, ..config("4.14", 1) }, quirks);
    stage.pass(Duration::from_secs(6));
    stage.tell(&ToAgent::EXECD_RESTART);
    stage.pass(Duration::from_secs(30));
    assert_eq!((stage.count(Count::RestartsDone), stage.count(Count::ResponsesIgnored)), (0, 1));
    let asked = ToAgent::Request { number: number("q1"), component: "com", command: b"getconfig active-response" };
    stage.said();
    stage.tell(&asked);
    assert_eq!(answers(&mut stage), [r#"q1 ok  {"active-response":{"disabled":"yes"}}"#]);
    stage.tell(&ToAgent::restart(number("a1")));
    stage.pass(Duration::from_secs(30));
    assert_eq!(stage.count(Count::RestartsDone), 1);
}
