//! A shared value whose type the compiler does not have to inspect.

use std::borrow::Borrow;
use std::ops::Deref;
use std::sync::Arc;

/// Like an [`Arc`], but known to be `Send` and `Sync` whatever it contains.
///
/// To prove that a future is `Send`, the compiler visits all types that the future contains. It does not cache the result
/// for the types of openraft and tonic. Without this wrapper, it would visit them again for each task and each request
/// handler of all crates that use a replica.
pub(crate) struct Opaque<T>(Arc<dyn Borrow<T> + Send + Sync>);

impl<T: Send + Sync + 'static> Opaque<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Arc::new(value))
    }
}

impl<T> Clone for Opaque<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Deref for Opaque<T> {
    type Target = T;

    fn deref(&self) -> &T {
        (*self.0).borrow()
    }
}
