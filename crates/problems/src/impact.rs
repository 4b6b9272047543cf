//! What stops working if one host fails. It uses the same facts as the search for problems.

use muster_control::{Duty, HostFacts, Node, SettingsDigest};

use crate::facts::{Facts, Member};
use crate::kinds::hosts::describe;
use crate::problem::Severity;

/// One thing that stops working.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effect {
    /// Its name in the API, such as `quorum`.
    pub kind: &'static str,
    /// Critical if changes, events or alerts are lost.
    pub severity: Severity,
    /// Its description, as sentences.
    pub detail: String,
}

/// The effects of the failure of one host, while all others stay as they are now.
#[derive(Clone, Debug, Default)]
pub struct Impact {
    /// What stops working, the most serious first.
    pub effects: Vec<Effect>,
    /// What the facts do not tell, as sentences.
    pub not_checked: Vec<String>,
    /// Whether the settings of the hosts were compared. Otherwise critical effects may be missing.
    pub has_compared_hosts: bool,
}

impl Impact {
    /// Returns the impact of this node's failure. For a node that is down, it is what has stopped already.
    pub fn of(facts: &Facts<'_>, node: &Node) -> Self {
        let mut impact = Self::default();
        impact.check_quorum(facts, node);
        impact.check_analysis(facts, node);
        impact.check_floating_addresses(facts, node);
        let notifications = facts.control.notifications();
        let others: Vec<_> = facts.nodes().filter(|other| other.lease_until.is_some() && other.id != node.id).collect();
        let host_of = |node: &Node| notifications.node(node.id)?.host.as_deref();
        let hosts: Option<Vec<_>> = others.iter().map(|other| Some((*other, host_of(other)?))).collect();
        if let Some((host, hosts)) = host_of(node).zip(hosts) {
            impact.compare(host, &hosts);
            impact.has_compared_hosts = true;
            if !host.serves_dashboard && !hosts.iter().any(|(_, other)| other.serves_dashboard) {
                impact.not_checked.push("Dashboard not checked: no login in the last hour.".to_owned());
            }
        } else {
            let text =
                "Host settings and log collectors not checked: a node has just started, or runs an older version.";
            impact.not_checked.push(text.to_owned());
        }
        if node.draining_since.is_some() && !facts.control.is_witness(node.id) {
            let text =
                "The agents from before the drain were not checked. An agent with no other server stays offline.";
            impact.not_checked.push(text.to_owned());
        }
        let has_backups = |node: &Node| notifications.backups(node.id).is_some_and(|status| status.failure.is_none());
        if has_backups(node) && !others.iter().any(|other| has_backups(other)) {
            impact.add("backups", Severity::Warning, "No other node writes backups.");
        }
        impact
    }

    /// Adds an effect at the place of its severity.
    pub fn add(&mut self, kind: &'static str, severity: Severity, detail: impl Into<String>) {
        self.effects.push(Effect { kind, severity, detail: detail.into() });
        self.effects.sort_by_key(|effect| effect.severity);
    }

    fn check_quorum(&mut self, facts: &Facts<'_>, node: &Node) {
        let can_serve = |voter: &&Member| {
            let is_up = facts.control.node(voter.node).is_some_and(|known| known.lease_until.is_some());
            is_up && voter.node != node.id && voter.health.can(Duty::Voting) && !voter.is_restored
        };
        let (voters, left) = (facts.voters().count(), facts.voters().filter(can_serve).count());
        if facts.voters().any(|voter| voter.node == node.id) && left <= voters / 2 {
            let detail = format!(
                "The cluster loses its quorum, with {left} of {voters} voters still healthy. Enrollment, commands and changes stop."
            );
            self.add("quorum", Severity::Critical, detail);
        }
    }

    fn check_analysis(&mut self, facts: &Facts<'_>, node: &Node) {
        // A node that is down has no verdict, so the log says whether it had a manager.
        let has_manager = facts.control.notifications().node(node.id).is_some_and(|own| own.analysis.is_some());
        let can_take_over = |other: &Node| {
            let accepts_agents = other.lease_until.is_some() && other.draining_since.is_none();
            accepts_agents && facts.member(other.id).is_some_and(|member| member.health.can(Duty::Alerts))
        };
        if has_manager && !facts.nodes().filter(|other| other.id != node.id).any(can_take_over) {
            let detail = "No other host accepts agents and has a working manager, so events raise no alerts.";
            self.add("analysis", Severity::Critical, detail);
        }
    }

    fn check_floating_addresses(&mut self, facts: &Facts<'_>, node: &Node) {
        let claims = facts.member(node.id).into_iter().flat_map(|member| &member.health.access.claims);
        for address in claims.filter(|claim| claim.is_held).map(|claim| claim.address) {
            let others = facts.members.iter().filter(|other| other.node != node.id);
            let others: Vec<_> = others.filter_map(|other| other.health.access.claim(address)).collect();
            let detail = if others.iter().any(|claim| claim.is_held) {
                format!("Several hosts have the floating address {address}, so its agents are already losing events.")
            } else if others.iter().all(|claim| claim.offer == 0) {
                format!("No other host can take over the floating address {address}.")
            } else {
                continue;
            };
            self.add("floating_address", Severity::Critical, detail);
        }
    }

    fn compare(&mut self, host: &HostFacts, others: &[(&Node, &HostFacts)]) {
        let is_only_here = |has: &dyn Fn(&HostFacts) -> bool| has(host) && !others.iter().any(|(_, other)| has(other));
        for (node, other) in others {
            let of_detection = host.settings.iter().filter(|own| SettingsDigest::decides_detection(own.part.as_str()));
            let pairs = of_detection.filter_map(|own| Some((own, other.part(own.part.as_str())?)));
            let pairs: Vec<_> = pairs.filter(|(own, other)| own.digest != other.digest).collect();
            if !pairs.is_empty() {
                let is_intended = pairs.iter().all(|(own, other)| own.is_own || other.is_own);
                let parts = describe(&pairs.iter().map(|(own, _)| own.part.as_str()).collect::<Vec<_>>());
                let detail = format!(
                    "Agents that move to {} may trigger different alerts, because that node differs in {parts}.",
                    node.name
                );
                self.add("detection", if is_intended { Severity::Warning } else { Severity::Critical }, detail);
            }
        }
        let collectors = host.collectors.iter().filter(|name| is_only_here(&|host| host.collectors.contains(name)));
        let collectors: Vec<_> = collectors.map(|name| name.as_str()).collect();
        if !collectors.is_empty() {
            self.add("collectors", Severity::Critical, format!("No other host collects {}.", collectors.join(", ")));
        }
        let receivers = host.receivers.iter().map(|receiver| &receiver.name);
        let receivers =
            receivers.filter(|name| is_only_here(&|host| host.receivers.iter().any(|one| one.name == **name)));
        let receivers: Vec<_> = receivers.map(|name| name.as_str()).collect();
        if !receivers.is_empty() {
            let detail = format!("No other node sends notifications to {}.", receivers.join(", "));
            self.add("notifications", Severity::Critical, detail);
        }
        if is_only_here(&|host| host.serves_dashboard) {
            let detail = "The Wazuh dashboard connects only to this host, and does not fail over by itself. Point its wazuh.yml to a floating address or a load balancer.";
            self.add("dashboard", Severity::Warning, detail);
        }
        if is_only_here(&|host| host.has_authority_key) {
            let detail = "No other node has the CA key. No host can join until you restore ca.key.";
            self.add("authority", Severity::Warning, detail);
        }
    }
}
