//! Optional operations that a driver awaits in a `select!`.

use std::pin::Pin;

/// Operation in progress.
pub(crate) type Pending<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Waits for an operation and removes it. Waits forever if there is none.
pub(crate) async fn ready<T>(pending: &mut Option<Pending<T>>) -> T {
    match pending {
        Some(future) => {
            let value = future.await;
            *pending = None;
            value
        }
        None => std::future::pending().await,
    }
}
