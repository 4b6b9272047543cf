//! Product code outside `control/` has no rules for feature levels up to the floor, because no node serves below it.
//!
//! After a release has raised the floor, the failing test lists the checks to delete.

use std::fs;
use std::path::{Path, PathBuf};

use muster_control::FeatureLevel;

use crate::workspace::{files, members, root};

const COMPARISONS: [&str; 8] = [" < ", " <= ", " > ", " >= ", " == ", " != ", " === ", " !== "];

/// Returns the names of the floor and of the levels below it.
fn old_levels() -> Vec<String> {
    let source = fs::read_to_string(root().join("control/src/base/feature_level.rs")).unwrap();
    let level = |line: &str| {
        let (name, number) = line.trim().strip_prefix("pub const ")?.split_once(": Self = Self(")?;
        let number: u32 = number.strip_suffix(");")?.parse().ok()?;
        (number <= FeatureLevel::OLDEST_LIVE.get()).then(|| name.to_owned())
    };
    source.lines().filter_map(level).collect()
}

/// Checks whether a line names one of these levels, or treats a level as a number, which would hide its name.
fn has_old_level(line: &str, levels: &[String]) -> bool {
    let words_after = |start: &'static str| {
        let rests = line.split(start).skip(1);
        rests.filter_map(|rest: &str| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next())
    };
    let is_number = line.replace("feature_level().get()", "feature_level").replace("feature_level()", "");
    words_after("FeatureLevel::").any(|name| levels.iter().any(|level| level == name))
        || words_after("shared_with(").any(|argument| argument.parse::<u32>().is_ok())
        || (is_number.contains("feature_level") && COMPARISONS.iter().any(|operator| line.contains(operator)))
}

fn is_test_code(file: &Path) -> bool {
    let names = file.strip_prefix(root()).unwrap().with_extension("");
    names.iter().any(|name| name == "tests" || name == "simulation")
}

fn product_files() -> Vec<PathBuf> {
    let folders = members().into_iter().filter(|folder| folder != "control").chain(["console".to_owned()]);
    let sources = folders.map(|folder| root().join(folder).join("src")).filter(|folder| folder.is_dir());
    let is_code = |file: &PathBuf| file.extension().is_some_and(|end| end == "rs" || end == "ts" || end == "tsx");
    sources.flat_map(|folder| files(&folder)).filter(|file| is_code(file) && !is_test_code(file)).collect()
}

#[test]
fn only_control_names_levels_up_to_the_floor() {
    let (levels, files) = (old_levels(), product_files());
    assert_eq!(levels.len(), FeatureLevel::OLDEST_LIVE.get() as usize + 1, "{levels:?}");
    assert!(files.len() > 500, "{} files", files.len());
    let mut found = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).unwrap();
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let lines = product.lines().zip(1..).filter(|(line, _)| has_old_level(line, &levels));
        found.extend(lines.map(|(line, number)| format!("{}:{number}: {}", file.display(), line.trim())));
    }
    assert!(found.is_empty(), "no node serves below the floor, so delete these checks:\n{}", found.join("\n"));
}

#[test]
fn old_levels_are_found_by_name_and_by_number() {
    for (line, expected) in [
        ("if control.feature_level() >= FeatureLevel::V0_7 {", true),
        ("let is_supported = members.feature_level >= 8;", true),
        ("if 8 <= control.feature_level().get() {", true),
        ("const managers = cluster.feature_level >= MANAGER_RESTART_LEVEL;", true),
        ("let old = FeatureLevel::shared_with(7);", true),
        ("if control.feature_level() < FeatureLevel::NEWEST {", false),
        ("let level = FeatureLevel::shared_with(response.feature_level);", false),
    ] {
        assert_eq!(has_old_level(line, &old_levels()), expected, "{line}");
    }
}
