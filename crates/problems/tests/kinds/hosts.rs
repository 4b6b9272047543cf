//! Differences between hosts, and the impact of a failure.

use muster_control::{
    Change, DrainNode, Duty, HostFacts, NodeFacts, NodeHealth, NodeId, ReceiverFact, SettingsDigest, Shared,
    WorkingAnalysis,
};
use muster_problems::{Impact, list};

use crate::cluster::{TestCluster, healthy, label};

fn settings(parts: &[(&str, u64)]) -> HostFacts {
    let settings =
        parts.iter().map(|(part, digest)| SettingsDigest { part: label(part), digest: *digest, is_own: false });
    HostFacts { settings: settings.collect(), ..HostFacts::default() }
}

fn cluster(hosts: [HostFacts; 3]) -> TestCluster {
    let mut cluster = TestCluster::new();
    for (node, host) in (1..).zip(hosts) {
        cluster.set_facts(NodeFacts { host: Some(Shared::new(host)), ..healthy(node) });
    }
    cluster
}

fn drift(cluster: &TestCluster) -> Vec<String> {
    let problems = list(&cluster.facts()).into_iter().filter(|(kind, _)| kind.name == "host_drift");
    problems.map(|(_, problem)| format!("{}: {}", problem.severity.as_str(), problem.detail)).collect()
}

fn effects(cluster: &TestCluster, node: u64) -> Vec<&'static str> {
    let impact = Impact::of(&cluster.facts(), cluster.control.node(NodeId::new(node)).unwrap());
    impact.effects.iter().map(|effect| effect.kind).collect()
}

#[test]
fn host_that_differs_from_the_majority_is_named() {
    let host =
        |digest| settings(&[("<ruleset>", digest), ("<command>", 5), ("<global>", digest), ("[notify]", digest)]);
    let mut cluster = cluster([host(2), host(1), host(1)]);
    let expected = "critical: node-1 differs from node-2, node-3 in <ruleset>, <global> of ossec.conf, and in \
                    [notify] of muster.toml. The same event may trigger a different alert or active response on this node.";
    assert_eq!(drift(&cluster), [expected]);

    cluster.lose(3);
    assert!(matches!(&drift(&cluster)[..], [tie] if tie.contains("node-2 differs from node-1 in")));
}

#[test]
fn part_that_a_host_does_not_report_is_no_difference() {
    let with_manager = |backup| settings(&[("<ruleset>", 1), ("[backup]", backup)]);
    assert_eq!(drift(&cluster([with_manager(1), with_manager(1), settings(&[])])), [""; 0]);
    let expected = "warning: node-2 differs from node-1, node-3 in [backup] of muster.toml.";
    assert_eq!(drift(&cluster([with_manager(1), with_manager(2), settings(&[("[backup]", 1)])])), [expected]);
}

#[test]
fn intended_difference_is_no_problem_but_has_an_impact() {
    let mut own = settings(&[("<integration>", 2)]);
    own.settings[0].is_own = true;
    let cluster = cluster([own, settings(&[("<integration>", 1)]), settings(&[("<integration>", 1)])]);
    assert_eq!((drift(&cluster), effects(&cluster, 1)), (vec![], vec!["detection"; 2]));
}

#[test]
fn impact_names_what_only_one_host_has() {
    let common = HostFacts { collectors: vec![label("syslog on port 514")], ..settings(&[("<ruleset>", 1)]) };
    let first = HostFacts {
        collectors: vec![label("syslog on port 514"), label("aws-s3")],
        receivers: vec![ReceiverFact { name: label("pager"), kinds: Vec::new() }],
        has_authority_key: true,
        serves_dashboard: true,
        ..common.clone()
    };
    let mut cluster = cluster([first, common.clone(), common]);
    assert_eq!(effects(&cluster, 1), ["collectors", "notifications", "dashboard", "authority"]);
    assert_eq!(effects(&cluster, 2), [""; 0]);

    cluster.set_facts(NodeFacts { host: Some(Shared::new(settings(&[("<ruleset>", 2)]))), ..healthy(3) });
    assert_eq!(effects(&cluster, 2), ["detection"]);
    cluster.lose(3);
    assert_eq!(effects(&cluster, 2), ["quorum"]);
}

#[test]
fn manager_of_a_drained_host_replaces_no_other_manager() {
    let mut cluster = TestCluster::new();
    for node in [1, 2] {
        let analysis = Some(WorkingAnalysis { since: cluster.now, failed_at: None });
        cluster.set_facts(NodeFacts { analysis, ..healthy(node) });
    }
    for member in &mut cluster.voters[..2] {
        member.health = NodeHealth::new(&[Duty::Voting, Duty::Alerts], []);
    }
    assert_eq!(effects(&cluster, 2), [""; 0]);

    cluster.apply(Change::DrainNode(DrainNode { node: NodeId::new(1), drains: true }));
    assert_eq!((effects(&cluster, 1), effects(&cluster, 2)), (vec![], vec!["analysis"]));
}

#[test]
fn impact_says_that_the_agents_of_a_drained_node_were_not_checked() {
    let mut cluster = cluster([false, false, true].map(|is_witness| HostFacts { is_witness, ..HostFacts::default() }));
    for node in [2, 3] {
        cluster.apply(Change::DrainNode(DrainNode { node: NodeId::new(node), drains: true }));
    }
    let has_caveat = [1, 2, 3].map(|node| {
        let impact = Impact::of(&cluster.facts(), cluster.control.node(NodeId::new(node)).unwrap());
        impact.not_checked.iter().any(|text| text.contains("before the drain"))
    });
    assert_eq!(has_caveat, [false, true, false]);
}

#[test]
fn floating_address_needs_one_holder_and_a_standby() {
    let effects = |claims: [(u8, bool); 3]| {
        let mut cluster = cluster([1, 2, 3].map(|_| HostFacts::default()));
        for (member, (offer, is_held)) in cluster.voters.iter_mut().zip(claims) {
            let address = [192, 0, 2, 10].into();
            member.health.access.claims = vec![muster_control::AddressClaim { address, offer, is_held }];
        }
        effects(&cluster, 1)
    };
    assert_eq!(effects([(200, true), (0, false), (200, false)]), [""; 0]);
    assert_eq!(effects([(200, true), (0, false), (0, false)]), ["floating_address"]);
    assert_eq!(effects([(200, true); 3]), ["floating_address"]);
}

#[test]
fn impact_says_what_earlier_versions_do_not_report() {
    let mut cluster = cluster([1, 2, 3].map(|_| HostFacts { serves_dashboard: true, ..HostFacts::default() }));
    let not_checked = |cluster: &TestCluster| {
        Impact::of(&cluster.facts(), cluster.control.node(NodeId::new(1)).unwrap()).not_checked.len()
    };
    assert_eq!(not_checked(&cluster), 0);
    cluster.set_facts(healthy(2));
    assert_eq!(not_checked(&cluster), 1);
}

#[test]
fn hosts_are_not_compared_until_every_running_node_has_reported() {
    let mut cluster = cluster([1, 2, 3].map(|_| HostFacts::default()));
    let has_compared = |cluster: &TestCluster| {
        Impact::of(&cluster.facts(), cluster.control.node(NodeId::new(1)).unwrap()).has_compared_hosts
    };
    assert!(has_compared(&cluster));
    cluster.start(4);
    assert!(!has_compared(&cluster));
    cluster.set_facts(NodeFacts { host: Some(Shared::new(HostFacts::default())), ..healthy(4) });
    assert!(has_compared(&cluster));
}
