//! Changes with names of agents and files that require [`FeatureLevel::LIMITS_AND_AUDIT`].

use muster_control::{
    AgentId, AgentInfo, AgentName, Change, EnrollAgent, EnrollAgents, FeatureLevel, FileContent, FilePath, GroupName,
    IdempotencyKey, ImportAgents, ImportPart, ImportedAgent, PutGroupFile, RegisteredAddress, RemoveGroupFile,
    RenameAgent, Shared, StageImport,
};

pub(super) const GOLDEN: &str = include_str!("extended_names.txt");

pub(super) fn changes() -> Vec<Change> {
    with_names("kiosk%07", "own rules/política (1).yml")
}

fn with_names(name: &str, path: &str) -> Vec<Change> {
    let (name, path): (AgentName, FilePath) = (name.parse().expect("a name"), path.parse().expect("a path"));
    let (id, group) = (AgentId::new(7), GroupName::default_group());
    let enroll = EnrollAgent::new(name.clone(), "k7".parse().expect("a key"));
    let agent = ImportedAgent {
        id,
        name: name.clone(),
        key: enroll.key.clone(),
        address: RegisteredAddress::any(),
        groups: vec![],
        registered_at: None,
        past: None,
        info: AgentInfo::default(),
    };
    let import =
        ImportAgents { through: id, groups: vec![], agents: vec![agent], removed: vec![], skip_conflicts: false };
    let put =
        PutGroupFile { group: group.clone(), path: path.clone(), content: FileContent::new(&b"x"[..]), keep: false };
    let stage = |part| {
        Change::StageImport(StageImport { import: IdempotencyKey::of("moving"), number: 0, part: Shared::new(part) })
    };
    vec![
        Change::EnrollAgent(enroll.clone()),
        Change::EnrollAgents(EnrollAgents { enrollments: vec![enroll] }),
        Change::RenameAgent(RenameAgent { agent: id, name }),
        Change::ImportAgents(import.clone()),
        stage(ImportPart::Agents(import)),
        Change::PutGroupFile(put.clone()),
        stage(ImportPart::File(put)),
        Change::RemoveGroupFile(RemoveGroupFile { group, path }),
    ]
}

#[test]
fn new_names_wait_until_all_nodes_decode_them() {
    for (new, plain) in changes().into_iter().zip(with_names("kiosk-07", "rules/local+1.yml")) {
        assert!(plain.needs() < FeatureLevel::LIMITS_AND_AUDIT, "{plain:?}");
        assert_eq!(new.needs(), FeatureLevel::LIMITS_AND_AUDIT, "{new:?}");
        assert_eq!(new.with_idempotency_key(IdempotencyKey::of("again"), 0).needs(), FeatureLevel::LIMITS_AND_AUDIT);
    }
}
