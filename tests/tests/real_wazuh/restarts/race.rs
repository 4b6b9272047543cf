//! Ten restarts of a whole fleet, while its agents move, downloads fill their lines, and nodes fail.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Result, ensure};
use muster_tests::Delivery;

use super::endpoint::Endpoint;
use super::fleet::{DEADLINE, Fleet, Order, Route};
use crate::inputs;
use crate::report::note;
use crate::wait::until_within;

const NODES: usize = 3;
const LINUX_AGENTS: usize = 20;

/// The first agents are behind the balancer, on slow lines.
const ON_SLOW_LINES: usize = 6;

/// Size of the file that these agents download in each round. It occupies a line for about 25 s.
const FILE_SIZE: usize = 200_000;

/// What happens to a node right after the command of each round.
const ROUNDS: [Option<Fault>; 10] = [
    None,
    Some(Fault::LeaderKilled),
    None,
    Some(Fault::LeaderLosesPower),
    None,
    None,
    Some(Fault::LeaderKilled),
    None,
    Some(Fault::FollowerLosesPower),
    None,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    LeaderKilled,
    LeaderLosesPower,
    FollowerLosesPower,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wazuh: make real-wazuh"]
async fn restarts_of_a_moving_fleet_run_once() -> Result<()> {
    let mut routes = vec![Route::SlowLine; ON_SLOW_LINES];
    routes.resize(LINUX_AGENTS, Route::Direct);
    routes.extend(inputs::has_windows_agent().then_some(Route::Windows));
    let mut fleet = Fleet::start(NODES, &routes).await?;
    let result = run_rounds(&mut fleet).await;
    fleet.finish(result)
}

async fn run_rounds(fleet: &mut Fleet) -> Result<()> {
    let reconnects = |fleet: &Fleet| fleet.agents.iter().map(Endpoint::reconnects).sum::<usize>();
    let (mut all, mut restarts, earlier_reconnects) = (Vec::new(), 0, reconnects(fleet));
    let mut previous = None;
    for (round, fault) in ROUNDS.into_iter().enumerate() {
        begin_downloads(fleet).await?;
        fleet.until_all("connection", "active").await;
        if let Some(order) = &previous {
            restarts += fleet.restarts_since(order)?.iter().sum::<usize>();
        }
        let began = Instant::now();
        let (order, deliveries) = run_round(fleet, round, fault).await?;
        println!("round {} with {fault:?}, after {:.0?}: {}", round + 1, began.elapsed(), summary(&deliveries));
        for (delivery, restarts) in deliveries.iter().zip(fleet.restarts_since(&order)?) {
            if delivery.stage != "confirmed" || delivery.attempts != 1 {
                println!("  {restarts} restarts for {delivery:?}");
            }
        }
        all.extend(deliveries);
        previous = Some(order);
    }
    let last = previous.expect("there are rounds");
    fleet.check_no_late_restart(&last).await?;
    restarts += fleet.restarts_since(&last)?.iter().sum::<usize>();
    let reconnects = reconnects(fleet) - earlier_reconnects;
    note(&format!(
        "{} rounds with {} agents: their logs show {restarts} restarts and {reconnects} other changes of connection; {}",
        ROUNDS.len(),
        fleet.agents.len(),
        summary(&all)
    ));
    // Without these checks, a cluster that restarts or moves no agent would pass.
    let confirmed = all.iter().filter(|delivery| delivery.stage == "confirmed").count();
    ensure!(confirmed * 10 >= all.len() * 9, "only {confirmed} of {} restarts are confirmed", all.len());
    ensure!(reconnects >= ROUNDS.len(), "only {reconnects} agents have moved");
    Ok(())
}

async fn begin_downloads(fleet: &Fleet) -> Result<()> {
    let agents = &fleet.agents[..ON_SLOW_LINES];
    let earlier: Vec<_> = agents.iter().map(Endpoint::downloads).collect();
    fleet.store_file(FILE_SIZE).await;
    agents.iter().zip(earlier).try_for_each(|(agent, earlier)| {
        until_within(&format!("a new download of {}", agent.id()), DEADLINE, || {
            ensure!(agent.downloads() > earlier, "it has begun {earlier}");
            Ok(())
        })
    })
}

/// Restarts all agents while one node drains, and repairs the cluster after the last delivery has ended.
async fn run_round(fleet: &mut Fleet, round: usize, fault: Option<Fault>) -> Result<(Order, Vec<Delivery>)> {
    let (leader, _) = fleet.cluster.leader().await;
    let victim = fault.map(|fault| if fault == Fault::FollowerLosesPower { (leader + 1) % NODES } else { leader });
    let drained = (victim.unwrap_or(round) + 1) % NODES;
    let draining = format!("/v1/cluster/members/{}/draining", drained + 1);
    let (drain, order) =
        tokio::join!(fleet.cluster.any().put(&draining), fleet.order_restart(fleet.cluster.api(round % NODES)));
    drain.expect("the node responds").success();
    let order = order?;
    if let Some(victim) = victim {
        // Without power, the host cannot close its connections.
        if fault != Some(Fault::LeaderKilled) {
            fleet.network.set_connected(victim, false);
        }
        fleet.cluster.node_mut(victim).kill().await;
    }
    let deliveries = fleet.until_final(&order).await?;

    if let Some(victim) = victim {
        fleet.network.set_connected(victim, true);
        fleet.cluster.node_mut(victim).start();
    }
    fleet.cluster.ready().await;
    fleet.cluster.any().delete(&draining).await.expect("the node responds").success();
    fleet.until_settled().await?;
    Ok((order, deliveries))
}

/// Counts deliveries by stage and reason, and those that needed another attempt.
fn summary(deliveries: &[Delivery]) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    for delivery in deliveries {
        *counts.entry((&delivery.stage, delivery.reason.as_deref().unwrap_or_default())).or_default() += 1;
    }
    let counts: String =
        counts.iter().map(|((stage, reason), count)| format!("{count} {stage} ({reason}), ")).collect();
    format!("{counts}{} sent again", deliveries.iter().filter(|delivery| delivery.attempts > 1).count())
}
