//! Untested files, and the first members of their group.

use super::*;
use crate::base::{AgentId, Millis};
use crate::group::apply::staging::testing::{PLAN, edit, fleet, fleet_at, name, put, web};
use crate::log::{Change, Outcome};
use crate::testing::Script;

/// Gives a group new files directly, and then requires staging, as the plan for a new group does.
fn prepare(script: &mut Script, group: &str) {
    script.apply(Change::CreateGroup(name(group)));
    script.apply(Change::PutGroupFile(put(group, "agent.conf", "<new/>")));
    script.require_plan(group, Some(PLAN));
}

fn add_members(script: &mut Script) -> [AgentId; 2] {
    let agents = [(); 2].map(|()| script.connected(1).0);
    agents.iter().for_each(|agent| script.join(*agent, "web", false));
    agents
}

#[test]
fn first_member_is_the_canary_of_untested_files() {
    let (mut script, []) = fleet();
    prepare(&mut script, "web");
    script.keep_leases(2 * PLAN.finish_within.get());
    script.control = script.control.restored();
    assert!(script.control.has_untested_files(&web()) && !script.control.expects_rollout(&web()));
    let agents @ [canary, _] = add_members(&mut script);
    assert_eq!(agents.map(|agent| script.gets_new_conf(agent)), [true, false]);
    let mut rejected = script.clone();
    rejected.reject_files(canary);
    assert_eq!(agents.map(|agent| rejected.gets_new_conf(agent)), [false; 2]);
    let undo = Change::UndoGroupChange(rejected.control.group_versions(&web())[0].index);
    assert!(matches!(rejected.apply(undo), Outcome::Refused(_)), "it would stage the rejected files again");
    script.soak(&[canary]);
    assert_eq!(agents.map(|agent| script.gets_new_conf(agent)), [true; 2]);
}

#[test]
fn other_members_get_the_last_tested_files() {
    let (mut script, [former]) = fleet();
    prepare(&mut script, "web");
    script.remove(former);
    for content in ["<a/>", "<b/>"] {
        script.apply(Change::PutGroupFile(put("web", "agent.conf", content)));
    }
    assert_eq!(add_members(&mut script).map(|agent| script.gets_new_conf(agent)), [false, true]);
}

#[test]
fn rollout_starts_with_the_first_connection() {
    let (mut script, []) = fleet();
    let agent = script.enroll();
    script.join(agent, "web", true);
    prepare(&mut script, "web");
    assert!(!script.gets_new_conf(agent) && !script.control.has_staged_versions());
    script.opened(agent, 1);
    assert!(!script.gets_new_conf(agent) && script.control.expects_rollout(&web()));
    assert_eq!(script.control.next_due(), Some(script.now.plus(Millis::new(1))));
    script.pass(1);
    assert!(script.gets_new_conf(agent) && script.control.has_staged_versions());
}

#[test]
fn member_that_left_before_the_group_existed_has_no_files() {
    let (mut script, [agent]) = fleet();
    script.shut_down(agent);
    script.keep_leases(1_000);
    script.join(agent, "db", false);
    prepare(&mut script, "db");
    assert_eq!((script.gets_new_conf(agent), script.newest_state("db")), (false, VersionState::Staged));
}

#[test]
fn requirement_and_upgrade_take_no_files_from_members() {
    for level in [FeatureLevel::V0_3, FeatureLevel::NEWEST] {
        let (mut script, [agent]) = fleet_at(level);
        script.shut_down(agent);
        prepare(&mut script, "web");
        prepare(&mut script, "empty");
        script.upgrade(FeatureLevel::NEWEST);
        assert!(script.gets_new_conf(agent) && !script.control.has_staged_versions());
        assert!(script.control.has_untested_files(&name("empty")));
    }
}

#[test]
fn end_of_the_requirement_releases_untested_files() {
    let (mut script, []) = fleet();
    prepare(&mut script, "web");
    script.require_plan("web", None);
    assert_eq!(add_members(&mut script).map(|agent| script.gets_new_conf(agent)), [true; 2]);
}

#[test]
fn unaffected_members_do_not_approve_required_staging() {
    let (mut script, [agent]) = fleet();
    script.join(agent, "db", false);
    script.change_files(edit("db", &[("list", Some("db"))])).expect("a valid change");
    script.require_plan("web", Some(PLAN));
    script.change_files(edit("web", &[("list", Some("web"))])).expect("a valid change");
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Unproven));
}

#[test]
fn assignment_that_starts_a_rollout_can_be_undone() {
    let (mut script, [agent]) = fleet();
    prepare(&mut script, "db");
    script.join(agent, "db", false);
    let undo = Change::UndoGroupChange(script.control.index());
    script.pass(1);
    assert!(script.gets_new_conf(agent));
    let outcome = script.apply(undo);
    assert!(matches!(outcome, Outcome::Agents(_)), "{outcome:?}");
    script.report_files(agent);
    assert!(script.control.has_untested_files(&name("db")), "the files wait for the next member");
}
