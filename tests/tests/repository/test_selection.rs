//! `tools/test` selects tests by the reasons in their `#[ignore]` attributes. No test may drop out of all runs.

use std::fs;
use std::process::Command;

use crate::doc_references::tests_in;
use crate::workspace::{members, root, rust_files};

/// Returns the names of all tests. A name that several tests have occurs as often.
fn all_tests() -> Vec<String> {
    let mut files: Vec<_> = members().into_iter().flat_map(|member| rust_files(&root().join(member))).collect();
    files.sort();
    files.dedup(); // some members are inside others
    files.into_iter().flat_map(|file| tests_in(&fs::read_to_string(file).unwrap())).collect()
}

/// The runners skip each test whose path contains a text.
#[test]
fn name_of_an_ignored_test_matches_no_other() {
    let output = Command::new(root().join("tools/lib/ignored-tests")).current_dir(root()).output().unwrap();
    assert!(output.status.success() && !output.stdout.is_empty(), "{output:?}");
    let all = all_tests();
    for line in String::from_utf8(output.stdout).unwrap().lines() {
        let (ignored, _) = line.split_once(' ').unwrap();
        let matches: Vec<_> = all.iter().filter(|name| name.contains(ignored)).collect();
        assert_eq!(matches, [ignored], "rename one of these tests");
    }
}
