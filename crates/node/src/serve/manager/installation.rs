//! Finds out how this node was installed.

use muster_problems::Installation;

use crate::config::{Config, host_files};

/// Returns the installation, from what has started the process.
pub(in crate::serve) fn installation(config: &Config) -> Installation {
    let is_set = |name| std::env::var_os(name).is_some();
    let has_chart_address = config.cluster.members.iter().any(|member| member.address.contains("-nodes:"));
    if is_set("KUBERNETES_SERVICE_HOST") && has_chart_address {
        Installation::Kubernetes
    } else if is_on("MUSTER_COMPOSE") {
        Installation::Compose
    } else if is_set("MUSTER_COMPOSE") {
        Installation::OtherCompose
    } else if host_files::journal_of(&config.file).is_some() {
        Installation::Packages
    } else if is_set("NOTIFY_SOCKET") {
        Installation::ManualService
    } else {
        Installation::Process
    }
}

/// Returns whether the node is a service of the `compose.yaml` in the root of the repository, which has no managers.
pub(in crate::serve) fn is_quick_start() -> bool {
    is_on("MUSTER_QUICK_START")
}

fn is_on(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| value == "1")
}
