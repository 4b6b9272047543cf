//! Tests of the fleet history.

use super::*;
use crate::base::{ChangeId, Millis, Selector};
use crate::cluster::ReleaseLease;
use crate::command::RolloutPlan;
use crate::fleet_history::Bucket;
use crate::log::Change;
use crate::session::CloseCause;
use crate::testing::{Script, node};

const MINUTE: u64 = 60_000;

/// Returns a cluster with two nodes, at the start of a bucket of each range.
fn cluster() -> Script {
    let mut script = Script::starting(FeatureLevel::NEWEST, Timestamp::from_secs(7_200 * 240_000));
    script.node(1);
    script.node(2);
    script
}

fn report(script: &Script, number: u64, events: u64) -> Change {
    let Change::RenewLease(renewal) = script.renewal(number) else { panic!("a renewal") };
    Change::RenewLease(RenewLease { events: Some(events), ..renewal })
}

/// Returns a value of each bucket from the first stored one on.
fn values<T>(script: &Script, range: HistoryRange, value: impl Fn(&Bucket) -> T) -> Vec<Option<T>> {
    let starts = range.starts(Timestamp::default(), script.now);
    let buckets = starts.map(|start| script.control.fleet_history().bucket(range, start));
    buckets.skip_while(Option::is_none).map(|bucket| bucket.map(&value)).collect()
}

fn marks(script: &Script) -> Vec<MarkKind> {
    script.control.fleet_history().marks().map(|mark| mark.kind.clone()).collect()
}

fn name(number: u64) -> crate::base::NodeName {
    format!("node-{number}").parse().unwrap()
}

#[test]
fn earlier_levels_store_no_history() {
    let mut script = Script::at_level(FeatureLevel::LIMITS_AND_AUDIT);
    script.node(1);
    script.connected(1);
    script.connected(1);
    script.issue(CommandKind::Restart, Selector::All).unwrap();
    script.restart_node(1);
    assert_eq!(script.control.fleet_history().records().count(), 0);
}

#[test]
fn bucket_has_the_last_and_the_lowest_count() {
    let mut script = cluster();
    let (agent, epoch) = script.connected(1);
    script.connected(1);
    script.enroll();
    script.keep_leases(5 * MINUTE);
    script.close(agent, epoch, CloseCause::Shutdown).unwrap();
    script.keep_leases(MINUTE);
    let epoch = script.connect(agent, 1);
    script.keepalive(agent, epoch).unwrap();
    script.keep_leases(MINUTE);
    let active = script.control.agents().counters().status(Status::Active);
    assert!(active > 0);
    let counts = values(&script, HistoryRange::Day, |bucket| (bucket.active, bucket.min_active, bucket.registered));
    assert_eq!(counts, [Some((active, 0, 3)), Some((active, active - 1, 3))]);
}

#[test]
fn each_event_counts_once() {
    let mut script = cluster();
    let first = report(&script, 1, 100);
    for _ in 0..2 {
        script.apply_as(ChangeId::new([9; 16]), first.clone());
    }
    for (number, total) in [(1, 150), (1, 120), (1, 150), (2, 7)] {
        script.apply(report(&script, number, total));
    }
    let late = report(&script, 1, 1_000);
    script.restart_node(1);
    script.apply(report(&script, 1, 20));
    script.apply(late);
    for range in HistoryRange::ALL {
        assert_eq!(values(&script, range, |bucket| bucket.events), [Some(177)]);
    }
}

#[test]
fn late_report_is_spread_over_its_time() {
    let mut script = cluster();
    script.apply(report(&script, 1, 0));
    script.keep_leases(15 * MINUTE - 1);
    script.apply(report(&script, 1, 100));
    assert_eq!(values(&script, HistoryRange::Day, |bucket| bucket.events), [Some(33), Some(33), Some(34)]);
}

#[test]
fn time_without_a_leader_is_a_gap() {
    let mut script = cluster();
    let began = script.now;
    script.pass(15 * MINUTE - 1);
    script.apply(report(&script, 1, 300));
    assert_eq!(values(&script, HistoryRange::Day, |bucket| bucket.events), [Some(100), None, Some(100)]);
    let outage = Mark { at: began, kind: MarkKind::Outage { until: script.now } };
    assert_eq!(script.control.fleet_history().marks().collect::<Vec<_>>(), [&outage], "no node has failed");
}

#[test]
fn long_lease_leaves_no_gap() {
    let mut script = cluster();
    script.lease = Millis::from_secs(600);
    script.node(1);
    script.pass(2 * MINUTE);
    script.node(1);
    assert_eq!(values(&script, HistoryRange::Hour, |_| ()), [Some(()); 5]);
}

#[test]
fn failed_and_stopped_nodes_get_one_mark() {
    let mut script = cluster();
    for _ in 0..3 {
        script.pass(script.lease.get() / 2);
        script.node(2);
    }
    script.restart_node(1);
    assert_eq!(marks(&script), [MarkKind::Failover(name(1))], "the lease expired, and the node returned");
    script.restart_node(2);
    script.apply(Change::ReleaseLease(ReleaseLease { node: node(1), generation: script.generation(1) }));
    script.restart_node(1);
    assert_eq!(marks(&script)[1..], [MarkKind::Failover(name(2)), MarkKind::NodeStop(name(1))]);
}

#[test]
fn rollout_is_marked_at_its_start() {
    let mut script = cluster();
    let (agent, _) = script.connected(1);
    script.connected(1);
    script.restart(agent);
    script.respond("firewall-drop", Selector::All);
    let at = script.now.plus(Millis::new(MINUTE));
    let command =
        script.roll_out(Selector::All, RolloutPlan { not_before: Some(at), ..script.plan() }).unwrap().command;
    let mark = Mark { at, kind: MarkKind::Rollout { command, kind: CommandKind::Restart, agents: 2 } };
    assert_eq!(script.control.fleet_history().marks().collect::<Vec<_>>(), [&mark]);
}

#[test]
fn coalesced_restarts_count_once() {
    let mut script = cluster();
    let [(proven, epoch), (silent, silent_epoch), (unsent, _)] = [(); 3].map(|()| script.connected(1));
    let commands = [script.restart(proven), script.restart(proven)];
    script.send(proven, epoch, commands[0]).unwrap();
    script.close(proven, epoch, CloseCause::Shutdown).unwrap();
    script.connect(proven, 1);
    assert_eq!(commands.map(|command| script.delivery(command, proven).stage), [Stage::Confirmed; 2]);
    let command = script.restart(silent);
    script.send(silent, silent_epoch, command).unwrap();
    script.restart(unsent);
    script.keep_leases(10 * MINUTE);
    let counts = values(&script, HistoryRange::Month, |bucket| (bucket.restarts, bucket.failed_restarts));
    assert_eq!(counts, [Some((1, 1))]);
}

#[test]
fn size_of_the_history_is_bounded() {
    let mut script = cluster();
    script.lease = Millis::from_secs(7_200); // the longest lease whose renewals are no jumps of the clock
    script.node(1);
    script.node(2);
    script.keep_leases(40 * 1_440 * MINUTE);
    script.apply(Change::ReleaseLease(ReleaseLease { node: node(2), generation: script.generation(2) }));
    (0..=Mark::LIMIT).for_each(|_| script.restart_node(1));
    let history = script.control.fleet_history();
    let lengths = history.series.each_ref().map(|series| series.to_vec().len() as u64);
    assert_eq!(lengths, HistoryRange::ALL.map(HistoryRange::buckets));
    assert_eq!((marks(&script).len(), &marks(&script)[0]), (Mark::LIMIT + 1, &MarkKind::NodeStop(name(2))));
    script.keep_leases(31 * 1_440 * MINUTE);
    script.restart_node(1);
    assert_eq!(marks(&script).len(), 1);
}
