//! Tests of the requests that precede a restart and only use message numbers.

use std::collections::BTreeSet;

use super::*;

fn connected_as(scenario: &mut Scenario, version: &str) -> (AgentId, Arc<Recorder>) {
    let (agent, sink) = scenario.connected();
    scenario.keepalive(agent, Some(version));
    scenario.end_interval();
    scenario.settle();
    (agent, sink)
}

/// Removes the only write from the recorder. Returns the number of its markers, and the request that follows them.
fn take_write(sink: &Recorder) -> (usize, String) {
    let [write] = &std::mem::take(&mut sink.0.lock().unwrap().sent)[..] else { panic!("expected one write") };
    let payloads = [&write.payload].into_iter().chain(&write.following);
    let mut texts = Vec::from_iter(payloads.map(|payload| String::from_utf8(payload.clone()).unwrap()));
    let last = texts.pop().unwrap();
    assert!(texts.iter().all(|text| text.starts_with("#!-req m") && text.ends_with(" agent getstate")), "{texts:?}");
    (BTreeSet::from_iter(texts).len(), last)
}

#[test]
fn only_known_versions_over_tcp_get_markers() {
    for (version, is_lossy, level, events, expected) in [
        ("Wazuh v4.4.0", false, FeatureLevel::NEWEST, 0, 4),
        ("Wazuh v4.14.7", false, FeatureLevel::NEWEST, 3, 7),
        ("Wazuh v4.14.7", false, FeatureLevel::NEWEST, 500, 8),
        ("Wazuh v4.3.11", false, FeatureLevel::NEWEST, 0, 0),
        ("Wazuh v4.14.13", false, FeatureLevel::NEWEST, 0, 0),
        ("Wazuh v4.14.7", true, FeatureLevel::NEWEST, 0, 0),
        ("Wazuh v4.14.7", false, FeatureLevel::V0_7, 0, 0),
    ] {
        let mut scenario = Scenario::at_level(level);
        let (agent, sink) = connected_as(&mut scenario, version);
        sink.0.lock().unwrap().is_lossy = is_lossy;
        (0..events).for_each(|_| scenario.manager.agents[&agent].last_seen.counts.count("event"));
        scenario.restart(agent);
        let (markers, request) = take_write(&sink);
        assert!(request.ends_with(" com restart"), "{request}");
        let permitted =
            scenario.control.delivery_queue(agent).and_then(|queue| queue.head()?.sent()).unwrap().markers();
        assert_eq!((markers, usize::from(permitted)), (expected, expected), "{version}, {is_lossy}, {level:?}");
    }
}

#[test]
fn young_process_sends_more_messages_before_its_restart() {
    for (version, has_sent_keepalive, is_young) in
        [("Wazuh v4.14.7", false, true), ("Wazuh v4.12.0", true, true), ("Wazuh v4.14.7", true, false)]
    {
        let mut scenario = Scenario::new();
        let (agent, sink) = connected_as(&mut scenario, version);
        scenario.answers_probes = false;
        let command = scenario.issue(CommandKind::Restart, agent);
        let answer = |scenario: &mut Scenario, messages_sent| {
            scenario.settle();
            let reply = state(scenario.control.index(), 100 + messages_sent, messages_sent);
            let process = reply.process.map(|process| ProcessAge { has_sent_keepalive, ..process });
            scenario.say(agent, SessionMessage::ProbeAnswered(StateReply { process, ..reply }));
            scenario.settle();
        };
        answer(&mut scenario, 3);
        if is_young {
            let (markers, probe) = take_write(&sink);
            assert_eq!((markers, scenario.stage(agent, command)), (12, Stage::Queued));
            assert!(probe.starts_with("#!-req p"), "{probe}");
            answer(&mut scenario, 16);
        }
        assert_eq!(scenario.stage(agent, command), Stage::Sent);
    }
}
