//! The history of a group.

use super::*;
use crate::command::{RolloutAction, StopCause};
use crate::group::RemoveGroupFile;
use crate::group::apply::staging::testing::{PLAN, bytes, edit, fleet, name, put, restore, web};
use crate::log::Change;
use crate::snapshot::Record;
use crate::testing::Script;

fn text(content: &FileContent) -> String {
    let text = String::from_utf8_lossy(content);
    if text == EMPTY_AGENT_CONF { "empty".to_owned() } else { text.into_owned() }
}

/// Returns the files of a version of `web` as `path=content`.
fn files(control: &Control, number: u32) -> Option<String> {
    let files = control.version_files(&web(), VersionNumber::new(number))?;
    Some(files.iter().map(|(path, content)| format!("{path}={}", text(content))).collect::<Vec<_>>().join(" "))
}

/// Returns the diff of a version of `web` as `path:before>after`.
fn diff(control: &Control, number: u32) -> Option<String> {
    let side = |content: &Option<FileContent>| content.as_ref().map(text).unwrap_or_default();
    let diffs = control.version_diff(&web(), VersionNumber::new(number))?;
    let diffs = diffs.iter().map(|diff| format!("{}:{}>{}", diff.path, side(&diff.before), side(&diff.after)));
    Some(diffs.collect::<Vec<_>>().join(" "))
}

fn numbers(control: &Control, group: &str) -> Vec<u32> {
    control.group_versions(&name(group)).iter().map(|version| version.number.get()).collect()
}

fn history_bytes(control: &Control) -> usize {
    control.records().filter(|record| matches!(record, Record::GroupVersion(_))).map(|it| it.to_bytes().len()).sum()
}

fn change(script: &mut Script, group: &str, edits: &[(&str, Option<&str>)]) {
    assert!(script.change_files(edit(group, edits)).expect("a valid change").is_new);
}

#[test]
fn version_has_author_time_and_message() {
    let (mut script, []) = fleet();
    let message = Some(ShortText::truncated("read the new log"));
    let change = ChangeGroupFiles { message: message.clone(), ..edit("web", &[("a", Some("1"))]) };
    script.apply_by("wazuh", Change::ChangeGroupFiles(change));
    let expected = GroupVersion {
        number: VersionNumber::new(2),
        index: script.control.index(),
        author: "wazuh".parse().ok(),
        created_at: script.now,
        message,
        state: VersionState::Current,
        restores: None,
        rollout: None,
    };
    assert_eq!(script.control.group_versions(&web())[0], expected);
    assert_eq!(script.control.audit_log()[0].index, expected.index);
}

#[test]
fn each_version_keeps_its_files_and_its_diff() {
    let (mut script, [_]) = fleet();
    change(&mut script, "web", &[("a", Some("1")), ("b", Some("1"))]);
    script.apply(Change::PutGroupFile(put("web", "a", "2")));
    let command = script.stage_conf("web", PLAN);
    assert_eq!(diff(&script.control, 4).as_deref(), Some("agent.conf:empty><new/>"));
    script.control_rollout(command, RolloutAction::Cancel);
    script.apply(Change::RemoveGroupFile(RemoveGroupFile { group: web(), path: "b".parse().expect("a path") }));
    for control in [&script.control, &script.control.restored()] {
        for (number, all, changed) in [
            (1, "agent.conf=empty", None),
            (2, "a=1 agent.conf=empty b=1", Some("a:>1 b:>1")),
            (3, "a=2 agent.conf=empty b=1", Some("a:1>2")),
            (4, "a=2 agent.conf=<new/> b=1", Some("agent.conf:empty><new/>")),
            (5, "a=2 agent.conf=empty", Some("b:1>")),
        ] {
            assert_eq!((files(control, number).as_deref(), diff(control, number).as_deref()), (Some(all), changed));
        }
        let states: Vec<_> = control.group_versions(&web()).iter().map(|version| version.state).collect();
        assert_eq!(
            states[..3],
            [VersionState::Current, VersionState::RolledBack(StopCause::Cancelled), VersionState::Replaced]
        );
    }
}

#[test]
fn restore_is_a_new_version_with_the_stored_files() {
    let (mut script, []) = fleet();
    change(&mut script, "web", &[("a", Some("1"))]);
    change(&mut script, "web", &[("a", None), ("a/b", Some("2")), ("agent.conf", Some("<x/>"))]);
    let number = script.change_files(restore(2)).expect("it is stored").number;
    assert_eq!(files(&script.control, 4).as_deref(), Some("a=1 agent.conf=empty"));
    assert_eq!(script.control.group_version(&web(), number).and_then(|it| it.restores), Some(VersionNumber::new(2)));
    assert_eq!(script.change_files(restore(2)), Ok(NewVersion { number, is_new: false, command: None }));
    assert_eq!(script.change_files(restore(9)), Err(VersionRefusal::Unknown.into()));
}

#[test]
fn removed_agent_conf_becomes_the_empty_one() {
    let (mut script, []) = fleet();
    let remove = Change::RemoveGroupFile(RemoveGroupFile { group: web(), path: FilePath::agent_conf() });
    script.apply(remove.clone());
    assert_eq!(numbers(&script.control, "web"), [1], "the files are the same");
    change(&mut script, "web", &[("agent.conf", Some("<x/>"))]);
    change(&mut script, "web", &[("agent.conf", None)]);
    change(&mut script, "web", &[("agent.conf", Some("<y/>"))]);
    script.apply(remove);
    assert_eq!(diff(&script.control, 3).as_deref(), Some("agent.conf:<x/>>empty"));
    assert_eq!(diff(&script.control, 5).as_deref(), Some("agent.conf:<y/>>empty"));
}

#[test]
fn invalid_change_writes_no_file() {
    let (mut script, []) = fleet();
    change(&mut script, "web", &[("dir/a", Some("1"))]);
    let large = "x".repeat(GroupFiles::FILE_BYTES_LIMIT + 1);
    for (second, refusal) in [
        (("b", Some("\0")), Refusal::FileBinary),
        (("b", Some(large.as_str())), Refusal::FileTooLarge),
        (("DIR", Some("1")), Refusal::PathConflict),
        (("A/b", Some("1")), Refusal::PathConflict),
        (("a", None), VersionRefusal::DuplicatePath.into()),
    ] {
        assert_eq!(script.change_files(edit("web", &[("a", Some("1")), second])), Err(refusal));
    }
    let outdated = ChangeGroupFiles { based_on: Some(VersionNumber::FIRST), ..edit("web", &[("a", Some("1"))]) };
    assert_eq!(script.change_files(outdated), Err(VersionRefusal::Outdated.into()));
    assert_eq!(script.change_files(edit("db", &[])), Err(Refusal::UnknownGroup));
    assert_eq!((numbers(&script.control, "web"), script.control.files().of(&web()).count()), (vec![2, 1], 2));
}

#[test]
fn staged_files_count_for_the_limit_of_all_files() {
    let (mut script, [_]) = fleet();
    script.apply(Change::CreateGroup(name("db")));
    let paths: Vec<_> = (0..=GroupFiles::COUNT_LIMIT).map(|number| number.to_string()).collect();
    let edits: Vec<_> = paths.iter().map(|path| (path.as_str(), Some(""))).collect();
    let staged = |edits| ChangeGroupFiles { staging: Some(PLAN.into()), ..edit("web", edits) };
    assert_eq!(script.change_files(staged(&edits[..])), Err(Refusal::FilesFull));
    script.change_files(staged(&edits[1..])).expect("the largest number of files");
    assert_eq!(script.apply(Change::PutGroupFile(put("db", "a", ""))), Outcome::Refused(Refusal::FilesFull));
}

#[test]
fn group_keeps_its_newest_fifty_versions_and_the_current_one() {
    let (mut script, [_]) = fleet();
    for round in 2..=60 {
        change(&mut script, "web", &[("a", Some(&round.to_string()))]);
    }
    assert_eq!(numbers(&script.control, "web"), (11..=60).rev().collect::<Vec<_>>());
    assert_eq!((files(&script.control, 10), diff(&script.control, 11).as_deref()), (None, Some("a:10>11")));
    for _ in 0..60 {
        let command = script.stage_conf("web", PLAN);
        script.control_rollout(command, RolloutAction::Cancel);
    }
    assert_eq!(numbers(&script.control, "web"), (72..=120).rev().chain([60]).collect::<Vec<_>>());
    assert_eq!(files(&script.control, 72).as_deref(), Some("a=60 agent.conf=<new/>"));
}

#[test]
fn equal_contents_are_stored_once() {
    let (mut script, []) = fleet();
    let contents = ["x".repeat(100_000), "y".repeat(100_000)];
    for content in contents.iter().cycle().take(20) {
        change(&mut script, "web", &[("a", Some(content))]);
        change(&mut script, "default", &[("b", Some(content))]);
    }
    assert!((200_000..210_000).contains(&history_bytes(&script.control)));
    assert_eq!(bytes(&script.control.restored()), bytes(&script.control));
    for round in 0..51 {
        change(&mut script, "web", &[("a", Some(&round.to_string()))]);
        change(&mut script, "default", &[("b", Some(&round.to_string()))]);
    }
    assert!(history_bytes(&script.control) < 20_000, "a content goes with its last version");
}

#[test]
fn largest_history_is_cut_at_the_limit_of_the_cluster() {
    let (mut script, []) = fleet();
    change(&mut script, "default", &[("a", Some("1"))]);
    let content = "x".repeat(GroupFiles::FILE_BYTES_LIMIT);
    for _ in 0..7 {
        change(&mut script, "web", &[("a", Some(&content))]);
        change(&mut script, "web", &[("a", None)]);
    }
    assert_eq!(numbers(&script.control, "web"), (4..=15).rev().collect::<Vec<_>>());
    assert_eq!(numbers(&script.control, "default"), [2, 1]);
}

#[test]
fn history_begins_with_the_feature_level() {
    let mut script = Script::at_level(FeatureLevel::LIMITS_AND_AUDIT);
    script.apply(Change::CreateGroup(web()));
    script.apply(Change::PutGroupFile(put("web", "a", "1")));
    script.upgrade(FeatureLevel::V0_3);
    assert_eq!((history_bytes(&script.control), numbers(&script.control, "web")), (0, vec![1]));
    let first = script.control.group_versions(&web()).remove(0);
    script.pass(1_000);
    script.apply(Change::PutGroupFile(put("web", "a", "2")));
    assert_eq!(script.control.group_versions(&web())[1], GroupVersion { state: VersionState::Replaced, ..first });
    assert_eq!(files(&script.control, 1).as_deref(), Some("a=1 agent.conf=empty"));
}
