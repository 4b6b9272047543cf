//! Downloads of upgrade packages, which require [`FeatureLevel::V0_3`].

use muster_control::{AgentId, Change, CommandId, Epoch, Evidence, FeatureLevel, Receipt, Receipts};

pub(super) const GOLDEN: &str = include_str!("package_downloads.txt");

pub(super) fn changes() -> Vec<Change> {
    let (agent, epoch, command) = (AgentId::new(7), Epoch::new(3), Some(CommandId::new(41)));
    let receipt = Receipt { agent, epoch, command, evidence: Evidence::Downloaded, attempt: Some(1) };
    let change = Change::Receipts(Receipts { receipts: vec![receipt] });
    assert_eq!(change.needs(), FeatureLevel::V0_3);
    vec![change]
}
