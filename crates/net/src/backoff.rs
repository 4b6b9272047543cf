//! The delay between the attempts of an operation that keeps failing.

use std::time::Duration;

/// A delay that doubles with each retry, up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// Delay before the first retry.
    pub first: Duration,
    /// Longest delay.
    pub max: Duration,
}

impl Backoff {
    /// Returns the delay before the next retry, after this number of earlier ones.
    pub fn delay(self, retries: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(retries)).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_its_limit() {
        let backoff = Backoff { first: Duration::from_secs(3), max: Duration::from_secs(20) };
        assert_eq!([0, 1, 2, 3, 32, u32::MAX].map(|retries| backoff.delay(retries).as_secs()), [3, 6, 12, 20, 20, 20]);
    }
}
