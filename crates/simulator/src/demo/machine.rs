//! The machines of an imagined company. The number of a machine determines its name, system, version and labels.

use crate::release::Release;

const UBUNTU_24: &str = "Ubuntu|ubuntu: 24.04.2 LTS (Noble Numbat)";
const UBUNTU_22: &str = "Ubuntu|ubuntu: 22.04.5 LTS (Jammy Jellyfish)";
const DEBIAN: &str = "Debian GNU/Linux|debian: 12 (bookworm)";
const RHEL: &str = "Red Hat Enterprise Linux|rhel: 9.5 (Plow)";
const AMAZON: &str = "Amazon Linux|amzn: 2023";
const WINDOWS_SERVER: &str = "Microsoft Windows Server 2022 Datacenter|windows: 10.0.20348.3207";
const WINDOWS: &str = "Microsoft Windows 11 Enterprise|windows: 10.0.26100.3194";
const MACOS: &str = "macOS|darwin: 15.3.1 (Sequoia)";

/// Groups of the machines.
pub(super) const GROUPS: [&str; 5] = ["web", "database", "kubernetes", "windows", "laptops"];

/// Name prefix, groups, team, system and version of each kind of machine.
const KINDS: [(&str, &str, &str, &str, &str); 13] = [
    ("web", "web", "shop", UBUNTU_24, "4.14.7"),
    ("db", "database", "data", RHEL, "4.14.7"),
    ("k8s", "kubernetes", "platform", AMAZON, "4.14.7"),
    ("dc", "windows", "it", WINDOWS_SERVER, "4.14.7"),
    ("macbook", "laptops", "it", MACOS, "4.14.7"),
    ("api", "web", "shop", UBUNTU_22, "4.12.0"),
    ("laptop", "laptops,windows", "it", WINDOWS, "4.13.1"),
    ("proxy", "web", "platform", DEBIAN, "4.14.7"),
    ("cache", "database", "data", DEBIAN, "4.12.0"),
    ("worker", "kubernetes", "platform", UBUNTU_24, "4.14.7"),
    ("shop", "web", "shop", UBUNTU_24, "4.14.7"),
    ("files", "windows", "it", WINDOWS_SERVER, "4.9.2"),
    ("build", "default", "platform", UBUNTU_22, "4.14.7"),
];

const SITES: [&str; 3] = ["fra", "nyc", "sgp"];

const ENVIRONMENTS: [&str; 4] = ["production", "production", "staging", "production"];

/// Number of machines after which their settings repeat. Its factors have no common divisor, so all combinations occur.
pub(super) const PERIOD: usize = KINDS.len() * SITES.len() * ENVIRONMENTS.len();

/// One machine.
pub(super) struct Machine {
    pub(super) name: String,
    /// Groups, comma separated.
    pub(super) groups: &'static str,
    pub(super) system: &'static str,
    pub(super) release: Release,
    pub(super) labels: Vec<(String, String)>,
}

impl Machine {
    /// Returns the machine with this number, from 0.
    pub(super) fn new(number: usize) -> Self {
        let (prefix, groups, team, system, version) = KINDS[number % KINDS.len()];
        let site = SITES[number % SITES.len()];
        let release: Release = version.parse().expect("the table has valid versions");
        let labels = [("env", ENVIRONMENTS[number % ENVIRONMENTS.len()]), ("site", site), ("team", team)];
        Self {
            name: format!("{prefix}-{site}-{:02}", number / (KINDS.len() * SITES.len()) + 1),
            groups,
            system,
            release,
            labels: labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn machines_have_different_names_and_known_groups() {
        let machines: Vec<Machine> = (0..20 * PERIOD).map(Machine::new).collect();
        let names: BTreeSet<&str> = machines.iter().map(|machine| machine.name.as_str()).collect();
        assert_eq!(names.len(), machines.len());
        let groups: BTreeSet<&str> = machines.iter().flat_map(|machine| machine.groups.split(',')).collect();
        assert_eq!(groups, GROUPS.into_iter().chain(["default"]).collect());
    }

    #[test]
    fn no_machine_has_the_experimental_wazuh_5() {
        assert!((0..PERIOD).all(|number| !Machine::new(number).release.uses_https()));
    }
}
