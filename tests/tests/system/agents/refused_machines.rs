//! Machines that cannot get in become a problem.

use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{AgentConfig, AgentTimings, Enroller, Fleet};
use muster_tests::{Cluster, QUICK, Settings, enroll_with, fleet_config, until};

use crate::PROGRAM;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn another_node_names_the_machines_and_each_cause() {
    let cluster = Cluster::start(PROGRAM, Settings::new().with("enrollment.password", "the-right-one")).await;
    let enroller = |password: &str| {
        let enroller = Enroller::new(vec![cluster.node(0).layout().enrollment.to_string()]);
        enroller.with_password(Some(password.to_owned()))
    };
    let (mut updated, newer) = (enroll_with(&enroller("the-right-one"), "old", 34).await, "4.15.0".parse().unwrap());
    let removed = updated.split_off(4);
    let ids = Vec::from_iter(removed.iter().map(|agent| agent.id.as_str())).join(",");
    cluster.any().delete(&format!("/agents?agents_list={ids}&status=all&older_than=0s")).await.unwrap().success();
    let timings = AgentTimings { retry: Duration::from_secs(2), ..QUICK };
    let mut config = AgentConfig { enroller: None, ..(*fleet_config(&cluster, timings)).clone() };
    config.servers.truncate(1);
    let _removed = Fleet::launch(Arc::new(config.clone()), removed);
    let _updated = Fleet::launch(Arc::new(AgentConfig { release: newer, ..config }), updated);
    let enrollers = [
        ("new-1", enroller("the-right-one").with_groups(Some("Servers".to_owned()))),
        ("new-2", enroller("last-year")),
        ("new-3", enroller("the-right-one").with_releases(vec![newer])),
    ]
    .map(|(name, enroller)| (name, enroller.with_attempts(1, Duration::ZERO)));
    let keep_enrolling = async {
        let mut attempts = tokio::time::interval(Duration::from_secs(10));
        loop {
            attempts.tick().await;
            for (name, enroller) in &enrollers {
                assert!(enroller.enroll(name, 0).await.is_err(), "{name}");
            }
        }
    };
    let expected: [&[&str]; 4] = [
        &["at least 30 machines", "unknown agent id"],
        &["at least 5 machines", "(old-", "new-3", "(version v4.15.0)", "agents.allow_higher_versions"],
        &["new-1", "(group Servers)"],
        &["new-2", "password"],
    ];
    let listed = until("all causes are listed", Duration::from_secs(180), async || {
        let body = cluster.api(1).get("/v1/problems").await.map_err(|error| format!("{error:?}"))?.body;
        let details =
            || body["problems"].as_array().into_iter().flatten().filter_map(|problem| problem["detail"].as_str());
        let is_listed = |words: &[&str]| details().any(|detail| words.iter().all(|word| detail.contains(word)));
        if expected.into_iter().all(is_listed) { Ok(()) } else { Err(body.to_string()) }
    });
    tokio::select! {
        () = listed => assert!(cluster.node(0).log().contains("group Servers")),
        () = keep_enrolling => {}
    }
}
