use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use muster_control::{AuditChange, AuditHash, AuditKind, AuditReport, Change, ChangeId, Control, Entry};
use muster_control::{FeatureLevel, Timestamp};
use serde_json::Value;

use super::*;

/// Returns the lines of a stream with six records of this user. Record 1 has log index 2.
fn stream(user: &str) -> Vec<String> {
    let mut control = Control::at_first_level();
    let report =
        |number| AuditReport::new(AuditKind::Read, user.parse().unwrap(), "read_key", &format!("é \"{number}\""));
    let reports = (1..=6).map(|number| Change::Audit(AuditChange::Report(vec![report(number)])));
    for (change, id) in [Change::RaiseLevel(FeatureLevel::NEWEST)].into_iter().chain(reports).zip(0..) {
        let (index, stamp) = (control.index().next(), Timestamp::default());
        control.apply(&Entry { index, timestamp: stamp, change_id: ChangeId::new([id; 16]), fingerprint: 0, change });
    }
    control.audit_chain().after(0).map(|record| line(record.index.get(), &record.to_json())).collect()
}

fn line(index: u64, data: &str) -> String {
    format!(r#"{{"id":"{index}","at":"1970-01-01T00:00:00.000Z","event":"audit","data":{data}}}"#) + "\n"
}

fn data(line: &str) -> Value {
    serde_json::from_str::<Value>(line).unwrap()["data"].take()
}

fn check_files(contents: &[Vec<u8>], from: Option<u64>, anchors: &[Anchor]) -> Result<Intact, String> {
    let directory = tempfile::tempdir().unwrap();
    let paths: Vec<_> = (0..contents.len()).map(|number| directory.path().join(format!("audit.{number}"))).collect();
    paths.iter().zip(contents).for_each(|(path, content)| std::fs::write(path, content).unwrap());
    let (check, _) = read_files(&paths, from).map_err(|error| format!("{error:#}"))?;
    check.finish(anchors).map_err(|error| error.to_string())
}

fn check(lines: &[String]) -> Result<Intact, String> {
    check_files(&[lines.concat().into_bytes()], None, &[])
}

#[track_caller]
fn assert_fault(result: Result<Intact, String>, beginning: &str) {
    assert!(result.as_ref().is_err_and(|fault| fault.starts_with(beginning)), "{result:?}");
}

#[test]
fn intact_stream_files_pass_verification() {
    let lines = stream("ops");
    let old = line(1, r#"{"index":1,"at":"1970-01-01T00:00:00.000Z","user":"ops","change":"create_group"}"#);
    let mut oldest = GzEncoder::new(Vec::new(), Compression::fast());
    oldest.write_all([&*old, &lines[0], &lines[1]].concat().as_bytes()).unwrap();
    let crashed =
        ["\u{feff}", &lines[2], &lines[3][..40], "\n", &lines[2], &lines[3], "\n"].concat().replace('\n', "\r\n");
    let syslog = ["<110>1 - node-1 muster - audit - ", &lines[4], "a log line\n", &lines[5], &lines[5][..60]].concat();
    let intact = check_files(&[syslog.into(), oldest.finish().unwrap(), crashed.into()], Some(1), &[]).unwrap();
    assert_eq!(
        (intact.records, intact.first, intact.last.sequence, intact.repeated, intact.unchained),
        (6, 1, 6, 1, 1)
    );
    assert_eq!(intact.last.to_string().parse(), Ok(intact.last));
    assert!(check_files(&[vec![0xff, 0xfe, b'{', 0]], None, &[]).unwrap_err().contains("UTF-16"));
    assert_fault(check(&[old]), "no audit record with a hash");
}

#[test]
fn summary_counts_the_records_before_the_first_one() {
    let lines = stream("ops");
    let text = |lines: &[String]| summary(&check(lines).unwrap(), 0);
    assert!(text(&lines[2..]).contains("\nearlier records that were not checked: 2\n"));
    assert!(!text(&lines).contains("not checked"));
}

#[test]
fn the_first_missing_or_changed_record_is_named() {
    let edited = |number: usize, edit: &dyn Fn(&str) -> String| {
        let mut lines = stream("ops");
        lines[number - 1] = edit(&lines[number - 1]);
        check(&lines)
    };
    assert_fault(edited(3, &|_| String::new()), "record 3 is missing (before ");
    assert_fault(edited(3, &|line| line.replace("ops", "eve")), "record 3 was changed: its content");
    assert_fault(edited(6, &|line| line.replacen("1970", "1971", 1)), "record 6 was changed: 'id' or 'at'");
    assert_fault(edited(6, &|line| line.replace("sequence", "number")), "record 6 was changed or inserted");
    assert_fault(edited(6, &|line| line.replace('}', "")), "record 6 is damaged");
    assert_fault(edited(4, &|line| line.to_owned() + &stream("eve")[3]), "record 4 has two versions");
    let hashed_again = |text: &str| {
        let mut record = data(&text.replace("ops", "eve"));
        record.as_object_mut().unwrap().remove("hash");
        record.sort_all_objects();
        record["hash"] = AuditHash::of(&record.to_string()).to_string().into();
        line(3, &record.to_string())
    };
    assert_fault(edited(2, &hashed_again), "record 2 was changed: the next record");
}

#[test]
fn an_anchor_reveals_a_cut_or_a_new_chain() {
    let lines = stream("ops");
    let anchors = [check(&lines[..5]).unwrap().last];
    let anchored = |lines: &[String], from| check_files(&[lines.concat().into_bytes()], from, &anchors);
    assert_eq!(anchored(&lines[2..], None).unwrap().first, 3);
    assert_fault(anchored(&lines[2..], Some(2)), "record 2 is missing");
    assert_fault(anchored(&lines[..3], None), "record 4 is missing, and so are those up to 5");
    assert_fault(anchored(&stream("eve"), None), "record 5 or an earlier one was changed");
}

#[test]
fn only_records_removed_by_the_cluster_may_be_missing() {
    let lines = stream("ops");
    let with_removed = |removed: &[(u64, u64)]| {
        let mut check = ChainCheck::new(Some(1));
        [1, 4, 5].into_iter().for_each(|place| _ = check.add(data(&lines[place]), String::new()));
        removed.iter().for_each(|(first, last)| check.allow_removed(*first, *last));
        check.finish(&[]).map_err(|error| error.to_string())
    };
    assert_eq!(with_removed(&[(1, 1), (3, 4)]).unwrap().removed, 2);
    assert_fault(with_removed(&[(1, 1), (3, 3)]), "record 4 is missing");
    assert_fault(with_removed(&[(3, 4)]), "record 1 is missing");
}
