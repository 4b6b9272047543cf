use std::ops::RangeInclusive;

use proptest::prelude::*;

use super::*;
use crate::agent::AgentInfo;
use crate::base::{
    AgentId, CommitImport, FeatureLevel, GroupName, IdempotencyKey, QuotaRefusal, RegisteredAddress, ShortText,
};
use crate::enrollment::RenameAgent;
use crate::import::{ImportAgents, ImportPart, ImportedAgent, StageImport};
use crate::log::{Change, Outcome};
use crate::snapshot::{RecordDecoder, Restore};
use crate::testing::Script;

fn web() -> GroupName {
    "web".parse().unwrap()
}

fn agent(id: u32, name: &str) -> ImportedAgent {
    let text = |text: &str| Some(ShortText::truncated(text));
    ImportedAgent {
        id: AgentId::new(id),
        name: name.parse().unwrap(),
        key: format!("{id:064x}").parse().unwrap(),
        address: RegisteredAddress::any(),
        groups: vec![web()],
        registered_at: None,
        past: None,
        info: AgentInfo {
            version: text(&format!("Wazuh v4.14.{}", id % 2)),
            uname: text(name),
            ..AgentInfo::default()
        },
    }
}

fn moved(ids: RangeInclusive<u32>) -> Vec<ImportedAgent> {
    ids.map(|id| agent(id, &format!("moved-{id}"))).collect()
}

fn batch(agents: Vec<ImportedAgent>) -> ImportAgents {
    ImportAgents { through: AgentId::MANAGER, groups: vec![web()], agents, removed: Vec::new(), skip_conflicts: false }
}

fn stage_in(import: &str, number: u32, part: ImportPart) -> Change {
    Change::StageImport(StageImport { import: IdempotencyKey::of(import), number, part: Shared::new(part) })
}

fn new(agents: Vec<ImportedAgent>) -> ImportPart {
    ImportPart::NewAgents(batch(agents).into())
}

fn stage(script: &mut Script, number: u32, agents: Vec<ImportedAgent>) -> Outcome {
    script.apply(stage_in("moving", number, new(agents)))
}

fn commit(script: &mut Script, parts: u32) -> Imported {
    match script.apply(Change::CommitImport(CommitImport { import: IdempotencyKey::of("moving"), parts })) {
        Outcome::Imported(imported) => imported,
        other => panic!("expected a result of an import, got {other:?}"),
    }
}

fn register(script: &mut Script, agent: ImportedAgent) {
    script.apply(Change::ImportAgents(batch(vec![agent])));
}

fn rename(script: &mut Script, id: u32, name: &str) {
    script.apply(Change::RenameAgent(RenameAgent { agent: AgentId::new(id), name: name.parse().unwrap() }));
}

fn restored(script: &Script) -> Script {
    let (mut decoder, mut restore, mut copy) = (RecordDecoder::default(), Restore::new(), script.clone());
    let decoded = script.control.records().map(|record| decoder.decode(&record.to_bytes()));
    decoded.for_each(|record| restore.push(record.unwrap()).unwrap());
    copy.control = decoder.finish(restore).unwrap();
    copy
}

fn bytes(script: &Script) -> Vec<Vec<u8>> {
    script.control.records().map(|record| record.to_bytes()).collect()
}

/// Returns the ids in order of the names.
fn by_name(script: &Script) -> Vec<u32> {
    script.control.agents().by_name(..).map(|agent| agent.id.get()).collect()
}

#[test]
fn profiles_keep_all_data_of_the_agents() {
    let part = NewAgents::from(batch(moved(1..=9).into_iter().rev().collect()));
    assert_eq!(part.agents().collect::<Result<Vec<_>, _>>(), Ok(moved(1..=9)));
    assert!(ImportPart::NewAgents(part).bytes() < ImportPart::Agents(batch(moved(1..=9))).bytes());
    assert_eq!(stage_in("moving", 0, new(vec![agent(1, "kiosk%07")])).needs(), FeatureLevel::V0_3);
}

#[test]
fn new_agents_become_visible_with_the_commit() {
    let mut script = Script::initialized();
    let without_groups = ImportAgents { groups: Vec::new(), ..batch(moved(5..=6)) };
    assert_eq!(script.apply(stage_in("moving", 1, ImportPart::NewAgents(without_groups.into()))), Outcome::Done);
    for agents in [moved(1..=4), moved(2..=3)] {
        assert_eq!(stage(&mut script, 0, agents), Outcome::Done);
    }
    assert!(script.control.agents().is_empty() && script.control.group(&web()).is_none());
    assert_eq!(commit(&mut script, 2), Imported::default());
    assert_eq!((by_name(&script), script.control.agents().group_len(&web())), (vec![2, 3, 5, 6], 4));
    let free: Vec<_> = script.control.free_ids.ranges().map(|(first, last)| (first.get(), last.get())).collect();
    assert_eq!((free, script.enroll().get()), (vec![(1, 1), (4, 4)], 7));
    assert!(script.control.group(&web()).is_some() && script.control.staging.iter().next().is_none());
}

#[test]
fn part_with_a_duplicate_is_refused() {
    let mut script = Script::initialized();
    let at_address = |agent| ImportedAgent { address: "10.0.0.1".parse().unwrap(), ..agent };
    stage(&mut script, 0, vec![at_address(agent(1, "first"))]);
    let first = AgentId::new(1);
    for (duplicate, refusal) in [
        (agent(1, "other"), Refusal::IdTaken),
        (agent(3, "first"), Refusal::DuplicateName(first)),
        (at_address(agent(3, "other")), Refusal::DuplicateAddress(first)),
    ] {
        assert_eq!(stage(&mut script, 1, vec![agent(2, "second"), duplicate]), Outcome::Refused(refusal));
    }
    assert_eq!((commit(&mut script, 1), by_name(&script)), (Imported::default(), vec![1]));
}

#[test]
fn writes_during_an_import_survive_its_commit() {
    let mut script = Script::initialized();
    [(20, "aa"), (21, "bb"), (22, "cc")].into_iter().for_each(|(id, name)| register(&mut script, agent(id, name)));
    stage(&mut script, 0, moved(1..=9));
    rename(&mut script, 21, "zz");
    rename(&mut script, 20, "bb");
    script.remove(AgentId::new(22));
    assert_eq!(commit(&mut script, 1), Imported::default());
    assert_eq!(by_name(&script), [20, 1, 2, 3, 4, 5, 6, 7, 8, 9, 21]);
}

#[test]
fn journal_of_the_commit_has_exactly_the_imported_agents() {
    let mut script = Script::initialized();
    [(20, "aa"), (21, "bb")].into_iter().for_each(|(id, name)| register(&mut script, agent(id, name)));
    stage(&mut script, 0, moved(1..=18));
    script.apply(stage_in("moving", 1, ImportPart::Agents(batch(moved(19..=19)))));
    rename(&mut script, 20, "zz");
    script.remove(AgentId::new(21));
    for script in [&mut restored(&script), &mut script] {
        script.control.agents.open_journal();
        assert_eq!(commit(script, 2), Imported::default());
        let written = script.control.agents.close_journal();
        assert!(written.iter().all(|agent| agent.before.is_none()));
        let ids: Vec<u32> = written.into_iter().filter_map(|agent| agent.after).map(|agent| agent.id.get()).collect();
        assert_eq!(ids, (1..=19).collect::<Vec<u32>>());
    }
}

#[test]
fn conflict_after_the_staging_stops_the_commit() {
    let mut script = Script::initialized();
    stage(&mut script, 0, moved(1..=2));
    stage(&mut script, 1, [moved(3..=5), vec![agent(6, "node-1")]].concat());
    script.node(1);
    register(&mut script, agent(3, "other"));
    register(&mut script, agent(4, "gone"));
    script.remove(AgentId::new(4));
    register(&mut script, agent(30, "moved-5"));
    let refusals = [Refusal::IdTaken, Refusal::IdUsedUp, Refusal::DuplicateName(AgentId::new(30)), Refusal::NameOfNode];
    let agents = (3..).zip(refusals).map(|(id, refusal)| RefusedAgent { agent: AgentId::new(id), refusal }).collect();
    let stopped = Imported { stopped_by: Some(1), agents, ..Imported::default() };
    for script in [&mut restored(&script), &mut script] {
        assert_eq!(commit(script, 2), stopped);
        assert_eq!((by_name(script), script.control.staging.iter().count()), (vec![30, 3], 0));
    }
}

#[test]
fn restored_draft_has_all_names() {
    // The index is built again if most of its names are new.
    for (last, expected) in [(1, vec![20, 1, 21]), (3, vec![20, 1, 2, 3, 21])] {
        let mut script = Script::initialized();
        [(20, "aa"), (21, "zz")].into_iter().for_each(|(id, name)| register(&mut script, agent(id, name)));
        stage(&mut script, 0, moved(1..=last));
        let mut script = restored(&script);
        assert_eq!((commit(&mut script, 1), by_name(&script)), (Imported::default(), expected));
    }
}

#[test]
fn abandoned_drafts_are_limited_and_expire() {
    let mut script = Script::initialized();
    script.user_with("mover", &[("allow", &["agent:import"], &["*:*:*"])]);
    let begin = |number: u32| stage_in(&number.to_string(), 0, new(moved(1..=1)));
    (0..4).for_each(|number| assert_eq!(script.apply_by("mover", begin(number)), Outcome::Done));
    assert_eq!(script.apply_by("mover", begin(4)), Outcome::Refused(Refusal::Quota(QuotaRefusal::StagedParts)));
    assert_eq!(script.apply_by("mover", begin(3)), Outcome::Done);
    (4..16).for_each(|number| assert_eq!(script.apply(begin(number)), Outcome::Done));
    for script in [&mut restored(&script), &mut script] {
        assert_eq!(script.apply(begin(16)), Outcome::Refused(Refusal::StagingFull));
        script.pass(600_000);
        assert_eq!(script.apply(begin(16)), Outcome::Done);
    }
}

/// Returns one of a few agents, some of which have the same id, name or address.
fn rival((id, name, address): (u32, u32, u32)) -> ImportedAgent {
    let address = if address < 4 { format!("10.0.0.{address}") } else { "any".to_owned() };
    ImportedAgent { address: address.parse().unwrap(), ..agent(id, &format!("moved-{name}")) }
}

proptest! {
    #![proptest_config(crate::testing::fixed_cases(48))]

    /// Each step is a write of the cluster, then a part. One replica restores its state before each part.
    #[test]
    #[ignore = "slow"]
    fn draft_gives_the_result_of_plain_parts_on_all_replicas(
        steps in prop::collection::vec((0..5, (1..30_u32, 1..30_u32, 0..20_u32)), 1..12),
    ) {
        let (mut drafted, mut restarted, mut plain) = (Script::initialized(), Script::initialized(), Script::initialized());
        let mut parts = 0;
        for (write, (id, name, address)) in steps {
            for script in [&mut drafted, &mut restarted, &mut plain] {
                let first = script.control.agents().iter().next().map(|agent| agent.id);
                match (write, first) {
                    (0, _) => register(script, rival((id, name, address))),
                    (1, _) => register(script, rival((id + 30, name, address))),
                    (2, Some(first)) => rename(script, first.get(), &format!("moved-{}", name / 2)),
                    (3, Some(first)) => script.remove(first),
                    _ => {}
                }
            }
            restarted = restored(&restarted);
            let agents = vec![rival((id, name, address))];
            let outcome = stage(&mut drafted, parts, agents.clone());
            prop_assert_eq!(&stage(&mut restarted, parts, agents.clone()), &outcome);
            if outcome == Outcome::Done {
                plain.apply(stage_in("moving", parts, ImportPart::Agents(batch(agents))));
                parts += 1;
            }
            prop_assert_eq!(bytes(&drafted), bytes(&restarted));
        }
        let expected = commit(&mut plain, parts);
        for script in [&mut drafted, &mut restarted] {
            prop_assert_eq!(&commit(script, parts), &expected);
            prop_assert_eq!(by_name(script), by_name(&plain));
            prop_assert_eq!(script.control.agents().counters(), plain.control.agents().counters());
        }
        prop_assert_eq!(bytes(&drafted), bytes(&restarted));
    }
}
