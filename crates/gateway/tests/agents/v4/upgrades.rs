//! Tests of upgrades to Wazuh 5.x: before the order to install the package, the agent also gets the certificate
//! authority (`docs/internals/agent-protocol-5.md`, section 7).

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_control::{
    Change, CommandId, CommandKind, IssueCommand, Millis, Outcome, Reason, Release, Selector, Shared, ShortText, Stage,
    Upgrade,
};
use muster_wazuh::v4::{Event, FromAgent, ToAgent};
use serde_json::{Value, json};
use sha1::{Digest as _, Sha1};
use tempfile::TempDir;

use crate::support::v4::{Agent, Site};

const AUTHORITY: &str = "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n";
const AUTHORITY_FILE: &str = "root-ca.pem";

/// Larger than one part.
static PACKAGE: [u8; 20_000] = [7; 20_000];

fn package(version: &str) -> String {
    format!("wazuh_agent_{version}_linux_amd64.deb.wpk")
}

/// An agent that is upgraded.
struct Case {
    site: Site,
    agent: Agent,
    command: CommandId,
    _packages: TempDir,
}

/// What an agent received until the order to install a package.
#[derive(Default)]
struct Received {
    files: BTreeMap<String, Vec<u8>>,
    /// Commands with their files, without the parts of the content.
    steps: Vec<(String, String)>,
}

impl Case {
    /// Orders an upgrade to this version. The node has the package and an authority.
    async fn start(version: &str) -> Self {
        let packages = tempfile::tempdir().unwrap();
        std::fs::write(packages.path().join(package(version)), PACKAGE).unwrap();
        let site = Site::start_with(1, 1, |config| {
            config.upgrades.directory = Some(packages.path().to_owned());
            config.upgrade_authority = Some(AUTHORITY.to_owned()).into();
        })
        .await;
        let agent = site.active("web-01").await;
        let release = Release { version: ShortText::truncated(version), force: true, kind: None, fallback_kind: None };
        let issue = IssueCommand::new(CommandKind::Upgrade, Selector::All, None, Millis::from_secs(600));
        let issue = IssueCommand { upgrade: Some(Shared::new(Upgrade::Release(release))), ..issue };
        let outcome = site.propose(Change::IssueCommand(issue)).await;
        let Outcome::Issued(issued) = outcome else { panic!("{outcome:?}") };
        assert_eq!(issued.targets, [agent.id()]);
        Self { site, agent, command: issued.command, _packages: packages }
    }

    /// Executes all steps until the order to install a package, and accepts that too. The agent refuses to open the file
    /// `refused`.
    async fn receive(&mut self, refused: &str) -> Received {
        let mut received = Received::default();
        loop {
            let payload = self.agent.receive().await.expect("a step");
            let (number, body) = match ToAgent::decode(&payload) {
                ToAgent::Request { number, component: "upgrade", command } => {
                    (number.to_string(), serde_json::from_slice::<Value>(command).unwrap())
                }
                ToAgent::Ack => continue,
                other => panic!("{other:?}"),
            };
            let (command, parameters) = (body["command"].as_str().unwrap(), &body["parameters"]);
            let file = parameters["file"].as_str().unwrap();
            let is_refused = command == "open" && file == refused;
            let mut message = "ok".to_owned();
            match command {
                "open" if is_refused => message = "Permission denied".to_owned(),
                "open" => _ = received.files.insert(file.to_owned(), Vec::new()),
                "write" => {
                    let part = STANDARD.decode(parameters["buffer"].as_str().unwrap()).unwrap();
                    received.files.get_mut(file).unwrap().extend(part);
                }
                "sha1" => {
                    message = hex::encode(Sha1::digest(&received.files[file]));
                }
                _ => {}
            }
            if command != "write" {
                received.steps.push((command.to_owned(), file.to_owned()));
            }
            let reply = json!({ "error": i32::from(is_refused), "message": message, "data": [] }).to_string();
            self.agent.reply(&number, reply.as_bytes()).await;
            if command == "upgrade" {
                self.site.until_stage(self.agent.id(), self.command, Stage::Acknowledged).await;
                return received;
            }
        }
    }
}

fn steps(expected: &[(&str, &str)]) -> Vec<(String, String)> {
    expected.iter().map(|(command, file)| ((*command).to_owned(), (*file).to_owned())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_gets_the_authority_before_it_installs_wazuh_5() {
    let mut case = Case::start("v5.0.0").await;
    let received = case.receive("").await;
    let name = package("v5.0.0");
    let package = name.as_str();
    let expected = [
        ("open", package),
        ("close", package),
        ("sha1", package),
        ("open", AUTHORITY_FILE),
        ("close", AUTHORITY_FILE),
        ("sha1", AUTHORITY_FILE),
        ("upgrade", package),
    ];
    assert_eq!(received.steps, steps(&expected));
    assert_eq!(received.files[package], PACKAGE);
    assert_eq!(received.files[AUTHORITY_FILE], AUTHORITY.as_bytes());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_stays_on_wazuh_4_gets_no_authority() {
    let mut case = Case::start("v4.14.9").await;
    let received = case.receive("").await;
    assert_eq!(received.files.keys().collect::<Vec<_>>(), [&package("v4.14.9")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_continues_if_the_agent_refuses_the_authority() {
    let mut case = Case::start("v5.0.0").await;
    let received = case.receive(AUTHORITY_FILE).await;
    assert_eq!(received.files.len(), 1);
    let result = json!({ "command": "upgrade_update_status", "parameters": {
        "error": 2, "message": "Upgrade failed", "status": "Failed" } });
    let text = format!("upgrade_module:{result}");
    case.agent.say(&FromAgent::Event(Event { queue: b'u', text: text.as_bytes() })).await;
    let delivery = case.site.until_stage(case.agent.id(), case.command, Stage::Failed).await;
    assert_eq!(delivery.reason, Some(Reason::UpgradeFailed(ShortText::truncated("Upgrade failed"))));
    case.agent.expect_request("upgrade", r#"{"command":"clear_upgrade_result","parameters":{}}"#).await;
}
