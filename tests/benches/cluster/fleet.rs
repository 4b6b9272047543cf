//! Simulated agents in separate processes, because one process may not open tens of thousands of sockets.
//!
//! The benchmark starts its own program again for each part of the fleet. A part reads one order per line from standard
//! input. It replies to each order with one line, which contains the time of completion. It ends when its input closes.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail, ensure};
use futures_util::future::try_join_all;
use muster_simulator::{AgentConfig, AgentStats, AgentTimings, Count, EventLoad, Fleet, HttpsNodes, Release};
use muster_wazuh::v4::ClientKeyLine;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::mpsc;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::sleep;

use crate::machine;

/// First argument that makes this program a part of a fleet.
pub(crate) const PART: &str = "agents";

/// Number of parts in a fleet, unless the limit of open files requires more.
const PARTS: usize = 3;

/// Delay from a restart command to the shutdown of a simulated agent. It is longer than the time to send all commands.
/// Therefore the simulated restarts do not take CPU time from the node while it still sends.
const REACTION: Duration = Duration::from_secs(15);

/// Events of each busy agent.
const BUSY_EVENTS: EventLoad = EventLoad { every: Duration::from_secs(60), bytes: 300 };

/// Busy agents move in this number of groups, one group after each delay. Single moves would need a log entry each.
const MOVE_GROUPS: usize = 12;
const MOVE_DELAY: Duration = Duration::from_secs(20);

/// An order for a part of the fleet. All counts start with the process.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Order {
    /// Starts agents until this number runs. Completed when all have received their ack.
    Launch,
    /// Completed when the agents have received this number of restarts.
    Restarts,
    /// Completed when the agents have executed this number of restarts.
    Restarted,
    /// Completed when the agents have sent this number of keepalives.
    Keepalives,
    /// Completed when the agents have moved this number of times.
    Moves,
}

impl Order {
    const ALL: [Self; 5] = [Self::Launch, Self::Restarts, Self::Restarted, Self::Keepalives, Self::Moves];

    const fn word(self) -> &'static str {
        match self {
            Self::Launch => "launch",
            Self::Restarts => "restarts",
            Self::Restarted => "restarted",
            Self::Keepalives => "keepalives",
            Self::Moves => "moves",
        }
    }
}

/// Protocol of the agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// Connections of agents of Wazuh 4.x.
    Channel,
    /// The same with agents that also send events, and move between the servers.
    BusyChannel,
    /// HTTPS requests of agents of Wazuh 5.x.
    Https,
}

impl Protocol {
    const fn word(self) -> &'static str {
        match self {
            Self::Channel => "channel",
            Self::BusyChannel => "busy-channel",
            Self::Https => "https",
        }
    }
}

/// Running parts. They are killed when this is dropped.
pub(crate) struct Parts {
    parts: Vec<Part>,
    directory: PathBuf,
}

struct Part {
    /// Killed when dropped.
    _child: Child,
    orders: ChildStdin,
    responses: Lines<BufReader<ChildStdout>>,
}

impl Parts {
    /// Starts the processes, with agents of Wazuh 4.x. They send a keepalive every `notify`. The agent keys are written
    /// to files in `directory`.
    ///
    /// # Errors
    /// If a process cannot be started.
    pub(crate) fn start(
        directory: &Path,
        channels: &[String],
        identities: &[ClientKeyLine],
        notify: Duration,
    ) -> anyhow::Result<Self> {
        Self::start_with(Protocol::Channel, directory, channels, identities, notify)
    }

    /// Starts the processes with agents that use this protocol, like [`Parts::start`].
    ///
    /// # Errors
    /// If a process cannot be started.
    pub(crate) fn start_with(
        protocol: Protocol,
        directory: &Path,
        servers: &[String],
        identities: &[ClientKeyLine],
        notify: Duration,
    ) -> anyhow::Result<Self> {
        let program = std::env::current_exe()?;
        let mut parts = Vec::new();
        let count = identities.len().div_ceil(machine::most_connections()).max(PARTS);
        for number in 0..count {
            let keys = directory.join(format!("part-{number}.keys"));
            let mut file = std::io::BufWriter::new(std::fs::File::create(&keys)?);
            identities.iter().skip(number).step_by(count).try_for_each(|identity| writeln!(file, "{identity}"))?;
            file.flush()?;
            let mut child = Command::new(&program)
                .arg(PART)
                .arg(&keys)
                .arg(notify.as_secs().to_string())
                .arg(protocol.word())
                .args(servers)
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()
                .context("cannot start a part of the fleet")?;
            let orders = child.stdin.take().context("standard input is not piped")?;
            let responses = BufReader::new(child.stdout.take().context("standard output is not piped")?).lines();
            parts.push(Part { _child: child, orders, responses });
        }
        Ok(Self { parts, directory: directory.to_owned() })
    }

    /// Sends an order for the first `agents` of the fleet, which completes when each of them has done something `times`
    /// times. Returns when the last part completed it.
    ///
    /// # Errors
    /// If a part has ended.
    pub(crate) async fn order(&mut self, order: Order, agents: usize, times: usize) -> anyhow::Result<SystemTime> {
        // The agents are assigned to the parts in turn.
        let count = self.parts.len();
        let shares = (0..count).map(|part| (agents + count - 1 - part) / count);
        let responses = self.parts.iter_mut().zip(shares).map(|(part, share)| part.order(order, share * times));
        let instants = try_join_all(responses).await?;
        instants.into_iter().max().context("the fleet has no parts")
    }

    /// Connects this number of agents, `crowd` at a time, and waits until they have sent two keepalives each. The first
    /// one puts the agent info into the state.
    ///
    /// # Errors
    /// If a part has ended.
    pub(crate) async fn settle(&mut self, agents: usize, crowd: usize) -> anyhow::Result<()> {
        for step in 1..=agents.div_ceil(crowd) {
            self.order(Order::Launch, agents.min(step * crowd), 1).await?;
        }
        self.order(Order::Keepalives, agents, 2).await?;
        Ok(())
    }
}

impl Drop for Parts {
    fn drop(&mut self) {
        for number in 0..self.parts.len() {
            // The directory is deleted later, so a remaining file does no harm.
            let _ = std::fs::remove_file(self.directory.join(format!("part-{number}.keys")));
        }
    }
}

impl Part {
    async fn order(&mut self, order: Order, count: usize) -> anyhow::Result<SystemTime> {
        self.orders.write_all(format!("{} {count}\n", order.word()).as_bytes()).await?;
        let response = self.responses.next_line().await?.context("a part of the fleet ended")?;
        let since: u64 =
            response.parse().with_context(|| format!("invalid reply of a part of the fleet: {response:?}"))?;
        Ok(UNIX_EPOCH + Duration::from_nanos(since))
    }
}

/// Runs one part until its standard input closes.
///
/// # Errors
/// If an argument or an order is invalid.
pub(crate) async fn run_part(mut arguments: impl Iterator<Item = String>) -> anyhow::Result<()> {
    let keys = arguments.next().context("argument 1 is missing: file with agent keys")?;
    let notify =
        Duration::from_secs(arguments.next().context("argument 2 is missing: keepalive interval in seconds")?.parse()?);
    let timings = AgentTimings {
        notify,
        time_reconnect: notify * 3,
        reaction: REACTION,
        gap: Duration::ZERO,
        settle: Duration::ZERO,
        retry: Duration::from_secs(1),
        ..AgentTimings::real()
    };
    let protocol = arguments.next().context("argument 3 is missing: protocol")?;
    let servers: Vec<String> = arguments.collect();
    let is_busy = protocol == Protocol::BusyChannel.word();
    let config = Arc::new(if protocol == Protocol::Https.word() {
        let https = Some(HttpsNodes::new(servers));
        AgentConfig { timings, release: Release::FIRST_HTTPS, https, ..AgentConfig::new(Vec::new()) }
    } else {
        AgentConfig { timings, events: is_busy.then_some(BUSY_EVENTS), ..AgentConfig::new(servers) }
    });
    let text = std::fs::read_to_string(&keys).context(keys)?;
    let identities: Vec<ClientKeyLine> = text.lines().map(str::parse).collect::<Result<_, _>>()?;
    let mut identities = identities.into_iter();
    let mut fleets: Vec<Arc<Fleet>> = Vec::new();
    let mut orders = standard_input();
    while let Some(line) = orders.recv().await {
        let (word, count) = line.split_once(' ').context("order without a count")?;
        let count: u64 = count.parse()?;
        let Some(order) = Order::ALL.into_iter().find(|order| order.word() == word) else {
            bail!("unknown order {word:?}");
        };
        match order {
            Order::Launch => {
                let running: usize = fleets.iter().map(|fleet| fleet.agents().len()).sum();
                let more = (count as usize).saturating_sub(running);
                let some: Vec<_> = identities.by_ref().take(more).collect();
                ensure!(some.len() == more, "not enough agent keys: {} of {more}", some.len());
                let fleet = Arc::new(Fleet::launch(config.clone(), some));
                fleet.all_online().await;
                if is_busy {
                    tokio::spawn(keep_moving(fleet.clone()));
                }
                fleets.push(fleet);
            }
            Order::Restarts => reach(&fleets, Count::RestartsReceived, count).await,
            Order::Restarted => reach(&fleets, Count::RestartsDone, count).await,
            Order::Keepalives => reach(&fleets, Count::Keepalives, count).await,
            Order::Moves => reach(&fleets, Count::Moves, count).await,
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        println!("{}", now.as_nanos());
    }
    Ok(())
}

/// Moves each agent from one server to the next. One round also restores the even distribution after a fault.
async fn keep_moving(fleet: Arc<Fleet>) {
    sleep(MOVE_DELAY.mul_f64(rand::random())).await;
    for step in 0.. {
        let (round, group) = (step / MOVE_GROUPS + 1, step % MOVE_GROUPS);
        for (index, agent) in fleet.agents().iter().enumerate() {
            if index * MOVE_GROUPS / fleet.agents().len() == group {
                agent.move_to((index + round) % fleet.servers());
            }
        }
        sleep(MOVE_DELAY).await;
    }
}

/// Returns the lines of standard input. A thread reads them, because the runtime is built without this feature.
fn standard_input() -> UnboundedReceiver<String> {
    let (lines, received) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        // An error means that the runtime has ended, and the process ends with it.
        _ = std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| lines.send(line));
        // The benchmark has ended, perhaps during an order that can no longer complete.
        std::process::exit(0);
    });
    received
}

/// Waits until all fleets together have reached this count.
async fn reach(fleets: &[Arc<Fleet>], what: Count, count: u64) {
    let sum = || fleets.iter().map(|fleet| fleet.stats().get(what)).sum::<u64>();
    while sum() < count {
        let steps = fleets.iter().map(|fleet| {
            let before = fleet.stats().get(what);
            Box::pin(fleet.stats().until(move |stats: &AgentStats| stats.get(what) > before))
        });
        if sum() >= count {
            return;
        }
        futures_util::future::select_all(steps).await;
    }
}
