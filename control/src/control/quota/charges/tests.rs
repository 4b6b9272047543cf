use super::*;
use crate::base::{CommitImport, IdempotencyKey, LogIndex, Millis, QuotaRefusal, Shared, ShortText};
use crate::config::{ApplyConfig, ConfigSteps};
use crate::control::quota::Usage;
use crate::group::FileContent;
use crate::import::{ImportAgents, ImportPart, ImportedAgent, StageImport};
use crate::log::Change;
use crate::ruleset::{HostState, ProposeRuleset, RulesetChange, RulesetEdit, RulesetHost, TrialReport, Verdict};
use crate::security::{PolicyBody, SecurityChange};
use crate::testing::{Script, enrollment, node};

/// Returns a cluster with the users `anna` and `boris`, and the id of the first one.
fn cluster(level: FeatureLevel) -> (Script, UserId) {
    let mut script = Script::at_level(level).with_first_user();
    script.lease = Millis::from_secs(3_600);
    let [anna, _] = ["anna", "boris"].map(|user| {
        let actions = [
            "agent:create",
            "agent:import",
            "security:create",
            "security:create_user",
            "security:update",
            "rules:update",
            "rules:delete",
            user,
        ];
        script.user_with(user, &[("allow", &actions, &["*:*:*", "rule:file:*", "policy:id:*"])])
    });
    script.apply(Change::Security(SecurityChange::SetStrictPermissions(false)));
    (script, anna)
}

/// Returns the share that a change exceeds. Other refusals fail the test.
fn exceeded(script: &mut Script, user: &str, change: Change) -> Option<QuotaRefusal> {
    match script.apply_by(user, change) {
        Outcome::Refused(Refusal::Quota(share)) => Some(share),
        Outcome::Refused(other) => panic!("{other}"),
        _ => None,
    }
}

/// Stages an import of `anna`, and returns its commit.
fn staged(script: &mut Script, part: ImportPart) -> Change {
    let import = IdempotencyKey::of("moving");
    script.apply_by("anna", Change::StageImport(StageImport { import, number: 0, part: Shared::new(part) }));
    Change::CommitImport(CommitImport { import, parts: 1 })
}

fn register(name: &str) -> Change {
    Change::EnrollAgent(enrollment(name))
}

fn import_of(id: u32) -> ImportAgents {
    let (new, id) = (enrollment(&format!("moved-{id}")), AgentId::new(id));
    let (name, key, address, info) = (new.name, new.key, new.address, crate::agent::AgentInfo::default());
    let agent = ImportedAgent { id, name, key, address, groups: vec![], registered_at: None, past: None, info };
    ImportAgents { through: id, groups: vec![], agents: vec![agent], removed: vec![], skip_conflicts: false }
}

fn create_role(name: &str) -> Change {
    Change::Security(SecurityChange::CreateRole(name.parse().unwrap()))
}

fn rule_files(prefix: &str, count: usize, bytes: usize) -> Vec<RulesetEdit> {
    let content = FileContent::new(vec![b'x'; bytes]);
    (0..count)
        .map(|n| RulesetEdit::Replace(format!("rules/{prefix}{n}.xml").parse().unwrap(), content.clone()))
        .collect()
}

fn plan(script: &Script, ruleset: Vec<RulesetEdit>) -> Change {
    let steps = ConfigSteps { parts: vec![], fingerprint: script.control.config_fingerprint(&[]), list: vec![] };
    Change::ApplyConfig(ApplyConfig { steps: Shared::new(steps), ruleset })
}

fn restore(script: &mut Script) {
    script.control = script.control.restored();
}

#[test]
fn registered_and_imported_agents_have_one_share() {
    let (mut script, anna) = cluster(FeatureLevel::NEWEST);
    script.control.ledger.add(Pool::Agents, anna, Usage { count: 249_997, bytes: 0 });
    for (id, expected) in [(10, None), (20, Some(QuotaRefusal::Agents))] {
        let commit = staged(&mut script, ImportPart::Agents(import_of(id)));
        for change in [register(&format!("web-{id}")), commit, Change::ImportAgents(import_of(id + 1))] {
            assert_eq!(exceeded(&mut script, "anna", change), expected);
        }
        assert_eq!((script.control.agents().len(), script.control.last_agent()), (3, AgentId::new(11)));
    }
    script.remove(AgentId::new(10));
    for user in ["anna", "boris", "wazuh"] {
        assert_eq!(exceeded(&mut script, user, register(user)), None);
    }
}

#[test]
fn security_objects_leave_room_for_others() {
    let (mut script, anna) = cluster(FeatureLevel::NEWEST);
    let full = Some(QuotaRefusal::SecurityObjects);
    script.control.ledger.add(Pool::Roles, anna, Usage { count: 4_999, bytes: 0 });
    assert_eq!(exceeded(&mut script, "anna", create_role("a")), None);
    let last = script.control.security.head.last_role;
    assert_eq!(exceeded(&mut script, "anna", create_role("b")), full);
    assert_eq!(exceeded(&mut script, "boris", create_role("b")), None, "the refused role does not exist");
    script.apply_by("wazuh", Change::Security(SecurityChange::RemoveRoles(Some(vec![last]))));
    assert_eq!(exceeded(&mut script, "anna", create_role("c")), None);
    script.control.ledger.add(Pool::Roles, UserId::new(999), Usage { count: 2_499, bytes: 0 });
    assert_eq!(exceeded(&mut script, "boris", create_role("d")), full, "further users bring no further room");
    assert_eq!(exceeded(&mut script, "wazuh", create_role("d")), None);
}

#[test]
fn policy_that_grows_counts_for_its_writer() {
    let (mut script, anna) = cluster(FeatureLevel::NEWEST);
    script.control.ledger.add(Pool::Policies, anna, Usage { count: 1, bytes: (16 << 20) - 100 });
    let policy = script.policy("small", "allow", &["group:read"], &["group:id:a"]);
    for (length, expected) in [(10, None), (100, Some(QuotaRefusal::SecurityObjects)), (60, None)] {
        let resource = format!("group:id:{}", "a".repeat(length));
        let [action, resource, effect] = ["group:read", &resource, "allow"].map(ShortText::truncated);
        let body = PolicyBody { actions: vec![action], resources: vec![resource], effect };
        let change = Change::Security(SecurityChange::ChangePolicy(policy, None, Some(body)));
        assert_eq!(exceeded(&mut script, "anna", change), expected);
    }
}

#[test]
fn all_ways_into_the_ruleset_have_one_share() {
    let (mut script, _) = cluster(FeatureLevel::NEWEST);
    let full = Some(QuotaRefusal::Ruleset);
    for (prefix, count, bytes, expected) in [("a", 3, 22 << 20, full), ("b", 1_200, 1, None), ("c", 101, 1, full)] {
        let commit = staged(&mut script, ImportPart::Ruleset(rule_files(prefix, count, bytes)));
        for change in [commit, plan(&script, rule_files(&prefix.repeat(2), count, bytes))] {
            assert_eq!(exceeded(&mut script, "anna", change), expected);
        }
    }
    script.node(1);
    let (generation, revision) = (script.generation(1), LogIndex::default());
    let host = RulesetHost { node: node(1), generation, revision, state: HostState::Loaded, messages: vec![] };
    script.apply(Change::Ruleset(RulesetChange::Report(Shared::new(host))));
    let mut propose = |user, edits| {
        let propose = RulesetChange::Propose(ProposeRuleset { staged: None, edits, is_strict: false });
        let result = exceeded(&mut script, user, Change::Ruleset(propose));
        restore(&mut script);
        let report =
            TrialReport { change: script.control.index(), node: node(1), verdict: Verdict::Accepted, messages: vec![] };
        script.apply(Change::Ruleset(RulesetChange::Judge(report)));
        result
    };
    let delete = |path: &str| vec![RulesetEdit::Delete(path.parse().unwrap())];
    assert_eq!(propose("anna", rule_files("d", 100, 1)), None);
    assert_eq!(propose("anna", rule_files("e", 1, 1)), full);
    assert_eq!(propose("anna", delete("rules/unknown.xml")), full, "the cluster would store the path");
    assert_eq!(propose("boris", rule_files("e", 1, 1)), None);
    assert_eq!(propose("anna", [delete("rules/e0.xml"), delete("rules/d0.xml"), rule_files("b", 1, 2)].concat()), None);
    assert_eq!(propose("wazuh", vec![RulesetEdit::TakeOver(crate::security::FileKind::Rules)]), None);
    assert_eq!(propose("anna", rule_files("f", 1, 1)), None);
}

#[test]
fn level_7_has_none_of_these_shares() {
    let (mut script, anna) = cluster(FeatureLevel::V0_3);
    for pool in [Pool::Agents, Pool::Roles] {
        script.control.ledger.add(pool, anna, Usage { count: 250_000, bytes: 0 });
    }
    for change in [register("web"), create_role("a"), plan(&script, rule_files("a", 5_000, 1))] {
        assert_eq!(exceeded(&mut script, "anna", change), None);
    }
    assert!(script.control.ledger.is_empty());
}
