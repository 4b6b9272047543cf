//! Role mappings and policies that have another effect than in Wazuh. `muster import` and `muster security differences`
//! print the same list.

use std::collections::BTreeMap;

use muster_api::import::PolicyText;
use muster_api::wazuh::security::{ListPolicies, ListRoles, ListRules};
use muster_wazuh::role_rule::WazuhComparison;
use serde_json::{Map, Value, json};

use super::directory::read_all;
use crate::client::CommonArgs;

/// Actions that a single Wazuh manager checks as `manager:NAME`, and every cluster as `cluster:NAME`.
const MANAGER_ACTIONS: [&str; 4] = ["read", "read_api_config", "restart", "update_config"];

const ALL_NODES: &str = "node:id:*";

/// Returns a note if a role mapping can select other logins than in Wazuh.
pub(crate) fn of_mapping(name: &str, rule: &Map<String, Value>) -> Option<String> {
    let WazuhComparison { differences, replacement } = WazuhComparison::of(rule);
    let reasons: Vec<String> = differences.iter().map(ToString::to_string).collect();
    let advice = match replacement {
        Some(rule) => format!(" To keep Wazuh's result, use this rule: {rule}"),
        None if differences.iter().any(|difference| difference.has_replacement()) => {
            " muster knows no equivalent rule, so check who should get the role.".to_owned()
        }
        None => String::new(),
    };
    (!reasons.is_empty()).then(|| format!("role mapping {name} differs from Wazuh. {}{advice}", reasons.join(" ")))
}

/// Returns a note for each `manager:` permission of a role that no `cluster:` statement repeats. A denial needs none,
/// because the cluster enforces it. `policies` are those of the role with their names, in order.
pub(crate) fn of_role(role: &str, policies: &[(&str, PolicyText)]) -> Vec<String> {
    let note = |name: &str| {
        let (of_manager, of_cluster) = (format!("manager:{name}"), format!("cluster:{name}"));
        let names = |policy: &PolicyText, resource: &str| policy.resources.iter().any(|named| named == resource);
        let (policy, text) = policies.iter().rfind(|(_, it)| it.actions.contains(&of_manager) && names(it, "*:*:*"))?;
        // The last statement about all nodes counts, unless a later one contradicts it for a single node.
        let newest_first = policies.iter().rev().map(|(_, it)| it).filter(|it| it.actions.contains(&of_cluster));
        let is_repeated = newest_first.take_while(|it| it.effect == "allow").any(|it| names(it, ALL_NODES));
        (text.effect == "allow" && !is_repeated).then(|| {
            format!(
                "policy {policy} of role {role} allows {of_manager}, which works only on a single Wazuh manager. muster \
                 is always a cluster, and checks {of_cluster}. If the role came from a Wazuh cluster, nothing changes. \
                 If it came from a single manager, add this policy at the end of the role: muster policies create \
                 allow_cluster_{name} --effect allow --action {of_cluster} --resource '{ALL_NODES}'"
            )
        })
    };
    MANAGER_ACTIONS.into_iter().filter_map(note).collect()
}

/// Runs `muster security differences`.
pub(super) async fn run(args: &CommonArgs) -> anyhow::Result<()> {
    let mut client = args.cluster.log_in().await?;
    let mappings = read_all(&mut client, ListRules::request()).await?;
    let roles = read_all(&mut client, ListRoles::request()).await?;
    let policies = read_all(&mut client, ListPolicies::request()).await?;
    let checked = format!("{} role mappings, {} roles and {} policies", mappings.len(), roles.len(), policies.len());
    anyhow::ensure!(!roles.is_empty(), "you may not read any role: this command needs security:read");

    let mut notes = Vec::new();
    for mapping in mappings.iter().filter(|mapping| mapping.roles.as_ref().is_some_and(|roles| !roles.is_empty())) {
        let rule = serde_json::from_value(json!(mapping.rule))?;
        notes.extend(of_mapping(mapping.name.as_deref().unwrap_or_default(), &rule));
    }
    let mut by_id = BTreeMap::new();
    for policy in &policies {
        let text: PolicyText = serde_json::from_value(json!(policy.policy))?;
        by_id.insert(policy.id, (policy.name.as_deref().unwrap_or_default(), text));
    }
    for role in &roles {
        let linked: Vec<_> = role.policies.iter().flatten().filter_map(|id| by_id.get(&Some(*id)).cloned()).collect();
        notes.extend(of_role(role.name.as_deref().unwrap_or_default(), &linked));
    }

    let mut lines = notes.clone();
    lines.push(format!(
        "Checked {checked}. Differences from Wazuh: {}.\n{}\n",
        notes.len(),
        WazuhComparison::ALL_RULES
    ));
    args.output.print(&json!({ "differences": notes }), &lines.join("\n\n"))
}

#[cfg(test)]
mod tests {
    use muster_control::Control;

    use super::*;

    fn policy(effect: &str, action: &str, resource: &str) -> (&'static str, PolicyText) {
        let (actions, resources) = (vec![action.to_owned()], vec![resource.to_owned()]);
        ("locked", PolicyText { actions, resources, effect: effect.to_owned() })
    }

    #[test]
    fn manager_permission_is_named_until_a_cluster_permission_follows() {
        let mut policies =
            vec![policy("deny", "cluster:update_config", ALL_NODES), policy("allow", "manager:update_config", "*:*:*")];
        policies.push(policy("allow", "cluster:update_config", "node:id:node-1"));
        let notes = of_role("ops", &policies);
        assert_eq!(notes.len(), 1);
        assert!(notes[0].starts_with("policy locked of role ops allows manager:update_config"), "{notes:?}");
        assert!(
            notes[0].ends_with("--effect allow --action cluster:update_config --resource 'node:id:*'"),
            "{notes:?}"
        );
        policies.push(policy("allow", "cluster:update_config", ALL_NODES));
        assert_eq!(of_role("ops", &policies), [""; 0]);
        policies.push(policy("deny", "cluster:update_config", "node:id:node-2"));
        assert_eq!(of_role("ops", &policies), notes);
    }

    #[test]
    fn reserved_mappings_have_no_difference() {
        for rule in Control::at_first_level().security().rules() {
            assert_eq!(of_mapping("reserved", &serde_json::from_str(rule.body.as_str()).unwrap()), None);
        }
    }
}
