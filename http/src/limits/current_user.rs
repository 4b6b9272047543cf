//! The user for which a task works.
//!
//! Every handler can reach the queues of the node, often through several helpers. A task-local value lets each queue
//! count its work for the right user, and no handler can forget to pass it.

use std::cell::OnceCell;

use muster_control::UserName;

tokio::task_local! {
    static USER: OnceCell<UserName>;
}

/// Runs the handler of one request.
pub(crate) fn scope<F: Future>(handler: F) -> impl Future<Output = F::Output> {
    USER.scope(OnceCell::new(), handler)
}

/// Sets the user of the request, after its token was checked.
pub(crate) fn set(user: &UserName) {
    _ = USER.try_with(|current| current.set(user.clone()));
}

/// Returns the user of the request. Logins, streams and the node's own tasks have none, and count as one client.
pub(crate) fn get() -> Option<UserName> {
    USER.try_with(|current| current.get().cloned()).ok().flatten()
}
