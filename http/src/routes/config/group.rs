//! The tables of `groups.toml`.

use muster_api::config::{ConfigFinding, ConfigKind};
use muster_control::{
    ConfigPart, Control, FailureThreshold, GroupName, GroupRule, Schedule, StagingPlan, Timestamp, WeeklyWindow,
};

use super::configuration::Declared;
use super::table::{Table, TableText, Value};
use crate::routes::groups::{rule, windows};

/// A group with its settings.
pub(super) struct Group {
    pub(super) name: GroupName,
    pub(super) rule: Option<GroupRule>,
    pub(super) schedule: Option<Schedule>,
    /// Plan of the rollouts, if the group requires staging.
    pub(super) staging: Option<StagingPlan>,
    /// Findings in its table that do not prevent a plan.
    pub(super) warnings: Vec<ConfigFinding>,
}

impl Declared for Group {
    const PART: ConfigPart = ConfigPart::Groups;
    const KEYS: &'static [&'static str] = &[
        "rule",
        "time_zone",
        "windows",
        "requires_staging",
        "canary",
        "max_in_flight",
        "stop_after_failures",
        "soak",
        "report_within",
        "finish_within",
    ];
    const COMMENT: &'static str = "# One table for each group. Its files are in groups/NAME/. Optional keys: rule, time_zone \
        and windows,\n# requires_staging with canary, max_in_flight, stop_after_failures, soak, report_within and finish_within.\n";

    fn kind() -> ConfigKind {
        ConfigKind::Group
    }

    fn of_cluster(control: &Control) -> Vec<Self> {
        let group = |name: &GroupName| Self {
            name: name.clone(),
            rule: control.group_rules().get(name).cloned(),
            schedule: control.maintenance_windows().get(name).cloned(),
            staging: control.required_staging(name),
            warnings: Vec::new(),
        };
        control.groups().map(|known| group(&known.name)).collect()
    }

    fn read(name: &str, table: &Table, control: &Control) -> Result<Self, ConfigFinding> {
        let name: GroupName = table.name(name)?;
        let rule = table.get("rule", |value| read_rule(&value.text()?, &name, control))?;
        let schedule = read_schedule(table, control.clock())?;
        let of_zone = schedule.as_ref().and_then(|schedule| windows::zone_warning(schedule.zone.name.as_str()));
        let warnings = [("rule", rule.as_ref().and_then(rule::legacy_warning)), ("time_zone", of_zone)];
        let warnings = warnings.into_iter().filter_map(|(key, text)| Some(table.place_of(key).finding(text?)));
        Ok(Self { name, rule, schedule, staging: read_staging(table)?, warnings: warnings.collect() })
    }

    fn name(&self) -> &str {
        self.name.as_str()
    }

    fn write(&self, text: &mut TableText) {
        if let Some(rule) = &self.rule {
            text.value("rule", rule.text());
        }
        if let Some(schedule) = &self.schedule {
            text.value("time_zone", schedule.zone.name.as_str());
            text.list("windows", &schedule.windows);
        }
        // Also the default values, which a later version may change.
        if let Some(plan) = self.staging {
            text.value("requires_staging", true);
            text.value("canary", plan.canaries);
            text.value("max_in_flight", plan.max_in_flight);
            match plan.stop_after {
                FailureThreshold::Count(count) => text.value("stop_after_failures", count),
                FailureThreshold::Percent(percent) => text.value("stop_after_failures", format!("{percent}%")),
            }
            text.value("soak", plan.soak.to_short_text());
            text.value("report_within", plan.report_within.to_short_text());
            text.value("finish_within", plan.finish_within.to_short_text());
        }
    }
}

/// Compiles a rule. The text of the stored rule stands for that rule, so that an export is always a valid directory.
fn read_rule(text: &str, group: &GroupName, control: &Control) -> Result<GroupRule, String> {
    if let Some(stored) = control.group_rules().get(group).filter(|stored| stored.text() == text.trim()) {
        return Ok(stored.clone());
    }
    rule::compile(text).map_err(|problem| problem.detail().to_owned())
}

fn read_schedule(table: &Table, now: Timestamp) -> Result<Option<Schedule>, ConfigFinding> {
    let check = |text: &str| text.parse::<WeeklyWindow>().map(|_| text.to_owned()).map_err(|error| error.to_string());
    let texts = table.list("windows", |text, _| check(text))?.filter(|texts| !texts.is_empty());
    match (table.get("time_zone", Value::text)?, texts) {
        (Some(zone), Some(texts)) => {
            windows::schedule(&zone, &texts, now).map(Some).map_err(|error| table.place_of("time_zone").finding(error))
        }
        (None, Some(_)) => Err(table
            .place_of("windows")
            .finding("windows need a time zone: add time_zone = \"Europe/Berlin\" or the like")),
        (Some(_), None) => {
            Err(table.place_of("time_zone").finding("time_zone has no effect: add windows, or remove it"))
        }
        (None, None) => Ok(None),
    }
}

fn read_staging(table: &Table) -> Result<Option<StagingPlan>, ConfigFinding> {
    if table.get("requires_staging", Value::flag)? != Some(true) {
        let mut of_plan = Group::KEYS.iter().skip_while(|key| **key != "requires_staging").skip(1);
        return of_plan.find(|key| table.has(key)).map_or(Ok(None), |key| {
            Err(table
                .place_of(key)
                .finding(format_args!("{key} has no effect: add requires_staging = true, or remove it")))
        });
    }
    let default = StagingPlan::DEFAULT;
    let plan = StagingPlan {
        canaries: table.get("canary", Value::number)?.unwrap_or(default.canaries),
        max_in_flight: table.get("max_in_flight", Value::number)?.unwrap_or(default.max_in_flight),
        stop_after: table.get("stop_after_failures", threshold)?.unwrap_or(default.stop_after),
        soak: table.get("soak", Value::duration)?.unwrap_or(default.soak),
        report_within: table.get("report_within", Value::duration)?.unwrap_or(default.report_within),
        finish_within: table.get("finish_within", Value::duration)?.unwrap_or(default.finish_within),
    };
    plan.check().map_err(|refusal| table.place_of("requires_staging").finding(refusal))?;
    Ok(Some(plan))
}

fn threshold(value: &Value) -> Result<FailureThreshold, String> {
    let percent = || value.text().ok()?.strip_suffix('%')?.trim().parse().ok().map(FailureThreshold::Percent);
    let threshold = value.number().ok().map(FailureThreshold::Count).or_else(percent);
    threshold.ok_or_else(|| "expected a number such as 3, or a percentage such as \"5%\"".to_owned())
}
