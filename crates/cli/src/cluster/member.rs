//! State of one member of a cluster, and its row in a table.

use muster_api::cluster::health::DutyState;
use muster_api::cluster::{ClusterMember, ManagerRestartInfo, ManagerRestartStage};
use muster_control::FaultCause;

use crate::client::names::label;
use crate::output::cell;

/// Number of log entries that a learner may lack before a promotion. The leader makes the final decision.
const MAX_LAG: u64 = 100;

/// Time without contact to the leader after which a member is shown as silent.
const CONTACT_TIMEOUT_MS: u64 = 2_000;

/// The same for a learner, which gets fewer heartbeats.
const LEARNER_CONTACT_TIMEOUT_MS: u64 = 4_000;

/// Returns whether the member is in contact with the leader and lacks at most [`MAX_LAG`] entries.
pub(super) fn has_caught_up(member: &ClusterMember) -> bool {
    !is_silent(member) && member.lag.is_some_and(|lag| lag <= MAX_LAG)
}

/// Returns whether the member has a lease.
pub(super) fn is_running(member: &ClusterMember) -> bool {
    member.registered.as_ref().is_some_and(|node| node.lease_until.is_some())
}

/// Returns whether the member or its manager has to restart, or restarts now.
pub(super) fn is_restarting(member: &ClusterMember) -> bool {
    let is_open =
        |stage: &ManagerRestartStage| matches!(stage, ManagerRestartStage::Ordered | ManagerRestartStage::Restarting);
    member.registered.as_ref().is_some_and(|node| node.restarting)
        || manager_restart(member).is_some_and(|restart| is_open(&restart.state))
}

/// Returns the latest ordered restart of the member's manager.
pub(super) fn manager_restart(member: &ClusterMember) -> Option<&ManagerRestartInfo> {
    member.registered.as_ref()?.manager_restart.as_ref()
}

/// Returns whether the member moves agents to other nodes.
pub(super) fn is_rebalancing(member: &ClusterMember) -> bool {
    member.registered.as_ref().is_some_and(|node| node.rebalancing)
}

/// Returns whether the leader has no contact with the member.
pub fn is_silent(member: &ClusterMember) -> bool {
    let timeout = if member.voter { CONTACT_TIMEOUT_MS } else { LEARNER_CONTACT_TIMEOUT_MS };
    member.last_contact_ms.is_none_or(|ago| ago > timeout)
}

/// Returns the number of connected agents on the member.
pub(super) fn agents(member: &ClusterMember) -> usize {
    member.connected_agents.unwrap_or_default()
}

/// Returns what is missing until the member runs. `None` if nothing is.
pub(super) fn missing(member: &ClusterMember) -> Option<String> {
    if !has_caught_up(member) {
        Some(progress(member))
    } else if !is_running(member) {
        Some("starting".to_owned())
    } else {
        is_restarting(member).then(|| "restart pending".to_owned())
    }
}

/// Describes how far the member has caught up.
pub(super) fn progress(member: &ClusterMember) -> String {
    match member.lag {
        _ if is_silent(member) => "no contact with the leader".to_owned(),
        Some(0) => "starting".to_owned(),
        Some(lag) => format!("{lag} log entries behind"),
        None => "waiting for the first contact with the leader".to_owned(),
    }
}

/// Returns whether the member has reported its health recently, and therefore runs.
pub(super) fn has_reported(member: &ClusterMember) -> bool {
    member.health.as_ref().is_some_and(|health| health.voting != DutyState::Unknown)
}

/// Returns the verdict of a running member in one word.
pub(super) fn health_state(member: &ClusterMember) -> &'static str {
    match &member.health {
        Some(_) if !has_reported(member) => "unknown",
        Some(health) if [&health.voting, &health.clients, &health.alerts].contains(&&DutyState::Failed) => "unhealthy",
        Some(health) if !health.faults.is_empty() => "degraded",
        Some(_) | None => "running",
    }
}

/// Returns a line for each floating address, with the nodes that have it.
pub(super) fn floating_addresses(members: &[ClusterMember]) -> String {
    let mut holders = std::collections::BTreeMap::<_, Vec<String>>::new();
    for member in members {
        for floating in member.health.iter().flat_map(|health| &health.floating_addresses) {
            holders.entry(cell(&floating.address)).or_default().extend(floating.held.then(|| label(member)));
        }
    }
    let line = |(address, nodes): (String, Vec<String>)| match nodes.is_empty() {
        true => format!("floating address {address} is on no reachable node\n"),
        false => format!("floating address {address} is on {}\n", nodes.join(" and ")),
    };
    holders.into_iter().map(line).collect()
}

/// Returns a line for each fault of the members, except for the causes that the rest of the output already shows.
pub(super) fn faults(members: &[ClusterMember], shown: &[FaultCause]) -> String {
    let mut lines = String::new();
    for member in members {
        let mut shown = shown.to_vec();
        for fault in member.health.iter().flat_map(|health| &health.faults) {
            let cause = FaultCause::from(fault.cause.as_str());
            if !shown.contains(&cause) {
                shown.push(cause);
                lines += &format!("{} {}\n", label(member), cell(&fault.detail));
            }
        }
    }
    lines
}

/// Returns a line that says how many more voters may fail.
pub(super) fn fault_tolerance(members: &[ClusterMember]) -> String {
    let voters = || members.iter().filter(|member| member.voter);
    let (all, reachable) = (voters().count(), voters().filter(|voter| !is_silent(voter)).count());
    let responding = || voters().filter(|voter| !is_silent(voter));
    let impaired: Vec<String> = responding()
        .filter_map(|voter| Some(format!(", {} {}", label(voter), cell(voter.impairment.as_ref()?))))
        .collect();
    let tolerance = match reachable.checked_sub(all / 2 + 1).map(|spare| spare.saturating_sub(impaired.len())) {
        None => "no quorum".to_owned(),
        Some(0) => "no fault tolerance".to_owned(),
        Some(1) => "tolerates 1 failure".to_owned(),
        Some(spare) => format!("tolerates {spare} failures"),
    };
    let exception = without_standby(members).map(|(node, address)| {
        format!("; no other node can take over the floating address {} from {node}", cell(address))
    });
    format!(
        "voters: {reachable} of {all} reachable{}, {tolerance}{}\n",
        impaired.concat(),
        exception.unwrap_or_default()
    )
}

/// Returns a floating address that would end with its holder, and the name of that node.
pub(super) fn without_standby(members: &[ClusterMember]) -> Option<(String, &String)> {
    let claims = || {
        let reports = members.iter().filter_map(|member| Some((member, member.health.as_ref()?)));
        reports.flat_map(|(node, health)| health.floating_addresses.iter().map(move |claim| (node, claim)))
    };
    let has_standby = |address: &String| claims().any(|(_, it)| it.address == *address && it.standby);
    claims()
        .find(|(_, claim)| claim.held && !has_standby(&claim.address))
        .map(|(node, claim)| (label(node), &claim.address))
}

/// Headers of the cells of [`row`]. The lag is in log entries.
pub(super) const HEADERS: [&str; 8] = ["ID", "NAME", "PEER ADDRESS", "ROLE", "LAG", "AGENTS", "VERSION", "STATE"];

/// Returns the cells of a member in the table.
pub(super) fn row(member: &ClusterMember, leader: Option<u64>) -> [String; 8] {
    let text = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let node = member.registered.as_ref();
    let role = match member.voter {
        _ if Some(member.node_id) == leader => "leader",
        true if leader.is_none() => "voter",
        true => "follower",
        false => "learner",
    };
    let is_witness = node.is_some_and(|node| node.witness);
    let state = match node.and_then(|node| node.draining_since).filter(|_| !is_witness) {
        _ if is_silent(member) => "unreachable",
        Some(_) if member.connected_agents == Some(0) => "drained",
        Some(_) => "draining",
        None if is_restarting(member) => "restarting",
        None if is_rebalancing(member) => "rebalancing",
        None if member.outdated => "needs upgrade",
        None if is_running(member) => health_state(member),
        None => "starting",
    };
    [
        member.node_id.to_string(),
        text(node.map(|node| node.name.clone())),
        member.peer_address.clone(),
        role.to_owned(),
        text(member.lag.map(|lag| lag.to_string())),
        text(member.connected_agents.map(|count| count.to_string())),
        text(node.map(|node| node.version.clone())),
        if is_witness { format!("{state} (witness)") } else { state.to_owned() },
    ]
}
