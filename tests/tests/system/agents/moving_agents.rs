//! Agents that move between nodes during commands, lists and leader changes. muster was written to handle this case.
//!
//! Agents of Wazuh 4.x change their connection, and lose the messages that they have not read. Some of them read slowly,
//! and some restart by themselves. Each request of an agent of Wazuh 5.x goes to another node.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_simulator::{
    Agent, AgentConfig, AgentTimings, Count, Enroller, Fleet, InjectedFaults, Member, Mover, ProcessStart,
};
use muster_tests::{
    Api, Cluster, Delivery, QUICK, Settings, enroll, enroll_with, fleet_config, https_fleet_config, until,
    until_counted,
};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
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

/// Time by which the timestamp of a confirmation may lag behind the clock of the agents.
const CLOCK_LAG: Duration = Duration::from_secs(1);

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

    /// Returns the true status and node of each agent.
    fn real(&self, cluster: &Cluster) -> BTreeMap<String, (String, String)> {
        let of = |agent: &Agent, node: String| (agent.identity().id.clone(), ("active".to_owned(), node));
        let movers = self.movers.agents().iter().map(|agent| {
            let server = agent.stats().server().expect("the agent was connected before");
            of(agent, cluster.node(server).layout().name())
        });
        let pollers = self.pollers.agents().iter().map(|agent| of(agent, "unknown".to_owned()));
        movers.chain(pollers).collect()
    }
}

/// Moves the agents while it is polled. Meanwhile some of them read slowly, and some restart by themselves.
async fn disturb(fleet: &Fleet, moves_per_second: f64, seed: u64) -> Infallible {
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
async fn listed(api: &Api) -> BTreeMap<String, (String, String)> {
    let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
    let agents = api.all("/agents?select=id,status,node_name&sort=id").await;
    agents.iter().map(|agent| (text(&agent["id"]), (text(&agent["status"]), text(&agent["node_name"])))).collect()
}

/// Returns how many restart commands an agent accepted, by command id. The request number contains the id
/// (`d<hex>-<noise>`).
fn received(agent: &Agent) -> BTreeMap<u64, u64> {
    let mut received = BTreeMap::new();
    for number in agent.stats().accepted_restarts() {
        let hex = number.strip_prefix('d').and_then(|rest| rest.split_once('-')).map(|(hex, _)| hex);
        let command = hex.and_then(|hex| u64::from_str_radix(hex, 16).ok());
        *received.entry(command.unwrap_or_else(|| panic!("invalid request number {number:?}"))).or_default() += 1;
    }
    received
}

/// Compares the deliveries of one agent with the restart commands that it received.
fn check(received: &BTreeMap<u64, u64>, deliveries: &BTreeMap<u64, Delivery>) -> Result<(), String> {
    for (command, count) in received {
        let delivery = deliveries.get(command).ok_or(format!("received command {command} without a delivery"))?;
        if *count != 1 {
            return Err(format!("received command {command} {count} times: {delivery:?}"));
        }
        if delivery.attempts == 0 || delivery.shares.is_some() {
            return Err(format!("received command {command} without a send permit: {delivery:?}"));
        }
    }
    check_ends(deliveries)
}

/// Checks that each delivery of one agent has a result.
fn check_ends(deliveries: &BTreeMap<u64, Delivery>) -> Result<(), String> {
    for (command, delivery) in deliveries {
        if !delivery.is_final() || delivery.reason.is_none() {
            return Err(format!("command {command} has not ended: {delivery:?}"));
        }
        let carrier = delivery.shares.unwrap_or(*command);
        if deliveries.get(&carrier).is_none_or(|carrier| carrier.stage != delivery.stage) {
            return Err(format!(
                "command {command} and {carrier}, which it is coalesced into, have different results: {delivery:?}"
            ));
        }
    }
    Ok(())
}

/// Compares the deliveries of an agent of Wazuh 5.x with the number of restarts that it has accepted. The agent accepts
/// each task once. So it has one for each send permit, unless a task was lost or a command was sent under two ids. Coalesced
/// commands share one permit.
fn check_tasks(accepted: u64, deliveries: &BTreeMap<u64, Delivery>) -> Result<(), String> {
    let sent = deliveries.values().filter(|delivery| delivery.shares.is_none());
    let permits: u64 = sent.map(|delivery| u64::from(delivery.attempts)).sum();
    let is_repeated = deliveries.values().any(|delivery| delivery.attempts > 1);
    if accepted != permits || is_repeated {
        return Err(format!("accepted {accepted} tasks with {permits} send permits: {deliveries:?}"));
    }
    check_ends(deliveries)
}

fn check_agent(agent: &Agent, deliveries: &BTreeMap<u64, Delivery>, is_polling: bool) {
    let id = &agent.identity().id;
    let checked = if is_polling {
        check_tasks(agent.stats().get(Count::RestartsReceived), deliveries)
    } else {
        check(&received(agent), deliveries)
    };
    checked.unwrap_or_else(|wrong| panic!("agent {id}: {wrong}"));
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
    Results::of(&fleets.movers, &deliveries, &issue_times(&cluster).await).check();
    for (fleet, is_polling) in [(&fleets.movers, false), (&fleets.pollers, true)] {
        let of = |agent: &Agent| deliveries.get(&agent.identity().id).cloned().unwrap_or_default();
        fleet.agents().iter().for_each(|agent| check_agent(agent, &of(agent), is_polling));
        let mut all = fleet.agents().iter().flat_map(|agent| of(agent).into_values());
        assert!(all.any(|delivery| delivery.stage == "confirmed"), "no restart was confirmed");
    }
    check_without_version(cluster.api(2), &fleets, &deliveries).await;
    cluster.agree().await;
}

/// Waits until all deliveries have ended, and returns them by agent and command.
async fn final_deliveries(cluster: &Cluster) -> BTreeMap<String, BTreeMap<u64, Delivery>> {
    until("all deliveries have ended", ALL_FINAL, async || match cluster.api(0).commands_open().await? {
        0 => Ok(()),
        open => Err(format!("{open} commands are open")),
    })
    .await;
    all_deliveries(cluster).await
}

/// Returns the deliveries by agent and command.
async fn all_deliveries(cluster: &Cluster) -> BTreeMap<String, BTreeMap<u64, Delivery>> {
    let mut deliveries: BTreeMap<String, BTreeMap<u64, Delivery>> = BTreeMap::new();
    let mut stages: BTreeMap<String, usize> = BTreeMap::new();
    for command in cluster.api(1).commands().await {
        for delivery in cluster.api(1).deliveries(command).await {
            *stages
                .entry(format!("{} ({})", delivery.stage, delivery.reason.as_deref().unwrap_or("?")))
                .or_default() += 1;
            deliveries.entry(delivery.agent.clone()).or_default().insert(command, delivery);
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
    let results = Results::of(&fleet, &deliveries, &issue_times(&cluster).await);
    results.check();
    assert!(results.restarts >= 2 * agents, "too few restarts, so the run proves nothing");
    cluster.agree().await;
}

/// Results of the restarts of agents of Wazuh 4.x, compared with what the agents did. Coalesced commands count
/// as one restart, but each of their confirmations is checked.
#[derive(Debug, Default, PartialEq, Eq)]
struct Results {
    /// Restarts with a send permit.
    restarts: usize,
    /// Restarts with more than one send permit.
    sent_again: usize,
    /// Restarts that ended as unproven.
    unproven: usize,
    /// Unproven restarts that the agent did not execute.
    never_restarted: usize,
    /// Confirmations without a process that started between the command and the confirmation. An agent that has never
    /// restarted by itself must also have received the command.
    falsely_confirmed: usize,
    /// Restarts that the agent executed more than once.
    doubled: usize,
}

impl Results {
    fn of(
        fleet: &Fleet,
        deliveries: &BTreeMap<String, BTreeMap<u64, Delivery>>,
        issued: &BTreeMap<u64, Duration>,
    ) -> Self {
        let mut results = Self::default();
        for agent in fleet.agents() {
            let (mut received, starts) = (received(agent), agent.stats().process_starts());
            let mut by_execd = agent.stats().get(Count::RestartsByExecd); // these messages have no number
            for (command, delivery) in deliveries.get(&agent.identity().id).into_iter().flatten() {
                let fell_back = u64::from(delivery.fell_back.is_some() && delivery.shares.is_none()).min(by_execd);
                by_execd -= fell_back;
                *received.entry(*command).or_default() += fell_back;
                results.add(delivery, received[command]);
            }
            for (command, delivery) in deliveries.get(&agent.identity().id).into_iter().flatten() {
                let is_received = received.get(&delivery.shares.unwrap_or(*command)).is_some_and(|count| *count > 0);
                results.add_confirmation(delivery, issued[command], is_received, &starts);
            }
        }
        results
    }

    /// Counts a false confirmation. `starts` are the processes of the delivery's agent.
    fn add_confirmation(&mut self, delivery: &Delivery, issued: Duration, is_received: bool, starts: &[ProcessStart]) {
        if delivery.stage != "confirmed" {
            return;
        }
        let in_time = issued..since_epoch(&delivery.since) + CLOCK_LAG;
        let has_cause = is_received || starts.iter().any(|start| !start.is_commanded);
        if !has_cause || !starts.iter().any(|start| in_time.contains(&start.at)) {
            eprintln!("falsely confirmed, issued at {issued:?}, received: {is_received}: {delivery:?}, {starts:?}");
            self.falsely_confirmed += 1;
        }
    }

    /// Counts a delivery whose message the agent accepted this number of times.
    fn add(&mut self, delivery: &Delivery, received: u64) {
        if delivery.attempts == 0 || delivery.shares.is_some() {
            return;
        }
        let is_unproven = delivery.stage == "unproven";
        if is_unproven || received > 1 {
            eprintln!("accepted {received} times: {delivery:?}");
        }
        self.restarts += 1;
        self.sent_again += usize::from(delivery.attempts > 1);
        self.unproven += usize::from(is_unproven);
        self.never_restarted += usize::from(is_unproven && received == 0);
        self.doubled += usize::from(received > 1);
    }

    fn check(&self) {
        eprintln!("{self:?}");
        assert_eq!((self.never_restarted, self.falsely_confirmed, self.doubled), (0, 0, 0), "{self:?}");
    }
}

/// Checks that agents without a version are listed, counted and restarted like all others.
async fn check_without_version(api: &Api, fleets: &Fleets, deliveries: &BTreeMap<String, BTreeMap<u64, Delivery>>) {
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
        assert!(deliveries[id].values().any(|delivery| delivery.stage == "confirmed"), "{id}: {:?}", deliveries[id]);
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
            let real = fleets.real(cluster);
            if let Some((id, expected)) = real.iter().find(|(id, real)| listed.get(*id) != Some(*real)) {
                let listed = listed.get(id);
                return Err(format!("node {number}: {id} is listed as {listed:?}, expected {expected:?}"));
            }
        }
        Ok(())
    })
    .await;
}

mod checker_tests {
    use super::*;

    fn delivery(stage: &str, shares: Option<u64>, attempts: u32) -> Delivery {
        let reason = Some("some".to_owned());
        let (agent, stage) = ("001".to_owned(), stage.to_owned());
        Delivery { agent, stage, reason, shares, attempts, ..Delivery::default() }
    }

    fn verdict<const N: usize>(received: &[(u64, u64)], deliveries: [(u64, Delivery); N]) -> Result<(), String> {
        check(&received.iter().copied().collect(), &deliveries.into())
    }

    #[test]
    fn checker_accepts_one_restart_per_send() {
        let shared = [(5, delivery("confirmed", None, 1)), (6, delivery("confirmed", Some(5), 0))];
        assert_eq!(verdict(&[(5, 1)], shared), Ok(()));
        assert_eq!(verdict(&[], [(5, delivery("unproven", None, 1)), (6, delivery("expired", None, 0))]), Ok(()));
    }

    #[test]
    fn checker_detects_duplicate_and_misdirected_sends() {
        assert!(verdict(&[(5, 2)], [(5, delivery("confirmed", None, 1))]).is_err());
        assert!(verdict(&[(5, 1)], [(5, delivery("expired", None, 0))]).is_err());
        assert!(verdict(&[(6, 1)], [(5, delivery("unproven", None, 1))]).is_err());
        let both = [(5, delivery("confirmed", None, 1)), (6, delivery("confirmed", Some(5), 0))];
        assert!(verdict(&[(5, 1), (6, 1)], both).is_err());
    }

    #[test]
    fn checker_detects_false_confirmations() {
        let confirmed = Delivery { since: "1970-01-01T00:00:20.000Z".to_owned(), ..delivery("confirmed", None, 1) };
        let is_false = |is_received, starts: &[(u64, bool)]| {
            let start = |&(at, is_commanded)| ProcessStart { at: Duration::from_secs(at), is_commanded };
            let (mut results, starts) = (Results::default(), Vec::from_iter(starts.iter().map(start)));
            results.add_confirmation(&confirmed, Duration::from_secs(10), is_received, &starts);
            results.falsely_confirmed == 1
        };
        assert!(!is_false(true, &[(15, true)]));
        assert!(!is_false(false, &[(15, false)]), "the agent restarted by itself after the command");
        assert!(is_false(true, &[]));
        assert!(is_false(false, &[(15, true)]), "the restart belongs to another command");
        assert!(is_false(true, &[(9, false), (25, true)]), "the process is older than the command");
    }

    #[test]
    fn checker_detects_open_deliveries() {
        assert!(verdict(&[(5, 1)], [(5, delivery("acknowledged", None, 1))]).is_err());
        let other = [(5, delivery("unproven", None, 1)), (6, delivery("confirmed", Some(5), 0))];
        assert!(verdict(&[(5, 1)], other).is_err());
    }

    #[test]
    fn checker_counts_lost_and_duplicate_restarts() {
        let mut results = Results::default();
        for (stage, attempts, received) in
            [("confirmed", 2, 1), ("confirmed", 1, 0), ("confirmed", 1, 2), ("unproven", 1, 1), ("unproven", 1, 0)]
        {
            results.add(&delivery(stage, None, attempts), received);
        }
        results.add(&delivery("unproven", Some(5), 1), 0);
        results.add(&delivery("expired", None, 0), 0);
        let (never_restarted, falsely_confirmed, doubled) = (1, 0, 1);
        assert_eq!(
            results,
            Results { restarts: 5, sent_again: 1, unproven: 2, never_restarted, falsely_confirmed, doubled }
        );
    }

    #[test]
    fn checker_detects_lost_and_duplicate_tasks() {
        let deliveries = |attempts| -> BTreeMap<u64, Delivery> {
            let last = (7, delivery("expired", None, 0));
            [(5, delivery("confirmed", None, attempts)), (6, delivery("confirmed", Some(5), attempts)), last].into()
        };
        assert_eq!(check_tasks(1, &deliveries(1)), Ok(()));
        assert!(check_tasks(0, &deliveries(1)).is_err());
        assert!(check_tasks(2, &deliveries(1)).is_err());
        assert!(check_tasks(2, &deliveries(2)).is_err());
    }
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
        Results::of(&fleet, &deliveries, &issue_times(&cluster).await).check();
        let confirmed = deliveries.values().filter(|all| all.values().any(|one| one.stage == "confirmed")).count();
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
