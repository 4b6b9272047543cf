//! The simulated agents of a development cluster. They run in the process of `muster dev`.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use muster_api::client::{Client, Frontend, is_unavailable};
use muster_api::import::ExportClientKeys;
use muster_api::wazuh::agents::ListAgents;
use muster_api::wazuh::groups::{CreateGroup, ListGroups, NewGroup};
use muster_cli::input::text_file;
use muster_cli::private_files::write_private;
use muster_simulator::{DemoFleet, EnrollError, Fleet};
use muster_wazuh::v4::ClientKeyLine;

use super::layout::{Layout, NodeLayout};

/// Number of rounds of enrollments. In each, an agent makes several attempts.
const ROUNDS: usize = 5;

/// Time for which the login is repeated while the cluster has no leader.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(90);

/// Time for which all agents must stay connected and synced. An agent restarts shortly after it has received group files.
const SETTLED_FOR: Duration = Duration::from_secs(3);

/// Time without progress after which the start no longer waits for the agents.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The running agents.
pub(super) struct StartedFleet {
    pub(super) fleet: Fleet,
    /// Whether all agents are connected and have their group files, so that they confirm a command.
    pub(super) has_settled: bool,
}

/// Login of the user `wazuh`, with the password in this file.
struct Login(PathBuf);

impl Frontend for Login {
    fn user(&self) -> &str {
        "wazuh"
    }

    fn password(&mut self) -> anyhow::Result<String> {
        let text = text_file::read(&self.0).with_context(|| format!("cannot read {}", self.0.display()))?;
        Ok(text.trim().to_owned())
    }
}

/// Returns the fleet with this number of agents for the cluster.
pub(super) fn of(layout: &Layout, agents: usize) -> DemoFleet {
    let all = |address: fn(&NodeLayout) -> SocketAddr| layout.nodes().map(|node| address(&node).to_string()).collect();
    DemoFleet { agents, channels: all(|node| node.channel), enrollment: all(|node| node.enrollment) }
}

/// Starts the agents of a cluster that is ready. Those that are not registered enroll first.
///
/// # Errors
/// Fails if the login or an enrollment fails, or if the keys cannot be saved.
pub(super) async fn start(fleet: &DemoFleet, layout: &Layout) -> anyhow::Result<StartedFleet> {
    let mut client = log_in(layout).await?;
    let path = layout.agent_keys();
    let saved = text_file::read(&path).unwrap_or_default(); // the file is missing at the first start
    create_groups(&mut client).await?;
    // A refused enrollment may still be committed. The name is then taken, and only the cluster has the key.
    let identities = with_retries(async || {
        let registered = registered_keys(&mut client).await?;
        fleet.enroll(&known_identities(&registered, &saved)).await
    })
    .await?;
    let lines: String = identities.iter().map(|identity| format!("{identity}\n")).collect();
    write_private(&path, lines.as_bytes()).with_context(|| format!("cannot write {}", path.display()))?;
    let fleet = fleet.launch(identities);
    eprintln!("waiting for the agents to connect and load their group files");
    Ok(StartedFleet { has_settled: settles(&fleet, &mut client).await, fleet })
}

/// Returns the `client.keys` of the cluster. An export appears among the recent changes, so a new cluster is not asked.
async fn registered_keys(client: &mut Client<Login>) -> anyhow::Result<String> {
    let any_agent = ListAgents::request().with_parameter("q", "id!=000").with_parameter("limit", 1);
    if client.send(any_agent).await?.data.total_affected_items == 0 {
        return Ok(String::new());
    }
    client.text(ExportClientKeys::request()).await
}

async fn settles(fleet: &Fleet, client: &mut Client<Login>) -> bool {
    let request = ListAgents::request()
        .with_parameter("q", "id!=000;status=active;group_config_status=synced")
        .with_parameter("limit", 1);
    let (mut most, mut progressed_at, mut settled_at) = (0, Instant::now(), None);
    while progressed_at.elapsed() < SETTLE_TIMEOUT {
        let synced = client.send(request.clone()).await.map_or(0, |listed| listed.data.total_affected_items);
        let ready = fleet.stats().online().min(synced as u64);
        if ready > most {
            (most, progressed_at) = (ready, Instant::now());
        }
        if ready < fleet.agents().len() as u64 {
            settled_at = None;
        } else if settled_at.get_or_insert_with(Instant::now).elapsed() >= SETTLED_FOR {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    false
}

async fn with_retries<T>(mut round: impl AsyncFnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    for _ in 1..ROUNDS {
        match round().await {
            Err(error) if error.is::<EnrollError>() || is_unavailable(&error) => eprintln!("{error:#}; retrying"),
            result => return result,
        }
    }
    round().await
}

async fn log_in(layout: &Layout) -> anyhow::Result<Client<Login>> {
    let (certificate, password) = (layout.server_certificate(), layout.password());
    let nodes = layout.nodes().map(|node| format!("https://{}", node.api)).collect();
    let source = certificate.display().to_string();
    let pem = text_file::read(&certificate).with_context(|| format!("cannot read {source}"))?;
    let mut client = Client::new(nodes, &pem, source, Login(password.clone()))?;
    let logged_in = client.log_in(Instant::now() + LOGIN_TIMEOUT).await;
    logged_in.with_context(|| format!("cannot log in as wazuh with the password in {}", password.display()))?;
    Ok(client)
}

async fn create_groups(client: &mut Client<Login>) -> anyhow::Result<()> {
    let request = ListGroups::request().with_parameter("groups_list", DemoFleet::GROUPS.join(","));
    let existing = client.send(request).await?.data.affected_items;
    for name in DemoFleet::GROUPS {
        if !existing.iter().any(|group| group.name.as_deref() == Some(name)) {
            client.send_once(CreateGroup::request(&NewGroup { group_id: name.to_owned() })).await?;
        }
    }
    Ok(())
}

/// Returns the registered identities by name. Both texts have the format of `client.keys`.
///
/// A renamed agent has its own name only in `saved`. An agent of an interrupted start is only in `registered`.
fn known_identities(registered: &str, saved: &str) -> HashMap<String, ClientKeyLine> {
    let parse = |text: &str| text.lines().filter_map(|line| line.parse().ok()).collect::<Vec<ClientKeyLine>>();
    let (registered, mut saved) = (parse(registered), parse(saved));
    let keys: HashMap<&str, &ClientKeyLine> = registered.iter().map(|line| (line.id.as_str(), line)).collect();
    saved.retain(|line| keys.get(line.id.as_str()).is_some_and(|registered| registered.key == line.key));
    let saved_ids: HashSet<&str> = saved.iter().map(|line| line.id.as_str()).collect();
    let others = registered.iter().filter(|line| !saved_ids.contains(line.id.as_str()));
    others.chain(&saved).map(|line| (line.name.to_string(), line.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn refused_enrollment_is_retried_a_few_times() {
        for (refusals, succeeds) in [(ROUNDS - 1, true), (ROUNDS, false)] {
            let mut errors = (0..refusals).map(|_| EnrollError::Refused { reason: "Duplicate agent name".to_owned() });
            let result = with_retries(async || errors.next().map_or(Ok(()), Err).context("cannot enroll web")).await;
            assert_eq!(result.is_ok(), succeeds, "{result:?}");
        }
    }

    #[test]
    fn renamed_agents_are_known_and_removed_ones_are_not() {
        let registered = "001 renamed any k1\n003 unsaved any k3\n004 other any k9\n";
        let saved = "001 web any k1\n002 removed any k2\n004 replaced any k4\n";
        let mut known: Vec<String> = known_identities(registered, saved).values().map(ToString::to_string).collect();
        known.sort();
        assert_eq!(known, ["001 web any k1", "003 unsaved any k3", "004 other any k9"]);
    }
}
