//! Tests of upgrades to version 5.0 or later (`docs/internals/agent-protocol-5.md`, section 7).

use std::time::Duration;

use muster_wazuh::v4::{AgentVersion, RequestNumber, ToAgent, UpgradeStep};

use super::virtual_servers::{Deed, Stage, config};
use crate::{Count, Release};

const PACKAGE: &str = "wazuh_agent_v5.0.0_linux_x86_64.deb.wpk";

/// Sends a package to an agent of version 4.14, and the command to install it.
fn install(serves_https: bool) -> Stage {
    let mut stage = Stage::new(config("4.14", 1));
    stage.serves_https = serves_https;
    let steps = [
        UpgradeStep::Open(PACKAGE),
        UpgradeStep::Write(PACKAGE, b"new agent"),
        UpgradeStep::Close(PACKAGE),
        UpgradeStep::Install(PACKAGE, "upgrade.sh"),
    ];
    for (step, number) in steps.into_iter().zip(["a1", "a2", "a3", "a4"]) {
        let request = step.request(AgentVersion::new(4, 14, 7));
        let command = request.strip_prefix(b"upgrade ").unwrap();
        let number = RequestNumber::new(number).unwrap();
        stage.tell(&ToAgent::Request { number, component: "upgrade", command });
    }
    stage
}

#[test]
fn an_agent_that_reaches_the_nodes_over_https_continues_with_the_new_version() {
    let mut stage = install(true);
    stage.pass(Duration::from_secs(20));
    let deeds: Vec<Deed> = stage.timed().into_iter().map(|(_, deed)| deed).collect();
    let says_goodbye = |deed: &Deed| *deed == Deed::Said(b"#!-agent shutdown ".to_vec());
    assert!(deeds.iter().any(says_goodbye), "{deeds:?}");
    assert_eq!(deeds.last(), Some(&Deed::Migrated(Release::FIRST_HTTPS)));
    assert_eq!((stage.stats.online(), stage.count(Count::UpgradeFailures)), (0, 0));
}

#[test]
fn an_agent_that_does_not_reach_them_keeps_its_version_and_says_so() {
    let mut stage = install(false);
    stage.pass(Duration::from_secs(20));
    let said = stage.said();
    let failures = said.iter().filter(|text| text.contains(r#""status":"Failed""#)).count();
    assert_eq!((failures, stage.stats.online(), stage.count(Count::UpgradeFailures)), (1, 1, 1), "{said:?}");
}
