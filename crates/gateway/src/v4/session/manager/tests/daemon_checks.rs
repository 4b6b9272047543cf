//! Tests of the questions to daemons: when they are sent, and which answers reach the log.

use muster_control::{ChangeGroupFiles, Daemon, Daemons, FileContent, FileEdit, GroupName, NewFiles, StagingPlan};

use super::file_pushes::pushes;
use super::*;

/// Returns the reply of an agent to a request, if it gives one.
type Replies = fn(&str) -> Option<&'static str>;

const HEALTHY: Replies = OLD_COLLECTOR;
const NO_PROFILE: Replies = |_| Some("ok {}");
const NO_COLLECTOR: Replies =
    |request| Some(if request.contains("logcollector") { "err Connection refused" } else { "ok {}" });
const MUTE: Replies = |_| None;

const OLD_COLLECTOR: Replies = |request| with_state(request, r#"{"data":{"global":{"start":"2026-12-31 08:00:00"}}}"#);
const YOUNG_COLLECTOR: Replies = |request| with_state(request, r#"{"error":1,"message":"Statistics unavailable"}"#);

fn with_state(request: &str, state: &'static str) -> Option<&'static str> {
    Some(if request.contains("getstate") { state } else { r#"ok {"client":{"config-profile":"debian"}}"# })
}

/// One agent that has the current files.
struct Case {
    scenario: Scenario,
    agent: AgentId,
    sink: Arc<Recorder>,
    /// Number of messages that the agent has read.
    read: usize,
}

impl Case {
    fn new() -> Self {
        let mut scenario = Scenario::new();
        scenario.put("<agent_config/>");
        let (agent, sink) = scenario.connected();
        let mut case = Self { scenario, agent, sink, read: 0 };
        case.report_files();
        case.report_files();
        case
    }

    fn report_files(&mut self) {
        self.scenario.end_interval();
        self.scenario.report_checksum(self.agent, &self.scenario.checksum(self.agent));
    }

    fn take_files(&mut self) {
        assert_eq!(pushes(&self.sink), 1);
        self.scenario.pushed(self.agent);
        self.report_files();
    }

    fn stage(&mut self) -> CommandId {
        let content = Some(FileContent::new(&b"<agent_config></agent_config>"[..]));
        let outcome = self.scenario.apply(Change::ChangeGroupFiles(ChangeGroupFiles {
            group: GroupName::default_group(),
            files: NewFiles::Edits(vec![FileEdit { path: "agent.conf".parse().unwrap(), content }]),
            message: None,
            staging: Some(StagingPlan::DEFAULT.into()),
            based_on: None,
        }));
        let Outcome::Version(version) = outcome else { panic!("{outcome:?}") };
        version.command.unwrap()
    }

    /// Runs the timers of the manager once per second. Returns the number of queries, and of entries with reports.
    fn run(&mut self, seconds: u64, replies: Replies) -> (usize, usize) {
        let (scenario, mut queries, mut reports) = (&mut self.scenario, 0, 0);
        for _ in 0..seconds {
            scenario.now += Duration::from_secs(1);
            scenario.timestamp = scenario.timestamp.plus(Millis::from_secs(1));
            scenario.renew(HERE);
            scenario.manager.select_collectors(&scenario.control, scenario.now);
            scenario.manager.tick_requests(scenario.now);
            scenario.manager.check_daemons(&scenario.control, scenario.now);
            let messages = sent(&self.sink);
            for request in messages[self.read..]
                .iter()
                .filter(|message| message.contains(" getconfig ") || message.contains("collector getstate"))
            {
                queries += 1;
                if let Some(body) = replies(request) {
                    let number = request.split(' ').nth(1).unwrap().parse().unwrap();
                    scenario.say(self.agent, SessionMessage::Reply(number, body.into()));
                }
            }
            self.read = messages.len();
            scenario.keepalive(self.agent, None);
            scenario.end_interval();
            reports += scenario.settle().into_iter().filter(|name| *name == "receipts").count();
            scenario.check_group_files();
        }
        (queries, reports)
    }

    fn reason(&self, command: CommandId) -> Option<Reason> {
        self.scenario.delivery(self.agent, command).reason
    }

    fn is_stopped(&self) -> bool {
        self.scenario.agent(self.agent).has_stopped_collector()
    }
}

#[test]
fn push_waits_for_a_baseline_with_starting_daemons() {
    let mut case = Case::new();
    let command = case.stage();
    case.run(20, NO_COLLECTOR);
    assert_eq!(pushes(&case.sink), 0);
    case.run(10, HEALTHY);
    case.take_files();
    let (_, reports) = case.run(365, NO_COLLECTOR);
    assert_eq!(case.reason(command), Some(Reason::DaemonsSilent(Daemons::NONE.with(Daemon::Logcollector))));
    assert_eq!(reports, 2, "one for the delivery, and one for the agent");
}

#[test]
fn slow_agent_is_asked_until_it_answers() {
    let mut case = Case::new();
    let command = case.stage();
    assert_eq!(case.run(10, HEALTHY), (6, 1));
    case.take_files();
    case.run(55, YOUNG_COLLECTOR);
    case.run(100, MUTE);
    case.run(100, NO_COLLECTOR);
    assert_eq!(case.scenario.stage(case.agent, command), Stage::Acknowledged);
    case.run(20, YOUNG_COLLECTOR);
    assert_eq!(case.reason(command), Some(Reason::DaemonsAnswered));
}

#[test]
fn agent_that_cannot_be_checked_is_weaker_evidence() {
    let agents: [(&str, Replies, u64); 5] = [
        ("Wazuh v4.14.7", MUTE, 80),
        ("Wazuh v4.14.7", NO_COLLECTOR, 85),
        ("Wazuh v4.14.7", |_| Some(r#"ok {"client":{"auto_restart":"no"}}"#), 5),
        ("Wazuh v4.14.7", |_| Some(r#"ok {"client":{"remote_conf":"no"}}"#), 5),
        ("Wazuh v3.6.1", HEALTHY, 5),
    ];
    for (version, replies, baseline_within) in agents {
        let mut case = Case::new();
        case.scenario.keepalive(case.agent, Some(version));
        case.report_files();
        let command = case.stage();
        case.run(baseline_within, replies);
        case.take_files();
        case.run(80, replies);
        assert_eq!(case.reason(command), Some(Reason::Soaked), "{version}: {:?}", replies("logcollector"));
    }
}

#[test]
fn agent_that_does_not_reload_is_weaker_evidence() {
    for (after, reason) in [(YOUNG_COLLECTOR, Reason::DaemonsAnswered), (OLD_COLLECTOR, Reason::Soaked)] {
        let mut case = Case::new();
        let command = case.stage();
        case.run(60, YOUNG_COLLECTOR);
        assert_eq!(pushes(&case.sink), 0, "the baseline waits for the first statistics");
        case.run(10, OLD_COLLECTOR);
        case.take_files();
        case.run(80, after);
        assert_eq!(case.reason(command), Some(reason));
    }
}

#[test]
fn profile_is_asked_until_the_agent_names_it() {
    let mut case = Case::new();
    assert_eq!(case.run(100, NO_PROFILE).0, 2);
    assert_eq!(case.scenario.agent(case.agent).info.profile, None);
    assert_eq!(case.run(1_200, OLD_COLLECTOR).0, 3);
    assert_eq!(case.scenario.agent(case.agent).info.profile, Some(ShortText::truncated("debian")));
}

#[test]
fn only_changes_of_a_collector_enter_the_log() {
    let mut case = Case::new();
    assert_eq!(case.run(1_200, HEALTHY), (3, 0), "two checks, and the profile");
    assert_eq!((case.run(300, NO_COLLECTOR).1, case.is_stopped()), (1, true));
    assert_eq!((case.run(20, HEALTHY), case.is_stopped()), ((1, 1), false));
}

#[test]
fn slow_reload_after_a_push_is_no_alarm() {
    let mut case = Case::new();
    case.run(70, HEALTHY);
    case.scenario.put("<agent_config></agent_config>");
    case.run(1, HEALTHY);
    case.take_files();
    assert_eq!(case.run(40, NO_COLLECTOR), (4, 0), "two checks, each with a query of the profile");
    assert_eq!(case.run(40, HEALTHY), (2, 0));
}

#[test]
fn mute_agent_is_asked_less_and_less() {
    assert_eq!(Case::new().run(1_900, MUTE), (4, 0));
}

#[test]
fn restart_suspends_the_checks() {
    let mut case = Case::new();
    case.scenario.restart(case.agent);
    case.stage();
    assert_eq!(case.run(100, NO_COLLECTOR), (0, 0));
}

#[test]
fn checks_of_collectors_are_paced() {
    let Case { mut scenario, sink, .. } = Case::new();
    let sinks: Vec<_> = (1..50).map(|_| scenario.connected().1).chain([sink]).collect();
    let later = scenario.now + Duration::from_secs(60);
    scenario.sweep(scenario.now);
    for asked in [20, 40, 50, 50] {
        scenario.sweep(later);
        scenario.manager.check_daemons(&scenario.control, later);
        assert_eq!(sinks.iter().map(|sink| sent(sink).len()).sum::<usize>(), asked);
    }
}
