use super::*;
use crate::base::Millis;
use crate::command::{DELIVERIES_LIMIT, REMEMBERED_DELIVERIES, ROLLOUTS_LIMIT, ROLLOUTS_OF_ONE, Stage};
use crate::group::AssignGroup;
use crate::log::Change;
use crate::session::CloseCause;
use crate::testing::{Script, node};

#[test]
fn each_listed_agent_is_accepted_or_refused_separately() {
    let mut script = Script::new();
    script.node(1);
    let (active, _) = script.connected(1);
    let idle = script.enroll();
    let pending = script.enroll();
    script.opened(pending, 1);
    let unknown = AgentId::new(99);
    let list = vec![unknown, idle, active, AgentId::MANAGER, pending, active];
    let issued =
        script.issue(CommandKind::Restart, Selector::Agents(list)).expect("the command is not refused as a whole");
    assert_eq!(issued.targets, [active]);
    let expected = [
        (AgentId::MANAGER, Refusal::Manager),
        (idle, Refusal::NotActive),
        (pending, Refusal::NotActive),
        (unknown, Refusal::UnknownAgent),
    ];
    assert_eq!(refused_of(&issued), expected);
}

#[test]
fn agent_that_has_just_moved_gets_commands() {
    let mut script = Script::at_level(FeatureLevel::V0_4);
    script.node(1);
    script.node(2);
    let [(moved, _), (stayed, _), (moved_twice, _), (stopped, epoch)] = [(); 4].map(|()| script.connected(1));
    script.close(stopped, epoch, CloseCause::Shutdown).expect("the session is open");
    let new = script.enroll();
    for (agent, node) in [(moved, 2), (moved_twice, 2), (moved_twice, 1), (stopped, 2), (new, 2)] {
        script.opened(agent, node);
        assert_eq!(script.agent(agent).status, Status::Pending);
    }
    let list = vec![moved, stayed, moved_twice, stopped, new];
    for (level, expected) in [(FeatureLevel::V0_4, &list[1..2]), (FeatureLevel::NEWEST, &list[..3])] {
        script.upgrade(level);
        for selector in [Selector::All, Selector::Among(list.clone()), Selector::Agents(list.clone())] {
            let issued = script.issue(CommandKind::Restart, selector).expect("the command is not refused as a whole");
            assert_eq!(issued.targets, expected, "level {level:?}");
        }
    }
    assert_eq!(script.control.sendable(moved).map(|dispatch| dispatch.node), Some(node(2)));
}

#[test]
fn active_agent_without_a_known_version_gets_commands() {
    let mut script = Script::new();
    script.node(1);
    let (silent, _) = script.connected(1);
    let (other, _) = script.connected(1);
    assert_eq!(script.agent(silent).info.version, None);
    let issued = script.issue(CommandKind::Restart, Selector::All).expect("the command is not refused as a whole");
    assert_eq!(issued.targets, [silent, other]);
}

#[test]
fn agents_with_a_shared_queue_advance_separately() {
    let mut script = Script::new();
    script.node(1);
    let [(first, epoch), (busy, _), (last, _)] = [(); 3].map(|()| script.connected(1));
    let earlier = script.restart(busy);
    let command = script.issue(CommandKind::Restart, Selector::All).expect("the command is not refused").command;
    assert_eq!(script.offered().iter().map(|dispatch| dispatch.agent).collect::<Vec<_>>(), [first, last]);
    let carriers = [first, busy, last].map(|agent| script.delivery(command, agent).coalesced_into);
    assert_eq!(carriers, [None, Some(earlier), None]);
    assert_eq!(script.send(first, epoch, command), Ok(()));
    assert_eq!([first, last].map(|agent| script.delivery(command, agent).attempts), [1, 0]);
    assert_eq!([first, last].map(|agent| script.control.sendable(agent).is_some()), [false, true]);
}

#[test]
fn old_agent_is_refused_a_reconnect_but_not_a_restart() {
    let mut script = Script::at_level(FeatureLevel::SECURITY_HARDENING);
    script.node(1);
    let (old, _) = script.connected_with(1, "Wazuh v4.2.7");
    let (new, _) = script.connected_with(1, "Wazuh v4.3.0");
    let (silent, _) = script.connected(1);
    let reached = |script: &mut Script, kind, selector| {
        let issued = script.issue(kind, selector).expect("the command is not refused as a whole");
        (issued.targets.clone(), refused_of(&issued))
    };
    let list = || Selector::Agents(vec![old, new, silent]);
    assert_eq!(reached(&mut script, CommandKind::Reconnect, list()), (vec![old, new, silent], vec![]));
    script.upgrade(FeatureLevel::WAZUH_COMPATIBILITY);
    let refused = vec![(old, Refusal::TooOldForCommand)];
    assert_eq!(reached(&mut script, CommandKind::Reconnect, list()), (vec![new, silent], refused));
    assert_eq!(reached(&mut script, CommandKind::Reconnect, Selector::All), (vec![new, silent], vec![]));
    assert_eq!(reached(&mut script, CommandKind::Restart, list()), (vec![old, new, silent], vec![]));
}

#[test]
fn node_selector_selects_the_agents_that_the_node_owns() {
    let mut script = Script::new();
    script.node(1);
    script.node(2);
    let (stays, _) = script.connected(1);
    let (moves, _) = script.connected(1);
    script.connect(moves, 2);
    let one = script.control.node(crate::testing::node(1)).expect("it is registered").name.clone();
    let issued = script.issue(CommandKind::Reconnect, Selector::Node(one)).expect("the node is known");
    assert_eq!(issued.targets, [stays]);
    let unknown = "nobody".parse().expect("a node name");
    assert_eq!(script.issue(CommandKind::Restart, Selector::Node(unknown)), Err(Refusal::UnknownNode));
}

#[test]
fn repeated_group_or_node_in_a_selector_is_resolved_once() {
    let mut script = Script::new();
    script.node(1);
    let agents = [(); 3].map(|()| script.connected(1).0);
    let (group, node) = (GroupName::default_group(), "node-1".parse().expect("a node name"));
    let (groups, nodes) = (vec![group; 100_000], vec![node; 100_000]);
    let context = ApplyContext::new(script.control.index, script.now, script.control.level);
    let members = script.control.members_of(&groups, &context).expect("the group is known");
    let owned = script.control.sessions_on(&nodes, &context.permissions).expect("the node is known");
    for found in [members, owned] {
        assert_eq!(found, agents);
        assert!(found.capacity() < 100, "room for {}", found.capacity());
    }
    for selector in [Selector::Groups(groups), Selector::Nodes(nodes)] {
        assert_eq!(
            script.issue(CommandKind::Restart, selector).expect("the command is not refused as a whole").targets,
            agents
        );
    }
}

fn refused_of(issued: &Issued) -> Vec<(AgentId, Refusal)> {
    issued.refused.iter().map(|refused| (refused.agent, refused.refusal)).collect()
}

fn restart(script: &mut Script, selector: Selector) -> Outcome {
    let issue = IssueCommand::new(CommandKind::Restart, selector, None, Millis::from_secs(120));
    script.apply_by("ops", Change::IssueCommand(issue))
}

fn issued(script: &mut Script, selector: Selector) -> Issued {
    match restart(script, selector) {
        Outcome::Issued(issued) => issued,
        other => panic!("not issued: {other:?}"),
    }
}

#[test]
fn denied_agents_are_refused_if_listed_and_else_skipped() {
    let mut script = Script::initialized();
    let [mine, other] = [script.enroll(), script.enroll()];
    let unknown = AgentId::new(99);
    script.user_with("ops", &[("allow", &["agent:restart"], &["agent:id:001"])]);
    let denied = Refusal::Denied(Action::AgentRestart);
    script.node(1);
    [mine, other].into_iter().for_each(|agent| _ = script.connect(agent, 1));
    let some = issued(&mut script, Selector::Agents(vec![mine, other, unknown]));
    assert_eq!((&some.targets[..], refused_of(&some)), (&[mine][..], vec![(other, denied), (unknown, denied)]));
    let all = issued(&mut script, Selector::All);
    assert_eq!((all.targets, all.refused), (vec![mine], vec![]));
    let none = restart(&mut script, Selector::Agents(vec![other, unknown]));
    assert_eq!(none, Outcome::Refused(denied));
}

#[test]
fn selected_groups_and_nodes_must_be_readable() {
    let mut script = Script::initialized();
    let agents = [(); 3].map(|()| script.enroll());
    let web: GroupName = "web".parse().expect("a group name");
    script.apply(Change::CreateGroup(web.clone()));
    let members = AgentSet::Only(agents.to_vec());
    let assign = AssignGroup { agents: members, group: web.clone(), replace: true };
    script.apply(Change::AssignGroup(assign));
    let said: &[(&str, &[&str], &[&str])] = &[
        ("allow", &["agent:read"], &["agent:id:001", "agent:id:002"]),
        ("allow", &["agent:restart"], &["agent:id:001", "agent:id:003"]),
        ("allow", &["group:read"], &["group:id:web"]),
        ("allow", &["cluster:read"], &["node:id:node-1"]),
    ];
    script.user_with("ops", said);
    script.node(1);
    agents.iter().for_each(|agent| _ = script.connect(*agent, 1));
    let denied = Refusal::Denied(Action::AgentRestart);
    let group = issued(&mut script, Selector::Group(web));
    assert_eq!((&group.targets[..], refused_of(&group)), (&agents[..1], vec![(agents[1], denied)]));
    let node = issued(&mut script, Selector::Node("node-1".parse().expect("a node name")));
    assert_eq!((node.targets, node.refused.len()), (vec![agents[0], agents[2]], 1));
    for unreadable in ["other", "nobody"] {
        let group = restart(&mut script, Selector::Group(unreadable.parse().expect("a group name")));
        assert_eq!(group, Outcome::Refused(Refusal::Denied(Action::GroupRead)));
        let node = restart(&mut script, Selector::Node(unreadable.parse().expect("a node name")));
        assert_eq!(node, Outcome::Refused(Refusal::Denied(Action::ClusterRead)));
    }
}

#[test]
fn open_commands_are_never_evicted() {
    let mut script = Script::new();
    script.node(1);
    script.connected(1);
    let first = script.issue(CommandKind::Restart, Selector::All).expect("an agent is active");
    for _ in 0..3 {
        script.issue(CommandKind::Restart, Selector::Agents(vec![])).expect("an empty list is a command too");
    }
    script.control.commands.free_capacity(REMEMBERED_DELIVERIES, true);
    let kept: Vec<_> = script.control.commands().map(|command| command.head.id).collect();
    assert_eq!(kept, [first.command]);
    assert_eq!(script.control.command(first.command).expect("kept").count(Stage::Queued), 1);
}

#[test]
fn active_response_for_all_lists_unreachable_agents() {
    let mut script = Script::new();
    script.node(1);
    let (old, _) = script.connected_with(1, "Wazuh v3.13.6");
    let (new, _) = script.connected_with(1, "Wazuh v4.14.7");
    let (silent, _) = script.connected(1);
    let never = script.enroll();
    let all = script.respond("!firewall-drop", Selector::All);
    assert_eq!(all.targets, [old, new]);
    assert_eq!(refused_of(&all), [(silent, Refusal::UnknownVersion), (never, Refusal::NotActive)]);
    let listed = vec![AgentId::MANAGER, new, AgentId::new(99), never];
    let listed = script.respond("restart-wazuh0", Selector::Agents(listed));
    assert_eq!(listed.targets, [new]);
    assert_eq!(refused_of(&listed), [(never, Refusal::NotActive), (AgentId::new(99), Refusal::UnknownAgent)]);
}

#[test]
fn unknown_active_response_is_neither_sent_nor_stored() {
    let mut script = Script::new();
    script.node(1);
    let (agent, _) = script.connected_with(1, "Wazuh v4.14.7");
    let issued = script.respond("firewall-drop", Selector::All);
    assert_eq!((issued.targets.len(), refused_of(&issued)), (0, vec![(agent, Refusal::UnknownResponse)]));
    let command = script.control.command(issued.command).expect("the command is stored");
    let response = command.head.active_response().expect("its name is stored");
    assert_eq!((response.command.as_str(), response.is_empty()), ("firewall-drop", true));
}

#[test]
fn command_kind_and_payload_must_match() {
    let mut script = Script::new();
    script.node(1);
    script.connected(1);
    assert_eq!(script.issue(CommandKind::ActiveResponse, Selector::All), Err(Refusal::Incomplete));
    let response = ActiveResponse { command: "!x".parse().expect("a name"), arguments: Vec::new(), alert: None };
    let restart = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::from_secs(120));
    let restart = IssueCommand { active_response: Some(Shared::new(response)), ..restart };
    assert_eq!(script.issue_command(restart), Err(Refusal::Incomplete));
}

/// Returns a restart of all agents that waits for offline ones.
fn patient(script: &Script, issuer: &str) -> RollOut {
    let issuer = Some(issuer.parse().expect("a user name"));
    let issue = IssueCommand::new(CommandKind::Restart, Selector::All, issuer, Millis::new(0));
    RollOut { issue, plan: RolloutPlan { offline: Offline::Wait, ..script.plan() } }
}

#[test]
fn rollouts_are_limited_per_issuer_and_in_total() {
    let mut script = Script::new();
    script.enroll();
    let preview_targets = |script: &Script, issuer: &str| {
        script.control.preview_targets(&patient(script, issuer), &Permissions::of_the_cluster()).map(|_| ())
    };
    let issue = |script: &mut Script, issuer: &str| {
        let roll_out = patient(script, issuer);
        let preview = preview_targets(script, issuer);
        match script.apply(Change::RollOut(roll_out)) {
            Outcome::Issued(issued) => {
                assert_eq!(preview, Ok(()));
                Ok(issued.command)
            }
            Outcome::Refused(refusal) => {
                assert_eq!(preview, Err(refusal));
                Err(refusal)
            }
            other => panic!("unexpected outcome: {other:?}"),
        }
    };
    let refused = Err(Refusal::TooManyRollouts);
    let first = issue(&mut script, "u0").expect("it is the first");
    for user in 0..ROLLOUTS_LIMIT / ROLLOUTS_OF_ONE {
        let issuer = format!("u{user}");
        let more = ROLLOUTS_OF_ONE - usize::from(user == 0);
        (0..more).for_each(|_| _ = issue(&mut script, &issuer).expect("the limit is not reached"));
        assert_eq!(issue(&mut script, &issuer), refused, "{issuer}");
    }
    assert_eq!(issue(&mut script, "other"), refused);
    assert_eq!(script.control.commands().count(), ROLLOUTS_LIMIT);
    script.issue(CommandKind::Restart, Selector::All).expect("the limit is for rollouts only");
    script.control_rollout(first, crate::command::RolloutAction::Cancel);
    assert_eq!(issue(&mut script, "u1"), refused, "this issuer has unfinished rollouts");
    issue(&mut script, "other").expect("the limit is not reached any more");
    script.pass(3_600_000);
    issue(&mut script, "u1").expect("all earlier rollouts have ended");
}

#[test]
fn delivery_limit_refuses_a_command_and_evicts_no_other() {
    let mut script = Script::new();
    script.enroll();
    let finished =
        script.issue(CommandKind::Restart, Selector::Agents(vec![])).expect("an empty list is a command too");
    script.control.commands.pretend(DELIVERIES_LIMIT);
    let roll_out = patient(&script, "u0");
    let preview = script.control.preview_targets(&roll_out, &Permissions::of_the_cluster());
    assert_eq!(preview, Err(Refusal::TooManyDeliveries));
    assert_eq!(script.apply(Change::RollOut(roll_out)), Outcome::Refused(Refusal::TooManyDeliveries));
    assert!(script.control.command(finished.command).is_some());
}
