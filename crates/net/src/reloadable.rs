//! A value that is replaced while the node runs.

use std::fmt;

use tokio::sync::watch;

/// A value that depends on a certificate, and is replaced with it. Clones share the value.
///
/// A user calls [`get`](Self::get) for each new connection or request. What it has got before does not change.
#[derive(Clone)]
pub struct Reloadable<T>(watch::Sender<T>);

impl<T: Clone> Reloadable<T> {
    /// Returns the current value.
    pub fn get(&self) -> T {
        self.0.borrow().clone()
    }

    /// Replaces the value for all clones.
    pub fn set(&self, value: T) {
        self.0.send_replace(value);
    }

    /// Returns a receiver that wakes up after each [`set`](Self::set).
    pub fn subscribe(&self) -> watch::Receiver<T> {
        self.0.subscribe()
    }
}

impl<T> From<T> for Reloadable<T> {
    fn from(value: T) -> Self {
        Self(watch::Sender::new(value))
    }
}

impl<T: Default> Default for Reloadable<T> {
    fn default() -> Self {
        T::default().into()
    }
}

impl<T: fmt::Debug> fmt::Debug for Reloadable<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.borrow().fmt(f)
    }
}
