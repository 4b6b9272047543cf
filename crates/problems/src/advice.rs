//! What an operator can do about a problem.

use crate::installation::Installation;

/// What an operator can do about a problem. [`Problem::fill`](crate::Problem::fill) replaces `{node}`, `{group}`,
/// `{command}` and `{agent}` in commands and in the page. [`Installation::fill`] replaces the other placeholders.
#[derive(Clone, Copy, Debug)]
pub struct Advice {
    /// The remedy in a few words, for a button.
    pub action: &'static str,
    /// The steps for all installations.
    pub steps: &'static [Step],
    /// Page of the console that replaces the steps there.
    pub page: Option<&'static str>,
}

impl Advice {
    /// Returns the steps that fit an installation.
    pub fn steps_for(&self, installation: Installation) -> impl Iterator<Item = &'static Step> + use<> {
        self.steps.iter().filter(move |step| step.installations.contains(&installation))
    }
}

/// One instruction.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    /// What to do, as sentences.
    pub text: &'static str,
    /// Its command or setting.
    pub command: &'static str,
    installations: &'static [Installation],
}

/// Returns a step for all installations.
pub(crate) const fn step(text: &'static str, command: &'static str) -> Step {
    Step { text, command, installations: Installation::ALL }
}

impl Step {
    /// Limits the step to these installations.
    pub(crate) const fn only(self, installations: &'static [Installation]) -> Self {
        Self { installations, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns all commands for an installation. Each kind must have some.
    fn commands(installation: Installation, peer_address: &str) -> String {
        let of_kind = |kind: &crate::Kind| {
            let steps = kind.advice.steps_for(installation);
            let text: String = steps.map(|step| installation.fill(step.command, Some(peer_address)) + "\n").collect();
            assert!(!text.is_empty(), "{} has no advice for {installation:?}", kind.name);
            text
        };
        crate::kinds().map(of_kind).collect()
    }

    #[test]
    fn advice_has_only_commands_of_its_installation() {
        for (installation, address, start) in [
            (Installation::Packages, "192.0.2.2:1516", "sudo systemctl start muster\n"),
            (Installation::ManualService, "192.0.2.2:1516", "sudo systemctl start muster\n"),
            (Installation::Process, "127.0.0.1:1526", "muster serve --config CONFIG_FILE\n"),
            (Installation::Compose, "node-2:1516", "docker compose start node-2\n"),
            (Installation::OtherCompose, "node-2:1516", "docker compose start SERVICE\n"),
            (Installation::Kubernetes, "muster-1.muster-nodes:1516", "kubectl describe pod muster-1\n"),
        ] {
            let commands = commands(installation, address);
            assert!(commands.contains(start), "{installation:?}: {commands}");
            for (words, is_expected) in [
                ("-u muster ", start.contains("systemctl")),
                ("muster host token", installation == Installation::Packages),
                ("muster host ", !installation.has_containers()),
                ("docker compose", start.contains("docker")),
                ("kubectl", installation == Installation::Kubernetes),
            ] {
                assert_eq!(commands.contains(words), is_expected, "{installation:?}: {words}");
            }
        }
    }
}
