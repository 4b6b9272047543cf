//! A future that runs to its end, even if its owner drops it.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

/// Runs a future in the task that awaits it, and continues it in a new task if that task drops it. This is cheaper than
/// a new task for each future.
pub(crate) struct FinishOnDrop<T: 'static>(Option<BoxFuture<'static, T>>);

impl<T> FinishOnDrop<T> {
    pub(crate) fn new(future: impl Future<Output = T> + Send + 'static) -> Self {
        Self(Some(Box::pin(future)))
    }
}

impl<T> Future for FinishOnDrop<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        // Taken out, so that a future that has panicked is not continued.
        let mut future = self.0.take().expect("a finished future is not polled");
        let polled = future.as_mut().poll(context);
        self.0 = polled.is_pending().then_some(future);
        polled
    }
}

impl<T> Drop for FinishOnDrop<T> {
    fn drop(&mut self) {
        if let (Some(future), Ok(runtime)) = (self.0.take(), Handle::try_current()) {
            runtime.spawn(future.map(drop));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn dropped_future_runs_to_its_end() {
        let ((input, received), (output, result)) = (oneshot::channel(), oneshot::channel());
        let future = FinishOnDrop::new(async move { output.send(received.await) });
        assert!(future.now_or_never().is_none());
        input.send(7).expect("the future still waits");
        assert_eq!(result.await, Ok(Ok(7)));
    }
}
