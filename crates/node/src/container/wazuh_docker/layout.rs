//! The services of wazuh-docker's two folders.

use anyhow::bail;

use super::model::Model;

pub(super) const MASTER: &str = "wazuh.master";
pub(super) const WORKER: &str = "wazuh.worker";
/// The manager that muster adds, so that the cluster tolerates a failure.
pub(super) const THIRD: &str = "wazuh.third";
pub(super) const NGINX: &str = "nginx";

/// The services of a project.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    /// The operator's managers.
    pub(super) managers: &'static [&'static str],
    /// Services of node 1, 2 and so on.
    pub(super) nodes: &'static [&'static str],
    pub(super) balancer: Option<&'static str>,
}

impl Layout {
    pub(super) const MULTI_NODE: Self =
        Self { managers: &[MASTER, WORKER], nodes: &[MASTER, WORKER, THIRD], balancer: Some(NGINX) };
    pub(super) const SINGLE_NODE: Self =
        Self { managers: &["wazuh.manager"], nodes: &["wazuh.manager"], balancer: None };

    /// Recognizes the layout by the names of the operator's services.
    pub(super) fn of(model: &Model) -> anyhow::Result<Self> {
        let fits = |layout: &Self| layout.services().all(|name| model.service(name).has("image"));
        let Some(layout) = [Self::MULTI_NODE, Self::SINGLE_NODE].into_iter().find(fits) else {
            bail!(
                "the project needs the service wazuh.manager, or wazuh.master, wazuh.worker and nginx, each with an image"
            );
        };
        Ok(layout)
    }

    /// Returns the operator's services that muster changes.
    pub(super) fn services(self) -> impl Iterator<Item = &'static str> {
        self.managers.iter().copied().chain(self.balancer)
    }

    /// Returns the service to which agents connect.
    pub(super) fn entrance(self) -> &'static str {
        self.balancer.unwrap_or(self.nodes[0])
    }

    /// Returns the number of each node, with its service.
    pub(super) fn numbered(self) -> impl Iterator<Item = (usize, &'static str)> {
        (1..).zip(self.nodes.iter().copied())
    }
}

/// Returns the operator's service whose settings a node has.
pub(super) fn origin(node: &str) -> &str {
    if node == THIRD { WORKER } else { node }
}

/// Returns the port of the host for the API of a node.
pub(super) fn api_port(number: usize) -> usize {
    54_990 + 10 * number
}
