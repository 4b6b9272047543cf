mod group_rules;

use muster_control::{
    Action, AgentInfo, AgentSet, AssignGroup, Change, ChangeId, CloseCause, CloseSession, CloseSessions, Entry,
    FeatureLevel, Generation, ImportAgents, ImportedAgent, LivenessUpdate, Millis, NodeId, OpenSession, OpenSessions,
    OperatingSystem, PolicyBody, RecordLiveness, RefusedFiles, RemoveAgents, RenameAgent, RenewLease, Shared,
    ShortText, Timestamp,
};
use proptest::prelude::*;
use proptest::sample::select as one_of;

use super::*;

/// Ids at both ends of several blocks of the index.
const IDS: &[u32] = &[1, 2, 3, 12, 120, 1_023, 1_024, 1_025, 2_047, 70_000];
const NAMES: &[&str] = &["web-1", "Web-12", "db_1", "debian", "a-name-that-is-too-long-to-be-inline"];
const GROUPS: &[&str] = &["default", "web", "Web", "db"];

/// Values of `q`.
const QUERIES: &[&str] = &[
    "id!=000",
    "id>0",
    "id>1023",
    "id=0,id=12",
    "status=active",
    "status!=pending",
    "(status=pending,status=disconnected)",
    "status_code=3",
    "group=web",
    "group=db",
    "group=d'",
    "group=none",
    "group!=db",
    "group=null",
    "(group=db,group=default)",
    "node_name=node-1",
    "node_name=unknown",
    "manager=null",
    "manager~node",
    "version<4.10.0",
    "version=null",
    "os.platform=debian",
    "os.uname~web",
    "group_config_status=not synced",
    "mergedSum=null",
    "configSum~c0",
    "(status=active,group=db)",
    "name~web",
    "dateAdd<1d",
    "labels=env=prod",
    "labels=db",
    "labels!=env",
    "labels=null",
];

const FILTERS: &[&str] = &[
    "status=active,pending",
    "group=db",
    "group=WEB",
    "node_name=node-2",
    "version=4.9.0",
    "older_than=2s",
    "label=env=web",
];

const PARTS: &[&str] = &[
    "web", "WEB-1", "b-1", "1", "02", "10.0", "db8", "é", "e", "de", "node-", "unknown", "v4.9", "n 12", "synced",
    "not", "any", "smp", "host", "host ", "web-1 ", "linux ", "pend", "b,d", "c0ffee", "w_b", "w%251", "t__6", "%25",
    "%2B12", "0", "00", "012", "1024", "1_0", "0%251",
];

const ORDERS: &[&str] = &[
    "",
    "",
    "sort=id",
    "sort=-id",
    "sort=name",
    "sort=-name",
    "sort=status",
    "sort=-node_name",
    "sort=version",
    "sort=ip,name",
    "select=status&distinct=true",
    "select=all",
    "sort=labels",
];

/// Resources that a caller may read, and those that it may not.
const SCOPES: &[(&[&str], &[&str])] = &[
    (&["agent:id:*"], &[]),
    (&["agent:id:*"], &[]),
    (&["agent:id:*"], &[]),
    (&["agent:group:web"], &[]),
    (&["agent:id:*"], &["agent:group:db"]),
    (&["agent:group:default", "agent:id:000", "agent:id:012"], &["agent:id:1024"]),
];

#[derive(Clone, Debug)]
enum Step {
    Register(&'static str, Vec<&'static str>, &'static str),
    Connect(u64, &'static str),
    Report(Box<AgentInfo>),
    /// Reports the checksum of the current files, and whether the agent refused them.
    Synchronize(bool),
    Disconnect,
    Rename(&'static str),
    Join(&'static str),
    Remove,
}

fn info() -> impl Strategy<Value = AgentInfo> {
    let text = |texts: &'static [&'static str]| prop::option::of(one_of(texts).prop_map(ShortText::truncated));
    let unames = &["Linux |web-1 |6.1 |#1 SMP", "Linux |Host |6.1 |#1 SMP", "Linux |host", "Microsoft Windows É é", ""];
    let versions = text(&["Wazuh v4.9.0", "Wazuh v4.14.7", ""]);
    let (addresses, sums) = (text(&["10.0.0.1", "2001:DB8::1", ""]), text(&["c0ffee", "12"]));
    let labels = text(&["", "\"env\":prod", "\"env\":web\n\"db\":a text that is not inline", "!\"env\":prod"]);
    (versions, text(&["debian", "windows"]), text(unames), addresses, sums, labels).prop_map(
        |(version, platform, uname, address, config_sum, labels)| {
            let (name, number) = (platform.clone(), Some(ShortText::truncated("12")));
            let os = Shared::new(OperatingSystem { name, version: number, platform, ..OperatingSystem::default() });
            let labels = labels.map(|text| text.as_str().into());
            AgentInfo { version, os, uname, address, config_sum, labels, ..AgentInfo::default() }
        },
    )
}

fn step() -> impl Strategy<Value = Step> {
    let identity = (one_of(NAMES), prop::sample::subsequence(GROUPS, 0..3), one_of(&["any", "10.0.0.0/8"][..]));
    prop_oneof![
        4 => identity.prop_map(|(name, groups, address)| Step::Register(name, groups, address)),
        3 => (1..3_u64, one_of(&["10.0.2.12:40000", "[2001:db8::2]:40000"][..]))
            .prop_map(|(node, peer)| Step::Connect(node, peer)),
        4 => info().prop_map(|info| Step::Report(Box::new(info))),
        2 => any::<bool>().prop_map(Step::Synchronize),
        1 => Just(Step::Disconnect),
        1 => one_of(NAMES).prop_map(Step::Rename),
        1 => one_of(GROUPS).prop_map(Step::Join),
        1 => Just(Step::Remove),
    ]
}

/// Returns the query string of a request.
fn request() -> impl Strategy<Value = String> {
    let q = prop::collection::vec(one_of(QUERIES), 0..3).prop_map(|clauses| format!("q={}", clauses.join(";")));
    let columns =
        prop::sample::subsequence(&["name", "id", "ip", "group", "node_name", "version", "os", "labels"][..], 1..=8);
    let search = prop_oneof![
        3 => Just(String::new()),
        2 => one_of(PARTS).prop_map(|part| format!("search={part}")),
        1 => one_of(PARTS).prop_map(|part| format!("search=-{part}")),
        2 => (one_of(PARTS), columns).prop_map(|(part, all)| format!("contains={part}&contains_in={}", all.join(","))),
    ];
    let filter = prop_oneof![3 => Just(""), 1 => one_of(FILTERS)];
    (q, search, filter, one_of(ORDERS), 0..3, 1..12).prop_map(|(q, search, filter, order, offset, limit)| {
        let page = format!("offset={offset}&limit={limit}");
        [&q[..], &search, filter, order, &page]
            .into_iter()
            .filter(|part| !part.is_empty())
            .collect::<Vec<_>>()
            .join("&")
    })
}

fn apply(control: &mut Control, change: Change) {
    let index = control.index().next();
    let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
    let timestamp = Timestamp::from_millis(1_700_000_000_000 + 50 * index.get());
    control.apply(&Entry { index, timestamp, change_id, fingerprint: 0, change });
}

/// Returns a state with two nodes and no agents.
fn cluster() -> Control {
    let mut control = Control::at_first_level();
    apply(&mut control, Change::RaiseLevel(FeatureLevel::NEWEST));
    for node in [1, 2] {
        let lease = RenewLease {
            node: NodeId::new(node),
            name: format!("node-{node}").parse().unwrap(),
            generation: Generation::new(1),
            lease: Millis::from_secs(1_000),
            address: ShortText::truncated("127.0.0.1"),
            version: ShortText::truncated("0.1.0"),
            system: None,
            responses: None,
            events: None,
        };
        apply(&mut control, Change::RenewLease(lease));
    }
    control
}

fn take_step(control: &mut Control, id: u32, step: Step) {
    let agent = AgentId::new(id);
    let known = control.agents().get(agent).cloned();
    let epoch = known.as_ref().map(|known| known.epoch).unwrap_or_default();
    let report = |info| {
        let update =
            LivenessUpdate { agent, epoch, keepalive_at: Some(control.clock()), info: Some(info), withholds: None };
        Change::RecordLiveness(RecordLiveness { updates: vec![update], refused: None })
    };
    let change = match step {
        Step::Register(name, groups, address) => {
            let groups: Vec<GroupName> = groups.iter().map(|group| group.parse().unwrap()).collect();
            let is_taken = control.agents().named(&name.parse().unwrap()).is_some();
            let imported = ImportedAgent {
                id: agent,
                name: if is_taken { format!("{name}.{id}") } else { name.to_owned() }.parse().unwrap(),
                key: format!("{id:08x}").parse().unwrap(),
                address: address.parse().unwrap(),
                groups: groups.clone(),
                registered_at: None,
                past: None,
                info: AgentInfo::default(),
            };
            let (agents, removed) = (vec![imported], Vec::new());
            Change::ImportAgents(ImportAgents { through: agent, groups, agents, removed, skip_conflicts: false })
        }
        Step::Connect(node, peer) => {
            let (peer, startup_at) = (ShortText::truncated(peer), Some(control.index()));
            let session =
                OpenSession { agent, peer, version: None, was_heard: true, resume: None, startup_at, counter: None };
            let (node, generation) = (NodeId::new(node), Generation::new(1));
            Change::OpenSessions(OpenSessions { node, generation, sessions: vec![session] })
        }
        Step::Report(info) => report(*info),
        Step::Synchronize(is_refused) => {
            let Some(bundle) = known.and_then(|known| control.bundle(&known.groups)) else { return };
            let checksum = ShortText::truncated(bundle.checksum().as_str());
            let refused = RefusedFiles { checksum: checksum.clone(), part: ShortText::truncated("localfile") };
            let refused_files = is_refused.then(|| Shared::new(refused));
            report(AgentInfo { merged_sum: Some(checksum), refused_files, ..AgentInfo::default() })
        }
        Step::Disconnect => {
            let close = CloseSession { agent, epoch, cause: CloseCause::Shutdown, keepalive_at: None };
            Change::CloseSessions(CloseSessions { closes: vec![close] })
        }
        Step::Rename(name) => Change::RenameAgent(RenameAgent { agent, name: name.parse().unwrap() }),
        Step::Join(group) => {
            let agents = AgentSet::Only(vec![agent]);
            Change::AssignGroup(AssignGroup { agents, group: group.parse().unwrap(), replace: false })
        }
        Step::Remove => {
            let agents = AgentSet::Only(vec![agent]);
            Change::RemoveAgents(RemoveAgents { agents, statuses: None, older_than: Millis::new(0), idle: None })
        }
    };
    apply(control, change);
}

fn scope((allowed, denied): (&[&str], &[&str])) -> Scope {
    let policy = |effect, resources: &[&str]| PolicyBody {
        actions: vec![ShortText::truncated("agent:read")],
        resources: resources.iter().map(|resource| ShortText::truncated(resource)).collect(),
        effect: ShortText::truncated(effect),
    };
    Scope::new(Action::AgentRead, false, [policy("allow", allowed), policy("deny", denied)].iter())
}

/// Ids of a page, and the total.
type Ids = (Vec<u32>, usize);

/// Returns the result of the scan, and those of the counters and the index if they have one.
fn results(control: &Control, cache: &IndexCache, scope: &Scope, raw: &str) -> (Ids, [Option<Ids>; 2]) {
    let mut query = Query::parse(Some(raw)).unwrap();
    let filter = Filter::take_for_list(&mut query).unwrap();
    let params = AgentParams::take(&mut query, filter).unwrap();
    let manager = Manager::of(control, "v4.14.7".parse().unwrap()).unwrap();
    let ids = |(rows, total): Found<'_>| (rows.iter().map(|row| row.id().get()).collect(), total);
    let all =
        [Row::Manager(&manager)].into_iter().chain(control.agents().iter().map(|agent| Row::Agent(agent, control)));
    let is_selected = is_selected(control, scope, &params.filter, AgentSearch::of(&params.list));
    let scanned = ids(select(all.filter(is_selected), &params.list));
    let request = Request::new(control, Some(Row::Manager(&manager)), &params, scope);
    (scanned, [request.page_by_counters().map(ids), request.page_by_index(cache).map(ids)])
}

#[test]
fn requests_of_the_console_need_no_scan() {
    let (mut control, cache, scope) = (cluster(), IndexCache::default(), scope(SCOPES[0]));
    for (id, name, group) in [(1, "web-1", "web"), (2, "db-1", "db"), (2_000, "Web-2", "web")] {
        take_step(&mut control, id, Step::Register(name, vec![group], "any"));
    }
    take_step(&mut control, 2, Step::Connect(1, "10.0.0.2:40000"));
    let uname = Some(ShortText::truncated("Linux |db-1 |6.1 |#1 SMP"));
    let labels = Some("\"env\":prod".into());
    take_step(&mut control, 2, Step::Report(Box::new(AgentInfo { uname, labels, ..AgentInfo::default() })));
    let (counters, index) = (0, 1);
    for (raw, source, expected) in [
        ("q=id!=000", counters, &[1, 2, 2_000][..]),
        ("q=id!=000&sort=name", counters, &[2_000, 2, 1]),
        ("q=id!=000&sort=-status", counters, &[1, 2_000, 2]),
        ("q=id!=000;status=active", counters, &[2]),
        ("q=id!=000;group=web", counters, &[1, 2_000]),
        ("q=id!=000;node_name=node-1", counters, &[2]),
        ("status=active", counters, &[0, 2]),
        ("group=db", counters, &[2]),
        ("q=id!=000;status=active;group_config_status=not synced", index, &[2]),
        ("q=id!=000;id>1", index, &[2, 2_000]),
        ("q=id!=000&contains=WEB&contains_in=name,id,ip,group,node_name,version", index, &[1, 2_000]),
        ("q=id!=000&contains=002&contains_in=name,id", index, &[2]),
        ("q=id!=000;labels=env=prod", index, &[2]),
        ("q=id!=000&contains=prod&contains_in=name,labels", index, &[2]),
        ("search=smp", index, &[2]),
        ("search=02000", index, &[2_000]),
    ] {
        let (_, found) = results(&control, &cache, &scope, raw);
        assert_eq!(found[source], Some((expected.to_vec(), expected.len())), "{raw}");
    }
}

#[test]
fn index_follows_the_time_of_a_disconnection() {
    let (mut control, cache, scope) = (cluster(), IndexCache::default(), scope(SCOPES[0]));
    let (register, connect) = (Step::Register("web", Vec::new(), "any"), Step::Connect(1, "10.0.0.2:40000"));
    for (id, step) in [(2, &register), (3, &register), (3, &connect)] {
        take_step(&mut control, id, step.clone());
    }
    let pass_a_second = |control: &mut Control| (0..20).for_each(|_| apply(control, Change::Tick));
    pass_a_second(&mut control);
    let raw = "q=id!=000&search=1700000001";
    for (id, step, expected) in
        [(3, Step::Disconnect, &[3][..]), (1, register, &[3]), (2, Step::Remove, &[3]), (3, connect, &[])]
    {
        take_step(&mut control, id, step);
        let (scanned, [_, indexed]) = results(&control, &cache, &scope, raw);
        assert_eq!(scanned.0, expected);
        assert_eq!(indexed, Some(scanned));
        pass_a_second(&mut control);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn counters_and_index_agree_with_the_scan(
        steps in prop::collection::vec((one_of(IDS), step()), 40..120),
        requests in prop::collection::vec((any::<prop::sample::Index>(), one_of(SCOPES), request()), 60),
    ) {
        let (mut control, mut versions) = (cluster(), Vec::new());
        for (id, step) in steps {
            take_step(&mut control, id, step);
            versions.push(control.clone());
        }
        // One index moves back and forth between the versions.
        let cache = IndexCache::default();
        for (version, resources, raw) in requests {
            let (scanned, others) = results(version.get(&versions), &cache, &scope(resources), &raw);
            for found in others.into_iter().flatten() {
                prop_assert_eq!(&found, &scanned, "{} for {:?}", raw, resources);
            }
        }
    }
}
