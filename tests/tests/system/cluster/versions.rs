//! Rolling upgrade of the nodes from the previous version.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use muster_control::FeatureLevel;
use muster_simulator::{Agent, Enroller, Fleet, Member};
use muster_tests::{
    Cluster, PASSWORD, QUICK, RELEASED_LEVEL, Settings, enroll, enroll_with, light_logging_config, until,
};
use serde_json::json;
use tokio::process::Command;

use crate::PROGRAM;
use crate::deployment::containers::restart_all;
use crate::load::Writers;

const DEADLINE: Duration = Duration::from_secs(60);

const AGENTS: usize = 10;

/// Returns the path of the last release, which `tools/previous` builds.
pub(crate) fn previous() -> PathBuf {
    std::env::var_os("MUSTER_PREVIOUS").expect("MUSTER_PREVIOUS is the path of the last release").into()
}

/// Returns the feature level that a node reports.
async fn level(cluster: &Cluster, number: usize) -> Result<u64, String> {
    let raft_status = cluster.raft(number).await?;
    raft_status["feature_level"].as_u64().ok_or_else(|| raft_status.to_string())
}

/// Waits until all nodes report this feature level.
pub(crate) async fn until_level(cluster: &Cluster, expected: FeatureLevel) {
    for number in 0..cluster.size() {
        until("the feature level rises", DEADLINE, async || match level(cluster, number).await? {
            level if level == u64::from(expected.get()) => Ok(()),
            level => Err(format!("node {number} has level {level}")),
        })
        .await;
    }
}

/// Transfers the leadership to a node. The first request has to succeed, without a second election.
async fn transfer_leadership(cluster: &Cluster, to: usize) {
    let (from, term) = cluster.leader().await;
    if from == to {
        return;
    }
    let response = cluster.api(to).put(&format!("/v1/cluster/leader?to={}", to + 1)).await.expect("the node responds");
    assert!(response.is_success(), "{response:?}");
    // A node that has not heard of the new leader yet reports the earlier one.
    until("all nodes know the new leader", DEADLINE, async || {
        for number in 0..cluster.size() {
            let status = cluster.raft(number).await?;
            let now = status["term"].as_u64().ok_or_else(|| status.to_string())?;
            assert!(now <= term + 1, "a second election after the transfer from node {from}: {status}");
            if (status["leader"].as_u64(), now) != (Some(to as u64 + 1), term + 1) {
                return Err(format!("node {number}: {status}"));
            }
        }
        Ok(())
    })
    .await;
}

/// Returns the audit records of a group, as `muster audit` of this version prints them. The node may have the previous
/// version.
async fn audit(cluster: &Cluster, number: usize, group: &str) -> String {
    let api = format!("https://{}", cluster.node(number).layout().api);
    let mut command = Command::new(PROGRAM);
    command.args(["audit", "--since", "1h", "--object", &format!("group {group}"), "-o", "name", "--api", &api]);
    command.arg("--ca").arg(cluster.server_certificate()).env("MUSTER_PASSWORD", PASSWORD).stdin(Stdio::null());
    let output = command.output().await.expect("the program starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

mod needs_last_release {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs the last release: run `make upgrade`"]
    async fn open_enrollment_survives_an_upgrade_until_a_password_is_set() {
        let mut cluster = Cluster::start(previous(), Settings::new()).await;
        until_level(&cluster, RELEASED_LEVEL).await;
        let servers: Vec<_> = cluster.layouts().map(|layout| layout.enrollment.to_string()).collect();
        let at = |number: usize| Enroller::new(vec![servers[number].clone()]);
        for number in 0..cluster.size() {
            cluster.node_mut(number).stop().await;
            cluster.node_mut(number).install(PROGRAM);
            cluster.node_mut(number).start();
            cluster.node_ready(number).await;
            enroll_with(&at(number), &format!("during-{number}"), 1).await;
        }
        until_level(&cluster, FeatureLevel::NEWEST).await;
        enroll(&cluster, "after", 3).await;

        cluster.node_mut(0).stop().await;
        cluster.configure(0, None, |settings| settings.with("enrollment.password", "for-agents"));
        cluster.node_mut(0).start();
        cluster.node_ready(0).await;
        until("a node without a setting follows the record", DEADLINE, async || {
            let machine = at(1).with_password(Some("for-agents".to_owned())).with_attempts(1, Duration::ZERO);
            machine.enroll("with-password", 0).await.map_err(|error| error.to_string())
        })
        .await;
        assert!(at(1).with_attempts(1, Duration::ZERO).enroll("stranger", 0).await.is_err());
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs the last release: run `make upgrade`"]
    async fn rolling_upgrade_works_under_load_and_prevents_downgrade() {
        let previous = previous();
        let mut cluster = Cluster::start(&previous, Settings::new().with_group_files().with_analysis_daemons()).await;
        until_level(&cluster, RELEASED_LEVEL).await;
        let identities = enroll(&cluster, "agent", AGENTS).await;
        let names: Vec<_> = identities.iter().map(|identity| identity.name.to_string()).collect();
        let config = light_logging_config(&cluster, QUICK);
        let fleet = Fleet::of(identities.into_iter().map(|identity| Member::new(config.clone(), identity, 0)));
        let writers = Writers::start(&cluster, "while-versions-differ");
        let has_new_level = RELEASED_LEVEL < FeatureLevel::NEWEST;
        for number in 0..cluster.size() {
            restart_all(cluster.api((number + 1) % 3), fleet.agents()).await;
            // Version 0.7.0 loses the lines that are under way when it stops.
            fleet.pause_logs().await;
            cluster.node_mut(number).stop().await;
            fleet.agents().iter().for_each(Agent::resume_log);
            cluster.node_mut(number).install(PROGRAM);
            cluster.node_mut(number).start();
            cluster.node_ready(number).await;
            let before = writers.acknowledged();
            until("writes succeed", DEADLINE, async || {
                let now = writers.acknowledged();
                if now > before + 20 { Ok(()) } else { Err(format!("{now} acknowledged writes, {before} before")) }
            })
            .await;
            if number == 0 {
                // Both other voters have the previous version. So has the earlier leader.
                transfer_leadership(&cluster, 0).await;
                let created = cluster.api(0).post("/groups", json!({ "group_id": "audited" })).await;
                created.expect("the node responds").success();
                let records = audit(&cluster, 0, "audited").await;
                assert_eq!(records.lines().count(), 1, "{records}");
                assert_eq!(audit(&cluster, 1, "audited").await, records);
            }
            if number == 1 {
                // The next leader has the previous version, the two voters have this one.
                transfer_leadership(&cluster, 0).await;
                transfer_leadership(&cluster, 2).await;
                // Only a leader of this version could raise the level. It must not do so yet.
                transfer_leadership(&cluster, number).await;
                until("the leader has found the outdated members", DEADLINE, async || {
                    let raft_status = cluster.raft(number).await?;
                    let outdated: Vec<_> = raft_status["members"].as_array().into_iter().flatten().collect();
                    let outdated = outdated.iter().filter(|member| member["outdated"] == true);
                    let outdated: Vec<_> = outdated.map(|member| member["node_id"].as_u64()).collect();
                    let expected = if has_new_level { vec![Some(3)] } else { vec![] };
                    if outdated == expected { Ok(()) } else { Err(raft_status.to_string()) }
                })
                .await;
                assert_eq!(level(&cluster, number).await, Ok(RELEASED_LEVEL.get().into()));
            }
        }
        until_level(&cluster, FeatureLevel::NEWEST).await;
        restart_all(cluster.api(0), fleet.agents()).await;
        let outcomes = writers.stop().await.with_agents(names);

        // A downgrade works only as long as the previous version understands the log.
        cluster.node_mut(2).stop().await;
        cluster.node_mut(2).install(previous);
        cluster.node_mut(2).start();
        if has_new_level {
            let status = cluster.node_mut(2).ended(DEADLINE).await;
            let log = cluster.node(2).log();
            let message = log.lines().last().expect("the log is not empty");
            assert!(
                !status.success() && message.starts_with("muster: ") && message.contains(" version "),
                "{status}: {message}"
            );
        } else {
            cluster.node_ready(2).await;
            cluster.node_mut(2).stop().await;
        }
        cluster.node_mut(2).install(PROGRAM);
        cluster.node_mut(2).start();
        cluster.node_ready(2).await;
        for number in 0..cluster.size() {
            outcomes.check_besides(cluster.api(number), &["audited"]).await;
        }
        cluster.agree().await;
        cluster.check_events(&fleet).await;
    }
}
