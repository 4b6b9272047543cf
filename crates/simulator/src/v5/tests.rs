//! Tests of the behaviour with a virtual node, which reads and writes messages like a real one, and a virtual clock.

use std::sync::Arc;
use std::time::Duration;

use muster_control::GroupName;
use muster_wazuh::v4::ClientKeyLine;
use muster_wazuh::v5::{
    Action, AgentToken, AuthError, ControlMessage, Download, NotifyResponse, Package, RequestError, Settings, Task,
    TaskId, config_hash, parse_events, startup_response,
};
use rustls::pki_types::CertificateDer;
use serde_json::json;

use super::behaviour::{HttpsBehaviour, HttpsEffect, HttpsInput};
use super::identity::Enrolled;
use crate::https::HttpsNodes;
use crate::https::request::{HttpsRequest, HttpsResponse};
use crate::{AgentConfig, AgentStats, Count, Enroller, OperatorAction, Release};

/// Start time of every test.
const BEGINS: Duration = Duration::from_secs(1_800_000_000);

/// Group files with a valid and with an invalid `agent.conf`.
const FILES: &[u8] = b"#default\n!31 agent.conf\n<agent_config>\n</agent_config>\n";
const INVALID_FILES: &[u8] = b"#default\n!15 agent.conf\n<agent_config>\n";

fn identity(id: &str) -> ClientKeyLine {
    format!("{id} web-01 any {}", "6f1c2b7a".repeat(8)).parse().unwrap()
}

fn task(name: &str, action: Action) -> Task {
    Task { id: TaskId::of(name), action }
}

/// Virtual node.
struct Node {
    /// Id of the only registered agent.
    agent: &'static str,
    /// Difference between its clock and the agent's, in seconds.
    ahead: u64,
    reads_compressed: bool,
    files: &'static [u8],
    tasks: Vec<Task>,
}

impl Default for Node {
    fn default() -> Self {
        Self { agent: "001", ahead: 0, reads_compressed: true, files: FILES, tasks: Vec::new() }
    }
}

impl Node {
    fn response(&self, request: &HttpsRequest, now: u64) -> HttpsResponse {
        let (status, body) =
            self.respond(request, now).unwrap_or_else(|error| (error.status(), error.body().to_string().into_bytes()));
        HttpsResponse { status, server: request.server, date: Some(now + self.ahead), retry_after: None, body }
    }

    fn respond(&self, request: &HttpsRequest, now: u64) -> Result<(u16, Vec<u8>), RequestError> {
        if request.is_compressed && !self.reads_compressed {
            return Err(RequestError::UnsupportedEncoding);
        }
        let token = AgentToken::parse(request.token.as_deref().unwrap())?;
        if token.agent().to_string() != self.agent {
            return Err(AuthError::UnknownAgent.into());
        }
        token.verify(&identity(self.agent).key, now + self.ahead)?;
        let (groups, settings, body) =
            ([GroupName::default_group()], Settings::new("muster"), request.body.as_deref().unwrap());
        let content = match request.route {
            "/control" => match ControlMessage::parse(body)? {
                ControlMessage::Startup(_) => startup_response(&groups, &settings),
                ControlMessage::Notify(report) => {
                    assert_eq!(report.host.os.platform.as_deref(), Some("debian"));
                    let (hash, tasks) = (config_hash([self.files]), &self.tasks[..]);
                    NotifyResponse { groups: &groups, config_hash: Some(&hash), settings: &settings, tasks }.to_json()
                }
                ControlMessage::Shutdown => json!({}),
            },
            "/download" => match Download::parse(body)? {
                Download::Config(token) if token == "default" => return Ok((200, self.files.to_vec())),
                // The client returns the checksum of a package.
                Download::Package(_) => return Ok((200, b"00ff".to_vec())),
                Download::Config(_) => return Err(RequestError::Forbidden),
            },
            "/stateless" => {
                parse_events(body, token.agent())?;
                return Ok((202, Vec::new()));
            }
            other => panic!("{other}"),
        };
        Ok((200, content.to_string().into_bytes()))
    }
}

/// An agent with its node.
struct Harness {
    node: Node,
    agent: HttpsBehaviour,
    now: Duration,
    /// Route and beginning of each message.
    sent_texts: Vec<String>,
    enrolled_at: Vec<Duration>,
    stats: Arc<AgentStats>,
}

impl Harness {
    fn new(node: Node) -> Self {
        let nodes = HttpsNodes::new(vec!["192.0.2.1:1517".to_owned()]);
        let enroller = Enroller::over_https(nodes.clone(), None);
        let (stats, release) = (AgentStats::new(None), Release::FIRST_HTTPS);
        let config =
            AgentConfig { release, https: Some(nodes), enroller: Some(enroller), ..AgentConfig::new(Vec::new()) };
        let owner = Arc::new(identity("001"));
        let agent = HttpsBehaviour::new(Arc::new(config), owner, 0, 7, (BEGINS, None), stats.clone());
        Self { node, agent, now: BEGINS, sent_texts: Vec::new(), enrolled_at: Vec::new(), stats }
    }

    /// Advances the clock.
    fn pass(&mut self, seconds: u64) {
        let end = self.now + Duration::from_secs(seconds);
        while let Some(due) = self.agent.wake_at().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.input(HttpsInput::Woken);
        }
        self.now = end;
    }

    fn input(&mut self, input: HttpsInput) {
        self.agent.handle(self.now, input);
        while let Some(effect) = self.agent.next_effect() {
            match effect {
                HttpsEffect::Send(request) => {
                    let body = String::from_utf8_lossy(request.body.as_deref().unwrap_or_default()).into_owned();
                    self.sent_texts.push(format!("{} {body}", request.route));
                    let response = self.node.response(&request, self.now.as_secs());
                    self.input(HttpsInput::Responded(Some(response)));
                }
                HttpsEffect::Enroll(_) => {
                    self.enrolled_at.push(self.now - BEGINS);
                    self.input(HttpsInput::Enrolled(Enrolled::As(identity("002"))));
                }
                HttpsEffect::End => self.sent_texts.push("end".to_owned()),
            }
        }
    }

    fn count(&self, count: Count) -> u64 {
        self.stats.get(count)
    }

    /// Returns how many messages contain this text.
    fn times(&self, text: &str) -> usize {
        self.sent_texts.iter().filter(|sent_texts| sent_texts.contains(text)).count()
    }
}

#[test]
fn repeated_restart_task_is_executed_once() {
    let mut harness = Harness::new(Node { tasks: vec![task("a restart", Action::Restart)], ..Node::default() });
    harness.pass(120);
    assert_eq!(harness.count(Count::RestartsReceived), 1);
    assert_eq!((harness.count(Count::RestartsDone), harness.times("shutdown"), harness.times("startup")), (1, 1, 2));
    assert!(harness.count(Count::TasksRepeated) > 3, "{:?}", harness.sent_texts);
    assert_eq!(
        (harness.count(Count::StartedEvents), harness.times("agent-start")),
        (2, 2),
        "one event for each process"
    );
    harness.input(HttpsInput::OperatorAction(OperatorAction::Stop));
    assert_eq!(
        (harness.stats.online(), harness.times("shutdown"), harness.sent_texts.last().unwrap().as_str()),
        (0, 2, "end")
    );
}

#[test]
fn tasks_wait_until_the_group_files_are_valid() {
    let node = Node { files: INVALID_FILES, tasks: vec![task("a restart", Action::Restart)], ..Node::default() };
    let mut harness = Harness::new(node);
    harness.pass(60);
    assert!(harness.count(Count::Keepalives) > 2);
    assert_eq!((harness.times("/download"), harness.times("Invalid remote configuration: 'syscheck'")), (1, 1));
    assert_eq!(harness.count(Count::RestartsReceived), 0);
    harness.node.files = FILES;
    harness.pass(60);
    assert_eq!((harness.count(Count::PushesTaken), harness.count(Count::RestartsReceived)), (2, 1));
    let received = harness.stats.received_files();
    assert!(received[0].is_rejected && received[0].has_config("<agent_config>\n"), "{received:?}");
    assert!(!received[1].is_rejected && received[1].at > received[0].at, "{received:?}");
}

#[test]
fn unknown_agent_enrolls_again_after_30_s() {
    let mut harness = Harness::new(Node::default());
    harness.pass(60);
    harness.node.agent = "002";
    harness.pass(25);
    assert_eq!((harness.enrolled_at.len(), harness.stats.online()), (0, 1));
    harness.pass(60);
    let waited = harness.enrolled_at.first().unwrap().as_secs() - 60;
    assert!((30..=60).contains(&waited), "{waited} s");
    assert_eq!((harness.enrolled_at.len(), harness.stats.online(), harness.count(Count::StartedEvents)), (1, 1, 1));
}

#[test]
fn an_agent_corrects_its_clock_and_its_compression() {
    let mut harness = Harness::new(Node { ahead: 3_600, reads_compressed: false, ..Node::default() });
    harness.pass(60);
    assert_eq!((harness.count(Count::ClockCorrections), harness.stats.online()), (1, 1));
    assert!(harness.count(Count::Keepalives) > 2);
}

#[test]
fn package_is_installed_once_if_the_manager_is_verified() {
    let package = Package {
        file: "wazuh_agent_v5.0.1_linux_x86_64.wpk".to_owned(),
        sha1: "00ff".to_owned(),
        installer: "upgrade.sh".to_owned(),
        version: "v5.0.1".to_owned(),
    };
    for has_authority in [true, false] {
        let tasks = vec![task("a restart", Action::Restart), task("an upgrade", Action::Upgrade(package.clone()))];
        let mut harness = Harness::new(Node { tasks, ..Node::default() });
        if has_authority {
            harness.agent.config.https.as_ref().unwrap().trust(CertificateDer::from(vec![0]));
        }
        harness.pass(120);
        let upgrades = (harness.count(Count::Upgrades), harness.count(Count::UpgradeFailures));
        assert_eq!(upgrades, if has_authority { (1, 0) } else { (0, 1) });
        assert_eq!(
            harness.times(r#""startup","version":"v5.0.1""#),
            usize::from(has_authority),
            "{:?}",
            harness.sent_texts
        );
        assert_eq!(harness.count(Count::RestartsReceived), 0, "the upgrade replaces the restart");
    }
}
