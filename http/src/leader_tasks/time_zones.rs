//! Updates the offsets of time zones in the log.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_control::{Change, Control, Timestamp, WindowChange, ZoneOffsets};
use muster_raft::Replica;

use crate::routes::groups::windows::time_zone;

/// Interval at which the leader compares the stored offsets with its time zone database.
const CHECK_INTERVAL: Duration = Duration::from_secs(600);

/// Replaces outdated offsets while this node leads. Runs until it is cancelled.
pub(super) async fn refresh_zones(replica: Replica) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if !replica.leads() {
            continue;
        }
        let (view, now) = (replica.view(), replica.now());
        // The database may read files.
        let found = tokio::task::spawn_blocking(move || outdated(&view.control, now)).await;
        for offsets in found.unwrap_or_default() {
            let zone = offsets.name.clone();
            match replica.propose(Change::MaintenanceWindows(WindowChange::RefreshZone(offsets))).await {
                Ok(_) => tracing::info!(%zone, "time zone of maintenance windows updated"),
                Err(error) => tracing::warn!(%zone, %error, "time zone of maintenance windows not updated"),
            }
        }
    }
}

/// Returns new offsets for the zones in which a group has outdated ones. A zone that this node does not know stays.
fn outdated(control: &Control, now: Timestamp) -> Vec<ZoneOffsets> {
    let mut by_name: BTreeMap<&str, Vec<&ZoneOffsets>> = BTreeMap::new();
    for (_, schedule) in control.maintenance_windows().iter() {
        by_name.entry(schedule.zone.name.as_str()).or_default().push(&schedule.zone);
    }
    let replacements = by_name.into_iter().filter_map(|(name, stored)| {
        let fresh = time_zone::offsets(name, now).ok()?;
        stored.iter().any(|stored| time_zone::is_outdated(stored, &fresh, now)).then_some(fresh)
    });
    replacements.collect()
}

#[cfg(test)]
mod tests {
    use muster_control::{ChangeId, Entry, FeatureLevel, GroupName, GroupSchedule, Millis, Outcome, Shared};

    use super::*;
    use crate::routes::groups::windows::schedule;

    fn apply(control: &mut Control, timestamp: Timestamp, change: WindowChange) {
        let index = control.index().next();
        let (change_id, change) = (ChangeId::new([index.get() as u8; 16]), Change::MaintenanceWindows(change));
        assert_eq!(
            control.apply(&Entry { index, timestamp, change_id, fingerprint: 0, change }).outcome,
            Outcome::Done
        );
    }

    #[test]
    fn one_entry_replaces_outdated_offsets() {
        let now = Timestamp::from_secs(1_800_000_000);
        let mut control = Control::at_level(FeatureLevel::NEWEST, now);
        let schedule = Shared::new(schedule("Europe/Berlin", &["Mon".to_owned()], now).unwrap());
        apply(&mut control, now, WindowChange::Set(GroupSchedule { group: GroupName::default_group(), schedule }));
        assert!(outdated(&control, now).is_empty());
        let later = now.plus(Millis::from_secs(2 * 365 * 86_400));
        let [fresh] = <[ZoneOffsets; 1]>::try_from(outdated(&control, later)).unwrap();
        apply(&mut control, later, WindowChange::RefreshZone(fresh));
        assert!(outdated(&control, later).is_empty());
    }
}
