//! Changes of the members. A leader makes only one at a time, so each gets a fault of its own.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::write::{read, shown, succeed};
use super::{DEADLINE, EveryWrite, PAUSE, pause_followers, settle};
use crate::{WriteOutcome, until};

/// The operations, each with the value of `voter` that the node has afterwards.
pub(super) const STEPS: [(&str, Option<bool>); 3] = [
    ("PUT /v1/cluster/members/{node_id}", Some(false)),
    ("PUT /v1/cluster/members/{node_id}/vote", Some(true)),
    ("DELETE /v1/cluster/members/{node_id}", None),
];

/// What the leader logs when it writes a membership. The fault follows it.
const WRITTEN: &str = "changing members";

impl EveryWrite {
    /// Adds, promotes and removes a node, and stops the followers during each step.
    ///
    /// # Panics
    /// If the cluster does not recover.
    pub async fn interrupt_members(&mut self, has_key: bool) {
        let node = self.cluster.join();
        let cluster = &self.cluster;
        let (id, address) = (cluster.node(node).layout().id(), cluster.node(node).layout().peers);
        until("the new node listens", DEADLINE, async || {
            tokio::net::TcpStream::connect(address).await.map_err(|error| error.to_string())
        })
        .await;
        for (step, (operation, is_voter)) in STEPS.into_iter().enumerate() {
            let query = if step == 0 { format!("?peer_address={address}") } else { String::new() };
            let line = operation.replace("{node_id}", &id.to_string()) + &query;
            let key = has_key.then(|| format!("member-{id}-{step}"));
            cluster.transfer_leadership(0).await;
            let client = cluster.api(0).keeping_token();
            let written = || cluster.node(0).log().matches(WRITTEN).count();
            let (before, deadline) = (written(), Instant::now() + PAUSE);
            let fault = async {
                // `until` polls too slowly to meet the change. A refused request writes nothing.
                while written() == before && Instant::now() < deadline {
                    sleep(Duration::from_millis(1)).await;
                }
                pause_followers(cluster, 0).await;
            };
            let (response, ()) = tokio::join!(client.send_line(&line, "", key.as_deref()), fault);
            settle(cluster).await;
            let members = until("the members do not change", DEADLINE, async || {
                let mut group = read(cluster, "/v1/cluster/members").await;
                if group["changing"] == false { Ok(group["members"].take()) } else { Err(group.to_string()) }
            })
            .await;
            let member = members.as_array().into_iter().flatten().find(|member| member["node_id"] == id.get());
            let name = format!("{line}, key {key:?}: {}", shown(&response));
            self.applied
                .extend((member.and_then(|member| member["voter"].as_bool()) == is_voter).then(|| name.clone()));
            self.outcomes.note(name, WriteOutcome::claimed_by(&response));
            succeed(cluster, &line, "", None).await;
        }
        self.cluster.node_mut(node).kill_or_ended().await;
    }
}
