//! Tests of group files.

use muster_control::{
    Change, ChangeGroupFiles, CommandId, EnrollAgent, FileContent, FileEdit, GroupName, NewFiles, Outcome,
    PutGroupFile, Reason, ShortText, Stage, StagingPlan,
};
use muster_wazuh::v5::config_hash;
use serde_json::json;
use tokio::net::UnixDatagram;

use crate::support::v5::{Identity, Reply, Site};
use crate::v5::events::{batch, next_event};

const REFUSAL: &str = "1:wazuh-agent:wazuh: Invalid remote configuration: 'localfile'. ";

const CURRENT: &str = "<agent_config/>";
const STAGED: &str = "<agent_config></agent_config>";

async fn notify(site: &Site, agent: &Identity) -> serde_json::Value {
    site.post(agent, "control", r#"{"type":"notify"}"#).await.json()["agent"].take()
}

async fn download(site: &Site, agent: &Identity, config: &str) -> Reply {
    site.post(agent, "download", &json!({ "resource_type": "config", "resource_id": config }).to_string()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_downloads_the_files_that_the_notify_response_describes() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    let mut hashes = Vec::new();
    for content in ["one", "two"] {
        let put = PutGroupFile {
            group: GroupName::default_group(),
            path: "own rules/política (1).txt".parse().unwrap(),
            content: FileContent::new(content.as_bytes()),
            keep: false,
        };
        assert_eq!(site.propose(Change::PutGroupFile(put)).await, Outcome::Done);
        let config = notify(&site, &agent).await;
        assert_eq!(config["config_token"], "default");
        let reply = download(&site, &agent, "default").await;
        assert_eq!((reply.status, reply.header("content-type")), (200, Some("application/octet-stream")));
        assert!(reply.body.ends_with(format!("!3 own rules/política (1).txt\n{content}").as_bytes()));
        assert_eq!(config["config_hash"], config_hash([&reply.body[..]]));
        hashes.push(config["config_hash"].clone());
    }
    assert_ne!(hashes[0], hashes[1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_can_not_download_the_files_of_other_groups() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    let reply = download(&site, &agent, "db").await;
    assert_eq!((reply.status, reply.json()), (403, json!({ "error": "Forbidden", "code": 403 })));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_anonymous_agent_can_not_download_the_secrets_of_the_default_group() {
    let site = Site::start().await;
    configure(&site, "<agent_config><secret_key>abc</secret_key></agent_config>", None).await;
    let trusted = site.register("web-01").await;
    assert_eq!(download(&site, &trusted, "default").await.status, 200);

    let request = EnrollAgent::new("stranger".parse().unwrap(), trusted.key.clone());
    let outcome = site.propose(Change::EnrollAgent(EnrollAgent { is_anonymous: Some(true), ..request })).await;
    let Outcome::Enrolled(enrolled) = outcome else { panic!("{outcome:?}") };
    let stranger = Identity { id: enrolled.agent, key: trusted.key };
    assert_eq!(download(&site, &stranger, "default").await.status, 404);
}

/// Changes `agent.conf` of the default group. Returns the command, if the change has a plan.
async fn configure(site: &Site, text: &str, plan: Option<StagingPlan>) -> Option<CommandId> {
    let edit = FileEdit { path: "agent.conf".parse().unwrap(), content: Some(FileContent::new(text.as_bytes())) };
    let (group, files, staging) = (GroupName::default_group(), NewFiles::Edits(vec![edit]), plan.map(Into::into));
    let change = ChangeGroupFiles { group, files, message: None, staging, based_on: None };
    match site.propose(Change::ChangeGroupFiles(change)).await {
        Outcome::Version(version) => version.command,
        other => panic!("{other:?}"),
    }
}

/// Downloads the files that an agent is offered, and checks that they end with this `agent.conf`.
async fn expect_download(site: &Site, agent: &Identity, text: &str) {
    let hash = notify(site, agent).await["config_hash"].take();
    let body = download(site, agent, "default").await.body;
    assert!(body.ends_with(text.as_bytes()), "{}", String::from_utf8_lossy(&body));
    assert_eq!(hash, config_hash([&body[..]]));
}

/// Returns an active agent that has downloaded the current files.
async fn configured(site: &Site, name: &str) -> Identity {
    configure(site, CURRENT, None).await;
    let agent = site.register(name).await;
    site.until_active(&agent, r#"{"type":"notify"}"#).await;
    expect_download(site, &agent, CURRENT).await;
    agent
}

/// Returns whether the agent is synced, and the part of its files that it has refused.
fn recorded(site: &Site, agent: &Identity) -> (bool, Option<String>) {
    let control = site.replica().view().control;
    let agent = control.agents().get(agent.id).unwrap();
    (control.is_synced(agent), agent.info.refused().map(|refused| refused.part.to_string()))
}

#[tokio::test(flavor = "multi_thread")]
async fn download_and_refusal_are_in_the_log_before_their_responses() {
    let directory = tempfile::tempdir().unwrap();
    let queue = directory.path().join("queue");
    let daemon = UnixDatagram::bind(&queue).unwrap();
    let site = Site::start_forwarding(queue, |_| {}).await;
    let agent = configured(&site, "web-01").await;
    assert_eq!(recorded(&site, &agent), (true, None));
    assert_eq!(site.post(&agent, "stateless", &batch(&agent, &[REFUSAL])).await.status, 202);
    assert_eq!(recorded(&site, &agent), (false, Some("localfile".to_owned())));
    assert_eq!(next_event(&daemon).await, format!("1:[001] (web-01) any->{}", &REFUSAL[2..]));
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_staged_version_reaches_only_the_canary() {
    let site = Site::start().await;
    let (canary, other) = (configured(&site, "web-01").await, configured(&site, "web-02").await);
    let command = configure(&site, STAGED, Some(StagingPlan::DEFAULT)).await.unwrap();
    expect_download(&site, &canary, STAGED).await;
    expect_download(&site, &other, CURRENT).await;
    assert_eq!(site.post(&canary, "stateless", &batch(&canary, &[REFUSAL])).await.status, 202);
    let reason = site.until_stage(&canary, command, Stage::Failed).await;
    assert_eq!(reason, Some(Reason::FilesRejected(ShortText::truncated("localfile"))));
    expect_download(&site, &canary, CURRENT).await;
    // A refusal that arrives after the next download is not about the restored files.
    assert_eq!(site.post(&canary, "stateless", &batch(&canary, &[REFUSAL])).await.status, 202);
    assert_eq!(recorded(&site, &canary), (true, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_download_is_offered_again_and_restarts_the_soak() {
    let site = Site::start().await;
    let canary = configured(&site, "web-01").await;
    let command = configure(&site, STAGED, Some(StagingPlan::DEFAULT)).await.unwrap();
    let mut soaks = Vec::new();
    for _ in 0..2 {
        expect_download(&site, &canary, STAGED).await;
        let delivery = site.replica().view().control.command(command).unwrap().deliveries[&canary.id].clone();
        assert_eq!(delivery.stage, Stage::Acknowledged);
        soaks.push(delivery.since);
    }
    assert!(soaks[0] < soaks[1], "{soaks:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_is_recorded_without_a_receiver_of_events() {
    let site = Site::start().await;
    let agent = configured(&site, "web-01").await;
    assert_eq!(site.post(&agent, "stateless", &batch(&agent, &[REFUSAL])).await.status, 202);
    assert_eq!(recorded(&site, &agent), (false, Some("localfile".to_owned())));
    configure(&site, STAGED, None).await;
    expect_download(&site, &agent, STAGED).await;
    assert_eq!(recorded(&site, &agent), (true, None));
}
