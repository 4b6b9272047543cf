//! Tests that the files of a manager are as the setup writes them.

use std::time::Duration;

use super::Finding;
use crate::home::Home;
use crate::setup::{Account, ApiYaml, Identity, InternalOptions, OssecConf, Permissions, Ports, SetupError};

/// Fix for a file that the setup cannot read either.
const CORRECT: &str = "correct this, then run `muster manager setup`";

/// Number of paths that a finding names.
const SHOWN_PATHS: usize = 5;

/// Tests `ossec.conf`. `disconnection_time` is that of the node.
pub fn ossec_conf(home: &Home, identity: Identity<'_>, ports: Ports, disconnection_time: Duration) -> Vec<Finding> {
    let read = || -> Result<_, SetupError> {
        let file = OssecConf::read(home)?;
        Ok((file.correct(identity, ports)?.1, file.disconnection_time()?))
    };
    let (corrections, seconds) = match read() {
        Ok(found) => found,
        Err(error) => return vec![Finding::failed("ossec.conf", error, CORRECT)],
    };
    let section = |(name, right): (&str, String)| {
        let faults: Vec<_> = corrections.iter().filter(|one| one.section == name).map(|one| &*one.fault).collect();
        let check = format!("ossec.conf <{name}>");
        if faults.is_empty() {
            Finding::passed(&check, right)
        } else {
            Finding::failed(&check, faults.join("; "), Finding::SET_UP)
        }
    };
    let sections = [
        ("remote", "remoted accepts no agents".to_owned()),
        ("auth", "authd is off".to_owned()),
        ("cluster", format!("{} is a master of {} without workers", identity.node, identity.cluster)),
    ];
    let (check, of_node) = ("ossec.conf <global>", disconnection_time.as_secs());
    let time = if seconds < of_node {
        let detail = format!("monitord marks agents as disconnected after {seconds} s, muster only after {of_node} s");
        Finding::failed(check, detail, "give <agents_disconnection_time> the value of agents.disconnection_time")
    } else {
        Finding::passed(
            check,
            format!("silent agents time out after {seconds} s in monitord, and after {of_node} s in muster"),
        )
    };
    sections.into_iter().map(section).chain([time]).collect()
}

/// Tests `local_internal_options.conf`.
pub fn internal_options(home: &Home) -> Finding {
    let check = "internal options";
    match InternalOptions::read(home).map(|options| options.correct()) {
        Ok(None) => Finding::passed(check, "monitord raises no alerts about agents"),
        Ok(Some(_)) => {
            let detail = "monitord.monitor_agents is not 0, so monitord can raise false alerts about agents";
            Finding::failed(check, detail, Finding::SET_UP)
        }
        Err(error) => Finding::failed(check, error, CORRECT),
    }
}

/// Tests that the manager's API is on the port to which the node forwards requests, or at least on none of the node.
pub fn api_yaml(home: &Home, upstream_port: Option<u16>, ports: &Ports) -> Finding {
    let check = "api.yaml";
    let (file, port) = match ApiYaml::read(home).and_then(|file| file.port().map(|port| (file, port))) {
        Ok(found) => found,
        Err(error) => return Finding::failed(check, error, CORRECT),
    };
    if ports.is_taken(port) {
        return Finding::failed(check, format!("the manager's API and muster both use port {port}"), Finding::SET_UP);
    }
    match upstream_port.filter(|expected| file.correct(*expected).is_some()) {
        Some(expected) => {
            let detail = format!("the manager's API is not set to https://127.0.0.1:{expected}, which is upstream.url");
            Finding::failed(check, detail, Finding::SET_UP)
        }
        None => Finding::passed(check, format!("the manager's API listens on port {port}")),
    }
}

/// Tests that the user of the manager can use all files of the node.
pub fn permissions(permissions: &Permissions) -> Finding {
    let (check, obstacles) = ("permissions", permissions.obstacles());
    let user = Account::user_name(permissions.account().user);
    if obstacles.is_empty() {
        return Finding::passed(check, format!("the user {user} can use all files of the node"));
    }
    let mut texts: Vec<_> = obstacles.iter().take(SHOWN_PATHS).map(|one| permissions.describe(one)).collect();
    if obstacles.len() > SHOWN_PATHS {
        texts.push(format!("and {} more", obstacles.len() - SHOWN_PATHS));
    }
    let fix = match obstacles.iter().find(|(path, _)| !permissions.is_own(path)) {
        Some((path, _)) => format!("give the user {user} access to {}", path.display()),
        None => "run `muster manager setup`".to_owned(),
    };
    Finding::failed(check, texts.join("; "), fix)
}
