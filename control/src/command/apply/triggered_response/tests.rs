//! Tests of triggered responses: each is permitted once for each session, and worth nothing when it is late.

use super::*;
use crate::audit::AuditResult;
use crate::base::{AgentSet, Epoch, Millis, Shared, UserName};
use crate::command::{
    ActiveResponse, DirectDelivery, DirectResult, IssueCommand, IssuedUnderKey, Receipts, RollOut, RolloutAction,
    StopCause, TriggeredMessage,
};
use crate::enrollment::RemoveAgents;
use crate::log::{Change, Outcome};
use crate::session::{CloseCause, PollKind};
use crate::testing::{Script, node};

const LIFETIME: u64 = 30_000;

fn response(program: &str, agents: &[Option<AgentId>], format: Option<MessageFormat>) -> IssueCommand {
    let daemon = UserName::of_analysis_daemon(&"node-1".parse().expect("a node name"));
    let selector = match agents {
        [None, ..] => Selector::All,
        agents => Selector::Agents(agents.iter().flatten().copied().collect()),
    };
    let message = |agent: &Option<AgentId>| TriggeredMessage { agent: *agent, payload: b"#!-execd {}".to_vec() };
    let triggered = TriggeredResponse { format, messages: agents.iter().map(message).collect() };
    let command = program.parse().expect("a name");
    let program = ActiveResponse { command, arguments: Vec::new(), alert: None };
    IssueCommand {
        active_response: Some(Shared::new(program)),
        triggered: Some(Shared::new(triggered)),
        ..IssueCommand::new(CommandKind::ActiveResponse, selector, Some(daemon), Millis::new(LIFETIME))
    }
}

impl Script {
    fn trigger(&mut self, program: &str, agents: &[Option<AgentId>]) -> Result<IssuedUnderKey, Refusal> {
        match self.apply(Change::IssueCommand(response(program, agents, Some(MessageFormat::ExecdJson)))) {
            Outcome::IssuedUnderKey(issued) => Ok(issued),
            Outcome::Refused(refusal) => Err(refusal),
            other => panic!("unexpected outcome: {other:?}"),
        }
    }

    fn triggered(&mut self, agent: AgentId) -> CommandId {
        self.trigger("firewall-drop0", &[Some(agent)]).expect("the agent is registered").command
    }

    /// Returns the permits of the last change.
    fn permitted(&self) -> Vec<Dispatch> {
        let permit = |event: &Event| if let Event::ResponsePermitted(permit) = event { Some(*permit) } else { None };
        self.events.iter().filter_map(permit).collect()
    }

    fn receipt_for(&mut self, permit: Dispatch, evidence: Evidence) -> Result<(), Refusal> {
        let Dispatch { agent, epoch, command, attempt, .. } = permit;
        let receipt = Receipt { agent, epoch, command: Some(command), evidence, attempt: Some(attempt) };
        match self.apply(Change::Receipts(Receipts { receipts: vec![receipt] })) {
            Outcome::Agents(result) => result.refused.first().map_or(Ok(()), |refused| Err(refused.refusal)),
            other => panic!("unexpected outcome: {other:?}"),
        }
    }

    fn end_of(&self, command: CommandId, agent: AgentId) -> (Stage, Option<Reason>) {
        let delivery = self.delivery(command, agent);
        (delivery.stage, delivery.reason)
    }
}

fn connected() -> (Script, AgentId, Epoch) {
    connected_at(FeatureLevel::NEWEST)
}

fn connected_at(level: FeatureLevel) -> (Script, AgentId, Epoch) {
    let mut script = Script::at_level(level);
    script.node(1);
    script.node(2);
    let (agent, epoch) = script.connected(1);
    (script, agent, epoch)
}

#[test]
fn entry_of_a_triggered_response_is_its_send_permit() {
    let (mut script, agent, epoch) = connected();
    let command = script.triggered(agent);
    let [permit] = script.permitted()[..] else { panic!("one permit: {:?}", script.events) };
    assert_eq!((permit.agent, permit.epoch, permit.command, permit.attempt), (agent, epoch, command, 1));
    assert_eq!(script.control.responses_of(agent).collect::<Vec<_>>(), [permit]);
    assert_eq!(script.control.delivery_queue(agent), None, "other commands do not wait for it");
    let kept = |script: &Script| {
        let head = &script.control.command(command).expect("stored").head;
        head.triggered().expect("a triggered response").messages.len()
    };
    assert_eq!(kept(&script), 1);
    assert_eq!(script.receipt_for(permit, Evidence::Written), Ok(()));
    assert_eq!(script.end_of(command, agent), (Stage::Written, Some(Reason::NoReplyExpected)));
    assert_eq!((kept(&script), script.control.responses_of(agent).count()), (0, 0));
    assert_eq!(script.receipt_for(permit, Evidence::Unwritten), Err(Refusal::NoOpenDelivery));
}

#[test]
fn record_of_a_direct_delivery_permits_nothing() {
    let (mut script, agent, _) = connected();
    let at = Timestamp::from_millis(1);
    for (program, result, stage, sent_at) in [
        ("firewall-drop0", DirectResult::Written, Stage::Written, Some(at)),
        ("restart-wazuh0", DirectResult::Unproven, Stage::Unproven, Some(at)),
        ("firewall-drop0", DirectResult::Expired, Stage::Expired, None),
    ] {
        let issue = response(program, &[Some(agent)], Some(MessageFormat::ExecdJson));
        let record = Change::IssueCommand(IssueCommand { direct: Some(DirectDelivery { result, at }), ..issue });
        assert_eq!(record.needs(), FeatureLevel::V0_5);
        let Outcome::IssuedUnderKey(issued) = script.apply(record) else { panic!("the record is refused") };
        let delivery = script.delivery(issued.command, agent);
        assert_eq!((delivery.stage, delivery.sent_at), (stage, sent_at));
        assert_eq!((script.permitted(), script.control.delivery_queue(agent)), (vec![], None));
        assert_eq!(script.control.restored().command(issued.command), script.control.command(issued.command));
        script.opened(agent, 2);
        assert_eq!(script.permitted(), [], "the next session gets nothing either");
    }
}

#[test]
fn direct_delivery_to_a_removed_agent_is_recorded_as_done() {
    for (level, expected) in [(FeatureLevel::V0_5, AuditResult::Refused), (FeatureLevel::NEWEST, AuditResult::Done)] {
        let (mut script, agent, _) = connected_at(level);
        let agents = AgentSet::Only(vec![agent]);
        script.apply(Change::RemoveAgents(RemoveAgents {
            agents,
            statuses: None,
            older_than: Millis::new(0),
            idle: None,
        }));
        assert!(script.control.agents().get(agent).is_none());
        let direct = Some(DirectDelivery { result: DirectResult::Written, at: script.now });
        let issue = response("firewall-drop0", &[Some(agent)], Some(MessageFormat::ExecdJson));
        let outcome = script.apply(Change::IssueCommand(IssueCommand { direct, ..issue }));
        let facts = script.control.audit_log().pop().and_then(|record| record.facts()).expect("a record");
        assert_eq!(facts.result, expected);
        if let Outcome::IssuedUnderKey(issued) = outcome {
            assert_eq!(script.control.restored().command(issued.command).unwrap().count(Stage::Written), 1);
        }
    }
}

#[test]
fn triggered_response_does_not_wait_for_a_restart() {
    let (mut script, agent, epoch) = connected();
    let restart = script.restart(agent);
    script.send(agent, epoch, restart).expect("it is queued for this session");
    script.triggered(agent);
    assert_eq!(script.permitted().len(), 1);
}

#[test]
fn unwritten_response_is_permitted_in_the_next_session() {
    let (mut script, agent, _) = connected();
    let command = script.triggered(agent);
    let first = script.permitted()[0];
    assert_eq!(script.receipt_for(first, Evidence::Unwritten), Ok(()));
    assert_eq!(script.end_of(command, agent), (Stage::Queued, Some(Reason::Unwritten)));
    let epoch = script.opened(agent, 2);
    let [second] = script.permitted()[..] else { panic!("one permit: {:?}", script.events) };
    assert_eq!((second.epoch, second.attempt, second.node), (epoch, 2, node(2)));
    assert_eq!(script.receipt_for(first, Evidence::Written), Err(Refusal::NoOpenDelivery), "this permit was returned");
    assert_eq!(script.receipt_for(second, Evidence::Written), Ok(()));
}

#[test]
fn possibly_written_response_is_not_permitted_again() {
    let (mut script, agent, _) = connected();
    let command = script.triggered(agent);
    let first = script.permitted()[0];
    script.opened(agent, 2);
    assert_eq!(script.permitted(), []);
    // The former owner reports late that it wrote nothing, and the agent is connected elsewhere.
    assert_eq!(script.receipt_for(first, Evidence::Unwritten), Ok(()));
    assert_eq!(script.permitted().len(), 1);
    script.opened(agent, 1);
    script.keep_leases(LIFETIME);
    assert_eq!(script.end_of(command, agent), (Stage::Unproven, Some(Reason::NoEvidence)));
}

#[test]
fn offline_agent_gets_a_response_only_before_it_expires() {
    let (mut script, agent, epoch) = connected();
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
    let late = script.triggered(agent);
    assert_eq!((script.permitted(), script.end_of(late, agent).0), (vec![], Stage::Queued));
    script.keep_leases(LIFETIME);
    assert_eq!(script.end_of(late, agent), (Stage::Expired, Some(Reason::NotSentInTime)));
    let command = script.triggered(agent);
    script.keep_leases(LIFETIME - 1);
    script.opened(agent, 2);
    let permits = script.permitted();
    assert_eq!(permits.iter().map(|permit| permit.command).collect::<Vec<_>>(), [command]);
}

#[test]
fn triggered_response_reaches_all_compatible_active_agents() {
    let mut script = Script::new();
    script.node(1);
    let [new, old] = ["Wazuh v4.14.7", "Wazuh v4.1.5"].map(|version| script.connected_with(1, version).0);
    let (unversioned, _) = script.connected(1);
    let pending = script.enroll();
    script.opened(pending, 1);
    script.enroll();
    for (format, expected) in [
        (Some(MessageFormat::ExecdJson), vec![new, unversioned]),
        (Some(MessageFormat::ExecdText), vec![old]),
        (None, vec![new, old, unversioned]),
    ] {
        let outcome = script.apply(Change::IssueCommand(response("firewall-drop0", &[None], format)));
        assert!(matches!(&outcome, Outcome::IssuedUnderKey(issued) if issued.targets as usize == expected.len()));
        assert_eq!(script.permitted().iter().map(|permit| permit.agent).collect::<Vec<_>>(), expected, "{format:?}");
    }
}

/// Returns a script with an agent without a connection, which has sent a request.
fn polling() -> (Script, AgentId) {
    let mut script = Script::new();
    script.node(1);
    let agent = script.enroll();
    notify(&mut script, agent, 0);
    (script, agent)
}

/// Records a request that an agent without a connection sends after this time.
fn notify(script: &mut Script, agent: AgentId, after: u64) {
    script.keep_leases(after);
    script.poll(agent, PollKind::Notify).expect("it is new");
}

/// Returns the commands that nodes offer to an agent without a connection.
fn offered(script: &Script, agent: AgentId) -> Vec<CommandId> {
    script.control.offered_responses(agent).map(|(command, _)| command.head.id).collect()
}

#[test]
fn polling_agent_gets_a_triggered_response_in_several_polls() {
    let (mut script, agent) = polling();
    let restart = script.restart(agent);
    let epoch = script.agent(agent).epoch;
    script.send(agent, epoch, restart).expect("it waits");
    let command = script.triggered(agent);
    assert_eq!((script.permitted(), offered(&script, agent)), (vec![], vec![command]), "it does not wait");
    for (after, is_offered) in [(5_000, true), (9_000, true), (9_000, false)] {
        let (at, read_at) = (script.control.clock().plus(Millis::new(after)), script.control.index());
        assert_eq!(script.control.ends_offer(agent, at, read_at), !is_offered);
        notify(&mut script, agent, after);
        assert_eq!(offered(&script, agent).len(), usize::from(is_offered));
    }
    assert_eq!(script.end_of(command, agent), (Stage::Written, Some(Reason::NoReplyExpected)));
}

#[test]
fn polling_agent_gets_many_triggered_responses_in_batches() {
    let (mut script, agent) = polling();
    let message = TriggeredMessage { agent: Some(agent), payload: b"#!-execd {}".to_vec() };
    let mut issue = response("firewall-drop0", &[Some(agent)], Some(MessageFormat::ExecdJson));
    let messages = vec![message; OFFERED_AT_ONCE / 2 + 1];
    issue.triggered = Some(Shared::new(TriggeredResponse { format: Some(MessageFormat::ExecdJson), messages }));
    script.apply(Change::IssueCommand(issue));
    let commands: Vec<_> = (0..OFFERED_AT_ONCE).map(|_| script.triggered(agent)).collect();
    assert_eq!(offered(&script, agent).len(), OFFERED_AT_ONCE / 2);
    notify(&mut script, agent, OFFERED_FOR.get());
    assert_eq!(offered(&script, agent), commands[OFFERED_AT_ONCE / 2 - 1..]);
}

#[test]
fn polling_agent_gets_no_expired_triggered_response() {
    let (mut script, agent) = polling();
    let command = script.triggered(agent);
    script.keep_leases(LIFETIME);
    assert_eq!((offered(&script, agent), script.end_of(command, agent).0), (vec![], Stage::Unproven));

    script.poll(agent, PollKind::Shutdown).expect("it is new");
    let command = script.triggered(agent);
    assert_eq!((offered(&script, agent), script.end_of(command, agent).0), (vec![], Stage::Queued));
    notify(&mut script, agent, LIFETIME - 1);
    assert_eq!(offered(&script, agent), [command]);
}

#[test]
fn polling_agent_gets_only_programs_that_it_has() {
    let (mut script, agent) = polling();
    let (connected, _) = script.connected_with(1, "Wazuh v4.14.7");
    let refused = vec![RefusedAgent { agent, refusal: Refusal::RetiredResponse }];
    let issued = script.trigger("restart-wazuh0", &[Some(agent), Some(connected)]).expect("one can run it");
    assert_eq!((issued.targets, &issued.refused), (1, &refused));
    assert_eq!(script.trigger("kaspersky0", &[Some(agent)]), Err(Refusal::UnknownResponse));
    let other = response("syscheck", &[Some(agent)], None);
    assert_eq!(script.apply(Change::IssueCommand(other)), Outcome::Refused(Refusal::RetiredResponse));
    for (program, expected) in [("host-deny0", vec![agent, connected]), ("kaspersky0", vec![connected])] {
        let command = script.trigger(program, &[None]).expect("an agent is active").command;
        let deliveries = &script.control.command(command).expect("stored").deliveries;
        assert_eq!(deliveries.keys().copied().collect::<Vec<_>>(), expected, "{program}");
    }
}

#[test]
fn waiting_response_is_offered_after_an_upgrade_to_wazuh_5() {
    let (mut script, agent, epoch) = connected();
    let unwritten = script.triggered(agent);
    let permit = script.permitted()[0];
    script.close(agent, epoch, CloseCause::Shutdown).expect("the session is open");
    let [waits, impossible] = ["firewall-drop0", "kaspersky0"]
        .map(|program| script.trigger(program, &[Some(agent)]).expect("the agent is registered").command);
    notify(&mut script, agent, 1_000);
    assert_eq!(offered(&script, agent), [waits]);
    assert_eq!(script.end_of(impossible, agent).0, Stage::Failed);
    assert_eq!(script.receipt_for(permit, Evidence::Unwritten), Ok(()));
    assert_eq!(offered(&script, agent), [unwritten, waits]);
}

#[test]
fn unknown_agents_are_refused_individually() {
    let (mut script, agent, _) = connected();
    let unknown = AgentId::new(99);
    let issued = script.trigger("firewall-drop0", &[Some(unknown), Some(agent), Some(agent)]).expect("one is known");
    let refused = RefusedAgent { agent: unknown, refusal: Refusal::UnknownAgent };
    assert_eq!((issued.targets, issued.refused), (1, vec![refused]));
    assert_eq!(script.trigger("firewall-drop0", &[Some(AgentId::MANAGER)]), Err(Refusal::UnknownAgent));
    assert_eq!(Script::new().trigger("firewall-drop0", &[None]), Err(Refusal::NotActive));
}

#[test]
fn a_program_that_may_restart_the_agent_waits_in_its_queue() {
    let (mut script, agent, _) = connected();
    script.trigger("restart-wazuh0", &[Some(agent)]).expect("the agent is registered");
    assert_eq!((script.permitted(), script.offered().len()), (vec![], 1));
}

#[test]
fn removal_and_cancellation_end_unsent_responses() {
    let (mut script, agent, epoch) = connected();
    let sent = script.triggered(agent);
    script.close(agent, epoch, CloseCause::Silent).expect("the session is open");
    let waits = script.triggered(agent);
    script.control_rollout(waits, RolloutAction::Cancel);
    assert_eq!(script.end_of(waits, agent), (Stage::Cancelled, Some(Reason::Stopped(StopCause::Cancelled))));
    script.control_rollout(sent, RolloutAction::Cancel);
    assert_eq!(script.end_of(sent, agent).0, Stage::Sent, "its owner may have written it");
    let last = script.triggered(agent);
    script.remove(agent);
    for command in [sent, last] {
        assert_eq!(script.end_of(command, agent), (Stage::Cancelled, Some(Reason::AgentRemoved)));
    }
}

#[test]
fn triggered_responses_are_limited_and_evict_no_commands() {
    let (mut script, agent, _) = connected();
    let restart = script.restart(agent);
    script.remove(agent); // the restart has ended, so that it could be removed
    let (agent, _) = script.connected(1);
    for _ in 0..5_100 {
        script.triggered(agent);
        let permit = script.permitted()[0];
        script.receipt_for(permit, Evidence::Written).expect("it is permitted");
    }
    assert_eq!(script.control.commands().count(), 5_001);
    assert!(script.control.command(restart).is_some());
    let records = script.control.audit_log();
    let of_daemon = records.iter().filter(|record| record.user.as_str() == "analysis@node-1");
    let recorded = of_daemon.filter(|record| record.target.as_str() == "active_response firewall-drop0: 002");
    assert_eq!(recorded.count(), 5_100, "the audit log has space, so it keeps the records of removed commands");
}

#[test]
fn triggered_responses_require_their_feature_level() {
    let [triggered, mut plain] = [0, 1].map(|_| response("firewall-drop0", &[None], None));
    plain.triggered = None;
    let roll_out = RollOut { issue: triggered.clone(), plan: Script::new().plan() };
    assert_eq!(Change::RollOut(roll_out).needs(), FeatureLevel::WAZUH_COMPATIBILITY);
    assert_eq!(Change::IssueCommand(triggered).needs(), FeatureLevel::WAZUH_COMPATIBILITY);
    assert_eq!(Change::IssueCommand(plain).needs(), FeatureLevel::FIRST);
}

#[test]
fn malformed_triggered_response_is_refused() {
    let (mut script, agent, _) = connected();
    let whole = response("firewall-drop0", &[Some(agent)], None);
    for incomplete in [
        IssueCommand { active_response: None, ..whole.clone() },
        IssueCommand { kind: CommandKind::Restart, ..whole.clone() },
        IssueCommand { selector: Selector::Group("default".parse().expect("a group")), ..whole },
    ] {
        assert_eq!(script.apply(Change::IssueCommand(incomplete)), Outcome::Refused(Refusal::Incomplete));
    }
}

#[test]
fn the_messages_of_open_responses_have_a_limit_in_bytes() {
    let (mut script, agent, _) = connected();
    let mut issue = response("firewall-drop0", &[Some(agent)], Some(MessageFormat::ExecdJson));
    let large = TriggeredMessage { agent: Some(agent), payload: vec![0; 33 << 20] };
    issue.triggered = Some(Shared::new(TriggeredResponse { format: None, messages: vec![large] }));
    let Outcome::IssuedUnderKey(_) = script.apply(Change::IssueCommand(issue.clone())) else { panic!("it fits") };
    let [permit] = script.permitted()[..] else { panic!("one permit") };
    assert_eq!(
        script.apply(Change::IssueCommand(issue.clone())),
        Outcome::Refused(Refusal::TooManyDeliveries),
        "the first one is still open"
    );
    script.receipt_for(permit, Evidence::Written).expect("it was sent");
    assert!(matches!(script.apply(Change::IssueCommand(issue)), Outcome::IssuedUnderKey(_)));
}

#[test]
fn agent_above_its_share_loses_only_its_own_responses() {
    let (mut script, agent, _) = connected_at(FeatureLevel::V0_3);
    let (other, _) = script.connected(1);
    let mut large = response("firewall-drop0", &[Some(agent)], None);
    large.triggered.as_mut().unwrap().make_mut().messages[0].payload = vec![0; 16 << 20];
    script.apply(Change::IssueCommand(large));
    let [permit] = script.permitted()[..] else { panic!("one permit") };
    let both = [Some(agent), Some(other)];
    assert_eq!(script.trigger("firewall-drop0", &both).unwrap().targets, 2, "level 7 has no share");
    script.upgrade(FeatureLevel::NEWEST);
    let issued = script.trigger("firewall-drop0", &both).unwrap();
    assert_eq!(issued.refused, [RefusedAgent { agent, refusal: Refusal::TooManyDeliveries }]);
    let stored = script.control.command(issued.command).unwrap().head.triggered().cloned().unwrap();
    assert_eq!([agent, other].map(|id| stored.payloads_for(id).count()), [0, 1]);
    script.receipt_for(permit, Evidence::Written).expect("it was sent");
    assert_eq!(script.trigger("firewall-drop0", &both).unwrap().targets, 2);
}

#[test]
fn scans_of_users_leave_room_for_responses() {
    let mut script = Script::at_level(FeatureLevel::V0_3).with_first_user();
    let agent = script.enroll();
    let may_scan = |script: &mut Script, user: &str| {
        let scan = IssueCommand { issuer: user.parse().ok(), ..response("syscheck", &[Some(agent)], None) };
        script.apply(Change::IssueCommand(scan)) != Outcome::Refused(Refusal::TooManyDeliveries)
    };
    script.user("anna");
    script.user("boris");
    script.control.commands.pretend_responses("anna", 200_000);
    assert!(may_scan(&mut script, "anna"), "level 7 has no share");
    script.upgrade(FeatureLevel::NEWEST);
    assert!(!may_scan(&mut script, "anna") && may_scan(&mut script, "boris"));
    script.control.commands.pretend_responses("carla", 200_000);
    assert!(!may_scan(&mut script, "boris"));
    script.triggered(agent);
}
