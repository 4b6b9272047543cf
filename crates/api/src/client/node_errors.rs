//! Errors of several nodes, and the cause that explains all of them.

use std::collections::BTreeMap;

use super::request_error::Refusal;

/// Last errors of the nodes, by their position in the list of the client.
#[derive(Debug, Default)]
pub(super) struct NodeErrors(BTreeMap<usize, NodeError>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NodeError {
    /// The node did not respond.
    Silent,
    /// The node runs, and has no contact with a majority.
    NoMajority,
    /// The node refused the request for another reason.
    Refused,
}

impl NodeErrors {
    /// Stores the error of a node. It replaces the previous one.
    pub(super) fn add(&mut self, node: usize, error: &anyhow::Error) {
        let error = match error.downcast_ref::<Refusal>() {
            None => NodeError::Silent,
            Some(refusal) if refusal.is_without_majority() => NodeError::NoMajority,
            Some(_) => NodeError::Refused,
        };
        self.0.insert(node, error);
    }

    /// Removes all errors after a success.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns the error of a request that no node could process. This is `last`, the error of the node that was tried
    /// last, unless another node has reported that the majority is lost.
    pub(super) fn explain(&self, urls: &[String], last: anyhow::Error, hint: &'static str) -> anyhow::Error {
        match self.nodes_with(NodeError::NoMajority, urls).next() {
            Some(node) => NoMajority::error(node, self.nodes_with(NodeError::Silent, urls).cloned().collect(), hint),
            None => last,
        }
    }

    fn nodes_with<'a>(&'a self, kind: NodeError, urls: &'a [String]) -> impl Iterator<Item = &'a String> {
        let nodes = self.0.iter().filter(move |(_, error)| **error == kind);
        nodes.map(move |(node, _)| &urls[*node])
    }
}

/// Error of a node that is running while a majority of the nodes is not.
#[derive(Debug, thiserror::Error)]
#[error("{}{hint}", self.describe())]
pub struct NoMajority {
    /// URL of the node.
    node: String,
    /// URLs of the nodes that do not respond.
    silent: Vec<String>,
    /// Next step, with its separator.
    hint: &'static str,
}

impl NoMajority {
    /// Returns the error. It omits the response, which says that nothing was changed: an earlier attempt may have been applied.
    pub(super) fn error(node: &str, silent: Vec<String>, hint: &'static str) -> anyhow::Error {
        Self { node: node.to_owned(), silent, hint }.into()
    }

    /// Describes the cause without the next step.
    pub fn describe(&self) -> String {
        let Self { node, silent, .. } = self;
        let silent = if silent.is_empty() {
            String::new()
        } else {
            format!(", but there is no response from {}", silent.join(", "))
        };
        format!("the cluster has no quorum: {node} is running{silent}")
    }
}

#[cfg(test)]
mod tests {
    use reqwest::StatusCode;

    use super::super::is_unavailable;
    use super::*;

    #[test]
    fn lost_majority_takes_priority_over_the_last_error() {
        let urls = ["https://a", "https://b", "https://c"].map(str::to_owned);
        let silent = || anyhow::Error::msg("nothing listens at https://c");
        let refused = |detail: &str| anyhow::Error::new(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, detail));
        let mut errors = NodeErrors::default();
        errors.add(0, &refused("no quorum within the request timeout; nothing was read or changed"));
        errors.add(1, &silent());
        errors.add(2, &silent());
        let error = errors.explain(&urls, silent(), "; `muster cluster status` shows the nodes");
        assert!(is_unavailable(&error) && error.is::<NoMajority>());
        assert_eq!(
            format!("{error:#}"),
            "the cluster has no quorum: https://a is running, but there is no response from https://b, https://c; \
             `muster cluster status` shows the nodes"
        );

        errors.add(0, &refused("too many proposals are in flight, try again later"));
        assert_eq!(errors.explain(&urls, silent(), "").to_string(), "nothing listens at https://c");
    }
}
