//! What one request holds of the shares of its user, from its head to the end of its response.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use axum::http::{Extensions, HeaderMap, HeaderValue, Request, header};
use muster_control::{Author, Permissions};

use crate::limits::current_user;
use crate::limits::request_memory::MemoryAccount;
use crate::response::problem::Problem;
use crate::server::client_connection::ClientConnection;
use crate::server::connection_shares::HEAVY_BYTES;

/// Memory for each byte of a head: the buffer of the connection, copies, and parsed parameters.
const HEAD_COST: usize = 8;

/// A request in progress. The request has it in its extensions, and the body of the response keeps it.
#[derive(Clone)]
pub(crate) struct OpenRequest(Arc<Inner>);

struct Inner {
    connection: ClientConnection,
    head_bytes: usize,
    /// `None` without a valid token. Only logins read a body then, and a small one.
    account: Mutex<Option<MemoryAccount>>,
    /// Those of the caller, after its token was checked.
    permissions: OnceLock<Permissions>,
    is_last: AtomicBool,
    may_have_effect: AtomicBool,
}

impl OpenRequest {
    /// Starts a request of this connection, and adds the result to its extensions.
    pub(super) fn begin<B>(connection: ClientConnection, request: &mut Request<B>) -> Self {
        let target = request.uri().path_and_query().map_or(0, |target| target.as_str().len());
        let head_bytes =
            request.headers().iter().fold(target, |sum, (name, value)| sum + name.as_str().len() + value.len());
        connection.place().set_busy(true);
        // The buffer for a long head would stay as long as the connection.
        let is_last = AtomicBool::new(head_bytes >= HEAVY_BYTES);
        let (account, permissions, may_have_effect) = Default::default();
        let open = Self(Arc::new(Inner { connection, head_bytes, account, permissions, is_last, may_have_effect }));
        request.extensions_mut().insert(open.clone());
        open
    }

    /// Adds `Connection: close` to the headers of the response, if no further request may follow.
    pub(super) fn announce_close(&self, headers: &mut HeaderMap) {
        if self.0.is_last.load(Ordering::Relaxed) {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
    }

    /// Returns the connection of the request.
    pub(crate) fn connection(&self) -> &ClientConnection {
        &self.0.connection
    }

    /// Returns the permissions that [`OpenRequest::admit`] got.
    pub(super) fn permissions(&self) -> Option<&Permissions> {
        self.0.permissions.get()
    }

    /// Counts a request with a valid token, and its connection, for the user.
    ///
    /// # Errors
    /// If the user has used up a share.
    pub(crate) fn admit(extensions: &Extensions, author: &Author, permissions: Permissions) -> Result<(), Problem> {
        let Some(open) = extensions.get::<Self>() else { return Ok(()) };
        let permissions = open.0.permissions.get_or_init(|| permissions);
        current_user::set(&author.user);
        // A dashboard uses the same connections for all its `run_as` logins.
        let has_permissions = author.run_as.is_some() || !permissions.allows_nothing();
        open.0.connection.authenticate(&author.user, has_permissions).inspect_err(|_| open.close_connection())?;
        *open.account() = Some(MemoryAccount::new(author.user.clone()));
        if permissions.is_administrator() {
            open.permit();
        }
        open.take_memory(open.0.head_bytes * HEAD_COST)
    }

    /// Gives the request the larger share of memory. Call it after the permission for the operation was checked.
    pub(crate) fn permit(&self) {
        self.account().iter_mut().for_each(MemoryAccount::permit);
    }

    /// Counts memory that the request needs until its end.
    ///
    /// # Errors
    /// If the share of the user does not allow it.
    pub(crate) fn take_memory(&self, bytes: usize) -> Result<(), Problem> {
        self.account().as_mut().map_or(Ok(()), |account| account.take(self.0.connection.memory(), bytes))
    }

    /// Records that the request may have changed something.
    pub(crate) fn note_effect(&self) {
        self.0.may_have_effect.store(true, Ordering::Relaxed);
    }

    /// Returns whether the request may have changed something.
    pub(super) fn may_have_effect(&self) -> bool {
        self.0.may_have_effect.load(Ordering::Relaxed)
    }

    /// Closes the connection after the response.
    pub(crate) fn close_connection(&self) {
        self.0.is_last.store(true, Ordering::Relaxed);
    }

    fn account(&self) -> MutexGuard<'_, Option<MemoryAccount>> {
        self.0.account.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.connection.place().set_busy(false);
    }
}
