//! Checks that imported policies refer to the same agents as on the manager.

use std::collections::{BTreeMap, BTreeSet};

use muster_api::import::PolicyImport;
use muster_control::AgentId;

use super::plan::ImportPlan;
use super::rbac_plan::RbacImportPlan;

/// Prefix of resources that select agents by group.
const GROUP: &str = "agent:group:";

/// Prefix of resources that select an agent by id.
const AGENT: &str = "agent:id:";

/// Resource that selects all agents.
const ALL_AGENTS: &str = "agent:id:*";

impl RbacImportPlan {
    /// Returns errors for policies that refer to groups whose members are unknown or would change. A policy that denies
    /// access would otherwise have no effect.
    pub(super) fn group_errors(&self, plan: &ImportPlan, has_memberships: bool) -> Vec<String> {
        let mut lost: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (agent, group) in &plan.lost_groups {
            lost.entry(group).or_default().push(agent);
        }
        let mut errors = Vec::new();
        for policy in &self.import.policies {
            let head = format!("policy {} ({})", policy.id, policy.name);
            let groups = groups_of(policy);
            if !has_memberships && !groups.is_empty() {
                errors.push(format!("{head} refers to agent groups; add --global-db"));
                continue;
            }
            for (group, agents) in lost.iter().filter(|(group, _)| groups.contains(**group) || groups.contains("*")) {
                let group = group.escape_debug();
                errors.push(format!(
                    "{head} refers to the group '{group}', but agent {} would lose this group in the import; \
                     correct global.db or client.keys",
                    agents.join(", ")
                ));
            }
        }
        errors
    }

    /// Removes policies that name one of these agents, because the cluster uses their ids for other agents. Also
    /// removes the roles and users that are linked to them.
    pub(super) fn leave_out(&mut self, agents: &BTreeSet<AgentId>) {
        let names_one = |policy: &PolicyImport| {
            let mut ids = parts(policy).filter_map(|part| part.strip_prefix(AGENT)?.parse().ok());
            ids.find(|id: &AgentId| agents.contains(id))
        };
        let mut gone = BTreeSet::new();
        for policy in &self.import.policies {
            if let Some(agent) = names_one(policy) {
                gone.insert(policy.id);
                let why = format!("it refers to agent {agent}, which is not imported");
                self.conflicts.push(format!("policy {} ({}): {why}", policy.id, policy.name));
            }
        }
        self.import.policies.retain(|policy| !gone.contains(&policy.id));
        let (mut roles, policies) = (BTreeSet::new(), gone);
        let conflicts = &mut self.conflicts;
        self.import.roles.retain(|role| {
            let is_whole = !role.policies.iter().any(|policy| policies.contains(policy));
            if !is_whole {
                roles.insert(role.id);
                conflicts.push(format!("role {} ({}): it is linked to a skipped policy", role.id, role.name));
            }
            is_whole
        });
        self.import.users.retain(|user| {
            let is_whole = !user.roles.iter().any(|role| roles.contains(role));
            if !is_whole {
                conflicts.push(format!("user {} ({}): it has a skipped role", user.id, user.username));
            }
            is_whole
        });
    }
}

/// Returns the groups that affect the agents of a policy. There are none if the policy selects all agents.
fn groups_of(policy: &PolicyImport) -> BTreeSet<&str> {
    let resources = &policy.policy.resources;
    let selects_all = resources.iter().any(|resource| resource == ALL_AGENTS);
    let decides = |resource: &&String| !selects_all || resource.contains('&');
    let parts = resources.iter().filter(decides).flat_map(|resource| resource.split('&'));
    parts.filter_map(|part| part.strip_prefix(GROUP)).collect()
}

/// Returns the parts of the policy's resources.
fn parts(policy: &PolicyImport) -> impl Iterator<Item = &str> {
    policy.policy.resources.iter().flat_map(|resource| resource.split('&'))
}

#[cfg(test)]
mod tests {
    use muster_api::import::{PolicyText, RoleImport, SecurityImport, UserImport};
    use muster_wazuh::v4::KeyFile;

    use super::*;

    /// Returns a plan with two users, each with a role and a policy.
    fn rbac(first: &str, second: &str) -> RbacImportPlan {
        let policy = |id, resource: &str| PolicyImport {
            id,
            name: format!("policy-{id}"),
            policy: PolicyText {
                actions: vec!["agent:delete".to_owned()],
                resources: vec!["group:id:*".to_owned(), resource.to_owned()],
                effect: "deny".to_owned(),
            },
        };
        let role = |id| RoleImport { id, name: format!("role-{id}"), policies: vec![4, id], rules: vec![] };
        let user = |id| UserImport { id, username: format!("user-{id}"), roles: vec![id], ..UserImport::default() };
        let import = SecurityImport {
            users: vec![user(100), user(101)],
            roles: vec![role(100), role(101)],
            policies: vec![policy(100, first), policy(101, second)],
            ..SecurityImport::default()
        };
        RbacImportPlan { import, remarks: vec![], conflicts: vec![] }
    }

    fn agents(lost: &[(&str, &str)]) -> ImportPlan {
        let mut plan = ImportPlan::new(KeyFile::default(), None, BTreeSet::new());
        plan.lost_groups = lost.iter().map(|(agent, group)| ((*agent).to_owned(), (*group).to_owned())).collect();
        plan
    }

    #[test]
    fn group_policies_need_the_group_memberships() {
        let rbac = rbac("agent:id:001", "agent:id:002&agent:group:secret");
        let errors = rbac.group_errors(&agents(&[]), false);
        assert_eq!(errors, ["policy 101 (policy-101) refers to agent groups; add --global-db"]);
        assert!(rbac.group_errors(&agents(&[("003", "web")]), true).is_empty());
    }

    #[test]
    fn policy_for_all_agents_needs_no_memberships() {
        let mut rbac = rbac("agent:group:*", "agent:group:*&agent:id:001");
        for policy in &mut rbac.import.policies {
            policy.policy.resources.push("agent:id:*".to_owned());
        }
        let errors = rbac.group_errors(&agents(&[]), false);
        assert!(errors.len() == 1 && errors[0].starts_with("policy 101 "), "{errors:?}");
    }

    #[test]
    fn policy_on_a_group_that_loses_members_is_refused() {
        let rbac = rbac("agent:group:*", "agent:group:secret");
        let errors = rbac.group_errors(&agents(&[("003", "secret"), ("004", "web")]), true);
        let expected = [("100", "secret", "003"), ("100", "web", "004"), ("101", "secret", "003")];
        assert_eq!(errors.len(), expected.len(), "{errors:?}");
        for (error, (policy, group, agent)) in errors.iter().zip(expected) {
            let words = [format!("policy {policy} "), format!("'{group}'"), format!("agent {agent} ")];
            assert!(words.iter().all(|word| error.contains(&**word)), "{error}");
        }
    }

    #[test]
    fn policy_on_a_conflicting_agent_is_skipped_with_its_links() {
        let mut rbac = rbac("agent:id:001", "agent:id:002");
        rbac.leave_out(&["002".parse().unwrap()].into());
        let SecurityImport { users, roles, policies, .. } = &rbac.import;
        assert_eq!((users.len(), roles.len(), policies.len()), (1, 1, 1));
        assert_eq!((users[0].id, roles[0].id, policies[0].id), (100, 100, 100));
        assert_eq!(
            rbac.conflicts,
            [
                "policy 101 (policy-101): it refers to agent 002, which is not imported",
                "role 101 (role-101): it is linked to a skipped policy",
                "user 101 (user-101): it has a skipped role",
            ]
        );
    }
}
