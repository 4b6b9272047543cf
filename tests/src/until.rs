//! Polling with a deadline. Tests wait in no other way.

use std::time::Duration;

use muster_test_support::timings::poll_interval;
use tokio::time::{Instant, sleep, timeout_at};

/// Calls `poll` until it returns `Ok`. Its error describes what is still missing.
///
/// # Panics
/// If there is no `Ok` `within` this time. The message contains the last error.
pub async fn until<T>(what: &str, within: Duration, mut poll: impl AsyncFnMut() -> Result<T, String>) -> T {
    let began = Instant::now();
    let end = began + within;
    let mut missing = "the first poll did not end".to_owned();
    while let Ok(found) = timeout_at(end, poll()).await {
        match found {
            Ok(found) => return found,
            Err(why) => missing = why,
        }
        let pause = poll_interval(began.elapsed());
        if Instant::now() + pause >= end {
            break;
        }
        sleep(pause).await;
    }
    panic!("not within {within:?}: {what}; last error: {missing}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn until_returns_the_first_success() {
        let mut polls = 0;
        let found = until("three polls", Duration::from_secs(10), async || {
            polls += 1;
            if polls == 3 { Ok(polls) } else { Err(format!("{polls} polls")) }
        });
        assert_eq!(found.await, 3);
    }

    #[tokio::test]
    #[should_panic(expected = "not within 100ms: an impossible condition; last error: it is missing")]
    async fn timeout_reports_the_last_error() {
        until("an impossible condition", Duration::from_millis(100), async || Err::<(), _>("it is missing".to_owned()))
            .await;
    }

    #[tokio::test]
    #[should_panic(expected = "not within 100ms: a response")]
    async fn hanging_poll_ends_at_the_deadline() {
        until("a response", Duration::from_millis(100), async || std::future::pending::<Result<(), String>>().await)
            .await;
    }
}
