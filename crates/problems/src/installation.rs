//! The ways to install muster, and the commands that operate a node in each.

/// How the nodes of a cluster run. Advice differs by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Installation {
    /// A systemd service that `muster host` has set up.
    Packages,
    /// A systemd service that an operator has configured.
    ManualService,
    /// A process without a service manager, as in `muster dev`.
    Process,
    /// A service of Docker Compose. The host name in a node's peer address is the name of its service.
    Compose,
    /// A service of Docker Compose whose name the node does not know, as in wazuh-docker.
    OtherCompose,
    /// A pod of the Helm chart. The first label of that host name is the name of the pod.
    Kubernetes,
}

impl Installation {
    /// All installations.
    pub const ALL: &[Self] =
        &[Self::Packages, Self::ManualService, Self::Process, Self::Compose, Self::OtherCompose, Self::Kubernetes];
    pub(crate) const HOSTS: &[Self] = &[Self::Packages, Self::ManualService, Self::Process];
    pub(crate) const BY_HAND: &[Self] = &[Self::ManualService, Self::Process];
    pub(crate) const COMPOSE: &[Self] = &[Self::Compose, Self::OtherCompose];
    pub(crate) const CONTAINERS: &[Self] = &[Self::Compose, Self::OtherCompose, Self::Kubernetes];

    /// Returns whether the nodes run in containers.
    pub fn has_containers(self) -> bool {
        Self::CONTAINERS.contains(&self)
    }

    /// Replaces the placeholders for operations on a node. `peer_address` is that of the node, if it is known.
    pub fn fill(self, template: &str, peer_address: Option<&str>) -> String {
        let host = peer_address.and_then(|address| address.split(':').next());
        let [start, restart, log, run] = match self {
            Self::Packages | Self::ManualService => [
                "sudo systemctl start muster",
                "sudo systemctl restart muster",
                "sudo journalctl -u muster",
                "sudo muster",
            ]
            .map(str::to_owned),
            Self::Process => {
                let serve = "muster serve --config CONFIG_FILE";
                [serve, &format!("kill PID && tail --pid=PID -f /dev/null && {serve}"), "cat LOG_FILE", "muster"]
                    .map(str::to_owned)
            }
            Self::Compose | Self::OtherCompose => {
                let service = host.filter(|_| self == Self::Compose).unwrap_or("SERVICE");
                let [start, restart, log] =
                    ["start", "restart", "logs"].map(|verb| format!("docker compose {verb} {service}"));
                [start, restart, log, format!("docker compose exec -T {service} muster")]
            }
            Self::Kubernetes => {
                let pod = host.and_then(|host| host.split('.').next()).unwrap_or("POD");
                let [start, restart, log] =
                    ["describe pod", "delete pod", "logs"].map(|verb| format!("kubectl {verb} {pod}"));
                [start, restart, log, format!("kubectl exec {pod} -- muster")]
            }
        };
        let values = [("{start}", start), ("{restart}", restart), ("{log}", log), ("{muster}", run)];
        values.into_iter().fold(template.to_owned(), |text, (name, value)| text.replace(name, &value))
    }
}
