//! Checks the tables in `docs/` that name tests: section 12 of `agent-protocol.md`, section 11 of
//! `agent-protocol-5.md`, section 6 of `wazuh-api.md` and `guarantees.md`. No row is missing, and every named test
//! exists.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::workspace::{members, root, rust_files};

const AGENT_PROTOCOL: &str = include_str!("../../../docs/internals/agent-protocol.md");
const AGENT_PROTOCOL_5: &str = include_str!("../../../docs/internals/agent-protocol-5.md");
const WAZUH_API: &str = include_str!("../../../docs/reference/wazuh-api.md");
const GUARANTEES: &str = include_str!("../../../docs/internals/guarantees.md");

/// Returns the tests of each numbered row of a document.
fn table(document: &str) -> BTreeMap<String, Vec<String>> {
    let mut rows = BTreeMap::new();
    for line in document.lines() {
        let cells: Vec<_> = line.trim_matches('|').split(" | ").map(str::trim).collect();
        let [number, _, tests] = cells[..] else { continue };
        if !number.starts_with(|first: char| first.is_ascii_digit()) {
            continue;
        }
        let names: Vec<_> = tests.split(", ").map(|name| name.trim_matches('`').to_owned()).collect();
        assert!(names.iter().all(|name| !name.is_empty()), "{line}");
        assert!(rows.insert(number.to_owned(), names).is_none(), "{number} twice");
    }
    rows
}

/// Returns the tests of each trap in a description of a protocol.
fn traps(document: &str) -> BTreeMap<String, Vec<String>> {
    let (_, section) = document.split_once(". Traps and their tests\n").unwrap();
    table(section.split("\n## ").next().unwrap())
}

/// Returns the names of all tests of the workspace.
fn all_tests() -> BTreeSet<String> {
    let files = members().into_iter().flat_map(|member| rust_files(&root().join(member)));
    files.flat_map(|file| tests_in(&fs::read_to_string(file).unwrap())).collect()
}

/// Returns the functions that follow an attribute `#[test]` or `#[tokio::test(...)]`.
fn tests_in(text: &str) -> Vec<String> {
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

#[test]
fn every_trap_of_the_protocol_is_listed() {
    let table = traps(AGENT_PROTOCOL);
    let expected = (1..=23).map(|trap| trap.to_string()).chain((1..=6).map(|trap| format!("6.{trap}")));
    let missing: Vec<_> = expected.filter(|trap| !table.contains_key(trap)).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

/// Returns whether the name of a test starts with the number of a trap: `trap_6_an_` belongs to trap 6, `trap_6_1_a_`
/// to trap 6.1.
fn is_named_after(trap: &str, test: &str) -> bool {
    let claim = test.strip_prefix(&format!("trap_{}_", trap.replace('.', "_")));
    claim.is_some_and(|claim| !claim.starts_with(|first: char| first.is_ascii_digit()))
}

#[test]
fn every_trap_has_a_test_that_is_named_after_it() {
    for table in [traps(AGENT_PROTOCOL), traps(AGENT_PROTOCOL_5)] {
        let is_missing = |(trap, tests): &(&String, &Vec<String>)| !tests.iter().any(|test| is_named_after(trap, test));
        let missing: Vec<_> = table.iter().filter(is_missing).collect();
        assert!(!table.is_empty() && missing.is_empty(), "{missing:?}");
    }
}

/// Returns section 6 of `docs/reference/wazuh-api.md`. Other tables of this document have numbered rows too.
fn checklist() -> &'static str {
    let (_, section) = WAZUH_API.split_once("\n## 6. ").unwrap();
    section.split("\n## ").next().unwrap()
}

#[test]
fn every_line_of_the_wazuh_api_checklist_is_listed() {
    let table = table(checklist());
    let missing: Vec<_> = (1..=18).filter(|line: &u8| !table.contains_key(&line.to_string())).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

/// The tests of each guarantee: the names in backticks in the last cell of its row. Names with a space are commands.
fn guarantees() -> BTreeMap<String, Vec<String>> {
    let mut guarantees = BTreeMap::new();
    for line in GUARANTEES.lines() {
        let cells: Vec<_> = line.trim_matches('|').split(" | ").map(str::trim).collect();
        let (Some(number), Some(tests)) = (cells.first(), cells.last()) else { continue };
        let is_numbered =
            number.starts_with(['A', 'C', 'F', 'M', 'P', 'Q', 'R', 'S', 'W']) && number[1..].parse::<u8>().is_ok();
        if is_numbered {
            let names =
                tests.split('`').skip(1).step_by(2).filter(|name| !name.contains(' ')).map(str::to_owned).collect();
            assert!(guarantees.insert((*number).to_owned(), names).is_none(), "{number} twice");
        }
    }
    guarantees
}

#[test]
fn every_test_that_a_document_names_exists() {
    let found = all_tests();
    let guarantees = guarantees();
    assert!(guarantees.len() > 100, "the table was not read: {guarantees:?}");
    let named: Vec<_> = traps(AGENT_PROTOCOL)
        .into_iter()
        .chain(traps(AGENT_PROTOCOL_5))
        .chain(table(checklist()))
        .chain(guarantees)
        .flat_map(|(of, names)| names.into_iter().map(move |name| (of.clone(), name)))
        .collect();
    let missing: Vec<_> = named.iter().filter(|(_, name)| !found.contains(name)).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn only_functions_with_a_test_attribute_are_tests() {
    let text = "fn helper() {}\n#[test]\nfn one() {}\n#[tokio::test(flavor = \"multi_thread\")]\nasync fn two() {\nfn inner() {}\n";
    assert_eq!(tests_in(text), ["one", "two"]);
}
