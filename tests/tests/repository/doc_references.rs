//! Checks the tables that name tests: the traps of both agent protocols, the checklist of the Wazuh API and
//! `guarantees.md`. Every named test must exist.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::workspace::{members, root, rust_files};

const TRAPS_V4: &str = include_str!("../../../crates/gateway/tests/agents/v4/traps.tsv");
const TRAPS_V5: &str = include_str!("../../../crates/gateway/tests/agents/v5/traps.tsv");
const CHECKLIST: &str = include_str!("../../../http/tests/checklist.tsv");
const GUARANTEES: &str = include_str!("../../../docs/internals/guarantees.md");

/// Returns the tests of each row of a file with the columns number, claim and tests.
fn table(file: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut rows = BTreeMap::new();
    for line in file.lines() {
        let cells: Vec<_> = line.split('\t').collect();
        let [number, _, tests] = cells[..] else { panic!("expected three columns: {line}") };
        assert!(rows.insert(number, tests.split(", ").collect()).is_none(), "{number} twice");
    }
    rows
}

/// Returns the names of all tests of the workspace.
fn all_tests() -> BTreeSet<String> {
    let files = members().into_iter().flat_map(|member| rust_files(&root().join(member)));
    files.flat_map(|file| tests_in(&fs::read_to_string(file).unwrap())).collect()
}

/// Returns the functions that follow an attribute `#[test]` or `#[tokio::test(...)]`.
pub(crate) fn tests_in(text: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut is_test = false;
    for line in text.lines().map(str::trim) {
        is_test |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
        let function = line.strip_prefix("async fn ").or_else(|| line.strip_prefix("fn "));
        if let Some(name) = function.and_then(|rest| rest.split('(').next())
            && std::mem::take(&mut is_test)
        {
            names.push(name.to_owned());
        }
    }
    names
}

/// Returns the tests of each guarantee: the names in backticks in the last cell of its row. Names with a space are
/// commands.
fn guarantees() -> BTreeMap<&'static str, Vec<&'static str>> {
    let mut guarantees = BTreeMap::new();
    for line in GUARANTEES.lines() {
        let cells: Vec<_> = line.trim_matches('|').split(" | ").map(str::trim).collect();
        let [number, .., tests] = cells[..] else { continue };
        if number.starts_with(|first: char| first.is_ascii_uppercase()) && number[1..].parse::<u8>().is_ok() {
            let names = tests.split('`').skip(1).step_by(2).filter(|name| !name.contains(' ')).collect();
            assert!(guarantees.insert(number, names).is_none(), "{number} twice");
        }
    }
    guarantees
}

#[test]
fn every_test_that_a_table_names_exists() {
    let found = all_tests();
    let guarantees = guarantees();
    assert!(guarantees.len() > 30, "the table was not read: {guarantees:?}");
    let missing: Vec<_> = [table(TRAPS_V4), table(TRAPS_V5), table(CHECKLIST), guarantees]
        .into_iter()
        .flatten()
        .flat_map(|(row, names)| names.into_iter().map(move |name| (row, name)))
        .filter(|(_, name)| !found.contains(*name))
        .collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn only_functions_with_a_test_attribute_are_tests() {
    let text = "fn helper() {}\n#[test]\nfn one() {}\n#[tokio::test(flavor = \"multi_thread\")]\nasync fn two() {\nfn inner() {}\n";
    assert_eq!(tests_in(text), ["one", "two"]);
}
