use super::*;
use crate::types::log_id;

fn member(node: u8) -> (NodeId, StoreId) {
    (NodeId::new(node.into()), StoreId::from_slice(&[node; 16]).expect("16 bytes"))
}

/// Returns a node whose disk is at this position.
fn node(number: u8, term: u64, index: u64) -> RestoreGuard {
    let positions = Positions::default();
    positions.advance(Position { term, index });
    RestoreGuard::new(member(number), positions)
}

fn send(from: &RestoreGuard, to: &RestoreGuard) -> bool {
    to.receive(Some(from.me.1), &from.positions()).is_ok()
}

fn conflict(term: u64, index: u64) -> AppendResult {
    Err(AppendError::Conflict { log_id: log_id(term, index), hint: None })
}

#[test]
fn lost_entries_and_lost_votes_are_detected() {
    for ((term, index), (older_term, older_index)) in [((3, 9), (3, 8)), ((4, 0), (3, 9))] {
        let (leader, third) = (node(1, 3, 9), node(3, 3, 9));
        assert!(send(&node(2, term, index), &leader) && send(&leader, &third));
        let restored = node(2, older_term, older_index);
        assert!(!send(&third, &restored), "the third node has the evidence of the leader");
        assert!(restored.is_restored() && !send(&node(4, 1, 1), &restored), "it refuses every peer");
        assert!(!send(&restored, &node(4, 1, 1)), "every peer refuses it");
    }
}

#[test]
fn late_and_repeated_messages_are_no_sign_of_a_restore() {
    let (leader, follower) = (node(1, 3, 9), node(2, 3, 5));
    let late = follower.positions();
    // A new leader has removed the end of the log.
    follower.positions.advance(Position { term: 4, index: 0 });
    assert!(send(&follower, &leader));
    for _ in 0..2 {
        assert!(leader.receive(Some(member(2).1), &late).is_ok() && send(&leader, &follower));
    }
    assert!(!follower.is_restored() && !leader.is_peer_restored(member(2).1));
}

#[test]
fn a_restored_peer_counts_again_with_its_newest_data() {
    let (leader, third) = (node(1, 3, 9), node(3, 3, 9));
    assert!(send(&node(2, 3, 9), &leader));
    leader.mark_peer(member(2));
    assert!(send(&leader, &third) && third.is_peer_restored(member(2).1));
    assert!(!send(&node(2, 3, 5), &third));
    let newest = node(2, 3, 9);
    assert!(send(&leader, &newest) && send(&newest, &leader));
    newest.positions.advance(Position { term: 3, index: 10 });
    assert!(send(&newest, &leader) && send(&leader, &third) && !third.is_peer_restored(member(2).1));
}

#[test]
fn heartbeat_for_a_lost_entry_reveals_a_restore() {
    let (follower, vote) = (node(2, 3, 5), Vote::new_committed(3, 1));
    let later_vote = Err(AppendError::HigherVote(Vote::new(4, 3)));
    for result in [Ok(Some(log_id(3, 5))), conflict(2, 4), later_vote] {
        assert!(follower.check_heartbeat(&vote, &result).is_ok(), "{result:?}");
    }
    assert!(follower.check_heartbeat(&vote, &conflict(3, 7)).is_err() && follower.is_restored());
}

#[test]
fn disk_of_a_removed_node_is_not_tracked_again() {
    let (leader, third) = (node(1, 3, 9), node(3, 3, 9));
    assert!(send(&node(2, 3, 9), &leader) && send(&leader, &third));
    leader.positions.retire(member(2).1);
    assert!(send(&third, &leader));
    assert_eq!(leader.positions().len(), 2);
}
