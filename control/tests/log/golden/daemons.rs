//! Reports about the daemons of agents, which require [`FeatureLevel::V0_4`].

use muster_control::{
    AgentId, Change, CommandId, Daemon, DaemonReport, Daemons, Epoch, Evidence, FeatureLevel, Receipt, Receipts,
    Timestamp,
};

pub(super) const GOLDEN: &str = include_str!("daemons.txt");

pub(super) fn changes() -> Vec<Change> {
    let (agent, epoch, command) = (AgentId::new(7), Epoch::new(3), Some(CommandId::new(41)));
    let answered = Daemons::NONE.with(Daemon::Execd).with(Daemon::Logcollector);
    let reports = [
        (command, DaemonReport::Before(Daemons::ALL, None)),
        (command, DaemonReport::After { answered, asked_at: Timestamp::from_millis(1_000), collector: None }),
        (None, DaemonReport::Collector { is_stopped: true }),
    ];
    let changes = reports.map(|(command, report)| {
        let receipt = Receipt { agent, epoch, command, evidence: Evidence::Daemons(report), attempt: None };
        Change::Receipts(Receipts { receipts: vec![receipt] })
    });
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_4));
    changes.into()
}
