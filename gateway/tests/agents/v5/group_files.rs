//! Tests of group files.

use muster_control::{Change, FileContent, GroupName, Outcome, PutGroupFile};
use muster_wazuh::v5::config_hash;
use serde_json::json;

use crate::support::v5::{Identity, Reply, Site};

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
