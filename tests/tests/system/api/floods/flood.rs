//! Tasks that repeat one attempt as fast as they can, and count the results.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Time after which a task gives up an attempt, and makes the next one.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

const FAILED: &str = "closed";
const TIMED_OUT: &str = "no response";

/// Running tasks.
#[derive(Default)]
pub(super) struct Flood {
    tasks: JoinSet<(&'static str, BTreeMap<String, u64>)>,
    stop: CancellationToken,
}

impl Flood {
    /// Repeats `attempt`, which gets its number and returns a result and a connection. The newest `held` connections
    /// stay open.
    pub(super) fn repeat<Attempt, Label, Connection>(
        &mut self,
        name: &'static str,
        held: usize,
        attempt: impl Fn(usize) -> Attempt + Send + 'static,
    ) where
        Attempt: Future<Output = anyhow::Result<(Label, Connection)>> + Send,
        Label: fmt::Display + Send,
        Connection: Send + 'static,
    {
        let stop = self.stop.clone();
        self.tasks.spawn(async move {
            let (mut counts, mut connections) = (BTreeMap::new(), VecDeque::new());
            for number in 0.. {
                let attempt = timeout(ATTEMPT_TIMEOUT, attempt(number));
                let result = match stop.run_until_cancelled(attempt).await {
                    None => break,
                    Some(Ok(Ok((label, connection)))) => {
                        connections.push_back(connection);
                        label.to_string()
                    }
                    Some(Ok(Err(_))) => FAILED.to_owned(),
                    Some(Err(_)) => TIMED_OUT.to_owned(),
                };
                *counts.entry(result).or_default() += 1;
                connections.drain(..connections.len().saturating_sub(held));
                tokio::task::yield_now().await;
            }
            (name, counts)
        });
    }

    /// Ends all tasks, and closes their connections.
    pub(super) async fn stop(self) -> Results {
        self.stop.cancel();
        Results(self.tasks.join_all().await.into_iter().collect())
    }
}

/// Number of attempts, by task and result.
pub(super) struct Results(BTreeMap<&'static str, BTreeMap<String, u64>>);

impl Results {
    /// Checks that each task reached the node. Otherwise the run proves nothing.
    pub(super) fn assert_all_arrived(&self) {
        for (name, counts) in &self.0 {
            let has_arrived = counts.keys().any(|result| ![FAILED, TIMED_OUT, "401"].contains(&result.as_str()));
            assert!(has_arrived, "{name}: {counts:?}");
        }
    }
}

impl fmt::Display for Results {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, counts)| writeln!(f, "{name}: {counts:?}"))
    }
}
