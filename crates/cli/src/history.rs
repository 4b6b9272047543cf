//! `muster history`: active agents, events and restarts over time.

use clap::Args;
use muster_api::history::{FleetHistory, GetHistory, HistoryBucket, HistoryCounts, HistoryMark, HistoryQuery};

use crate::client::CommonArgs;
use crate::output::{Column, Format, OutputArgs, cell, print, structured, table};

/// Largest number of rows. Each row of the table combines several buckets.
const ROWS: usize = 30;

const COLUMNS: [Column<HistoryBucket>; 7] = [
    ("FROM", |row| cell(&row.at)),
    ("ACTIVE", |row| cell(&row.counts.map(|counts| counts.active))),
    ("LOWEST", |row| cell(&row.counts.map(|counts| counts.min_active))),
    ("REGISTERED", |row| cell(&row.counts.map(|counts| counts.registered))),
    ("EVENTS", |row| cell(&row.counts.map(|counts| counts.events))),
    ("RESTARTS", |row| cell(&row.counts.map(|counts| counts.restarts))),
    ("FAILED", |row| cell(&row.counts.map(|counts| counts.failed_restarts))),
];

const MARK_COLUMNS: [Column<HistoryMark>; 4] = [
    ("AT", |mark| cell(&mark.at)),
    ("UNTIL", |mark| cell(&mark.until)),
    ("COMMAND", |mark| cell(&mark.command)),
    ("MARK", |mark| cell(&mark.detail)),
];

/// Arguments of `muster history`.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// Time range to show.
    #[arg(long, value_parser = ["1h", "24h", "30d"], default_value = "24h")]
    range: String,
    #[command(flatten)]
    common: CommonArgs<OutputArgs>,
}

/// Prints the history. JSON and YAML have every bucket.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request.
pub async fn run(args: &HistoryArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let query = HistoryQuery { range: Some(args.range.as_str().into()) };
    let history = client.send(GetHistory::request(&query).keep_json()).await?;
    let text = match args.common.output.format {
        Format::Table => tables(&history.value),
        Format::Name => history.value.marks.iter().filter_map(|mark| Some(format!("{}\n", mark.command?))).collect(),
        format => structured(&history, format)?,
    };
    Ok(print(&text)?)
}

/// Returns the counts from the first stored bucket on, and the marks.
fn tables(history: &FleetHistory) -> String {
    let Some(first) = history.buckets.iter().position(|bucket| bucket.counts.is_some()) else {
        return "No history in this range.\n".to_owned();
    };
    let buckets = &history.buckets[first..];
    let rows: Vec<_> = buckets.chunks(buckets.len().div_ceil(ROWS)).map(combined).collect();
    let marks =
        if history.marks.is_empty() { String::new() } else { format!("\n{}", table(&history.marks, &MARK_COLUMNS)) };
    table(&rows, &COLUMNS) + &marks
}

/// Returns consecutive buckets as one.
fn combined(buckets: &[HistoryBucket]) -> HistoryBucket {
    let counts = buckets.iter().filter_map(|bucket| bucket.counts).reduce(|earlier, later| HistoryCounts {
        min_active: earlier.min_active.min(later.min_active),
        events: earlier.events.saturating_add(later.events),
        restarts: earlier.restarts.saturating_add(later.restarts),
        failed_restarts: earlier.failed_restarts.saturating_add(later.failed_restarts),
        ..later
    });
    HistoryBucket { at: buckets[0].at, counts }
}

#[cfg(test)]
mod tests {
    use muster_api::ApiTimestamp;
    use muster_control::Timestamp;

    use super::*;

    #[test]
    fn rows_combine_buckets_and_keep_gaps() {
        let at = |number: u32| ApiTimestamp::seconds(Timestamp::from_secs(u64::from(number) * 60));
        let counts = |active| HistoryCounts {
            active,
            min_active: active,
            registered: 99,
            events: 10,
            restarts: 1,
            failed_restarts: 0,
        };
        let bucket =
            |number| HistoryBucket { at: at(number), counts: (![0, 3, 4].contains(&number)).then(|| counts(number)) };
        let buckets = (0..=60).map(bucket).collect();
        let text = tables(&FleetHistory { step_seconds: 60, now: at(60), buckets, marks: vec![], index: 1 });
        let expected = "\
FROM                  ACTIVE  LOWEST  REGISTERED  EVENTS  RESTARTS  FAILED
1970-01-01T00:01:00Z  2       1       99          20      2         0
1970-01-01T00:03:00Z  -       -       -           -       -         -
";
        assert!(text.starts_with(expected), "{text}");
        assert_eq!(text.lines().count(), 1 + ROWS);
    }
}
