//! The host with the floating address goes silent. This needs root and keepalived.

use std::time::{Duration, Instant};

use muster_tests::{SingleAddress, until};

use super::card::Card;
use super::plan::LOST_HOST;
use super::settings;
use crate::program::PROGRAM;

/// Pause between two samples. An agent that moves more often looks like a clone, and has to wait for a probe.
const PAUSE: Duration = Duration::from_secs(30);

/// Measures the time until the cluster has recorded the new owner of every agent.
pub(crate) async fn measure(card: &mut Card) {
    let mut site = SingleAddress::floating(PROGRAM, settings(), &[SingleAddress::BUSY]).await;
    let mut times = Vec::new();
    for _ in 0..card.samples(&LOST_HOST) {
        let holder = site.settled(0, None).await;
        let (other, query) = ((holder + 1) % 3, format!("node_name!={}", site.cluster.node(holder).layout().name()));
        let began = Instant::now();
        site.network.set_connected(holder, false);
        until("all agents on another node", SingleAddress::DEADLINE, async || site.check_agents(other, &query).await)
            .await;
        times.push(began.elapsed());
        site.settled(other, Some(holder)).await;
        site.network.set_connected(holder, true);
        tokio::join!(site.cluster.ready(), tokio::time::sleep(PAUSE));
    }
    card.times(&LOST_HOST, &times.into());
}
