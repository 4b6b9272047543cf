//! Errors of several nodes, and the cause that explains all of them.

use std::collections::BTreeMap;
use std::fmt;

use reqwest::StatusCode;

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

/// Context of the error of a node that runs, while a majority of the nodes does not.
#[derive(Debug)]
pub struct NoMajority {
    /// URL of the node.
    node: String,
    /// URLs of the nodes that do not respond.
    silent: Vec<String>,
    /// Next step, with its separator.
    hint: &'static str,
}

impl NoMajority {
    /// Returns the error. Its cause is a [`Refusal`], like every error response.
    pub(super) fn error(node: &str, silent: Vec<String>, hint: &'static str) -> anyhow::Error {
        // The response also says that nothing was changed. An earlier attempt may have changed something.
        let refusal = Refusal { status: StatusCode::SERVICE_UNAVAILABLE, detail: "no quorum".to_owned() };
        anyhow::Error::new(refusal).context(Self { node: node.to_owned(), silent, hint })
    }

    /// Describes the cause without the next step.
    pub fn cause(&self) -> String {
        let Self { node, silent, .. } = self;
        let silent = if silent.is_empty() { String::new() } else { format!(": no answer from {}", silent.join(", ")) };
        format!("{node} runs, but the cluster has no majority{silent}")
    }
}

impl fmt::Display for NoMajority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.cause(), self.hint)
    }
}

#[cfg(test)]
mod tests {
    use super::super::is_unavailable;
    use super::*;

    #[test]
    fn lost_majority_takes_priority_over_the_last_error() {
        let urls = ["https://a", "https://b", "https://c"].map(str::to_owned);
        let silent = || anyhow::Error::msg("nothing listens at https://c");
        let refused = |detail: &str| {
            anyhow::Error::new(Refusal { status: StatusCode::SERVICE_UNAVAILABLE, detail: detail.to_owned() })
        };
        let mut errors = NodeErrors::default();
        errors.add(0, &refused("no quorum within the request timeout; nothing was read or changed"));
        errors.add(1, &silent());
        errors.add(2, &silent());
        let error = errors.explain(&urls, silent(), "; `muster cluster status` shows the nodes");
        assert!(is_unavailable(&error) && error.is::<NoMajority>());
        assert_eq!(
            format!("{error:#}"),
            "https://a runs, but the cluster has no majority: no answer from https://b, https://c; \
             `muster cluster status` shows the nodes: 503: no quorum"
        );

        errors.add(0, &refused("too many proposals are in flight, try again later"));
        assert_eq!(errors.explain(&urls, silent(), "").to_string(), "nothing listens at https://c");
    }
}
