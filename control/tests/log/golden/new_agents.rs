//! Parts of imports that require [`V0_3`](muster_control::FeatureLevel::V0_3).

use muster_control::{
    AgentId, AgentInfo, Change, IdempotencyKey, ImportAgents, ImportPart, ImportedAgent, RegisteredAddress, Shared,
    StageImport,
};

pub(super) const GOLDEN: &str = include_str!("new_agents.txt");

pub(super) fn changes() -> Vec<Change> {
    let agent = ImportedAgent {
        id: AgentId::new(7),
        name: "kiosk%07".parse().expect("a name"),
        key: "k7".parse().expect("a key"),
        address: RegisteredAddress::any(),
        groups: vec!["web".parse().expect("a group")],
        registered_at: None,
        past: None,
        info: AgentInfo::default(),
    };
    let batch =
        ImportAgents { through: agent.id, groups: vec![], agents: vec![agent], removed: vec![], skip_conflicts: false };
    let part = Shared::new(ImportPart::NewAgents(batch.into()));
    vec![Change::StageImport(StageImport { import: IdempotencyKey::of("moving"), number: 0, part })]
}
