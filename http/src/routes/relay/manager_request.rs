//! Requests to the upstream manager of a node, whose responses muster reads itself.

use muster_api::{Failure, ItemsData};
use muster_control::Node;
use muster_raft::NodeRpcError;
use serde::Deserialize;
use serde_json::Value;

use super::is_up;
use super::node_request::NodeRequest;
use crate::app::App;
use crate::response::envelope::FailedItems;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Successful response of a manager, or of a node in its place.
#[derive(Debug)]
pub(crate) struct ManagerReply {
    /// Whether a manager has responded. Otherwise the node has none, or does this work itself.
    pub(crate) is_of_manager: bool,
    /// The affected items.
    pub(crate) items: Vec<Value>,
    /// Number of items on all pages.
    pub(crate) total: usize,
    pub(crate) message: String,
}

/// Reason why a request to a manager has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ManagerError {
    pub(crate) code: ErrorCode,
    /// Words of the manager or of its node, if they say more than the code.
    reason: Option<String>,
    /// Status of the manager's response, if there was one.
    status: Option<u16>,
}

/// Fields that a response of the Wazuh API has after a success or after an error.
#[derive(Deserialize)]
struct Body {
    data: Option<ItemsData<Value>>,
    message: Option<String>,
    detail: Option<String>,
    error: Option<u64>,
}

/// Sends a request to the upstream manager of a node.
///
/// # Errors
/// If the node or its manager is unreachable, if the manager refuses the request, or if all its items have failed.
pub(crate) async fn ask_manager(app: &App, node: &Node, request: NodeRequest) -> Result<ManagerReply, ManagerError> {
    // A request to a machine that is switched off would wait for a timeout.
    if !is_up(node) && node.id != app.replica().node_id() {
        return Err(ErrorCode::NodeUnreachable.into());
    }
    let (is_safe, deadline) = (request.is_safe(), request.deadline(app.config()));
    let reply = request.send(app, node.id, deadline).await.map_err(|why| match why {
        NodeRpcError::Busy => ManagerError::new(ErrorCode::NotReady, "too many requests to other nodes in progress"),
        NodeRpcError::NoHandler | NodeRpcError::NotAMember | NodeRpcError::TooLarge => ErrorCode::NodeElsewhere.into(),
        NodeRpcError::Unreachable | NodeRpcError::NoReply | NodeRpcError::Stopped if is_safe => {
            ErrorCode::NodeUnreachable.into()
        }
        NodeRpcError::Unreachable | NodeRpcError::NoReply | NodeRpcError::Stopped => {
            ManagerError::new(ErrorCode::TimedOut, "the node did not reply: the change may have been applied")
        }
    })?;
    ManagerReply::parse(reply.head.status, reply.head.is_unmodified, &reply.body)
}

impl ManagerReply {
    /// Reads a response with items.
    ///
    /// # Errors
    /// If it has another form, if it is an error, or if all its items have failed.
    pub(crate) fn parse(status: u16, is_of_manager: bool, body: &[u8]) -> Result<Self, ManagerError> {
        let unexpected = || format!("the manager sent an unexpected response with the status {status}");
        let body: Body =
            serde_json::from_slice(body).map_err(|_| ManagerError::new(ErrorCode::ManagerFailed, unexpected()))?;
        let Some(data) = body.data.filter(|_| (200..300).contains(&status)) else {
            let error = ManagerError::with_number(body.error, body.detail.unwrap_or_else(unexpected));
            return Err(ManagerError { status: Some(status), ..error });
        };
        if let Some(Failure { error, .. }) = data.failed_items.into_iter().find(|_| data.affected_items.is_empty()) {
            return Err(ManagerError {
                status: Some(status),
                ..ManagerError::with_number(Some(error.code.into()), error.message)
            });
        }
        let (items, total, message) =
            (data.affected_items, data.total_affected_items, body.message.unwrap_or_default());
        Ok(Self { is_of_manager, items, total, message })
    }
}

impl ManagerError {
    /// Returns an error with a reason of its own.
    pub(crate) fn new(code: ErrorCode, reason: impl Into<String>) -> Self {
        Self { code, reason: Some(reason.into()).filter(|reason| reason != code.message()), status: None }
    }

    fn with_number(number: Option<u64>, reason: String) -> Self {
        match (number, number.and_then(ErrorCode::with_number)) {
            (_, Some(code)) => Self::new(code, reason),
            (Some(number), None) => {
                Self::new(ErrorCode::ManagerFailed, format!("{reason} (error {number} of the manager)"))
            }
            (None, None) => Self::new(ErrorCode::ManagerFailed, reason),
        }
    }

    /// Returns the reason.
    pub(crate) fn text(&self) -> &str {
        self.reason.as_deref().unwrap_or(self.code.message())
    }

    /// Returns whether a change may have been made all the same.
    pub(crate) fn is_outcome_unknown(&self) -> bool {
        self.code == ErrorCode::TimedOut
    }

    /// Returns the response for a client whose parameters the manager has refused.
    pub(crate) fn refusal(&self) -> Option<Problem> {
        (self.status == Some(400)).then(|| match self.code {
            ErrorCode::ManagerFailed => Problem::schema(self.text()),
            code => Problem::refused_for(code, self.text().to_owned()),
        })
    }

    /// Returns whether the request has worked, but none of its items.
    pub(crate) fn is_about_items(&self) -> bool {
        self.status == Some(200)
    }

    /// Adds a failed item with this error.
    pub(crate) fn add_to(&self, failures: &mut FailedItems, id: impl ToString) {
        match &self.reason {
            Some(reason) => failures.add_because(self.code, reason, id),
            None => failures.add(self.code, id),
        }
    }
}

impl From<ErrorCode> for ManagerError {
    fn from(code: ErrorCode) -> Self {
        Self { code, reason: None, status: None }
    }
}
