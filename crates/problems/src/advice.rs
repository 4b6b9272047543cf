//! What an operator can do about a problem.

/// What an operator can do about a problem. [`Problem::fill`](crate::Problem::fill) replaces `{node}`, `{group}`,
/// `{command}` and `{agent}` in commands and in the page.
#[derive(Clone, Copy, Debug)]
pub struct Advice {
    /// The remedy in a few words, for a button.
    pub action: &'static str,
    /// Each instruction, with its command or setting.
    pub steps: &'static [(&'static str, &'static str)],
    /// Page of the console that replaces the steps there.
    pub page: Option<&'static str>,
}

/// The start of a command for a systemd host, and the command that replaces it in Docker Compose.
const IN_COMPOSE: [(&str, &str); 7] = [
    ("sudo systemctl start muster", "docker compose start SERVICE"),
    ("sudo systemctl restart muster", "docker compose restart SERVICE"),
    ("sudo journalctl -u muster -g backup", "docker compose logs SERVICE | grep backup"),
    ("sudo journalctl -u muster --grep 'certificate", "docker compose logs SERVICE | grep 'certificate not reloaded'"),
    ("sudo journalctl -u muster ", "docker compose logs --tail 50 SERVICE"),
    ("sudo muster serve", "docker compose exec SERVICE muster serve --config /etc/muster/muster.toml --check &&"),
    ("sudo muster debug", "docker compose exec -T SERVICE muster debug - >muster-debug.tar.gz"),
];

/// Returns a step for a node that is a service of Docker Compose, or `None` if the step does not apply there.
pub fn compose_step(text: &str, command: &str, service: Option<&str>) -> Option<(String, String)> {
    if command.contains("muster cluster replace") {
        let text = "If its data is lost or outdated, stop the container. Then replace the node as docs/operations/runbook.md describes for Docker Compose.";
        return compose_step(text, "docker compose stop SERVICE", service);
    }
    if command == "sudo muster manager setup" {
        let text = "These containers have no Wazuh manager. To get alerts, add muster to wazuh-docker, as docs/operations/containers.md describes.";
        return Some((text.to_owned(), "deploy/wazuh-docker/install.sh WAZUH_DOCKER/multi-node".to_owned()));
    }
    let replaced = |line: &str| {
        let line =
            IN_COMPOSE.iter().find(|(start, _)| line.starts_with(start)).map_or(line, |(_, replacement)| replacement);
        line.replace("SERVICE", service.unwrap_or("SERVICE"))
    };
    (!command.contains("muster host "))
        .then(|| (text.to_owned(), Vec::from_iter(command.lines().map(replaced)).join("\n")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compose_advice_never_uses_the_systemd_unit() {
        let steps = crate::kinds().flat_map(|kind| kind.advice.steps);
        let commands: String =
            steps.filter_map(|(text, command)| Some(compose_step(text, command, Some("node-2"))?.1 + "\n")).collect();
        assert!(commands.contains("docker compose start node-2\ndocker compose logs --tail 50 node-2\n"), "{commands}");
        assert!(
            !["start muster", "-u muster ", "muster host"].iter().any(|words| commands.contains(words)),
            "{commands}"
        );
    }
}
