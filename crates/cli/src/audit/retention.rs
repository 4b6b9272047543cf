//! `muster audit retention`: how long the cluster keeps audit records.

use clap::{Args, value_parser};
use muster_api::audit::{GetAuditRetention, NewAuditRetention, SetAuditRetention};
use muster_control::AuditRetention;
use serde_json::json;

use crate::client::CommonArgs;
use crate::terminal::ConfirmArgs;

/// Arguments of `muster audit retention`.
#[derive(Debug, Args)]
pub(super) struct RetentionArgs {
    /// Days to keep a record, 1 to 3650. The default for a new cluster is 90.
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(wide(AuditRetention::DAYS)))]
    days: Option<u32>,
    /// Memory limit for the records on each node, 8 to 2048 MiB. The default for a new cluster is 128.
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(wide(AuditRetention::MEBIBYTES)))]
    size_mib: Option<u32>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    common: CommonArgs,
}

fn wide(range: std::ops::RangeInclusive<u32>) -> std::ops::RangeInclusive<i64> {
    i64::from(*range.start())..=i64::from(*range.end())
}

/// Changes the settings that the arguments name, and prints all.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request, or if a lower value is not confirmed.
pub(super) async fn run(args: &RetentionArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let old = client.send(GetAuditRetention::request()).await?;
    let (days, size_mib) = (args.days.unwrap_or(old.days), args.size_mib.unwrap_or(old.size_mib));
    let is_lower = days < old.days || size_mib < old.size_mib;
    let loss = if is_lower { ", which removes audit records beyond these limits" } else { "" };
    let effect = format!("set the retention to {days} days and {size_mib} MiB{loss}");
    if (is_lower || args.confirm.dry_run) && !args.confirm.proceeds(&effect, args.common.output)? {
        return Ok(());
    }
    if (days, size_mib) != (old.days, old.size_mib) {
        client.execute(SetAuditRetention::request(&NewAuditRetention { days, size_mib })).await?;
    }
    let (used, early) = (old.used_bytes.div_ceil(1 << 20), old.removed_early);
    let value = json!({ "days": days, "size_mib": size_mib, "used_bytes": old.used_bytes, "removed_early": early });
    args.common.output.print(
        &value,
        &format!("days: {days}\nsize: {size_mib} MiB\nused: {used} MiB\nrecords removed early: {early}\n"),
    )
}
