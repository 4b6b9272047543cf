//! `muster host join`: adds this host to the cluster that a join token names.
//!
//! While Wazuh still runs, the host gets its certificate, joins as a learner and catches up. The manager stops only for
//! its setup and for the shared settings. The node asks for a vote last, once both services have passed their checks.

use std::io::IsTerminal as _;
use std::path::PathBuf;

use anyhow::{Context, Error, bail, ensure};
use clap::Args;
use muster_api::cluster::join::{JoinProgress, JoinStep};
use muster_cli::input::UsageError;
use muster_control::NodeId;
use muster_manager::Home;
use muster_manager::setup::OssecConf;
use rcgen::PublicKeyData as _;
use serde_json::json;
use tokio::net::TcpStream;
use toml::Table;

use super::address::CONNECT_TIMEOUT;
use super::draft::{Draft, DraftArgs, START_STEP, STOP_STEP, merge, plan_text, restart_step};
use super::join_client::JoinClient;
use super::join_copy;
use super::journal::Journal;
use super::machine::Machine;
use super::manager_files::{self, check_is_worker, has_agents, has_own_agents};
use super::replacement::{self, Identity};
use super::runner::{Options, Runner};
use super::state::{Request, Stage, Start};
use crate::certs::{Authority, JoinToken, new_key, with_port};
use crate::config::Config;
use crate::config::host_files::{AGENT_AUTHORITY, AUTHORITY, CERTIFICATE, ENROLLMENT_PASSWORD, KEY};
use crate::config::shared_settings::accepted_keys;
use crate::manager::safe_input;
use crate::manager::settings_copy::AcceptedScripts;
use crate::password_generator;

const VOTE_STEP: &str = "Become a voter, if that gives the cluster three or five.";

/// Arguments of `muster host join`.
#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// Join token from `muster host init` or `muster host token`. Other users on this host can see command-line
    /// arguments. To keep the token private, use --token-file, set MUSTER_JOIN_TOKEN, or paste it at the prompt.
    #[arg(value_name = "JOIN_TOKEN")]
    token: Option<String>,
    /// File that contains the join token.
    #[arg(long, value_name = "FILE", conflicts_with = "token")]
    token_file: Option<PathBuf>,
    /// Join as a witness: a node that votes, but has no manager and accepts no agents. A witness lets a cluster with
    /// two managers survive a host failure. Like any node, a witness stores all agent keys.
    #[arg(long, conflicts_with = "home")]
    witness: bool,
    /// After `muster host restore`, replace the node from the old cluster, if it is still installed on this host. The
    /// host keeps its settings and the events queued on disk. The old node's data is moved to /var/lib/muster-left.
    #[arg(long)]
    rejoin: bool,
    #[command(flatten)]
    scripts: AcceptedScripts,
    #[command(flatten)]
    draft: DraftArgs,
}

impl JoinArgs {
    fn token(&self, journal: &Journal) -> anyhow::Result<JoinToken> {
        let given = self.token_file.as_deref().map(safe_input::text).transpose()?.or_else(|| self.token.clone());
        let variable = std::env::var("MUSTER_JOIN_TOKEN").ok().filter(|text| !text.is_empty());
        // The token of a finished join belongs to the cluster that --rejoin is meant to replace.
        let stored = journal.token.clone().filter(|_| !self.rejoin || journal.state.is_between_clusters());
        let text = match given.or(variable).or(stored) {
            Some(text) => text,
            None if std::io::stdin().is_terminal() => rpassword::prompt_password("Join token: ")?,
            None => {
                bail!(UsageError("a join token is needed; `muster host token` on the first host prints one".into()))
            }
        };
        Ok(text.parse::<JoinToken>().map_err(|error| UsageError(error.to_string()))?)
    }
}

pub(super) async fn run(args: &JoinArgs) -> anyhow::Result<()> {
    let machine = Machine::lock(&args.draft.machine).await?;
    let mut journal = Journal::read(&machine)?;
    let token = args.token(&journal)?;
    let request = request(args, &machine, &journal, &token)?;
    let start = journal.state.admit(journal.origin(), request).map_err(Error::msg)?;
    ensure!(
        start == Start::NewNode || !args.witness || machine.config()?.node.witness,
        "this host has a node that is no witness; run `muster host leave` first"
    );
    match start {
        Start::NewNode => {
            journal.discard(&machine)?;
            let plan = plan(args, &machine, &mut journal, &token).await;
            args.draft.decide(&machine, &mut journal, plan)?;
        }
        Start::Replacement => {
            let (new, plan) = plan_replacement(&machine, &journal, &token).await.context("nothing was changed")?;
            journal = Journal { token: Some(token.to_string()), ..new };
            args.draft.decide_replacement(&machine, &journal, &plan)?;
        }
        Start::Continue => {}
    }
    if !args.draft.proceeds(&machine, &journal, start)? {
        return Ok(());
    }
    let stage = journal.state.stage;
    // Wazuh may have enrolled agents since the plan.
    if let Some(home) = journal.home().filter(|_| stage == Stage::Confirmed)
        && !journal.is_manager_set_up()?
        && has_own_agents(&machine, &home)?
    {
        check_is_worker(&home, OssecConf::read(&home)?.is_worker())?;
    }
    let mut role = {
        let mut runner = Runner::new(&machine, &mut journal, Options::default());
        runner.set_up().await?;
        runner.role.take().unwrap_or_else(|| "It had already joined, so nothing was changed.".to_owned())
    };
    let config = machine.config()?;
    if journal.home.is_some() && config.floating.addresses.is_empty() && stage != Stage::Complete {
        role += "\nAgents that know only one host's address still go offline with that host. `muster host floating-address` prevents this.";
    }
    let faults = match journal.home() {
        Some(home) => join_copy::indexer_faults(&home).await,
        None => Vec::new(),
    };
    let (name, node_id) = (&config.node.name, config.node.id.get());
    let text = if faults.is_empty() {
        format!("\n{name} is ready. {role}\n")
    } else {
        let faults = faults.join("\n  ");
        format!("\n{name} has joined. {role}\nBut not all of its data reaches the dashboard:\n  {faults}\n")
    };
    let result = json!({ "changed": stage != Stage::Complete, "node_id": node_id, "indexer_faults": faults });
    args.draft.output.print(&result, &text)
}

/// Compares the token with the node that this host already has.
fn request(args: &JoinArgs, machine: &Machine, journal: &Journal, token: &JoinToken) -> anyhow::Result<Request> {
    let earlier = journal.token.as_deref().map(str::parse::<JoinToken>).transpose()?;
    let is_same_cluster = match &earlier {
        Some(earlier) => earlier.fingerprint == token.fingerprint,
        None => machine.read(AUTHORITY).is_ok_and(|authority| token.names_authority(&authority)),
    };
    // A dry run must not delete even the files of a node that has never run.
    let has_node_run = args.draft.dry_run || (earlier.is_some() && !journal.node_data()?.is_empty());
    Ok(Request::Join {
        is_same_token: earlier.as_ref() == Some(token),
        is_same_cluster,
        has_node_run,
        may_replace: args.rejoin,
    })
}

async fn plan(args: &JoinArgs, machine: &Machine, journal: &mut Journal, token: &JoinToken) -> anyhow::Result<String> {
    let (mut draft, key) = (Draft::new(&args.draft, machine, &token.address, &[]).await?, new_key()?);
    ensure!(!args.witness || draft.manager.is_none(), "this host has a Wazuh manager, so it cannot be a witness");
    draft.is_witness = args.witness;
    let client = JoinClient::connect(token, &key.serialize_pem(), &draft.name, &draft.peer_address).await?;
    let cluster = client.step(JoinStep::Check).await?;
    let id = cluster.node_id;
    let mut settings = accepted_keys::of_new_host(&cluster.settings)?;
    let mut shared = client.shared_settings().await?;
    join_copy::add_listeners(draft.manager.as_ref(), draft.addresses.is_ipv6, &shared, &mut settings)?;
    let own = json!({ "node": { "id": id }, "cluster": { "join": true, "members": members(&cluster) } });
    merge(&mut settings, Table::try_from(own)?);
    journal.token = Some(token.to_string());
    let config = draft.write(machine, journal, settings)?;
    check_manager(machine, &draft, &config, &cluster)?;
    let copied = join_copy::add_node_sections(machine, journal, &shared, &cluster.unshared_sections, &mut draft.notes)?;
    shared.sections.retain(|name, _| name.starts_with('<')); // the journal needs no other secrets
    let settings = join_copy::plan_manager(&mut draft, &config, &shared, &args.scripts).await?;
    journal.shared = Some((shared, args.scripts.clone()));

    // The real files arrive when the token is redeemed. Until then, the checks read stand-ins.
    let stand_in = Authority::create(config.cluster.id.clone())?;
    let certificate =
        stand_in.certify(NodeId::new(id), std::slice::from_ref(&draft.addresses.host), key.der_bytes())?;
    journal.write(machine, KEY, &key.serialize_pem())?;
    journal.write(machine, CERTIFICATE, &certificate)?;
    journal.write(machine, AUTHORITY, stand_in.certificate())?;
    let password = password_generator::generate();
    for (name, content) in [(ENROLLMENT_PASSWORD, password.reveal()), (AGENT_AUTHORITY, stand_in.certificate())] {
        if cluster.settings.contains(name) {
            journal.write(machine, name, content)?;
        }
    }
    let (planned, details) = draft.check(machine, journal)?;
    let floating = super::floating::check(machine, &planned, &planned.floating.addresses, &cluster.members)?;
    if let Some(address) = floating.taken.addresses.first() {
        anyhow::bail!(
            "{address} is a floating address of the cluster; remove it from this host's network configuration"
        );
    }
    draft.notes.extend(floating.notes);
    if cluster.settings.contains(ENROLLMENT_PASSWORD)
        && config.enrollment.password_file == Some(machine.file(ENROLLMENT_PASSWORD))
    {
        draft.setup_notes.accept("enrollment.password_file");
        draft.notes.push("agents will enroll here with the password of the first host".to_owned());
    }
    for section in &cluster.unshared_sections {
        draft.notes.push(if copied.contains(section) {
            format!("this node gets [{section}] of the first host, with the files that it names")
        } else {
            format!("the first host has settings in [{section}], which are not copied; see --settings")
        });
    }
    draft.notes.extend(check_cluster(&cluster, journal.home()).await?);
    let mut steps = vec![join_step(token, &cluster)];
    let rest: &[&str] = if journal.home.is_some() { &[STOP_STEP, START_STEP] } else { &["Enable and start muster."] };
    steps.extend(rest.iter().chain(config.node.voter.then_some(&VOTE_STEP)).map(ToString::to_string));
    Ok(draft.plan(&(settings + &details), &steps))
}

async fn plan_replacement(
    machine: &Machine,
    previous: &Journal,
    token: &JoinToken,
) -> anyhow::Result<(Journal, String)> {
    let (config, key) = (machine.config()?, new_key()?.serialize_pem());
    let (name, address) = (config.node.name.as_str(), with_port(&config.node.address, config.peers.listen.port()));
    let cluster = JoinClient::connect(token, &key, name, &address).await?.step(JoinStep::Check).await?;
    let settings = accepted_keys::of_new_host(&cluster.settings)?;
    let cluster_id = settings.get("cluster").and_then(|it| it.get("id")?.as_str()).context("the cluster sent no id")?;
    let identity = Identity {
        node_id: cluster.node_id,
        cluster_id: cluster_id.to_owned(),
        members: toml::Value::try_from(members(&cluster))?,
        files: [(KEY.to_owned(), key)].into(),
    };
    let (journal, stop) = replacement::plan(machine, previous, identity)?;
    let mut steps = vec![stop, join_step(token, &cluster), restart_step(&journal)];
    steps.extend(config.node.voter.then(|| VOTE_STEP.to_owned()));
    let plan = plan_text(&check_cluster(&cluster, journal.home()).await?, name, &steps);
    Ok((journal, plan))
}

fn members(cluster: &JoinProgress) -> serde_json::Value {
    cluster.members.iter().map(|member| json!({ "id": member.node_id, "address": member.peer_address })).collect()
}

fn join_step(token: &JoinToken, cluster: &JoinProgress) -> String {
    format!("Join the cluster at {} as node {}, and catch up with it.", token.address, cluster.node_id)
}

/// Tests the connections to the members, and compares the rule files. Returns notes for the plan.
async fn check_cluster(cluster: &JoinProgress, manager: Option<Home>) -> anyhow::Result<Vec<String>> {
    let ruleset = manager.as_ref().zip(cluster.ruleset.as_ref());
    let mut notes = Vec::from_iter(ruleset.and_then(|(home, files)| manager_files::extra_ruleset_files(home, files)));
    for member in &cluster.members {
        let (node, address) = (member.node_id, member.peer_address.as_str());
        if !matches!(tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await, Ok(Ok(_))) {
            let text = format!("this host cannot reach node {node} at {address}");
            ensure!(!member.leader, "{text}; open that port between all hosts");
            notes.push(format!("{text}; unless that node is down, open the port between all hosts"));
        }
    }
    Ok(notes)
}

/// A node replaces the agents of its manager with those of the cluster, so the manager must have no others.
fn check_manager(machine: &Machine, draft: &Draft<'_>, config: &Config, cluster: &JoinProgress) -> anyhow::Result<()> {
    let Some((home, conf)) = &draft.manager else { return Ok(()) };
    let has_agents = if cluster.agents > 0 { has_own_agents(machine, home)? } else { has_agents(home)? };
    if !has_agents {
        return Ok(());
    }
    check_is_worker(home, conf.is_worker())?;
    ensure!(
        cluster.agents > 0 && conf.cluster_name().as_ref() == Some(&config.cluster.name),
        "the cluster has no agents or a different name, so it was not created from this worker's master; run `muster \
         host init` on that master"
    );
    Ok(())
}
