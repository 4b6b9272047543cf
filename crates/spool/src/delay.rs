//! Describes late records for the operator.

use std::time::{Duration, Instant};

use crate::losses::MAX_NAMED;
use crate::shares::Shares;

/// Age of the oldest record from which records are late. They are on time again below half of it.
const LATE_AFTER: Duration = Duration::from_secs(30);

/// Time for which a text stays the same. Each new one is an entry in the log of the cluster.
const TEXT_LIFETIME: Duration = Duration::from_secs(60);

/// The text about late records, and when it was written.
#[derive(Debug, Default)]
pub(crate) struct Delay(Option<(String, Instant)>);

impl Delay {
    /// Returns a text if records are late. `age` is that of the oldest one.
    pub(crate) fn describe(&mut self, receiver: &str, age: Duration, shares: &Shares, now: Instant) -> Option<String> {
        if age < if self.0.is_some() { LATE_AFTER / 2 } else { LATE_AFTER } {
            self.0 = None;
        } else if self.0.as_ref().is_none_or(|(_, written_at)| now >= *written_at + TEXT_LIFETIME) {
            self.0 = Some((text(receiver, shares), now));
        }
        self.0.as_ref().map(|(text, _)| text.clone())
    }
}

fn text(receiver: &str, shares: &Shares) -> String {
    let noisiest = shares.noisiest().into_iter().take(MAX_NAMED);
    let named: Vec<_> = noisiest.map(|(agent, percent)| format!("agent {agent} ({percent} %)")).collect();
    let origin = if named.is_empty() {
        "No agent has 1 % of the backlog.".to_owned()
    } else {
        format!("The largest shares of the backlog: {}.", named.join(", "))
    };
    format!("Events wait more than {} s for {receiver}, so their alerts are late. {origin}", LATE_AFTER.as_secs())
}

#[cfg(test)]
mod tests {
    use muster_control::AgentId;

    use super::*;

    fn shares(bytes: impl IntoIterator<Item = u64>) -> Shares {
        let mut shares = Shares::default();
        (1..).zip(bytes).for_each(|(agent, bytes)| _ = shares.add_new(AgentId::new(agent), bytes, 0));
        shares
    }

    #[test]
    fn text_names_the_noisiest_agents() {
        let text = |shares| text("the engine", &shares);
        assert!(text(shares([5, 295, 700])).ends_with("backlog: agent 003 (70 %), agent 002 (29 %)."));
        assert_eq!(text(shares([100; 20])).matches("(5 %)").count(), MAX_NAMED);
        assert!(text(shares([100; 200])).ends_with("No agent has 1 % of the backlog."));
    }

    #[test]
    fn text_changes_seldom() {
        let (mut delay, start) = (Delay::default(), Instant::now());
        let mut at = |second, age, bytes: [u64; 2]| {
            let now = start + Duration::from_secs(second);
            delay.describe("the engine", Duration::from_secs(age), &shares(bytes), now)
        };
        assert_eq!(at(0, 29, [9, 1]), None);
        let first = at(1, 30, [9, 1]);
        assert!(first.as_ref().unwrap().contains("agent 001 (90 %)"));
        assert_eq!(at(60, 15, [1, 9]), first);
        assert!(at(61, 15, [1, 9]).unwrap().contains("agent 002 (90 %)"));
        assert_eq!([at(62, 14, [1, 9]), at(63, 29, [1, 9])], [None, None]);
    }
}
