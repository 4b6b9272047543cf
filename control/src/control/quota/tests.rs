use super::*;
use crate::base::{AgentId, CommitImport, EnrollmentTokenId, IdempotencyKey, Millis, Selector, Shared};
use crate::command::{ActiveResponse, CommandKind, IssueCommand, RolloutAction};
use crate::enrollment::{EnrollmentTokenChange, EnrollmentTokenSecret, NewEnrollmentToken};
use crate::group::{FileContent, PutGroupFile};
use crate::import::{ImportAgents, ImportPart, StageImport};
use crate::log::{Change, Outcome};
use crate::testing::Script;

const MIB: usize = 1 << 20;

fn name(text: &str) -> GroupName {
    text.parse().expect("a group name")
}

fn refused(limit: QuotaRefusal) -> Outcome {
    Outcome::Refused(Refusal::Quota(limit))
}

fn file(group: &str, path: &str, bytes: usize) -> PutGroupFile {
    let (path, content) = (path.parse().expect("a path"), FileContent::new(vec![b'x'; bytes]));
    PutGroupFile { group: name(group), path, content, keep: false }
}

fn put(script: &mut Script, user: &str, group: &str, path: &str, bytes: usize) -> Outcome {
    script.apply_by(user, Change::PutGroupFile(file(group, path, bytes)))
}

fn groups(prefix: &str, count: usize) -> ImportAgents {
    let groups = (0..count).map(|number| name(&format!("{prefix}{number}"))).collect();
    ImportAgents { through: AgentId::MANAGER, groups, agents: vec![], removed: vec![], skip_conflicts: false }
}

fn stage(number: u32, part: &Shared<ImportPart>) -> Change {
    Change::StageImport(StageImport { import: IdempotencyKey::of("moving"), number, part: part.clone() })
}

/// Creates the groups, and the user `ops` that may configure only them.
fn configure_only(script: &mut Script, groups: &[&str]) {
    groups.iter().for_each(|group| _ = script.apply(Change::CreateGroup(name(group))));
    let resources: Vec<String> = groups.iter().map(|group| format!("group:id:{group}")).collect();
    let resources: Vec<&str> = resources.iter().map(String::as_str).collect();
    script.user_with("ops", &[("allow", &["group:update_config"], &resources)]);
}

#[test]
fn a_user_of_one_group_cannot_fill_the_file_quota() {
    let mut script = Script::initialized();
    configure_only(&mut script, &["web"]);
    assert_eq!(put(&mut script, "ops", "web", "a", 10 * MIB), Outcome::Done);
    assert_eq!(put(&mut script, "ops", "web", "b", 7 * MIB), refused(QuotaRefusal::GroupFiles));
    assert_eq!(put(&mut script, "wazuh", "web", "b", 10 * MIB), Outcome::Done, "an administrator has no share");
    assert_eq!(put(&mut script, "ops", "web", "c", 1), refused(QuotaRefusal::GroupFiles));
    assert_eq!(put(&mut script, "ops", "web", "b", 9 * MIB), Outcome::Done, "a file above the share can shrink");
    assert_eq!(script.control.files().previous_bytes(), 0, "the former content is above the share");
}

#[test]
fn user_of_several_groups_leaves_file_quota_for_others() {
    let mut script = Script::initialized();
    let own = ["a", "b", "c", "d", "e"];
    configure_only(&mut script, &own);
    let outcomes = own.map(|group| put(&mut script, "ops", group, "large", 10 * MIB));
    assert_eq!(outcomes[3..], [Outcome::Done, refused(QuotaRefusal::OwnFiles)]);
    script.user_with("all", &[("allow", &["group:update_config"], &["group:id:*"])]);
    assert_eq!(put(&mut script, "all", "e", "large", 10 * MIB), Outcome::Done);
}

#[test]
fn an_earlier_feature_level_has_no_shares() {
    let mut script = Script::at_level(FeatureLevel::MANAGER_HOSTS).with_first_user();
    configure_only(&mut script, &["web"]);
    for path in ["a", "b"] {
        assert_eq!(put(&mut script, "ops", "web", path, 10 * MIB), Outcome::Done);
    }
    script.apply_by("wazuh", Change::CreateGroup(name("db")));
    assert!(script.control.groups().all(|group| group.created_by.is_none()));
}

#[test]
fn groups_are_limited_for_each_user_and_for_all() {
    let mut script = Script::initialized();
    for user in ["anna", "boris"] {
        script.user_with(user, &[("allow", &["group:create", "agent:import", user], &["*:*:*"])]);
    }
    let create = |script: &mut Script, user, group| script.apply_by(user, Change::CreateGroup(name(group)));
    script.apply_by("anna", Change::ImportAgents(groups("a", GROUPS_OF_USER - 1)));
    assert_eq!(create(&mut script, "anna", "last"), Outcome::Done);
    assert_eq!(create(&mut script, "anna", "more"), refused(QuotaRefusal::OwnGroups));
    assert_eq!(script.apply_by("anna", Change::ImportAgents(groups("b", 1))), refused(QuotaRefusal::OwnGroups));
    script.apply_by("anna", stage(0, &Shared::new(ImportPart::Agents(groups("b", 1)))));
    let commit = Change::CommitImport(CommitImport { import: IdempotencyKey::of("moving"), parts: 1 });
    assert_eq!(script.apply_by("anna", commit), refused(QuotaRefusal::OwnGroups));
    assert_eq!(create(&mut script, "boris", "more"), Outcome::Done);
    script.apply(Change::RemoveGroups(crate::group::RemoveGroups { groups: Some(vec![name("last")]) }));
    assert_eq!(create(&mut script, "anna", "instead"), Outcome::Done);

    script.apply_by("wazuh", Change::ImportAgents(groups("c", MAX_GROUPS_FOR_USERS - GROUPS_OF_USER)));
    assert_eq!(create(&mut script, "boris", "again"), refused(QuotaRefusal::Groups));
    assert_eq!(create(&mut script, "wazuh", "again"), Outcome::Done);
}

#[test]
fn staged_parts_are_limited_per_user() {
    let mut script = Script::initialized();
    script.user_with("ops", &[("allow", &["agent:import", "group:update_config"], &["*:*:*", "group:id:*"])]);
    let part = Shared::new(ImportPart::File(file("default", "large", 10 * MIB)));
    for number in 0..15 {
        assert_eq!(script.apply_by("ops", stage(number, &part)), Outcome::Done);
    }
    assert_eq!(script.apply_by("ops", stage(15, &part)), refused(QuotaRefusal::StagedParts));
    assert_eq!(script.apply_by("ops", stage(0, &part)), Outcome::Done, "a replaced part does not count");
    assert_eq!(script.apply_by("wazuh", stage(0, &part)), Outcome::Done);
    script.apply_by("ops", Change::DiscardImport(IdempotencyKey::of("moving")));
    assert_eq!(script.apply_by("ops", stage(15, &part)), Outcome::Done);
}

fn restart(user: &str, selector: Selector) -> Change {
    let issuer = Some(user.parse().expect("a user name"));
    Change::IssueCommand(IssueCommand::new(CommandKind::Restart, selector, issuer, Millis::from_secs(86_400)))
}

#[test]
fn open_deliveries_count_for_their_issuer() {
    let mut script = Script::initialized();
    script.user_with("ops", &[("allow", &["agent:restart"], &["agent:id:*"])]);
    script.node(1);
    script.connected(1);
    script.apply_by("ops", restart("ops", Selector::All));
    let check = |user: &str, deliveries| {
        let permissions = script.control.security().permissions_of(&script.author(user)).expect("a user");
        script.control.check_delivery_quota(deliveries, &permissions)
    };
    assert_eq!(check("ops", DELIVERIES_OF_USER - 1), Ok(()));
    assert_eq!(check("ops", DELIVERIES_OF_USER), Err(Refusal::Quota(QuotaRefusal::Deliveries)));
    assert_eq!(check("wazuh", DELIVERIES_OF_USER + 1), Ok(()));
}

/// Returns a cluster with one agent that reads nothing, and two users who may send it active responses.
fn silent_agent(level: FeatureLevel) -> Script {
    let mut script = Script::at_level(level).with_first_user();
    for (user, agents) in [("ops", "agent:id:*"), ("other", "agent:id:001")] {
        script.user_with(user, &[("allow", &["active-response:command"], &[agents])]);
    }
    script.lease = Millis::from_secs(86_400);
    script.node(1);
    script.connected_with(1, "Wazuh v4.14.7");
    script
}

/// Sends up to `count` responses with 21,000 empty arguments. Returns how many were accepted.
fn send_large_responses(script: &mut Script, user: &str, count: usize) -> usize {
    let arguments = vec!["".parse().expect("an argument"); 21_000];
    let response = ActiveResponse { command: "!block".parse().expect("a name"), arguments, alert: None };
    let (issuer, within) = (user.parse().ok(), Millis::from_secs(3_600));
    let issue = IssueCommand {
        active_response: Some(Shared::new(response)),
        ..IssueCommand::new(CommandKind::ActiveResponse, Selector::All, issuer, within)
    };
    let outcomes = (0..count).map(|_| script.apply_by(user, Change::IssueCommand(issue.clone())));
    let accepted = outcomes.take_while(|outcome| *outcome != refused(QuotaRefusal::ResponseBytes));
    accepted.inspect(|outcome| assert!(matches!(outcome, Outcome::Issued(_)), "{outcome:?}")).count()
}

/// Cancels the oldest command, and returns the number of arguments that it keeps.
fn cancel_oldest(script: &mut Script) -> usize {
    let id = script.control.commands().next().expect("a command").head.id;
    assert_eq!(script.control_rollout(id, RolloutAction::Cancel), Outcome::Done);
    let command = script.control.command(id).expect("the command is stored");
    command.head.active_response().expect("a response").arguments.len()
}

#[test]
fn waiting_responses_count_with_their_stored_size() {
    let mut script = silent_agent(FeatureLevel::NEWEST);
    assert_eq!(send_large_responses(&mut script, "ops", 300), 33);
    assert_eq!(send_large_responses(&mut script, "other", 1), 1);
    assert_eq!(cancel_oldest(&mut script), 0);
    let restored = script.control.restored();
    assert_eq!(restored.commands.stats(), script.control.commands.stats());
    script.control = restored;
    assert_eq!(send_large_responses(&mut script, "ops", 2), 1);
    assert_eq!(send_large_responses(&mut script, "wazuh", 300), 266 - 34, "the cluster has a limit too");
}

#[test]
fn waiting_responses_have_no_size_limit_at_level_10() {
    let mut script = silent_agent(FeatureLevel::V0_6);
    assert_eq!(send_large_responses(&mut script, "ops", 40), 40);
    assert_eq!(cancel_oldest(&mut script), 21_000);
}

#[test]
fn commands_of_one_user_displace_none_of_others() {
    let mut script = Script::initialized();
    script.apply(restart("wazuh", Selector::Agents(vec![])));
    let first = script.control.commands().next().expect("a command").head.id;
    for _ in 0..10_001 {
        script.apply(restart("busy", Selector::Agents(vec![])));
    }
    assert_eq!(script.control.commands().count(), 10_000);
    assert!(script.control.command(first).is_some());
}

#[test]
fn enrollment_tokens_of_one_user_are_limited() {
    let mut script = Script::initialized();
    script.user_with("ops", &[("allow", &["agent:create"], &["*:*:*"])]);
    let create = |number: u8| {
        let (id, secret) = (EnrollmentTokenId::new([number; 16]), EnrollmentTokenSecret::new([1; 16]));
        let new = NewEnrollmentToken { id, secret, valid_for: Millis::from_secs(86_400), max_uses: None };
        Change::EnrollmentToken(EnrollmentTokenChange::Create(new))
    };
    for number in 0..250 {
        assert_eq!(script.apply_by("ops", create(number)), Outcome::Done);
    }
    assert_eq!(script.apply_by("ops", create(250)), refused(QuotaRefusal::EnrollmentTokens));
    assert_eq!(script.apply_by("wazuh", create(250)), Outcome::Done);
}

#[test]
fn idempotency_keys_of_one_user_evict_none_of_others() {
    let mut script = Script::initialized();
    script.user_with("busy", &[("allow", &["agent:import"], &["*:*:*"])]);
    let keyed = |change: Change, key: &str| change.with_idempotency_key(IdempotencyKey::of(key), 7);
    let create = || keyed(Change::CreateGroup(name("web")), "first");
    assert_eq!(script.apply_by("wazuh", create()), Outcome::Done);
    let busy = script.author("busy");
    for number in 0..17_000 {
        let discard = keyed(Change::DiscardImport(IdempotencyKey::of("none")), &number.to_string());
        assert_eq!(script.apply(discard.with_author(busy.clone())), Outcome::Done);
    }
    assert_eq!(script.control.idempotency_keys.iter().count(), 1 + 16_384);
    assert_eq!(script.apply_by("wazuh", create()), Outcome::Done, "the request is known");
}
