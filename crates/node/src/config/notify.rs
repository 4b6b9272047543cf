//! The section `[notify]`: limits above which something is a problem, and who is told.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use muster_control::GroupName;
use muster_net::settings::{DurationValue, InvalidSetting, Setting, Size, Text};
use muster_net::{section, setting};
use muster_problems::Limits;

use super::error::relation;
use super::receivers::{MailSection, WebhookSection};

/// Shortest limit for silent agents. Agents send a message every 10 to 20 s.
const MIN_SILENT_AFTER: DurationValue = DurationValue(Duration::from_secs(60));

section! {
    /// [`Limits`] explains the limits and has their defaults, because its crate does not depend on `muster_net`.
    pub(crate) struct NotifySection {
        node_lost_after: Duration = Limits::default().node_lost_after;
        no_backup_after: Duration = Limits::default().no_backup_after;
        agent_silent_after: Duration = Limits::default().agent_silent_after;
        agents_wait: Duration = Limits::default().agents_wait;
        agents_interval: Duration = Limits::default().agents_interval;
        disk_space: u64 as Size = Limits::default().disk_space_bytes;
        certificate_expiry: Option<Duration> = None;
        #[omit_if = "BTreeMap::is_empty"]
        group_silent_after: BTreeMap<GroupName, Duration> as ByGroup = BTreeMap::new();
        #[omit_if = "BTreeMap::is_empty"]
        group_quiet_after: BTreeMap<GroupName, Duration> as ByGroup = BTreeMap::new();
        #[omit_if = "Vec::is_empty"]
        webhooks: Vec<WebhookSection> = Vec::new();
        mail: Option<MailSection> = None;
    }
}

/// The form of a table with a duration for each group.
enum ByGroup {}

setting!([] BTreeMap<GroupName, Duration> as ByGroup: BTreeMap<String, DurationValue>,
    |table, key| table.iter().map(|(group, time)| Ok((<GroupName as Setting<Text>>::read(group, key)?, time.0))).collect(),
    |table| table.iter().map(|(group, time)| (group.to_string(), DurationValue(*time))).collect());

impl NotifySection {
    /// Returns the limits above which something is a problem.
    pub(crate) fn limits(&self) -> Limits {
        Limits {
            node_lost_after: self.node_lost_after,
            no_backup_after: self.no_backup_after,
            agent_silent_after: self.agent_silent_after,
            group_silent_after: self.group_silent_after.clone(),
            group_quiet_after: self.group_quiet_after.clone(),
            agents_wait: self.agents_wait,
            agents_interval: self.agents_interval,
            disk_space_bytes: self.disk_space,
            certificate_expiry: self.certificate_expiry,
        }
    }

    /// Checks the receivers, and the limits against `raft.disk_reserve` and `agents.seen_interval`.
    pub(super) fn check(&mut self, disk_reserve: u64, seen_interval: Duration) -> Result<(), InvalidSetting> {
        let has_receivers = !self.webhooks.is_empty() || self.mail.is_some();
        if has_receivers && (1..=disk_reserve).contains(&self.disk_space) {
            let why = "below the reserve, the cluster may not be able to store the notification";
            let reserve = ("raft.disk_reserve", Size(disk_reserve));
            return Err(relation(("notify.disk_space", Size(self.disk_space)), "more than", reserve, why));
        }
        silent_after("notify.agent_silent_after", &mut self.agent_silent_after, seen_interval, has_receivers)?;
        for limit in self.group_silent_after.values_mut() {
            silent_after("notify.group_silent_after", limit, seen_interval, has_receivers)?;
        }
        for limit in self.group_quiet_after.values_mut() {
            silent_after("notify.group_quiet_after", limit, seen_interval, has_receivers)?;
        }
        self.webhooks.iter_mut().try_for_each(WebhookSection::check)?;
        let mut names = BTreeSet::from([MailSection::NAME]);
        if let Some(twice) = self.webhooks.iter().find(|webhook| !names.insert(&webhook.name)) {
            let rule = "names must be unique and not \"mail\"";
            return Err(InvalidSetting::new("notify.webhooks.name", format!("{:?}", twice.name), rule));
        }
        self.mail.iter_mut().try_for_each(MailSection::check)
    }
}

/// Checks a limit for silent agents. Zero disables it. Without receivers, one that is too short for `seen_interval` is raised.
fn silent_after(
    key: &str,
    limit: &mut Duration,
    seen_interval: Duration,
    has_receivers: bool,
) -> Result<(), InvalidSetting> {
    if limit.is_zero() {
        return Ok(());
    }
    let (value, least) = (DurationValue(*limit), DurationValue(seen_interval.saturating_mul(2)));
    if value < MIN_SILENT_AFTER {
        let rule = format!("must be at least {MIN_SILENT_AFTER}, or \"0s\" for no limit");
        return Err(InvalidSetting::new(key, value, rule));
    }
    if has_receivers && value < least {
        let why = "the cluster learns of an agent's message only after this interval";
        return Err(relation((key, value), "at least", ("twice agents.seen_interval", least), why));
    }
    *limit = value.max(least).0;
    Ok(())
}
