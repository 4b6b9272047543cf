//! Speed of muster relative to etcd and to the last release. All run on this machine, with three nodes, TLS and the same
//! number of clients.
//!
//! They are measured in turn, so that other load on the machine affects all. Each client uses the native API on its own
//! connection: HTTP and JSON for muster, gRPC for etcd. The user is an administrator without a limit of requests, so no
//! quota applies, and the connections to one node stay below `api.connections_per_user`. Any refusal ends the part.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::task::JoinSet;

use super::etcd::{self, Etcd, EtcdClient};
use crate::figures::{Aim, OF_LAST_RELEASE, Samples, Table};
use crate::machine;
use crate::machine::SystemCalls;
use crate::program::Program;
use crate::site::{Site, under_load};
use crate::sizes::{Sizes, has_connections};
use crate::wire::Wire;

/// Number of connections for writes, and the target for the rate relative to etcd.
const WRITES: [(usize, f64); 4] = [(1, 1.2), (16, 1.8), (64, 2.2), (256, 2.2)];

/// The same for linearizable reads.
const READS: [(usize, f64); 2] = [(1, 2.5), (64, 5.0)];

/// Number of connections with which the system calls of writes are counted.
const COUNTED_CONNECTIONS: usize = 1;

/// Number of times that each cluster gets its turn.
const TURNS: u32 = 12;

const NODES: usize = 3;

/// Makes the names of agents and keys unique.
static NEXT_NAME: AtomicUsize = AtomicUsize::new(0);

/// What the clients do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Registers an agent, or writes a key with its name.
    Write,
    /// Reads one group, or one key, with a linearizable read.
    Read,
}

/// A cluster.
enum System {
    Muster(Box<Site>),
    Etcd(Box<Etcd>),
}

/// Connection of one client.
enum Client {
    Muster(Box<Wire>),
    Etcd(Box<EtcdClient>),
}

/// Clients of one cluster, and what they measured.
struct Load<'a> {
    name: &'a str,
    system: &'a System,
    operation: Operation,
    clients: Vec<Client>,
    samples: Samples,
    time: Duration,
    /// CPU time of the nodes.
    cpu: Duration,
}

/// Compares the rates of writes or reads in new clusters.
///
/// # Errors
/// If a request fails.
pub(crate) async fn measure(operation: Operation, sizes: Sizes, table: &mut Table) -> anyhow::Result<()> {
    let mut systems = Vec::new();
    for program in Program::all() {
        // etcd also waits for 1 to 2 s before an election.
        let site = Site::of(&program, under_load()).await?;
        systems.push((program.name, System::Muster(Box::new(site))));
    }
    match Etcd::program() {
        Ok(program) => systems.push((etcd::NAME, System::Etcd(Box::new(Etcd::start(&program).await?)))),
        Err(error) => table.missing(format!("rates relative to {}", etcd::NAME), error.to_string()),
    }
    for (name, system) in &systems {
        eprintln!("  processes of {name}: {:?}", system.processes());
    }
    let rows = if operation == Operation::Write { &WRITES[..] } else { &READS[..] };
    let turn = sizes.load / TURNS;
    for &(connections, target) in rows.iter().filter(|(connections, _)| has_connections(*connections)) {
        let mut loads = Vec::new();
        for (name, system) in &systems {
            let mut load = Load::connect(name, system, operation, connections).await?;
            load.run(turn / 4).await?; // not measured
            loads.push(load);
        }
        // No cluster always follows the same one, whose background work may still run.
        for round in 0..TURNS {
            for place in 0..loads.len() {
                let index = if round % 2 == 0 { place } else { loads.len() - 1 - place };
                loads[index].take_turn(turn).await?;
            }
        }
        report(&loads, target, table);
        if operation == Operation::Write && connections == COUNTED_CONNECTIONS {
            report_system_calls(&mut loads, turn * 2, table).await;
        }
    }
    Ok(())
}

/// Adds the rows for one number of connections. The first load is that of the measured program.
fn report(loads: &[Load<'_>], target: f64, table: &mut Table) {
    let own = &loads[0];
    let (count, connections) = (own.samples.len(), own.clients.len());
    let what = match own.operation {
        Operation::Write => format!("POST /agents, {connections} connections"),
        Operation::Read => format!("linearizable reads, {connections} connections"),
    };
    for other in &loads[1..] {
        let aim = Aim::AtLeast(if other.is_muster() { 1.0 / OF_LAST_RELEASE } else { target });
        table.value(format!("{what}, rate relative to {}", other.name), count, own.rate() / other.rate(), aim);
    }
    for load in loads {
        let count = load.samples.len();
        let cpu = load.cpu.as_secs_f64() * 1e6 / count as f64;
        table.value(format!("  per second with {}", load.name), count, load.rate(), Aim::None);
        table.value("    CPU of the three nodes per request, in us", count, cpu, Aim::None);
    }
}

/// Counts system calls in a further turn, because counting slows them down.
async fn report_system_calls(loads: &mut [Load<'_>], time: Duration, table: &mut Table) {
    let what = "  system calls of the three nodes per request";
    let mut counts = Vec::new();
    for load in loads.iter_mut().filter(|load| load.is_muster()) {
        match load.count_system_calls(time).await {
            Ok(counted) => counts.push(counted),
            Err(error) => return table.missing(what, format!("{error:#}")),
        }
    }
    let ((writes, own), previous) = (counts[0], counts.get(1).map(|(_, each)| *each));
    table.compared(what, writes, own, previous, Aim::None);
}

impl System {
    fn processes(&self) -> Vec<u32> {
        match self {
            Self::Muster(site) => site.processes(),
            Self::Etcd(etcd) => etcd.processes(),
        }
    }

    /// Returns the CPU time of the nodes.
    fn cpu_time(&self) -> anyhow::Result<Duration> {
        self.processes().into_iter().map(machine::cpu_time).sum()
    }
}

impl Client {
    async fn run(&mut self, operation: Operation) -> anyhow::Result<()> {
        let name = || format!("workstation-{:07}", NEXT_NAME.fetch_add(1, Ordering::Relaxed));
        match (self, operation) {
            (Self::Muster(wire), Operation::Write) => {
                wire.post("/agents", &json!({ "name": name() })).await?.success()?;
            }
            (Self::Muster(wire), Operation::Read) => {
                wire.get("/groups?groups_list=default").await?.success()?;
            }
            (Self::Etcd(client), Operation::Write) => client.put(&name()).await?,
            (Self::Etcd(client), Operation::Read) => client.get(EtcdClient::EXISTING).await?,
        }
        Ok(())
    }
}

impl<'a> Load<'a> {
    /// Connects the first client to the node after the leader, and each further client to the next node.
    async fn connect(
        name: &'a str,
        system: &'a System,
        operation: Operation,
        connections: usize,
    ) -> anyhow::Result<Self> {
        let leader = match system {
            System::Muster(site) => site.leader().await,
            System::Etcd(etcd) => etcd.leader().await?,
        };
        let mut clients = Vec::new();
        for node in (1..=connections).map(|number| (leader + number) % NODES) {
            clients.push(match system {
                System::Muster(site) => Client::Muster(Box::new(site.connect(node).await?)),
                System::Etcd(etcd) => Client::Etcd(Box::new(etcd.connect(node).await?)),
            });
        }
        let (samples, zero) = (Samples::default(), Duration::ZERO);
        Ok(Self { name, system, operation, clients, samples, time: zero, cpu: zero })
    }

    /// Lets all clients repeat the operation for `time`.
    async fn run(&mut self, time: Duration) -> anyhow::Result<Samples> {
        let (began, operation) = (Instant::now(), self.operation);
        let mut running = JoinSet::new();
        for mut client in self.clients.drain(..) {
            running.spawn(async move {
                let mut samples = Samples::default();
                while began.elapsed() < time {
                    let start = Instant::now();
                    client.run(operation).await?;
                    samples.add(start.elapsed());
                }
                anyhow::Ok((client, samples))
            });
        }
        let mut all = Samples::default();
        while let Some(result) = running.join_next().await {
            let (client, samples) = result?.map_err(|error| error.context(self.name.to_owned()))?;
            self.clients.push(client);
            all.append(samples);
        }
        Ok(all)
    }

    /// Runs the clients, and adds what this has cost.
    async fn take_turn(&mut self, time: Duration) -> anyhow::Result<()> {
        let (cpu, began) = (self.system.cpu_time()?, Instant::now());
        let samples = self.run(time).await?;
        self.time += began.elapsed();
        self.cpu += self.system.cpu_time()? - cpu;
        self.samples.append(samples);
        Ok(())
    }

    /// Runs the clients. Returns the number of operations, and the system calls of the nodes for each.
    async fn count_system_calls(&mut self, time: Duration) -> anyhow::Result<(usize, f64)> {
        let calls = SystemCalls::start(&self.system.processes()).await?;
        let count = self.run(time).await?.len();
        Ok((count, calls.stop().await? as f64 / count as f64))
    }

    fn is_muster(&self) -> bool {
        matches!(self.system, System::Muster(_))
    }

    fn rate(&self) -> f64 {
        self.samples.len() as f64 / self.time.as_secs_f64()
    }
}
