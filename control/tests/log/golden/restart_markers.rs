//! The markers before a restart and the count of received messages, which require [`FeatureLevel::V0_8`].

use muster_control::{
    AgentId, Change, CommandId, Epoch, Evidence, FeatureLevel, LogIndex, MarkSent, MessageCounter, Probe, Receipt,
    Receipts, ReceivedMessages, Send, StateReply,
};

pub(super) const GOLDEN: &str = include_str!("restart_markers.txt");

pub(super) fn changes() -> Vec<Change> {
    let (agent, epoch, command) = (AgentId::new(7), Epoch::new(3), CommandId::new(41));
    let reply =
        StateReply { asked_at: LogIndex::new(43), number: MessageCounter::new(104), process: None, received: None };
    let probe = Some(Probe::Answered(reply, Some(2)));
    let received = Some(ReceivedMessages { startup: MessageCounter::new(102), count: 2 });
    let evidence = Evidence::StateReplied(StateReply { received, ..reply });
    let changes = vec![
        Change::MarkSent(MarkSent {
            sends: vec![Send { agent, epoch, command, attempt: Some(1), heard: None, probe }],
        }),
        Change::Receipts(Receipts { receipts: vec![Receipt { agent, epoch, command: None, evidence, attempt: None }] }),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_8));
    changes
}
