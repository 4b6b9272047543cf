//! Tests of pushes of group files: which agents receive them, and when.

use muster_control::{FileContent, GroupName, OperatingSystem, PutGroupFile, Shared};

use super::*;
use crate::v4::session::manager::file_pushes::NOT_ACCEPTED;

impl Story {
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
    fn report_checksum(&mut self, agent: AgentId, checksum: &str) {
        let report = AgentInfo { merged_sum: Some(ShortText::truncated(checksum)), ..AgentInfo::default() };
        self.say(agent, SessionMessage::Keepalive { at: self.timestamp, report: Some(Box::new(report)) });
        self.settle();
        self.check_group_files();
    }

    pub(super) fn check_group_files(&mut self) {
        if let Some(bundle) = self.manager.check_group_files(&self.control, self.now) {
            bundle.sum();
            assert!(self.manager.check_group_files(&self.control, self.now).is_none());
        }
    }

    fn pushed(&mut self, agent: AgentId) {
        let connection = self.connections[&agent].0;
        self.manager.input(Input::Pushed { agent, connection });
        self.check_group_files();
    }

    fn checksum(&self, agent: AgentId) -> String {
        self.control.bundle(&self.agent(agent).groups).unwrap().sum().to_string()
    }
}

fn pushes(sink: &Recorder) -> usize {
    sink.0.lock().unwrap().pushed
}

/// Returns an agent whose group has a file. The agent has not reported a checksum yet.
fn without_files() -> (Story, AgentId, Arc<Recorder>) {
    let mut story = Story::new();
    story.put("<agent_config/>");
    let (agent, sink) = story.connected();
    (story, agent, sink)
}

/// Returns an agent with this agent info, during a push of the file.
fn pushed_to(info: AgentInfo) -> (Story, AgentId, Arc<Recorder>) {
    let (mut story, agent, sink) = without_files();
    story.say(agent, SessionMessage::Keepalive { at: story.timestamp, report: Some(Box::new(info)) });
    story.settle();
    story.report_checksum(agent, "x");
    assert_eq!(pushes(&sink), 1);
    (story, agent, sink)
}

fn of_version(version: &str) -> AgentInfo {
    AgentInfo { version: Some(ShortText::truncated(version)), ..AgentInfo::default() }
}

#[test]
fn a_group_without_a_file_pushes_nothing() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    story.report_checksum(agent, "x");
    assert_eq!(pushes(&sink), 0);
}

#[test]
fn an_agent_is_pushed_to_once_at_a_time_and_not_when_it_has_the_files() {
    let (mut story, agent, sink) = without_files();
    assert_eq!(pushes(&sink), 0, "no checksum was reported yet");
    for _ in 0..3 {
        story.report_checksum(agent, "x");
        assert_eq!(pushes(&sink), 1);
    }
    story.pushed(agent);
    story.now += Duration::from_secs(20);
    let checksum = story.checksum(agent);
    for _ in 0..3 {
        story.report_checksum(agent, &checksum);
    }
    assert_eq!(pushes(&sink), 1);
    story.put("<agent_config></agent_config>");
    story.report_checksum(agent, &checksum);
    assert_eq!(pushes(&sink), 2, "one keepalive with another checksum is enough after a change");
}

#[test]
fn the_sum_of_a_bundle_is_computed_elsewhere_and_its_agents_are_looked_at_again_then() {
    let (mut story, agent, sink) = without_files();
    story.keepalive(agent, None);
    story.say(agent, SessionMessage::Keepalive { at: story.timestamp, report: Some(Box::default()) });
    story.settle();
    let bundle =
        story.manager.check_group_files(&story.control, story.now).expect("the checksum of the bundle is unknown");
    assert_eq!((pushes(&sink), story.manager.has_file_checks_due()), (0, true));
    bundle.sum();
    assert!(story.manager.check_group_files(&story.control, story.now).is_none());
    assert_eq!((pushes(&sink), story.manager.has_file_checks_due()), (1, false));
}

#[test]
fn trap_11_nothing_is_pushed_while_a_restart_is_open() {
    let mut story = Story::new();
    let (agent, sink) = story.connected();
    let command = story.restart(agent);
    story.put("<agent_config/>");
    story.report_checksum(agent, "x");
    assert_eq!(pushes(&sink), 0);
    let sink = story.connect(agent);
    story.say(agent, SessionMessage::Started);
    story.settle();
    assert_eq!(story.stage(agent, command), Stage::Confirmed);
    story.report_checksum(agent, "x");
    assert_eq!(pushes(&sink), 1);
}

#[test]
fn the_next_owner_goes_on_by_what_the_agent_reports() {
    let (mut story, agent, sink) = pushed_to(AgentInfo::default());
    story.open_elsewhere(agent);
    story.report_checksum(agent, "x");
    assert!(is_closed(&sink));
    let sink = story.connect(agent);
    story.settle();
    story.check_group_files();
    assert_eq!(pushes(&sink), 0, "no checksum was reported yet on the new connection");
    story.report_checksum(agent, "x");
    story.now += Duration::from_secs(60);
    story.report_checksum(agent, "x");
    assert_eq!(pushes(&sink), 1);
}

#[test]
fn so_many_are_pushed_to_at_once_and_others_wait_for_their_next_keepalive() {
    let mut story = Story::new();
    story.put("<agent_config/>");
    let agents: Vec<_> = (0..3).map(|_| story.connected()).collect();
    agents.iter().for_each(|(agent, _)| story.report_checksum(*agent, "x"));
    let count = || agents.iter().map(|(_, sink)| pushes(sink)).collect::<Vec<_>>();
    assert_eq!(count(), [1, 1, 0]);
    story.disconnect(agents[0].0);
    story.report_checksum(agents[2].0, "x");
    assert_eq!(count(), [1, 1, 1], "a closed connection ends its push");
}

#[test]
fn a_change_for_all_agents_reaches_a_few_of_them_in_each_second() {
    let mut story = Story::new();
    story.put("<agent_config/>");
    let agents: Vec<_> = (0..10).map(|_| story.connected()).collect();
    for pushed in [3, 6, 9, 10] {
        for _ in 0..2 {
            for (agent, sink) in &agents {
                if pushes(sink) == 0 {
                    story.report_checksum(*agent, "x");
                    story.pushed(*agent);
                }
            }
        }
        assert_eq!(agents.iter().map(|(_, sink)| pushes(sink)).sum::<usize>(), pushed);
        story.now += Duration::from_secs(1);
    }
}

#[test]
fn a_push_that_a_takeover_cut_off_is_forgotten_in_the_end_although_no_session_followed() {
    let (mut story, agent, _) = pushed_to(AgentInfo::default());
    story.connect(agent);
    story.disconnect(agent);
    story.open_elsewhere(agent);
    story.settle();
    story.check_group_files();
    story.now += PUSHES.again_after_max;
    story.sweep(story.now);
    assert!(story.manager.agents.contains_key(&agent), "without this state, the node would push too soon");
    story.now += PUSHES.again_after_max;
    story.sweep(story.now);
    assert!(!story.manager.agents.contains_key(&agent));
}

#[test]
fn what_an_agent_refuses_is_remembered_while_it_is_away() {
    let (mut story, agent, sink) = pushed_to(AgentInfo::default());
    story.pushed(agent);
    // The agent restarts by itself, as agents up to 4.13 do after a push.
    story.say(agent, SessionMessage::Shutdown);
    story.disconnect(agent);
    story.settle();
    story.now += Duration::from_secs(20);
    story.sweep(story.now);
    let again = story.connect(agent);
    story.settle();
    for _ in 0..4 {
        story.report_checksum(agent, "x");
    }
    assert_eq!((pushes(&sink), pushes(&again)), (1, 0));
    story.now += Duration::from_secs(60);
    story.report_checksum(agent, "x");
    assert_eq!(pushes(&again), 1);
}

#[test]
fn log_messages_about_agents_that_do_not_accept_their_files_are_limited() {
    let (mut story, agent, _) = pushed_to(AgentInfo::default());
    story.pushed(agent);
    story.now += Duration::from_secs(20);
    for _ in 0..2 {
        story.report_checksum(agent, "x");
    }
    assert_eq!(story.manager.refusals.pass_agent(NOT_ACCEPTED, agent), None, "there was a message a moment ago");
}

#[test]
fn trap_9_an_order_to_execd_waits_until_a_push_is_taken_up() {
    let (mut story, agent, sink) = pushed_to(of_version("Wazuh v4.14.7"));
    let command = story.respond(agent);
    story.settle();
    assert!(sent(&sink).is_empty(), "{:?}", sent(&sink));
    story.pushed(agent);
    for (seconds, commands) in [(0, 0), (14, 0), (1, 1)] {
        story.now += Duration::from_secs(seconds);
        story.manager.jumped(&story.control);
        story.settle();
        story.manager.sweep(&story.control, story.now);
        story.settle();
        assert_eq!(sent(&sink).len(), commands, "{:?}", sent(&sink));
    }
    assert_eq!(story.stage(agent, command), Stage::Sent);
}

#[test]
fn an_order_to_execd_that_is_over_does_not_take_the_place_of_the_one_under_way() {
    let (mut story, agent, sink) = pushed_to(of_version("Wazuh v4.14.7"));
    let over = story.respond(agent);
    story.settle();
    story.pass_with_leases(300);
    let next = story.issue(CommandKind::Reconnect, agent);
    story.pass_with_leases(300);
    assert_eq!(story.stage(agent, over), Stage::Expired);
    let batch = story.take(UpdateKind::Send).expect("the next send permit is requested");
    story.pushed(agent);
    story.now += PUSHES.settle;
    story.sweep(story.now);
    story.commit(batch, true);
    assert_eq!((sent(&sink), story.stage(agent, next)), (vec!["#!-force_reconnect".to_owned()], Stage::Sent));
    story.settle();
    assert_eq!(sent(&sink).len(), 1);
}

/// The messages that an agent of this version and platform receives if a restart is ordered during a push.
struct Restarted {
    story: Story,
    agent: AgentId,
    sink: Arc<Recorder>,
    command: CommandId,
}

fn restarted_in_a_push(version: Option<&str>, platform: Option<&str>) -> Restarted {
    let platform = platform.map(ShortText::truncated);
    let os = Shared::new(OperatingSystem { platform, ..OperatingSystem::default() });
    let version = version.map(ShortText::truncated);
    let (mut story, agent, sink) = pushed_to(AgentInfo { version, os, ..AgentInfo::default() });
    let command = story.issue(CommandKind::Restart, agent);
    story.settle();
    Restarted { story, agent, sink, command }
}

#[test]
fn an_agent_that_reloads_for_files_is_restarted_meanwhile() {
    let Restarted { story, agent, sink, command } = restarted_in_a_push(Some("Wazuh v4.14.0"), Some("debian"));
    assert_eq!((sent(&sink).len(), story.stage(agent, command)), (1, Stage::Sent));
}

#[test]
fn the_restart_of_an_agent_that_restarts_for_files_waits_until_it_has() {
    for (version, platform) in [
        (Some("Wazuh v4.13.1"), Some("debian")),
        (Some("Wazuh v4.14.7"), Some("windows")),
        (Some("Wazuh v4.14.7"), None),
        (None, Some("debian")),
    ] {
        let Restarted { mut story, agent, sink, command } = restarted_in_a_push(version, platform);
        story.pushed(agent);
        for (seconds, commands) in [(0, 0), (14, 0), (1, 1)] {
            story.now += Duration::from_secs(seconds);
            story.manager.jumped(&story.control);
            story.sweep(story.now);
            story.settle();
            assert_eq!(sent(&sink).len(), commands, "{version:?} on {platform:?} after {seconds} more seconds");
        }
        assert_eq!(story.stage(agent, command), Stage::Sent);
    }
}

#[test]
fn a_restart_that_files_cause_confirms_none_that_was_ordered() {
    let Restarted { mut story, agent, command, .. } = restarted_in_a_push(Some("Wazuh v4.13.1"), Some("debian"));
    story.pushed(agent);
    story.say(agent, SessionMessage::Shutdown);
    story.disconnect(agent);
    story.settle();
    let sink = story.connect(agent);
    story.say(agent, SessionMessage::Started);
    story.settle();
    assert_eq!((sent(&sink).len(), story.stage(agent, command)), (0, Stage::Queued));
    story.now += PUSHES.settle;
    story.sweep(story.now);
    story.settle();
    assert_eq!((sent(&sink).len(), story.stage(agent, command)), (1, Stage::Sent));
}
