//! Recent losses with their causes and agents, and their description for the operator.

use minicbor::{Decode, Encode};
use muster_control::AgentId;

use crate::record;

/// Time for which a loss is reported after its last occurrence, in milliseconds.
const REPORTED_FOR: u64 = 3_600_000;

/// Time for which a text stays the same unless a new cause appears, in milliseconds. Each new text is an entry in the log
/// of the cluster.
const TEXT_LIFETIME: u64 = 60_000;

/// Largest number of agents that a text names for one cause.
pub(crate) const MAX_NAMED: usize = 5;

/// The reason for a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LossCause {
    /// Stable value for the label `cause` of a metric.
    pub label: &'static str,
    /// The cause in words that follow "because".
    pub reason: &'static str,
}

impl LossCause {
    /// The spool is full, and the agent is one of the noisiest.
    pub const FULL: Self = Self { label: "busy", reason: "the spool was full" };
    /// A file is damaged, missing or unreadable.
    pub const DAMAGED: Self = Self { label: "failed", reason: "a file of the spool was damaged or missing" };
    /// The spool was closed, and the records are not in a file.
    pub const STOPPED: Self = Self { label: "stopped", reason: "the node stopped and could not write the spool" };
    /// The previous process ended before it had written the records to a file.
    pub const CRASHED: Self = Self { label: "crashed", reason: "the node crashed before it had written the spool" };
}

/// The losses of the last hour.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Losses {
    #[n(0)]
    by_cause: Vec<Loss>,
    /// The last description, and its time in milliseconds since 1970.
    #[cbor(skip)]
    text: Option<(String, u64)>,
}

/// The losses with one cause, without a pause of an hour.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Loss {
    #[n(0)]
    reason: String,
    #[n(1)]
    count: u64,
    /// The first affected agents. One more than [`MAX_NAMED`] shows that there are others.
    #[n(2)]
    agents: Vec<AgentId>,
    /// Time of the last loss, in milliseconds since 1970.
    #[n(3)]
    last_at: u64,
}

impl Losses {
    /// Records that `count` messages of or for these agents were lost.
    pub fn record(&mut self, agents: impl IntoIterator<Item = AgentId>, cause: LossCause, count: u64) {
        self.record_at(agents, cause, count, record::now());
    }

    /// Records a loss of several agents. Damage can hide whose records are lost, so `agents` may be empty.
    pub(crate) fn record_at(
        &mut self,
        agents: impl IntoIterator<Item = AgentId>,
        cause: LossCause,
        count: u64,
        now: u64,
    ) {
        self.record_reason(agents, cause.reason, count, now);
    }

    fn record_reason(&mut self, agents: impl IntoIterator<Item = AgentId>, reason: &str, count: u64, now: u64) {
        self.expire(now);
        let index = self.by_cause.iter().position(|loss| loss.reason == reason).unwrap_or_else(|| {
            self.by_cause.push(Loss { reason: reason.to_owned(), count: 0, agents: Vec::new(), last_at: now });
            self.text = None;
            self.by_cause.len() - 1
        });
        let loss = &mut self.by_cause[index];
        (loss.count, loss.last_at) = (loss.count + count, now);
        for agent in agents {
            if loss.agents.len() <= MAX_NAMED && !loss.agents.contains(&agent) {
                loss.agents.push(agent);
            }
        }
    }

    /// Adds the losses of an earlier process.
    pub fn add_earlier(&mut self, earlier: &Self) {
        let later = std::mem::replace(self, earlier.to_stored());
        for Loss { reason, count, agents, last_at } in later.by_cause {
            self.record_reason(agents, &reason, count, last_at);
        }
    }

    /// Returns one sentence for each cause, or `None` without a loss in the last hour. `what` is a singular noun with a
    /// regular plural, such as `event`. The numbers in the text change at most once a minute.
    pub fn describe(&mut self, what: &str) -> Option<String> {
        self.describe_at(what, record::now())
    }

    fn describe_at(&mut self, what: &str, now: u64) -> Option<String> {
        self.expire(now);
        self.text.take_if(|(_, written_at)| written_at.abs_diff(now) >= TEXT_LIFETIME);
        if self.text.is_none() && !self.by_cause.is_empty() {
            let sentences = Vec::from_iter(self.by_cause.iter().map(|loss| loss.describe(what)));
            self.text = Some((sentences.join(" "), now));
        }
        self.text.as_ref().map(|(text, _)| text.clone())
    }

    /// Returns a copy without the cached text, so that two copies differ only if the losses do.
    pub(crate) fn to_stored(&self) -> Self {
        Self { by_cause: self.by_cause.clone(), text: None }
    }

    fn expire(&mut self, now: u64) {
        let before = self.by_cause.len();
        self.by_cause.retain(|loss| loss.last_at.abs_diff(now) < REPORTED_FOR);
        if self.by_cause.len() < before {
            self.text = None;
        }
    }
}

impl Loss {
    fn describe(&self, what: &str) -> String {
        let Self { reason, count, agents, .. } = self;
        let named = Vec::from_iter(agents.iter().take(MAX_NAMED).map(AgentId::to_string)).join(", ");
        let agents = match agents.len() {
            0 => "unknown agents".to_owned(),
            1 => format!("agent {named}"),
            2..=MAX_NAMED => format!("agents {named}"),
            _ => format!("agents {named} and others"),
        };
        let plural = if *count == 1 { "" } else { "s" };
        format!("Lost {count} {what}{plural} ({agents}), because {reason}.")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_names_each_cause_with_its_agents() {
        let mut losses = Losses::default();
        assert_eq!(losses.describe_at("event", 0), None);
        losses.record_at([7, 7, 2].map(AgentId::new), LossCause::FULL, 3, 0);
        losses.record_at((1..100).map(AgentId::new), LossCause::STOPPED, 99, 0);
        losses.record_at([], LossCause::DAMAGED, 1, 0);
        assert_eq!(
            losses.describe_at("event", 0).unwrap(),
            "Lost 3 events (agents 007, 002), because the spool was full. Lost 99 events (agents 001, 002, 003, 004, 005 \
             and others), because the node stopped and could not write the spool. Lost 1 event (unknown agents), \
             because a file of the spool was damaged or missing."
        );
    }

    #[test]
    fn text_changes_seldom_and_ends_after_an_hour() {
        let mut losses = Losses::default();
        let mut lose = |cause, now| {
            losses.record_at([AgentId::new(1)], cause, 1, now);
            losses.describe_at("event", now).unwrap()
        };
        assert!(lose(LossCause::FULL, 0).starts_with("Lost 1 event (agent 001)"));
        assert!(lose(LossCause::FULL, TEXT_LIFETIME - 1).starts_with("Lost 1 event "));
        assert!(lose(LossCause::FULL, TEXT_LIFETIME).starts_with("Lost 3 events"));
        assert!(lose(LossCause::STOPPED, TEXT_LIFETIME + 1).contains("the node stopped"));
        assert!(!losses.describe_at("event", TEXT_LIFETIME + REPORTED_FOR).unwrap().contains("full"));
        assert_eq!(losses.describe_at("event", TEXT_LIFETIME + REPORTED_FOR + 1), None);
    }
}
