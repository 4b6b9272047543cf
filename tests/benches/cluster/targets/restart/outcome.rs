//! Compares the deliveries of the restart with what the agents did.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};
use muster_simulator::drill::judge::{Flaw, check_restarts};
use muster_tests::Delivery;

use crate::figures::{Aim, Table};
use crate::fleet::{AgentKind, AgentRestarts};

/// Time that the slow proof of a loss needs. An earlier repeat follows an attempt that was never written, or never read.
const EFFECT_TIME: Duration = Duration::from_secs(60);

/// Largest number of wrong deliveries that are printed.
const PRINTED: usize = 30;

/// Numbers of deliveries.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    agents: usize,
    /// Deliveries with more than one attempt.
    repeated: usize,
    /// Repeated deliveries whose last attempt came after [`EFFECT_TIME`].
    late: usize,
    unconfirmed: usize,
    /// Deliveries that made their agent restart more than once.
    doubled: usize,
    /// Confirmations without a process that started between the command and the confirmation.
    falsely_confirmed: usize,
}

impl Outcome {
    /// Checks the delivery of each agent, and prints the wrong ones. `issued` is the time since the Unix epoch.
    ///
    /// # Errors
    /// If an agent has no delivery.
    pub(super) fn of(
        deliveries: &[Delivery],
        agents: &BTreeMap<String, AgentRestarts>,
        command: u64,
        issued: Duration,
    ) -> anyhow::Result<Self> {
        ensure!(deliveries.len() == agents.len(), "{} deliveries for {} agents", deliveries.len(), agents.len());
        let mut outcome = Self { agents: agents.len(), ..Self::default() };
        let mut ends: BTreeMap<(AgentKind, &str, &str, u32), (usize, Duration)> = BTreeMap::new();
        let mut printed = 0;
        for delivery in deliveries {
            let agent = agents.get(&delivery.agent).with_context(|| format!("unknown agent: {delivery:?}"))?;
            let (ended, is_confirmed) = (since_epoch(&delivery.since)?, delivery.stage == "confirmed");
            let flaws = check_restarts(&agent.record, &[delivery.to_restart(command, issued)]);
            let has = |kinds: &[Flaw]| usize::from(flaws.iter().any(|(flaw, _)| kinds.contains(flaw)));
            outcome.repeated += usize::from(delivery.attempts > 1);
            let sent = delivery.sent_at.as_deref().map(since_epoch).transpose()?;
            outcome.late += usize::from(delivery.attempts > 1 && sent > Some(issued + EFFECT_TIME));
            outcome.unconfirmed += usize::from(!is_confirmed);
            outcome.doubled += has(&[Flaw::Doubled, Flaw::Unrequested]);
            outcome.falsely_confirmed += has(&[Flaw::FalselyConfirmed]);
            if (!is_confirmed || !flaws.is_empty()) && printed < PRINTED {
                printed += 1;
                eprintln!("  issued at {issued:?}: {delivery:?}, {agent:?}");
            }
            let reason = delivery.reason.as_deref().unwrap_or("none");
            let (count, slowest) =
                ends.entry((agent.kind, delivery.stage.as_str(), reason, delivery.attempts)).or_default();
            *count += 1;
            *slowest = ended.saturating_sub(issued).max(*slowest);
        }
        for ((kind, stage, reason, attempts), (count, slowest)) in ends {
            eprintln!("  {kind:?}, {stage} ({reason}), attempts {attempts}: {count}, the last after {slowest:.0?}");
        }
        Ok(outcome)
    }

    /// Adds the figures to the table. `repeats` is the target for the percentage of restarts with a second attempt.
    ///
    /// # Errors
    /// If a restart is unconfirmed, doubled or falsely confirmed.
    pub(super) fn report(&self, table: &mut Table, repeats: Aim) -> anyhow::Result<()> {
        let percent = |count: usize| count as f64 * 100.0 / self.agents as f64;
        table.value("  restarts with a second attempt, in %", self.agents, percent(self.repeated), repeats);
        table.value(
            "  restarts with an attempt after more than 60 s, in %",
            self.agents,
            percent(self.late),
            Aim::None,
        );
        for (what, count) in [
            ("  restarts that were not confirmed", self.unconfirmed),
            ("  agents that the command restarted twice", self.doubled),
            ("  confirmations without a new process", self.falsely_confirmed),
        ] {
            table.value(what, self.agents, count as f64, Aim::AtMost(0.0));
        }
        ensure!(self.unconfirmed + self.doubled + self.falsely_confirmed == 0, "wrong restarts: {self:?}");
        Ok(())
    }
}

/// Converts a timestamp of the API to the time since the Unix epoch.
///
/// # Errors
/// If the timestamp is invalid.
pub(super) fn since_epoch(timestamp: &str) -> anyhow::Result<Duration> {
    let parsed: jiff::Timestamp = timestamp.parse().with_context(|| format!("invalid timestamp {timestamp:?}"))?;
    Ok(parsed.as_duration().unsigned_abs())
}
