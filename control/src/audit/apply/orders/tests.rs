use super::*;
use crate::audit::{AuditChange, AuditRecord, AuditRetention};
use crate::base::{AgentId, CommandId, Millis, Selector};
use crate::cluster::{MaintainNodes, MaintenanceStep};
use crate::command::{ControlRollout, IssueCommand, RolloutAction};
use crate::log::Change;
use crate::testing::{Script, node};

fn cluster(level: FeatureLevel) -> Script {
    let mut script = Script::at_level(level).with_first_user();
    script.node(1);
    script
}

fn restart(script: &mut Script, user: &str, agent: AgentId) -> CommandId {
    let (selector, issuer) = (Selector::Agents(vec![agent]), user.parse().ok());
    let issue = IssueCommand::new(CommandKind::Restart, selector, issuer, Millis::from_secs(5));
    script.issue_command(issue).unwrap().command
}

/// Returns the records of ends, the oldest first.
fn ends(script: &Script) -> Vec<&AuditRecord> {
    script.control.audit_chain().after(0).filter(|record| record.action().starts_with("end_")).collect()
}

fn results(script: &Script) -> Vec<AuditResult> {
    ends(script).into_iter().map(AuditRecord::result).collect()
}

#[test]
fn end_of_a_command_is_recorded_once() {
    let mut script = cluster(FeatureLevel::NEWEST);
    let (agent, epoch) = script.connected(1);
    let command = restart(&mut script, "wazuh", agent);
    script.send(agent, epoch, command).unwrap();
    assert_eq!(results(&script), []);
    let epoch = script.opened(agent, 1);
    script.receipt(agent, epoch, None, crate::testing::STARTED).unwrap();
    let (other, _) = script.connected(1);
    restart(&mut script, "wazuh", other);
    script.keep_leases(20_000);
    assert_eq!(results(&script), [AuditResult::Done, AuditResult::Failed]);
}

#[test]
fn cancel_names_its_user_from_level_8_on() {
    for (level, expected) in [(FeatureLevel::V0_3, None), (FeatureLevel::NEWEST, Some("wazuh"))] {
        let mut script = cluster(level);
        let (agent, _) = script.connected(1);
        let command = restart(&mut script, "ops", agent);
        script.apply_by("wazuh", Change::ControlRollout(ControlRollout { command, action: RolloutAction::Cancel }));
        assert_eq!(script.control.command(command).unwrap().head.cancelled_by.as_ref().map(UserName::as_str), expected);
        let json: String = script.control.audit_log().iter().map(|record| record.to_json()).collect();
        assert_eq!([r#""order":"#, r#""cancelled_by":"wazuh""#].map(|it| json.contains(it)), [expected.is_some(); 2]);
    }
}

#[test]
fn ends_of_one_user_displace_none_of_another() {
    let mut script = cluster(FeatureLevel::NEWEST);
    script.apply(Change::Audit(AuditChange::Keep(AuditRetention { days: 90, mebibytes: 8 })));
    let (agent, _) = script.connected(1);
    for user in ["ops"].into_iter().chain(["busy"; 10_000]) {
        let command = restart(&mut script, user, agent);
        script.control_rollout(command, RolloutAction::Cancel);
    }
    let chain = script.control.audit_chain();
    assert!(chain.head().removed_early > 0, "{} bytes", chain.bytes());
    assert_eq!(ends(&script)[0].facts().unwrap().order.as_ref().unwrap().user, "ops".parse().ok());
    assert!(chain.after(0).all(|record| chain.at(record.index).any(|found| found == record)), "also beside gaps");
}

#[test]
fn ends_beyond_the_limit_of_a_step_are_recorded_later() {
    for (level, expected) in [(FeatureLevel::V0_7, ENDS_AT_ONCE), (FeatureLevel::NEWEST, ENDS_AT_ONCE + 1)] {
        let mut script = cluster(level);
        let agents: Vec<_> = (0..50).map(|_| script.connected(1).0).collect();
        agents.iter().cycle().take(ENDS_AT_ONCE + 1).for_each(|agent| _ = restart(&mut script, "busy", *agent));
        script.pass_unnoticed(6_000);
        script.apply(Change::CreateGroup("web".parse().unwrap()));
        script.control = script.control.restored();
        script.pass(1_000);
        script.pass(1_000);
        assert!(script.control.commands().all(|command| command.is_finished()) && !script.control.has_backlog());
        assert_eq!(ends(&script).len(), expected);
    }
}

#[test]
fn each_ordered_restart_of_a_node_gets_its_end() {
    let mut script = cluster(FeatureLevel::NEWEST);
    [2, 3].into_iter().for_each(|number| script.node(number));
    let step = |nodes: &[u64], step| {
        Change::MaintainNodes(MaintainNodes { nodes: nodes.iter().copied().map(node).collect(), step, manager: None })
    };
    script.restart_node(1); // nobody has ordered this one
    script.apply(step(&[1, 2, 3], MaintenanceStep::OrderRestarts));
    script.apply(step(&[1], MaintenanceStep::BeginRestart));
    script.restart_node(1);
    script.apply(step(&[2], MaintenanceStep::BeginRestart));
    script.apply(step(&[1, 2, 3], MaintenanceStep::CancelRestarts));
    assert_eq!(results(&script), [AuditResult::Done, AuditResult::Failed, AuditResult::Cancelled]);
}
