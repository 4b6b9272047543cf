//! `muster audit`: who changed what.

mod chain_check;
mod retention;
mod stream_file;
mod verify;

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::Context;
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use muster_api::audit::{AuditQuery, AuditRecord, AuditSummary, ListAuditRecords};
use muster_api::query::PageQuery;
use muster_api::{PointInTime, Received};
use muster_control::{AuditObject, AuditResult, SelectorKind};

use crate::client::{Client, CommonArgs, MAX_LIMIT, UNEXPECTED_RESPONSE};
use crate::failure::Failure;
use crate::input::suggestion;
use crate::output::{Column, ListOutput, cell};

/// Number of the newest records whose actions are suggested.
const SUGGESTED_FROM: u32 = 1_000;

/// A record with its sentence.
type Row = (AuditRecord, AuditSummary);

/// Columns of the table. The sentence stands for the others.
const SHOWN: [&str; 4] = ["AT", "ADDRESS", "OUTCOME", "WHAT HAPPENED"];

const COLUMNS: [Column<Row>; 10] = [
    ("AT", |(record, _)| cell(&record.at)),
    ("USER", |(record, _)| match record.details.as_ref().and_then(|details| details.api_key.as_ref()) {
        Some(key) => cell(&format!("{} (key {})", record.user, key.name)),
        None => cell(&record.user),
    }),
    ("CHANGE", |(record, _)| cell(&record.change)),
    ("TARGET", |(record, _)| cell(&record.target)),
    ("REFUSED", |(record, _)| cell(&record.refused)),
    ("RESULT", |(record, _)| cell(&record.details.as_ref().map(|details| &details.result))),
    ("COUNT", |(record, _)| cell(&record.details.as_ref().map(|details| details.count))),
    ("ADDRESS", |(record, _)| cell(&record.details.as_ref().map(|details| &details.address))),
    ("OUTCOME", |(_, summary)| cell(&summary.outcome.as_str().replace('_', " "))),
    ("WHAT HAPPENED", |(_, summary)| cell(&summary.sentence)),
];

/// Arguments of `muster audit`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct AuditArgs {
    #[command(subcommand)]
    command: Option<AuditCommand>,
    /// Only changes made by this user. Not to be confused with --user, which selects who logs in.
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
    /// Only changes since this time: a duration such as 1h or 7d, a date such as 2027-01-15, or a time such as
    /// 2027-01-15T08:00. Without a time zone, times are in UTC.
    #[arg(long, value_name = "TIME", value_parser = time)]
    since: Option<String>,
    /// Only changes before this time.
    #[arg(long, value_name = "TIME", value_parser = time)]
    until: Option<String>,
    /// Only changes to this object: "agent 001", "group web", "user alice", "role readonly", "command 17" or "node 2".
    #[arg(long, value_name = "OBJECT", value_parser = object)]
    object: Option<String>,
    /// Only these actions, comma separated, for example restart, link_roles, login or read_key.
    #[arg(long, value_name = "ACTION")]
    action: Option<String>,
    /// Only records with this result. A rollout has two records: "done" when it is accepted, and a second record with
    /// its outcome.
    #[arg(long, value_parser = PossibleValuesParser::new(AuditResult::WORDS.iter().map(|(word, _)| *word)))]
    result: Option<String>,
    /// Only changes that selected their targets with this type of selector.
    #[arg(long, value_parser = PossibleValuesParser::new(SelectorKind::WORDS.iter().map(|(word, _)| *word)))]
    selector: Option<String>,
    /// Only requests from this IP address.
    #[arg(long, value_name = "IP", value_parser = address)]
    address: Option<String>,
    /// Maximum number of records. Default: 100, or all with --since.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_LIMIT)))]
    limit: Option<u32>,
    #[command(flatten)]
    common: CommonArgs<ListOutput>,
}

#[derive(Debug, Subcommand)]
enum AuditCommand {
    /// Verifies the hash chain of the audit log, in the cluster or in exported files.
    ///
    /// Exit codes: 0 if the records are intact, 65 if a record is missing or was altered. The message names the first
    /// bad record. Any other code means that the check could not run.
    Verify(verify::VerifyArgs),
    /// Shows or sets how long the cluster keeps audit records, and how much memory they may use.
    Retention(retention::RetentionArgs),
}

/// Parses a point in time, and returns it in the format of the API.
fn time(text: &str) -> Result<String, String> {
    let given = text.trim().replace(' ', "T");
    let local = given.strip_suffix('Z').unwrap_or(&given);
    let time = match local.len() {
        16 => format!("{local}:00Z"), // 2027-01-15T08:00
        19 => format!("{local}Z"),
        _ => given,
    };
    match time.parse::<PointInTime>() {
        Ok(_) => Ok(time),
        Err(error) => Err(error.to_string()),
    }
}

fn object(text: &str) -> Result<String, String> {
    text.parse::<AuditObject>().map(|_| text.to_owned()).map_err(|error| error.to_string())
}

fn address(text: &str) -> Result<String, String> {
    text.parse::<IpAddr>().map(|address| address.to_string()).map_err(|error| error.to_string())
}

/// Runs `muster audit`.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request, or if a check finds a fault.
pub async fn run(args: &AuditArgs) -> Result<(), Failure> {
    match &args.command {
        None => list(args).await.map_err(Failure::of_request),
        Some(AuditCommand::Verify(args)) => verify::run(args).await,
        Some(AuditCommand::Retention(args)) => retention::run(args).await.map_err(Failure::of_request),
    }
}

/// Prints the records, newest first.
async fn list(args: &AuditArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let records = read(&mut client, args).await?;
    if let Some(typed) = args.action.as_deref().filter(|_| records.is_empty()) {
        let query = AuditQuery { page: PageQuery::first(SUGGESTED_FROM), ..AuditQuery::default() };
        let newest = client.send(ListAuditRecords::request(&query)).await?.records;
        let actions = newest.iter().filter_map(|record| Some(record.parse().ok()?.details?.action)).collect();
        unseen_actions(typed, actions).iter().for_each(|warning| eprintln!("muster: warning: {warning}"));
    }
    args.common.output.print_columns(records, (&COLUMNS[..], &SHOWN[..]), |(record, _)| cell(&record.index))
}

/// Returns a warning for each typed action that is not among those of the newest records. It is no error: the action may
/// exist, and not have happened.
fn unseen_actions(typed: &str, actions: BTreeSet<String>) -> Vec<String> {
    let actions = Vec::from_iter(actions);
    let unseen = typed.split(',').filter(|action| actions.iter().all(|known| known != action));
    unseen.map(|action| suggestion::unknown("action in the newest records", action, &actions)).collect()
}

async fn read(client: &mut Client, args: &AuditArgs) -> anyhow::Result<Vec<Received<Row>>> {
    let limit = args.limit.unwrap_or(if args.since.is_some() { MAX_LIMIT } else { 100 });
    let request = ListAuditRecords::request(&AuditQuery {
        user: args.by.clone(),
        since: args.since.clone(),
        until: args.until.clone(),
        object: args.object.clone(),
        action: args.action.iter().cloned().collect(),
        result: args.result.as_deref().map(Into::into).into_iter().collect(),
        selector: args.selector.as_deref().map(Into::into),
        address: args.address.clone(),
        page: PageQuery::first(limit),
    });
    let page = client.send(request).await?;
    // The JSON stays as the node sent it, so that `muster audit verify` accepts the output.
    let rows = page.records.iter().zip(page.summaries).map(|(record, summary)| {
        let record: Received<AuditRecord> = serde_json::from_str(record.as_str()).context(UNEXPECTED_RESPONSE)?;
        Ok(record.map(|record| (record, summary)))
    });
    rows.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_timestamps_are_completed() {
        for (text, sent) in [
            ("7d", "7d"),
            ("2027-01-15", "2027-01-15"),
            ("2027-01-15 08:00", "2027-01-15T08:00:00Z"),
            ("2027-01-15T08:00Z", "2027-01-15T08:00:00Z"),
            ("2027-01-15T08:00:30", "2027-01-15T08:00:30Z"),
            ("2027-01-15T08:00:30+01:00", "2027-01-15T08:00:30+01:00"),
        ] {
            assert_eq!(time(text).as_deref(), Ok(sent));
        }
        for text in ["", "yesterday", "2027", "2027-1-15", "2027-01-15T8"] {
            assert!(time(text).is_err(), "{text}");
        }
    }

    #[test]
    fn misspelled_action_gets_a_suggestion() {
        let actions = BTreeSet::from(["login", "restart"].map(str::to_owned));
        let expected = "no such action in the newest records: restrat (did you mean restart?); known: login, restart";
        assert_eq!(unseen_actions("login,restrat", actions), [expected]);
    }
}
