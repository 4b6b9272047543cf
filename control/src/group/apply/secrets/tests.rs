use crate::KnownAgent;
use crate::base::{AgentId, AgentSet, FeatureLevel, GroupName, GroupRuleRefusal, ShortText};
use crate::enrollment::EnrollAgent;
use crate::group::{AssignGroup, FileContent, FilePath, LeaveGroups, PutGroupFile, RemoveGroups, UnassignGroup};
use crate::group_rule::{GroupRule, SetGroupRule};
use crate::log::{Change, Outcome};
use crate::testing::{Script, enrollment};

const SECRET: &str = "<agent_config><secret_key>abc</secret_key></agent_config>";
const PLAIN: &str = "<agent_config></agent_config>";

fn cloud() -> GroupName {
    "cloud".parse().unwrap()
}

fn with_cloud(level: FeatureLevel) -> Script {
    let mut script = Script::at_level(level);
    script.node(1);
    script.apply(Change::CreateGroup(cloud()));
    script
}

fn upload(script: &mut Script, group: GroupName, text: &str) -> Outcome {
    let (path, content) = (FilePath::agent_conf(), FileContent::new(text.as_bytes()));
    script.apply(Change::PutGroupFile(PutGroupFile { group, path, content, keep: false }))
}

fn select_all(script: &mut Script) {
    let rule = Some(GroupRule::new(ShortText::truncated("all"), None));
    assert_eq!(script.apply(Change::SetGroupRule(SetGroupRule { group: cloud(), rule })), Outcome::Done);
}

fn connect(script: &mut Script, request: EnrollAgent) -> AgentId {
    let Outcome::Enrolled(enrolled) = script.apply(Change::EnrollAgent(request)) else { panic!("not enrolled") };
    script.connect(enrolled.agent, 1);
    enrolled.agent
}

fn assign(script: &mut Script, agent: AgentId, group: GroupName) {
    script.apply(Change::AssignGroup(AssignGroup { agents: AgentSet::Only(vec![agent]), group, replace: false }));
}

fn unassign(script: &mut Script, agent: AgentId) {
    script.apply(Change::UnassignGroup(UnassignGroup { agents: AgentSet::Only(vec![agent]), group: cloud() }));
}

fn gets_secret(script: &Script, agent: AgentId) -> bool {
    let bundle = script.control.bundle_for(&script.agent(agent));
    bundle.is_some_and(|bundle| bundle.pieces().iter().any(|piece| **piece == *SECRET.as_bytes()))
}

#[test]
fn rule_adds_no_agent_to_a_group_with_secrets() {
    let mut script = with_cloud(FeatureLevel::NEWEST);
    let earlier = connect(&mut script, enrollment("earlier"));
    upload(&mut script, cloud(), SECRET);
    select_all(&mut script);
    script.control = script.control.restored();
    let later = connect(&mut script, enrollment("later"));
    assert!(!gets_secret(&script, earlier) && !gets_secret(&script, later));
    assign(&mut script, later, cloud());
    assert!(gets_secret(&script, later));
    unassign(&mut script, later);
    assert!(!gets_secret(&script, later), "the rule does not keep a member that an operator removes");

    upload(&mut script, cloud(), PLAIN);
    script.pass(1_000);
    script.apply(Change::Tick);
    assert_eq!(script.agent(earlier).automatic_groups(), [cloud()], "without secrets, the rule applies again");
}

#[test]
fn first_secret_is_refused_while_a_rule_has_members() {
    let mut script = with_cloud(FeatureLevel::NEWEST);
    select_all(&mut script);
    let agent = connect(&mut script, enrollment("web-01"));
    assert_eq!(upload(&mut script, cloud(), SECRET), Outcome::Refused(GroupRuleRefusal::Secret.into()));
    assign(&mut script, agent, cloud());
    assert_eq!(upload(&mut script, cloud(), SECRET), Outcome::Done);
}

#[test]
fn first_secret_is_refused_for_anonymous_members() {
    let refused = Outcome::Refused(GroupRuleRefusal::Secret.into());
    let mut script = with_cloud(FeatureLevel::NEWEST);
    let both = vec![cloud(), GroupName::default_group()];
    let request = |name, groups| EnrollAgent { groups, is_anonymous: Some(true), ..enrollment(name) };
    let named = connect(&mut script, request("named", both.clone()));
    let unnamed = connect(&mut script, request("unnamed", Vec::new()));
    connect(&mut script, EnrollAgent { groups: both.clone(), ..enrollment("trusted") });
    assert_eq!(upload(&mut script, cloud(), SECRET), refused);
    assert_eq!(upload(&mut script, cloud(), PLAIN), Outcome::Done);

    assign(&mut script, named, cloud());
    script.control = script.control.restored();
    assert_eq!(*script.agent(named).groups, both, "the assignment keeps the order");
    assert_eq!(upload(&mut script, cloud(), SECRET), Outcome::Done);
    for agent in [unnamed, named] {
        assert_eq!(upload(&mut script, GroupName::default_group(), SECRET), refused, "each group counts by itself");
        assign(&mut script, agent, GroupName::default_group());
    }
    assert_eq!(upload(&mut script, GroupName::default_group(), SECRET), Outcome::Done);
}

#[test]
fn assignment_ends_with_the_membership() {
    let mut script = with_cloud(FeatureLevel::NEWEST);
    let agent = connect(&mut script, EnrollAgent { is_anonymous: Some(true), ..enrollment("web") });
    assign(&mut script, agent, GroupName::default_group());
    let agents = AgentSet::Only(vec![agent]);
    script.apply(Change::AssignGroup(AssignGroup { agents, group: cloud(), replace: true }));
    unassign(&mut script, agent);
    let refused = Outcome::Refused(GroupRuleRefusal::Secret.into());
    assert_eq!(upload(&mut script, GroupName::default_group(), SECRET), refused, "it has only fallen back");
}

#[test]
fn members_of_a_rule_keep_their_secrets_in_an_upgrade() {
    let mut script = with_cloud(FeatureLevel::V0_7);
    select_all(&mut script);
    upload(&mut script, cloud(), SECRET);
    let member = connect(&mut script, enrollment("member"));
    script.upgrade(FeatureLevel::NEWEST);
    let stranger = connect(&mut script, enrollment("stranger"));
    script.apply(Change::CreateGroup("web".parse().unwrap()));
    assign(&mut script, member, "web".parse().unwrap());
    assert!(gets_secret(&script, member) && !gets_secret(&script, stranger));
    assert_eq!(upload(&mut script, cloud(), &SECRET.replace("abc", "rotated")), Outcome::Done);
}

#[test]
fn naming_a_group_with_secrets_needs_credentials() {
    let mut script = with_cloud(FeatureLevel::NEWEST);
    upload(&mut script, cloud(), SECRET);
    let request = |name, is_anonymous| EnrollAgent { groups: vec![cloud()], is_anonymous, ..enrollment(name) };
    let trusted = connect(&mut script, request("trusted", None));
    let [admitted, dismissed] = ["one", "other"].map(|name| connect(&mut script, request(name, Some(true))));
    assert!(gets_secret(&script, trusted) && !gets_secret(&script, admitted));
    assert_eq!(*script.agent(admitted).groups, [GroupName::default_group()]);
    assert_eq!(script.agent(admitted).awaited_groups(), [cloud()]);
    assign(&mut script, admitted, cloud());
    unassign(&mut script, dismissed);
    assert!(gets_secret(&script, admitted) && !gets_secret(&script, dismissed));
    assert!([admitted, dismissed].iter().all(|agent| script.agent(*agent).awaited_groups().is_empty()));
}

#[test]
fn anonymous_agent_waits_for_a_default_group_with_secrets() {
    let mut script = with_cloud(FeatureLevel::NEWEST);
    upload(&mut script, GroupName::default_group(), SECRET);
    let trusted = connect(&mut script, enrollment("trusted"));
    let stranger = connect(&mut script, EnrollAgent { is_anonymous: Some(true), ..enrollment("stranger") });
    assert!(gets_secret(&script, trusted) && !gets_secret(&script, stranger));
    assert_eq!(script.agent(stranger).awaited_groups(), [GroupName::default_group()]);
    assign(&mut script, stranger, cloud());
    assert!(!gets_secret(&script, stranger) && script.agent(stranger).awaited_groups().is_empty());
}

#[test]
fn no_path_lets_an_anonymous_agent_fall_back_to_secrets() {
    let paths: [fn(&mut Script, AgentId); 4] = [
        unassign,
        |script, agent| _ = script.apply(Change::LeaveGroups(LeaveGroups { agent, groups: None })),
        |script, _| _ = script.apply(Change::RemoveGroups(RemoveGroups { groups: None })),
        |script, agent| {
            let (agents, group) = (AgentSet::Only(vec![agent]), "web".parse::<GroupName>().unwrap());
            script.apply(Change::CreateGroup(group.clone()));
            script.apply(Change::AssignGroup(AssignGroup { agents, group, replace: true }));
            let assignment = script.control.index;
            script.apply(Change::RemoveGroups(RemoveGroups { groups: Some(vec![cloud()]) }));
            script.apply(Change::UndoGroupChange(assignment));
        },
    ];
    for (number, path) in paths.into_iter().enumerate() {
        for is_anonymous in [None, Some(true)] {
            let mut script = with_cloud(FeatureLevel::NEWEST);
            let agent = connect(&mut script, EnrollAgent { groups: vec![cloud()], is_anonymous, ..enrollment("web") });
            upload(&mut script, GroupName::default_group(), SECRET);
            script.control = script.control.restored();
            path(&mut script, agent);
            let awaited = Vec::from_iter(is_anonymous.map(|_| GroupName::default_group()));
            assert_eq!(gets_secret(&script, agent), is_anonymous.is_none(), "path {number}");
            assert_eq!(script.agent(agent).awaited_groups(), awaited, "path {number}");
            script.connect(agent, 1);
            assert_eq!(gets_secret(&script, agent), is_anonymous.is_none(), "path {number}, after a reconnect");
        }
    }
}

#[test]
fn restore_gives_a_later_agent_no_trust_that_it_lacked() {
    let mut script = with_cloud(FeatureLevel::NEWEST);
    upload(&mut script, GroupName::default_group(), SECRET);
    select_all(&mut script);
    let (agent, EnrollAgent { name, key, address, .. }) = (AgentId::new(1), enrollment("stranger"));
    let (groups, info) = (vec![cloud()], Default::default());
    script.control.recover_agents(vec![KnownAgent { id: agent, name, key, address, groups, info }]);
    script.connect(agent, 1);
    assert!(!gets_secret(&script, agent));
    assert_eq!(script.agent(agent).automatic_groups(), [cloud()]);
}
