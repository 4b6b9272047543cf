//! Limit for the authorization codes that a node sends to the identity provider.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::response::problem::Problem;

/// Largest number of codes in one second.
const PER_SECOND: u32 = 10;

/// Counts the codes of all clients together, because the limits for failed logins apply to one address only.
#[derive(Debug, Default)]
pub(crate) struct ProviderPace(Mutex<Option<(Instant, u32)>>);

impl ProviderPace {
    /// Counts one code.
    ///
    /// # Errors
    /// If the limit of this second is reached.
    pub(crate) fn count(&self, now: Instant) -> Result<(), Problem> {
        let mut second = self.0.lock().expect("no code panics while it holds this lock");
        let (start, count) = second.filter(|(start, _)| now < *start + Duration::from_secs(1)).unwrap_or((now, 0));
        if count >= PER_SECOND {
            return Err(Problem::share_used("too many single sign-on attempts"));
        }
        *second = Some((start, count + 1));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn provider_gets_ten_codes_in_a_second() {
        let (pace, start) = (ProviderPace::default(), Instant::now());
        for now in [start, start + Duration::from_secs(1)] {
            assert_eq!((0..100).filter(|_| pace.count(now).is_ok()).count(), 10);
        }
    }
}
