//! The messages in `docs/reference/agent-conf.md` are those of the check.

use std::fs;
use std::path::Path;

use muster_wazuh::agent_conf::AgentConf;

/// Returns the first message for sections in a block of their own.
fn message(sections: &str) -> String {
    match AgentConf::parse(format!("<agent_config>{sections}</agent_config>").as_bytes()) {
        Err(error) => error.cause.to_string(),
        Ok(conf) => conf.check().list().first().map_or_else(String::new, |finding| finding.message.clone()),
    }
}

/// Returns the rows of a table in a section, without the signs around them.
fn rows(section: &str) -> Vec<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/agent-conf.md");
    let text = fs::read_to_string(path).expect("the documentation");
    let table = text.split("\n## ").find_map(|part| part.strip_prefix(section)).expect("the section");
    table.lines().filter_map(|line| Some(line.strip_prefix("| `")?.strip_suffix(" |")?.to_owned())).collect()
}

#[test]
fn the_table_of_mistakes_has_the_messages_of_the_check() {
    let rows = rows("3. ");
    assert!(rows.len() > 10, "{rows:?}");
    for row in rows {
        let (sections, expected) = row.split_once("` | `").expect("two columns");
        assert_eq!(format!("{}`", message(sections)), expected, "{sections}");
    }
}
