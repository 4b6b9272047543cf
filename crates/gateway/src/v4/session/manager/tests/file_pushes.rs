//! Tests of pushes of group files: which agents receive them, and when.

use muster_control::{FileContent, GroupName, OperatingSystem, PutGroupFile, Shared};

use super::*;
use crate::v4::session::manager::file_pushes::NOT_ACCEPTED;

impl Scenario {
    pub(super) fn put(&mut self, content: &str) {
        let put = PutGroupFile {
            group: GroupName::default_group(),
            path: "agent.conf".parse().unwrap(),
            content: FileContent::new(content.as_bytes()),
            keep: false,
        };
        assert_eq!(self.apply(Change::PutGroupFile(put)), Outcome::Done);
    }

    /// Sends a keepalive with a checksum, and runs the check that follows.
    pub(super) fn report_checksum(&mut self, agent: AgentId, checksum: &str) {
        let info = AgentInfo { merged_sum: Some(ShortText::truncated(checksum)), ..AgentInfo::default() };
        self.say(agent, SessionMessage::Keepalive { at: self.timestamp, info: Some(Box::new(info)) });
        self.settle();
        self.check_group_files();
    }

    pub(super) fn check_group_files(&mut self) {
        if let Some(bundle) = self.manager.check_group_files(&self.control, self.now) {
            bundle.checksum();
            assert!(self.manager.check_group_files(&self.control, self.now).is_none());
        }
    }

    pub(super) fn pushed(&mut self, agent: AgentId) {
        let connection = self.connections[&agent].0;
        self.manager.input(Input::Pushed { agent, connection });
        self.check_group_files();
    }

    pub(super) fn checksum(&self, agent: AgentId) -> String {
        self.control.bundle_for(self.agent(agent)).unwrap().checksum().to_string()
    }
}

pub(super) fn pushes(sink: &Recorder) -> usize {
    sink.0.lock().unwrap().pushed
}

/// Returns an agent whose group has a file. The agent has not reported a checksum yet.
fn without_files() -> (Scenario, AgentId, Arc<Recorder>) {
    let mut scenario = Scenario::new();
    scenario.put("<agent_config/>");
    let (agent, sink) = scenario.connected();
    (scenario, agent, sink)
}

/// Returns an agent with this agent info, during a push of the file.
fn pushed_to(info: AgentInfo) -> (Scenario, AgentId, Arc<Recorder>) {
    let (mut scenario, agent, sink) = without_files();
    scenario.say(agent, SessionMessage::Keepalive { at: scenario.timestamp, info: Some(Box::new(info)) });
    scenario.settle();
    scenario.report_checksum(agent, "x");
    assert_eq!(pushes(&sink), 1);
    (scenario, agent, sink)
}

fn of_version(version: &str) -> AgentInfo {
    AgentInfo { version: Some(ShortText::truncated(version)), ..AgentInfo::default() }
}

#[test]
fn new_group_pushes_its_agent_conf() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    scenario.report_checksum(agent, "x");
    assert_eq!(pushes(&sink), 1);
}

#[test]
fn agent_gets_one_push_at_a_time_and_only_if_outdated() {
    let (mut scenario, agent, sink) = without_files();
    assert_eq!(pushes(&sink), 0, "no checksum was reported yet");
    for _ in 0..3 {
        scenario.report_checksum(agent, "x");
        assert_eq!(pushes(&sink), 1);
    }
    scenario.pushed(agent);
    scenario.now += Duration::from_secs(20);
    let checksum = scenario.checksum(agent);
    for _ in 0..3 {
        scenario.report_checksum(agent, &checksum);
    }
    assert_eq!(pushes(&sink), 1);
    scenario.put("<agent_config></agent_config>");
    scenario.report_checksum(agent, &checksum);
    assert_eq!(pushes(&sink), 2, "one keepalive with another checksum is enough after a change");
}

#[test]
fn agents_are_checked_again_once_the_checksum_is_known() {
    let (mut scenario, agent, sink) = without_files();
    scenario.keepalive(agent, None);
    scenario.say(agent, SessionMessage::Keepalive { at: scenario.timestamp, info: Some(Box::default()) });
    scenario.settle();
    let bundle = scenario
        .manager
        .check_group_files(&scenario.control, scenario.now)
        .expect("the checksum of the bundle is unknown");
    assert_eq!((pushes(&sink), scenario.manager.has_file_checks_due()), (0, true));
    bundle.checksum();
    assert!(scenario.manager.check_group_files(&scenario.control, scenario.now).is_none());
    assert_eq!((pushes(&sink), scenario.manager.has_file_checks_due()), (1, false));
}

#[test]
fn trap_11_nothing_is_pushed_while_a_restart_is_open() {
    let mut scenario = Scenario::new();
    let (agent, sink) = scenario.connected();
    let command = scenario.restart(agent);
    scenario.put("<agent_config/>");
    scenario.report_checksum(agent, "x");
    assert_eq!(pushes(&sink), 0);
    let sink = scenario.connect(agent);
    scenario.say(agent, STARTED);
    scenario.settle();
    assert_eq!(scenario.stage(agent, command), Stage::Confirmed);
    scenario.report_checksum(agent, "x");
    assert_eq!(pushes(&sink), 1);
}

#[test]
fn next_owner_decides_by_the_reported_checksum() {
    let (mut scenario, agent, sink) = pushed_to(AgentInfo::default());
    scenario.open_elsewhere(agent);
    scenario.report_checksum(agent, "x");
    assert!(is_closed(&sink));
    let sink = scenario.connect(agent);
    scenario.settle();
    scenario.check_group_files();
    assert_eq!(pushes(&sink), 0, "no checksum was reported yet on the new connection");
    scenario.report_checksum(agent, "x");
    scenario.now += Duration::from_secs(60);
    scenario.report_checksum(agent, "x");
    assert_eq!(pushes(&sink), 1);
}

#[test]
fn pushes_above_the_limit_wait_for_the_next_keepalive() {
    let mut scenario = Scenario::new();
    scenario.put("<agent_config/>");
    let agents: Vec<_> = (0..3).map(|_| scenario.connected()).collect();
    agents.iter().for_each(|(agent, _)| scenario.report_checksum(*agent, "x"));
    let count = || agents.iter().map(|(_, sink)| pushes(sink)).collect::<Vec<_>>();
    assert_eq!(count(), [1, 1, 0]);
    scenario.disconnect(agents[0].0);
    scenario.report_checksum(agents[2].0, "x");
    assert_eq!(count(), [1, 1, 1], "a closed connection ends its push");
}

#[test]
fn pushes_per_second_are_limited() {
    let mut scenario = Scenario::new();
    scenario.put("<agent_config/>");
    let agents: Vec<_> = (0..10).map(|_| scenario.connected()).collect();
    for pushed in [3, 6, 9, 10] {
        for _ in 0..2 {
            for (agent, sink) in &agents {
                if pushes(sink) == 0 {
                    scenario.report_checksum(*agent, "x");
                    scenario.pushed(*agent);
                }
            }
        }
        assert_eq!(agents.iter().map(|(_, sink)| pushes(sink)).sum::<usize>(), pushed);
        scenario.now += Duration::from_secs(1);
    }
}

#[test]
fn push_interrupted_by_a_takeover_is_cleaned_up() {
    let (mut scenario, agent, _) = pushed_to(AgentInfo::default());
    scenario.connect(agent);
    scenario.disconnect(agent);
    scenario.open_elsewhere(agent);
    scenario.settle();
    scenario.check_group_files();
    scenario.now += settings().push_again_after_max;
    scenario.sweep(scenario.now);
    assert!(scenario.manager.agents.contains_key(&agent), "without this state, the node would push too soon");
    scenario.now += settings().push_again_after_max;
    scenario.sweep(scenario.now);
    assert!(!scenario.manager.agents.contains_key(&agent));
}

#[test]
fn refused_bundle_is_remembered_across_a_disconnect() {
    let (mut scenario, agent, sink) = pushed_to(AgentInfo::default());
    scenario.pushed(agent);
    // The agent restarts by itself, as agents up to 4.13 do after a push.
    scenario.say(agent, SessionMessage::Shutdown);
    scenario.disconnect(agent);
    scenario.settle();
    scenario.now += Duration::from_secs(20);
    scenario.sweep(scenario.now);
    let again = scenario.connect(agent);
    scenario.settle();
    for _ in 0..4 {
        scenario.report_checksum(agent, "x");
    }
    assert_eq!((pushes(&sink), pushes(&again)), (1, 0));
    scenario.now += Duration::from_secs(60);
    scenario.report_checksum(agent, "x");
    assert_eq!(pushes(&again), 1);
}

#[test]
fn log_messages_about_failed_pushes_are_limited() {
    let (mut scenario, agent, _) = pushed_to(AgentInfo::default());
    scenario.pushed(agent);
    scenario.now += Duration::from_secs(20);
    for _ in 0..2 {
        scenario.report_checksum(agent, "x");
    }
    assert_eq!(scenario.manager.refusals.pass_agent(NOT_ACCEPTED, agent), None, "there was a message a moment ago");
}

#[test]
fn trap_9_execd_command_waits_for_the_reload_after_a_push() {
    let (mut scenario, agent, sink) = pushed_to(of_version("Wazuh v4.14.7"));
    scenario.pushed(agent);
    let command = scenario.respond(agent);
    for (seconds, commands) in [(0, 0), (14, 0), (1, 1)] {
        scenario.now += Duration::from_secs(seconds);
        scenario.manager.jumped(&scenario.control);
        scenario.settle();
        scenario.manager.sweep(&scenario.control, scenario.now);
        scenario.settle();
        assert_eq!(sent(&sink).len(), commands, "{:?}", sent(&sink));
    }
    assert_eq!(scenario.stage(agent, command), Stage::Sent);
}

#[test]
fn ended_execd_command_does_not_replace_the_open_one() {
    let (mut scenario, agent, sink) = pushed_to(of_version("Wazuh v4.14.7"));
    scenario.pushed(agent);
    let over = scenario.respond(agent);
    scenario.settle();
    scenario.pass_with_leases(300);
    let next = scenario.issue(CommandKind::Reconnect, agent);
    scenario.pass_with_leases(300);
    assert_eq!(scenario.stage(agent, over), Stage::Expired);
    let batch = scenario.take(UpdateKind::Send).expect("the next send permit is requested");
    scenario.now += settings().push_settle;
    scenario.sweep(scenario.now);
    scenario.commit(batch, true);
    assert_eq!((sent(&sink), scenario.stage(agent, next)), (vec!["#!-force_reconnect".to_owned()], Stage::Sent));
    scenario.settle();
    assert_eq!(sent(&sink).len(), 1);
}

/// The messages that an agent of this version and platform receives if a restart is ordered during a push.
struct Restarted {
    scenario: Scenario,
    agent: AgentId,
    sink: Arc<Recorder>,
    command: CommandId,
}

fn restarted_in_a_push(version: Option<&str>, platform: Option<&str>, ends_before_reply: bool) -> Restarted {
    let platform = platform.map(ShortText::truncated);
    let os = Shared::new(OperatingSystem { platform, ..OperatingSystem::default() });
    let version = version.map(ShortText::truncated);
    let (mut scenario, agent, sink) = pushed_to(AgentInfo { version, os, ..AgentInfo::default() });
    let command = scenario.issue(CommandKind::Restart, agent);
    if ends_before_reply {
        scenario.manager.check_new_commands(&scenario.control, scenario.now);
        scenario.pushed(agent);
    }
    scenario.settle();
    Restarted { scenario, agent, sink, command }
}

#[test]
fn restart_does_not_wait_for_a_reload_after_a_push() {
    let Restarted { scenario, agent, sink, command } = restarted_in_a_push(Some("Wazuh v4.14.0"), Some("debian"), true);
    assert_eq!((sent(&sink).len(), scenario.stage(agent, command)), (1, Stage::Sent));
}

#[test]
fn restart_does_not_wait_for_a_long_download() {
    let Restarted { scenario, agent, sink, command } =
        restarted_in_a_push(Some("Wazuh v4.14.7"), Some("windows"), false);
    assert_eq!((sent(&sink).len(), scenario.stage(agent, command)), (1, Stage::Sent));
}

#[test]
fn restart_waits_for_the_restart_after_a_push() {
    for (version, platform) in [
        (Some("Wazuh v4.13.1"), Some("debian")),
        (Some("Wazuh v4.14.7"), Some("windows")),
        (Some("Wazuh v4.14.7"), None),
        (None, Some("debian")),
    ] {
        let Restarted { mut scenario, agent, sink, command } = restarted_in_a_push(version, platform, true);
        for (seconds, commands) in [(0, 0), (14, 0), (1, 1)] {
            scenario.now += Duration::from_secs(seconds);
            scenario.manager.jumped(&scenario.control);
            scenario.sweep(scenario.now);
            scenario.settle();
            assert_eq!(sent(&sink).len(), commands, "{version:?} on {platform:?} after {seconds} more seconds");
        }
        assert_eq!(scenario.stage(agent, command), Stage::Sent);
    }
}

#[test]
fn restart_after_a_push_confirms_no_command() {
    let Restarted { mut scenario, agent, command, .. } =
        restarted_in_a_push(Some("Wazuh v4.13.1"), Some("debian"), true);
    scenario.say(agent, SessionMessage::Shutdown);
    scenario.disconnect(agent);
    scenario.settle();
    let sink = scenario.connect(agent);
    scenario.say(agent, STARTED);
    scenario.settle();
    assert_eq!((sent(&sink).len(), scenario.stage(agent, command)), (0, Stage::Queued));
    scenario.now += settings().push_settle;
    scenario.sweep(scenario.now);
    scenario.settle();
    assert_eq!((sent(&sink).len(), scenario.stage(agent, command)), (1, Stage::Sent));
}

#[test]
fn node_without_a_leader_pushes_only_newer_files() {
    const LOGGED: &str = "0123456789abcdef0123456789abcdef";
    const UNKNOWN: &str = "fedcba9876543210fedcba9876543210";
    for (has_leader, reported, expected) in [(false, "x", 1), (false, LOGGED, 1), (false, UNKNOWN, 0), (true, "x", 0)] {
        let mut scenario = Scenario::new();
        let (agent, _) = scenario.connected();
        let info = AgentInfo { merged_sum: Some(ShortText::truncated(LOGGED)), ..AgentInfo::default() };
        scenario.say(agent, SessionMessage::Keepalive { at: scenario.timestamp, info: Some(Box::new(info)) });
        scenario.settle();
        scenario.put("<agent_config/>");
        scenario.manager.note_leader(has_leader);
        let sink = scenario.connect(agent); // and its session is not committed
        for _ in 0..2 {
            let info = AgentInfo { merged_sum: Some(ShortText::truncated(reported)), ..AgentInfo::default() };
            scenario.say(agent, SessionMessage::Keepalive { at: scenario.timestamp, info: Some(Box::new(info)) });
            scenario.check_group_files();
        }
        assert_eq!(pushes(&sink), expected, "{reported}, leader: {has_leader}");
    }
}

#[test]
fn agent_that_could_not_unpack_is_synced_only_after_a_good_push() {
    for is_pushed_again in [false, true] {
        let (mut scenario, agent, sink) = without_files();
        scenario.report_checksum(agent, "x");
        scenario.pushed(agent);
        scenario.say(agent, SessionMessage::FilesRefused(ShortText::truncated("merged.mg")));
        scenario.settle();
        if is_pushed_again {
            scenario.now += AgentsConfig::default().push_again_after_max;
            (0..3).for_each(|_| scenario.report_checksum(agent, "x"));
            assert_eq!(pushes(&sink), 2);
            scenario.pushed(agent);
        }
        // After a restart, the agent reports the checksum of its bundle, whether or not it has unpacked it.
        scenario.report_checksum(agent, &scenario.checksum(agent));
        scenario.manager.end_interval(&scenario.control, scenario.timestamp);
        scenario.settle();
        assert_eq!(scenario.control.is_synced(scenario.agent(agent)), is_pushed_again);
    }
}
