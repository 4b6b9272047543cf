//! Tests of snapshots.

use super::*;
use crate::base::{FeatureLevel, Selector};
use crate::command::CommandKind;
use crate::security::UserAccess;
use crate::testing::Script;

fn bytes(control: &Control) -> Vec<Vec<u8>> {
    control.records().map(|record| record.to_bytes()).collect()
}

#[test]
fn restored_state_behaves_like_the_original() {
    let mut script = Script::new();
    script.node(1);
    script.connected(1);
    script.issue(CommandKind::Restart, Selector::All).expect("an agent is active");
    let previous = RemovedNode { id: crate::testing::node(9), disk: Some([9; 16]) };
    script.control.retire_nodes(script.control.index().next(), [previous]);
    let mut other = script.clone();
    other.control = script.control.restored();
    assert_eq!(bytes(&other.control), bytes(&script.control));
    assert_eq!(other.control.next_due(), script.control.next_due());
    assert_eq!(other.control.commands.stats(), script.control.commands.stats());
    assert!(other.control.is_removed_node(previous.id));
    for script in [&mut script, &mut other] {
        script.pass(3_600_000);
    }
    assert_eq!(bytes(&other.control), bytes(&script.control));
    assert_eq!(other.control.agents().counters(), script.control.agents().counters());
    assert_eq!(other.control.commands.stats(), script.control.commands.stats());
}

#[test]
fn restored_agents_are_indexed_and_share_their_info() {
    let mut script = Script::new();
    (0..100).for_each(|_| _ = script.enroll());
    let control = script.control.restored();
    let (agents, original) = (control.agents(), script.control.agents());
    assert_eq!(agents.by_name(..).count(), 100);
    assert!(agents.by_name(..).eq(original.by_name(..)));
    assert!(original.iter().all(|agent| agents.named(&agent.name) == Some(agent)));
    let first = agents.iter().next().expect("there are agents");
    assert!(agents.iter().all(|agent| std::ptr::eq(&*agent.info, &*first.info)));
    assert!(agents.iter().all(|agent| Shared::is_same(&agent.groups, &first.groups)));

    script.control = control.clone();
    let later = script.enroll();
    assert!(std::ptr::eq(&*script.agent(later).info, &*first.info));
}

#[test]
fn snapshot_without_roles_makes_users_administrators() {
    let script = Script::at_level(FeatureLevel::FIRST).with_first_user();
    let mut restore = Restore::new();
    let mut users = 0;
    for record in script.control.records() {
        let record = match record {
            Record::Security(_) | Record::Policy(_) | Record::Role(_) | Record::Rule(_) => continue,
            Record::User(user) => {
                // The format of that time: an array with the first five fields.
                users += 1;
                let bytes =
                    Record::User(User { access: UserAccess { roles: vec![], allow_run_as: false }, ..user }).to_bytes();
                let access = [0x82, 0x80, 0xf4];
                let fields = bytes.strip_suffix(&access).expect("the access is the last field");
                let mut before = fields.to_vec();
                assert_eq!(before[3], 0x86);
                before[3] = 0x85;
                RecordDecoder::default().decode(&before).expect("the old format still decodes")
            }
            other => other,
        };
        restore.push(record).expect("in order");
    }
    assert_eq!((users, bytes(&restore.finish().expect("complete"))), (1, bytes(&script.control)));
}

#[test]
fn records_before_security_hardening_round_trip() {
    let previous = RemovedNode { id: crate::testing::node(9), disk: Some([7; 16]) };
    let bytes = [&[0x82, 0x11, 0x81, 0x82, 0x09, 0x50][..], &[7; 16]].concat();
    assert_eq!(Record::RemovedNode(previous).to_bytes(), bytes);
    assert!(matches!(RecordDecoder::default().decode(&bytes), Ok(Record::RemovedNode(read)) if read == previous));
    let barred = RemovedNode { disk: None, ..previous };
    let read = RecordDecoder::default().decode(&Record::RemovedNode(barred).to_bytes());
    assert!(matches!(read, Ok(Record::RemovedNode(read)) if read == barred));
    let head = Script::initialized().control.records().next().expect("the head").to_bytes();
    assert_eq!(head[..4], [0x82, 0x00, 0x81, 0x85], "five fields while the first signing key is in use");
}

#[test]
fn records_out_of_order_are_refused() {
    let mut script = Script::new();
    script.node(1);
    script.connected(1);
    script.issue(CommandKind::Restart, Selector::All).expect("an agent is active");
    let records: Vec<_> = script.control.records().collect();
    let delivery = records.iter().find(|record| matches!(record, Record::Delivery(_))).expect("a delivery exists");
    let mut restore = Restore::new();
    assert_eq!(restore.push(records[1].clone()), Err(RestoreError::Head));
    restore.push(records[0].clone()).expect("the head is first");
    assert_eq!(restore.push(records[0].clone()), Err(RestoreError::Head));
    assert!(matches!(restore.push(delivery.clone()), Err(RestoreError::Delivery(_))));
    assert_eq!(Restore::new().finish().map(|_| ()), Err(RestoreError::Head));
}
