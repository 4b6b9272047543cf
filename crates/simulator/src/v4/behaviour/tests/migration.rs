//! Tests of upgrades to version 5.0 or later (`docs/internals/agent-protocol-5.md`, section 7).

use std::time::Duration;

use muster_wazuh::v4::{AgentVersion, RequestNumber, ToAgent, UpgradeStep};

use super::virtual_servers::{AgentAction, Harness, config};
use crate::{Count, Release};

const PACKAGE: &str = "wazuh_agent_v5.0.0_linux_x86_64.deb.wpk";

/// Sends a package to an agent of version 4.14, and the command to install it.
fn install(serves_https: bool) -> Harness {
    let mut harness = Harness::new(config("4.14", 1));
    harness.serves_https = serves_https;
    harness.pass(crate::AgentTimings::real().upgrade_wait);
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
        harness.deliver(&ToAgent::Request { number, component: "upgrade", command });
    }
    harness
}

#[test]
fn upgrade_to_v5_succeeds_if_https_is_reachable() {
    let mut harness = install(true);
    harness.pass(Duration::from_secs(20));
    let actions: Vec<AgentAction> = harness.timed().into_iter().map(|(_, action)| action).collect();
    let is_shutdown = |action: &AgentAction| *action == AgentAction::Sent(b"#!-agent shutdown ".to_vec());
    assert!(actions.iter().any(is_shutdown), "{actions:?}");
    assert_eq!(actions.last(), Some(&AgentAction::Migrated(Release::FIRST_HTTPS)));
    assert_eq!((harness.stats.online(), harness.count(Count::UpgradeFailures)), (0, 0));
}

#[test]
fn upgrade_to_v5_reports_failure_if_https_is_unreachable() {
    let mut harness = install(false);
    harness.pass(Duration::from_secs(20));
    let sent_texts = harness.sent_texts();
    let failures = sent_texts.iter().filter(|text| text.contains(r#""status":"Failed""#)).count();
    assert_eq!((failures, harness.stats.online(), harness.count(Count::UpgradeFailures)), (1, 1, 1), "{sent_texts:?}");
}
