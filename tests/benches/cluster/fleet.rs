//! Simulated agents in separate processes, because one process may not open tens of thousands of sockets.
//!
//! The benchmark starts its own program again for each part of the fleet. A part reads one order per line from standard
//! input, and replies with a number when it has completed it. It ends when its input closes.

mod part;
mod restarts;

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use futures_util::future::try_join_all;
use muster_tests::Host;
use muster_wazuh::v4::ClientKeyLine;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::machine;

pub(crate) use part::run_part;
pub(crate) use restarts::{AgentKind, AgentRestarts};

/// First argument that makes this program a part of a fleet.
pub(crate) const PART: &str = "agents";

/// Number of parts in a fleet, unless the limit of open files requires more.
const PARTS: usize = 3;

/// Timeout for one order. Without it, agents that never connect would block the benchmark.
const ORDER_TIMEOUT: Duration = Duration::from_secs(600);

/// An order for the fleet, which comes with a number. All counts start with the fleet.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    /// Starts agents until this number runs, and waits until all have received their ack.
    Launch,
    /// Lets this number of connected agents move in each second from now on. They choose any node but the first one.
    KeepMoving,
    /// Makes this number of random agents read slowly from now on. As many others restart once by themselves.
    Disturb,
    /// Waits until the agents have received this number of restarts, and returns their number.
    Restarts,
    /// Waits until the agents have sent this number of keepalives, and returns their number.
    Keepalives,
    /// Waits until the agents have moved this number of times, and returns the number of moves.
    Moves,
    /// Writes the [`AgentRestarts`] of all agents to a file beside the keys, and returns the number of agents.
    ReportRestarts,
}

/// What the agents of a fleet have in common.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Plan {
    /// Addresses of the agent channels. Each has the number of its node.
    pub(crate) servers: Vec<(usize, String)>,
    /// Keepalive interval.
    pub(crate) notify: Duration,
    /// Whether the agents send events, and move in large groups. Otherwise they have the timers of real agents.
    pub(crate) is_busy: bool,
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
    /// Starts the processes, with agents of Wazuh 4.x. The agent keys are written to files in `directory`.
    ///
    /// # Errors
    /// If a process cannot be started.
    pub(crate) fn start(directory: &Path, identities: &[ClientKeyLine], plan: &Plan) -> anyhow::Result<Self> {
        Self::start_on(&[], directory, identities, plan)
    }

    /// Like [`Parts::start`], in the networks of these hosts in turn.
    ///
    /// # Errors
    /// If a process cannot be started.
    pub(crate) fn start_on(
        hosts: &[Host],
        directory: &Path,
        identities: &[ClientKeyLine],
        plan: &Plan,
    ) -> anyhow::Result<Self> {
        let program = std::env::current_exe()?;
        let mut parts = Vec::new();
        let count = identities.len().div_ceil(machine::most_connections()).max(PARTS);
        for number in 0..count {
            let keys = keys_file(directory, number);
            let mut file = std::io::BufWriter::new(std::fs::File::create(&keys)?);
            identities.iter().skip(number).step_by(count).try_for_each(|identity| writeln!(file, "{identity}"))?;
            file.flush()?;
            let host = hosts.iter().cycle().nth(number);
            let mut child = host
                .map_or_else(|| Command::new(&program), |host| host.command(&program).into())
                .arg(PART)
                .arg(&keys)
                .arg(serde_json::to_string(plan)?)
                .env("TOKIO_WORKER_THREADS", "1") // the parts already run in parallel, and share the cores with the nodes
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

    /// Sends an order to all parts, each with its share of `number`. Returns the sum of their replies.
    ///
    /// # Errors
    /// If a part has ended, or does not complete the order in time. A late reply would count for the next order.
    pub(crate) async fn order(&mut self, order: Order, number: usize) -> anyhow::Result<usize> {
        // The agents are assigned to the parts in turn.
        let count = self.parts.len();
        let shares = (0..count).map(|part| (number + count - 1 - part) / count);
        let replies = self.parts.iter_mut().zip(shares).map(|(part, share)| part.order(order, share));
        let replies = timeout(ORDER_TIMEOUT, try_join_all(replies)).await;
        let replies = replies.with_context(|| format!("the fleet did not complete {order:?} {number} in time"))??;
        Ok(replies.into_iter().sum())
    }

    /// Connects this number of agents, `crowd` at a time, and waits until they have sent two keepalives each. The first
    /// one puts the agent info into the state.
    ///
    /// # Errors
    /// As for [`Self::order`].
    pub(crate) async fn settle(&mut self, agents: usize, crowd: usize) -> anyhow::Result<()> {
        for step in 1..=agents.div_ceil(crowd) {
            self.order(Order::Launch, agents.min(step * crowd)).await?;
        }
        self.order(Order::Keepalives, agents * 2).await?;
        Ok(())
    }

    /// Returns what each agent knows about its restarts, by agent id.
    ///
    /// # Errors
    /// As for [`Self::order`], or if a report cannot be read.
    pub(crate) async fn restarts(&mut self) -> anyhow::Result<BTreeMap<String, AgentRestarts>> {
        self.order(Order::ReportRestarts, 0).await?;
        let mut all = BTreeMap::new();
        for number in 0..self.parts.len() {
            let report = std::fs::read(report_file(&keys_file(&self.directory, number)))?;
            all.append(&mut serde_json::from_slice(&report)?);
        }
        Ok(all)
    }
}

fn keys_file(directory: &Path, part: usize) -> PathBuf {
    directory.join(format!("part-{part}.keys"))
}

fn report_file(keys: &Path) -> PathBuf {
    keys.with_extension("restarts")
}

impl Drop for Parts {
    fn drop(&mut self) {
        for number in 0..self.parts.len() {
            // The directory is deleted later, so a remaining file does no harm.
            let _ = std::fs::remove_file(keys_file(&self.directory, number));
        }
    }
}

impl Part {
    async fn order(&mut self, order: Order, number: usize) -> anyhow::Result<usize> {
        self.orders.write_all(format!("{}\n", serde_json::to_string(&(order, number))?).as_bytes()).await?;
        let reply = self.responses.next_line().await?.context("a part of the fleet ended")?;
        reply.parse().with_context(|| format!("invalid reply of a part of the fleet: {reply:?}"))
    }
}
