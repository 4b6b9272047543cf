//! Compares the log lines that the drill has sent with those that the cluster has counted.

use std::fmt;
use std::iter::Sum;

use serde::Serialize;

use super::Check;

/// Number of events that the planned steps need for a verdict. If a cluster drops one event in a thousand at random, all
/// of these arrive in one of a thousand drills.
pub(in crate::drill) const ENOUGH_EVENTS: u64 = 7_000;

/// A count of numbered events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::drill) struct Tally {
    pub(in crate::drill) events: u64,
    /// Sum of their numbers, which shows a loss that a duplicate hides. Wazuh does not report it.
    pub(in crate::drill) numbers: Option<u64>,
}

impl Tally {
    /// Returns the tally of the lines 1 to `newest`.
    pub(in crate::drill) fn of_lines(newest: u64) -> Self {
        Self { events: newest, numbers: Some(newest * (newest + 1) / 2) }
    }

    /// Returns what was added after `earlier`.
    pub(in crate::drill) fn since(self, earlier: Self) -> Self {
        let numbers = self.numbers.map(|numbers| numbers.wrapping_sub(earlier.numbers.unwrap_or_default()));
        Self { events: self.events.saturating_sub(earlier.events), numbers }
    }
}

impl Sum for Tally {
    fn sum<I: Iterator<Item = Self>>(tallies: I) -> Self {
        let add = |a: Self, b: Self| Self {
            events: a.events + b.events,
            numbers: a.numbers.zip(b.numbers).map(|(a, b)| a.wrapping_add(b)),
        };
        tallies.reduce(add).unwrap_or_default()
    }
}

/// The events of one step of the drill.
#[derive(Clone, Debug, Default, Serialize)]
pub(in crate::drill) struct EventStep {
    pub(in crate::drill) step: String,
    /// Whether no node has failed in this step, so that no event may be lost.
    pub(in crate::drill) planned: bool,
    pub(in crate::drill) sent: u64,
    /// Events that were not counted. `None` if the counters could not be read.
    pub(in crate::drill) lost: Option<u64>,
    pub(in crate::drill) duplicated: u64,
    /// Whether `lost` is exact. Otherwise a counter has started again, and may have counted more than the drill has read.
    pub(in crate::drill) exact: bool,
    /// For a step with a fault: whether any event went through its node. Otherwise the count says nothing about the fault.
    pub(in crate::drill) used_node: Option<bool>,
    /// Why the counters could not be read.
    pub(in crate::drill) error: Option<String>,
}

impl EventStep {
    /// Compares the events of a step. `counted` has the reason if the counters could not be read.
    pub(in crate::drill) fn new(
        step: String,
        planned: bool,
        sent: Tally,
        counted: Result<Tally, String>,
        exact: bool,
    ) -> Self {
        let step = Self { step, planned, sent: sent.events, exact, ..Self::default() };
        let counted = match counted {
            Ok(counted) => counted,
            Err(error) => return Self { error: Some(error), exact: false, ..step },
        };
        let is_swapped = counted.events == sent.events && counted.numbers.is_some_and(|sum| Some(sum) != sent.numbers);
        let lost = sent.events.saturating_sub(counted.events) + u64::from(is_swapped);
        let duplicated = counted.events.saturating_sub(sent.events) + u64::from(is_swapped);
        Self { lost: Some(lost), duplicated, exact: exact || lost == 0, ..step }
    }
}

impl fmt::Display for EventStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { step, sent, .. } = self;
        match self.lost {
            None => write!(f, "{step}: {sent} events were not counted: {}", self.error.as_deref().unwrap_or_default())?,
            Some(lost) if self.exact => write!(f, "{step}: {lost} of {sent} events lost")?,
            Some(lost) => write!(f, "{step}: at most {lost} of {sent} events lost")?,
        }
        if self.lost.is_some() && self.used_node == Some(false) {
            write!(f, ", but none went through that node")?;
        }
        if self.duplicated > 0 { write!(f, ", {} duplicated", self.duplicated) } else { Ok(()) }
    }
}

/// Fails if a planned step has lost or duplicated an event. Passes only if every step was counted, and a fault has hit
/// a node with events.
pub(super) fn check(steps: &[EventStep], lacks_manager: bool) -> Check {
    let planned = || steps.iter().filter(|step| step.planned);
    let has_flaw = |step: &&EventStep| (step.exact && step.lost > Some(0)) || step.duplicated > 0;
    let findings = planned().filter(has_flaw).map(ToString::to_string).collect();
    let sent: u64 = planned().map(|step| step.sent).sum();
    let is_counted = steps.iter().all(|step| step.lost.is_some()) && planned().all(|step| step.exact);
    let lost = |planned| steps.iter().filter(|step| step.planned == planned).filter_map(|step| step.lost).sum::<u64>();
    let mut summary = format!("{} of {sent} lost in planned steps", lost(true));
    if steps.iter().any(|step| !step.planned) {
        let limit = if steps.iter().all(|step| step.exact) { "" } else { "at most " };
        summary += &format!("; {limit}{} lost in failures", lost(false));
    }
    if lacks_manager {
        summary += "; counted at the nodes, because none has a manager";
    }
    let used_nodes: Vec<bool> = steps.iter().filter_map(|step| step.used_node).collect();
    let has_met_fault = used_nodes.is_empty() || used_nodes.contains(&true);
    if !is_counted {
        summary = "some events could not be counted".to_owned();
    } else if !has_met_fault {
        summary = "no event went through a node with a fault: set --each, or --agent-address for each node".to_owned();
    }
    Check::new("events", is_counted && has_met_fault && sent >= ENOUGH_EVENTS, summary, findings)
}
