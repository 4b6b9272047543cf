//! `muster groups staging`, and the options for the plan of a staged change.

use clap::Args;
use muster_api::commands::FailureThreshold;
use muster_api::groups::staging::{
    GetGroupStaging, GroupStaging, NewGroupStaging, NewStagingPlan, SetGroupStaging, StagingPlan,
};

use super::manage::group;
use crate::client::CommonArgs;
use crate::input::{UsageError, duration, threshold};

/// Plan of a staged change. Each option has the value that the group requires, or else its default.
#[derive(Debug, Args)]
pub(super) struct PlanArgs {
    /// Number of canary agents per platform, and per changed `os`, `name` or `profile` block. Canaries get the change
    /// first, and if one fails, the change is rolled back. Default: 1.
    #[arg(long, value_name = "N")]
    canary: Option<u32>,
    /// Maximum number of agents that test the change at once. Default: 100.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    max_in_flight: Option<u32>,
    /// Roll back after this number or percentage of failures. Default: 5%.
    #[arg(long, value_name = "N|N%", value_parser = threshold::parse)]
    stop_after_failures: Option<FailureThreshold>,
    /// Soak time: how long an agent must stay connected after it loads the new files, at most 24h. Default: 1m.
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    soak: Option<u64>,
    /// How long an agent may take to report the new files or to reconnect, at most 1h. Default: 5m.
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    report_within: Option<u64>,
    /// Roll back if the change has not reached all connected agents within this time, at most 90d. Default: 7d.
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    finish_within: Option<u64>,
}

/// Arguments of `muster groups staging`.
#[derive(Debug, Args)]
pub struct StagingArgs {
    /// Name of the group.
    #[arg(value_name = "GROUP", value_parser = group)]
    group: String,
    /// Stage every change to the group's files, including changes made through the Wazuh API.
    #[arg(long)]
    require: bool,
    /// Stage changes only on request, as with --staged.
    #[arg(long, conflicts_with = "require")]
    optional: bool,
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    common: CommonArgs,
}

impl PlanArgs {
    /// Returns the plan, unless no option is set.
    pub(super) fn to_api(&self) -> Option<NewStagingPlan> {
        let plan = NewStagingPlan {
            canary: self.canary,
            max_in_flight: self.max_in_flight,
            stop_after_failures: self.stop_after_failures.clone(),
            soak_seconds: self.soak,
            report_within_seconds: self.report_within,
            finish_within_seconds: self.finish_within,
        };
        (plan != NewStagingPlan::default()).then_some(plan)
    }
}

fn seconds(text: &str) -> Result<u64, String> {
    let duration = duration::parse(text).map_err(|error| error.to_string())?;
    if duration.subsec_millis() == 0 { Ok(duration.as_secs()) } else { Err("expected whole seconds".to_owned()) }
}

pub(super) async fn run(args: &StagingArgs) -> anyhow::Result<()> {
    let (group, rollout) = (&args.group, args.plan.to_api());
    let mut client = args.common.cluster.log_in_for_group(group).await?;
    let mut staging = client.send(GetGroupStaging::request(group).keep_json()).await?;
    if args.require || args.optional || rollout.is_some() {
        let required = args.require || (staging.value.required && !args.optional);
        if rollout.is_some() && !required {
            return Err(UsageError(
                "rollout settings are stored only if staging is required: set --require".to_owned(),
            )
            .into());
        }
        client.send_once(SetGroupStaging::request(group, &NewGroupStaging { required, rollout })).await?;
        staging = client.send(GetGroupStaging::request(group).keep_json()).await?;
    }
    args.common.output.print(&staging, &description(&staging.value))
}

fn description(staging: &GroupStaging) -> String {
    let setting = if staging.required { "every change is staged" } else { "changes are staged only with --staged" };
    let running = staging.version.zip(staging.command);
    let running = running.map(|(version, command)| format!("command {command} is rolling out version {version}\n"));
    let untested =
        if staging.untested { "no agent has tested the files: the first members get them in a rollout\n" } else { "" };
    format!(
        "{}: {setting}\nplan: {}\n{untested}{}",
        staging.group,
        as_options(&staging.rollout),
        running.unwrap_or_default()
    )
}

/// Returns a plan as the options that select it.
pub(super) fn as_options(plan: &StagingPlan) -> String {
    let [soak, report, finish] = [plan.soak_seconds, plan.report_within_seconds, plan.finish_within_seconds].map(short);
    format!(
        "--canary {} --max-in-flight {} --stop-after-failures {} --soak {soak} --report-within {report} --finish-within {finish}",
        plan.canary, plan.max_in_flight, plan.stop_after_failures
    )
}

/// Returns seconds in the largest unit that divides them.
fn short(seconds: u64) -> String {
    let millis = seconds.saturating_mul(1_000);
    let unit = duration::UNITS.into_iter().find(|(_, factor)| millis >= *factor && millis.is_multiple_of(*factor));
    unit.map_or_else(|| format!("{seconds}s"), |(name, factor)| format!("{}{name}", millis / factor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_duration_is_read_as_the_same() {
        for (value, text) in [(0, "0s"), (90, "90s"), (300, "5m"), (604_800, "7d")] {
            assert_eq!((short(value).as_str(), seconds(text)), (text, Ok(value)));
        }
        assert!(seconds("1500ms").is_err());
    }
}
