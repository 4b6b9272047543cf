//! Compares agents with the cluster, and sends the new ones.

use std::collections::{BTreeSet, VecDeque};

use muster_api::client::{Started, has_status};
use muster_api::import::{AgentImportResult, IMPORT_LIMIT, ImportAgents, ImportBatch, PartQuery};
use reqwest::StatusCode;

use super::plan::ImportPlan;
use super::progress::Progress;
use super::report::Report;
use super::staged_upload::Transfer;

/// Number of agents in a batch for a node with a low limit for bodies.
const SMALL_BATCH: usize = 1_000;

/// Number of requests in flight: a node reads one while the cluster stores the other. A third would exceed the user's
/// share of the node's memory.
const IN_FLIGHT: usize = 2;

/// What happens to the agents after their comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Store {
    /// Nothing.
    Never,
    /// The cluster stores the new ones, until a conflict shows that the import will not be committed.
    UntilConflict,
    /// The cluster stores the new ones.
    Always,
}

/// Compares all agents with the cluster, which stores the new ones as parts of the transfer.
///
/// If the node has a low limit for bodies, the transfer gets no parts, and the caller must [`send`] the agents.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses a request.
pub(super) async fn compare<'a>(
    transfer: &mut Transfer<'_>,
    plan: &'a ImportPlan,
    store: Store,
) -> anyhow::Result<Report<'a>> {
    match compare_in_batches(transfer, plan, IMPORT_LIMIT, store).await {
        Err(error) if has_status(&error, StatusCode::PAYLOAD_TOO_LARGE) => {
            transfer.discard().await;
            compare_in_batches(transfer, plan, SMALL_BATCH, Store::Never).await
        }
        result => result,
    }
}

async fn compare_in_batches<'a>(
    transfer: &mut Transfer<'_>,
    plan: &'a ImportPlan,
    size: usize,
    store: Store,
) -> anyhow::Result<Report<'a>> {
    let (mut report, none) = (Report::new(plan), BTreeSet::new());
    let mut progress =
        Progress::new(if store == Store::Never { "compared" } else { "sent" }, "agents", plan.agents.len());
    let (mut batches, mut started) =
        (plan.batches(size, &none), VecDeque::<(Started<AgentImportResult>, usize)>::new());
    loop {
        // The next request is written while the others are in flight.
        let next = batches.next().map(|batch| {
            let is_stored = store == Store::Always || (store == Store::UntilConflict && report.conflicts() == 0);
            let batch = ImportBatch { compare: is_stored, dry_run: !is_stored, ..batch };
            let part = if is_stored { transfer.next_part() } else { PartQuery::default() };
            (ImportAgents::request(&part, &batch), batch.agents.len())
        });
        if next.is_none() || started.len() == IN_FLIGHT {
            let Some((request, agents)) = started.pop_front() else { break };
            let result = transfer.client().finish(request).await;
            if result.is_err() {
                // Otherwise a part could arrive after the import was discarded.
                for (request, _) in started.drain(..) {
                    request.abandon().await;
                }
            }
            report.compared(&result?);
            progress.add(agents);
        }
        if let Some((request, agents)) = next {
            started.push_back((transfer.client().start(request.without_effect()), agents));
        }
    }
    progress.show();
    Ok(report)
}

/// Sends the compared agents without conflicts, the groups, and the ids of removed agents.
///
/// # Errors
/// Fails if the cluster does not store them.
pub(super) async fn send(transfer: &mut Transfer<'_>, plan: &ImportPlan, report: &Report<'_>) -> anyhow::Result<()> {
    let without = report.colliding();
    let mut progress = Progress::new("sent", "agents", plan.agents.len().saturating_sub(without.len()));
    for batch in plan.batches(SMALL_BATCH, &without) {
        transfer.add_part(|part| ImportAgents::request(&part, &batch)).await?;
        progress.add(batch.agents.len());
    }
    progress.show();
    Ok(())
}
