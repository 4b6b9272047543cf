//! Labels of an agent in `global.db`. analysisd adds them to alerts, and takes the agent's address and version from them.
//!
//! Each line is `"key":value`. A hidden label starts with `!`, and a system label with `#`.

use std::collections::BTreeSet;

use super::row::AgentData;

/// Returns the labels of the agent, followed by the system labels that remoted adds. wazuh-db refuses a repeated key,
/// and an agent must not set a system label of the manager.
pub(super) fn with_system(of_agent: &str, data: &AgentData) -> String {
    let system = [
        ("#\"_manager_hostname\"", &data.manager_host),
        ("#\"_agent_ip\"", &data.agent_ip),
        ("#\"_node_name\"", &data.node_name),
        ("#\"_wazuh_version\"", &data.version),
    ];
    let mut keys: BTreeSet<&str> = system.iter().map(|(key, _)| *key).collect();
    let lines: Vec<String> = of_agent.split('\n').map(plain).collect();
    let of_agent = lines.iter().filter_map(|line| line.split_once(':'));
    let of_agent = of_agent.filter(|(key, _)| keys.insert(key));
    let system = system.iter().filter_map(|(key, value)| Some((*key, value.as_deref()?)));
    let lines: Vec<String> = of_agent.chain(system).map(|(key, value)| plain(&format!("{key}:{value}"))).collect();
    lines.join("\n")
}

/// Returns whether two texts have the same labels, in any order.
pub(super) fn are_equal(one: &str, other: &str) -> bool {
    one.split('\n').collect::<BTreeSet<_>>() == other.split('\n').collect()
}

/// Replaces control characters except tabs. A line feed would add a label, and wazuh-db cuts a text at a NUL byte.
pub(super) fn plain(text: &str) -> String {
    text.replace(|c: char| c.is_ascii_control() && c != '\t', " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_cannot_repeat_a_key_or_set_a_system_label() {
        let data = AgentData { version: Some("v4\n\"x\":y".to_owned()), ..AgentData::default() };
        let labels = "\"a\":1:2\n\"a\":3\nno colon\n#\"_node_name\":other\n!\"b\":x\0y\n\"c\0\":1\n\"c \":2";
        let expected = "\"a\":1:2\n!\"b\":x y\n\"c \":1\n#\"_wazuh_version\":v4 \"x\":y";
        assert_eq!(with_system(labels, &data), expected);
    }
}
