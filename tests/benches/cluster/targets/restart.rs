//! The main job: a client restarts all agents, while agents move between the nodes and the leader is killed. Some agents
//! read slowly, and some restart by themselves. The same requests go to the real Wazuh API, if `BENCH_WAZUH` names a manager.

mod chart;
mod outcome;
mod requests;
pub(crate) mod silent_host;
mod wazuh_api;

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use muster_simulator::AgentTimings;
use muster_tests::Host;
use tokio::time::{interval, sleep, timeout};

use super::installation::Installation;
use super::wazuh;
use crate::figures::{Aim, Table};
use crate::fleet::{Order, Parts, Plan};
use crate::program::Program;
use crate::site::Site;
use crate::sizes::Sizes;
use crate::wire::Wire;
use outcome::{Outcome, since_epoch};
use requests::{REQUESTS, ResponseTimes};

/// The agents have the default timers of real ones.
const TIMERS: AgentTimings = AgentTimings::real();

/// Node that leads, and is killed. No agent moves to it.
const LEADER: usize = 0;

/// Node that gets the timed requests.
const FOLLOWER: usize = 1;

/// One of this many agents moves in each second.
const AGENTS_PER_MOVE: usize = 100;

/// Least share of these moves that must take place. An agent may lose its connection just before its move.
const MOVES_DONE: f64 = 0.95;

/// One of this many agents reads slowly, and another one restarts by itself.
const AGENTS_PER_DIFFICULT_ONE: usize = 100;

/// Time from the first restart without a command to the request. Some of these restarts end before the request, some
/// overlap it, and some follow it.
const OWN_RESTARTS_LEAD: Duration = Duration::from_secs(7);

/// The leader is killed when one of this many agents has its restart. Most of its own agents then still wait for theirs.
const AGENTS_PER_RESTART_AT_KILL: usize = 10;

/// Number of groups in which the agents start. It spreads their keepalives over the interval.
const GROUPS: usize = 100;

/// Delay between two polls of the command. Each poll also lists agents.
const POLL_DELAY: Duration = Duration::from_millis(100);

/// Interval at which the progress is printed.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Time after which open deliveries count as unconfirmed.
const DEADLINE: Duration = Duration::from_secs(420);

/// Further time for a request that is in progress at the deadline.
const LAST_REQUEST: Duration = Duration::from_secs(60);

/// Target for the time until 99 % are confirmed, relative to what the timers of the agents need.
const OF_TIMERS: f64 = 1.2;

/// Results of muster.
struct Measurement {
    responses: ResponseTimes,
    progress: Progress,
    moves_per_second: f64,
    outcome: Outcome,
}

/// What the clients saw after the request.
#[derive(Default)]
struct Progress {
    /// Time at which the command was issued, since the Unix epoch.
    issued: Duration,
    /// Time since the request, and the number of confirmed restarts.
    confirmed: Vec<(Duration, usize)>,
    /// Restarts that were still queued shortly before the agents of the killed node tried the next one.
    unsent: usize,
    requests: usize,
    /// Responses with the status 500.
    server_errors: usize,
    /// Responses with any other status than 200, such as 503 during the election.
    other_errors: usize,
}

/// Measures muster, and then Wazuh. Draws the chart of `performance.md`.
///
/// # Errors
/// If a restart is unconfirmed, doubled or falsely confirmed, or a request ends with HTTP 500.
pub(crate) async fn measure(sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let (agents, installation) = (sizes.sessions, Installation::with_keys(1..=sizes.sessions)?);
    let site = Site::for_agents(&Program::current(), agents).await?;
    let own = Measurement::take(&installation, servers(&site), site, &[], || ()).await?;
    let seconds = |percent| own.progress.seconds_until(agents * percent / 100);
    let what = "restart with moves and a killed leader: 99 % confirmed, relative to timers";
    table.value(what, agents, seconds(99) / timers_with_failover().as_secs_f64(), Aim::AtMost(OF_TIMERS));
    for (percent, time) in [(50, timers()), (99, timers_with_failover())] {
        table.value(
            format!("  {percent} % confirmed, in s; the timers need {time:.1?}"),
            agents,
            seconds(percent),
            Aim::None,
        );
    }
    table.value("  all confirmed, in s", agents, seconds(100), Aim::None);
    let Progress { requests, server_errors, other_errors, .. } = &own.progress;
    table.value("  responses with HTTP 500", *requests, *server_errors as f64, Aim::AtMost(0.0));
    table.value("  responses with another error", *requests, *other_errors as f64, Aim::None);
    let moves = (agents / AGENTS_PER_MOVE) as f64;
    table.value("  moves per second", agents, own.moves_per_second, Aim::AtLeast(moves * MOVES_DONE));
    // Otherwise the leader may have sent all its restarts, and the timers would need only one failover.
    table.value(
        "  share of the agents that waited for the failover",
        agents,
        own.progress.unsent as f64 / agents as f64,
        Aim::AtLeast(0.01),
    );
    own.outcome.report(table, Aim::None)?;
    ensure!(*server_errors == 0, "{server_errors} responses with HTTP 500");

    let wazuh = match wazuh::installed() {
        Some(installed) => Some(wazuh_api::measure(&installed, &installation).await.context("Wazuh")?),
        None => None,
    };
    for (index, (request, target)) in REQUESTS.into_iter().enumerate() {
        let millis = |times: &ResponseTimes| times[index].as_secs_f64() * 1e3;
        let (what, aim) = (format!("{request}: speed relative to Wazuh"), Aim::AtLeast(target));
        match &wazuh {
            Some(wazuh) => {
                table.value(what, agents, millis(wazuh) / millis(&own.responses), aim);
                table.value("  response of Wazuh, in ms", agents, millis(wazuh), Aim::None);
            }
            None => table.missing_target(what, wazuh::NOT_INSTALLED, aim),
        }
        table.value("  response of muster, in ms", agents, millis(&own.responses), Aim::None);
    }
    if let Some(wazuh) = &wazuh {
        eprintln!("  chart: {}", chart::write(agents, &own, wazuh)?.display());
    }
    Ok(())
}

/// Returns the time from a restart command to the startup of the agent's next process.
fn timers() -> Duration {
    TIMERS.reaction + TIMERS.gap
}

/// Returns the same for an agent of the killed node. It uses all its attempts for this node before it can get the command,
/// and again in its next process, which starts with the same node.
fn timers_with_failover() -> Duration {
    TIMERS.retry * TIMERS.attempts * 2 + timers()
}

impl Measurement {
    /// The agents run on `hosts`, or on this machine. `before_kill` can silence the leader's host.
    async fn take(
        installation: &Installation,
        servers: Vec<(usize, String)>,
        mut site: Site,
        hosts: &[Host],
        before_kill: impl FnOnce(),
    ) -> anyhow::Result<Self> {
        let identities = installation.identities()?;
        let agents = identities.len();
        site.cluster().transfer_leadership(LEADER).await;
        installation.import(&site, LEADER).await?;
        eprintln!("  processes of muster: {:?}", site.processes());
        let plan = Plan { servers, notify: TIMERS.notify, is_busy: false };
        let mut parts = Parts::start_on(hosts, site.directory(), &identities, &plan)?;
        let mut starts = interval(TIMERS.notify / GROUPS as u32);
        for group in 1..=GROUPS {
            starts.tick().await;
            parts.order(Order::Launch, agents * group / GROUPS).await?;
        }
        parts.order(Order::Keepalives, agents).await?;
        site.until_active(FOLLOWER, agents).await?;

        parts.order(Order::KeepMoving, agents / AGENTS_PER_MOVE).await?;
        let moving_since = Instant::now();
        let mut wire = site.connect(FOLLOWER).await?;
        let [page, list] = requests::time_lists(&mut wire, agents).await?;
        let mut wires = Vec::new();
        for node in (0..site.nodes()).filter(|node| *node != LEADER) {
            wires.push(site.connect(node).await?);
        }
        parts.order(Order::Disturb, agents / AGENTS_PER_DIFFICULT_ONE).await?;
        sleep(OWN_RESTARTS_LEAD).await;
        ensure!(site.leader().await == LEADER, "the leader has changed before the restart");
        let began = Instant::now();
        let restart = async {
            let (response, command) = requests::time_restart(&mut wire, agents).await?;
            let command = command.context("the response contains no command id")?;
            anyhow::Ok((response, command, Progress::follow(&mut wires, command, began).await?))
        };
        let kill = async {
            parts.order(Order::Restarts, agents / AGENTS_PER_RESTART_AT_KILL).await?;
            before_kill();
            site.kill(LEADER).await;
            anyhow::Ok(())
        };
        let ended = timeout(DEADLINE + LAST_REQUEST, async { tokio::try_join!(restart, kill) }).await;
        let ((response, command, progress), ()) =
            ended.with_context(|| format!("the restart takes over {DEADLINE:?}"))??;
        let moves_per_second = parts.order(Order::Moves, 0).await? as f64 / moving_since.elapsed().as_secs_f64();
        let deliveries = site.cluster().api(FOLLOWER).deliveries(command).await;
        let outcome = Outcome::of(&deliveries, &parts.restarts().await?, command, progress.issued)?;
        Ok(Self { responses: [page, list, response], progress, moves_per_second, outcome })
    }
}

/// Returns the server list of the agents. Each of the other nodes follows the leader in it, so they share its agents.
fn servers(site: &Site) -> Vec<(usize, String)> {
    let mut servers = site.servers();
    for (turn, nodes) in servers.chunks_mut(site.nodes()).enumerate() {
        nodes[1..].rotate_left(turn % (site.nodes() - 1));
    }
    servers
}

impl Progress {
    /// Asks these nodes in turn, until the command has finished or the deadline has passed.
    async fn follow(wires: &mut [Wire], command: u64, began: Instant) -> anyhow::Result<Self> {
        let (mut progress, path) = (Self::default(), format!("/v1/commands/{command}?limit=1"));
        let mut next_report = Duration::ZERO;
        for poll in 0.. {
            let wire = &mut wires[poll % wires.len()];
            let (list, shown) = (wire.get("/agents").await?, wire.get(&path).await?);
            progress.requests += 2;
            for status in [list.status, shown.status] {
                progress.server_errors += usize::from(status == 500);
                progress.other_errors += usize::from(![200, 500].contains(&status));
            }
            if shown.status == 200 {
                let head = &shown.json()?["command"];
                let stages = &head["stages"];
                progress.confirmed.push((began.elapsed(), stages["confirmed"].as_u64().unwrap_or(0) as usize));
                if began.elapsed() < TIMERS.retry * (TIMERS.attempts - 1) {
                    progress.unsent = stages["queued"].as_u64().unwrap_or(0) as usize;
                }
                if began.elapsed() >= next_report {
                    next_report += REPORT_INTERVAL;
                    eprintln!("  after {:.0?}: {stages}", began.elapsed());
                }
                if head["finished"] == true || began.elapsed() > DEADLINE {
                    progress.issued = since_epoch(head["issued_at"].as_str().unwrap_or_default())?;
                    break;
                }
            }
            sleep(POLL_DELAY).await;
        }
        Ok(progress)
    }

    /// Returns the time until this number of restarts was confirmed, in seconds.
    fn seconds_until(&self, restarts: usize) -> f64 {
        let reached = self.confirmed.iter().find(|(_, confirmed)| *confirmed >= restarts);
        reached.map_or(f64::INFINITY, |(time, _)| time.as_secs_f64())
    }
}
