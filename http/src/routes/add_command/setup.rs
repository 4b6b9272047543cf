//! What the command does on the machine, for all shells.

use super::servers::Server;

/// Repository of Wazuh's packages.
pub(super) const PACKAGES: &str = "https://packages.wazuh.com/4.x";

/// Settings of each server: one attempt, then the next server after 1 s.
pub(super) const RETRIES: &str = "<max_retries>1</max_retries><retry_interval>1</retry_interval>";

/// Settings that follow the servers.
pub(super) const CLIENT_SETTINGS: [&str; 2] = ["<notify_time>5</notify_time>", "<time-reconnect>15</time-reconnect>"];

/// Start of the settings for enrollment. With enrollment, each failed handshake would cost another connection.
pub(super) const NO_ENROLLMENT: &str = "<enrollment><enabled>no</enabled>";

/// Line of `local_internal_options.conf` that limits the wait for a silent node.
pub(super) const RECEIVE_TIMEOUT: &str = "agent.recv_timeout=5";

/// Error if the machine has a manager, or an agent of another major version.
pub(super) const OTHER_PRODUCT: &str = "This machine has another Wazuh product than an agent of version 4.2 to 4.14.";

/// Error if the command cannot find the place for its settings.
pub(super) const UNUSUAL_CONFIGURATION: &str = "ossec.conf needs <client> and </client>, each on a line of its own.";

/// Error if no enrollment succeeded.
pub(super) const NOT_ENROLLED: &str = "No node enrolled the agent: see the reasons above. ossec.conf is unchanged.";

/// Source of the enrollment password.
#[derive(Clone, Copy)]
pub(super) enum Password<'a> {
    NotNeeded,
    Prompt,
    /// The password. It has no control characters.
    Included(&'a str),
}

/// Values of a command.
pub(super) struct Setup<'a> {
    /// Version to install, such as `4.14.7`.
    pub(super) version: String,
    /// Name of the agent. Default: that in its `ossec.conf`, or the host name.
    pub(super) name: Option<&'a str>,
    /// Groups, comma separated.
    pub(super) groups: String,
    pub(super) password: Password<'a>,
    pub(super) needs_certificate: bool,
    pub(super) servers: &'a [Server],
}

impl Setup<'_> {
    /// Returns one call of the script's function `identify` for each fact that the agent registers with. Its arguments are
    /// the option of `agent-auth`, the element of `<enrollment>`, and the value. Without a value, that of the element stays.
    pub(super) fn identity(&self, quote: fn(&str) -> String) -> String {
        let name = self.name.unwrap_or_default();
        let facts = [("A", "agent_name", name), ("G", "groups", self.groups.as_str())];
        facts.map(|(option, element, value)| format!("identify {option} {element} {}", quote(value))).join("; ")
    }

    /// Returns the different authorities, and the servers at which the agent may enroll, each with the position of its
    /// authority. If it can check some servers, it uses no others: an attacker could make the check fail on purpose.
    pub(super) fn enrollment(&self) -> (Vec<&str>, Vec<(&Server, Option<usize>)>) {
        let mut authorities: Vec<&str> = self.servers.iter().filter_map(|server| server.authority.as_deref()).collect();
        authorities.sort_unstable();
        authorities.dedup();
        let position = |server: &Server| authorities.iter().position(|pem| server.authority.as_deref() == Some(*pem));
        let servers = self.servers.iter().map(|server| (server, position(server)));
        let servers = servers.filter(|(_, authority)| authority.is_some() || authorities.is_empty()).collect();
        (authorities, servers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_those_of_the_documented_file() {
        let documented: String = include_str!("../../../../deploy/agent-ossec.conf").split_whitespace().collect();
        for setting in CLIENT_SETTINGS.into_iter().chain([NO_ENROLLMENT, RETRIES, RECEIVE_TIMEOUT]) {
            assert!(documented.contains(setting), "{setting}");
        }
    }
}
