//! Tests of active responses without the log: each is written at most once, and gets one result.

use muster_control::DirectResult;

use super::*;
use crate::v4::session::direct_response::DirectResponse;
use crate::v4::session::sink::SendPermit;

const LIFETIME: Duration = Duration::from_secs(30);

/// The result of a response, once it has one.
type Reported = Arc<Mutex<Vec<Option<DirectResult>>>>;

impl Scenario {
    fn respond_directly(&mut self, agent: AgentId, text: &'static str) -> Reported {
        let reported = Reported::default();
        let results = Arc::clone(&reported);
        let report = Box::new(move |result| results.lock().unwrap().push(result));
        let response = DirectResponse { agent, payload: text.into(), expires_at: self.now + LIFETIME, report };
        self.input_and_send(Input::Response(response));
        reported
    }

    fn input_and_send(&mut self, input: Input) {
        self.manager.input(input);
        self.manager.send_responses(self.now);
    }

    fn pass_and_send(&mut self, duration: Duration) {
        self.now += duration;
        self.sweep(self.now);
        self.manager.send_responses(self.now);
    }
}

fn last_permit(sink: &Recorder) -> SendPermit {
    sink.0.lock().unwrap().sent.last().unwrap().permit.unwrap()
}

fn results(reported: &Reported) -> Vec<Option<DirectResult>> {
    reported.lock().unwrap().clone()
}

#[test]
fn direct_response_needs_neither_session_nor_lease() {
    let mut scenario = Scenario::new();
    let (expired, expired_sink) = scenario.connected();
    scenario.pass(Millis::from_secs(60));
    let new = scenario.enroll();
    let new_sink = scenario.connect(new);
    for (agent, sink) in [(expired, expired_sink), (new, new_sink)] {
        assert_eq!(scenario.agent(agent).session, None);
        let first = scenario.respond_directly(agent, "first");
        scenario.respond_directly(agent, "second");
        assert_eq!((sent(&sink), results(&first)), (vec!["first".to_owned()], vec![]));
        scenario.input_and_send(Input::Written { agent, permit: last_permit(&sink) });
        assert_eq!(sent(&sink), ["first", "second"]);
        assert_eq!(results(&first), [Some(DirectResult::Written)]);
    }
}

#[test]
fn only_an_unwritten_response_is_left_to_the_log() {
    let mut scenario = Scenario::new();
    let absent = scenario.enroll();
    assert_eq!(results(&scenario.respond_directly(absent, "absent")), [None]);

    let (agent, sink) = scenario.connected();
    let reported = scenario.respond_directly(agent, "unwritten");
    let (connection, unwritten) = (scenario.connections[&agent].0, vec![last_permit(&sink)]);
    scenario.input_and_send(Input::Disconnected { agent, connection, unwritten, is_lost: true });
    assert_eq!(results(&reported), [None]);
    assert_eq!(scenario.settle(), ["close_sessions"], "no receipt, because the log does not know the permit");
}

#[test]
fn response_on_a_broken_connection_is_not_sent_again() {
    let mut scenario = Scenario::new();
    let (agent, _) = scenario.connected();
    let reported = scenario.respond_directly(agent, "first");
    scenario.disconnect(agent);
    let sink = scenario.connect(agent);
    scenario.respond_directly(agent, "second");
    scenario.pass_and_send(LIFETIME);
    assert_eq!(sent(&sink), ["second"]);
    assert_eq!(results(&reported), [Some(DirectResult::Unproven)]);
}

#[test]
fn direct_response_overtakes_a_download_but_not_a_reload() {
    let mut scenario = Scenario::new();
    scenario.put("<agent_config/>");
    let (agent, sink) = scenario.connected();
    scenario.report_checksum(agent, "x");
    scenario.respond_directly(agent, "in the download");
    assert_eq!(sent(&sink), ["in the download"]);
    scenario.input_and_send(Input::Written { agent, permit: last_permit(&sink) });
    scenario.pushed(agent);
    scenario.respond_directly(agent, "after the reload");
    assert_eq!(sent(&sink).len(), 1);
    scenario.pass_and_send(settings().push_settle);
    assert_eq!(sent(&sink), ["in the download", "after the reload"]);
}
