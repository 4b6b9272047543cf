//! The feature level and the audit records of each golden change must never change.
//!
//! A line of `effects*.txt` has the place of the change, its level, and then the action, the result and the start of the
//! hash of its record at each level of that file. The hash covers the whole record. Only add lines, and add a file for
//! the level of each release.

use std::fs;
use std::path::Path;

use muster_control::{Author, Change, ChangeId, Control, Entry, FeatureLevel, Timestamp};

const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);

/// Returns the changes of a golden file.
fn read(file: &Path) -> Vec<Change> {
    let decode = |line: &str| Change::from_bytes(&crate::golden::unhex(line.split_once(' ')?.1)).ok();
    fs::read_to_string(file).expect("a file").lines().map(|line| decode(line).expect("a change")).collect()
}

fn apply(control: &mut Control, change: Change) {
    let index = control.index().next();
    let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
    control.apply(&Entry { index, timestamp: NOW, change_id, fingerprint: 0, change });
}

/// Applies a change as the administrator, and describes its last record.
fn record_of(control: &mut Control, change: &Change) -> String {
    if change.needs() > control.feature_level() {
        return "-".to_owned();
    }
    let (user, key_set_at) = ("wazuh".parse().expect("a name"), control.signing_key_set_at());
    let author = Author { user, token_issued_at: NOW, run_as: None, key_set_at, api_key: None };
    let has_author = matches!(change, Change::Authored(_));
    apply(control, if has_author { change.clone() } else { change.clone().with_author(author) });
    let record = control.audit_log().pop().filter(|record| record.index == control.index());
    record.and_then(|record| record.details.as_ref()).map_or("none".to_owned(), |details| {
        format!("{}:{}:{:.8}", details.facts.action, details.facts.result.as_str(), details.hash.to_string())
    })
}

#[test]
fn golden_changes_keep_their_levels_and_audit_records() {
    assert_pinned("effects.txt", [FeatureLevel::LIMITS_AND_AUDIT, FeatureLevel::V0_3, FeatureLevel::V0_4]);
}

#[test]
fn golden_changes_keep_their_audit_records_of_level_9() {
    assert_pinned("effects-9.txt", [FeatureLevel::V0_5]);
}

#[test]
fn golden_changes_keep_their_audit_records_of_level_10() {
    assert_pinned("effects-10.txt", [FeatureLevel::V0_6]);
}

#[test]
fn golden_changes_keep_their_audit_records_of_level_11() {
    assert_pinned("effects-11.txt", [FeatureLevel::V0_7]);
}

fn assert_pinned<const N: usize>(name: &str, levels: [FeatureLevel; N]) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/log");
    let mut files: Vec<_> =
        root.join("golden").read_dir().expect("a folder").map(|entry| entry.expect("a file").path()).collect();
    files.retain(|file| file.extension().is_some_and(|extension| extension == "txt"));
    files.push(root.join("changes.txt"));
    files.sort();
    let basic = read(&root.join("changes.txt"));
    let states = levels.map(|level| {
        let mut control = Control::at_first_level();
        // These lines create the user, the node, the group, the agent, its session and the file that others refer to.
        [2, 3, 10, 31, 7, 25].into_iter().for_each(|line| apply(&mut control, basic[line - 1].clone()));
        apply(&mut control, Change::RaiseLevel(level));
        control
    });
    let mut lines = Vec::new();
    for file in &files {
        for (change, number) in read(file).iter().zip(1..) {
            let records = states.clone().map(|mut control| record_of(&mut control, change)).join(" ");
            lines.push(format!(
                "{}:{number} {} {records}",
                file.file_stem().expect("a name").display(),
                change.needs()
            ));
        }
    }
    let pinned = fs::read_to_string(root.join(name)).expect("a file");
    let count = lines.len();
    lines.retain(|line| !pinned.lines().any(|pinned| pinned == line));
    assert!(lines.is_empty(), "{name} lacks these lines; add only those of new changes:\n{}", lines.join("\n"));
    assert_eq!(pinned.lines().count(), count, "each change has one line");
}
