//! A small bounded queue for the task of one connection.
//!
//! An empty tokio channel allocates memory for 32 messages. With two channels per connection, this would be most of the
//! memory of an idle agent. This queue allocates memory only while messages wait.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::Notify;

/// Creates a queue for at most `capacity` messages.
pub(crate) fn mailbox<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    let state = Mutex::new(State { waiting: VecDeque::new(), capacity });
    let shared = Arc::new(Shared { state, arrived: Notify::new() });
    (Sender(shared.clone()), Receiver(shared))
}

/// The sending end of a queue.
pub(crate) struct Sender<T>(Arc<Shared<T>>);

/// The receiving end of a queue. It closes the queue when it is dropped.
pub(crate) struct Receiver<T>(Arc<Shared<T>>);

struct Shared<T> {
    state: Mutex<State<T>>,
    arrived: Notify,
}

struct State<T> {
    waiting: VecDeque<T>,
    /// Largest number of waiting messages. Zero after the queue is closed.
    capacity: usize,
}

impl<T> Sender<T> {
    /// Adds a message.
    ///
    /// # Errors
    /// Returns the message if the queue is full or closed.
    pub(crate) fn try_send(&self, message: T) -> Result<(), T> {
        self.try_send_if(message, |_| true)
    }

    /// Like [`Sender::try_send`], with a further limit: `fits` gets the waiting messages.
    ///
    /// # Errors
    /// Also if `fits` returns `false`.
    pub(crate) fn try_send_if(&self, message: T, fits: impl FnOnce(&VecDeque<T>) -> bool) -> Result<(), T> {
        let mut state = self.0.lock();
        if state.waiting.len() >= state.capacity || !fits(&state.waiting) {
            return Err(message);
        }
        state.waiting.push_back(message);
        drop(state);
        self.0.arrived.notify_one();
        Ok(())
    }
}

impl<T> Receiver<T> {
    /// Returns the next message. It waits until there is one.
    ///
    /// # Cancel safety
    /// No message is lost.
    pub(crate) async fn recv(&self) -> T {
        loop {
            if let Some(message) = self.0.lock().take() {
                return message;
            }
            self.0.arrived.notified().await;
        }
    }

    /// Closes the queue and returns the waiting messages. Later calls of `try_send` fail, so no message is lost.
    pub(crate) fn close(&self) -> VecDeque<T> {
        let mut state = self.0.lock();
        state.capacity = 0;
        std::mem::take(&mut state.waiting)
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.close();
    }
}

impl<T> Shared<T> {
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().expect("nothing panics while it holds this lock")
    }
}

impl<T> State<T> {
    fn take(&mut self) -> Option<T> {
        let message = self.waiting.pop_front();
        if self.waiting.is_empty() {
            self.waiting = VecDeque::new(); // releases the memory of an idle connection
        }
        message
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn queue_keeps_order_and_rejects_above_capacity() {
        let (sender, receiver) = mailbox(2);
        assert_eq!([1, 2, 3].map(|message| sender.try_send(message)), [Ok(()), Ok(()), Err(3)]);
        assert_eq!((receiver.recv().await, sender.try_send(4)), (1, Ok(())));
        assert_eq!((receiver.recv().await, receiver.recv().await), (2, 4));
    }

    #[tokio::test]
    async fn accepted_message_is_received_or_returned_on_close() {
        let (sender, receiver) = mailbox(2);
        assert_eq!([1, 2].map(|message| sender.try_send(message)), [Ok(()), Ok(())]);
        assert_eq!(receiver.recv().await, 1);
        assert_eq!(receiver.close(), [2]);
        assert_eq!(sender.try_send(3), Err(3));
    }

    #[test]
    fn send_fails_after_the_receiver_is_dropped() {
        let (sender, receiver) = mailbox(2);
        drop(receiver);
        assert_eq!(sender.try_send(1), Err(1));
    }

    #[tokio::test]
    async fn receiver_is_woken_after_a_cancelled_receive() {
        let (sender, receiver) = mailbox(2);
        assert!(timeout(Duration::ZERO, receiver.recv()).await.is_err());
        let waiting = tokio::spawn(async move { receiver.recv().await });
        tokio::task::yield_now().await;
        assert_eq!(sender.try_send(1), Ok(()));
        assert_eq!(waiting.await.expect("it neither panics nor is aborted"), 1);
    }
}
