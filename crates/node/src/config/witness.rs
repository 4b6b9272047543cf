//! Checks the settings that contradict `node.witness`.

use muster_net::settings::InvalidSetting;

use super::Config;

/// Checks that a witness votes, and has neither a manager nor a listener for agents of Wazuh 5.x. The addresses for 4.x
/// agents have defaults, and a witness ignores them.
///
/// # Errors
/// Names the first key that contradicts it.
pub(super) fn check(config: &Config) -> Result<(), InvalidSetting> {
    let Config { node, cluster, events, .. } = config;
    if !node.witness {
        return Ok(());
    }
    let (no_manager, no_agents) = ("has no manager", "takes no agents");
    let contradictions = [
        (!node.voter, "node.voter = false", "exists to vote"),
        (config.manager.is_some(), "manager.home", no_manager),
        (config.upstream.is_some(), "upstream.url", no_manager),
        (events.socket.is_some(), "events.socket", no_manager),
        (events.answers.is_some(), "events.answers", no_manager),
        (events.active_responses.is_some(), "events.active_responses", no_manager),
        (events.engine_socket.is_some(), "events.engine_socket", no_manager),
        (config.https_agents.listen.is_some(), "https_agents.listen", no_agents),
    ];
    if let Some((_, key, why)) = contradictions.into_iter().find(|(is_set, ..)| *is_set) {
        return Err(InvalidSetting(format!(
            "{key} and node.witness = true are both set, but a witness {why}; remove one of them"
        )));
    }
    if !cluster.join && cluster.members.len() == 1 {
        return Err(InvalidSetting::new("node.witness", true, "the only member of a cluster must take agents"));
    }
    Ok(())
}
