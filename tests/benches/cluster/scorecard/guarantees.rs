//! Acknowledged commands and revocations stay valid after a change of the leader.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use muster_simulator::{Count, Fleet};
use muster_tests::{Api, ApiResponse, Cluster, QUICK, RequestError, enroll, fleet_config, until};
use rand::RngExt;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::card::Card;
use super::plan::{RESTARTS_DOUBLED, RESTARTS_LOST, RESTARTS_UNPROVEN, RETRIES_DOUBLED, REVOKED};
use super::{MANY, Share, at_once, start};

const DEADLINE: Duration = Duration::from_secs(60);

/// Timeout until all restarts have ended. A delivery waits for evidence for two minutes, and for two more if the agent
/// has shown that it did not restart yet.
const PROVEN: Duration = Duration::from_secs(270);

/// Time within which most restarts are confirmed.
const SOON: Duration = Duration::from_secs(3);

/// Agents that are restarted in each round.
const AGENTS: usize = 50;

/// Additional agents, in place of those whose earlier restart is still open.
const SPARE: usize = 25;

/// User whose tokens are revoked. Other users keep theirs.
const USER: &str = "wazuh-wui";

/// Results of the restart commands.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    orders: usize,
    /// Reported as confirmed, but not executed.
    lost: usize,
    doubled: usize,
    /// Reported as unproven: it is unknown whether the agent executed it.
    unproven: usize,
    /// Commands that are in the log twice.
    retried: usize,
}

/// Sends each agent its own restart command while the leader is killed. Compares the reported results with the restarts
/// that the agents counted.
pub(crate) async fn restarts(card: &mut Card) {
    // An earlier result must not remain if a command never ends in this run.
    for figure in [&RESTARTS_LOST, &RESTARTS_DOUBLED, &RESTARTS_UNPROVEN, &RETRIES_DOUBLED] {
        card.forget(figure);
    }
    let rounds = card.samples(&RESTARTS_LOST).div_ceil(AGENTS);
    let tallies = at_once(MANY, rounds, restart_and_kill).await;
    let sum = |of: fn(&Tally) -> usize| tallies.iter().map(of).sum();
    let orders = sum(|tally| tally.orders);
    card.count(&RESTARTS_LOST, orders, sum(|tally| tally.lost));
    card.count(&RESTARTS_DOUBLED, orders, sum(|tally| tally.doubled));
    card.count(&RESTARTS_UNPROVEN, orders, sum(|tally| tally.unproven));
    card.count(&RETRIES_DOUBLED, orders, sum(|tally| tally.retried));
}

/// Runs this on one cluster, several times.
async fn restart_and_kill(share: Share) -> Tally {
    let mut cluster = start().await;
    let fleet = Fleet::launch(fleet_config(&cluster, QUICK), enroll(&cluster, "restarted", AGENTS + SPARE).await);
    let mut ordered =
        Restarts { fleet: &fleet, open: BTreeMap::new(), counted: vec![0; AGENTS + SPARE], tally: Tally::default() };
    for round in share {
        all_active(&cluster).await;
        let (leader, _) = cluster.leader().await;
        let newest = cluster.api(leader).commands().await.first().copied();
        let orders = (0..AGENTS + SPARE).filter(|agent| !ordered.open.contains_key(agent));
        let orders: Vec<_> =
            orders.map(|agent| (agent, RestartRequest::of(&fleet.agents()[agent].identity().id, round))).collect();
        let (via, first) = (cluster.api((leader + round) % 3).clone(), orders.clone());
        let first = tokio::spawn(async move { join_all(first.iter().map(|(_, order)| order.send(&via))).await });
        sleep(Duration::from_millis(rand::rng().random_range(0..50))).await;
        cluster.node_mut(leader).kill().await;
        first.await.expect("sending does not panic");
        // Each command is repeated, whatever the first response was.
        let next = cluster.api((leader + 1) % 3).clone();
        let taken = orders.iter().map(async |(agent, order)| (*agent, order.send_until_taken(&next).await));
        ordered.open.extend(join_all(taken).await);
        let made = next.commands().await.into_iter().take_while(|command| Some(*command) != newest).count();
        ordered.tally.retried += made - orders.len();
        // An agent with an unconfirmed restart is left out until the delivery has ended.
        timeout(SOON, until_commands_end(&next)).await.ok();
        ordered.count(&next).await;
        cluster.node_mut(leader).start();
        cluster.ready().await;
    }
    until_commands_end(cluster.api(0)).await;
    ordered.count(cluster.api(0)).await;
    all_active(&cluster).await;
    let tally = ordered.end();
    fleet.stop(DEADLINE).await;
    tally
}

async fn until_commands_end(api: &Api) {
    until("all commands have ended", PROVEN, async || match api.commands_open().await? {
        0 => Ok(()),
        open => Err(format!("{open} commands are open")),
    })
    .await;
}

/// Restart commands and their agents.
struct Restarts<'a> {
    fleet: &'a Fleet,
    /// Open command of each agent, if any.
    open: BTreeMap<usize, u64>,
    /// Restarts that each agent received and that are already counted.
    counted: Vec<u64>,
    tally: Tally,
}

impl Restarts<'_> {
    /// Compares finished deliveries with the restarts that their agents received.
    async fn count(&mut self, api: &Api) {
        for (agent, command) in std::mem::take(&mut self.open) {
            let end = api.deliveries(command).await.remove(0);
            if !end.is_final() {
                self.open.insert(agent, command);
                continue;
            }
            let received = self.fleet.agents()[agent].stats().get(Count::RestartsReceived);
            let done = (received - std::mem::replace(&mut self.counted[agent], received)) as usize;
            let is_proven = end.stage == "confirmed";
            self.tally.orders += 1;
            self.tally.lost += usize::from(is_proven && done == 0);
            self.tally.doubled += done.saturating_sub(1);
            self.tally.unproven += usize::from(!is_proven);
        }
    }

    /// Adds the restarts that agents received after all commands had ended.
    fn end(mut self) -> Tally {
        let received = self.fleet.agents().iter().map(|agent| agent.stats().get(Count::RestartsReceived));
        self.tally.doubled += (received.sum::<u64>() - self.counted.iter().sum::<u64>()) as usize;
        self.tally
    }
}

/// Restart command for one agent, with an idempotency key.
#[derive(Clone, Debug)]
struct RestartRequest {
    key: String,
    body: Value,
}

impl RestartRequest {
    fn of(agent: &str, round: usize) -> Self {
        let body = json!({ "kind": "restart", "selector": { "agents": [agent] }, "offline": "wait" });
        Self { key: format!("{agent}-{round}"), body }
    }

    async fn send(&self, to: &Api) -> Result<ApiResponse, RequestError> {
        to.post_idempotent(&self.key, "/v1/commands", self.body.clone()).await
    }

    /// Sends the command until it is accepted. Returns its id.
    async fn send_until_taken(&self, to: &Api) -> u64 {
        let taken = until("the command is accepted", DEADLINE, async || match self.send(to).await {
            Ok(response) if response.is_success() => Ok(response.success()),
            other => Err(format!("{other:?}")),
        });
        taken.await["command"].as_u64().expect("the id is a number")
    }
}

async fn all_active(cluster: &Cluster) {
    until("all agents are active", DEADLINE, async || {
        let response = cluster.api(0).get("/agents/summary/status").await.map_err(|error| format!("{error:?}"))?;
        let active = response.body["data"]["connection"]["active"].as_u64();
        if active == Some((AGENTS + SPARE) as u64) { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

/// Revokes a token on one node, and then sends it to all nodes at once.
pub(crate) async fn tokens(card: &mut Card) {
    let cluster = start().await;
    let (count, mut accepted) = (card.samples(&REVOKED), 0);
    for round in 0..count {
        // A token is already invalid if it was issued in the same second as the last revocation.
        let user = until("the token is valid", DEADLINE, async || {
            let user = cluster.api(round % 3).of_user(USER).keeping_token();
            match user.get("/security/users/me").await {
                Ok(response) if response.is_success() => Ok(user),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
        let at = |node: usize| user.at(cluster.api(node % 3));
        at(round + 1).delete("/security/user/authenticate").await.expect("the node responds").success();
        let shown =
            (0..3).map(async |node| at(node).get("/security/users/me").await.expect("the node responds").status);
        let statuses = join_all(shown).await;
        accepted += usize::from(statuses.iter().any(|status| *status != 401));
    }
    card.count(&REVOKED, count, accepted);
}
