//! Computes how long a service was interrupted.

use std::time::Duration;

use clap::ValueEnum;
use serde::Serialize;

/// What a fault can interrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(super) enum Service {
    Writes,
    Enrollment,
    Logins,
    Agents,
}

/// One request of a probe.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    pub(super) sent: Duration,
    pub(super) succeeded: Option<Duration>,
}

/// The interruption of one service during one fault.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Outage {
    pub(super) service: Service,
    /// The shared address through which the service was used. `None`: through the remaining nodes.
    pub(super) address: Option<String>,
    /// The remaining node that does not provide the service, whatever the other nodes do.
    pub(super) node: Option<String>,
    pub(super) seconds: f64,
    pub(super) limit_seconds: f64,
    /// Whether the service worked again while the node was still down.
    pub(super) resumed: bool,
}

impl Outage {
    /// Returns the service with its address or node.
    pub(super) fn subject(&self) -> String {
        let service = format!("{:?}", self.service).to_lowercase();
        let place = self.address.as_ref().or(self.node.as_ref());
        place.map_or_else(|| service.clone(), |place| format!("{service} at {place}"))
    }
}

/// Returns the longest time from an attempt to the first success of this or a later attempt: the wait of a client that
/// keeps trying. Without a later success, the wait lasts until `end`.
pub(super) fn longest_wait(attempts: &[Attempt], end: Duration) -> Duration {
    let (mut next_success, mut longest) = (end, Duration::ZERO);
    for attempt in attempts.iter().rev() {
        next_success = attempt.succeeded.map_or(next_success, |at| at.min(next_success));
        longest = longest.max(next_success.saturating_sub(attempt.sent));
    }
    longest
}

/// Returns a time in seconds, rounded to a tenth.
pub(super) fn seconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(attempts: &[(u64, Option<u64>)]) -> u64 {
        let time = Duration::from_secs;
        let attempts = attempts.iter().map(|(sent, at)| Attempt { sent: time(*sent), succeeded: at.map(time) });
        longest_wait(&attempts.collect::<Vec<_>>(), time(60)).as_secs()
    }

    #[test]
    fn outage_ends_with_the_first_later_success() {
        assert_eq!(wait(&[(0, Some(0)), (1, Some(1))]), 0);
        assert_eq!(wait(&[(0, Some(0)), (1, None), (2, None), (3, Some(4))]), 3);
        assert_eq!(wait(&[(1, Some(12)), (2, Some(3))]), 2, "a later attempt overtook a hanging one");
        assert_eq!(wait(&[(0, Some(0)), (10, None), (11, None)]), 50);
    }
}
