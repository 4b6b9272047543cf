use super::*;
use crate::stats::ProcessStart;

/// Returns a restart that was issued after 10 s and ended after 20 s.
fn restart(command: u64, stage: &str, shares: Option<u64>, attempts: u32) -> Restart {
    let (issued, ended, reason) = (Duration::from_secs(10), Duration::from_secs(20), Some("some".to_owned()));
    Restart { command, stage: stage.into(), reason, shares, attempts, fell_back: false, issued, ended }
}

/// Returns the record of an agent. Each start has its time in seconds, and whether a command caused it.
fn record(accepted: &[u64], starts: &[(u64, bool)]) -> AgentRecord {
    let start = |&(at, is_commanded)| ProcessStart { at: Duration::from_secs(at), is_commanded };
    let accepted = accepted.iter().map(|command| format!("d{command:x}-1-0abc")).collect();
    AgentRecord { accepted, by_execd: 0, starts: starts.iter().map(start).collect() }
}

fn flaws(record: &AgentRecord, restarts: &[Restart]) -> Vec<Flaw> {
    check_restarts(record, restarts).into_iter().map(|(flaw, _)| flaw).collect()
}

fn after(accepted: &[u64], restarts: &[Restart]) -> Vec<Flaw> {
    flaws(&record(accepted, &[(15, true)]), restarts)
}

#[test]
fn one_restart_per_send_has_no_flaw() {
    assert_eq!(after(&[26], &[restart(26, "confirmed", None, 2), restart(27, "confirmed", Some(26), 0)]), []);
    assert_eq!(after(&[5], &[restart(5, "unproven", None, 1)]), []);
}

#[test]
fn duplicate_and_misdirected_sends_are_found() {
    assert_eq!(after(&[5, 5], &[restart(5, "confirmed", None, 1)]), [Flaw::Doubled]);
    assert_eq!(after(&[5], &[restart(5, "expired", None, 0)]), [Flaw::Unrequested, Flaw::NotExecuted]);
    assert_eq!(after(&[5, 6], &[restart(5, "unproven", None, 1)]), [Flaw::Unrequested]);
    let shared = [restart(5, "confirmed", None, 1), restart(6, "confirmed", Some(5), 0)];
    assert_eq!(after(&[5, 6], &shared), [Flaw::Unrequested]);
}

#[test]
fn an_active_response_counts_for_its_fallback() {
    let fallback = [Restart { fell_back: true, ..restart(5, "confirmed", None, 2) }];
    let with_response = |accepted| AgentRecord { by_execd: 1, ..record(accepted, &[(15, true)]) };
    assert_eq!(flaws(&with_response(&[]), &fallback), []);
    assert_eq!(flaws(&with_response(&[5]), &fallback), [Flaw::Doubled]);
    assert_eq!(flaws(&with_response(&[5]), &[restart(5, "confirmed", None, 1)]), [Flaw::Unrequested]);
}

#[test]
fn false_confirmations_are_found() {
    let is_false = |accepted: &[u64], starts: &[(u64, bool)]| {
        flaws(&record(accepted, starts), &[restart(5, "confirmed", None, 1)]) == [Flaw::FalselyConfirmed]
    };
    assert!(!is_false(&[5], &[(15, true)]));
    assert!(!is_false(&[], &[(15, false)]), "the agent restarted by itself after the command");
    assert!(is_false(&[5], &[]));
    assert!(is_false(&[], &[(15, true)]), "the restart belongs to another command");
    assert!(is_false(&[5], &[(9, false), (25, true)]), "the process is older than the command");
}

#[test]
fn lost_and_open_restarts_are_found() {
    assert_eq!(after(&[], &[restart(5, "unproven", None, 1)]), [Flaw::Lost]);
    assert_eq!(after(&[], &[restart(5, "expired", None, 0)]), [Flaw::NotExecuted]);
    assert_eq!(after(&[5], &[restart(5, "acknowledged", None, 1)]), [Flaw::Open]);
    let differing = [restart(5, "unproven", None, 1), restart(6, "confirmed", Some(5), 0)];
    assert_eq!(after(&[5], &differing), [Flaw::Inconsistent]);
}

#[test]
fn wrong_owner_or_status_is_found() {
    let wrong = |node: Option<&str>, status: &str, owner: &str| {
        let listed = [("001".to_owned(), Listed { status: status.to_owned(), node: owner.to_owned() })];
        misreported(&[("001".to_owned(), node.map(str::to_owned))].into(), &listed.into())
    };
    assert!(wrong(Some("a"), "active", "a").is_empty() && wrong(None, "active", "b").is_empty());
    assert_eq!(wrong(Some("a"), "active", "b"), ["agent 001 is connected to a, but listed as active on b"]);
    assert_eq!(wrong(None, "pending", "b").len(), 1);
    assert_eq!(misreported(&[("001".to_owned(), None)].into(), &BTreeMap::new()), ["agent 001 is missing"]);
}

fn request(accepted: Option<bool>) -> RestartRequest {
    let agents = vec!["001".to_owned()];
    let accepted = accepted.map(|is_accepted| if is_accepted { agents.clone() } else { Vec::new() });
    RestartRequest { agents, accepted, command: Some(5), ..RestartRequest::default() }
}

fn step(is_planned: bool, sent: u64, counted: Result<Tally, String>, is_exact: bool) -> EventStep {
    EventStep::new("step".to_owned(), is_planned, Tally::of_lines(sent), counted, is_exact)
}

/// Returns the verdict of a good run after a change.
fn verdict(change: impl FnOnce(&mut Observed)) -> Verdict {
    let outage = Outage {
        service: Service::Writes,
        address: None,
        node: None,
        seconds: 2.0,
        limit_seconds: 30.0,
        resumed: true,
    };
    let delivered = (record(&[5], &[(15, true)]), vec![restart(5, "confirmed", None, 1)]);
    let mut observed = Observed {
        responses: Responses { statuses: [(200, 9), (429, 1), (503, 1)].into(), ..Responses::default() },
        enrolled: vec!["001".to_owned()],
        requests: vec![request(Some(true))],
        deliveries: Some([("001".to_owned(), delivered)].into()),
        moves: 3,
        owner_changes: 2,
        faults: vec![Fault {
            node: "a".to_owned(),
            kind: "drain".to_owned(),
            outages: vec![outage],
            restarted_agents: 1,
        }],
        event_steps: vec![step(true, ENOUGH_EVENTS, Ok(Tally::of_lines(ENOUGH_EVENTS)), true)],
        ..Observed::default()
    };
    change(&mut observed);
    checks(&observed).iter().map(|check| check.verdict).max().unwrap()
}

fn deliveries(observed: &mut Observed) -> &mut Vec<Restart> {
    &mut observed.deliveries.as_mut().unwrap().get_mut("001").unwrap().1
}

#[test]
fn a_run_without_evidence_does_not_pass() {
    assert_eq!(verdict(|_| ()), Verdict::Pass);
    let changes: [fn(&mut Observed); 8] = [
        |it| it.event_steps[0].used_node = Some(false),
        |it| it.event_steps[0].sent -= 1,
        |it| it.faults.clear(),
        |it| it.owner_changes = 0,
        |it| it.requests = vec![request(None)],
        |it| deliveries(it)[0].stage = Stage::Sent,
        |it| it.stopped = Some("interrupted".to_owned()),
        |it| it.left_behind = Some("no response".to_owned()),
    ];
    assert_eq!(changes.map(verdict), [Verdict::Inconclusive; 8]);
}

#[test]
fn each_finding_fails_the_run() {
    let changes: [fn(&mut Observed); 10] = [
        |it| it.requests.extend([Some(false); 2].map(request)),
        |it| it.faults[0].restarted_agents = 0,
        |it| it.responses.server_errors.push("PUT /agents/restart".to_owned()),
        |it| it.missing.push("a group".to_owned()),
        |it| it.misreported.push("an agent".to_owned()),
        |it| it.ended_sessions.push("an agent".to_owned()),
        |it| it.requests[0].command = Some(6),
        |it| it.faults[0].outages[0].seconds = 30.1,
        |it| it.faults[0].outages[0].resumed = false,
        |it| (it.stopped, it.obstacles) = (Some("no fault".to_owned()), vec!["a port".to_owned()]),
    ];
    assert_eq!(changes.map(verdict), [Verdict::Fail; 10]);
}

#[test]
fn lost_event_fails_only_a_planned_step() {
    let judged = |is_planned, counted, is_exact| {
        let step = step(is_planned, 100, counted, is_exact);
        (step.to_string(), verdict(|observed| observed.event_steps.push(step)))
    };
    let (lines, swapped) = (|count| Ok(Tally::of_lines(count)), Ok(Tally { events: 100, numbers: Some(5_049) }));
    for (actual, text, verdict) in [
        (judged(true, lines(100), false), "0 of 100 events lost", Verdict::Pass),
        (judged(true, lines(99), true), "1 of 100 events lost", Verdict::Fail),
        (judged(true, lines(101), true), "0 of 100 events lost, 1 duplicated", Verdict::Fail),
        (judged(true, swapped, true), "1 of 100 events lost, 1 duplicated", Verdict::Fail),
        (judged(true, lines(99), false), "at most 1 of 100 events lost", Verdict::Inconclusive),
        (judged(false, lines(60), false), "at most 40 of 100 events lost", Verdict::Pass),
        (judged(false, Err("why".to_owned()), false), "100 events were not counted: why", Verdict::Inconclusive),
    ] {
        assert_eq!(actual, (format!("step: {text}"), verdict));
    }
}

#[test]
fn a_restart_that_wazuh_refuses_is_not_lost() {
    let with_received = |count| {
        verdict(|observed| {
            observed.requests = [Some(true), Some(false), None].map(request).into();
            (observed.deliveries, observed.received) = (None, Some([("001".to_owned(), count)].into()));
        })
    };
    assert_eq!([0, 1, 2, 3].map(with_received), [Verdict::Fail, Verdict::Pass, Verdict::Pass, Verdict::Fail]);
}
