//! Tests of restarts, reconnects and active responses.

use muster_control::{
    ActiveResponse, Change, CommandId, CommandKind, IssueCommand, MessageFormat, Millis, Selector, Shared, Stage,
    TriggeredMessage, TriggeredResponse,
};
use serde_json::json;
use tokio::io::AsyncWriteExt;

use crate::support::v5::{Identity, Reply, Request, Site};

const STARTUP: &str = r#"{"type":"startup","version":"v5.0.0"}"#;
const NOTIFY: &str = r#"{"type":"notify"}"#;

fn command(kind: CommandKind, selector: Selector) -> IssueCommand {
    IssueCommand::new(kind, selector, None, Millis::from_secs(60))
}

async fn issue(site: &Site, agent: &Identity, kind: CommandKind) -> CommandId {
    site.issue(agent, command(kind, Selector::Agents(vec![agent.id]))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_is_offered_until_the_agent_has_restarted() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    site.until_active(&agent, NOTIFY).await;
    let command = issue(&site, &agent, CommandKind::Restart).await;
    let first = site.tasks(&agent, NOTIFY).await;
    assert_eq!((&first[0]["task_type"], first.as_array().map(Vec::len)), (&json!("agent_restart"), Some(1)));
    assert_eq!(site.tasks(&agent, NOTIFY).await, first, "the response was lost");
    let events = Request::post("/wazuh-manager/stateless", &agent.token(site.replica()), b"");
    assert_eq!(site.send(&events.with_plain_body(vec![b' '; 5 << 20])).await.status, 413, "the node reads the events");
    site.shut_down(&agent).await;
    site.tasks(&agent, STARTUP).await;
    site.until_stage(&agent, command, Stage::Confirmed).await;

    site.until_active(&agent, NOTIFY).await;
    issue(&site, &agent, CommandKind::Restart).await;
    let second = site.tasks(&agent, NOTIFY).await;
    assert!(second[0]["task_id"].is_string() && second[0]["task_id"] != first[0]["task_id"], "{second}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reconnect_command_makes_the_agent_reload() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    site.until_active(&agent, NOTIFY).await;
    issue(&site, &agent, CommandKind::Reconnect).await;
    assert_eq!(site.tasks(&agent, NOTIFY).await[0]["task_type"], "agent_reload");
}

#[tokio::test(flavor = "multi_thread")]
async fn active_responses_for_an_agent_are_in_one_response() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    site.until_active(&agent, NOTIFY).await;
    let addresses = ["198.51.100.7", "198.51.100.8"];
    for address in addresses {
        let arguments = vec!["-".parse().unwrap(), address.parse().unwrap()];
        let response = ActiveResponse { command: "block-ip600".parse().unwrap(), arguments, alert: None };
        let issue_command = command(CommandKind::ActiveResponse, Selector::Agents(vec![agent.id]));
        site.issue(&agent, IssueCommand { active_response: Some(Shared::new(response)), ..issue_command }).await;
    }
    let tasks = site.tasks(&agent, NOTIFY).await;
    assert_eq!(site.tasks(&agent, NOTIFY).await, tasks, "the response was lost");
    let tasks = tasks.as_array().unwrap();
    assert_ne!(tasks[0]["task_id"], tasks[1]["task_id"]);
    assert_eq!(tasks.len(), addresses.len());
    for (task, address) in tasks.iter().zip(addresses) {
        let (document, response) = (&task["payload"], &task["payload"]["wazuh"]["active_response"]);
        assert_eq!((&task["task_type"], &document["source"]["ip"]), (&json!("active_response"), &json!(address)));
        let program = (&response["executable"], &response["type"], &response["stateful_timeout"]);
        assert_eq!(program, (&json!("block-ip"), &json!("stateful"), &json!(600)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn triggered_response_is_offered_beside_a_restart() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    site.until_active(&agent, NOTIFY).await;
    issue(&site, &agent, CommandKind::Restart).await;
    assert_eq!(site.tasks(&agent, NOTIFY).await[0]["task_type"], "agent_restart");

    let addresses = ["198.51.100.7", "198.51.100.8"];
    let message = |address: &str| {
        let parameters = json!({ "extra_args": [], "alert": { "data": { "srcip": address } } });
        let text = json!({ "version": 1, "command": "firewall-drop600", "parameters": parameters });
        TriggeredMessage { agent: Some(agent.id), payload: format!("#!-execd {text}").into_bytes() }
    };
    let triggered = TriggeredResponse {
        format: Some(MessageFormat::ExecdJson),
        messages: addresses.into_iter().map(message).collect(),
    };
    let program = ActiveResponse { command: "firewall-drop600".parse().unwrap(), arguments: Vec::new(), alert: None };
    let issue_command = IssueCommand {
        active_response: Some(Shared::new(program)),
        triggered: Some(Shared::new(triggered)),
        ..command(CommandKind::ActiveResponse, Selector::Agents(vec![agent.id]))
    };
    site.propose(Change::IssueCommand(issue_command)).await;

    let tasks = site.tasks(&agent, NOTIFY).await;
    assert_eq!(site.tasks(&agent, NOTIFY).await, tasks, "the response was lost");
    assert_eq!((tasks.as_array().map(Vec::len), &tasks[2]["task_type"]), (Some(3), &json!("agent_restart")));
    assert_ne!(tasks[0]["task_id"], tasks[1]["task_id"]);
    for (number, address) in addresses.into_iter().enumerate() {
        let document = &tasks[number]["payload"];
        let program = &document["wazuh"]["active_response"]["executable"];
        assert_eq!((program, &document["source"]["ip"]), (&json!("block-ip"), &json!(address)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_offers_to_many_agents_share_few_log_entries() {
    const AGENTS: usize = 40;
    let site = Site::start().await;
    let mut agents = Vec::new();
    for number in 0..AGENTS {
        agents.push(site.register(&format!("web-{number}")).await);
        site.until_active(&agents[number], NOTIFY).await;
    }
    let issue_command = command(CommandKind::Restart, Selector::All);
    site.propose(Change::IssueCommand(issue_command)).await;
    let mut streams = Vec::new();
    for _ in &agents {
        streams.push(site.tls.connect(site.address()).await);
    }
    let before = site.replica().view().index.get();
    for (stream, agent) in streams.iter_mut().zip(&agents) {
        let notify = Request::post("/wazuh-manager/control", &agent.token(site.replica()), NOTIFY.as_bytes());
        stream.write_all(&notify.encode()).await.unwrap();
    }
    for stream in &mut streams {
        assert_eq!(Reply::read(stream).await.json()["tasks"][0]["task_type"], "agent_restart");
    }
    let entries = site.replica().view().index.get() - before;
    assert!(entries <= AGENTS as u64 / 2, "{entries} entries for {AGENTS} agents");
}
