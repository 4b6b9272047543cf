//! Changes of sessions and deliveries that require [`FeatureLevel::WAZUH_COMPATIBILITY`].

use muster_control::{
    AgentId, AgentInfo, Change, CommandId, Epoch, Evidence, FeatureLevel, LivenessUpdate, MarkSent, MessageCounter,
    ProcessNumbers, ProcessState, Receipt, Receipts, RecordLiveness, RefusedFiles, RefusedStartup, Send, Shared,
    ShortText, StatusCode,
};

pub(super) const GOLDEN: &str = include_str!("sessions.txt");

/// Returns one change for each new field.
pub(super) fn changes() -> Vec<Change> {
    let (agent, epoch, command) = (AgentId::new(7), Epoch::new(3), CommandId::new(41));
    let number = MessageCounter::new;
    let numbers = ProcessNumbers { first: number(170_010_001), reply: number(170_010_050) };
    let evidence = Evidence::State(ProcessState { has_sent_keepalive: true, numbers: Some(numbers) });
    let receipt = Receipt { agent, epoch, command: Some(command), evidence, attempt: None };
    let send = Send { agent, epoch, command, attempt: Some(2), heard: Some(number(170_010_042)), probe: None };
    let conflict_address = Some(ShortText::truncated("10.0.0.9:40000"));
    let refused = Some(vec![RefusedStartup { agent, code: StatusCode::None, conflict_address }]);
    let label = |text: &str| ShortText::truncated(text);
    let refused_files = Some(Shared::new(RefusedFiles { checksum: label("00ff"), part: label("localfile") }));
    let info = Some(AgentInfo { refused_files, ..AgentInfo::default() });
    let liveness = LivenessUpdate { agent, epoch, keepalive_at: None, info, withholds: None };
    let changes = vec![
        Change::MarkSent(MarkSent { sends: vec![send] }),
        Change::Receipts(Receipts { receipts: vec![receipt] }),
        Change::RecordLiveness(RecordLiveness { updates: Vec::new(), refused }),
        Change::RecordLiveness(RecordLiveness { updates: vec![liveness], refused: None }),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::WAZUH_COMPATIBILITY));
    changes
}
