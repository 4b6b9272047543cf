//! Performance measurements with many agents. `make bench` runs them.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{Change, EnrollAgent, Status};
use muster_wazuh::v4::{Cipher, ClientKeyLine, FromAgent, SecureChannel, SenderCounter, Startup};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::support::until;
use crate::support::v4::Site;

/// Registers this number of agents at once.
async fn register(site: &Site, count: usize) -> Vec<ClientKeyLine> {
    let (permits, mut proposals) = (Arc::new(Semaphore::new(4096)), JoinSet::new());
    for number in 0..count {
        let (permit, replica) = (permits.clone().acquire_owned().await.unwrap(), site.replica().clone());
        proposals.spawn(async move {
            let _permit = permit;
            let key = format!("{number:064x}");
            let change =
                Change::EnrollAgent(EnrollAgent::new(format!("agent-{number}").parse().unwrap(), key.parse().unwrap()));
            match replica.propose(change).await.unwrap().outcome {
                muster_control::Outcome::Enrolled(enrolled) => {
                    format!("{} agent-{number} any {key}", enrolled.agent).parse().unwrap()
                }
                other => panic!("{other:?}"),
            }
        });
    }
    proposals.join_all().await
}

async fn until_active(site: &Site, count: usize) {
    let active = || async {
        let control = site.replica().view().control;
        (control.agents().counters().status(Status::Active) as usize >= count).then_some(())
    };
    until("all are active", active).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement, run by make bench"]
async fn concurrent_connects_of_8_000_agents() {
    const AGENTS: usize = 8_000;
    let site = Site::start().await;
    let agents = register(&site, AGENTS).await;
    let counter = SenderCounter::starting_at(1);
    let openings: Vec<Vec<u8>> = agents
        .iter()
        .map(|agent| {
            let keys = SecureChannel::for_key(&agent.id, agent.name.as_str(), &agent.key.to_string());
            let seal = |payload: Vec<u8>| keys.seal_frame_as(&agent.id, Cipher::Aes, counter.next(), &payload).unwrap();
            let startup = seal(FromAgent::Startup(Startup::Silent).encode());
            [startup, seal(FromAgent::Keepalive(b"Linux - Wazuh v4.14.7\nx merged.mg\n").encode())].concat()
        })
        .collect();
    let before = resident_kib();
    let address = site.gateway(1).channel_address();
    let began = Instant::now();
    let streams = tokio::task::spawn_blocking(move || {
        let open = |opening: Vec<u8>| {
            let mut stream = TcpStream::connect(address).unwrap();
            stream.write_all(&opening).unwrap();
            stream
        };
        openings.into_iter().map(open).collect::<Vec<_>>()
    })
    .await
    .unwrap();
    until_active(&site, AGENTS).await;
    println!("{AGENTS} agents connected and active after {:?}", began.elapsed());
    println!("{} changes", site.count(1, "muster_agent_batches_total{change=\"open_sessions\"}"));
    tokio::time::sleep(Duration::from_secs(1)).await;
    println!("{} bytes of memory for each agent", (resident_kib() - before) * 1024 / AGENTS);
    let acked = streams.iter().filter(|stream| (&mut &**stream).read(&mut [0; 4]).is_ok_and(|count| count == 4));
    assert_eq!(acked.count(), AGENTS);
    let statuses = site.replica().view().control.agents().iter().all(|agent| agent.status == Status::Active);
    assert!(statuses);
}

fn resident_kib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}
