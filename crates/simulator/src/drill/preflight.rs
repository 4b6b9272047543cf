//! Checks before the first change: permissions, fault tolerance, ports and the enrollment password.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use futures_util::future::join_all;
use muster_api::cluster::Members;
use muster_api::wazuh::login::GetMyPolicies;
use muster_cli::cluster::readiness;
use muster_cli::input::UsageError;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::api::Api;
use super::args::FaultKind;
use super::leftovers::{Leftovers, RunName};
use super::target::{Address, Node, Product, Target};
use crate::enroll::EnrollError;

/// Permissions that every drill needs.
const ACTIONS: [&str; 7] =
    ["cluster:read", "agent:read", "agent:restart", "agent:delete", "group:read", "group:create", "group:delete"];

/// Time for which the drill waits for a cluster that is not ready, for example during an election.
const READY_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for the response of an enrollment port.
const ENROLLMENT_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn check_permissions(api: &Api, product: Product, fault: FaultKind) -> anyhow::Result<()> {
    let policies = api.ask(&GetMyPolicies::request()).await?.body["data"].take();
    let mut actions = ACTIONS.to_vec();
    if product == Product::Muster {
        actions.push("agent:create");
        actions.extend((fault == FaultKind::Planned).then_some("cluster:update_config"));
    }
    actions.retain(|action| !allows_everywhere(&policies, action));
    ensure!(actions.is_empty(), "the drill needs these permissions for all resources: {}", actions.join(", "));
    Ok(())
}

/// Returns whether the policies allow an action for agents and groups that do not exist yet.
fn allows_everywhere(policies: &Value, action: &str) -> bool {
    let effects = policies[action].as_object().into_iter().flatten();
    let general: Vec<&Value> = effects.filter(|(resource, _)| resource.ends_with(":*")).map(|(_, it)| it).collect();
    general.iter().all(|effect| *effect == "allow") && (!general.is_empty() || policies["rbac_mode"] == "black")
}

/// Checks that the cluster would keep working without each of the `victims`.
pub(super) async fn check_tolerance(
    api: &Api,
    target: &Target,
    victims: &[&Node],
    fault: FaultKind,
    leftovers: &[Leftovers],
) -> anyhow::Result<()> {
    for victim in victims {
        let has_other = target.agent_nodes().any(|node| node.name != victim.name);
        ensure!(has_other, "the cluster would not tolerate the loss of {}: no other node takes agents", victim.name);
    }
    if target.product == Product::Wazuh {
        return Ok(());
    }
    let began = Instant::now();
    loop {
        let mut members = api.members().await?;
        for member in &mut members.members {
            if leftovers.iter().any(|run| run.has_drained(member)) {
                member.registered.iter_mut().for_each(|node| node.draining_since = None);
            }
        }
        let Some(reason) = victims.iter().find_map(|victim| intolerance(&members, victim, fault)) else { break };
        ensure!(began.elapsed() < READY_TIMEOUT, "the cluster is not ready for a drill: {reason}");
        sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

/// Returns why a node must not fail now.
pub(super) fn intolerance(members: &Members, victim: &Node, fault: FaultKind) -> Option<String> {
    let loses_quorum = fault != FaultKind::Planned && !readiness::keeps_quorum_without(members, victim.id);
    readiness::unready(members).or_else(|| loses_quorum.then(|| format!("it has no quorum without {}", victim.name)))
}

/// Returns what would keep agents from using an address. A fault would then cause a real outage.
///
/// # Errors
/// Fails if the enrollment password is missing or wrong.
pub(super) async fn check_addresses(api: &Api, target: &Target, password: Option<&str>) -> anyhow::Result<Vec<String>> {
    let (mut obstacles, mut addresses) = (Vec::new(), Vec::from_iter(target.direct.iter().chain(&target.shared)));
    if target.product == Product::Muster {
        let members = api.members().await?;
        // A drain at this point is that of a killed drill. The run ends it, and then checks the rest.
        match members.members.iter().find(|member| readiness::is_drained(member)) {
            Some(drained) => {
                let drained = drained.registered.as_ref().map(|node| &node.name);
                addresses.retain(|address| address.node.is_some() && address.node.as_ref() != drained);
            }
            None => obstacles.extend(readiness::stuck_address(&members)),
        }
    }
    let run = &RunName::new(Duration::ZERO);
    let pings = addresses.iter().map(async |address| match target.ping(address).await {
        Ok(()) => Ok(()),
        Err(_) => target.ping(address).await,
    });
    for (address, ping) in addresses.iter().zip(join_all(pings).await) {
        let owner = owner(target, address);
        if let Err(cause) = ping {
            obstacles.push(format!("agents cannot reach {owner} at {}: {cause}", address.channel));
        } else if let Some(server) = &address.enrollment
            && let Some(cause) = check_enrollment(target, server, run, password).await?
        {
            obstacles.push(format!("agents cannot enroll with {owner} at {server}: {cause}"));
        }
    }
    Ok(obstacles)
}

/// Names what is behind an address. Published ports of containers do not show their node, but they have the nodes' order.
fn owner(target: &Target, address: &Address) -> String {
    let position = target.direct.iter().position(|direct| direct.channel == address.channel);
    match (&address.node, position.and_then(|position| target.agent_nodes().nth(position))) {
        (Some(node), _) => node.clone(),
        (None, Some(node)) => format!("a node, probably {},", node.name),
        (None, None) if address.is_floating => "the floating address".to_owned(),
        (None, None) => "the shared address".to_owned(),
    }
}

/// Enrolls into a group that does not exist. A manager checks the password first, and then refuses the
/// group, so this creates no agent. Returns the cause of any other result.
pub(super) async fn check_enrollment(
    target: &Target,
    server: &str,
    run: &RunName,
    password: Option<&str>,
) -> anyhow::Result<Option<String>> {
    let enroller = target.enroller(server, password, &format!("{run}-missing"));
    Ok(match timeout(ENROLLMENT_TIMEOUT, enroller.enroll(&run.agent(0), 0)).await {
        Ok(Ok(agent)) => bail!("{server} enrolled an agent into a missing group: remove the agent {}", agent.id),
        Ok(Err(EnrollError::Refused { reason })) if reason.contains("Invalid group") => None,
        Ok(Err(EnrollError::Refused { reason })) if reason.contains("Invalid password") => {
            let problem = if password.is_some() { "refuses the" } else { "needs an" };
            let remedy = "set --enrollment-password-file or MUSTER_ENROLLMENT_PASSWORD";
            bail!(UsageError(format!("{server} {problem} enrollment password: {remedy}")))
        }
        Ok(Err(error)) => Some(format!("{:#}", anyhow::Error::new(error))),
        Err(_) => Some(format!("no response within {ENROLLMENT_TIMEOUT:?}")),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_permission_must_cover_new_objects() {
        let allows =
            |effects, mode| allows_everywhere(&json!({ "agent:read": effects, "rbac_mode": mode }), "agent:read");
        assert!(allows(json!({ "agent:id:*": "allow", "agent:id:001": "deny" }), "white"));
        assert!(allows(json!(null), "black"));
        assert!(!allows(json!(null), "white"));
        assert!(!allows(json!({ "agent:group:web": "allow" }), "white"));
        assert!(!allows(json!({ "agent:id:*": "deny" }), "black"));
    }
}
