use muster_control::{
    Change, ChangeId, DrainNode, Entry, Generation, LogIndex, Millis, RemovedNode, RenewLease, ShortText, Timestamp,
};

use super::*;

fn id(node: u64) -> NodeId {
    NodeId::new(node)
}

fn store(byte: u8) -> StoreId {
    StoreId::from_slice(&[byte; 16]).expect("16 bytes")
}

/// A member that responds and lacks no entries.
fn member(node: u64, is_voter: bool) -> Member {
    Member {
        node_id: id(node),
        address: format!("host{node}:1"),
        is_voter,
        matched: Some(LogIndex::new(100)),
        lag: Some(0),
        last_contact: Some(Duration::ZERO),
        is_outdated: false,
        health: muster_control::NodeHealth::default(),
    }
}

fn silent(node: u64) -> Member {
    Member { last_contact: Some(Duration::from_secs(9)), ..member(node, true) }
}

/// Nodes 1 to 3 are voters, 1 leads, 4 is a learner, 9 was removed.
fn group() -> Vec<Member> {
    vec![member(1, true), member(2, true), member(3, true), member(4, false)]
}

fn control() -> Control {
    control_at(FeatureLevel::NEWEST)
}

fn control_at(level: FeatureLevel) -> Control {
    let mut control = Control::at_level(level, Timestamp::default());
    control.retire_nodes(LogIndex::new(1), [RemovedNode { id: id(9), disk: Some([9; 16]) }]);
    control
}

fn apply(control: &mut Control, change: Change) {
    let index = control.index().next();
    let (timestamp, change_id) = (Timestamp::from_millis(1), ChangeId::new(u128::from(index.get()).to_le_bytes()));
    control.apply(&Entry { index, timestamp, change_id, fingerprint: 0, change });
}

fn renewal(node: u64, name: &str) -> Change {
    Change::RenewLease(RenewLease {
        node: id(node),
        name: name.parse().unwrap(),
        generation: Generation::new(1),
        lease: Millis::from_secs(10),
        address: ShortText::truncated("host"),
        version: ShortText::truncated("0.1.0"),
        system: None,
        responses: None,
        events: None,
    })
}

fn peer(node: u64) -> (u64, MemberNode) {
    (node, MemberNode { address: format!("host{node}:1"), store: store(u8::try_from(node).unwrap()) })
}

/// Builds a membership from voters and learners.
fn of(voters: &[u64], learners: &[u64]) -> Membership {
    uniform(voters.iter().copied().collect(), voters.iter().chain(learners).copied().map(peer).collect())
}

fn becomes(voters: &[u64], learners: &[u64]) -> Result<Step, ChangeRejection> {
    Ok(Step::WriteMembership(of(voters, learners)))
}

fn membership(members: &[Member]) -> Membership {
    let ids = |is_voter: bool| {
        let alike = members.iter().filter(|member| member.is_voter == is_voter);
        alike.map(|member| member.node_id.get()).collect::<Vec<_>>()
    };
    of(&ids(true), &ids(false))
}

fn planned(members: &[Member], change: MembersChange) -> Result<Step, ChangeRejection> {
    planned_in(&control(), members, change)
}

fn planned_in(control: &Control, members: &[Member], change: MembersChange) -> Result<Step, ChangeRejection> {
    let (contact, membership) = (Duration::from_secs(1), membership(members));
    MembershipPlanner { me: id(1), membership: &membership, members, contact, control }.plan(&change)
}

fn admitted(joiner: JoinerInfo, control: &Control) -> Result<Step, ChangeRejection> {
    let (members, membership, contact) = (group(), membership(&group()), Duration::from_secs(1));
    let planner = MembershipPlanner { me: id(1), membership: &membership, members: &members, contact, control };
    planner.admit(id(5), "host5:1", &joiner)
}

#[test]
fn node_id_cannot_be_reused() {
    let add = |node, address: &str| MembersChange::Add { node: id(node), address: address.to_owned() };
    assert_eq!(planned(&group(), add(5, "host5:1")), Ok(Step::SendHello));
    assert_eq!(planned(&group(), add(4, "host4:1")), Ok(Step::Done));
    assert_eq!(planned(&group(), add(9, "host9:1")), Err(ChangeRejection::FormerId(id(9))));
}

#[test]
fn joining_node_needs_an_empty_disk_and_a_unique_name() {
    let joiner = || JoinerInfo { store: store(5), name: "five".to_owned(), joins: true, level: FeatureLevel::NEWEST };
    let mut control = control();
    assert_eq!(admitted(joiner(), &control), becomes(&[1, 2, 3], &[4, 5]));
    assert_eq!(admitted(JoinerInfo { joins: false, ..joiner() }, &control), Err(ChangeRejection::NotJoining(id(5))));
    for used in [store(2), store(9)] {
        assert_eq!(admitted(JoinerInfo { store: used, ..joiner() }, &control), Err(ChangeRejection::UsedDisk(id(5))));
    }
    apply(&mut control, renewal(2, "five"));
    assert!(matches!(admitted(joiner(), &control), Err(ChangeRejection::UsedName { .. })));
}

#[test]
fn joining_node_must_support_the_feature_level() {
    let earlier = || JoinerInfo { store: store(5), name: "five".to_owned(), joins: true, level: FeatureLevel::FIRST };
    let mut control = control_at(FeatureLevel::FIRST);
    assert_eq!(admitted(earlier(), &control), becomes(&[1, 2, 3], &[4, 5]));
    apply(&mut control, Change::RaiseLevel(FeatureLevel::NEWEST));
    let refused = ChangeRejection::Outdated { node: id(5), level: FeatureLevel::NEWEST };
    assert_eq!(admitted(earlier(), &control), Err(refused));
    assert_eq!(
        admitted(JoinerInfo { level: FeatureLevel::NEWEST, ..earlier() }, &control),
        becomes(&[1, 2, 3], &[4, 5])
    );
}

#[test]
fn only_a_caught_up_learner_is_promoted() {
    let promote = || MembersChange::Promote(id(4));
    assert_eq!(planned(&group(), promote()), becomes(&[1, 2, 3, 4], &[]));
    assert_eq!(planned(&group(), MembersChange::Promote(id(3))), Ok(Step::Done));
    assert_eq!(planned(&group(), MembersChange::Promote(id(5))), Err(ChangeRejection::NoMember(id(5))));
    let mut late = group();
    late[3].lag = Some(MAX_LAG_ENTRIES + 1);
    assert!(matches!(planned(&late, promote()), Err(ChangeRejection::Behind { .. })));
    late[3].last_contact = None;
    assert_eq!(planned(&late, promote()), Err(ChangeRejection::Silent(id(4))));
}

/// Plans a change that would give a vote to node 4. Node 5 is a learner too.
fn promotion(change: MembersChange, learner: Option<LearnerInfo>, control: &Control) -> Result<Step, ChangeRejection> {
    let members = [group(), vec![member(5, false)]].concat();
    let (membership, contact) = (membership(&members), Duration::from_secs(1));
    let planner = MembershipPlanner { me: id(1), membership: &membership, members: &members, contact, control };
    assert_eq!(planner.promoted(&change), Some(id(4)));
    planner.plan_promotion(&change, id(4), learner)
}

#[test]
fn node_that_never_votes_is_not_promoted() {
    let learner = |may_vote| Some(LearnerInfo { may_vote, level: FeatureLevel::NEWEST });
    let (control, never) = (control(), Err(ChangeRejection::NeverVotes(id(4))));
    let promote = || MembersChange::Promote(id(4));
    assert_eq!(promotion(promote(), learner(true), &control), becomes(&[1, 2, 3, 4], &[5]));
    assert_eq!(promotion(promote(), learner(false), &control), never);
    assert_eq!(promotion(promote(), None, &control), Err(ChangeRejection::Silent(id(4))));
    let replace = |old| promotion(MembersChange::Replace { old: id(old), new: id(4) }, learner(false), &control);
    for old in [1, 3, 4] {
        assert_eq!(replace(old), never);
    }
    assert_eq!(replace(5), becomes(&[1, 2, 3], &[4]), "no vote changes");
    assert_eq!(replace(9), Ok(Step::Done));
    assert_eq!(replace(7), Err(ChangeRejection::NoMember(id(7))));
}

#[test]
fn learner_below_the_feature_level_is_not_promoted() {
    let control = control();
    let earlier = Some(LearnerInfo { may_vote: true, level: FeatureLevel::FIRST });
    let refused = ChangeRejection::Outdated { node: id(4), level: FeatureLevel::NEWEST };
    assert_eq!(promotion(MembersChange::Promote(id(4)), earlier, &control), Err(refused));
}

#[test]
fn learner_may_be_silent_for_longer_than_a_voter() {
    let mut members = group();
    members[3].last_contact = Some(LEARNER_DELAY);
    assert_eq!(planned(&members, MembersChange::Promote(id(4))), becomes(&[1, 2, 3, 4], &[]));
    members[2].last_contact = Some(LEARNER_DELAY);
    let transfer = MembersChange::TransferLeadership { from: None, to: Some(id(3)) };
    assert_eq!(planned(&members, transfer), Err(ChangeRejection::Silent(id(3))));
}

#[test]
fn removal_preserves_the_last_voter_and_the_quorum() {
    let remove = |node| MembersChange::Remove(id(node));
    assert_eq!(planned(&group(), remove(3)), becomes(&[1, 2], &[4]));
    assert_eq!(planned(&group(), remove(4)), becomes(&[1, 2, 3], &[]));
    assert_eq!(planned(&group(), remove(9)), Ok(Step::Done));
    assert_eq!(planned(&group(), remove(5)), Ok(Step::Bar(id(5))));
    assert_eq!(planned(&[member(1, true), member(4, false)], remove(1)), Err(ChangeRejection::LastVoter(id(1))));
    let one_is_dead = [member(1, true), member(2, true), silent(3)];
    assert_eq!(planned(&one_is_dead, remove(3)), becomes(&[1, 2], &[]));
    assert_eq!(planned(&one_is_dead, remove(2)), Err(ChangeRejection::NoQuorum { voters: 2, available: 1 }));
    let mut one_is_late = group();
    one_is_late[1].lag = Some(MAX_LAG_ENTRIES + 1);
    assert_eq!(planned(&one_is_late, remove(2)), becomes(&[1, 3], &[4]));
    assert_eq!(planned(&one_is_late, remove(3)), Err(ChangeRejection::NoQuorum { voters: 2, available: 1 }));
}

#[test]
fn last_node_that_accepts_agents_cannot_be_removed() {
    let (members, membership, contact) = (group(), membership(&group()), Duration::from_secs(1));
    let mut control = control();
    let removed = |control: &Control, node| {
        let planner = MembershipPlanner { me: id(1), membership: &membership, members: &members, contact, control };
        planner.plan(&MembersChange::Remove(id(node)))
    };
    [2, 3].into_iter().for_each(|node| apply(&mut control, renewal(node, &format!("node-{node}"))));
    assert_eq!(removed(&control, 3), becomes(&[1, 2], &[4]));
    apply(&mut control, Change::DrainNode(DrainNode { node: id(2), drains: true }));
    assert_eq!(removed(&control, 3), Err(ChangeRejection::LastOpen(id(3))));
    assert_eq!(removed(&control, 2), becomes(&[1, 3], &[4]));
}

#[test]
fn leader_transfers_leadership_before_its_removal() {
    assert!(matches!(planned(&group(), MembersChange::Remove(id(1))), Ok(Step::TransferLeadership(_))));
    let replace = MembersChange::Replace { old: id(1), new: id(4) };
    assert!(matches!(planned(&group(), replace), Ok(Step::TransferLeadership(_))));
}

#[test]
fn a_dead_node_is_replaced_in_one_change() {
    let members = [member(1, true), member(2, true), silent(3), member(4, false)];
    let replace = |old, new| MembersChange::Replace { old: id(old), new: id(new) };
    assert_eq!(planned(&members, replace(3, 4)), becomes(&[1, 2, 4], &[]));
    let rest = [member(1, true), member(2, true), silent(3), member(4, true)];
    assert_eq!(planned(&rest, replace(3, 4)), becomes(&[1, 2, 4], &[]));
    assert_eq!(planned(&[member(1, true), member(4, true)], replace(9, 4)), Ok(Step::Done));
}

#[test]
fn voter_change_goes_through_joint_consensus() {
    let (now, target) = (of(&[1, 2, 3], &[4, 5]), of(&[1, 2, 4], &[5]));
    let joint = towards(&now, &target);
    assert_eq!(*joint.get_joint_config(), [BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 2, 4])]);
    assert_eq!(settled(&joint), Some(target.clone()));
    assert_eq!(settled(&target), None);
    let more_learners = of(&[1, 2, 3], &[4, 5, 6]);
    assert_eq!(towards(&now, &more_learners), more_learners, "no vote changes");
}

#[test]
fn leadership_transfer_to_the_leader_does_nothing() {
    let transfer_leadership =
        |from: Option<u64>, to: Option<u64>| MembersChange::TransferLeadership { from: from.map(id), to: to.map(id) };
    assert_eq!(planned(&group(), transfer_leadership(None, Some(1))), Ok(Step::Done));
    assert_eq!(planned(&group(), transfer_leadership(Some(2), None)), Ok(Step::Done));
    assert_eq!(planned(&group(), transfer_leadership(Some(1), Some(3))), Ok(Step::TransferLeadership(id(3))));
    assert_eq!(planned(&group(), transfer_leadership(None, Some(4))), Err(ChangeRejection::Learner(id(4))));
    assert_eq!(planned(&[member(1, true)], transfer_leadership(None, None)), Err(ChangeRejection::NoSuccessor));
}

#[test]
fn added_voters_lead_to_three_or_five() {
    for (voters, all, expected) in
        [(1, 2, 1), (1, 3, 3), (1, 4, 3), (1, 7, 5), (2, 3, 3), (3, 4, 3), (4, 5, 5), (5, 7, 5), (6, 7, 6)]
    {
        let members: Vec<_> = (1..=all).map(|node| member(node, node <= voters)).collect();
        let step = if expected == voters {
            Ok(Step::Done)
        } else {
            becomes(&Vec::from_iter(1..=expected), &Vec::from_iter(expected + 1..=all))
        };
        assert_eq!(planned(&members, MembersChange::AddVoters((1..=all).map(id).collect())), step, "{voters} of {all}");
    }
}

#[test]
fn only_fit_candidates_are_added_as_voters() {
    let add = |nodes: &[u64]| MembersChange::AddVoters(nodes.iter().copied().map(id).collect());
    let mut members = [member(1, true), member(2, true), Member { is_voter: false, ..silent(3) }, member(4, false)];
    assert_eq!(planned(&members, add(&[3])), Ok(Step::Done));
    assert_eq!(planned(&members, add(&[3, 4])), becomes(&[1, 2, 4], &[3]));
    members[1] = silent(2);
    assert_eq!(planned(&members, add(&[4])), Ok(Step::Done), "the change could not be committed");
}

#[test]
fn removal_must_leave_a_healthy_majority() {
    let mut members = group();
    members[2].health.faults.push(muster_control::NodeFault::failure(
        Duty::Voting,
        muster_control::FaultCause::DiskFull,
        "has a full disk",
    ));
    let remove = |node| planned(&members, MembersChange::Remove(id(node)));
    assert_eq!(remove(2), Err(ChangeRejection::NoQuorum { voters: 2, available: 1 }));
    assert_eq!(remove(3), becomes(&[1, 2], &[4]));
}
