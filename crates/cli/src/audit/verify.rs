//! `muster audit verify`: checks that no audit record is missing or changed.

use std::fmt::Write as _;
use std::path::PathBuf;

use clap::Args;
use muster_api::audit::{AuditChainQuery, GetAuditChain};
use serde_json::{Value, json};

use super::chain_check::{Anchor, ChainCheck, Intact, NotIntact};
use super::stream_file;
use crate::client::CommonArgs;
use crate::failure::{Exit, Failure};

/// Arguments of `muster audit verify`.
#[derive(Debug, Args)]
pub(super) struct VerifyArgs {
    /// Files written by the audit stream, in any order, plain or gzipped. Default: the records stored in the cluster.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Record number to start from. The record must exist. Earlier records are not checked. Default: the first record
    /// in the files.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    from: Option<u64>,
    /// Last record reported by an earlier check. The record must still exist with the same hash. This detects a chain
    /// that was truncated or recomputed.
    #[arg(long, value_name = "NUMBER:HASH")]
    anchor: Vec<Anchor>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Checks the records, and prints what was checked.
///
/// # Errors
/// Fails with [`Exit::Data`] if a record is missing or changed. Other codes mean that the check was not possible.
pub(super) async fn run(args: &VerifyArgs) -> Result<(), Failure> {
    let mut anchors = args.anchor.clone();
    if let Some(early) = anchors.iter().find(|anchor| args.from.is_some_and(|from| anchor.sequence < from)) {
        return Err(Failure::message(
            Exit::Usage,
            format_args!("record {} of --anchor is before --from", early.sequence),
        ));
    }
    let (check, other_lines) = if args.files.is_empty() {
        let (check, last) = read_cluster(args).await.map_err(Failure::of_request)?;
        anchors.extend(last);
        (check, 0)
    } else {
        read_files(&args.files, args.from).map_err(|error| Failure::new(Exit::Other, error))?
    };
    let show = |value: Value, text: &str| {
        args.common.output.print(&value, text).map_err(|error| Failure::new(Exit::Other, error))
    };
    match check.finish(&anchors) {
        Ok(intact) => show(to_json(&intact, other_lines), &summary(&intact, other_lines)),
        Err(broken @ NotIntact::Broken { .. }) => {
            show(json!({ "intact": false, "fault": broken.to_string() }), "")?;
            Err(Failure::new(Exit::Data, broken))
        }
        Err(other) => Err(Failure::new(Exit::Other, other)),
    }
}

/// Reads the records of the cluster. Also returns the end of the chain, if there is one.
async fn read_cluster(args: &VerifyArgs) -> anyhow::Result<(ChainCheck, Option<Anchor>)> {
    let mut client = args.common.cluster.log_in().await?;
    let from = args.from.unwrap_or(1);
    let (mut check, mut after) = (ChainCheck::new(Some(from)), from - 1);
    loop {
        let page = client.send(GetAuditChain::request(&AuditChainQuery { after })).await?;
        page.removed.iter().for_each(|removed| check.allow_removed(removed.from, removed.to));
        for record in page.records {
            // A damaged record must reach the check, which names it.
            let index = record.parse().map_or_else(|_| "unknown".to_owned(), |record| record.index.to_string());
            let place = format!("log index {index}");
            check.add(serde_json::from_str(record.as_str())?, place);
        }
        match page.next {
            Some(next) if next > after => after = next,
            _ => {
                let last = Anchor { sequence: page.last_sequence, hash: page.last_hash };
                return Ok((check, Some(last).filter(|last| last.sequence >= from)));
            }
        }
    }
}

/// Reads the records in files. Also returns the number of their other lines.
fn read_files(files: &[PathBuf], from: Option<u64>) -> anyhow::Result<(ChainCheck, u64)> {
    let mut check = ChainCheck::new(from);
    let others = files.iter().map(|file| stream_file::read(file, &mut check)).sum::<anyhow::Result<u64>>()?;
    Ok((check, others))
}

fn to_json(intact: &Intact, other_lines: u64) -> Value {
    let Intact { records, first, last, removed, repeated, unchained } = intact;
    json!({
        "intact": true, "records": records, "first": first, "last": last.sequence, "anchor": last.to_string(),
        "removed": removed, "repeated": repeated, "unchained": unchained, "other_lines": other_lines,
    })
}

fn summary(intact: &Intact, other_lines: u64) -> String {
    let Intact { records, first, last, removed, repeated, unchained } = intact;
    let mut text = format!("intact: {records} records, numbers {first} to {}\n", last.sequence);
    for (count, what) in [
        (&first.saturating_sub(1), "earlier records that were not checked"),
        (removed, "removed early by the cluster, because a quota was full"),
        (repeated, "repeated, with the same content"),
        (unchained, "not checked, because earlier versions wrote them without a hash"),
        (&other_lines, "lines that are not audit records"),
    ] {
        if *count > 0 {
            let _ = writeln!(text, "{what}: {count}"); // cannot fail
        }
    }
    text + &format!("anchor for the next check: {last}\n")
}

#[cfg(test)]
mod tests;
