use super::*;
use crate::base::{Action, GroupName, LogIndex, Millis, ObjectName, SecurityRefusal, Shared};
use crate::config::{ConfigPart, ConfigStep};
use crate::group::{FileContent, FilePath};
use crate::group_rule::comparison::{Operator, Tree};
use crate::group_rule::{AgentFact, FactComparison, GroupRule, RuleCondition, SetGroupRule};
use crate::group_version::{ChangeGroupFiles, FileEdit, NewFiles, RequireStaging, StagingPlan};
use crate::ruleset::{HostState, RulesetEdit, RulesetHost};
use crate::security::{PolicyBody, SecurityChange};
use crate::testing::{Script, node};

fn group(name: &str) -> GroupName {
    name.parse().unwrap()
}

fn name(text: &str) -> ObjectName {
    text.parse().unwrap()
}

fn create(name: &str) -> ConfigStep {
    ConfigStep::CreateGroup(group(name))
}

fn configure(name: &str, text: &str) -> ConfigStep {
    let edit = FileEdit { path: FilePath::agent_conf(), content: Some(FileContent::new(text.as_bytes())) };
    let files = NewFiles::Edits(vec![edit]);
    ConfigStep::ChangeFiles(ChangeGroupFiles {
        group: group(name),
        files,
        message: None,
        staging: None,
        based_on: None,
    })
}

fn policy(policy: &str, action: &str) -> ConfigStep {
    let [action, resource, effect] = [action, "*:*:*", "allow"].map(ShortText::truncated);
    ConfigStep::SetPolicy(name(policy), PolicyBody { actions: vec![action], resources: vec![resource], effect })
}

fn role(role: &str, policies: &[&str]) -> ConfigStep {
    ConfigStep::SetRole(name(role), policies.iter().copied().map(name).collect())
}

fn rule_file() -> Vec<RulesetEdit> {
    vec![RulesetEdit::Replace("rules/a.xml".parse().unwrap(), FileContent::new(*b"a"))]
}

fn cluster() -> Script {
    let mut script = Script::initialized();
    script.lease = Millis::from_secs(3_600);
    script.node(1);
    script
}

fn cluster_with_host() -> Script {
    let mut script = cluster();
    let (generation, revision) = (script.generation(1), LogIndex::default());
    let host = RulesetHost { node: node(1), generation, revision, state: HostState::Loaded, messages: Vec::new() };
    assert_eq!(script.apply(Change::Ruleset(RulesetChange::Report(Shared::new(host)))), Outcome::Done);
    script
}

fn plan(script: &Script, list: Vec<ConfigStep>, ruleset: Vec<RulesetEdit>) -> Change {
    let (parts, fingerprint) = (ConfigPart::ALL.to_vec(), fingerprint(script));
    Change::ApplyConfig(ApplyConfig { steps: Shared::new(ConfigSteps { parts, fingerprint, list }), ruleset })
}

fn apply(script: &mut Script, user: &str, list: Vec<ConfigStep>) -> Outcome {
    let change = plan(script, list, Vec::new());
    script.apply_by(user, change)
}

fn fingerprint(script: &Script) -> crate::ConfigFingerprint {
    script.control.config_fingerprint(&ConfigPart::ALL)
}

/// Returns the actions of the audit records of the last entry, the oldest first.
fn recorded(script: &Script) -> Vec<String> {
    let of_entry = script.control.audit_log().into_iter().rev().filter(|record| record.index == script.control.index());
    of_entry.map(|record| format!("{} {}", record.change, record.target)).collect()
}

/// Starts the trial of a plan that also creates the group `web`.
fn start_trial(script: &mut Script, user: &str) -> LogIndex {
    let change = plan(script, vec![create("web")], rule_file());
    assert_eq!(script.apply_by(user, change), Outcome::Done);
    assert_eq!((effects(script), recorded(script)), ([false; 2], Vec::new()));
    script.control.index()
}

fn judge(script: &mut Script, change: LogIndex, verdict: Verdict) -> Option<RulesetRefusal> {
    let report = TrialReport { change, node: node(1), verdict, messages: Vec::new() };
    assert_eq!(script.apply(Change::Ruleset(RulesetChange::Judge(report))), Outcome::Done);
    script.control.ruleset.result(change).expect("the trial has ended").refusal
}

/// Returns whether the cluster has the group `web`, and whether it has a rule file.
fn effects(script: &Script) -> [bool; 2] {
    [script.control.group(&group("web")).is_some(), script.control.ruleset.files.iter().next().is_some()]
}

#[test]
fn each_step_has_its_own_audit_record() {
    let mut script = cluster();
    let steps = vec![create("web"), policy("make", "group:create"), role("ops", &["make"])];
    assert_eq!(apply(&mut script, "wazuh", steps), Outcome::Done);
    let records = recorded(&script);
    let actions: Vec<_> = records.iter().filter_map(|record| record.split(' ').next()).collect();
    assert_eq!(actions, ["create_group", "create_policy", "create_role", "link_policies", "apply_config"]);
    assert_eq!(records[4], "apply_config +group:web +policy:make +role:ops");
}

#[test]
fn refused_step_undoes_the_earlier_ones() {
    let mut script = cluster();
    let before = fingerprint(&script);
    for (last, refusal) in [
        (role("ops", &["unknown"]), SecurityRefusal::UnknownPolicy.into()),
        (ConfigStep::RemoveGroup(group("default")), Refusal::GroupReserved),
        (ConfigStep::RemoveRole(name("administrator")), SecurityRefusal::Reserved.into()),
    ] {
        assert_eq!(
            apply(&mut script, "wazuh", vec![create("web"), configure("web", "a"), last]),
            Outcome::Refused(refusal)
        );
        assert_eq!((fingerprint(&script), recorded(&script).len()), (before, 1));
    }
}

#[test]
fn each_step_needs_its_permission() {
    let mut script = cluster();
    script.user_with("ops", &[("allow", &["group:create"], &["*:*:*"])]);
    script.pass(5_000);
    let denied = |action| Outcome::Refused(Refusal::Denied(action));
    assert_eq!(
        apply(&mut script, "ops", vec![create("web"), configure("web", "a")]),
        denied(Action::GroupUpdateConfig)
    );
    assert_eq!(apply(&mut script, "ops", vec![create("web"), role("ops", &[])]), denied(Action::SecurityDelete));
    let with_rules = plan(&script, vec![create("web")], rule_file());
    assert_eq!(script.apply_by("ops", with_rules), denied(Action::RulesUpdate));
    assert_eq!(effects(&script), [false; 2]);
    assert_eq!(apply(&mut script, "ops", vec![create("web")]), Outcome::Done);
}

#[test]
fn plan_is_outdated_by_the_configuration_not_by_agents() {
    let mut script = cluster();
    let (first, second) =
        (plan(&script, vec![create("web")], Vec::new()), plan(&script, vec![create("db")], Vec::new()));
    script.connected(1);
    script.user("ops");
    assert_eq!(script.apply_by("wazuh", first), Outcome::Done);
    assert_eq!(script.apply_by("wazuh", second), Outcome::Refused(ConfigRefusal::Changed.into()));
    let of_roles = script.control.config_fingerprint(&[ConfigPart::Roles]);
    assert_eq!(apply(&mut script, "wazuh", vec![configure("web", "a")]), Outcome::Done);
    assert_eq!(script.control.config_fingerprint(&[ConfigPart::Roles]), of_roles);
}

#[test]
fn role_gets_its_policies_in_their_order() {
    let mut script = cluster();
    let policies = vec![policy("a", "group:create"), policy("b", "agent:create"), policy("c", "security:create")];
    assert_eq!(apply(&mut script, "wazuh", policies), Outcome::Done);
    for names in [&["a", "b"][..], &["a", "c", "b"], &["b", "a"], &[]] {
        assert_eq!(apply(&mut script, "wazuh", vec![role("ops", names)]), Outcome::Done);
        let security = script.control.security();
        let linked = &security.roles().last().unwrap().policies;
        assert_eq!(linked.iter().map(|id| security.policy(*id).unwrap().name.as_str()).collect::<Vec<_>>(), names);
    }
}

#[test]
fn rules_of_a_plan_move_agents_in_later_entries() {
    let mut script = cluster();
    script.connected(1);
    let any = FactComparison { operator: Operator::Like, value: ShortText::truncated("any"), is_quoted: false };
    let condition = Tree::One(RuleCondition::new(AgentFact::RegisteredAddress, Some(any)));
    let rule = GroupRule::new(ShortText::truncated("registerIP~any"), Some(condition));
    let set = |name| ConfigStep::SetRule(SetGroupRule { group: group(name), rule: Some(rule.clone()) });
    assert_eq!(apply(&mut script, "wazuh", vec![create("web"), create("db"), set("web"), set("db")]), Outcome::Done);
    let members = |script: &Script| ["web", "db"].map(|name| script.control.agents().group_len(&group(name)));
    let planned = fingerprint(&script);
    assert_eq!(members(&script), [0; 2]);
    script.pass(1);
    assert_eq!((members(&script), fingerprint(&script)), ([1; 2], planned));
}

#[test]
fn each_staged_group_gets_its_own_rollout() {
    let mut script = cluster();
    let mut steps = vec![create("web"), create("db")];
    let require = |name| RequireStaging { group: group(name), plan: Some(StagingPlan::DEFAULT) };
    steps.extend(["web", "db"].map(require).map(ConfigStep::RequireStaging));
    assert_eq!(apply(&mut script, "wazuh", steps), Outcome::Done);
    for name in ["web", "db"] {
        let agents = crate::AgentSet::Only(vec![script.connected(1).0]);
        script.apply(Change::AssignGroup(crate::AssignGroup { agents, group: group(name), replace: true }));
    }
    assert_eq!(apply(&mut script, "wazuh", vec![configure("web", "a"), configure("db", "b")]), Outcome::Done);
    let planned = fingerprint(&script);
    script.pass(1_000);
    let commands = ["web", "db"].map(|name| script.control.staged_version(&group(name)).unwrap().command().unwrap());
    assert_ne!(commands[0], commands[1]);
    assert_eq!(fingerprint(&script), planned);
}

#[test]
fn steps_take_effect_with_the_accepted_ruleset() {
    let mut script = cluster_with_host();
    let change = start_trial(&mut script, "wazuh");
    script.control = script.control.restored();
    assert_eq!((judge(&mut script, change, Verdict::Accepted), effects(&script)), (None, [true; 2]));
    assert_eq!(recorded(&script), ["create_group web", "apply_config +group:web +rules/a.xml"]);
}

#[test]
fn refused_ruleset_drops_the_steps() {
    for (verdict, refusal) in [
        (Verdict::Refused(RulesetRefusal::Invalid), RulesetRefusal::Invalid),
        (Verdict::Unable, RulesetRefusal::NoHost),
    ] {
        let mut script = cluster_with_host();
        let change = start_trial(&mut script, "wazuh");
        assert_eq!((judge(&mut script, change, verdict), effects(&script)), (Some(refusal), [false; 2]));
    }
}

#[test]
fn change_during_the_trial_drops_the_whole_plan() {
    let mut script = cluster_with_host();
    let change = start_trial(&mut script, "wazuh");
    script.apply_by("wazuh", Change::CreateGroup(group("db")));
    let refusal = judge(&mut script, change, Verdict::Accepted);
    assert_eq!((refusal, effects(&script)), (Some(RulesetRefusal::PlanRefused), [false; 2]));
}

#[test]
fn permission_that_ends_during_the_trial_counts() {
    let mut script = cluster_with_host();
    let user = script
        .user_with("ops", &[("allow", &["group:create", "rules:update", "rules:delete"], &["*:*:*", "rule:file:*"])]);
    script.pass(5_000);
    let change = start_trial(&mut script, "ops");
    script.secure(SecurityChange::UnlinkRoles(user, None)).unwrap();
    let refusal = judge(&mut script, change, Verdict::Accepted);
    assert_eq!((refusal, effects(&script)), (Some(RulesetRefusal::PlanRefused), [false; 2]));
    assert!(script.control.ruleset.result(change).unwrap().messages[0].as_str().starts_with("+group:web: "));
}

#[test]
fn api_key_that_is_revoked_during_the_trial_counts() {
    let mut script = cluster_with_host();
    let key = script.api_key("wazuh", &[(&["*:*"], &[])]);
    let change = plan(&script, vec![create("web")], rule_file());
    assert_eq!(script.apply(change.with_author(key.clone())), Outcome::Done);
    let change = script.control.index();
    script.apply_by("wazuh", Change::ApiKey(crate::ApiKeyChange::Revoke(key.api_key.as_ref().unwrap().id)));
    let refusal = judge(&mut script, change, Verdict::Accepted);
    assert_eq!((refusal, effects(&script)), (Some(RulesetRefusal::PlanRefused), [false; 2]));
    assert_eq!(script.control.audit_log()[0].facts().unwrap().api_key, key.api_key);
}

#[test]
fn cluster_without_hosts_takes_the_ruleset_untried() {
    let mut script = cluster();
    let change = plan(&script, vec![create("web")], rule_file());
    assert_eq!(script.apply_by("wazuh", change), Outcome::Done);
    assert_eq!((effects(&script), script.control.ruleset.is_tried()), ([true; 2], false));
}

#[test]
fn plan_above_the_limit_is_refused() {
    let mut script = cluster();
    let outcome = apply(&mut script, "wazuh", vec![create("web"); ConfigSteps::LIMIT + 1]);
    assert_eq!(outcome, Outcome::Refused(ConfigRefusal::TooManySteps.into()));
}

/// Returns the CPU time of this thread, in nanoseconds.
#[cfg(target_os = "linux")]
fn cpu_time() -> u64 {
    let stats = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    stats.split(' ').next().unwrap().parse().unwrap()
}

#[test]
#[cfg(target_os = "linux")]
fn shares_add_little_to_the_cost_of_a_plan() {
    let mut script = cluster();
    let allow = ("allow", &["group:create", "group:update_config"][..], &["*:*:*", "group:id:*"][..]);
    script.user_with("ops", &[allow, ("deny", &["group:update_config"], &["group:id:default"])]);
    // With more files than one share, the cluster has to find out whose they are.
    let content = FileContent::new(vec![b'x'; 10 << 20]);
    for path in ["a", "b", "c", "d", "e"] {
        let (group, path, content) = (group("default"), path.parse().unwrap(), content.clone());
        script.apply(Change::PutGroupFile(crate::group::PutGroupFile { group, path, content, keep: false }));
    }
    let names = (0..1_500).map(|number| format!("g{number}"));
    let steps = names.flat_map(|name| [create(&name), configure(&name, &"x".repeat(100))]).collect();
    let (change, before) = (plan(&script, steps, vec![]), script.control.clone());
    let [unlimited, limited] = ["wazuh", "ops"].map(|user| {
        script.control = before.clone();
        let start = cpu_time();
        assert_eq!(script.apply_by(user, change.clone()), Outcome::Done);
        cpu_time() - start
    });
    println!("{limited} ns with shares, {unlimited} ns without");
    assert!(limited < 2 * unlimited);
}

#[test]
fn share_of_files_follows_the_earlier_steps() {
    let mut script = cluster();
    let actions = ["group:create", "group:delete", "group:update_config"];
    script
        .user_with("ops", &[("allow", &actions, &["*:*:*", "group:id:*"]), ("deny", &actions, &["group:id:default"])]);
    let large = "x".repeat(10 << 20);
    script.apply(plan(&script, vec![configure("default", &large)], vec![]));
    let mut steps: Vec<_> =
        ["a", "b", "c", "d", "e"].iter().flat_map(|name| [create(name), configure(name, &large)]).collect();
    let full = Outcome::Refused(Refusal::Quota(crate::base::QuotaRefusal::OwnFiles));
    assert_eq!(script.apply_by("ops", plan(&script, steps.clone(), vec![])), full);
    steps.insert(8, ConfigStep::RemoveGroup(group("a")));
    assert_eq!(script.apply_by("ops", plan(&script, steps, vec![])), Outcome::Done);
}
