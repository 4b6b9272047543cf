//! Changes with the probes and the evidence of restarts.

use muster_control::{
    AgentId, Change, CommandId, Epoch, Evidence, FeatureLevel, LogIndex, MarkSent, MessageCounter, Probe, ProcessAge,
    Receipt, Receipts, Send, StateReply,
};

pub(super) const GOLDEN: &str = include_str!("restart_proofs.txt");

pub(super) fn changes() -> Vec<Change> {
    let (agent, epoch, command, number) =
        (AgentId::new(7), Epoch::new(3), CommandId::new(41), MessageCounter::new(170_010_042));
    let process = ProcessAge {
        messages_sent: 12,
        has_sent_keepalive: true,
        first_number: Some(MessageCounter::new(170_010_030)),
    };
    let reply = StateReply { asked_at: LogIndex::new(43), number, process: Some(process), received: None };
    let send = |probe| Send { agent, epoch, command, attempt: Some(1), heard: Some(number), probe: Some(probe) };
    let receipt = |evidence| Receipt { agent, epoch, command: None, evidence, attempt: None };
    let changes = vec![
        Change::MarkSent(MarkSent { sends: [Probe::Answered(reply, None), Probe::Unanswered].map(send).into() }),
        Change::Receipts(Receipts {
            receipts: [Evidence::ProcessStarted(number), Evidence::StateReplied(reply)].map(receipt).into(),
        }),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_7));
    changes
}
