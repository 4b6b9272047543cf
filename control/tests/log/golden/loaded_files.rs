//! Reports about the log collector's process and the profile of an agent, which require [`FeatureLevel::V0_5`].

use muster_control::{
    AgentId, AgentInfo, Change, CollectorProcess, CommandId, DaemonReport, Daemons, Epoch, Evidence, FeatureLevel,
    LivenessUpdate, Receipt, Receipts, RecordLiveness, ShortText, Timestamp,
};

pub(super) const GOLDEN: &str = include_str!("loaded_files.txt");

pub(super) fn changes() -> Vec<Change> {
    let (agent, epoch, command) = (AgentId::new(7), Epoch::new(3), Some(CommandId::new(41)));
    let receipts = |reports: &[DaemonReport]| {
        let receipt =
            |report: &_| Receipt { agent, epoch, command, evidence: Evidence::Daemons(*report), attempt: None };
        Change::Receipts(Receipts { receipts: reports.iter().map(receipt).collect() })
    };
    let before = [CollectorProcess::Unknown, CollectorProcess::Stopped, CollectorProcess::WithoutStatistics];
    let collector = Some(CollectorProcess::Started(20_261_231_183_000));
    let info = Some(AgentInfo { profile: Some(ShortText::truncated("debian")), ..AgentInfo::default() });
    let update = LivenessUpdate { agent, epoch, keepalive_at: None, info, withholds: None };
    let changes = [
        receipts(&before.map(|process| DaemonReport::Before(Daemons::ALL, Some(process)))),
        receipts(&[DaemonReport::After { answered: Daemons::ALL, asked_at: Timestamp::from_millis(1_000), collector }]),
        Change::RecordLiveness(RecordLiveness { updates: vec![update], refused: None }),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_5));
    changes.into()
}
