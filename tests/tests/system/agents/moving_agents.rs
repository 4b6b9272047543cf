//! Agents that move between nodes during commands, lists and leader changes. muster was written to handle this case.
//!
//! Agents of Wazuh 4.x change their connection, and lose the messages that they have not read. Some of them read slowly,
//! and some restart by themselves. Each request of an agent of Wazuh 5.x goes to another node. The checks are those
//! of `muster drill`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_simulator::drill::judge::{AgentRecord, Flaw, Listed, Restart, check_ends, check_restarts, misreported};
use muster_simulator::{Agent, AgentConfig, AgentTimings, Count, Enroller, Fleet, InjectedFaults, Member, Mover};
use muster_tests::{
    Api, Cluster, QUICK, Settings, enroll, enroll_with, fleet_config, https_fleet_config, until, until_counted,
};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::PROGRAM;
use crate::load::Tally;

/// Sizes of a run.
#[derive(Clone, Copy, Debug)]
struct Size {
    /// Agents of Wazuh 4.x.
    movers: usize,
    /// Agents of Wazuh 5.x.
    pollers: usize,
    /// Least number of moves in the whole run.
    moves: u64,
    /// Least number of restarts of agents of Wazuh 5.x in the whole run.
    tasks: u64,
    /// Interval between two requests of a client. The cluster remembers only the last 500,000 deliveries.
    ask_every: Duration,
}

const SIZE: Size = Size { movers: 300, pollers: 100, moves: 3_000, tasks: 200, ask_every: Duration::from_millis(60) };
const LARGE_SIZE: Size =
    Size { movers: 1_000, pollers: 1_000, moves: 6_000, tasks: 10_000, ask_every: Duration::from_millis(240) };

/// Timings of agents of Wazuh 5.x. They restart slowly, because each restart takes four TLS handshakes.
const POLLING: AgentTimings = AgentTimings { retry: Duration::from_secs(1), gap: Duration::from_secs(2), ..QUICK };

/// Rate of requested moves, per second. An agent that is restarting ignores the request.
const MOVES_ORDERED: f64 = 120.0;

/// Timeout for all deliveries. A delivery has 120 s to be confirmed, and the next one is sent only then.
const ALL_FINAL: Duration = Duration::from_secs(330);

/// One of this many agents of Wazuh 4.x reports no version, neither in its startup nor in its keepalives.
const WITHOUT_VERSION: usize = 20;

/// Time between two restarts of all agents. A restart of a real agent takes 10 s.
const ROUND: Duration = Duration::from_secs(12);

/// One of this many agents that restart in rounds has short timings. The others have those of real agents.
const QUICK_AGENTS: usize = 4;

/// One of this many moving agents reads slowly, and another one restarts by itself.
const DIFFICULT_AGENTS: usize = 20;

/// Time that a slow agent needs to read a message.
const SLOW_READ: Duration = Duration::from_millis(200);

/// Interval between two restarts without a command, in the whole fleet.
const OWN_RESTART_INTERVAL: Duration = Duration::from_millis(500);

/// The restarts of each agent id.
type Restarts = BTreeMap<String, Vec<Restart>>;

/// Agents of both generations.
struct Fleets {
    movers: Fleet,
    pollers: Fleet,
}

impl Fleets {
    async fn start(cluster: &Cluster, size: Size) -> Self {
        let usual = fleet_config(cluster, QUICK);
        let without_version = Arc::new(AgentConfig { reports_version: false, ..AgentConfig::clone(&usual) });
        let identities = enroll(cluster, "mover", size.movers).await;
        let movers = Fleet::of(identities.into_iter().enumerate().map(|(index, identity)| {
            let config = if index % WITHOUT_VERSION == 0 { &without_version } else { &usual };
            Member { seed: index as u64, ..Member::new(Arc::clone(config), identity, index % cluster.size()) }
        }));
        let config = https_fleet_config(cluster, POLLING);
        let enroller = Enroller::over_https(config.https.clone().expect("the nodes serve these agents"), None);
        let pollers = Fleet::launch(config, enroll_with(&enroller, "poller", size.pollers).await);
        Self { movers, pollers }
    }

    /// Returns the ids of all agents.
    fn ids(&self) -> impl Iterator<Item = String> {
        self.movers.agents().iter().chain(self.pollers.agents()).map(|agent| agent.identity().id.clone())
    }

    /// Returns the true node of each agent.
    fn real(&self, cluster: &Cluster) -> BTreeMap<String, Option<String>> {
        let of = |agent: &Agent, node: String| (agent.identity().id.clone(), Some(node));
        let movers = self.movers.agents().iter().map(|agent| {
            let server = agent.stats().server().expect("the agent was connected before");
            of(agent, cluster.node(server).layout().name())
        });
        let pollers = self.pollers.agents().iter().map(|agent| of(agent, "unknown".to_owned()));
        movers.chain(pollers).collect()
    }
}

/// Moves the agents while it is polled. Meanwhile some of them read slowly, and some restart by themselves.
async fn disturb(fleet: &Fleet, moves_per_second: f64, seed: u64) -> ! {
    let share = |first: usize| fleet.agents().iter().skip(first).step_by(DIFFICULT_AGENTS);
    // Neither share starts at a multiple of `WITHOUT_VERSION` or `QUICK_AGENTS`.
    share(1).for_each(|agent| agent.set_faults(InjectedFaults { read_after: SLOW_READ, ..InjectedFaults::default() }));
    let restart_in_turn = async {
        let mut beats = interval(OWN_RESTART_INTERVAL);
        beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for agent in share(2).cycle() {
            beats.tick().await;
            agent.restart();
        }
        unreachable!("the fleet has more than two agents")
    };
    tokio::select! {
        never = Mover::new(moves_per_second, seed).run(fleet) => never,
        never = restart_in_turn => never,
    }
}

/// Sends random requests to one node: lists, single restarts and restarts of all agents.
async fn send_requests(
    api: Api,
    ids: Arc<[String]>,
    (seed, every): (u64, Duration),
    tally: Tally,
    stop: CancellationToken,
) {
    let mut random = StdRng::seed_from_u64(seed);
    let mut beats = interval(every);
    beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !stop.is_cancelled() {
        beats.tick().await;
        let (kind, response) = match random.random_range(0..10) {
            0 => ("bulk", api.put("/agents/restart").await),
            1..4 => {
                let id = ids.choose(&mut random).expect("there are agents");
                ("single", api.put(&format!("/agents/{id}/restart")).await)
            }
            _ => ("list", api.get("/agents?limit=500&select=id,status,node_name,version").await),
        };
        let status = response.as_ref().map_or("none".to_owned(), |response| response.status.to_string());
        if !matches!(&*status, "200" | "503" | "504" | "none") {
            eprintln!("{kind}: {response:?}");
        }
        tally.count(format!("{kind} {status}"));
        tally.count(status);
    }
}

/// Returns the status and node of each agent, as a node reports them.
async fn listed(api: &Api) -> BTreeMap<String, Listed> {
    let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
    let agents = api.all("/agents?select=id,status,node_name&sort=id").await;
    let listed = |agent: &serde_json::Value| Listed { status: text(&agent["status"]), node: text(&agent["node_name"]) };
    agents.iter().map(|agent| (text(&agent["id"]), listed(agent))).collect()
}

fn restarts_of<'a>(restarts: &'a Restarts, agent: &Agent) -> &'a [Restart] {
    restarts.get(&agent.identity().id).map_or(&[], Vec::as_slice)
}

fn is_confirmed(restart: &Restart) -> bool {
    restart.stage.as_str() == "confirmed"
}

/// Checks the restarts of agents of Wazuh 4.x. A restart may expire in the queue of its agent, and `tolerated` are further
/// flaws.
fn check_fleet(fleet: &Fleet, restarts: &Restarts, tolerated: &[Flaw]) {
    for agent in fleet.agents() {
        let (record, restarts) = (AgentRecord::of(agent), restarts_of(restarts, agent));
        let mut flaws = check_restarts(&record, restarts);
        flaws.retain(|(flaw, _)| *flaw != Flaw::NotExecuted && !tolerated.contains(flaw));
        assert!(flaws.is_empty(), "agent {}: {flaws:?}, {record:?}, {restarts:?}", agent.identity().id);
    }
}

/// Compares the deliveries of an agent of Wazuh 5.x with the number of restarts that it has accepted. The agent accepts
/// each task once. So it has one for each send permit, unless a task was lost or a command was sent under two ids. Coalesced
/// commands share one permit.
fn check_tasks(accepted: u64, restarts: &[Restart]) -> Result<(), String> {
    let permits: u64 = restarts.iter().filter(|it| it.was_sent()).map(|restart| u64::from(restart.attempts)).sum();
    let is_repeated = restarts.iter().any(|restart| restart.attempts > 1);
    if accepted != permits || is_repeated {
        return Err(format!("accepted {accepted} tasks with {permits} send permits: {restarts:?}"));
    }
    check_ends(restarts).pop().map_or(Ok(()), |(_, flaw)| Err(flaw))
}

/// Returns the number of restart commands that an agent has executed.
fn executed(agent: &Agent, is_polling: bool) -> u64 {
    if is_polling {
        return agent.stats().get(Count::RestartsDone);
    }
    agent.stats().process_starts().iter().filter(|start| start.is_commanded).count() as u64
}

/// Waits until the agents have executed each restart command. It may wait behind a restart of the agent's own.
async fn all_executed(fleet: &Fleet, is_polling: bool) {
    until("the agents have executed each restart command", Duration::from_secs(60), async || {
        let differs = |agent: &&Agent| agent.stats().get(Count::RestartsReceived) != executed(agent, is_polling);
        fleet.agents().iter().find(differs).map_or(Ok(()), |agent| Err(format!("agent {}", agent.identity().id)))
    })
    .await;
}

async fn race(settings: Settings, size: Size) {
    let settings = settings.with_https_agents().with("enrollment.enrollments_per_address", 0_i64);
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let fleets = Fleets::start(&cluster, size).await;
    let ids: Arc<[String]> = fleets.ids().collect();
    settled(&cluster, &fleets).await;

    let seed: u64 = rand::random();
    let (stop, tally) = (CancellationToken::new(), Tally::default());
    let mut clients = JoinSet::new();
    for number in 0..cluster.size() {
        let api = cluster.api(number).without_repeats();
        let pace = (seed + number as u64, size.ask_every);
        clients.spawn(send_requests(api, Arc::clone(&ids), pace, tally.clone(), stop.clone()));
    }
    let began = Instant::now();
    let killed = tokio::select! {
        never = disturb(&fleets.movers, MOVES_ORDERED, seed) => match never {},
        killed = kill_two_leaders(&mut cluster, &fleets, size) => killed,
    };
    let moves = fleets.movers.stats().get(Count::Moves) as f64 / began.elapsed().as_secs_f64();
    stop.cancel();
    clients.join_all().await;
    eprintln!("seed {seed}: {moves:.0} moves per second, killed leaders {killed:?}; responses: {tally:?}");
    assert!(["bulk 200", "single 200", "list 200"].iter().all(|kind| tally.of(kind) >= 5), "{tally:?}");
    assert_eq!(tally.of("500"), 0, "{tally:?}");
    let expected_statuses: u64 = ["200", "503", "504", "none"].iter().map(|status| tally.of(status)).sum();
    assert_eq!(
        expected_statuses,
        ["bulk", "single", "list"].iter().map(|kind| tally.total(kind)).sum::<u64>(),
        "{tally:?}"
    );

    let deliveries = final_deliveries(&cluster).await;
    all_executed(&fleets.movers, false).await;
    settled(&cluster, &fleets).await;
    all_executed(&fleets.pollers, true).await;
    check_fleet(&fleets.movers, &deliveries, &[]);
    for agent in fleets.pollers.agents() {
        let checked = check_tasks(agent.stats().get(Count::RestartsReceived), restarts_of(&deliveries, agent));
        checked.unwrap_or_else(|wrong| panic!("agent {}: {wrong}", agent.identity().id));
    }
    for fleet in [&fleets.movers, &fleets.pollers] {
        let mut all = fleet.agents().iter().flat_map(|agent| restarts_of(&deliveries, agent));
        assert!(all.any(is_confirmed), "no restart was confirmed");
    }
    check_without_version(cluster.api(2), &fleets, &deliveries).await;
    cluster.agree().await;
}

/// Waits until all deliveries have ended, and returns them by agent.
async fn final_deliveries(cluster: &Cluster) -> Restarts {
    until("all deliveries have ended", ALL_FINAL, async || match cluster.api(0).commands_open().await? {
        0 => Ok(()),
        open => Err(format!("{open} commands are open")),
    })
    .await;
    all_deliveries(cluster).await
}

/// Returns the deliveries by agent.
async fn all_deliveries(cluster: &Cluster) -> Restarts {
    let (mut deliveries, mut stages) = (Restarts::new(), BTreeMap::<String, usize>::new());
    for (command, issued) in issue_times(cluster).await {
        for delivery in cluster.api(1).deliveries(command).await {
            *stages
                .entry(format!("{} ({})", delivery.stage, delivery.reason.as_deref().unwrap_or("?")))
                .or_default() += 1;
            deliveries.entry(delivery.agent.clone()).or_default().push(delivery.to_restart(command, issued));
        }
    }
    eprintln!("deliveries: {stages:?}");
    deliveries
}

/// Returns the time at which each command was issued, since the Unix epoch.
async fn issue_times(cluster: &Cluster) -> BTreeMap<u64, Duration> {
    let body = cluster.api(1).get("/v1/commands?limit=100000").await.expect("the node responds").success();
    let issued = |command: &serde_json::Value| {
        let at = command["issued_at"].as_str().expect("a command has a timestamp");
        (command["id"].as_u64().expect("the id is a number"), since_epoch(at))
    };
    body["commands"].as_array().expect("the commands are a list").iter().map(issued).collect()
}

fn since_epoch(timestamp: &str) -> Duration {
    timestamp.parse::<jiff::Timestamp>().expect("the timestamp is valid").as_duration().unsigned_abs()
}

/// Restarts all agents once in each round, while they move. In the first and the third round, the leader dies while it
/// sends the restarts. It starts again after the round.
async fn restart_in_rounds(agents: usize, moves_per_second: f64, rounds: u64) {
    let mut cluster = Cluster::start(
        PROGRAM,
        Settings::new().with_production_timings().with("enrollment.enrollments_per_address", 0_i64),
    )
    .await;
    let (real, quick) = (fleet_config(&cluster, AgentTimings::real()), fleet_config(&cluster, QUICK));
    let fleet = Fleet::of(enroll(&cluster, "mover", agents).await.into_iter().enumerate().map(|(index, identity)| {
        let config = if index % QUICK_AGENTS == 0 { &quick } else { &real };
        Member { seed: index as u64, ..Member::new(Arc::clone(config), identity, index % cluster.size()) }
    }));
    fleet.all_online().await;
    let stats = fleet.stats();
    let round_passes = async || {
        let moves = stats.get(Count::Moves) + (moves_per_second * ROUND.as_secs_f64()) as u64;
        stats.until(|stats| stats.get(Count::Moves) >= moves).await;
    };
    let restart_all = async {
        round_passes().await;
        for round in 0..rounds {
            let (leader, _) = cluster.leader().await;
            let (api, received) =
                (cluster.api((leader + 1) % cluster.size()).clone(), stats.get(Count::RestartsReceived));
            let is_fatal = matches!(round, 0 | 2);
            let (response, ()) = tokio::join!(api.put("/agents/restart"), async {
                if is_fatal {
                    until_counted(stats, Count::RestartsReceived, received + 1).await;
                    cluster.node_mut(leader).kill().await;
                }
            });
            eprintln!("round {round}: status {:?}", response.map(|response| response.status));
            round_passes().await;
            if is_fatal {
                cluster.node_mut(leader).start();
                cluster.ready().await;
            }
        }
        final_deliveries(&cluster).await
    };
    let deliveries = tokio::select! {
        never = disturb(&fleet, moves_per_second, rand::random()) => match never {},
        deliveries = restart_all => deliveries,
    };
    check_fleet(&fleet, &deliveries, &[]);
    let sent = deliveries.values().flatten().filter(|restart| restart.was_sent()).count();
    assert!(sent >= 2 * agents, "too few restarts, so the run proves nothing");
    cluster.agree().await;
}

/// Checks that agents without a version are listed, counted and restarted like all others.
async fn check_without_version(api: &Api, fleets: &Fleets, deliveries: &Restarts) {
    let active = api.all("/agents?status=active&q=id!=000&sort=id").await;
    assert_eq!(active.len(), fleets.ids().count());
    let summary = api.get("/agents/summary/status").await.expect("the node responds");
    let counts = &summary.body["data"]["connection"];
    assert_eq!([&counts["active"], &counts["pending"]], [active.len(), 0], "{counts}");
    for agent in fleets.movers.agents().iter().step_by(WITHOUT_VERSION) {
        let id = &agent.identity().id;
        let listed = active.iter().find(|listed| listed["id"] == **id).expect("all agents are active");
        assert!(listed["version"].is_null() && listed["manager"].is_string(), "{listed}");
        assert_eq!(listed["os"]["platform"], "debian", "{listed}");
        assert!(deliveries[id].iter().any(is_confirmed), "{id}: {:?}", deliveries[id]);
    }
}

/// Kills the leader twice during the moves, and restarts it each time. Returns the killed nodes after the last move and
/// the last restart of the run.
async fn kill_two_leaders(cluster: &mut Cluster, fleets: &Fleets, size: Size) -> Vec<String> {
    let moves = |count: u64| fleets.movers.stats().until(move |stats| stats.get(Count::Moves) >= count);
    let mut killed = Vec::new();
    for kill in 1..=2 {
        moves(size.moves * kill / 4).await;
        let dead = cluster.kill_leader().await;
        cluster.node_mut(dead).start();
        cluster.ready().await;
        killed.push(cluster.node(dead).layout().name());
    }
    moves(size.moves).await;
    fleets.pollers.stats().until(|stats| stats.get(Count::RestartsReceived) >= size.tasks).await;
    killed
}

/// Waits until every node reports the true status and node of every agent.
async fn settled(cluster: &Cluster, fleets: &Fleets) {
    until("every node reports the true node of every agent", Duration::from_secs(120), async || {
        for fleet in [&fleets.movers, &fleets.pollers] {
            if fleet.stats().online() < fleet.agents().len() as u64 {
                return Err(format!("{} of {} agents are connected", fleet.stats().online(), fleet.agents().len()));
            }
        }
        for number in 0..cluster.size() {
            let listed = listed(cluster.api(number)).await;
            if let Some(wrong) = misreported(&fleets.real(cluster), &listed).first() {
                return Err(format!("node {number}: {wrong}"));
            }
        }
        Ok(())
    })
    .await;
}

#[test]
fn checker_detects_lost_and_duplicate_tasks() {
    let restart = |command, stage: &str, shares, attempts| {
        let (stage, reason, issued) = (stage.into(), Some("some".to_owned()), Duration::ZERO);
        Restart { command, stage, reason, shares, attempts, fell_back: false, issued, ended: issued }
    };
    let restarts = |attempts| {
        let last = restart(7, "expired", None, 0);
        [restart(5, "confirmed", None, attempts), restart(6, "confirmed", Some(5), attempts), last]
    };
    assert_eq!(check_tasks(1, &restarts(1)), Ok(()));
    assert!(check_tasks(0, &restarts(1)).is_err());
    assert!(check_tasks(2, &restarts(1)).is_err());
    assert!(check_tasks(2, &restarts(2)).is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_restarts_agents_while_they_move() {
    const AGENTS: usize = 30;
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let fleet = Fleet::launch(fleet_config(&cluster, QUICK), enroll(&cluster, "mover", AGENTS).await);
    fleet.all_online().await;
    let restart_all = async {
        for node in 0..cluster.size() {
            until_counted(fleet.stats(), Count::Moves, fleet.stats().get(Count::Moves) + 10).await;
            let response = cluster.api(node).put("/agents/restart").await.expect("the node responds");
            assert_eq!(response.status, 200, "{response:?}");
        }
    };
    tokio::select! {
        never = disturb(&fleet, 10.0, rand::random()) => match never {},
        () = restart_all => {}
    }
    // A restart that crosses a move can take two minutes to end. The slow tests wait for these too.
    until("most agents have a confirmed restart", Duration::from_secs(60), async || {
        let deliveries = all_deliveries(&cluster).await;
        // The commands are read one after the other, while their deliveries go on.
        check_fleet(&fleet, &deliveries, &[Flaw::Open, Flaw::Inconsistent, Flaw::Unrequested]);
        let confirmed = deliveries.values().filter(|all| all.iter().any(is_confirmed)).count();
        if confirmed > AGENTS / 2 { Ok(()) } else { Err(format!("{confirmed} agents")) }
    })
    .await;
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn moving_agents_restart_once_per_send_during_failovers() {
    race(Settings::new().with_production_timings(), SIZE).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn no_restart_is_lost_when_its_owner_dies() {
    restart_in_rounds(1_000, 40.0, 4).await;
}

mod measure {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "long run: run it with make bench"]
    async fn ten_thousand_offline_agents_restart_once_during_failovers() {
        race(Settings::new().with_production_timings(), LARGE_SIZE).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "long run: run it with make bench"]
    async fn agents_that_move_between_25_nodes_restart_once() {
        // Each node has a client. Together they send as many requests as those of three nodes.
        let size = Size { ask_every: SIZE.ask_every * 25 / 3, ..SIZE };
        race(Settings::new().with_production_timings().with_nodes(25).with_voters(3), size).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "long run: run it with make bench"]
    async fn five_thousand_moving_agents_lose_no_restart() {
        restart_in_rounds(5_000, 100.0, 6).await;
    }
}
